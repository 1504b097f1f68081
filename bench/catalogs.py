"""Catalogs: three nodes of dui and three servers of Consul, behind one interface.

Each node has a data directory, an encrypted gossip and a loopback address of its own. An instance has the address
of its node, so the A records of a service tell which nodes have a healthy instance.
"""

import abc
import dataclasses
import json
import pathlib
import random
import socket
import struct
import subprocess
import sys
import time
from collections.abc import Iterable

from tests.harness import lab, net, nodes, verdict

NODES = 3
DNS_PORT = 8600
TYPES = {"A": 1, "SRV": 33}
NOERROR, TRUNCATED = 0, 0x0200
# The pause between two questions. It bounds the error of a sample, and leaves the cores to the nodes.
POLL_S = 0.0005
WITHIN_S = 40


def consul() -> str:
    """The path of Consul, which is installed at its first use. Its version goes into the result."""
    prefix = lab.out() / "consul"
    path = prefix / "bin" / "consul"
    if not path.exists():
        lab.need("micromamba", "install it, so that it can fetch Consul from conda-forge")
        subprocess.run(["micromamba", "create", "--quiet", "--yes", "--prefix", prefix, "--override-channels",
                        "--channel", "conda-forge", "consul"], check=True)
    verdict.peer("consul", str(path), "version")
    return str(path)


@dataclasses.dataclass(frozen=True)
class Answer:
    is_whole: bool
    """NOERROR, and not truncated."""
    records: list[bytes]
    """The data of each record in the answer section."""
    size: int


def lookup(server: str, name: str, kind: str = "A") -> Answer | None:
    """Asks by UDP, without EDNS. None if the server does not answer."""
    labels = b"".join(bytes([len(label)]) + label.encode() for label in name.split("."))
    header = struct.pack(">6H", random.getrandbits(16), 0x0100, 1, 0, 0, 0)
    query = header + labels + struct.pack(">xHH", TYPES[kind], 1)
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as client:
        client.settimeout(1)
        client.connect((server, DNS_PORT))
        client.send(query)
        try:
            packet = client.recv(1 << 16)
        except (ConnectionRefusedError, TimeoutError):
            return None
    flags, count = struct.unpack_from(">2xH2xH", packet)
    at, records = len(query), []
    for _ in range(count):
        # A name ends with an empty label, or with a pointer of two bytes.
        while 0 < packet[at] < 0xC0:
            at += 1 + packet[at]
        at += 2 if packet[at] else 1
        [length] = struct.unpack_from(">8xH", packet, at)
        at += 10 + length
        records.append(packet[at - length:at])
    return Answer(flags & 0xF == NOERROR and not flags & TRUNCATED, records, len(packet))


class Catalog(abc.ABC):
    """Nodes by their numbers. The first `NODES` of them vote. `subnet` keeps them apart from the other catalog."""

    name: str
    domain: str

    def __init__(self, show: verdict.Show, subnet: int) -> None:
        self.show, self.subnet = show, subnet
        self.processes: dict[int, nodes.Process] = {}

    @abc.abstractmethod
    def start(self, number: int) -> None:
        """Starts a node, or starts it again with its data."""

    @abc.abstractmethod
    def leader(self) -> int | None:
        """The leader, if all nodes see one another alive and name the same one."""

    @abc.abstractmethod
    def register(self, number: int, service: str) -> None:
        """Registers an instance without a check."""

    @abc.abstractmethod
    def supervise(self, number: int, service: str, port: int, command: list[str]) -> nodes.Process:
        """Starts a command, and registers it so that its end is noticed."""

    def address(self, number: int) -> str:
        return f"127.0.{self.subnet}.{number + 1}"

    def followers(self) -> list[int]:
        """Waits for a whole cluster. Returns the voters that do not lead it."""
        def found() -> list[int]:
            leader = self.leader()
            return [] if leader is None else [number for number in range(NODES) if number != leader]
        numbers: list[int] = net.wait_for(f"the nodes of {self.name} see one another and a leader", found, WITHIN_S)
        return numbers

    def host_name(self, service: str) -> str:
        return f"{service}.service.{self.domain}"

    def wait_listed(self, asked: int, service: str, numbers: Iterable[int]) -> float:
        """Waits until the DNS of `asked` lists the instances of exactly these nodes. Returns that time."""
        wanted = sorted(socket.inet_aton(self.address(number)) for number in numbers)
        deadline = time.monotonic() + WITHIN_S
        while True:
            answer = lookup(self.address(asked), self.host_name(service))
            if answer and answer.is_whole and sorted(answer.records) == wanted:
                return time.time()
            if time.monotonic() > deadline:
                raise lab.FellShort(f"not within {WITHIN_S} s: {self.name} lists {wanted} for {service}; got {answer}")
            time.sleep(POLL_S)

    def serve(self, number: int, service: str, port: int) -> tuple[nodes.Process, pathlib.Path]:
        """Starts a supervised web server. Returns what was started, and the file that gets the server's process id."""
        pid_file = self.show.dir / f"{self.name}-{port}.pid"
        server = [sys.executable, "-m", "http.server", "--bind", self.address(number), str(port)]
        command = ["/bin/sh", "-c", 'echo $$ >"$0" && exec "$@"', str(pid_file), *server]
        return self.supervise(number, service, port, command), pid_file

    def end(self) -> None:
        for process in self.processes.values():
            process.kill()


