"""A million consistent entries: a fresh manager that catches up under load, and starts after kill -9.

A manager has all entries when it has applied all records of the managers' log, as its metrics show.
"""

import pathlib
import re
import shutil
import tempfile
import time

from tests.harness import lab, nodes, scales, stores, verdict

KEYS = verdict.scaled(1_000_000)
CLIENTS = 4
# How long the clients put before the fresh manager comes.
BEFORE_S = verdict.scaled(10)
CATCH_UP_S_MAX = 15
P99_TIMES_MAX = 5
PUT_MS_MAX = 250
STARTS_EACH = verdict.scaled(2)
START_S_MAX = 3
WAIT_S = 120


def main(show):
    loader = stores.Loader(show)
    show.binary = lab.binary()
    lab.enter_namespace()
    # On the disk of the repository; the show's own directory is in memory.
    disk = pathlib.Path(tempfile.mkdtemp(prefix="million-", dir=lab.out()))
    try:
        dui = stores.Dui(show, 3, disk / "dui", 20_000, key_files=True)
        dui.leader()
        began = time.monotonic()
        loader.run("fill", KEYS, dui.places)
        show.say(f"     {KEYS:,} keys are written after {time.monotonic() - began:.1f} s")
        lab.pause(scales.SETTLE_S)
        old = catch_up(show, dui, loader)
        voting = [number for number in range(len(dui.places)) if number != old]
        starts = [start_again(show, dui, number) for _ in range(STARTS_EACH) for number in voting]
        show.judge(f"a manager has its {KEYS:,} consistent entries again after kill -9", starts, "s",
                   worst_max=START_S_MAX)
    finally:
        show.end_processes()
        shutil.rmtree(disk, ignore_errors=True)


def catch_up(show, dui, loader):
    """A fresh manager gets the vote of an old one, while clients put. Returns the number of the old
    manager.
    """
    leader = dui.leader()
    fresh = dui.add()
    dui.leader()
    clients = loader.start("puts", CLIENTS, dui.places[:-1], "-dui")
    lab.pause(BEFORE_S)
    before = clients.report()
    began = time.monotonic()
    old = (leader + 1) % dui.count
    status, text = nodes.ask(dui.places[leader], "POST", f"/v1/managers/m{old}/demote")
    if status != 200:
        raise lab.FellShort(f"m{old} is not demoted: {status} {text[:300]!r}")
    took = wait_for_records(dui, fresh, began)
    meanwhile = clients.report()
    clients.end()
    for what, told in (("before", before), ("meanwhile", meanwhile)):
        show.say(f"     {what}: {told['puts']:,} puts, p99 {told['p99_ms']:.1f} ms, slowest {told['max_ms']:.1f} ms, "
                 f"{told['failed']} failed {told['first']}")
    show.judge(f"a new voter gets {KEYS:,} consistent entries, while clients put", [took], "s",
               worst_max=CATCH_UP_S_MAX)
    times = meanwhile["p99_ms"] / before["p99_ms"]
    show.must(times <= P99_TIMES_MAX, f"the p99 of puts is {times:.1f} times that before; limit {P99_TIMES_MAX}")
    show.must(meanwhile["max_ms"] <= PUT_MS_MAX and not meanwhile["failed"],
              f"the slowest put takes {meanwhile['max_ms']:.1f} ms, {meanwhile['failed']} fail; limit {PUT_MS_MAX} ms")
    suspected = sum(log.read_bytes().count(b'"event":"member_suspect"') for log in dui.logs)
    show.must(suspected == 0, f"members are suspected {suspected} times")
    return old


def start_again(show, dui, number):
    """Kills a manager and starts it again. Returns how many seconds it needs to get all entries."""
    dui.leader()
    dui.members[number].kill()
    began = time.monotonic()
    dui.start(number)
    took = wait_for_records(dui, number, began)
    show.say(f"     m{number} starts again: {took:.2f} s")
    return took


def wait_for_records(dui, number, began):
    """Waits until a manager has applied all records that other managers have applied now. Returns
    the seconds since `began`.
    """
    wanted = max(applied(dui, other) for other in range(len(dui.places)) if other != number)
    while time.monotonic() < began + WAIT_S:
        if applied(dui, number) >= wanted > 0:
            return time.monotonic() - began
        time.sleep(0.02)
    raise lab.FellShort(f"m{number} does not have all entries after {WAIT_S} s")


def applied(dui, number):
    """The index of the last record that a manager has applied. 0 if there is none, or no answer."""
    try:
        _, text = nodes.ask(stores.health(dui.ports[number]), "GET", "/metrics")
    except OSError:
        return 0
    found = re.search(rb"^dui_raft_log_applied (\d+)", text, re.M)
    return int(found[1]) if found else 0


if __name__ == "__main__":
    verdict.run("million", main, namespace=False, limits=[
        f"{KEYS:,} keys with {stores.VALUE} bytes each",
        f"a fresh manager has them within {CATCH_UP_S_MAX} s; meanwhile the p99 of puts is at most {P99_TIMES_MAX} times "
        f"that before, none takes over {PUT_MS_MAX} ms, and nobody is suspected",
        f"after kill -9, a manager has them again within {START_S_MAX} s",
    ])
