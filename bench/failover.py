"""The leader of three managers dies or stops under load: the longest time without a successful put.

Stock clients of etcd put, and report their longest gap after each end of a leader: with dui, and
with three members of etcd. They should have no longer gaps with dui. dui's own clients have a run of
their own, so that each store has the same load.

One client that still puts ends a gap, although the others may hang. So the failed puts are counted too.
"""

import signal
import statistics

from bench import loads
from tests.harness import lab, net, peers, stores, verdict

CLIENTS = 8
SAMPLES = verdict.scaled(5)
ENDS = {signal.SIGKILL: "kill -9", signal.SIGTERM: "SIGTERM"}
MEDIAN_MS = {signal.SIGKILL: 200, signal.SIGTERM: 20}
# Before a sample, the clients connect to all members again.
REST_S = 1


def main(show):
    peers.etcd()
    loader = stores.Loader(show)
    show.binary = lab.binary()
    lab.enter_namespace()
    own, own_failed = gaps(show, stores.DuiWithKeyFiles, loader, "-dui")
    failed = sum(map(sum, own_failed.values()))
    show.must(not failed, f"{failed} puts of dui's clients failed")
    ours, ours_failed = gaps(show, stores.DuiWithKeyFiles, loader)
    theirs, theirs_failed = gaps(show, stores.Etcd, loader)
    for end, name in ENDS.items():
        what = f"{name} of the leader: longest pause of puts"
        is_kill = end == signal.SIGKILL
        # `etcd-speed` compares the pause at SIGTERM, on a disk.
        if is_kill:
            show.judge(f"{what}, with etcd's client", ours[end], "ms", peer="etcd", theirs=theirs[end],
                       median_max=round(statistics.median(theirs[end]), 1))
        show.figure(f"{name} of the leader: failed puts, with etcd's client", "puts", ours_failed[end],
                    "etcd", theirs_failed[end])
        show.judge(f"{what}, with dui's client", own[end], "ms",
                   median_max=MEDIAN_MS[end], is_aim=not is_kill)


def gaps(show, kind, loader, *flags):
    """Ends the leader of a new store again and again. Returns the longest gaps and the failed puts, by end."""
    store = kind(show, 3, show.dir / "store", 20_000)
    store.leader()
    clients = loader.start("puts", CLIENTS, store.places, *flags)
    samples, failed = {}, {}
    for end, name in ENDS.items():
        for number in range(1, SAMPLES + 1):
            lab.pause(REST_S)
            told = after_end(store, end, clients)
            samples.setdefault(end, []).append(told["gap_ms"])
            show.say(f"     {kind.__name__}, {name} {number}: no put for {told['gap_ms']:.1f} ms, "
                     f"{told['puts']} puts, {told['failed']} failed {told['first']}")
            failed.setdefault(end, []).append(told["failed"])
    clients.end()
    store.end()
    return samples, failed


def after_end(store, end, clients):
    """Ends the leader, and starts it again. Returns the clients' report of the change, with all failed puts."""
    def none_hangs() -> bool:
        reports.append(clients.report())
        return not reports[-1]["hanging"]

    leader = store.leader()
    others = store.places[:leader] + store.places[leader + 1:]
    reports = [clients.report(), told := loads.leader_end(store.members[leader], end, others, clients)]
    store.start(leader)
    store.wait_until_current(leader)
    # A put that was lost with the leader fails only after 7 s.
    net.wait_for("no client hangs", none_hangs, 60)
    return told | {"failed": sum(it["failed"] for it in reports), "first": max(it["first"] for it in reports)}


if __name__ == "__main__":
    verdict.run("failover", main, namespace=False, limits=[
        f"the leader of 3 ends {SAMPLES} times each way; {CLIENTS} clients put; the data is on tmpfs",
        "the longest time without a successful put of dui's clients, median: "
        + ", ".join(f"{name} <= {MEDIAN_MS[end]} ms" for end, name in ENDS.items()) + "; no put fails",
        "that of stock clients after kill -9: at most what they have with etcd",
        "the time after SIGTERM is an aim",
    ])
