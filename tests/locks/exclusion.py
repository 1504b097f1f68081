"""Sixty processes of six kinds take locks in turn, whatever happens to the managers and to them.

They are `dui lock`, `etcdctl lock`, the examples `lock` of the clients for Go and Python, python-etcd3, and sessions of
Consul's API. The first four kinds share a lock, and each of the last two has its own.
There are five managers and a worker, on hosts of their own, and the faults of `linearizable`. A further
fault is a busy client, at times while all disks are very slow.
Each process that gets the lock runs `holder.py`, which writes to a store. Some processes are stopped for longer than
their lock lives, and some are killed.

The store refuses tokens that are too old. So no holder may write after a later one. Without that rule it would happen:
otherwise the show would prove nothing. A holder whose session outlives its writes must not even be refused.

Six more processes share a lock with three slots, and run `slot_holder.py`. No slot number may have two holders.

`programs.py` adds a lock that the command, an embedded node and the clients share without any store. Their
leases are tied. They are killed often, some run in containers, and some behind proxies that end their connections.

`SOAK_MINUTES` sets a shorter time than half an hour, to try the show.
"""

import collections
import contextlib
import json
import os
import random
import re
import shutil
import signal
import typing

from tests.harness import busy, faults, lab, net, nodes, stores, verdict
from tests.harness.access import Access
from tests.locks.programs import Programs

MINUTES = verdict.amount("SOAK_MINUTES", 30)
# The show prints its results so far each time after this many minutes.
PART_MINUTES = 5
LOCKERS_EACH = 10
SLOTS = 3
HOST, NAME = "127.0.0.1", "exclusion"
NODE = f"{HOST}:{faults.PORT}"
URL = f"https://{NODE}"
OWN_STORES = {"etcd3": "etcd3-store", "consul": "consul-store"}
# The file with the tokens of the holders whose sessions have outlived their writes.
KEPT = "kept"
FREE_MS_MAX = 50
# For each kind.
HOLDERS_A_MINUTE_MIN = 5
# A holder that is refused at once has got its lock late, or its token is lower than one before.
REFUSED_AT_ONCE_MAX = 0.01
# After this time, each kind of locker must have had the lock once.
FIRST_S = 60
# Etcdctl passes the key of its lock. The token is the revision that created it.
WITH_TOKEN = f"""export DUI_TOKEN_REVISION=$(
    etcdctl --endpoints {URL} get "$ETCD_LOCK_KEY" --write-out fields | sed -n 's/^"CreateRevision" : //p')
exec "$@"
"""
# The pause leaves CPU time for the nodes.
AGAIN = 'while true; do "$@"; sleep 1; done'
# Resumes the lockers that `holder.py` has stopped.
RESUME = 'touch "$0"; tail -n +1 -f "$0" | while read pid s; do (sleep $s; kill -CONT $pid) & done'


def main(show):
    lab.need("etcdctl", "apt-get install etcd-client")
    lab.debian_modules("etcd3", remedy="apt-get install python3-etcd3")
    loader, kinds = stores.Loader(show), lockers(show)
    *hosts, spare = net.hosts(show, faults.MANAGERS + 2)
    with faults.disks(show, hosts):
        town = faults.Town(show, hosts, random.Random(25))
        flags = hosts[-1].access.flags("-ca", "-token")
        taking = hosts[-1].inside(loader.program, *flags, "-n", LOCKERS_EACH * len(kinds), "turns", NODE)
        turns = stores.Running(show, taking).result(2 * FIRST_S)
        show.judge("a lock that is released belongs to the next one after", turns["free_ms"], "ms",
                   worst_max=FREE_MS_MAX)
        programs = Programs(show, town, spare)
        more = *busy_faults(town), programs.deleted_keys
        files = {kind: show.dir / OWN_STORES.get(kind, "store") for kind in kinds}
        kinds_at = {file: [kind for kind in kinds if files[kind] == file] for file in files.values()}
        for file in kinds_at:
            file.write_text("0")
            notes(file).touch()
        (show.dir / KEPT).touch()
        running = [start(show, hosts[number % len(hosts)], kind, argv, files[kind])
                   for kind, argv in kinds.items() for number in range(LOCKERS_EACH)]
        (show.dir / "slots").touch()
        running += [start_in_slot(show, host) for host in hosts]
        running.append(show.spawn(["/bin/sh", "-c", RESUME, show.dir / "paused"]))
        try:
            wait_for_first(show, files)
            with programs.running():
                for part in faults.parts(MINUTES, PART_MINUTES):
                    faults.play(town, part * 60, more)
                    for file in kinds_at:
                        show.say(f"     {file.name}: {len(written(file)):,} writes so far, "
                                 f"{len(late(accepted(written(file))))} of them after one of a later holder")
        finally:
            for process in running:
                os.killpg(process.pid, signal.SIGKILL)
    for file, users in kinds_at.items():
        judge(show, file, users)
    judge_sessions(show, files["consul"])
    judge_slots(show)
    programs.judge(int(HOLDERS_A_MINUTE_MIN * MINUTES))


