"""The player with `AsyncClient`: alone, or as an application of uvicorn."""

import asyncio
import os
from collections.abc import Awaitable, Callable, Coroutine
from contextlib import suppress
from typing import Any

import dui
from events import (
    Reports,
    WorkFailed,
    failing,
    fork,
    of_first_address,
    say,
    say_mirrored,
    say_state,
    times,
    words_of,
    yes,
)

CLIENT = dui.AsyncClient.from_env()
FIRST = of_first_address(dui.AsyncClient)
FOLLOWERS = Reports().followers
LOCKS: dict[str, dui.Lock] = {}
MIRRORS: dict[str, Any] = {}
SERVICES: dict[str, Any] = {}
INSTANCES: list[dui.KeptInstance] = []
TASKS: set[asyncio.Task[None]] = set()
# For each name: the task of its wait, and the event that lets its holder leave the `with`.
WAITS: dict[str, asyncio.Task[None]] = {}
LEAVES: dict[str, asyncio.Event] = {}


def spawn(work: Coroutine[Any, Any, None]) -> asyncio.Task[None]:
    TASKS.add(task := asyncio.create_task(work))
    task.add_done_callback(TASKS.discard)
    return task


async def say_signals(name: str, lock: dui.Lock) -> None:
    await lock.ending()
    say("stop", name)
    await lock.lost()
    say("lost", name)


async def say_loss(lock: dui.Lock) -> None:
    await lock.lost()
    say("lost", lock.name)


async def lock(name: str, *words: str, take: Callable[..., Awaitable[dui.Lock]] = CLIENT.lock) -> None:
    with failing(name):
        async with await take(name, **times(*words)) as held:
            WAITS.pop(name, None)
            leave = LEAVES[name] = asyncio.Event()
            LOCKS[name] = held
            say("held", name, held.token)
            spawn(say_signals(name, held))
            await leave.wait()
        await held.release()
        say("released", name)


async def elect(name: str, *words: str) -> None:
    await lock(name, *words, take=lambda name, **options: CLIENT.campaign(name, "player", **options))


async def lead(name: str, ttl: str, mode: str = "") -> None:
    async def work(held: dui.Lock) -> None:
        leave = LEAVES[name] = asyncio.Event()
        LOCKS[name] = held
        say("held", name, held.token)
        try:
            if mode == "fails":
                raise WorkFailed("the work has failed")
            with suppress(asyncio.CancelledError):
                await leave.wait()
            if held.is_ending:
                say("stop", name)
            if mode == "deaf":
                await leave.wait()
                await write_late(held)
        finally:
            LEAVES.pop(name, None)
            say("idle", name)

    with failing(name):
        with suppress(asyncio.CancelledError):
            await CLIENT.lead(name, work, ttl=float(ttl))
        say("ended", name)


async def write_late(held: dui.Lock) -> None:
    try:
        await CLIENT.put_consistent(f"{held.name}.late", "late", lock=held)
        say("wrote", held.name, "yes")
    except dui.Error as error:
        say("wrote", held.name, getattr(error, "code", "-"))


async def once(name: str, cooldown: str, seconds: str, mode: str = "") -> None:
    async def work(held: dui.Lock) -> None:
        LOCKS[name] = held
        say("held", name, held.token)
        try:
            await asyncio.sleep(float(seconds))
        except asyncio.CancelledError:
            say("stop", name)
            raise
        if mode == "fails":
            raise WorkFailed("the work has failed")

    with failing(name):
        say("ran", name, yes(await CLIENT.once(name, float(cooldown), work)))


async def mirror(prefix: str) -> None:
    async def changed(snapshot: Any) -> None:
        say_mirrored(prefix, first, snapshot)

    with failing(prefix):
        with suppress(asyncio.CancelledError):
            async with await CLIENT.mirror(prefix, on_change=changed) as MIRRORS[prefix]:
                first = [MIRRORS[prefix].snapshot()]
                say("state", prefix, words_of(first[0]))
                await asyncio.Event().wait()
        say("ended", prefix)


