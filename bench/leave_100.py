"""One of 100 nodes leaves. How long after SIGTERM does the last other node report that?

For comparison, the crate memberlist needs 503 ms, and Serf needs 1,372 ms.
"""

import random
import signal
import time

from tests.harness import lab, verdict

NODES = 100
SAMPLES = 9
LIMIT_MS = 50


def main(show):
    chance = random.Random(4)
    cluster = show.grown(NODES)
    lab.pause(3)
    samples, exits = [], []
    for number in range(1, SAMPLES + 1):
        node = chance.choice(cluster.live)
        cluster.gone(node)
        before = time.time()
        node.process.signal(signal.SIGTERM)
        last = cluster.wait(
            f"{node.name} is shown left by all",
            lambda: cluster.last("member_left", cluster.live, before, id=node.id), 15)
        samples.append(lab.ms(last - before))
        exits.append(node.process.wait(10))
        show.say(f"     {number}: {node.name} left, last after {samples[-1]:.1f} ms, exit {exits[-1]}")
        cluster.replace(node)
    show.judge("the last of the others shows `left` after SIGTERM", samples, "ms", median_max=LIMIT_MS)
    show.must(all(code == 0 for code in exits), f"exit codes are 0: {exits}")
    failed = cluster.false_failures()
    show.must(not failed, "nobody ever shows anybody `failed`" + lab.listed(failed))
    cluster.confirm(show)


if __name__ == "__main__":
    verdict.run("leave-100", main, limits=[
        f"median of {SAMPLES}: {NODES - 1} others show `left` within {LIMIT_MS} ms of SIGTERM",
        "exit 0; no `member_failed` at anybody",
    ])
