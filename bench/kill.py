"""`kill -9` in clusters of 10, 30 and 100 nodes: the time until the last node reports
the member as failed.

No other node may fail. For comparison, in seconds: the crate memberlist needs 3.2, 4.0
and 5.3, and Serf needs 5.9, 8.9 and 9.8.
"""

import random

from tests.harness import lab, verdict

SIZES = (10, 30, 100)
SAMPLES = 9
MEDIAN_MS = 300
WORST_MS = 2000


def main(show):
    for size in SIZES:
        kill_in(show, size)


def kill_in(show, size):
    """Kills nodes in one cluster of this size. A new node replaces each killed node."""
    chance = random.Random(size)
    cluster = show.grown(size)
    lab.pause(3)
    samples, killed = [], set()
    for number in range(1, SAMPLES + 1):
        node = chance.choice(cluster.live)
        cluster.gone(node)
        killed.add(node.id)
        before = node.process.kill()
        last = cluster.wait(
            f"{node.name} is shown failed by all",
            lambda: cluster.last("member_failed", cluster.live, before, id=node.id), 30)
        samples.append(lab.ms(last - before))
        show.say(f"     N={size} {number}: {node.name}, last after {samples[-1]:.1f} ms")
        cluster.replace(node)
    show.judge(f"N={size}: the last of the others shows `failed`", samples, "ms",
               median_max=MEDIAN_MS, worst_max=WORST_MS)
    failed = cluster.false_failures(killed)
    show.must(not failed, f"N={size}: no other node ever shown `failed`" + lab.listed(failed))
    cluster.confirm(show)
    cluster.end()


if __name__ == "__main__":
    verdict.run("kill", main, limits=[
        f"N = {', '.join(map(str, SIZES))}, {SAMPLES} samples each: median <= {MEDIAN_MS} ms, worst <= {WORST_MS} ms",
        "no `member_failed` about a node that was not killed",
    ])
