"""A cluster of `dui init` beside etcd, NATS and ZooKeeper, each through its Go client; what a worker and TLS cost.

docs/benchmarks.md states the method. The aims are shown, and do not decide the verdict.
"""

import contextlib
import pathlib
import subprocess
import tempfile

from bench import loads, natives
from bench.natives import Entrant
from tests.harness import lab, net, stores, verdict

CLIENTS = 64
ROUNDS, KILLS, SAMPLE_S, WARM_S = verdict.scaled(7), verdict.scaled(3), 1.5, verdict.scaled(40)
RATE_AIM, WORKER_AIMS = 1.25, {"put": 1.3, "get": 1.8}
DELAY_S = 0.1
UNITS = {**loads.UNITS, "client's CPU": "µs"}


def compare(show: verdict.Show, entrants: list[Entrant], what: str, found: list[loads.Series],
            aim: float | None = None) -> None:
    ours, *others = found
    for quantity, samples in ours.items():
        for peer, theirs in zip(entrants[1:], others, strict=True):
            show.figure("natives", f"{what} {quantity}", UNITS[quantity], samples, peer.name, theirs[quantity],
                        aim if quantity == "rate" else None)


def speeds(show: verdict.Show, entrants: list[Entrant]) -> None:
    for it in entrants:
        it.connect(CLIENTS, it.store.places)
        # Java compiles its code while it runs.
        for operation, part in ("put", 1), ("get", 0.25):
            it.sample(operation, WARM_S * part if it.name == "ZooKeeper" else SAMPLE_S)
    for operation, aim in ("put", RATE_AIM), ("get", None):
        found = loads.alternate(entrants, ROUNDS, Entrant.sample, operation, SAMPLE_S)
        compare(show, entrants, f"{CLIENTS} clients: {operation}", found, aim)
    for it in entrants:
        it.connect(1, it.at_leader())
        it.sample("put", SAMPLE_S)
    found = loads.alternate(entrants, ROUNDS, Entrant.sample, "put", SAMPLE_S)
    compare(show, entrants, "1 client: put", found, RATE_AIM)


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
            show.figure("ways", f"{name}: {operation} CPU", "µs", series[operation], "open, at the leader",
                        base[operation], aim if way == (protected, True) else None)


def main(show: verdict.Show) -> None:
    lab.need("strace", "apt-get install strace")
    natives.built("native-load")
    show.binary = lab.binary()
    lab.enter_namespace()
    with contextlib.ExitStack() as ends:
        home = pathlib.Path(ends.enter_context(tempfile.TemporaryDirectory(dir=lab.out()))).resolve()
        entrants = [ends.enter_context(natives.entrant(show, stores.Dui, home, 20_000))]
        with natives.entrant(show, stores.DuiWithKeyFiles, home, 21_000) as plain:
            ways(show, entrants[0], plain)
        for kind, port in (natives.Etcd, 24_000), (natives.NATS, 22_000), (natives.ZooKeeper, 23_000):
            entrants.append(ends.enter_context(natives.entrant(show, kind, home, port)))
        speeds(show, entrants)
        for it in entrants:
            proves_syncs(show, it)
        compare(show, entrants, "`kill -9` of the leader:", loads.alternate(entrants, KILLS, pause))


if __name__ == "__main__":
    verdict.run("native-speed", main, namespace=False, limits=[
        "each put gets a higher version, and each get the last value", "a majority syncs before a put is answered",
    ])
