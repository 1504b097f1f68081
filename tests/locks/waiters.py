"""Ten thousand clients wait for one lock. The cluster goes on, and each client gets the lock in its turn.

All clients ask at once. Half of them use dui's client, and the others use etcd's lock service. While they wait, other
clients put values, and the leader is killed. `etcd-load/queue.go` checks the order of the tokens.
"""

import signal
import time

from tests.harness import lab, scales, stores, verdict

WAITERS = 10_000
CLIENTS = 4
# Longer than one request of dui's clients waits. So all of them ask again in this time.
WAIT_S = 25
TURNS_S = 300


def main(show):
    loader = stores.Loader(show)
    show.binary = lab.binary()
    lab.enter_namespace()
    dui = stores.Dui(show, 3, show.dir / "dui", 20_000)
    dui.leader()
    loader = loader.of(dui)
    clients = loader.start("puts", CLIENTS, dui.places, "-dui")
    began = time.monotonic()
    waiters = loader.start("queue", WAITERS, dui.places)
    show.say(f"     {WAITERS:,} clients wait after {time.monotonic() - began:.1f} s")
    report(show, "while they arrive", dui, clients)
    lab.pause(WAIT_S)
    report(show, "while they wait", dui, clients)
    suspected = sum(log.read_bytes().count(b'"event":"member_suspect"') for log in dui.logs)
    show.must(suspected == 0, f"members are suspected {suspected} times")
    leader = dui.leader()
    dui.members[leader].kill()
    dui.start(leader)
    lab.pause(WAIT_S)
    report(show, "after kill -9 of the leader", dui, clients)
    clients.end()
    began = time.monotonic()
    waiters.process.signal(signal.SIGTERM)
    told = waiters.result(TURNS_S)
    show.must(told["turns"] == WAITERS and not told["wrong"],
              f"{told['turns']:,} of {WAITERS:,} clients had the lock in their turn, within "
              f"{time.monotonic() - began:.1f} s" + lab.listed(told["wrong"]))


def report(show, what, dui, clients):
    """Checks the puts since the last report."""
    told = clients.report()
    memory = ", ".join(f"{scales.memory_mib(member.pid):,.0f}" for member in dui.members)
    show.must(told["puts"] and not told["failed"],
              f"{what}: {told['puts']:,} puts, p99 {told['p99_ms']:.1f} ms, slowest {told['max_ms']:.1f} ms; "
              f"managers have {memory} MiB; {told['failed']} puts failed {told['first']}")


if __name__ == "__main__":
    verdict.run("waiters", main, namespace=False, limits=[
        f"{WAITERS:,} clients wait for one lock, through kill -9 of the leader: each gets it in the order of the tokens",
        "meanwhile no put of other clients fails, and nobody is suspected",
    ])
