"""A cluster of `dui init` beside etcd, NATS and ZooKeeper, each through its Go client; what a worker and TLS cost.

- Each client has its own connection, 16 keys and one request in flight. The load runs on one thread. Clients of dui
  and NATS send a token. The key-value bucket of NATS has three replicas.
- A sample lasts 1 s, on open connections. The stores take turns, after 30 s of load for Java's compiler. "CPU" is the
  time of all nodes for one call, and "all CPU" includes the client.
- For a linearizable get, ZooKeeper's client calls `sync` first. A stale get reads one member's copy.
- Locks use each client's own recipe. etcd and ZooKeeper keep one session, while dui creates a lease for each lock.
- For syncs of 5 ms, `strace` delays each sync of other clusters, and stops at no other call.
- The pause lasts from the kill until the first put of 8 clients at the other members.
- An "open" cluster has no TLS, no tokens and no cluster key.
"""

import contextlib
import dataclasses
import pathlib
import statistics
import subprocess
import tempfile
import time

from bench import loads, natives
from bench.natives import Entrant
from tests.harness import crowd, lab, net, stores, verdict

CLIENTS = 64
ROUNDS, KILLS, SAMPLE_S, WARM_S = verdict.scaled(5), verdict.scaled(3), 1.0, verdict.scaled(30)
WORKER_AIMS = {"put": 1.3, "get": 1.8}
DELAY_S, CLOUD_SYNC_S = 0.1, 0.005
UNITS = {**loads.UNITS, "client's CPU": "µs", "all CPU": "µs"}
PEERS = natives.Etcd, natives.NATS, natives.ZooKeeper


@dataclasses.dataclass(frozen=True)
class Row:
    """A single or shared client is at the leader. Several are spread over the members."""

    what: str
    operation: str
    callers: int
    is_shared: bool = False
    aims: dict[str, float] = dataclasses.field(default_factory=dict)


ROWS = [
    Row("64 clients: put", "put", CLIENTS, aims={"rate": 1.2, "p99": 1}),
    Row("64 clients: linearizable get", "get", CLIENTS),
    Row("64 clients: stale get", "stale get", CLIENTS),
    Row("64 callers on one client: put", "put", CLIENTS, is_shared=True, aims={"all CPU": 0.67}),
    Row("1 client: put", "put", 1, aims={"rate": 1}),
    Row("a free lock:", "lock", 1),
    Row("a lock among 8 clients:", "lock", 8),
]
ON_CLOUD_DISKS = [
    Row("syncs of 5 ms, 64 clients: put", "put", CLIENTS, aims={"rate": 1.5}),
    # Its time is that of its syncs. The aim is 0.9 of the peer's.
    Row("syncs of 5 ms, a free lock:", "lock", 1, aims={"rate": 1.11}),
]


def compare(show: verdict.Show, entrants: list[Entrant], what: str, found: list[loads.Series],
            aims: dict[str, float]) -> None:
    """Each quantity beside each peer, the best one first. An aim is about the better of NATS and ZooKeeper."""
    ours, *others = found
    for quantity, samples in ours.items():
        peers = {it.name: series[quantity] for it, series in zip(entrants[1:], others, strict=True)}
        order = sorted(peers, key=lambda it: statistics.median(peers[it]), reverse=quantity == "rate")
        rival = next(it for it in order if it != "etcd")
        for peer in order:
            show.figure(f"{what} {quantity}", UNITS[quantity], samples, peer, peers[peer],
                        aims.get(quantity) if peer == rival else None)


def speeds(show: verdict.Show, entrants: list[Entrant], rows: list[Row]) -> None:
    def sample(it: Entrant, operation: str) -> loads.Sample:
        found = it.sample(operation, SAMPLE_S)
        return found | {"all CPU": found["CPU"] + found["client's CPU"]}

    for row in rows:
        able = [it for it in entrants if it.name != "NATS" or row.operation in ("put", "stale get")]
        for it in able:
            is_spread = row.callers > 1 and not row.is_shared
            it.connect(row.callers, it.store.places if is_spread else it.at_leader(), row.is_shared)
            # Java compiles its code while it runs.
            warm_s = (WARM_S if row is rows[0] else 4) if it.name == "ZooKeeper" else SAMPLE_S / 2
            it.sample(row.operation, warm_s)
        compare(show, able, row.what, loads.alternate(able, ROUNDS, sample, row.operation), row.aims)


def callers(show: verdict.Show, it: Entrant) -> None:
    """The CPU time of a put in the Python and Rust clients: among 64 callers on one client, and alone."""
    programs = {"Python's tasks": [*lab.python_client(), lab.REPO / "bench/callers.py", "tasks"],
                "Python's threads": [*lab.python_client(), lab.REPO / "bench/callers.py", "threads"],
                "Rust's tasks, in a debug build": [lab.test_build() / "examples/callers"]}
    address = f"DUI_ADDR={it.store.access.url(it.at_leader()[0])}"

    def sample(program: subprocess.Popen[str]) -> loads.Sample:
        assert program.stdin and program.stdout
        before = time.clock_gettime(crowd.cpu_clock(program.pid))
        print(file=program.stdin, flush=True)
        puts = int(program.stdout.readline())
        return {"CPU": (time.clock_gettime(crowd.cpu_clock(program.pid)) - before) / puts * 1e6}

    for name, argv in programs.items():
        with contextlib.ExitStack() as ends:
            both = [ends.enter_context(subprocess.Popen(
                it.store.access.command(address, *argv, str(count), str(SAMPLE_S)),
                stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)) for count in (CLIENTS, 1)]
            loads.alternate(both, 1, sample)
            many, one = loads.alternate(both, ROUNDS, sample)
        show.figure(f"{name}: CPU of a put among 64", "µs", many["CPU"], "alone", one["CPU"], 1)


