"""600 workers of `dui join` keep their leases and watches through an expulsion, and when the leader is killed.

The first 300 start at once, and must all join.
"""

import argparse
import asyncio
import contextlib
import json
import re
import resource
import time
from collections.abc import Sequence

from tests.harness import lab, verdict
from tests.harness.joined import PORT
from tests.harness.joined_crowd import MANAGERS, PATIENCE_S, Hosts
from tests.harness.scales import memory_mib

WORKERS = 600
AT_ONCE = 300
TTL_S = 15
# So many clients start at a time, and so many of the later workers. All of them share the cores of one machine.
BATCH = 20


class Port:
    """The client port of one node, with TLS and a token."""

    def __init__(self, town: Hosts, place: int, token: str) -> None:
        self.host, self.tls, self.token = town.address(place), town.tls, token

    def headers(self) -> str:
        return f"Host: {self.host}\r\nAuthorization: Bearer {self.token}\r\nContent-Length: 0\r\n"

    async def send(self, method: str, path: str, header: str = "") -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
        reader, writer = await asyncio.open_connection(self.host, PORT, ssl=self.tls)
        header += self.headers()
        writer.write(f"{method} {path} HTTP/1.0\r\n{header}\r\n".encode())
        return reader, writer

    async def ask(self, method: str, path: str) -> tuple[int, bytes]:
        """The status and the body of an answer. The status is 0 if none has come."""
        try:
            reader, writer = await self.send(method, path)
            head, _, body = (await reader.read()).partition(b"\r\n\r\n")
            writer.close()
            return int(head.split()[1]), body
        except (OSError, IndexError):
            return 0, b""

    async def insist(self, method: str, path: str) -> bytes:
        async with asyncio.timeout(PATIENCE_S):
            while (answer := await self.ask(method, path))[0] not in (200, 201):
                await asyncio.sleep(0.5)
        return answer[1]


class Client:
    """The program beside one worker."""

    def __init__(self, port: Port) -> None:
        self.port, self.lease, self.events, self.tasks = port, "", b"", []
        self.slowest_s = 0.0

    async def begin(self) -> None:
        self.lease = json.loads(await self.port.insist("POST", f"/v1/leases?ttl={TTL_S}s"))["id"]
        self.tasks.append(asyncio.create_task(self.renew()))
        self.tasks.append(asyncio.create_task(self.watch()))
        async with asyncio.timeout(PATIENCE_S):
            while not self.last_id():
                await asyncio.sleep(0.1)

    def last_id(self) -> str:
        return b"".join(re.findall(rb"^id: (.*)$", self.events, re.MULTILINE)[-1:]).decode()

    async def renew(self) -> None:
        """Keeps its connection, like dui's clients. This one process could not shake hands for all renewals."""
        port, status = self.port, 0
        request = f"PUT /v1/leases/{self.lease} HTTP/1.1\r\n{port.headers()}\r\n".encode()
        while status != 404:
            with contextlib.suppress(OSError, asyncio.IncompleteReadError):
                reader, writer = await asyncio.open_connection(port.host, PORT, ssl=port.tls)
                while status != 404:
                    sent = time.monotonic()
                    writer.write(request)
                    head = await reader.readuntil(b"\r\n\r\n")
                    await reader.readexactly(int(re.search(rb"content-length: (\d+)", head)[1]))
                    status, took = int(head.split()[1]), time.monotonic() - sent
                    self.slowest_s = max(self.slowest_s, took)
                    await asyncio.sleep(TTL_S / 3 - took if status == 200 else 0.5)
            await asyncio.sleep(0.5)

    async def watch(self) -> None:
        """A stream ends with its leader. The watch goes on from its last event, as in dui's clients."""
        while True:
            resumed = self.last_id() and f"Last-Event-ID: {self.last_id()}\r\n"
            with contextlib.suppress(OSError, asyncio.IncompleteReadError):
                reader, writer = await self.port.send("GET", "/v1/watch?consistent=news/", resumed)
                with contextlib.closing(writer):
                    await reader.readuntil(b"\r\n\r\n")
                    while True:
                        self.events += await reader.readuntil(b"\n\n")
            await asyncio.sleep(0.5)


