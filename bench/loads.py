"""Loads: the cases of `etcd-speed`, and one sample of each operation."""

import contextlib
import dataclasses
import os
import signal
import ssl
import statistics
import tempfile
import time
import typing
from collections.abc import Callable, Hashable, Iterator, Sequence

from bench import rivals
from bench.rivals import Rival, Setup
from tests.harness import lab, net, nodes, stores, verdict

UNITS = {"rate": "/s", "p50": "ms", "p99": "ms", "CPU": "µs", "pause": "ms"}
SYNCS = 50
# After the signal to a leader: how long no poll disturbs the members, and the puts that end a sample.
UNDISTURBED_S, PUTS_AFTER = 0.05, 100
Sample = dict[str, float]
Series = dict[str, list[float]]


@dataclasses.dataclass(frozen=True)
class Case:
    """The defaults are the base case."""

    label: str
    setup: Setup = Setup()
    keys: int = 100_000
    size: int = stores.VALUE
    clients: int = 64
    #: With 0, each client has its own connection.
    connections: int = 0
    is_at_leader: bool = False
    #: The puts of a sample. A fixed number gives both stores the same history to hold.
    puts: int = 10_000
    gets: int = 15_000
    rounds: int = 2


CASES = {
    "base": Case("base case", rounds=5),
    "one-member": Case("1 member", Setup(members=1), rounds=3),
    "leader": Case("all clients at the leader", is_at_leader=True),
    "one-client": Case("1 client, at the leader", clients=1, is_at_leader=True, puts=1_000, gets=2_000),
    "streams": Case("1 connection to each member", connections=3),
    "4k": Case("values of 4 KiB", size=4 << 10, keys=10_000, puts=5_000),
    "64k": Case("values of 64 KiB, 16 clients", size=64 << 10, keys=1_000, clients=16, puts=1_000, gets=3_000,
                rounds=5),
    "trip-2": Case("round trip of 2 ms", Setup(round_trip_ms=2), puts=8_000, gets=10_000),
    "trip-20": Case("round trip of 20 ms", Setup(round_trip_ms=20), puts=3_000, gets=3_000),
    "encrypted": Case("encrypted", Setup(encrypted=True)),
    "million": Case("1,000,000 keys", keys=1_000_000),
}


@contextlib.contextmanager
def filled(arena: rivals.Arena, kind: type[Rival], case: Case, binary: str = "") -> Iterator[Rival]:
    with arena.cluster(kind, case.setup, binary) as store:
        store.fill(verdict.scaled(case.keys), case.size)
        yield store


def requests(store: Rival, case: Case, operation: str, seconds: float = 0) -> Sample:
    """Puts, gets or empty calls: the number that the case has, or as many as fit into `seconds`."""
    count = verdict.scaled(case.puts if operation == "put" else case.gets, least=case.clients)
    at, before = store.leader() if case.is_at_leader else None, store.cpu_s()
    told = store.load(operation, 10**9 if seconds else count, at, keys=verdict.scaled(case.keys), size=case.size,
                      clients=case.clients, connections=case.connections or case.clients, duration=f"{seconds or 600}s")
    store.settle()
    return {"rate": told["calls"] / told["seconds"], "p50": told["p50_ms"], "p99": told["p99_ms"],
            "CPU": (store.cpu_s() - before) / told["calls"] * 1e6}


def sync_ms(store: Rival, size: int) -> float:
    """The median time to write and sync one value on the store's disk, in a file that need not grow."""
    value, samples = os.urandom(size), []
    with tempfile.TemporaryFile(dir=store.home, buffering=0) as file:
        file.write(bytes(size * SYNCS))
        os.fsync(file)
        file.seek(0)
        for _ in range(SYNCS):
            began = time.monotonic()
            file.write(value)
            os.fdatasync(file)
            samples.append(lab.ms(time.monotonic() - began))
    return statistics.median(samples)


def events(store: Rival, is_at_leader: bool) -> Sample:
    """The time from a put to its event, for a writer and a watcher at the same member."""
    told = store.load("delays", verdict.scaled(1_000), store.leader() if is_at_leader else store.follower())
    return {"p50": told["p50_ms"], "p99": told["p99_ms"]}


def wait_for_puts(place: str, tls: ssl.SSLContext | None) -> None:
    def revision() -> int:
        return int(stores.call(place, "maintenance/status", tls=tls)["header"]["revision"])

    wanted = revision() + PUTS_AFTER
    net.wait_for("the clients put", lambda: revision() >= wanted, 60)


def leader_end(leader: nodes.Process, end: signal.Signals, others: list[str], clients: stores.Running,
               tls: ssl.SSLContext | None = None) -> dict[str, typing.Any]:
    """Ends the leader. Returns the clients' next report, as soon as they put with one of the `others` as leader.

    The longest gap grows with the time in which it is sought. So the report does not wait for the exit,
    for which etcd often needs a second.
    """
    leader.signal(end)
    lab.pause(UNDISTURBED_S)
    net.wait_for("another member leads", lambda: stores.leader_of(others, tls) is not None, stores.LED_S)
    wait_for_puts(others[0], tls)
    told = clients.report()
    if leader.wait(15) is None:
        raise nodes.FellShort(f"the leader still runs 15 s after {end.name}")
    return told


def leader_stop(store: Rival) -> Sample:
    """The longest time in which none of eight stock clients completes a put, when the leader gets SIGTERM."""
    leader = store.leader()
    others = [store.gateway(host) for host in store.hosts if host is not leader]
    clients = store.begin("puts", 8)
    clients.result()
    wait_for_puts(others[0], store.tls)
    clients.report()
    told = leader_end(store.running[leader], signal.SIGTERM, others, clients, store.tls)
    clients.end()
    store.start(leader)
    store.wait_until_current()
    # Until its links to the others work again, the member cannot be the next leader.
    lab.pause(1)
    return {"pause": told["gap_ms"]}


def alternate(clusters: Sequence[Hashable], rounds: int, measure: Callable[..., Sample],
              *arguments: typing.Any) -> list[Series]:
    """The samples of each cluster. The order turns in each round, so a drift of the machine meets all alike."""
    series: dict[Hashable, Series] = {store: {} for store in clusters}
    for number in range(rounds):
        for store in clusters[::-1 if number % 2 else 1]:
            for quantity, value in measure(store, *arguments).items():
                series[store].setdefault(quantity, []).append(value)
    return list(series.values())
