"""600 workers, each with a lease and a watch, lose none of them, also when the leader is killed."""

import argparse
import asyncio
import contextlib
import json
import re
import resource

from tests.harness import crowd, lab, nodes, verdict
from tests.harness.scales import memory_mib

WORKERS = 600
TTL_S = 15
PATIENCE_S = 300
# So many workers start at a time. All of them share the cores of one machine.
BATCH = 20
PORT = 7777


async def send(
    host: str, method: str, path: str, header: str = ""
) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
    reader, writer = await asyncio.open_connection(host, PORT)
    writer.write(f"{method} {path} HTTP/1.0\r\nHost: {host}\r\n{header}Content-Length: 0\r\n\r\n".encode())
    return reader, writer


async def ask(host: str, method: str, path: str) -> tuple[int, bytes]:
    """The status and the body of an answer. The status is 0 if none has come."""
    try:
        reader, writer = await send(host, method, path)
        head, _, body = (await reader.read()).partition(b"\r\n\r\n")
        writer.close()
        return int(head.split()[1]), body
    except (OSError, IndexError):
        return 0, b""


async def insist(host: str, method: str, path: str) -> bytes:
    async with asyncio.timeout(PATIENCE_S):
        while (answer := await ask(host, method, path))[0] not in (200, 201):
            await asyncio.sleep(0.5)
    return answer[1]


class Client:
    """The program beside one worker."""

    def __init__(self, host: str) -> None:
        self.host, self.lease, self.events, self.tasks = host, "", b"", []

    async def begin(self) -> None:
        self.lease = json.loads(await insist(self.host, "POST", f"/v1/leases?ttl={TTL_S}s"))["id"]
        self.tasks.append(asyncio.create_task(self.renew()))
        self.tasks.append(asyncio.create_task(self.watch()))
        async with asyncio.timeout(PATIENCE_S):
            while not self.last_id():
                await asyncio.sleep(0.1)

    def last_id(self) -> str:
        return b"".join(re.findall(rb"^id: (.*)$", self.events, re.MULTILINE)[-1:]).decode()

    async def renew(self) -> None:
        while (status := (await ask(self.host, "PUT", f"/v1/leases/{self.lease}"))[0]) != 404:
            await asyncio.sleep(TTL_S / 3 if status == 200 else 0.5)

    async def watch(self) -> None:
        """A stream ends with its leader. The watch goes on from its last event, as in dui's clients."""
        while True:
            resumed = self.last_id() and f"Last-Event-ID: {self.last_id()}\r\n"
            reader, writer = await send(self.host, "GET", "/v1/watch?consistent=news/", resumed)
            with contextlib.suppress(OSError, asyncio.IncompleteReadError):
                await reader.readuntil(b"\r\n\r\n")
                while True:
                    self.events += await reader.readuntil(b"\n\n")
            writer.close()
            await asyncio.sleep(0.5)


async def judge(show: verdict.Show, manager: nodes.Node, clients: list[Client], key: str) -> None:
    await insist(manager.bind, "PUT", f"/v1/consistent/news/{key}")
    await asyncio.sleep(2 * TTL_S)
    leases = set(json.loads(await insist(manager.bind, "GET", "/v1/leases"))["leases"])
    kept = sum(it.lease in leases for it in clients)
    told = sum(it.events.count(f'"news/{key}"'.encode()) == 1 for it in clients)
    show.must(kept == len(clients), f"{key}: {kept} of {len(clients)} leases live")
    show.must(told == len(clients), f"{key}: {told} of {len(clients)} watches have reported a write once")
    conditions = [it["name"] for it in manager.get("/v1/health")["conditions"]]
    show.say(f"     a manager has {memory_mib(manager.process.pid):.0f} MiB, and names the conditions {conditions}")


async def play(show: verdict.Show, count: int) -> None:
    cluster, workers, clients = show.cluster(data=True), crowd.Workers(show), []
    managers = [cluster.start("--expect", 3, role="manager", bind=f"127.0.9.{1 + it}") for it in range(3)]
    cluster.wait("the managers have a leader", cluster.leader, PATIENCE_S)
    flags = ("--discovery", "none", "--join", managers[0].peer, "--log-level", "error")
    for first in range(0, count, BATCH):
        places = range(first, min(first + BATCH, count))
        for place in places:
            show.spawn(workers.command(place, *flags))
        batch = [Client(workers.address(place)) for place in places]
        await asyncio.gather(*(it.begin() for it in batch))
        clients += batch
    await judge(show, managers[0], clients, "steady")
    leader = managers[0].get("/v1/leader")["id"]
    managers.sort(key=lambda it: it.id == leader)
    show.must(managers[-1].id == leader, "the leader is killed")
    managers[-1].process.kill()
    await judge(show, managers[0], clients, "after-the-kill")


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
    limits = [f"{WORKERS} workers, leases of {TTL_S} s"]
    verdict.run("many-workers", lambda show: main(show, chosen), namespace=False, limits=limits)
