"""The leader of three managers dies or stops under load: the longest time without a successful put.

Stock clients of etcd put, and report their longest gap after each end of a leader: with dui, and
with three members of etcd. They should have no longer gaps with dui. dui's own clients have a run of
their own, so that each store has the same load.
"""

import signal
import statistics

from tests.harness import lab, net, peers, stores, verdict

CLIENTS = 8
SAMPLES = verdict.scaled(5)
ENDS = {signal.SIGKILL: "kill -9", signal.SIGTERM: "SIGTERM"}
MEDIAN_MS = {signal.SIGKILL: 200, signal.SIGTERM: 20}
# A sample ends when the remaining members have taken this many puts. A fixed time would cut a long gap short.
PUTS_AFTER = 500
# Before a sample, the clients connect to all members again. With etcd, a put that was lost with the last
# leader blocks its client until the timeout.
REST_S = {stores.Dui: 1, stores.Etcd: 7}
LOCAL_READ = {"key": "AA==", "serializable": True}


def main(show):
    peers.etcd()
    loader = stores.Loader(show)
    show.binary = lab.binary()
    lab.enter_namespace()
    own, errors = gaps(show, stores.Dui, loader, "-dui")
    show.must(not errors, f"{len(errors)} of {len(ENDS) * SAMPLES} times, a put of dui's clients failed"
              + lab.listed(errors))
    ours, _ = gaps(show, stores.Dui, loader)
    theirs, _ = gaps(show, stores.Etcd, loader)
    for end, name in ENDS.items():
        what = f"{name} of the leader: longest pause of puts"
        is_aim = end == signal.SIGTERM
        show.judge(f"{what}, with etcd's client", ours[end], "ms", table="leader", peer="etcd", theirs=theirs[end],
                   median_max=round(statistics.median(theirs[end]), 1), is_aim=is_aim)
        show.judge(f"{what}, with dui's client", own[end], "ms", table="leader", median_max=MEDIAN_MS[end],
                   is_aim=is_aim)


def gaps(show, kind, loader, *flags):
    """Ends the leader of a new store again and again. Returns the longest gaps by end, and the errors."""
    store = kind(show, 3, show.dir / "store", 20_000)
    store.leader()
    clients = loader.start("puts", CLIENTS, store.places, *flags)
    samples, errors = {}, []
    for end, name in ENDS.items():
        for number in range(1, SAMPLES + 1):
            lab.pause(REST_S[kind])
            told = after_end(store, end, clients)
            samples.setdefault(end, []).append(told["gap_ms"])
            show.say(f"     {kind.__name__}, {name} {number}: no put for {told['gap_ms']:.1f} ms, "
                     f"{told['puts']} puts, {told['failed']} failed {told['first']}")
            if told["failed"]:
                errors.append(f"{name} {number}: {told['first']}")
    clients.end()
    store.end()
    return samples, errors


def after_end(store, end, clients):
    """Ends the leader, and starts it again. Returns what the clients report of the time between."""
    def revision():
        return int(stores.call(store.places[leader - 1], "kv/range", LOCAL_READ)["header"]["revision"])

    leader = store.leader()
    before = clients.report()
    member = store.members[leader]
    member.signal(end)
    if member.wait(15) is None:
        raise lab.FellShort(f"the leader still runs 15 s after {ENDS[end]}")
    wanted = revision() + PUTS_AFTER
    lab.pause(0.5)
    net.wait_for("the clients put again", lambda: revision() >= wanted, 60)
    told = clients.report()
    store.start(leader)
    store.wait_until_current(leader)
    # A put that was lost with the leader before can fail as late as this.
    return told | {"failed": before["failed"] + told["failed"], "first": before["first"] or told["first"]}


if __name__ == "__main__":
    verdict.run("failover", main, namespace=False, limits=[
        f"the leader of 3 ends {SAMPLES} times each way; {CLIENTS} clients put; the data is on tmpfs",
        "the longest time without a successful put of dui's clients, median: "
        + ", ".join(f"{name} <= {MEDIAN_MS[end]} ms" for end, name in ENDS.items()) + "; no put fails",
        "that of stock clients: at most what they have with etcd",
        "the times after SIGTERM are aims",
    ])
