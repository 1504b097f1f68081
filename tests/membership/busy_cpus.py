"""Each core runs two busy loops for two minutes. None of 100 nodes may be wrongly
reported as failed.
"""

import os

from tests.harness import lab, verdict

NODES = 100
MINUTES = 2


def main(show):
    cluster = show.grown(NODES)
    lab.pause(3)
    loops = [
        show.spawn(["/bin/sh", "-c", "while :; do :; done"])
        for _ in range(2 * len(os.sched_getaffinity(0)))
    ]
    show.say(f"     {len(loops)} busy loops for {MINUTES} minutes")
    lab.pause(60 * MINUTES)
    for loop in loops:
        loop.kill()
    lab.pause(10)  # longer than any suspicion that has already begun
    cluster.wait_all_see_all(15)
    suspects = sum(len(node.events("member_suspect")) for node in cluster.live)
    show.say(f"     suspicions logged by all nodes together: {suspects}")
    failed = cluster.false_failures()
    show.must(not failed, f"no `member_failed` at anybody ({len(failed)} seen)" + lab.listed(failed))
    cluster.confirm(show)


if __name__ == "__main__":
    verdict.run("busy-cpus", main, limits=[
        f"N = {NODES}, {MINUTES} minutes with two busy loops per core: no `member_failed` at anybody",
    ])
