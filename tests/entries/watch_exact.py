"""A hundred watches must report each of 10,000 changes once and in order, through three
leader changes and a compaction.

The watches are distributed over three managers and three workers. Half of them use
etcd's own client, and each of these uses one node. The others use dui's client, which
continues at another node. The changes come from dui's clients. Meanwhile the leader is
killed three times, and the history is compacted. `etcd-load/exact.go` compares the
reported changes with the answers to the writes.

Then `mirrors.py` checks the mirrors of the clients, in a cluster of its own.
"""

from tests.entries.mirrors import Mirrors
from tests.harness import lab, net, stores, verdict

CHANGES = 10_000
WORKERS = 3
LEADERS = 3
# The time between two kills. The changes take half a minute: see `changePause`
# in `etcd-load/exact.go`.
PAUSE_S = 6
TIMEOUT_S = 240
# The number of revisions that are not compacted. A watch whose node was killed
# needs them to continue.
KEPT = 2_000


def main(show):
    loader = stores.Loader(show)
    show.binary = lab.binary()
    lab.enter_namespace()
    dui = stores.Dui(show, 3, show.dir / "dui", 20_000)
    dui.leader()
    ports = [21_000 + stores.PORTS_EACH * number for number in range(WORKERS)]
    for port in ports:
        dui.worker(port)
    places = [*dui.places, *(f"127.0.0.1:{port}" for port in ports)]
    changing = loader.of(dui).begin("exact", CHANGES, places)
    for number in range(1, LEADERS + 1):
        lab.pause(PAUSE_S)
        leader = dui.leader()
        dui.members[leader].kill()
        dui.start(leader)
        show.say(f"     {number}: m{leader} led and was killed; now m{dui.leader()} leads")
    at = compact(dui, places[-1])
    show.say(f"     history is compacted up to revision {at}")
    watches = changing.result(TIMEOUT_S)
    for number, watch in enumerate(watches):
        show.say(f"     watch {number} at {watch['at']}: " + (watch["wrong"] or f"{CHANGES:,} changes, once, in order"))
    wrong = [f"{watch['at']}: {watch['wrong']}" for watch in watches if watch["wrong"]]
    show.must(not wrong, f"{len(watches) - len(wrong)} of {len(watches)} watches tell each change once, in order"
              + lab.listed(wrong))
    show.end_processes()
    mirrors = Mirrors(show)
    mirrors.play()
    mirrors.judge()


def compact(dui, place):
    """Compacts the older history. Returns the revision of the compaction."""
    def older():
        return max(0, int(dui.call(place, "kv/range", {"key": "AA=="})["header"]["revision"]) - KEPT)
    revision = net.wait_for(f"there are more than {KEPT:,} revisions", older, TIMEOUT_S)
    dui.call(place, "kv/compaction", {"revision": revision})
    return revision


if __name__ == "__main__":
    verdict.run("watch-exact", main, namespace=False, limits=[
        f"{CHANGES:,} changes through {LEADERS} ends of a leader and a compaction, on 100 watches at {3 + WORKERS} nodes:",
        "each watch tells each change once, in order",
        "under random transactions, killed nodes, compactions and a restore, a mirror shows only states that the store "
        "has had, never goes back, and catches up",
    ])
