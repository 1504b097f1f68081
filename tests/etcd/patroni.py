"""Patroni keeps one primary of PostgreSQL with dui as it does with etcd.

There are three hosts. On each one is a member of the store and a PostgreSQL with Patroni. The primary is killed again
and again, and so is the leader of the store. The host of the primary is cut off, and Patroni is asked to switch over.
Three more hosts have etcd in place of dui. Both groups run at the same time, so they have the same load of the machine.
Debian's Patroni and a new one from PyPI are tried in turn.

Leases last longer if the store must elect a leader. So before a cut, the leader is moved to the primary's host, or away
from it. The time without a primary begins with the cut, although the old one takes writes on its own host for a while.

Debian's Patroni 3.0.2 takes the key of a new primary if it reads an old state from a member that is cut off
(https://github.com/patroni/patroni/pull/2689). Then there are two primaries, with etcd as with dui. So during a cut,
this version cannot reach the member on its own host either. The new version can.

The fencing tokens of `docs/locks.md` are tried, too: PostgreSQL refuses one that is too old.

`SOAK_KILLS` sets a smaller number of kills, to try the show.
"""

import concurrent.futures
import contextlib
import functools
import pathlib
import re
import shutil
import statistics
import subprocess
import tempfile
import time

from tests.etcd import databases
from tests.harness import lab, net, peers, stores, verdict

NEW = "4.1.5"
HOSTS = 3
KILLS, CUTS, SWITCHES = int(verdict.amount("SOAK_KILLS", 20)), 5, 15
MEDIAN_TIMES_MAX, WORST_TIMES_MAX = 1.05, 1.25
# Shorter times are those of the machine.
PAUSE_S_MIN = 0.5
# After the end of a leader of the store.
AFTER_S = 5
# A new leader of etcd extends all leases. After this time, Patroni has renewed its own again.
RENEWED_S = 3 * databases.LOOP_S


def main(show):
    peers.etcd()
    lab.need("patroni", "apt-get install patroni (its daemon need not run)")
    lab.need(str(databases.PROGRAMS / "postgres"), "apt-get install postgresql-15")
    lab.debian_modules("etcd", "psycopg2", remedy="apt-get install python3-etcd python3-psycopg2")
    # Another user than root must be able to read it.
    directory = pathlib.Path(tempfile.mkdtemp(prefix="dui-patroni-"))
    directory.chmod(0o755)
    try:
        new = directory / "packages"
        lab.pip("install", "--no-deps", "--target", new, f"patroni=={NEW}")
        for name, packages in (("Patroni of Debian", ""), ("Patroni", new)):
            verdict.peer(name, "env", f"PYTHONPATH={packages}", lab.DEBIAN_PYTHON, "-m", "patroni", "--version")
        verdict.peer("PostgreSQL", str(databases.PROGRAMS / "postgres"), "--version")
        show.binary = lab.binary()
        lab.enter_namespace()
        hosts = net.hosts(show, 2 * HOSTS)
        # The show itself is on their network, and no cut concerns it.
        net.sh("ip", "address", "add", "10.77.0.254/24", "dev", net.BRIDGE)
        for version, packages in (("Patroni of Debian", ""), (f"Patroni {NEW}", new)):
            compare(show, version, *play_both(show, version, hosts, directory, packages))
    finally:
        show.end_processes()
        shutil.rmtree(directory, ignore_errors=True)


def play_both(show, version, hosts, directory, packages):
    """The results of `play` with dui and with etcd."""
    with concurrent.futures.ThreadPoolExecutor() as threads, contextlib.ExitStack() as running:
        plays = []
        for name, kind, own in (("dui", stores.DuiOnHosts, hosts[:HOSTS]), ("etcd", stores.EtcdOnHosts, hosts[HOSTS:])):
            home = directory / f"{name}-{version.replace(' ', '-')}"
            store = kind(show, own, home)
            running.callback(store.end)
            section = {"etcd3": {"hosts": ",".join(store.places)}}
            town = running.enter_context(databases.Databases(show, own, home, packages, section))
            plays.append((f"{version} with {name}", town, store))
        return list(threads.map(lambda arguments: play(show, *arguments), plays))


def kill_primary(town, _):
    primary, timeline = town.primary(), town.timeline()
    primary.kill()
    town.wait_for_next(timeline)
    primary.start()


