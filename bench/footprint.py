"""What an idle node costs: workers beside Serf, and managers beside etcd.

After a rest of 15 s, workers are measured for 30 s, and managers for 10 s. Three of the 100 nodes are managers, which
count only in the traffic. The cluster without managers has a key file. PSS adds the pages of files to the anonymous
memory, divided among the processes that share them. So a node that is alone on its host has a higher PSS.
"""

import os
import pathlib
import socket
import statistics
import time

from bench import natives, serf
from bench.fleet import MANAGERS, Fleet
from tests.harness import crowd, lab, nodes, peers, scales, stores, verdict

WORKERS = verdict.scaled(100, least=5)
SETTLE_S, WINDOW_S = verdict.scaled(15), verdict.scaled(30)
ANONYMOUS_MIB_MAX, CPU_PERCENT_MAX, BYTES_PER_S_MAX = 3.0, 0.12, 260
MANAGER_MIB_MAX = 5
ETHERNET_HEADER, IP_UDP_HEADERS = 14, 28
CPU, TRAFFIC = "CPU time", "traffic sent"
UNITS = {scales.ANONYMOUS: "MiB", scales.PSS: "MiB", CPU: "% of a core", TRAFFIC: "bytes/s"}


def main(show: verdict.Show) -> None:
    peers.installed("serf")
    etcd = peers.etcd()
    show.binary = lab.binary()
    lab.enter_namespace()
    uncounted = uncounted_bytes()
    managers(show, uncounted)
    workers(show, uncounted)
    show.figure("the binary, as it was measured", "MB", [os.path.getsize(show.binary) / 1e6],
                "etcd", [os.path.getsize(etcd) / 1e6])


def managers(show: verdict.Show, uncounted: int) -> None:
    costs = []
    for name, kind in ("dui", stores.Dui), ("etcd", natives.Etcd):
        store = kind(show, 3, show.dir / name, 20_000)
        store.leader()
        lab.pause(SETTLE_S)
        costs.append(idle([member.pid for member in store.members], WINDOW_S / 3, uncounted))
        store.end()
    for what, unit in UNITS.items():
        show.figure(f"an idle manager of 3: {what}", unit, costs[0][what], "etcd", costs[1][what])
    most = max(costs[0][scales.ANONYMOUS])
    show.must(most <= MANAGER_MIB_MAX, f"an idle manager: {most:.1f} MiB anonymous; at most {MANAGER_MIB_MAX}")


def resting(show: verdict.Show, cluster: nodes.Cluster, uncounted: int) -> dict[str, list[float]]:
    lab.pause(SETTLE_S)
    costs = idle([node.process.pid for node in cluster.live], WINDOW_S, uncounted)
    failed = cluster.false_failures()
    show.must(not failed, "no idle node is shown `failed`" + lab.listed(failed))
    cluster.confirm(show)
    cluster.end()
    return costs


def workers(show: verdict.Show, uncounted: int) -> None:
    ours, joined = resting(show, show.grown(WORKERS), uncounted), resting(show, Fleet(show, WORKERS), uncounted)
    agents = serf.Agents(show, WORKERS)
    lab.pause(SETTLE_S)
    theirs = idle([agent.pid for agent in agents.live.values()], WINDOW_S, uncounted)
    for what, unit in UNITS.items():
        samples = joined[what] if what == TRAFFIC else joined[what][MANAGERS:]
        show.figure(f"an idle worker of {WORKERS}: {what}", unit, samples, "Serf", theirs[what])
    for what, unit in UNITS.items():
        show.figure(f"the same without managers: {what}", unit, ours[what], "Serf", theirs[what])
    for what, value, most in ((scales.ANONYMOUS, max(ours[scales.ANONYMOUS]), ANONYMOUS_MIB_MAX),
                              (CPU, statistics.mean(ours[CPU]), CPU_PERCENT_MAX),
                              (TRAFFIC, ours[TRAFFIC][0], BYTES_PER_S_MAX)):
        show.must(value <= most, f"an idle worker: {what}: {value:.3f} {UNITS[what]}; at most {most}")


def idle(pids: list[int], seconds: float, uncounted: int) -> dict[str, list[float]]:
    """A sample for each process. The traffic is known only for all together, so it is their mean."""
    clocks = {clock: time.clock_gettime(clock) for clock in map(crowd.cpu_clock, pids)}
    before = loopback_bytes(uncounted)
    lab.pause(seconds)
    return {
        TRAFFIC: [(loopback_bytes(uncounted) - before) / len(pids) / seconds],
        CPU: [100 * (time.clock_gettime(clock) - used) / seconds for clock, used in clocks.items()],
        **{kind: [scales.footprint_mib(pid)[kind] for pid in pids] for kind in (scales.ANONYMOUS, scales.PSS)},
    }


def loopback_bytes(uncounted: int) -> int:
    size, packets = pathlib.Path("/proc/net/dev").read_text().partition(" lo:")[2].split()[8:10]
    return int(size) + int(packets) * uncounted


def uncounted_bytes() -> int:
    """Some kernels do not count the Ethernet header on loopback. One packet in the empty namespace tells."""
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as own:
        own.bind(("127.0.0.1", 0))
        before = loopback_bytes(0)
        own.sendto(b"", own.getsockname())
    uncounted = ETHERNET_HEADER + IP_UDP_HEADERS - (loopback_bytes(0) - before)
    if uncounted not in (0, ETHERNET_HEADER):
        raise lab.CannotRun(f"loopback leaves {uncounted} bytes of a packet uncounted")
    return uncounted


if __name__ == "__main__":
    verdict.run("footprint", main, namespace=False, limits=[
        f"nodes rest for {SETTLE_S} s; workers are measured for {WINDOW_S} s, and managers for {WINDOW_S / 3:.0f} s",
        f"each worker without managers: anonymous <= {ANONYMOUS_MIB_MAX} MiB; each manager: <= {MANAGER_MIB_MAX} MiB",
        f"mean of these workers: <= {CPU_PERCENT_MAX} % of a core, <= {BYTES_PER_S_MAX} bytes/s",
    ])
