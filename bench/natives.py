"""Natives: three members of dui, etcd, NATS or ZooKeeper on loopback, and the load through their own Go clients.

Clients and members use TLS. All else is the default, except that NATS syncs each write.
"""

import contextlib
import functools
import json
import os
import pathlib
import shutil
import socket
import subprocess
import time
from collections.abc import Iterator, Sequence
from typing import Any, cast

from bench.rivals import settle
from tests.harness import crowd, lab, net, nodes, peers, stores, verdict
from tests.harness.access import Access

MEMBERS = 3
# Only Debian's unstable has their present versions, and a Go that builds their clients.
SUITE, GO = "sid", "1.26"
PACKAGES = ("nats-server", "libzookeeper-java", f"golang-{GO}-go", f"golang-{GO}-src",
            "golang-github-nats-io-go-nats-dev", "golang-github-go-zookeeper-zk-dev", "golang-etcd-server-dev")
LED_S = 60


@functools.cache
def root() -> pathlib.Path:
    """Unpacks the peers. Call this before entering a network namespace."""
    lab.need("java", "apt-get install default-jre-headless")
    peers.etcd()
    return peers.unpacked("native-peers", *PACKAGES, libraries=True, suite=SUITE).resolve()


@functools.cache
def built(program: str) -> pathlib.Path:
    """Builds a Go program of `bench` with the clients of dui and of the peers."""
    found = root()
    go, sources = found / f"usr/lib/go-{GO}", found / "usr/share/gocode"
    client = sources / "src/github.com/buming/dui/clients/go"
    shutil.rmtree(client, ignore_errors=True)
    shutil.copytree(lab.REPO / "clients/go", client)
    variables = {"GOROOT": str(go), "GOPATH": str(sources), "GO111MODULE": "off", "GOCACHE": str(found / "cache"),
                 "GOFLAGS": "", "CGO_ENABLED": "0"}
    subprocess.run([go / "bin/go", "build", f"-gcflags=all=-lang=go{GO}", "-o", found / program, "."],
                   cwd=lab.REPO / "bench" / program, env=os.environ | variables, check=True)
    return found / program


class Peer(stores.Store):
    """Its members share one certificate, which is its own authority."""

    def __init__(self, show: lab.Stage, count: int, directory: pathlib.Path, first_port: int) -> None:
        self.key, self.certificate, self.both = (directory.with_suffix(it) for it in (".key", ".crt", ".pem"))
        net.sh("openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes",
               "-subj", "/CN=localhost", "-addext", "subjectAltName=IP:127.0.0.1,DNS:localhost",
               "-keyout", self.key, "-out", self.certificate)
        self.both.write_text(self.key.read_text() + self.certificate.read_text())
        self.access = Access(self.certificate, os.urandom(16).hex())
        super().__init__(show, count, directory, first_port)

    def leads(self, port: int) -> bool:
        """Whether this member takes the writes. Raises an error until it is in its cluster."""
        raise NotImplementedError

    def leader(self) -> int:
        def leaders() -> list[int]:
            with contextlib.suppress(OSError, LookupError, ValueError):
                return [number for number, port in enumerate(self.ports) if self.leads(port)]
            return []

        return int(net.wait_for(f"{type(self).__name__} has a leader: {self.logs[0]}", leaders, LED_S)[0])


class Etcd(Peer, stores.Etcd):
    def command(self, number: int) -> list[object]:
        # On a port that also serves HTTP with TLS, etcd passes gRPC through Go's slower HTTP server.
        return [*(str(word).replace("http://", "https://") for word in super().command(number)), "--peer-auto-tls",
                "--listen-client-http-urls", f"https://{stores.health(self.ports[number])}",
                "--cert-file", self.certificate, "--key-file", self.key]

    def leads(self, port: int) -> bool:
        said = json.loads(nodes.ask(stores.health(port), "POST", "/v3/maintenance/status", tls=self.access.tls)[1])
        return bool(said["leader"] == said["header"]["member_id"])


class NATS(Peer):
    def command(self, number: int) -> list[object]:
        port, file, program = self.ports[number], self.directory / f"{number}.conf", root() / "usr/sbin/nats-server"
        verdict.peer("NATS", str(program), "--version")
        tls = {"cert_file": self.certificate, "key_file": self.key, "ca_file": self.certificate}
        file.write_text(json.dumps({
            "server_name": f"m{number}", "listen": f"127.0.0.1:{port}", "http": stores.health(port), "tls": tls,
            "authorization": {"token": self.access.token},
            "jetstream": {"store_dir": self.directory / str(number), "sync_interval": "always"},
            "cluster": {"name": "bench", "listen": f"127.0.0.1:{port + 1}", "tls": tls,
                        "routes": [f"nats://127.0.0.1:{other + 1}" for other in self.ports]},
        }, default=str, indent=1))
        return [program, "--config", file]

    def leads(self, port: int) -> bool:
        """Before there is a bucket, the leader is the member that would create it."""
        said = json.loads(nodes.ask(stores.health(port), "GET", "/jsz?streams=true")[1])
        group = said["account_details"][0]["stream_detail"][0]["cluster"] if said["streams"] else said["meta_cluster"]
        return bool(group["leader"] == f"m{self.ports.index(port)}")


