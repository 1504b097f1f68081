"""The time to a new leader with the managers' key, beside a cluster without it.

Each cluster has three managers with data directories, and three workers. Their leaders end in turn. A sample is the
time from the signal until the last node knows the next leader.
"""

import signal
import time
from collections.abc import Sequence

from bench.leader_kill import MANAGERS, WORKERS, leading, told
from tests.harness import lab, managers_key, nodes, verdict

SAMPLES = verdict.scaled(15)


class Site:
    """A cluster whose managers and workers get these flags. `subnet` keeps it apart from the other one."""

    def __init__(self, show: verdict.Show, subnet: int, manager: Sequence[object] = (),
                 worker: Sequence[object] = ()) -> None:
        self.cluster = show.cluster(name=f"site{subnet}", key=show.key_file(f"key{subnet}"), data=True)
        self.subnet, self.manager = subnet, ("--expect", MANAGERS, *manager)
        first = self.start(0, "manager", *self.manager)
        self.cluster.wait("the first is ready", lambda: first.ready, 10)
        for number in range(1, MANAGERS + WORKERS):
            role, flags = ("manager", self.manager) if number < MANAGERS else ("worker", worker)
            self.start(number, role, *flags, "--join", first.peer)
        self.cluster.wait_all_see_all(30)

    def start(self, number: int, role: str, *flags: object) -> nodes.Node:
        node: nodes.Node = self.cluster.start(*map(str, flags), role=role, slot=self.subnet * 100 + number,
                                              bind=f"127.0.{self.subnet}.{number + 1}")
        return node

    def replace_leader(self, ending: signal.Signals) -> float:
        node, leader = leading(self.cluster)
        self.cluster.gone(node)
        before = time.time()
        node.process.signal(ending)
        last = self.cluster.wait("all know the next leader", lambda: told(self.cluster, leader), 20)
        node.process.wait(15)
        self.start(node.slot % 100, "manager", *self.manager, "--join", self.cluster.live[0].peer)
        self.cluster.wait_all_see_all(30)
        lab.pause(1)
        return float(lab.ms(last - before))


def main(show: verdict.Show) -> None:
    private = managers_key.generate(show.binary)
    halves = {"managers.key": private, "managers.pub": managers_key.public(show.binary, private)}
    flags = [(managers_key.FLAG, managers_key.write(show.dir / name, text)) for name, text in halves.items()]
    sites = Site(show, 1, *flags), Site(show, 2)
    for ending in signal.SIGKILL, signal.SIGTERM:
        signed, plain = zip(*([site.replace_leader(ending) for site in sites] for _ in range(SAMPLES)), strict=True)
        show.figure(f"{ending.name} of the leader, with the managers' key: from the signal until all know "
                    "the next one", "ms", signed, "dui without the key", plain)
    for site in sites:
        site.cluster.confirm(show)


if __name__ == "__main__":
    verdict.run("signed-leader", main, limits=[f"each of {2 * SAMPLES} leaders has a successor within 20 s"])
