"""`dui run` in ten terminals, without flags: all must see all within 300 ms of the last start.

The nodes have no address to join, no key and no name. They find one another by
multicast on loopback. Their only flag is the log format, which the show needs. For
comparison, programs with an address to join need longer: Serf 403 ms, and foca 429 ms.
"""

from tests.harness import lab, verdict

TERMINALS = 10
SAMPLES = 9
LIMIT_MS = 300


def main(show):
    samples = []
    for number in range(1, SAMPLES + 1):
        cluster = show.cluster(own_addresses=False)
        for _ in range(TERMINALS):
            cluster.start()
        complete = cluster.wait_all_see_all(30)
        after_last = lab.ms(complete - cluster.all[-1].process.spawned)
        after_first = lab.ms(complete - cluster.all[0].process.spawned)
        show.say(f"     {number}: {after_last:.1f} ms after the last start, {after_first:.1f} after the first")
        samples.append(after_last)
        cluster.confirm(show)
        cluster.end()
    show.judge("all ten see all ten after the last start", samples, "ms", median_max=LIMIT_MS)


if __name__ == "__main__":
    verdict.run("ten-terminals", main, limits=[
        f"median of {SAMPLES}: all {TERMINALS} see all {TERMINALS} within {LIMIT_MS} ms of the last start",
    ])
