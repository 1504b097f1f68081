"""Services beside Consul: how soon DNS drops a dead instance, answers a second, memory, and the cost of a change.

Both catalogs run at the same time, and take their samples in turn. The instance that dies and the DNS that is asked
are at two different followers. Another instance stays healthy, so no error and no empty answer passes for the change.

Both encrypt their gossip, and have their data in memory. Consul has its default settings, so a follower answers DNS
from its own state, without a cache. `--dns-rate` is raised, because Consul has no such limit. dui leaves out the
instance of a silent host when its node is suspect, and Consul when it has failed. Memory is the resident set, most of
which is pages of the binary.
"""

import os
import random
import re
import signal
import time
from collections.abc import Callable, Sequence

from bench import catalog_cost, catalogs, members
from bench.catalogs import NODES, Catalog
from tests.harness import crowd, lab, net, scales, verdict

KILLS, SILENCES = verdict.scaled(15), verdict.scaled(3)
LOADS, LOAD_S, QUERIES_IN_FLIGHT = verdict.scaled(3), verdict.scaled(2), 64
FEW, MANY = verdict.scaled(100, least=10), verdict.scaled(1_000, least=20)
KILL_AIM, SILENCE_AIM, RATE_AIM, MEMORY_AIM, COST_AIM = 0.05, 0.25, 5, 0.25, 1


def main(show: verdict.Show) -> None:
    lab.need("nft", "apt-get install nftables")
    lab.need("dnsperf", "apt-get install dnsperf")
    verdict.peer("dnsperf", "sh", "-c", "dnsperf -h 2>&1 | grep ^Version")
    consul = catalogs.consul()
    show.binary = lab.binary()
    lab.enter_namespace()
    beside_consul(show, [catalogs.Dui(show, 1), catalogs.Consul(show, 2, consul)])
    by_size(show)


def beside_consul(show: verdict.Show, both: Sequence[Catalog]) -> None:
    def compare(what: str, unit: str, samples: Sequence[Sequence[float]], aim: float | None = None) -> None:
        ours, theirs = zip(*samples, strict=True)
        show.figure(what, unit, ours, "Consul", theirs, aim)

    def in_turn(count: int, sample: Callable[[Catalog, int], float]) -> list[list[float]]:
        return [[sample(catalog, turn) for catalog in both] for turn in range(count)]

    for catalog in both:
        for number in range(NODES):
            catalog.start(number)
    for catalog in both:
        catalog.followers()
        for number in range(NODES):
            catalog.register(number, "everywhere")
        for number in range(NODES):
            catalog.wait_listed(number, "everywhere", range(NODES))

    compare("`kill -9` of an instance: until another node's DNS drops it", "ms", in_turn(KILLS, killed), KILL_AIM)
    compare("resident memory of a manager or server", "MiB", in_turn(NODES, resident_mib), MEMORY_AIM)
    for kind in catalogs.TYPES:
        loads = [[load(show, catalog, kind) for catalog in both] for _ in range(LOADS)]
        what = f"DNS answers with {NODES} {kind} records"
        compare(f"{what}: rate", "/s", [[rate for rate, _ in pair] for pair in loads], RATE_AIM)
        compare(f"{what}: CPU time of all nodes", "µs", [[cpu_us for _, cpu_us in pair] for pair in loads])
    compare("resident memory of the node that has answered, after the load", "MiB",
            [[resident_mib(catalog, catalog.followers()[-1]) for catalog in both]])
    compare("a host goes silent: until another node's DNS drops its instance", "ms", in_turn(SILENCES, silenced),
            SILENCE_AIM)
    compare("resident memory of a worker or client agent", "MiB", in_turn(1, joined_mib), MEMORY_AIM)
    for catalog in both:
        catalog.end()


def killed(catalog: Catalog, turn: int) -> float:
    owner, asked = catalog.followers()
    service = f"web{turn}"
    catalog.register(asked, service)
    started, pid_file = catalog.serve(owner, service, 9_000 + turn)
    catalog.wait_listed(asked, service, [owner, asked])
    # Consul has just run the check. Each turn draws from its own part of the interval, so few samples cover it evenly.
    lab.pause(0.1 + (turn + random.random()) / KILLS)
    catalog.wait_listed(asked, service, [owner, asked])
    pid = int(pid_file.read_text())
    before = time.time()
    os.kill(pid, signal.SIGKILL)
    after = catalog.wait_listed(asked, service, [asked])
    if started.wait(10) is None:
        raise lab.FellShort(f"{catalog.name}: the command goes on after the end of its process")
    return float(lab.ms(after - before))


