"""Twenty calls in Rust, Go and Python and with curl: the same results; and all four go on while nodes are killed.

The calls are the example `tour` of each client, which prints a line for each result.
Then the example `failover` of each changes an entry and waits until its watch shows the
change, again and again. Meanwhile each node is killed once, and started again. So each
client loses the node that it uses and watches.
"""

import itertools
import subprocess
import time

from tests.harness import lab, verdict

CALLS = 20
NAMES = ("ann", "bo", "cy")
PAUSE_S = 3
LASTS_S = 30
VIEW_S_MAX = 30
CHANGES_PER_S_MIN = 2


def main(show):
    lab.need("curl", "apt-get install curl")
    lab.need("jq", "apt-get install jq")
    tours, failovers = ({
        "Rust": [lab.example(name)],
        "Go": [lab.go_example(name)],
        "Python": [*lab.python_client(), lab.REPO / "clients" / "python" / "examples" / f"{name}.py"],
        "curl": [lab.REPO / "clients" / "curl" / f"{name}.sh"],
    } for name in ("tour", "failover"))
    show.binary = lab.binary()
    lab.enter_namespace()
    cluster = show.cluster(own_addresses=False)

    def start(name):
        # A node that is started again has the address that the clients know.
        return cluster.start("--name", name, "--client-port", str(7001 + NAMES.index(name)))

    for name in NAMES:
        start(name)
    cluster.wait_all_see_all(30)
    wait_for_view(cluster.live)
    compare(show, {language: run(show, language, argv, cluster.live[0]) for language, argv in tours.items()})

    running = {}
    for language, argv in failovers.items():
        log = show.dir / f"{language}.log"
        log.touch()
        running[language] = show.spawn([*argv, LASTS_S, *[node.client for node in cluster.live]], log, log), log
    for name in NAMES:
        lab.pause(PAUSE_S)
        node = next(node for node in cluster.live if node.name == name)
        cluster.gone(node)
        node.process.kill()
        lab.pause(PAUSE_S)
        start(name)
        cluster.wait_all_see_all(30)
    alive = [language for language, (process, _) in running.items() if process.wait(0) is None]
    show.must(len(alive) == len(running), f"{len(NAMES)} kills while these changed entries: {', '.join(alive)}")
    for language, (process, log) in running.items():
        code = process.wait(LASTS_S)
        said = log.read_text().strip()
        changes = int(said.split()[0]) if code == 0 else 0
        show.must(changes >= CHANGES_PER_S_MIN * LASTS_S, f"{language}: exit code {code}: {said[-300:]}")


def wait_for_view(nodes):
    """Waits until every node knows the leader, and a view with all nodes."""
    def knows(node):
        return node.get("/v1/leader")["state"] == "led" and len(node.get("/v1/views")["members"]) == len(nodes)

    until = time.monotonic() + VIEW_S_MAX
    while not all(map(knows, nodes)):
        if time.monotonic() > until:
            raise lab.FellShort(f"no view with all nodes within {VIEW_S_MAX} s")
        lab.pause(0.05)


def run(show, language, argv, node):
    """The result of each call."""
    done = subprocess.run([*argv, node.client], capture_output=True, text=True, timeout=60)
    show.must(done.returncode == 0, f"{language}: exit code {done.returncode} {done.stderr.strip()[-300:]}")
    return dict(line.split(":", 1) for line in done.stdout.splitlines())


def compare(show, results):
    """Prints a row for each call."""
    calls = list(dict.fromkeys(itertools.chain(*results.values())))
    table = [["call", *results]]
    table += [[call, *(found.get(call, "-").strip() for found in results.values())] for call in calls]
    widths = [max(map(len, column)) for column in zip(*table)]
    for row in table:
        show.say("     " + "  ".join(cell.ljust(width) for cell, width in zip(row, widths)).rstrip())
    differ = [row[0] for row in table[1:] if len(set(row[1:])) > 1]
    show.must(len(calls) == CALLS and not differ,
              f"{len(calls)} calls, {len(differ)} with different results{lab.listed(differ)}")


if __name__ == "__main__":
    verdict.run("clients", main, namespace=False, limits=[
        f"the same {CALLS} calls in Rust, Go and Python and with curl: the same results",
        f"each changes an entry and watches it for {LASTS_S} s, while each of {len(NAMES)} nodes is killed: no error",
    ])
