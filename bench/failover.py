"""The leader of three managers dies or stops under load: the longest time without a successful put.

Clients of dui and stock clients of etcd put at the same time, and report their longest gap after
each end of a leader. Then the same happens to three members of etcd. The stock clients must have no
longer gaps with dui.
"""

import signal
import statistics

from tests.harness import lab, stores, verdict

CLIENTS = 8
SAMPLES = 20
ENDS = {signal.SIGKILL: "kill -9", signal.SIGTERM: "SIGTERM"}
MEDIAN_MS = {signal.SIGKILL: 200, signal.SIGTERM: 20}
# The clients go on for this long after the end of a leader, so no gap is longer.
AFTER_S = 4


def main(show):
    stores.need_etcd()
    loader = stores.Loader(show)
    show.binary = lab.binary()
    lab.enter_namespace()
    dui = stores.Dui(show, 3, show.dir / "dui", 20_000)
    dui.leader()
    flags = {"dui's clients": ["-dui"], "stock clients": []}
    clients = {name: loader.start("puts", CLIENTS, dui.places, *given) for name, given in flags.items()}
    ours = gaps(show, "dui", dui, clients)
    etcd = stores.Etcd(show, 3, show.dir / "etcd", 21_000)
    etcd.leader()
    theirs = gaps(show, "etcd", etcd, {"stock clients": loader.start("puts", CLIENTS, etcd.places)})
    for end, name in ENDS.items():
        show.judge(f"{name}: the longest gap of dui's clients", ours["dui's clients", end], "ms",
                   median_max=MEDIAN_MS[end])
        show.judge(f"{name}: the longest gap of stock clients with etcd", theirs["stock clients", end], "ms")
        show.judge(f"{name}: the longest gap of stock clients with dui", ours["stock clients", end], "ms",
                   median_max=round(statistics.median(theirs["stock clients", end]), 1))


def gaps(show, store_name, store, clients):
    """Ends the leader again and again. Returns the longest gaps by clients and end, and ends everything."""
    samples, failed = {}, []
    for end, end_name in ENDS.items():
        for number in range(1, SAMPLES + 1):
            for name, told in after_end(store, end, clients).items():
                samples.setdefault((name, end), []).append(told["gap_ms"])
                show.say(f"     {store_name}, {end_name} {number}: {name}: no put for {told['gap_ms']:.1f} ms, "
                         f"{told['puts']} puts, {told['failed']} failed {told['first']}")
                if name == "dui's clients" and told["failed"]:
                    failed.append(f"{end_name} {number}: {told['first']}")
    for each in clients.values():
        each.end()
    store.end()
    if "dui's clients" in clients:
        show.must(not failed, f"{len(failed)} of {len(ENDS) * SAMPLES} times, a put of dui's clients failed"
                  + lab.listed(failed))
    return samples


def after_end(store, end, clients):
    """Ends the leader, and starts it again. Returns what the clients report of the time between."""
    leader = store.leader()
    for each in clients.values():
        each.report()
    member = store.members[leader]
    member.signal(end)
    if member.wait(15) is None:
        raise lab.FellShort(f"the leader still runs 15 s after {ENDS[end]}")
    lab.pause(AFTER_S)
    told = {name: each.report() for name, each in clients.items()}
    store.start(leader)
    store.wait_until_current(leader)
    # The clients connect to it again.
    lab.pause(1)
    return told


if __name__ == "__main__":
    verdict.run("failover", main, namespace=False, limits=[
        f"the leader of 3 ends {SAMPLES} times each way; {CLIENTS} clients of dui and {CLIENTS} stock clients of etcd put",
        "the longest time without a successful put of dui's clients, median: "
        + ", ".join(f"{name} <= {MEDIAN_MS[end]} ms" for end, name in ENDS.items()) + "; no put fails",
        "that of stock clients: at most what they have with etcd",
    ])
