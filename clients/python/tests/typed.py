"""Typed: a user's code for both clients, which `mypy --strict` has to accept. It is never run."""

from __future__ import annotations

import asyncio
import threading
from collections.abc import Mapping

import dui


def with_threads(client: dui.Client, stop: threading.Event) -> tuple[bool, bytes, int]:
    def index(lock: dui.Leadership) -> None:
        lock.proclaim("ready")

    def report(lock: dui.Lock) -> int:
        return lock.token

    def changed(snapshot: dui.Snapshot) -> None:
        print(snapshot.revision, dict(snapshot))

    client.lead("indexer", work=index, stop=stop)
    client.lead("indexer", report)
    with client.mirror("shop/", on_change=changed) as settings, client.mirror_service("db") as db:
        values: Mapping[str, bytes] = settings
        settings.wait_for(7, timeout=1)
        port = instance.port if (instance := db.pick()) else 0
        return client.once("nightly", cooldown=3600, work=report), values.get("shop/a", b""), port


async def with_asyncio(client: dui.AsyncClient, stop: asyncio.Event) -> tuple[bool, bytes, float]:
    async def index(lock: dui.Lock) -> None:
        await client.put_consistent("tied", str(lock.is_tied), lock=lock)

    async def changed(instances: tuple[dui.Instance, ...]) -> None:
        print(len(instances))

    await asyncio.create_task(client.lead("indexer", work=index, stop=stop))
    db = await client.mirror_service("db", tag="v2", on_change=changed)
    async with await client.mirror("shop/", on_change=lambda snapshot: print(snapshot.revision)) as settings:
        await settings.wait_for(7)
        return await client.once("nightly", cooldown=3600, work=lambda lock: index(lock)), settings["shop/a"], db.age
