"""Consistent entries under strain, beside etcd: long and thin links, huge requests, slow and hasty clients.

Each case runs on a new cluster of each store. dui must keep its own limits, and be no worse than etcd.
"""

import argparse
import concurrent.futures
import contextlib
import dataclasses
import http.client
import json
import pathlib
import statistics
import subprocess
import threading
import time
import typing
from collections.abc import Callable, Iterator, Sequence

from bench import apiserver, rivals
from bench.rivals import Rival, Setup
from tests.deploy import kube
from tests.harness import lab, net, nodes, peers, scales, stores, verdict

ROUND_TRIPS_MAX = 1.25
PROBE_MS_MAX = 250
EXTRA_MIB_MAX = 64
# Where the link sets the time of both stores, chance decides which one is ahead.
LINK_TOLERANCE = 1.05
KEYS, LEASED_KEYS = verdict.scaled(1_000_000), verdict.scaled(500_000)
RANGE_MB, SLOW_MB = verdict.scaled(500), verdict.scaled(40)
LEASES = verdict.scaled(10_000)
SECRETS_MB, STARTS = 55, verdict.scaled(8)
# A sample that meets a snapshot is much slower than one that does not. Three would be a matter of chance.
LARGE_PUT_SAMPLES = 9
# The prefix fill/ in base64.
FILLED = {"key": "ZmlsbC8=", "range_end": "ZmlsbDA="}


@dataclasses.dataclass(frozen=True)
class Finding:
    what: str
    unit: str
    samples: Sequence[float]
    #: The limit of dui's median, whatever etcd does.
    most: float | None = None
    #: dui may cost this many times what etcd costs. With None, the two are only shown.
    tolerance: float | None = 1
    note: str = ""


Findings = Iterator[Finding]


def never(what: str, count: int, note: str = "") -> Finding:
    return Finding(what, "", [count], most=0, note=note)


def failed_puts(what: str, told: dict[str, typing.Any]) -> Finding:
    if not told["puts"] + told["failed"]:
        raise nodes.FellShort(f"{what}: no put was tried")
    return never(f"{what}: failed puts", told["failed"], f"{told['puts']} succeeded; {told['first']}")


def failed_read(what: str, told: dict[str, typing.Any]) -> Finding:
    return never(f"{what}: failed or wrong ranges", int(bool(told["error"])), told["error"])


def round_trips(store: Rival) -> Findings:
    trip_ms = store.round_trip_ms()
    for clients, label in (1, "1 client"), (16, "16 clients"):
        told = store.load("put", 10**6, store.leader(), clients=clients, connections=clients, duration="2s")
        if told["p50_ms"] < store.setup.round_trip_ms:
            raise nodes.FellShort(f"a put took {told['p50_ms']} ms, so it cannot have reached a majority")
        yield Finding(f"round trip of {store.setup.round_trip_ms} ms, {label}: median put", "round trips",
                      [told["p50_ms"] / trip_ms], ROUND_TRIPS_MAX, LINK_TOLERANCE, f"of {trip_ms:.1f} ms")


def large_puts(store: Rival) -> Findings:
    runs = [store.load("put", verdict.scaled(1_000), store.leader(), clients=16, connections=16, size=64 << 10)
            for _ in range(LARGE_PUT_SAMPLES)]
    yield Finding("puts of 64 KiB, 16 clients", "/s", [told["calls"] / told["seconds"] for told in runs])


def thin_link(store: Rival) -> Findings:
    what, term = f"puts of 1,450 KiB at {store.setup.mbit} Mbit/s", store.term()
    told = store.load("locked", 3, store.leader(), size=1_450 << 10)
    yield failed_puts(what, told["large"])
    if told["large"]["puts"]:
        yield Finding(f"{what}: slowest of 3", "ms", [told["large"]["max_ms"]], tolerance=LINK_TOLERANCE)
    yield failed_puts(f"{what}, small writers", told["small"])
    yield never(f"{what}: lost locks", int(not told["held"]))
    yield never(f"{what}: elections", store.term() - term)


def large_delete(store: Rival) -> Findings:
    store.fill(KEYS, stores.VALUE)
    yield from undisturbed(store, f"hash of {KEYS:,} keys", KEYS, "endpoint", "hashkv")
    yield from undisturbed(store, f"delete of {KEYS:,} keys", 0, "del", "--prefix", "fill/")
    revision = stores.call(store.places[0], "kv/put", {"key": "AA=="})["header"]["revision"]
    yield from undisturbed(store, f"compaction of {KEYS:,} keys", 0, "compact", "--physical", revision)