def proves_syncs(show: verdict.Show, it: Entrant) -> None:
    """Delays the syncs of each majority. A store that needs none of them answers sooner than that."""
    it.connect(4, it.at_leader())
    usual = it.order("put", seconds=0.5)["least_s"]
    for spared in range(natives.MEMBERS):
        pids = [pid for number, pid in enumerate(it.pids[:natives.MEMBERS]) if number != spared]
        argv = ["strace", "-qq", "-f", "-o/dev/null", "-etrace=fsync,fdatasync",
                f"-einject=fsync,fdatasync:delay_exit={DELAY_S}s", *(f"-p{pid}" for pid in pids)]
        with subprocess.Popen(argv) as tracer:
            try:
                net.wait_for("strace has all threads", lambda pids=pids: all(map(is_traced, pids)))
                least = it.order("put", seconds=1)["least_s"]
            finally:
                tracer.terminate()
        show.must(usual < DELAY_S <= least, f"{it.name}: if the syncs of all members but m{spared} take "
                  f"{DELAY_S} s, the quickest put takes {least:.3f} s, and otherwise {usual:.4f} s")
        it.sample("put", 0.5)


def is_traced(pid: int) -> bool:
    with contextlib.suppress(FileNotFoundError, ProcessLookupError):
        return all("TracerPid:\t0\n" not in it.read_text() for it in pathlib.Path(f"/proc/{pid}").glob("task/*/status"))
    return False


def pause(it: Entrant) -> loads.Sample:
    leader = it.store.leader()
    it.connect(8, [place for number, place in enumerate(it.store.places) if number != leader])
    it.sample("put", 1)
    told = it.order("gap", victim=it.pids[leader], seconds=natives.LED_S)
    it.store.start(leader)
    it.store.leader()
    return {"pause": lab.ms(told["gap_s"])}


def ways(show: verdict.Show, protected: Entrant, plain: Entrant) -> None:
    """The CPU time of all nodes for one request, beside that at the leader of a cluster without TLS and tokens."""
    def sample(way: tuple[Entrant, bool]) -> loads.Sample:
        it, is_at_worker = way
        it.connect(CLIENTS, list(it.workers) if is_at_worker else it.at_leader())
        return {operation: it.sample(operation, SAMPLE_S)["CPU"] for operation in WORKER_AIMS}

    named = {"`init`, at the leader": (protected, False), "open, through a worker": (plain, True),
             "`init`, through a worker": (protected, True)}
    base, *others = loads.alternate([(plain, False), *named.values()], verdict.scaled(5), sample)
    for (name, way), series in zip(named.items(), others, strict=True):
        for operation, aim in WORKER_AIMS.items():
            show.figure(f"{name}: {operation} CPU", "µs", series[operation], "open, at the leader",
                        base[operation], aim if way == (protected, True) else None)


def main(show: verdict.Show) -> None:
    lab.need("strace", "apt-get install strace")
    natives.built("native-load")
    lab.test_build()
    show.binary = lab.binary()
    lab.enter_namespace()
    with tempfile.TemporaryDirectory(dir=lab.out()) as directory:
        home = pathlib.Path(directory).resolve()
        with contextlib.ExitStack() as ends:
            entrants = [ends.enter_context(natives.entrant(show, stores.Dui, home, 20_000))]
            with natives.entrant(show, stores.DuiWithKeyFiles, home, 21_000) as plain:
                ways(show, entrants[0], plain)
            callers(show, entrants[0])
            entrants += [ends.enter_context(natives.entrant(show, kind, home, 22_000 + 1_000 * number))
                         for number, kind in enumerate(PEERS)]
            speeds(show, entrants, ROWS)
            for it in entrants:
                proves_syncs(show, it)
            compare(show, entrants, "`kill -9` of the leader:", loads.alternate(entrants, KILLS, pause), {})
        with contextlib.ExitStack() as ends:
            slowed = [natives.slowed(kind, CLOUD_SYNC_S) for kind in (stores.Dui, *PEERS)]
            speeds(show, [ends.enter_context(natives.entrant(show, kind, home, 25_000 + 1_000 * number))
                          for number, kind in enumerate(slowed)], ON_CLOUD_DISKS)


if __name__ == "__main__":
    verdict.run("native-speed", main, namespace=False, limits=[
        "each put gets a higher version, each get the last value, and a lock has one holder",
        "a majority syncs before a put is answered",
    ])
