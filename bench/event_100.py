"""A user event in a cluster of 100 nodes: the time until the last node has it.

The time begins just before the HTTP request. For comparison, Serf needs 474 ms.
"""

import random
import time

from tests.harness import lab, verdict

NODES = 100
SAMPLES = 9
LIMIT_MS = 50


def main(show):
    chance = random.Random(6)
    cluster = show.grown(NODES)
    lab.pause(3)
    samples = []
    for number in range(1, SAMPLES + 1):
        origin = chance.choice(cluster.live)
        others = [node for node in cluster.live if node is not origin]
        name = f"deploy-{number}"
        before = time.time()
        origin.post(f"/v1/events/{name}", b"build 42")
        last = cluster.wait(
            f"{name} is at every node",
            lambda: cluster.last("user_event", others, before, name=name), 30)
        samples.append(lab.ms(last - before))
        show.say(f"     {number}: from {origin.name}, last after {samples[-1]:.1f} ms")
        lab.pause(1)
    show.judge("an event is at the last of the others", samples, "ms", median_max=LIMIT_MS)
    copies = {
        node.name for node in cluster.live
        if len([line for line in node.events("user_event") if line["name"].startswith("deploy-")]) > SAMPLES
    }
    show.must(not copies, "nobody shows an event twice" + lab.listed(sorted(copies)))
    cluster.confirm(show)


if __name__ == "__main__":
    verdict.run("event-100", main, limits=[
        f"median of {SAMPLES}: {NODES - 1} others show the event within {LIMIT_MS} ms of the request",
    ])