def busy_faults(town):
    """Gives a token many keys. Returns the faults in which it compares them in a loop."""
    node = town.cluster.live[0]
    made = node.post("/v1/tokens", json.dumps({"name": "batch", "role": "write", "prefixes": ["batch/"]}))
    access, places = Access(node.host.access.ca, made["token"]), [f"{it.ip}:{faults.PORT}" for it in town.hosts]
    busy.fill(lambda method, request: node.post(f"/v3/{method}", json.dumps(request)), 20_000)

    @contextlib.contextmanager
    def busy_client(_):
        with town.hosts[-1].entered():
            flood = busy.flood(town.show, access, places, busy.COMPARING, 60)
        # A fault lasts only seconds, and the handshakes alone can take as long.
        net.wait_for("the busy client has answers", lambda: flood.report()["answers"], FIRST_S)
        yield "a client is busy"
        town.show.say(f"     its answers: {flood.report()['answers']}")
        flood.end()

    @contextlib.contextmanager
    def on_slow_disks(_):
        with busy_client(town), faults.slow_syncs(town.show, [it.process.pid for it in town.managers()], 1_800_000):
            yield "a client is busy, and each sync takes 1.8 s"

    return busy_client, on_slow_disks


def lockers(show):
    """For each kind, the command that runs another one while it has the lock. Variables give it the CA and the token."""
    python = lab.REPO / "clients" / "python" / "examples" / "lock.py"
    return {
        "dui": [show.binary, "lock", NAME, "--addr", URL, "--"],
        "go": [lab.go_example("lock"), URL, NAME],
        "python": [*lab.python_client(), python, URL, NAME],
        "etcdctl": [shutil.which("etcdctl"), "--endpoints", URL, "lock", NAME, "--", "sh", "-c", WITH_TOKEN, "sh"],
        "etcd3": [lab.DEBIAN_PYTHON, lab.REPO / "tests/locks/locker.py", HOST, faults.PORT, NAME],
        "consul": [lab.DEBIAN_PYTHON, "-IS", lab.REPO / "tests/locks/session_locker.py", NODE, f"consul/{NAME}",
                   show.dir / KEPT],
    }


def start(show, host, kind, argv, store):
    """A process that takes the lock again and again. Its children are in its process group."""
    holder = [lab.DEBIAN_PYTHON, "-IS", lab.REPO / "tests/locks/holder.py", store, kind]
    command = host.access.command("/bin/sh", "-c", AGAIN, "sh", *argv, *holder)
    return show.spawn(host.inside(*command), show.dir / f"{kind}.log")


def start_in_slot(show, host):
    """The same for the lock with several slots."""
    locker = [show.binary, "lock", "shards", "--slots", SLOTS, "--addr", URL, "--"]
    holder = [lab.DEBIAN_PYTHON, "-IS", lab.REPO / "tests/locks/slot_holder.py", show.dir / "slots", SLOTS]
    command = host.access.command("/bin/sh", "-c", AGAIN, "sh", *locker, *holder)
    return show.spawn(host.inside(*command), show.dir / "slots.log")


def wait_for_first(show, files):
    """Waits until each kind of locker has had the lock. If a kind does not get it, this prints
    the end of its log.
    """
    def missing():
        return [kind for kind, file in files.items()
                if not any(write.holder.startswith(f"{kind}-") for write in written(file))]
    try:
        net.wait_for("each kind of locker has had its lock", lambda: not missing(), FIRST_S)
    except lab.FellShort:
        for kind in missing():
            show.say(f"     {kind}: {nodes.tail(show.dir / f'{kind}.log')}")
        raise


class Write(typing.NamedTuple):
    """A write, as `holder.py` notes it."""

    holder: str
    token: str
    is_accepted: str


def notes(store):
    """The file in which `holder.py` notes the writes to a store."""
    return store.with_name(f"{store.name}.writes")


