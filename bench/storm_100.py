"""100 workers start together and join through one node. Then the show measures the cost
of an idle node.

The time begins just before the start of the last worker. The idle figures cover 60 s
without a request, first right after the start, and again two minutes later. Both have
limits. The bytes are everything that lo has transported in this namespace, with the
Ethernet headers, divided by the number of nodes.
"""

import pathlib
import socket
import statistics

from tests.harness import lab, verdict
from tests.harness.scales import memory_mib

WORKERS = 100
SAMPLES = 9
STORM_MS = 600
SETTLE_S = 60
WINDOW_S = 60
RSS_ANON_MIB = 3.0
RSS_MIB = 12.0
CPU_PERCENT = 0.12
BYTES_PER_S = 260
ETHERNET_HEADER = 14


def main(show):
    wire = Wire()
    show.say(f"     lo leaves {wire.uncounted} bytes of a packet uncounted; they are added")
    samples = []
    for number in range(1, SAMPLES + 1):
        cluster = show.cluster(key=show.key_file())
        seed = cluster.start()
        cluster.wait("the seed is ready", lambda: seed.ready, 10)
        for _ in range(WORKERS):
            cluster.start("--join", seed.peer)
        complete = cluster.wait_all_see_all(60)
        workers = cluster.all[1:]
        after_last = lab.ms(complete - workers[-1].process.spawned)
        after_first = lab.ms(complete - workers[0].process.spawned)
        spawning = lab.ms(workers[-1].process.spawned - workers[0].process.spawned)
        show.say(f"     {number}: {after_last:.1f} ms after the last start, {after_first:.1f} after the "
                 f"first (spawning took {spawning:.1f})")
        samples.append(after_last)
        if number < SAMPLES:
            cluster.confirm(show)
            cluster.end()
    show.judge(f"all {WORKERS + 1} see all after the last start", samples, "ms", median_max=STORM_MS)
    show.say("     the last cluster stays idle from here on")
    idle(show, cluster, wire, "first minute")
    lab.pause(SETTLE_S)
    idle(show, cluster, wire, "after two minutes")
    cluster.confirm(show)
    no_failures = cluster.false_failures()
    show.must(not no_failures, f"no false failure in the idle cluster ({len(no_failures)} seen)")


def idle(show, cluster, wire, when):
    """Measures the nodes for a time in which nobody sends them requests."""
    pids = [node.process.pid for node in cluster.live]
    cpu, carried = cpu_ns(pids), wire.so_far()
    lab.pause(WINDOW_S)
    cpu = [after - before for before, after in zip(cpu, cpu_ns(pids))]
    packets, size = (after - before for before, after in zip(carried, wire.so_far()))
    anon, rss = ([memory_mib(pid, field) for pid in pids] for field in ("RssAnon", "VmRSS"))
    share = packets / len(pids) / WINDOW_S, size / len(pids) / WINDOW_S
    percent = statistics.mean(cpu) / WINDOW_S / 1e9 * 100
    show.say(f"     idle, {when}, {len(pids)} nodes, {WINDOW_S} s:")
    show.say(f"     own memory (RssAnon) median {statistics.median(anon):.2f}, max {max(anon):.2f} MiB; "
             f"RSS median {statistics.median(rss):.2f}, max {max(rss):.2f} MiB")
    show.say(f"     CPU mean {percent:.4f}, median {statistics.median(cpu) / WINDOW_S / 1e7:.4f}, "
             f"max {max(cpu) / WINDOW_S / 1e7:.4f} % of a core")
    show.say(f"     wire {share[0]:.2f} packets/s, {share[1]:.1f} bytes/s per node "
             f"({packets} packets, {size} bytes in all)")
    show.must(max(anon) <= RSS_ANON_MIB, f"{when}: RssAnon max {max(anon):.2f}, limit {RSS_ANON_MIB} MiB")
    show.must(max(rss) <= RSS_MIB, f"{when}: RSS max {max(rss):.2f}, limit {RSS_MIB} MiB")
    show.must(percent <= CPU_PERCENT, f"{when}: CPU {percent:.4f}, limit {CPU_PERCENT} % of a core per node")
    show.must(share[1] <= BYTES_PER_S, f"{when}: wire {share[1]:.1f}, limit {BYTES_PER_S} bytes/s per node")


def cpu_ns(pids):
    """The CPU time of each process with all its threads, in ns."""
    return [
        sum(int((task / "schedstat").read_text().split()[0])
            for task in pathlib.Path(f"/proc/{pid}/task").iterdir())
        for pid in pids
    ]


class Wire:
    """Counts everything that lo has transported since the first call, with the Ethernet headers.

    Some kernels do not count this header for lo. So at the beginning, this sends a
    packet of known size. At that time, nothing else uses the namespace.
    """

    def __init__(self):
        ip_udp, payload = 28, 100
        with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as listener, \
             socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as sender:
            listener.bind(("127.0.0.1", 0))
            before = self._counted()
            sender.sendto(bytes(payload), listener.getsockname())
            after = self._counted()
        seen = (after[1] - before[1]) / (after[0] - before[0])
        self.uncounted = int(ETHERNET_HEADER + ip_udp + payload - seen)
        if self.uncounted not in (0, ETHERNET_HEADER):
            raise lab.CannotRun(f"lo counts {seen} bytes for a packet of {ETHERNET_HEADER + ip_udp + payload}")

    def so_far(self):
        """The number of packets and bytes."""
        packets, size = self._counted()
        return packets, size + packets * self.uncounted

    @staticmethod
    def _counted():
        for line in pathlib.Path("/proc/net/dev").read_text().splitlines():
            name, _, counters = line.partition(":")
            if name.strip() == "lo":
                fields = counters.split()
                return int(fields[9]), int(fields[8])
        raise lab.CannotRun("/proc/net/dev has no lo")


if __name__ == "__main__":
    verdict.run("storm-100", main, limits=[
        f"median of {SAMPLES}: all {WORKERS} workers and the seed see all within {STORM_MS} ms of the last start",
        f"idle, any node: RssAnon <= {RSS_ANON_MIB} MiB, RSS <= {RSS_MIB} MiB",
        f"idle, mean of the nodes: CPU <= {CPU_PERCENT} % of a core, <= {BYTES_PER_S} bytes/s on the wire, sealed",
    ])
