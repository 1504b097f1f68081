"""One node after another is stopped for 3 s, in clusters of 10, 30 and 100 nodes. None
may be reported as failed.

For two minutes, one node after another gets SIGSTOP, and SIGCONT 3 s later. The other
nodes may suspect a stopped node, but they must not report it as failed. When the node
continues, it must not report other nodes as failed.
"""

import random
import signal
import time

from tests.harness import lab, verdict

SIZES = (10, 30, 100)
MINUTES = 2
STOP_S = 3.0


def main(show):
    for size in SIZES:
        stop_in(show, size)


def stop_in(show, size):
    """Runs one cluster of this size for two minutes."""
    chance = random.Random(size)
    cluster = show.grown(size)
    lab.pause(3)
    stops, end = [], time.time() + 60 * MINUTES
    while time.time() < end:
        node = chance.choice(cluster.live)
        stops.append(node.name)
        node.process.signal(signal.SIGSTOP)
        lab.pause(STOP_S)
        node.process.signal(signal.SIGCONT)
        lab.pause(chance.uniform(1, 2))
    lab.pause(10)  # longer than any suspicion that has already begun
    cluster.wait_all_see_all(15)
    suspects = sum(len(node.events("member_suspect")) for node in cluster.live)
    show.say(f"     N={size}: {len(stops)} stops of {STOP_S} s: {' '.join(stops)}")
    show.say(f"     N={size}: suspicions logged by all nodes together: {suspects}")
    failed = cluster.false_failures()
    show.must(not failed, f"N={size}: no `member_failed` at anybody ({len(failed)} seen)" + lab.listed(failed))
    cluster.confirm(show)
    cluster.end()


if __name__ == "__main__":
    verdict.run("stop-3s", main, limits=[
        f"N = {', '.join(map(str, SIZES))}: {MINUTES} minutes, one node at a time stopped {STOP_S} s: "
        "no `member_failed` at anybody",
    ])
