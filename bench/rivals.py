"""Rivals: clusters of dui and of etcd under equal conditions, with the instruments that measure them.

Each member has a host of its own, and default settings. Clients reach all hosts without a delay.
"""

import contextlib
import dataclasses
import itertools
import pathlib
import re
import shutil
import socket
import ssl
import statistics
import tempfile
import time
import typing
from collections.abc import Callable, Iterator

from tests.harness import crowd, distance, lab, net, nodes, stores, verdict

CLIENTS_IP = "10.77.0.254"
HEALTH_PORT = 8_888
# A cluster is quiet if it uses less than this part of a core.
QUIET, QUIET_S, QUIET_S_MAX = 0.1, 0.2, 20


@dataclasses.dataclass(frozen=True)
class Setup:
    members: int = 3
    round_trip_ms: int = 0
    #: What a member can send to the other members, or 0 for no limit.
    mbit: int = 0
    #: Applies to the traffic of clients, and to that between members.
    encrypted: bool = False


class Arena:
    """The network, the disk and the load program that all clusters share."""

    def __init__(self, stage: lab.Stage) -> None:
        self.stage, self.loader, self.numbers = stage, stores.Loader(stage), itertools.count(1)
        lab.enter_namespace()
        net.network()
        net.sh("ip", "address", "add", f"{CLIENTS_IP}/24", "dev", net.BRIDGE)
        # Where Docker runs, each packet on a bridge would pass the firewall at its sender's cost.
        net.sh("sysctl", "-qew", "net.bridge.bridge-nf-call-iptables=0")

    def host(self) -> net.Host:
        return net.Host(self.stage, next(self.numbers))

    @contextlib.contextmanager
    def cluster(self, kind: type["Rival"], setup: Setup, binary: str = "") -> Iterator["Rival"]:
        """A new cluster with a leader. Its data is on the disk of the repository."""
        with contextlib.ExitStack() as ends:
            home = pathlib.Path(tempfile.mkdtemp(prefix="rival-", dir=lab.out()))
            ends.callback(shutil.rmtree, home, ignore_errors=True)
            hosts = [self.host() for _ in range(setup.members)]
            if setup.round_trip_ms or setup.mbit:
                ends.callback(distance.connect(self.stage, hosts, setup.round_trip_ms, setup.mbit).kill)
            store = kind(self, setup, hosts, home, binary or self.stage.binary)
            ends.callback(store.end)
            yield store


class Rival(stores.OnHosts):
    name: str
    #: The port and the path of the liveness probe.
    liveness: tuple[int, str]

    def __init__(self, arena: Arena, setup: Setup, hosts: list[net.Host], home: pathlib.Path, binary: str) -> None:
        self.arena, self.setup, self.binary, self.files = arena, setup, binary, home / "tls"
        if setup.encrypted:
            net.sh(binary, "tls", "self-signed", "--name", ",".join(host.ip for host in hosts), "--out", self.files)
            self.tls = ssl.create_default_context(cafile=self.files / "ca.pem")
        super().__init__(arena.stage, hosts, home / "data")

    def follower(self) -> net.Host:
        return self.hosts[self.hosts.index(self.leader()) - 1]

    def begin(self, command: str, count: int, at: net.Host | None = None, **flags: object) -> stores.Running:
        """Starts a command of `etcd-load` at one host, or at all members. The leader's address is the first."""
        first = at or self.leader()
        hosts = [at] if at else sorted(self.hosts, key=lambda host: host is not first)
        if self.setup.encrypted:
            flags["ca"] = self.files / "ca.pem"
        return self.arena.loader.begin(command, count, map(place, hosts),
                                       *(f"-{name}={value}" for name, value in flags.items()))

    def load(self, command: str, count: int, at: net.Host | None = None, **flags: object) -> dict[str, typing.Any]:
        """Like `begin`, but returns the result."""
        running = self.begin(command, count, at, **flags)
        try:
            return running.result(900)
        finally:
            running.process.kill()

    def fill(self, keys: int, size: int, lease: int = 0) -> None:
        self.load("fill", keys, self.leader(), size=size, lease=lease)
        self.wait_until_current()
        self.settle()

    @property
    def pids(self) -> list[int]:
        return [process.pid for process in self.running.values()]

    def cpu_s(self) -> float:
        """The CPU time of all nodes so far, in the kernel too."""
        return sum(time.clock_gettime(crowd.cpu_clock(pid)) for pid in self.pids)

    def settle(self) -> None:
        settle(self.cpu_s)

    def term(self) -> int:
        self.leader()
        return max(int(stores.call(each, "maintenance/status", tls=self.tls)["raftTerm"]) for each in self.places)

    def round_trip_ms(self) -> float:
        """The time of a TCP handshake between two members."""
        samples = []
        with self.hosts[0].entered():
            for _ in range(5):
                with socket.socket() as probe:
                    began = time.monotonic()
                    probe.connect((self.hosts[1].ip, stores.STORE_PORT))
                    samples.append(lab.ms(time.monotonic() - began))
        return statistics.median(samples)