async def judge(show: verdict.Show, town: Hosts, manager: Port, clients: list[Client], key: str) -> None:
    await manager.insist("PUT", f"/v1/consistent/news/{key}")
    await asyncio.sleep(2 * TTL_S)
    leases = set(json.loads(await manager.insist("GET", "/v1/leases"))["leases"])
    kept = sum(it.lease in leases for it in clients)
    told = sum(it.events.count(f'"news/{key}"'.encode()) == 1 for it in clients)
    show.must(kept == len(clients), f"{key}: {kept} of {len(clients)} leases live")
    show.say(f"     the slowest renewal so far took {max(it.slowest_s for it in clients):.1f} s")
    show.must(told == len(clients), f"{key}: {told} of {len(clients)} watches have reported a write once")
    conditions = [it["name"] for it in json.loads(await manager.insist("GET", "/v1/health"))["conditions"]]
    memory = max(memory_mib(it.process.pid) for it in town.managers if it.process.exit is None)
    show.say(f"     the largest manager has {memory:.0f} MiB; a manager names the conditions {conditions}")


async def expel(show: verdict.Show, town: Hosts, place: int) -> None:
    """The commands run in a thread, so that the clients go on."""
    old, terms = await asyncio.to_thread(lambda: (town.keys(), town.terms()))
    began = time.monotonic()
    await asyncio.to_thread(town.expel, place)
    show.say(f"     the expulsion took {time.monotonic() - began:.1f} s")
    new, later = await asyncio.to_thread(lambda: (town.keys(), town.terms()))
    show.must(new.isdisjoint(old) and [len(it) for it in new] == [1], f"all have the same new key: {sorted(new)}")
    show.must(later == terms, f"the expulsion caused no election: terms {terms}, then {later}")
    show.must(await asyncio.to_thread(town.processes[place].wait, PATIENCE_S) == 78, "the expelled node has ended")


async def play(show: verdict.Show, count: int) -> None:
    town, clients, at_once = Hosts(show), [], min(count, AT_ONCE)
    token = town.dui("token", "create", "--role", "write", "--name", "app").strip()
    managers = [Port(town, place, token) for place in range(MANAGERS)]

    async def serve(places: Sequence[int]) -> None:
        for first in range(0, len(places), BATCH):
            batch = [Client(Port(town, place, token)) for place in places[first:first + BATCH]]
            await asyncio.gather(*(it.begin() for it in batch))
            clients.extend(batch)

    began = time.monotonic()
    *places, stolen = town.join(at_once + 1, town.invite())
    town.settle()
    hosts = len(json.loads(town.dui("invite", "hosts", "--json"))["hosts"]) - MANAGERS
    show.must(hosts == at_once + 1, f"{hosts} of {at_once + 1} hosts that start at once have joined")
    show.say(f"     all see all after {time.monotonic() - began:.1f} s")
    await serve(places)
    await expel(show, town, stolen)
    await judge(show, town, managers[0], clients, "after-the-expulsion")

    # The expulsion has revoked the first invitation.
    invitation = await asyncio.to_thread(town.invite)
    while len(clients) < count:
        await serve(await asyncio.to_thread(town.join, min(BATCH, count - len(clients)), invitation))
    await judge(show, town, managers[0], clients, "steady")

    leader = json.loads(await managers[0].insist("GET", "/v1/leader"))["name"]
    place = int(leader.removeprefix("n"))
    town.processes[place].kill()
    show.must(place < MANAGERS, "the leader is killed")
    await judge(show, town, managers[place - 1], clients, "after-the-kill")


def main(show: verdict.Show, count: int) -> None:
    show.binary = lab.binary()
    lab.enter_namespace()
    hard = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
    asyncio.run(play(show, count))


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--workers", type=int, default=WORKERS, help="fewer make a trial (default: %(default)s)")
    chosen = parser.parse_args().workers
    if chosen < WORKERS:
        verdict.trial(f"--workers {chosen}")
    limits = [f"{chosen} workers of `dui join`, up to {AT_ONCE} at once; leases of {TTL_S} s"]
    verdict.run("many-workers", lambda show: main(show, chosen), namespace=False, limits=limits)
