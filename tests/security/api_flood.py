"""One host opens 1,800 connections to each port and finishes no request. Other clients
must not wait.

A third of the connections is idle. A third has sent half of the first message of TLS,
and a third has sent half a request. They go to the client port and the health port of
two nodes with a token file. One node may open as many files as the system allows, and
the other node may open 1,024. Meanwhile the show sends requests to both nodes, from a
third host and from their own hosts. `API_FLOOD_S` changes the duration of 120 seconds.
A shorter run never passes.

A second flood follows. Its connections send many requests without a token over HTTP/2,
and accept no answer's body. The nodes have not used their code for HTTP/2 until then, and
RSS includes the code that a process has used. So one connection of this kind comes first.
"""

import os
import time

from tests.harness import lab, net, scales, verdict
from tests.harness.nodes import ask

KINDS = ("idle", "tls", "half")
CONNECTIONS = 600
FILES = 1_024
LEAST_S = 120
LASTS_S = int(os.environ.get("API_FLOOD_S", LEAST_S))
WARM_S = 10
STREAMS_S = 40
EVERY_S = 1
ANSWER_MS_MAX = 1_000


def main(show):
    *homes, flooder, client = net.hosts(show, 4)
    token_file, tokens = show.tokens()
    cluster = net.HostCluster(show, homes, key=show.key_file())
    cluster.start("--token-file", token_file)
    cluster.wrap = net.with_files(FILES)
    cluster.start("--token-file", token_file)
    cluster.wait_all_see_all(30)
    for node in cluster.live:
        node.headers = lab.bearer(tokens["admin"])
    calls = {f"{node.name}: {what}": call for node in cluster.live
             for what, call in requests(node, client, lab.bearer(tokens["write"])).items()}
    took, failed = visit(calls, WARM_S)
    for what, samples in took.items():
        show.judge(f"before: {what}", samples, "ms")
    show.must(not failed, f"before: every request is served{lab.listed(failed)}")

    began = time.time()
    ports = [f"{node.host.ip}:{port_of(node, name)}" for node in cluster.live for name in ("client", "health")]

    def flooded(kinds, seconds):
        before = {node: scales.memory_mib(node.process.pid) for node in cluster.live}
        tell_memory(show, cluster)
        floods = {kind: flood(show, flooder, kind, ports, CONNECTIONS) for kind in kinds}
        took, failed = visit(calls, seconds)
        for kind, (process, log) in floods.items():
            alive = process.wait(0) is None
            process.signal(15)
            process.wait(10)
            said = log.read_text().strip()
            opened = int(said.split()[0]) if alive and process.exit == 0 else 0
            show.must(opened >= CONNECTIONS * len(ports), f"{kind} connections to {len(ports)} ports: {said[-300:]}")
        for what, samples in took.items():
            show.judge(what, samples, "ms", worst_max=ANSWER_MS_MAX)
        show.must(not failed, f"{len(failed)} of {sum(map(len, took.values()))} requests failed{lab.listed(failed)}")
        scales.judge_recovery(show, "after the flood", before)
        tell_memory(show, cluster)

    flooded(KINDS, LASTS_S)
    first, _ = flood(show, flooder, "streams", ports, 1)
    visit(calls, WARM_S)
    first.signal(15)
    first.wait(10)
    flooded(["streams"], STREAMS_S)
    cluster.read()
    gone = [f"{node.name}: {line['member']}" for node in cluster.live
            for line in node.events("member_failed") if line["at"] >= began]
    show.must(not gone, f"no node failed{lab.listed(gone)}")
    cluster.confirm(show)
    show.must(LASTS_S >= LEAST_S, f"the flood lasted {LASTS_S} s, at least {LEAST_S} s count")


def tell_memory(show, cluster):
    """Prints the two parts of RSS for each node."""
    for node in cluster.live:
        own, code = (scales.memory_mib(node.process.pid, field) for field in ("RssAnon", "RssFile"))
        show.say(f"     {node.name}: {own:.2f} MiB of its own, {code:.2f} MiB of the binary")


def port_of(node, name):
    """The number of the node's client port or health port."""
    return node.ready[name].rpartition(":")[2]


def requests(node, client, headers):
    """For each kind of request: the host that sends it, its destination and its content."""
    here, there = f"127.0.0.1:{port_of(node, 'client')}", f"{node.host.ip}:{port_of(node, 'client')}"
    health = f"{node.host.ip}:{port_of(node, 'health')}"
    return {
        "GET from another host": (client, there, "GET", "/v1/members", None, headers),
        "PUT from another host": (client, there, "PUT", "/v1/shared/api-flood", b"value", headers),
        "GET from its own host": (node.host, here, "GET", "/v1/members", None, headers),
        "health check from another host": (client, health, "GET", "/healthz", None, {}),
    }


def flood(show, host, kind, ports, count):
    """Opens this many connections of one kind to each port. Returns the process and its log."""
    log = show.dir / f"{kind}-{count}.txt"
    argv = host.inside(*lab.module("tests.security.outsider_tcp"), count, kind, *ports)
    return show.spawn(argv, log), log


def visit(calls, seconds):
    """Sends all requests once a second. Returns how many ms each took, and which ones failed."""
    took, failed, end = {what: [] for what in calls}, [], time.monotonic() + seconds
    while time.monotonic() < end:
        for what, (host, *request) in calls.items():
            before = time.monotonic()
            try:
                with host.entered():
                    status, text = ask(*request)
            except OSError as error:
                status, text = None, error
            took[what].append(lab.ms(time.monotonic() - before))
            if status not in (200, 201):
                failed.append(f"{what}: {status} {str(text)[:200]}")
        time.sleep(EVERY_S)
    return took, failed


if __name__ == "__main__":
    verdict.run("api-flood", main, limits=[
        f"{CONNECTIONS} idle, {CONNECTIONS} half-TLS and {CONNECTIONS} half-request connections from one host to each port "
        f"of the API, {LEAST_S} s: requests and health checks of others take at most {ANSWER_MS_MAX} ms",
        f"memory within 10 % after at most {scales.RECOVERY_S} s",
        f"the same for {CONNECTIONS} connections with requests over HTTP/2 without a token, {STREAMS_S} s",
    ])
