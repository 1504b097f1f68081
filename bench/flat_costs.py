"""Flat costs: what an operation costs one node, beside few and ten times as many watches, queries or instances.

Each size has a lone worker of its own. The two take turns, so a drift of the machine meets both alike.
"""

import contextlib
import pathlib
import re
import resource
import socket
import time
from collections.abc import Callable

from bench import catalogs
from bench.catalog_cost import Client
from tests.harness import crowd, lab, net, verdict

AIM, FILES = 1.5, 16_000
ROUNDS = verdict.scaled(5)
# A node with many instances saves all of them at each 41st registration. Each round must pay for that.
OPERATIONS = 82
UNITS = {"CPU": "µs", "written": "bytes"}

Operation = Callable[[int], object]


class Site(contextlib.ExitStack):
    """A worker, and the requests that wait at it."""

    def __init__(self, show: verdict.Show, address: str, size: int, data: bool) -> None:
        super().__init__()
        self.address, self.size = address, size
        cluster = show.cluster(name=f"flat{size}", key=show.key_file(), data=data)
        self.callback(cluster.end)
        self.node = cluster.start("--dns-port", catalogs.DNS_PORT, "--dns-bind", address, slot=size, bind=address)
        cluster.wait_all_see_all(30)
        net.wait_for("the node serves the catalog", lambda: self.node.answer("GET", "/v1/services")[0] == 200)
        self.client = Client(self.node)

    def hold(self, path: Callable[[int], str]) -> None:
        host, port = self.node.client.split(":")
        for number in range(self.size):
            waiter = self.enter_context(socket.create_connection((host, int(port)), 10))
            waiter.sendall(f"GET {path(number)} HTTP/1.1\r\nHost: {self.node.client}\r\n\r\n".encode())
        net.wait_for(f"{self.size:,} requests wait", lambda: self.waiters() == self.size, 30)

    def waiters(self) -> int:
        return int(re.findall(rb"\ndui_watchers (\d+)", self.node.answer("GET", "/metrics")[1])[0])

    def register(self, number: int) -> None:
        """Adds an instance. From `size` on, it gives the oldest one a new address."""
        self.client.ask("POST", "/v1/services", {"name": "web", "id": f"web-{number % self.size}", "port": 80,
                                                 "address": f"127.1.{number // 256}.{number % 256}"})

    def fill(self) -> None:
        for number in range(self.size):
            self.register(number)

    def used(self) -> dict[str, float]:
        """The bytes include the log and the answers."""
        pid = self.node.process.pid
        [written] = re.findall(r"wchar: (\d+)", pathlib.Path(f"/proc/{pid}/io").read_text())
        return {"CPU": 1e6 * time.clock_gettime(crowd.cpu_clock(pid)), "written": int(written)}

    def sample(self, operation: Operation, turn: int) -> dict[str, float]:
        # A node closes a connection that was idle for long.
        self.client = Client(self.node)
        before = self.used()
        for number in range(turn * OPERATIONS, (turn + 1) * OPERATIONS):
            operation(number)
        return {name: (after - before[name]) / OPERATIONS for name, after in self.used().items()}


def put(site: Site) -> Operation:
    site.node.put("/v1/shared/written", b"first")
    site.hold(lambda number: f"/v1/watch?shared=idle/{number}/")
    return lambda number: site.client.ask("PUT", "/v1/shared/written", number)


def change(site: Site) -> Operation:
    index = site.node.get("/v1/services/idle")["index"]
    site.hold(lambda number: f"/v1/services/idle{number}?index={index}&wait=5m")
    return lambda number: site.client.ask("POST", "/v1/services", {"name": "web", "id": "web", "port": 1 + number})


def registration(site: Site) -> Operation:
    site.fill()
    return lambda number: site.register(site.size + number)


def answer(site: Site) -> Operation:
    def look_up(_: int) -> None:
        found = catalogs.lookup(site.address, "web.service.dui")
        if not (found and 480 < found.size <= 512):
            raise lab.FellShort(f"expected a full answer of 512 bytes; got {found}")
    site.fill()
    return look_up


def compare(show: verdict.Show, what: str, few: int, things: str, prepare: Callable[[Site], Operation]) -> None:
    data = prepare is registration
    with Site(show, "127.0.4.1", 10 * few, data) as large, Site(show, "127.0.4.2", few, data) as small:
        operations = {site: prepare(site) for site in (large, small)}
        waiters = large.waiters(), small.waiters()
        rounds = [{site: site.sample(it, turn) for site, it in operations.items()} for turn in range(ROUNDS)]
        if any(waiters):
            show.must((large.waiters(), small.waiters()) == waiters, f"all {things} still wait")
    for quantity in UNITS if data else ["CPU"]:
        show.figure(f"{what}, {large.size:,} {things}: {quantity}",
                    UNITS[quantity], [it[large][quantity] for it in rounds],
                    f"{few} {things}", [it[small][quantity] for it in rounds], AIM)


def main(show: verdict.Show) -> None:
    files_max = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    if files_max < FILES:
        raise lab.CannotRun(f"too few open files: set `ulimit -n {FILES}`")
    resource.setrlimit(resource.RLIMIT_NOFILE, (files_max, files_max))
    compare(show, "a shared put", 500, "watches of other keys", put)
    compare(show, "a change of a service", 200, "queries for other services", change)
    compare(show, "a registration", 50, "instances at the node", registration)
    compare(show, "a DNS answer of 512 bytes", 100, "instances of the service", answer)


if __name__ == "__main__":
    verdict.run("flat-costs", main, limits=["one worker, one client: no request fails, and no waiting one ends"])