def silenced(catalog: Catalog, _turn: int) -> float:
    silent, asked = catalog.followers()
    # The phase of the probes must not follow from the last start.
    lab.pause(1 + random.random())
    catalog.wait_listed(asked, "everywhere", range(NODES))
    before = members.cause(members.SILENCE, catalog.processes[silent], catalog.address(silent), signal.SIGTERM)
    after = catalog.wait_listed(asked, "everywhere", set(range(NODES)) - {silent})
    members.clear(members.SILENCE, catalog.processes[silent])
    catalog.start(silent)
    catalog.wait_listed(asked, "everywhere", range(NODES))
    return float(lab.ms(after - before))


def resident_mib(catalog: Catalog, number: int) -> float:
    return float(scales.memory_mib(catalog.processes[number].pid))


def joined_mib(catalog: Catalog, _turn: int) -> float:
    """The memory of a fourth node that does not vote. It has an instance, and has answered by DNS."""
    catalog.start(NODES)
    catalog.followers()
    catalog.register(NODES, "fourth")
    catalog.wait_listed(NODES, "fourth", [NODES])
    lab.pause(scales.SETTLE_S)
    return resident_mib(catalog, NODES)


def load(show: verdict.Show, catalog: Catalog, kind: str) -> tuple[float, float]:
    """The answers a second of a follower, and the microseconds of CPU time for each."""
    def cpu_s() -> float:
        return sum(time.clock_gettime(crowd.cpu_clock(process.pid)) for process in catalog.processes.values())

    def reported(pattern: str) -> float:
        if not (found := re.search(pattern, report)):
            raise lab.FellShort(f"dnsperf reports no '{pattern}' for {catalog.name}: {report[-600:]}")
        return float(found[1])

    server, name = catalog.address(catalog.followers()[-1]), catalog.host_name("everywhere")
    answer = catalogs.lookup(server, name, kind)
    if not (answer and answer.is_whole and len(answer.records) == NODES):
        raise lab.FellShort(f"{catalog.name} does not answer with {NODES} {kind} records: {answer}")
    queries = show.dir / "queries"
    queries.write_text(f"{name} {kind}\n")
    before = cpu_s()
    report = net.sh("dnsperf", "-s", server, "-p", catalogs.DNS_PORT, "-d", queries, "-l", LOAD_S, "-t", 1,
                    "-q", QUERIES_IN_FLIGHT)
    used_s = cpu_s() - before
    sent, good = reported(r"Queries sent:\s+(\d+)"), reported(r"NOERROR (\d+)")
    # dnsperf rounds the mean size down. So one answer with fewer records would lower it.
    size = reported(r"Average packet size:.* response (\d+)")
    show.must(good == sent and size == answer.size, f"{catalog.name}, {kind}: {good:,.0f} of {sent:,.0f} queries get "
              f"NOERROR, with {size:.0f} bytes; an answer with {NODES} records has {answer.size}")
    return reported(r"Queries per second:\s+([\d.]+)"), 1e6 * used_s / good


def by_size(show: verdict.Show) -> None:
    catalog_cost.count_peer_bytes()
    few, many = (catalog_cost.Site(show, per_node).measure() for per_node in (FEW, MANY))
    for (change, quantity), (unit, samples) in many.items():
        show.figure(f"{MANY * catalog_cost.NODES:,} instances, {change}: {quantity}", unit, samples,
                    f"{FEW * catalog_cost.NODES:,} instances", few[change, quantity][1],
                    None if change == catalog_cost.IDLE else COST_AIM)


if __name__ == "__main__":
    verdict.run("services", main, namespace=False, limits=[
        f"DNS drops each dead instance within {catalogs.WITHIN_S} s, and keeps the others",
        f"{QUERIES_IN_FLIGHT} queries in flight for {LOAD_S} s: each gets NOERROR and {NODES} records",
        f"all {catalog_cost.NODES} nodes list all instances with their status, and none is shown `failed`",
    ])
