"""Many workers start as fast as possible. This measures what each start costs the other nodes.

Nothing reads the logs of the workers in this time. The CPU time for a worker's own
start is measured before and subtracted, because another show has a limit for it.

The speed of a shared machine can change by a third within seconds. So the sizes take
turns in several rounds, and the figure of a size is the median of all its runs. The limits
for the time hold for each run.
"""

import statistics

from tests.harness import crowd, lab, verdict

ROUNDS = 5
# The number of runs for each size in a round. A small cluster is complete within a second.
SIZES = {50: 3, 100: 3, 300: 1, 600: 1}
COST_US = 120
SPREAD = 1.5
WITHIN_S = {300: 8, 600: 30}
PATIENCE_S = 60
LONE = 5
SERF_SIZES = (100, 300)
COUNTERS = ("packets_received", "beacons_received", "rumors_sent", "rumors_duplicate", "rumor_ids_sent",
            "reconciliations", "suspicions")
WITNESSES = 10


def main(show):
    samples = {count: [] for count in SIZES}
    for _ in range(ROUNDS):
        for count, runs in SIZES.items():
            samples[count] += [arrivals(show, count, start_cost(show)) for _ in range(runs)]
    for count, costs in samples.items():
        show.say(f"     N = {count}, for each node and arrival: " + " ".join(f"{cost:.0f}" for cost in costs) + " us")
    costs = {count: statistics.median(costs) for count, costs in samples.items()}
    for count, cost in costs.items():
        show.must(cost <= COST_US, f"N = {count}: {cost:.0f} us of CPU for each node and arrival; limit {COST_US}")
    spread = max(costs.values()) / min(costs.values())
    show.must(spread <= SPREAD, f"the largest is {spread:.2f} times the smallest; limit {SPREAD}")
    for count in SERF_SIZES:
        serf(show, count)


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
    """The CPU time that each start costs each node, in microseconds."""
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
    return cost


def serf(show, count):
    """The same measurement with Serf, for comparison."""
    agents = crowd.Serfs(show)
    agents.start(count)
    try:
        all_s = f"{agents.wait_all_see_all(PATIENCE_S):.1f} s"
    except lab.FellShort as short:
        all_s = f"not within {PATIENCE_S} s ({short})"
    cost = 1e6 * sum(agents.cpu_s()) / (count * (count - 1))
    show.say(f"     Serf, N = {count}: all see all after the first start: {all_s}; {cost:.0f} us of CPU for each "
             "node and arrival, with the starts")
    end(show, agents)


def end(show, crowd_):
    left = crowd_.end()
    if left:
        show.must(False, f"{left} processes did not end")


def needs_serf(show):
    lab.need("serf", "apt-get install serf")
    main(show)


if __name__ == "__main__":
    verdict.run("arrivals", needs_serf, limits=[
        f"N = {', '.join(map(str, SIZES))}: at most {COST_US} us of CPU for each node and arrival, "
        f"the largest at most {SPREAD} times the smallest",
        ", ".join(f"all see all {count} within {limit} s" for count, limit in WITHIN_S.items())
        + " of the first start; nobody called failed",
    ])