async def await_revision(prefix: str, revision: str) -> None:
    with failing(prefix):
        await MIRRORS[prefix].wait_for(int(revision))
        say("awaited", prefix, words_of(MIRRORS[prefix].snapshot()))


async def pick(name: str) -> None:
    with failing(name):
        if name not in SERVICES:
            SERVICES[name] = await CLIENT.mirror_service(name)
        say("picked", name, instance.port if (instance := SERVICES[name].pick()) else "-")


async def many(prefix: str, count: str, ttl: str) -> None:
    async def one(name: str) -> bool:
        with failing(name):
            spawn(say_loss(await CLIENT.lock(name, ttl=float(ttl))))
            return True
        return False

    say("held", prefix, sum(await asyncio.gather(*(one(f"{prefix}{number}") for number in range(int(count))))))


async def follow(prefix: str) -> None:
    state: dict[str, bytes] = {}
    with failing(prefix), suppress(asyncio.CancelledError):
        async with CLIENT.follow_revisions(prefix) as revisions:
            FOLLOWERS[prefix] = revisions
            async for updates in revisions:
                say_state(prefix, state, updates)
    say("ended", prefix)


async def observe(name: str) -> None:
    with failing(name), suppress(asyncio.CancelledError):
        async with CLIENT.observe(name, retry=True) as leaders:
            FOLLOWERS[name] = leaders
            async for leader in leaders:
                say("leader", name, leader.token if leader else "-")
    say("ended", name)


async def hold(name: str) -> None:
    with failing(name):
        INSTANCES.append(await FIRST.keep_instance(dui.Registration(name, 80)))
        say("held", name, 0)


async def leave_all() -> None:
    for each in [*LOCKS.values(), *FOLLOWERS.values(), *MIRRORS.values(), *INSTANCES, FIRST, CLIENT]:
        await each.__aexit__(None, None, None)


async def forked(_: str) -> None:
    if not (child := fork()):
        # The child needs its own loop, because the inherited one shares its descriptors with the parent.
        with suppress(BaseException):
            asyncio.run(leave_all())
        os._exit(0)
    await asyncio.to_thread(os.waitpid, child, 0)
    say("forked", "-")


async def close(_: str) -> None:
    await FIRST.aclose()
    await CLIENT.aclose()
    say("closed", "-")


WAITING: dict[str, Any] = {
    "lock": lock,
    "elect": elect,
    "follow": follow,
    "observe": observe,
    "lead": lead,
    "once": once,
    "mirror": mirror,
}
OTHERS: dict[str, Any] = {
    "many": many,
    "hold": hold,
    "fork": forked,
    "close": close,
    "await": await_revision,
    "pick": pick,
}


def play(line: str) -> None:
    command, name, *words = line.split()
    if command == "ready":
        say("ready", "-")
    elif command == "check":
        say("certain", name, "yes" if name in LOCKS and LOCKS[name].is_certain else "no")
    elif command == "tied":
        say("tied", name, yes(name in LOCKS and LOCKS[name].is_tied))
    elif command == "age":
        say("age", name, f"{MIRRORS[name].age:.3f}")
    elif command == "release":
        leave = LEAVES.pop(name, None)
        leave.set() if leave else say("released", name)
    elif command == "cancel":
        if wait := WAITS.pop(name, None):
            wait.cancel()
    elif command in WAITING:
        WAITS[name] = spawn(WAITING[command](name, *words))
    else:
        spawn(OTHERS[command](name, *words))


async def app(_: object, receive: Callable[[], Awaitable[Any]], send: Callable[[Any], Awaitable[None]]) -> None:
    body, has_more = b"", True
    while has_more:
        part = await receive()
        body, has_more = body + part["body"], part["more_body"]
    play(body.decode())
    await send({"type": "http.response.start", "status": 204})
    await send({"type": "http.response.body"})
