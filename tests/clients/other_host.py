"""Clients on another host use a cluster while its nodes are killed one after another.
No client may see an error.

The show runs twice: with a token over HTTP, and with a certificate over HTTPS. The Rust
client and the Go client run their example `failover`. They know the addresses of all
three nodes, and change an entry again and again. `curl` and `dui` only know a name
with these addresses, like the name of a service in Docker. They send each request only
once. So the show kills a node between two of their commands, and not during a command.
"""

import itertools
import subprocess
import time
import typing

from tests.harness import lab, net, verdict

NODES = 3
LASTS_S = 60
PHASE_S = 3
# The time for a kill, a restart, and the commands before and after.
TURN_S = 15
NAME = "dui.town"
CHANGES_PER_S_MIN = 2


class Way(typing.NamedTuple):
    """How clients prove to the nodes that they may use the API."""

    name: str
    scheme: str
    node: tuple       # flags for `dui run`
    curl: tuple       # flags for curl
    dui: tuple        # flags for other commands of dui
    variables: tuple  # variables for the examples


def main(show):
    lab.need("curl", "apt-get install curl")
    programs = {"Rust client": lab.example("failover"),
                "Go client": lab.go_example("failover")}
    show.binary = lab.binary()
    lab.enter_namespace()
    *homes, client = net.hosts(show, NODES + 1)
    token_file, tokens = show.tokens()
    names = net.NameServer(show, client, NAME, [host.ip for host in homes])
    key = show.key_file()
    for number, way in enumerate(ways(show, token_file, tokens["write"], homes)):
        cluster = net.HostCluster(show, homes, key=key, data=True)
        use(show, way, cluster, client, names, programs, lab.bearer(tokens["admin"]), number * NODES)
        cluster.end()


def ways(show, token_file, token, homes):
    """The two ways: with a token, and with a certificate."""
    tls, files = show.certificates(NAME, *[host.ip for host in homes])
    ca, certificate, key = (files / name for name in ("ca.pem", "client.pem", "client.key"))
    text = token.read_text().strip()
    by_token = ("--token-file", token_file)
    return [
        Way("token", "http", by_token, ("--header", f"Authorization: Bearer {text}"), ("--token-file", token),
            (f"DUI_TOKEN={text}",)),
        Way("certificate", "https", (*by_token, *tls, "--client-ca", ca),
            ("--cacert", ca, "--cert", certificate, "--key", key),
            ("--ca-file", ca, "--client-cert", certificate, "--client-key", key),
            (f"DUI_CA_FILE={ca}", f"DUI_CLIENT_CERT={certificate}", f"DUI_CLIENT_KEY={key}")),
    ]


def use(show, way, cluster, client, names, programs, admin, first_slot):
    """Starts a new cluster. All clients use it in this way."""
    homes = cluster.hosts

    def start(host):
        node = cluster.start(*way.node, host=host, slot=first_slot + host.number)
        node.headers = admin

    for host in homes:
        start(host)
    cluster.wait_all_see_all(30)

    calls = {what: client.inside(*names.asked_by(argv)) for what, argv in commands(show, way).items()}
    running = {}
    for what, program in programs.items():
        log = show.dir / f"{what.split()[0]}-{way.name}.log"
        log.touch()
        urls = [f"{way.scheme}://{host.ip}:7777" for host in homes]
        argv = client.inside("/usr/bin/env", *way.variables, program, LASTS_S, *urls)
        running[what] = show.spawn(argv, log, log), log

    took, failed, kills, end = {what: [] for what in calls}, [], 0, time.monotonic() + LASTS_S
    for host in itertools.cycle(homes):
        if time.monotonic() > end - TURN_S:
            break
        ask(calls, PHASE_S, took, failed)
        node = next(node for node in cluster.live if node.host is host)
        cluster.gone(node)
        node.process.kill()
        kills += 1
        ask(calls, PHASE_S, took, failed)
        start(host)
        cluster.wait_all_see_all(30)
    show.must(kills >= NODES, f"{way.name}: {kills} kills, each node at least once")
    for what, samples in took.items():
        show.judge(f"{what} with {way.name}", samples, "ms")
    count = sum(map(len, took.values()))
    show.must(not failed, f"curl and dui with {way.name}: {len(failed)} of {count} commands failed{lab.listed(failed)}")
    for what, (process, log) in running.items():
        code = process.wait(max(0, end - time.monotonic()) + 30)
        said = log.read_text().strip()
        changes = int(said.split()[0]) if code == 0 else 0
        show.must(changes >= CHANGES_PER_S_MIN * LASTS_S, f"{what} with {way.name}: exit code {code}: {said[-300:]}")
    cluster.confirm(show)


def commands(show, way):
    """The commands, each of which reads or writes. Two members store each write, so
    the loss of one member loses no write.
    """
    url = f"{way.scheme}://{NAME}:7777"
    curl = ["curl", "--silent", "--show-error", "--fail", "--max-time", "10", *way.curl]
    at = ["--addr", url, *way.dui]
    return {
        "curl GET": [*curl, f"{url}/v1/members"],
        "curl PUT": [*curl, "--request", "PUT", "--data", "value", f"{url}/v1/shared/other-host/curl?ack=2"],
        "dui members": [show.binary, "members", *at],
        "dui put": [show.binary, "put", "other-host/dui", "value", "--ack", "2", *at],
    }


def ask(calls, seconds, took, failed):
    """Runs the commands one after another."""
    end = time.monotonic() + seconds
    while time.monotonic() < end:
        for what, argv in calls.items():
            before = time.monotonic()
            done = subprocess.run(argv, capture_output=True, text=True)
            took[what].append(lab.ms(time.monotonic() - before))
            if done.returncode != 0:
                failed.append(f"{what}: {done.stderr.strip()[:200]}")
        time.sleep(0.1)


if __name__ == "__main__":
    verdict.run("other-host", main, namespace=False, limits=[
        f"curl, dui, the Rust and the Go client use {NODES} nodes from another host for {LASTS_S} s, "
        "with a token and then with a certificate, while each node is killed: no error",
    ])