def written(store):
    """All writes to a store so far. The store has accepted some of them, and refused others."""
    return [Write(*line.split()) for line in notes(store).read_text().splitlines()]


def accepted(writes):
    return [write for write in writes if write.is_accepted == "1"]


def judge(show, store, kinds):
    """Whether the holders of a lock have excluded one another."""
    writes = written(store)
    firsts = {}
    for write in writes:
        firsts.setdefault(write.holder, write)
    counts = collections.Counter(holder.partition("-")[0] for holder in firsts)
    least = int(HOLDERS_A_MINUTE_MIN * MINUTES)
    show.must(all(counts[kind] >= least for kind in kinds),
              f"{store.name}: holders: " + ", ".join(f"{counts[kind]:,} {kind}" for kind in kinds)
              + f"; at least {least} each")
    wrong = late(accepted(writes))
    show.must(not wrong, f"{store.name}: {len(wrong)} writes were accepted after one of a later holder"
              + lab.listed(wrong))
    show.must(late(writes), f"{store.name}: without tokens there would have been {len(late(writes))}")
    tokens = collections.Counter(first.token for first in firsts.values())
    shared = [token for token, count in tokens.items() if count > 1]
    show.must(not shared, f"{store.name}: {len(shared)} tokens had several holders" + lab.listed(shared))
    refused = [holder for holder, first in firsts.items() if first.is_accepted == "0"]
    show.must(len(refused) <= REFUSED_AT_ONCE_MAX * len(firsts),
              f"{store.name}: {len(refused)} of {len(firsts):,} holders were refused at once; "
              f"at most {REFUSED_AT_ONCE_MAX:.0%}" + lab.listed(refused))


def judge_sessions(show, store):
    """Whether two living sessions have held the key at once. The store then refuses the one with the lower token."""
    kept = set((show.dir / KEPT).read_text().split())
    overtaken = sorted({write.holder for write in written(store) if write.token in kept and write.is_accepted == "0"})
    show.must(kept and not overtaken, f"{store.name}: {len(overtaken)} of {len(kept):,} holders with a living session "
              "met a second holder" + lab.listed(overtaken))


def judge_slots(show):
    """Whether each holder of a slot has had a number of its own."""
    rows = [line.split() for line in (show.dir / "slots").read_text().splitlines()]
    # While a disk is full, the managers refuse the key of a number. The manual promises a warning then.
    without, rows = sum(row[1] == "none" for row in rows), [row for row in rows if row[1] != "none"]
    warned = len(re.findall("DUI_SLOT is not set.*the limit of a manager's disk", (show.dir / "slots.log").read_text()))
    show.must(without <= warned, f"slots: {without} holders had no number; {warned} were warned of a full disk")
    counts, least = collections.Counter(slot for _, slot, _, _ in rows), int(HOLDERS_A_MINUTE_MIN * MINUTES)
    show.must(set(counts) == set(map(str, range(SLOTS))) and min(counts.values()) >= least,
              f"slots: holders by number: {dict(sorted(counts.items()))}; only 0 to {SLOTS - 1}, at least {least} each")
    shared = [f"token {token} in slot {slot}" for token, slot, found, _ in rows if found == "shared"]
    show.must(not shared, f"slots: {len(shared)} of {len(rows):,} holders met another with their number"
              + lab.listed(shared))
    caught = sum(control == "shared" for *_, control in rows)
    show.must(caught, f"slots: with the token modulo {SLOTS} as the number, there would have been {caught}")


def late(writes):
    """The holders that have written again after another one."""
    latest, earlier, found = None, set(), []
    for write in writes:
        if write.holder in earlier:
            found.append(write.holder)
        elif write.holder != latest:
            earlier.add(latest)
            latest = write.holder
    return found


if __name__ == "__main__":
    verdict.run("exclusion", main, limits=[
        f"{6 * LOCKERS_EACH} lockers of 6 kinds, {MINUTES:g} minutes of faults: no write is accepted after one of a later "
        "holder; without tokens, some would be",
        "no key has two holders with living sessions",
        "no slot number has two holders; with a wrong rule for the numbers, some would",
        "no two programs are at work at once, except for a quarter of the ttl after a key is deleted",
        "with a tied lease, most successors of a killed program begin within a quarter of the ttl; without one, none",
        f"a lock that is released belongs to the next one within {FREE_MS_MAX} ms",
    ])