def large_lease(store: Rival) -> Findings:
    stores.call(store.places[0], "lease/grant", {"ID": 1, "TTL": 3_600})
    store.fill(LEASED_KEYS, 16, lease=1)
    yield from undisturbed(store, f"end of a lease with {LEASED_KEYS:,} keys", 0, "lease", "revoke", "1")


def undisturbed(store: Rival, what: str, keys_left: int, *command: str) -> Findings:
    """Runs a command of etcdctl at the leader, and probes all members until they have finished its work."""
    def is_applied() -> bool:
        filled = {**FILLED, "count_only": True, "serializable": True}
        with contextlib.suppress(OSError, nodes.FellShort):
            return all(int(stores.call(at, "kv/range", filled).get("count", 0)) == keys_left for at in store.places)
        return False

    term, ended = store.term(), threading.Event()
    suspicions = store.suspicions() if isinstance(store, rivals.Dui) else 0
    with concurrent.futures.ThreadPoolExecutor() as pool:
        probes = [pool.submit(longest_silence_ms, store, host, ended) for host in store.hosts]
        try:
            done = subprocess.run([peers.etcdctl(), "--endpoints", rivals.place(store.leader()),
                                   "--command-timeout=120s", *command], capture_output=True, text=True)
            store.settle()
            net.wait_for(f"{what}: each member has {keys_left} keys. {done.stderr[-200:]}", is_applied, 120)
            # A probe between members that was held up becomes a suspicion only at its timeout.
            lab.pause(1.5)
        finally:
            ended.set()
    yield never(f"{what}: failed requests", int(done.returncode != 0), done.stderr[-200:].strip())
    yield Finding(f"{what}: slowest liveness probe", "ms", [max(probe.result() for probe in probes)], PROBE_MS_MAX,
                  tolerance=None)
    yield never(f"{what}: elections", store.term() - term)
    if isinstance(store, rivals.Dui):
        yield never(f"{what}: suspicions", store.suspicions() - suspicions)


def longest_silence_ms(store: Rival, host: net.Host, ended: threading.Event) -> float:
    """The longest wait for a good answer to the liveness probe."""
    def is_live() -> bool:
        with contextlib.suppress(OSError, http.client.HTTPException):
            return nodes.ask(f"{host.ip}:{port}", "GET", path)[0] == 200
        return False

    (port, path), longest = store.liveness, 0.0
    while not ended.wait(0.1):
        began = time.monotonic()
        net.wait_for("a member answers its liveness probe", is_live, 120)
        longest = max(longest, time.monotonic() - began)
    return lab.ms(longest)


def renewals(store: Rival) -> Findings:
    yield never(f"1 member, one client renews {LEASES:,} leases of 5 s: expired leases",
                store.load("renew", LEASES)["expired"])


def slow_reader(store: Rival) -> Findings:
    """One reader uses the JSON gateway, whose answer is a third larger. The other one uses gRPC."""
    what, keys, size = f"two clients read {SLOW_MB} MB at 1 MB/s", SLOW_MB * 10, 100_000
    store.fill(keys, size)
    leader = store.leader()
    with (contextlib.closing(nodes.connection_to(store.gateway(leader), 60)) as connection,
          concurrent.futures.ThreadPoolExecutor() as pool):
        connection.request("POST", "/v3/kv/range", json.dumps(FILLED))
        entries = pool.submit(count_slowly, connection.getresponse())
        told = store.load("trickle", keys, leader, size=size)
    yield failed_puts(what, told["puts"])
    yield failed_read(what, told["read"])
    yield never(f"{what}: entries missing in JSON", abs(keys - entries.result()))


def count_slowly(answer: http.client.HTTPResponse) -> int:
    text = bytearray()
    with contextlib.suppress(OSError, http.client.HTTPException, ValueError):
        while piece := answer.read(50_000):
            text += piece
            lab.pause(len(piece) / 1e6)
        return len(json.loads(text).get("kvs", []))
    return 0


def kubernetes(store: Rival) -> Findings:
    what, server, starts = f"kube-apiserver over {SECRETS_MB} MB of secrets", apiserver.ApiServer(store), []
    with server.running():
        for _ in range(SECRETS_MB):
            server.add_secret(10**6)
    for _ in range(STARTS):
        with server.running() as seconds:
            if seconds:
                starts.append(seconds)
    yield never(f"{what}: hung starts of {STARTS}", STARTS - len(starts))
    if starts:
        yield Finding(f"{what}: start", "s", starts, tolerance=None)


def cancelled_gets(store: Rival) -> Findings:
    for where, host in ("the leader", store.leader()), ("a follower", store.follower()):
        yield failed_puts(f"rounds of 50 cancelled gets beside 4 writers, at {where}", store.load("cancels", 200, host))