class Dui(Catalog):
    name = domain = "dui"

    def __init__(self, show: verdict.Show, subnet: int) -> None:
        super().__init__(show, subnet)
        self.cluster = show.cluster(name="catalog", key=show.key_file(), data=True)
        self.nodes: dict[int, nodes.Node] = {}

    def start(self, number: int) -> None:
        if number in self.nodes:
            self.cluster.gone(self.nodes[number])
        voting = ["--expect", NODES] if number < NODES else []
        # All load comes from one address, and Consul does not limit its rate.
        dns = ["--dns-port", DNS_PORT, "--dns-bind", self.address(number), "--dns-rate", 1_000_000]
        others = ",".join(self.address(other) for other in range(NODES) if other != number)
        self.nodes[number] = self.cluster.start(*voting, *dns, "--join", others, slot=number,
                                                bind=self.address(number), role="manager" if voting else "worker")
        self.processes[number] = self.nodes[number].process

    def leader(self) -> int | None:
        self.cluster.read()
        line = self.cluster.complete_since() and self.cluster.leader()
        return next(number for number, node in self.nodes.items() if node.id == line["id"]) if line else None

    def register(self, number: int, service: str) -> None:
        self.nodes[number].post("/v1/services", json.dumps({"name": service, "port": 80}))

    def supervise(self, number: int, service: str, port: int, command: list[str]) -> nodes.Process:
        run = [self.show.binary, "service", "run", service, "--port", port, "--addr", self.nodes[number].client]
        process: nodes.Process = self.show.spawn([*run, "--", *command], self.show.dir / "service-run.log")
        return process


class Consul(Catalog):
    name, domain = "Consul", "consul"

    def __init__(self, show: verdict.Show, subnet: int, program: str) -> None:
        super().__init__(show, subnet)
        self.program, self.key = program, show.key_file("consul.key").read_text().strip()

    def start(self, number: int) -> None:
        settings = {
            "node_name": f"n{number}", "data_dir": str(self.show.dir / f"consul-{number}"), "encrypt": self.key,
            "bind_addr": self.address(number), "client_addr": self.address(number), "disable_update_check": True,
            "retry_join": [self.address(other) for other in range(NODES) if other != number], "retry_interval": "1s",
            **({"server": True, "bootstrap_expect": NODES} if number < NODES else {}),
        }
        file, log = (self.show.dir / f"consul-{number}.{suffix}" for suffix in ("json", "log"))
        file.write_text(json.dumps(settings))
        # Consul logs to stdout.
        self.processes[number] = self.show.spawn(["/bin/sh", "-c", 'exec "$@" >&2', "sh", self.program, "agent",
                                                  "-config-file", file], log)

    def leader(self) -> int | None:
        try:
            named = {json.loads(self._ask(number, "GET", "status/leader")) for number in self.processes}
            alive = {sum(member["Status"] == 1 for member in json.loads(self._ask(number, "GET", "agent/members")))
                     for number in self.processes}
        except (ConnectionError, lab.FellShort):
            return None
        if alive != {len(self.processes)}:
            return None
        return next((number for number in range(NODES) if named == {f"{self.address(number)}:8300"}), None)

    def register(self, number: int, service: str) -> None:
        self._ask(number, "PUT", "agent/service/register", {"Name": service, "Port": 80})

    def supervise(self, number: int, service: str, port: int, command: list[str]) -> nodes.Process:
        process: nodes.Process = self.show.spawn(command)
        check = {"TCP": f"{self.address(number)}:{port}", "Interval": "1s"}
        # One id for each node, so that no check of an earlier sample goes on.
        self._ask(number, "PUT", f"agent/service/deregister/{service}-supervised")
        self._ask(number, "PUT", "agent/service/register",
                  {"Name": service, "ID": f"{service}-supervised", "Port": port, "Check": check})
        return process

    def _ask(self, number: int, method: str, path: str, body: object = None) -> bytes:
        status, text = nodes.ask(f"{self.address(number)}:8500", method, f"/v1/{path}", body and json.dumps(body))
        if status != 200:
            raise lab.FellShort(f"{method} {path} at Consul: {status} {text[:300]!r}")
        return bytes(text)