def kill_leader(_, store):
    leader = store.leader()
    store.running[leader].kill()
    lab.pause(AFTER_S)
    store.start(leader)
    store.leader()


def cut_primary(town, store, with_leader):
    primary, timeline = town.primary(), town.timeline()
    leader = primary.host if with_leader else next(host for host in store.hosts if host is not primary.host)
    store.move_leader(leader)
    lab.pause(RENEWED_S)
    if town.primary() is not primary or town.timeline() != timeline or store.leader() is not leader:
        raise lab.FellShort("the primary or the store's leader has changed without a fault")
    if not primary.packages:
        # Only Patroni is cut off. The gateway of etcd also connects to this port.
        primary.host.nft(("output", f"meta skuid {databases.USER} tcp dport {stores.STORE_PORT} drop"))
    town.cut_off(primary)
    town.wait_for_next(timeline)
    net.heal(primary.name)
    store.wait_until_current()
    primary.host.nft()


def switch_over(town, _):
    primary, timeline = town.primary(), town.timeline()
    status, text = primary.ask("POST", "/switchover", {"leader": primary.name})
    if status != 200:
        raise lab.FellShort(f"no switchover: {status} {text[:300]!r}")
    town.wait_for_next(timeline)


FAULTS = {"switchover": (SWITCHES, switch_over),
          "cut of the primary": (CUTS, functools.partial(cut_primary, with_leader=False)),
          "cut of the primary and the store's leader": (CUTS, functools.partial(cut_primary, with_leader=True)),
          "kill -9 of the primary": (KILLS, kill_primary), "kill -9 of the store's leader": (KILLS, kill_leader)}


def play(show, what, town, store):
    """Plays all faults. Returns the longest time without a primary at each of them."""
    began = time.monotonic()
    town.primary()
    show.say(f"     {what}: there is a primary with {HOSTS - 1} standbys after {time.monotonic() - began:.1f} s")
    guard(show, town.primary().host.ip)
    pauses = {}
    for fault, (count, cause) in FAULTS.items():
        for number in range(1, count + 1):
            since = time.monotonic_ns() - 10**9
            cause(town, store)
            town.primary()
            pauses.setdefault(fault, []).append(town.longest_pause_s(since))
            show.say(f"     {what}: {fault} {number}: no primary for {pauses[fault][-1]:.2f} s")
        show.judge(f"{what}: {fault}: no primary for", pauses[fault], "s")
    late = town.late()
    show.must(not late, f"{what}: {len(late)} times, an old primary took writes" + lab.listed(late))
    return pauses


def guard(show, address):
    """Tries the function `guard` of `docs/locks.md`."""
    page = (lab.REPO / "docs" / "locks.md").read_text(encoding="utf-8")
    example = re.search(r"```sql\n(CREATE TABLE guards.*?)```", page, re.S)[1]
    texts = [example, *(f"SELECT guard('nightly', {token})" for token in (17, 18, 18, 17))]
    psql = [databases.PROGRAMS / "psql", "--host", address, "--username", databases.USER, "--command"]
    codes = [subprocess.run([*psql, text], capture_output=True).returncode for text in texts]
    show.must(codes == [0, 0, 0, 0, 1], f"PostgreSQL takes the tokens 17, 18 and 18, and then refuses 17: {codes}")


def compare(show, version, ours, theirs):
    """Holds the times with dui to those with etcd."""
    for fault in FAULTS:
        for name, choose, times in (("median", statistics.median, MEDIAN_TIMES_MAX), ("worst", max, WORST_TIMES_MAX)):
            with_dui, with_etcd = choose(ours[fault]), choose(theirs[fault])
            most = max(times * with_etcd, PAUSE_S_MIN)
            show.must(with_dui <= most,
                      f"{version}: {fault}: {name} {with_dui:.2f} s with dui, {with_etcd:.2f} s with etcd; "
                      f"at most {most:.2f} s, the larger of {times} times that and {PAUSE_S_MIN} s")


if __name__ == "__main__":
    verdict.run("patroni", main, namespace=False, limits=[
        f"Debian's Patroni and {NEW}, {HOSTS} PostgreSQL 15 each; {KILLS} times kill -9 of the primary, and of the leader "
        "of the store, and cuts: never two primaries",
        f"the time without a primary: median <= {MEDIAN_TIMES_MAX} times that with etcd, "
        f"worst <= {WORST_TIMES_MAX} times; any time up to {PAUSE_S_MIN} s passes",
    ])