def large_range(store: Rival) -> Findings:
    keys, size = RANGE_MB * 250, 4_000
    store.fill(keys, size)
    hosts = {"the leader": store.leader(), "a follower": store.follower()}
    if isinstance(store, rivals.Dui):
        hosts["a worker"] = store.worker()
    for where, host in hosts.items():
        what = f"range of {RANGE_MB} MB at {where}"
        store.settle()
        for pid in store.pids:
            # The kernel forgets the peak so far.
            pathlib.Path(f"/proc/{pid}/clear_refs").write_text("5")
        before = {pid: scales.memory_mib(pid) for pid in store.pids}
        told = store.load("scan", keys, host, size=size)
        extra = max(scales.memory_mib(pid, "VmHWM") - mib for pid, mib in before.items())
        yield failed_read(what, told["read"])
        yield failed_puts(what, told["puts"])
        if not told["read"]["error"]:
            yield Finding(f"{what}: most extra memory of a node", "MiB", [extra], EXTRA_MIB_MAX)
            yield Finding(f"{what}: time", "s", [told["read"]["seconds"]], tolerance=None)


@dataclasses.dataclass(frozen=True)
class Case:
    play: Callable[[Rival], Findings]
    setup: Setup = Setup()
    #: The case mostly waits, so both stores can run it at the same time.
    is_idle: bool = False


CASES = {
    "trip-20": Case(round_trips, Setup(round_trip_ms=20)),
    "trip-100": Case(round_trips, Setup(round_trip_ms=100)),
    "large-puts": Case(large_puts),
    "thin-link": Case(thin_link, Setup(mbit=10), is_idle=True),
    "large-delete": Case(large_delete),
    "large-lease": Case(large_lease),
    "renewals": Case(renewals, Setup(members=1)),
    "slow-reader": Case(slow_reader, is_idle=True),
    "kubernetes": Case(kubernetes),
    "cancelled-gets": Case(cancelled_gets),
    "large-range": Case(large_range),
}


def play(show: verdict.Show, arena: rivals.Arena, name: str, kind: type[Rival]) -> dict[str, Finding]:
    found = {}
    with rivals.part(show, f"{name} on {kind.name}"), arena.cluster(kind, CASES[name].setup) as store:
        for finding in CASES[name].play(store):
            found[finding.what] = finding
    return found


def judge(show: verdict.Show, ours: Finding, theirs: Finding | None) -> None:
    show.figure(ours.what, ours.unit, ours.samples,
                "etcd" if theirs else "", theirs.samples if theirs else ())
    median = statistics.median(ours.samples)
    said = f"{ours.what}: {median:.4g} {ours.unit}".strip() + (f" ({ours.note.strip('; ')})" if ours.note else "")
    if ours.most is not None:
        show.must(median <= ours.most, f"{said}; at most {ours.most}")
    if theirs and ours.tolerance and ours.most != 0:
        other = statistics.median(theirs.samples)
        cost, allowed = (other, median) if show.figures[-1].more_is_better else (median, other)
        show.must(cost <= allowed * ours.tolerance,
                  f"{said}; at most {ours.tolerance - 1:.0%} worse than etcd's {other:.4g}")


def main(show: verdict.Show, names: list[str], is_alone: bool) -> None:
    if is_alone or set(names) != set(CASES):
        verdict.trial("cases or etcd were left out")
    peers.etcd()
    if "kubernetes" in names:
        verdict.peer("kube-apiserver", str(kube.programs() / "kube-apiserver"), "--version")
    show.binary = lab.binary()
    arena = rivals.Arena(show)
    for name in names:
        if CASES[name].is_idle and not is_alone:
            with concurrent.futures.ThreadPoolExecutor() as pool:
                beside = pool.submit(play, show, arena, name, rivals.Etcd)
                ours, theirs = play(show, arena, name, rivals.Dui), beside.result()
        else:
            ours = play(show, arena, name, rivals.Dui)
            theirs = {} if is_alone else play(show, arena, name, rivals.Etcd)
        for what, finding in ours.items():
            judge(show, finding, theirs.get(what))


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--only", nargs="+", choices=CASES, default=list(CASES))
    parser.add_argument("--alone", action="store_true", help="leave out etcd")
    args = parser.parse_args()
    verdict.run("etcd-strain", lambda show: main(show, args.only, args.alone), namespace=False, limits=[
        "no failed request, lost lock, expired lease, suspicion or election",
        f"a median put takes at most {ROUND_TRIPS_MAX} round trips, a liveness probe {PROBE_MS_MAX} ms, "
        f"and a range {EXTRA_MIB_MAX} MiB of extra memory",
        f"puts and memory are no worse than with etcd; a time that the link sets is at most {LINK_TOLERANCE} of etcd's",
    ])
