"""What one `dui expel` costs each host, among 30 and among 300 idle hosts.

A sample begins with the command, and ends 3 s after it, so that it includes late gossip. What the same nodes use in
that time when they are idle is subtracted. It is measured before and after each sample.
"""

import collections
import time

from tests.harness import joined_crowd, lab, verdict

FEW, MANY = verdict.scaled(30, 8), verdict.scaled(300, 16)
SAMPLES = verdict.scaled(5, 2)
IDLE_S = 5
AFTER_S = 3
RATIO_MAX = 1.5

Costs = dict[str, float]


def used(town: joined_crowd.Hosts, places: list[int]) -> Costs:
    """The counters of these nodes and of the network, and the clock."""
    return {**joined_crowd.traffic(), "CPU": town.cpu_total_s(places), "seconds": time.monotonic()}


def since(before: Costs, after: Costs) -> Costs:
    return {name: after[name] - before[name] for name in before}


def idle(town: joined_crowd.Hosts) -> Costs:
    """The costs of one quiet second."""
    before = used(town, town.places())
    lab.pause(IDLE_S)
    costs = since(before, used(town, town.places()))
    return {name: value / costs["seconds"] for name, value in costs.items()}


def measure(show: verdict.Show, hosts: int) -> dict[str, list[float]]:
    """The samples of each cost, for one host. Each expulsion leaves one host less, and the last leaves `hosts`."""
    town, samples = joined_crowd.Hosts(show), collections.defaultdict(list)
    town.join(hosts + SAMPLES - joined_crowd.MANAGERS, town.invite())
    town.settle()
    # The connections of the joins close after 10 s.
    lab.pause(12)
    keys, terms, earlier = town.keys(), town.terms(), idle(town)
    for _ in range(SAMPLES):
        *places, last = town.places()
        before = used(town, places)
        town.expel(last)
        samples["seconds"].append(time.monotonic() - before["seconds"])
        lab.pause(AFTER_S)
        costs, later = since(before, used(town, places)), idle(town)
        seconds = costs.pop("seconds")
        for name, value in costs.items():
            samples[name].append((value - seconds * (earlier[name] + later[name]) / 2) / len(places))
        earlier = later
    new = town.keys()
    show.must(new != keys and [len(it) for it in new] == [1], f"{hosts} hosts: all have the same new key")
    show.must(town.terms() == terms, f"{hosts} hosts: there was no election")
    town.end()
    return samples


def main(show: verdict.Show) -> None:
    few, many = measure(show, FEW), measure(show, MANY)
    what, peer = f"`dui expel` among {MANY} hosts", f"among {FEW}"
    show.figure(f"{what}: CPU time for each host", "ms", [lab.ms(it) for it in many["CPU"]],
                peer, [lab.ms(it) for it in few["CPU"]], aim=RATIO_MAX)
    show.figure(f"{what}: done after", "s", many["seconds"], peer, few["seconds"])
    for name in "datagrams", "streams", "bytes":
        show.figure(f"{what}: {name} for each host", name, many[name], peer, few[name])


if __name__ == "__main__":
    verdict.run("expulsion", main, limits=["every expulsion succeeds, without an election"])