class ZooKeeper(Peer):
    # A member needs a fourth port, for elections.
    ELECTION = 100
    JARS = ("zookeeper", "zookeeper-jute", "commons-cli", "commons-io", "metrics-core", "snappy-java", "slf4j-api",
            "slf4j-simple", "netty-*[a-z]")

    def command(self, number: int) -> list[object]:
        port, data = self.ports[number], self.directory / str(number)
        jars = [str(jar) for name in self.JARS for jar in (root() / "usr/share/java").glob(f"{name}.jar")]
        java = [str(shutil.which("java")), "-cp", ":".join(jars), "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn"]
        verdict.peer("ZooKeeper", *java, "org.apache.zookeeper.version.VersionInfoMain")
        data.mkdir(exist_ok=True)
        (data / "myid").write_text(str(number + 1))
        settings = {
            # The times are those of its sample configuration.
            "dataDir": data, "tickTime": 2_000, "initLimit": 10, "syncLimit": 5, "maxClientCnxns": 0,
            "admin.enableServer": "false", "clientPortAddress": "127.0.0.1", "clientPort": port + 2,
            "secureClientPortAddress": "127.0.0.1", "secureClientPort": port, "ssl.clientAuth": "none",
            "serverCnxnFactory": "org.apache.zookeeper.server.NettyServerCnxnFactory", "sslQuorum": "true",
            **{f"{use}.{kind}Store.location": self.both for use in ("ssl", "ssl.quorum") for kind in ("key", "trust")},
            **{f"server.{at + 1}": f"127.0.0.1:{it + 1}:{it + self.ELECTION}" for at, it in enumerate(self.ports)},
        }
        (data / "zoo.cfg").write_text("".join(f"{name}={value}\n" for name, value in settings.items()))
        return [*java, "org.apache.zookeeper.server.quorum.QuorumPeerMain", data / "zoo.cfg"]

    def leads(self, port: int) -> bool:
        with socket.create_connection(("127.0.0.1", port + 2), LED_S) as line:
            line.sendall(b"srvr")
            return line.makefile().read().split("Mode: ")[1].startswith("leader")


def slowed(kind: type[stores.Store], sync_s: float) -> type[stores.Store]:
    """The same store, whose syncs take this much longer. strace stops a member at no other call."""
    def command(store: stores.Store, number: int) -> list[object]:
        return [shutil.which("strace"), "-D", "-qq", "-f", "--seccomp-bpf", "-o/dev/null", "-etrace=fsync,fdatasync",
                f"-einject=fsync,fdatasync:delay_exit={sync_s}s", *cast(Any, kind).command(store, number)]

    return type(kind.__name__, (kind,), {"command": command})


class Entrant:
    """A cluster with its load program. A cluster of dui also has a worker."""

    def __init__(self, store: stores.Store, name: str, load: subprocess.Popen[str]) -> None:
        self.store, self.name, self.load = store, name, load
        port = store.ports[-1] + stores.PORTS_EACH
        self.workers = {f"127.0.0.1:{port}": store.worker(port)} if isinstance(store, stores.Dui) else {}
        self.connect(1, self.at_leader())

    @property
    def pids(self) -> list[int]:
        return [it.pid for it in (*self.store.members, *self.workers.values()) if it]

    def cpu_s(self) -> float:
        return sum(time.clock_gettime(crowd.cpu_clock(pid)) for pid in self.pids)

    def at_leader(self) -> list[str]:
        return [self.store.places[self.store.leader()]]

    def order(self, do: str, **details: object) -> Any:
        assert self.load.stdin and self.load.stdout
        print(json.dumps({"do": do, **details}), file=self.load.stdin, flush=True)
        if not (line := self.load.stdout.readline()):
            raise lab.FellShort(f"the clients of {self.name} have ended during '{do}'")
        return json.loads(line)

    def connect(self, clients: int, places: Sequence[str], is_shared: bool = False) -> None:
        """Replaces the callers. Unless they share a client, each has its own, and they are spread over these places."""
        urls = [self.store.access.url(it) if self.workers else it for it in places]
        self.order("connect", places=[[urls[number % len(urls)]] for number in range(clients)], shared=is_shared)
        settle(self.cpu_s)

    def sample(self, operation: str, seconds: float) -> dict[str, float]:
        def clients_s() -> float:
            return time.clock_gettime(crowd.cpu_clock(self.load.pid))

        before, clients_before = self.cpu_s(), clients_s()
        told = self.order(operation, seconds=seconds)
        settle(self.cpu_s)
        return {"rate": told["calls"] / told["seconds"], "p99": lab.ms(told["p99_s"]),
                "CPU": (self.cpu_s() - before) / told["calls"] * 1e6,
                "client's CPU": (clients_s() - clients_before) / told["calls"] * 1e6}


@contextlib.contextmanager
def entrant(stage: lab.Stage, kind: type[stores.Store], home: pathlib.Path, port: int,
            *flags: str) -> Iterator[Entrant]:
    """`flags` are for the load program."""
    name = "dui" if issubclass(kind, stores.Dui) else kind.__name__.replace("Etcd", "etcd")
    store = kind(stage, MEMBERS, home / f"store-{port}", port)
    with contextlib.ExitStack() as ends:
        ends.callback(store.end)
        argv = [str(built("native-load")), *store.access.flags("-ca", "-token"), *flags, name.lower()]
        load = ends.enter_context(subprocess.Popen(argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True))
        made = Entrant(store, name, load)
        for worker in made.workers.values():
            ends.callback(worker.kill)
        yield made