class Dui(Rival):
    name, liveness = "dui", (HEALTH_PORT, "/healthz")

    def command(self, host: net.Host, data: pathlib.Path) -> list[object]:
        role = ["--expect", len(self.hosts)] if host in self.hosts else ["--role", "worker"]
        secrets = ["--key-file", self.key, "--tls-cert", self.files / "server.pem",
                   "--tls-key", self.files / "server.key"]
        return [self.binary, "run", "--log-format", "json", "--name", f"m{host.number}", *role, "--data-dir", data,
                "--bind", host.ip, "--client-port", stores.STORE_PORT, "--api-insecure", "--discovery", "none",
                *(f"--join={other.ip}" for other in self.hosts if other is not host),
                *(secrets if self.setup.encrypted else ["--insecure"])]

    def worker(self) -> net.Host:
        host = self.arena.host()
        self.start(host)
        net.wait_for("the worker knows the leader", lambda: stores.leader_of([*self.places, place(host)]) is not None)
        return host

    def suspicions(self) -> int:
        pages = [nodes.ask(f"{host.ip}:{HEALTH_PORT}", "GET", "/metrics")[1] for host in self.hosts]
        return sum(int(re.findall(rb"^dui_suspicions_total (\d+)", page, re.MULTILINE)[0]) for page in pages)


class Etcd(Rival, stores.EtcdOnHosts):
    name, liveness = "etcd", (stores.STORE_PORT, "/livez")

    def command(self, host: net.Host, data: pathlib.Path) -> list[object]:
        plain = super().command(host, data)
        if not self.setup.encrypted:
            return plain
        # On a port that also serves HTTP with TLS, etcd passes gRPC through Go's slower HTTP server.
        return [*(str(word).replace("http://", "https://") for word in plain), "--peer-auto-tls",
                "--listen-client-http-urls", f"https://{host.ip}:{HEALTH_PORT}",
                "--cert-file", self.files / "server.pem", "--key-file", self.files / "server.key"]

    def gateway(self, host: net.Host) -> str:
        return f"{host.ip}:{HEALTH_PORT}" if self.setup.encrypted else place(host)


def settle(cpu_s: Callable[[], float]) -> None:
    """Waits for the work that follows a load, such as snapshots."""
    for _ in range(round(QUIET_S_MAX / QUIET_S)):
        before = cpu_s()
        lab.pause(QUIET_S)
        if cpu_s() - before < QUIET * QUIET_S:
            return


def place(host: net.Host) -> str:
    return f"{host.ip}:{stores.STORE_PORT}"


@contextlib.contextmanager
def part(show: verdict.Show, name: str) -> Iterator[None]:
    """If this part of a show ends early, the show falls short, but its other parts still run."""
    began = time.monotonic()
    try:
        yield
    except (nodes.FellShort, OSError) as error:
        show.must(False, f"{name} ended early: {error}")
    show.say(f"# {name}: {time.monotonic() - began:.0f} s")
