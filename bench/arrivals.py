"""Many workers start as fast as possible. This measures what each start costs the other nodes.

Nothing reads the logs of the workers in this time. The CPU time for a worker's own
start is measured before and subtracted.

The speed of a shared machine can change by a third within seconds. So the sizes take
turns in several rounds, and the figure of a size is the median of all its runs. The limits
for the time hold for each run.
"""

import statistics

from tests.harness import crowd, lab, peers, verdict

ROUNDS = verdict.scaled(2)
# The number of runs for each size in a round. A small cluster is complete within a second.
SIZES = {verdict.scaled(size, least=10): runs for size, runs in ((50, 2), (100, 2), (300, 1), (600, 1))}
COST_US = 120
SPREAD = 1.5
WITHIN_S = {300: 8, 600: 30}
PATIENCE_S = 60
LONE = 5
SERF_SIZE = verdict.scaled(100, least=10)
COUNTERS = ("packets_received", "beacons_received", "rumors_sent", "rumors_duplicate", "rumor_ids_sent",
            "reconciliations", "suspicions")
WITNESSES = 10


def main(show):
    peers.installed("serf")
    samples = {count: [] for count in SIZES}
    for _ in range(ROUNDS):
        for count, runs in SIZES.items():
            samples[count] += [arrivals(show, count, start_cost(show)) for _ in range(runs)]
    costs = {}
    for count, runs in samples.items():
        times, each = zip(*runs, strict=True)
        theirs = [serf(show, count) for _ in range(ROUNDS)] if count == SERF_SIZE else []
        show.figure(f"{count} workers start at once: all see all, after the first start", "s", times,
                    "Serf" if theirs else "", theirs)
        show.judge(f"{count} workers start at once: CPU time of a node for each other node", each, "µs",
                   median_max=COST_US)
        costs[count] = statistics.median(each)
    spread = max(costs.values()) / min(costs.values())
    show.must(spread <= SPREAD, f"the largest is {spread:.2f} times the smallest; limit {SPREAD}")


def start_cost(show):
    """The median CPU time of a worker's own start, in seconds."""
    starts = [lone(show) for _ in range(LONE)]
    show.say("     a worker alone, from its start until it serves: "
             + " ".join(f"{lab.ms(start):.1f}" for start in starts) + " ms of CPU")
    return statistics.median(starts)


def lone(show):
    """CPU time of a worker without other nodes, in seconds."""
    workers = crowd.Workers(show)
    workers.start(1)
    workers.wait_all_see_all(10)
    cpu_s, = workers.cpu_s()
    end(show, workers)
    return cpu_s


def arrivals(show, count, alone_s):
    """The seconds until all see all, and the CPU time that each start costs each node, in microseconds."""
    workers = crowd.Workers(show)
    workers.start(count)
    started_s = workers.since_start()
    all_s = workers.wait_all_see_all(PATIENCE_S)
    cpu_s = sum(workers.cpu_s())
    cost = 1e6 * (cpu_s - count * alone_s) / (count * (count - 1))
    show.say(f"     N = {count}: started in {started_s:.2f} s, all see all {all_s:.2f} s after the first start, "
             f"{cpu_s:.1f} s of CPU in all, {1e6 * cpu_s / count / (count - 1):.0f} us with the starts")
    counted = workers.counted(COUNTERS)
    show.say(f"     N = {count}, for each node and arrival: "
             + ", ".join(f"{value:.2f} {name.replace('_', ' ')}" for name, value in counted.items()))
    if count in WITHIN_S:
        show.must(all_s <= WITHIN_S[count], f"N = {count}: all see all {all_s:.1f} s after the first start; "
                  f"limit {WITHIN_S[count]} s")
    # All nodes learn that a member has failed, so it is enough to check a few of them.
    failed = sum(workers.called_failed(place) for place in range(0, count, count // WITNESSES))
    show.must(failed == 0, f"N = {count}: nobody called failed ({failed} times at {WITNESSES} nodes)")
    end(show, workers)
    return all_s, cost


def serf(show, count):
    """The seconds until all agents of Serf see all."""
    agents = crowd.Serfs(show)
    agents.start(count)
    all_s = agents.wait_all_see_all(2 * PATIENCE_S)
    end(show, agents)
    return all_s


def end(show, crowd_):
    left = crowd_.end()
    if left:
        show.must(False, f"{left} processes did not end")


if __name__ == "__main__":
    verdict.run("arrivals", main, limits=[
        f"N = {', '.join(map(str, SIZES))}: at most {COST_US} us of CPU for each node and arrival, "
        f"the largest at most {SPREAD} times the smallest",
        ", ".join(f"all see all {count} within {limit} s" for count, limit in WITHIN_S.items())
        + " of the first start; nobody called failed",
    ])
