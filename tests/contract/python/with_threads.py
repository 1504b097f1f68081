"""The player with `Client`: alone, or as an application of gunicorn, with or without gevent.

With `--preload`, the master imports this module and makes the client. Gevent patches the standard
library only later, in the worker.
"""

import ctypes
import os
import sys
import threading
import time
from collections.abc import Callable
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

CLIENT = dui.Client.from_env()
FIRST = of_first_address(dui.Client)
FOLLOWERS = Reports().followers
LOCKS: dict[str, dui.Lock] = {}
THREAD = threading.local()
# The last release has no such function.
LEFT: Callable[[float], float] = vars(dui.waiting).get("left", float)
MIRRORS: dict[str, Any] = {}
SERVICES: dict[str, Any] = {}
INSTANCES: list[dui.KeptInstance] = []
# For each name: how to end its wait, and the event that lets its holder leave the `with`.
CANCELS: dict[str, Callable[[], object]] = {}
LEAVES: dict[str, threading.Event] = {}


def left(until: float) -> float:
    """Shortens the system calls of a thread that waits for a lock.

    Only the main thread can run a signal handler. Another one gets an exception only between its system calls.
    No row cancels one of hundreds of waits, whose threads would do nothing but wake up.
    """
    return min(LEFT(until), 0.1) if getattr(THREAD, "waits", False) and len(CANCELS) < 100 else LEFT(until)


vars(dui.waiting)["left"] = left


def spawn(work: Callable[..., None], *words: Any) -> Callable[[], object]:
    """Runs work in the background. Returns a function that raises an exception in it."""
    if gevent := sys.modules.get("gevent"):
        greenlet = gevent.spawn(work, *words)
        gevent.sleep(0)
        return lambda: greenlet.kill(gevent.Timeout(), block=False)
    thread = threading.Thread(target=work, args=words, daemon=True)
    thread.start()
    return lambda: ctypes.pythonapi.PyThreadState_SetAsyncExc(
        ctypes.c_ulong(thread.ident or 0), ctypes.py_object(SystemExit)
    )


def say_signals(name: str, lock: dui.Lock) -> None:
    lock.ending()
    say("stop", name)
    lock.lost()
    say("lost", name)


def lock(name: str, *words: str, take: Callable[..., dui.Lock] = CLIENT.lock) -> None:
    THREAD.waits = "gevent" not in sys.modules
    with failing(name):
        with take(name, **times(*words)) as held:
            THREAD.waits = False
            CANCELS.pop(name, None)
            leave = LEAVES[name] = threading.Event()
            LOCKS[name] = held
            say("held", name, held.token)
            spawn(say_signals, name, held)
            leave.wait()
        held.release()
        say("released", name)


def elect(name: str, *words: str) -> None:
    lock(name, *words, take=lambda name, **options: CLIENT.campaign(name, "player", **options))


def lead(name: str, stop: threading.Event, ttl: str, mode: str = "") -> None:
    def work(held: dui.Lock) -> None:
        leave = LEAVES[name] = threading.Event()
        LOCKS[name] = held
        say("held", name, held.token)
        try:
            if mode == "fails":
                raise WorkFailed("the work has failed")
            while not leave.is_set() and not held.ending(0.02):
                pass
            if held.is_ending:
                say("stop", name)
            if mode == "deaf":
                leave.wait()
                write_late(held)
        finally:
            LEAVES.pop(name, None)
            say("idle", name)

    with failing(name):
        CLIENT.lead(name, work, ttl=float(ttl), stop=stop)
        say("ended", name)


def write_late(held: dui.Lock) -> None:
    try:
        CLIENT.put_consistent(f"{held.name}.late", "late", lock=held)
        say("wrote", held.name, "yes")
    except dui.Error as error:
        say("wrote", held.name, getattr(error, "code", "-"))


def once(name: str, stop: threading.Event, cooldown: str, seconds: str, mode: str = "") -> None:
    def work(held: dui.Lock) -> None:
        LOCKS[name] = held
        say("held", name, held.token)
        if held.ending(float(seconds)):
            say("stop", name)
        if mode == "fails":
            raise WorkFailed("the work has failed")

    with failing(name):
        say("ran", name, yes(CLIENT.once(name, float(cooldown), work, stop=stop)))


def mirror(prefix: str, stop: threading.Event) -> None:
    first: list[Any] = []
    said = threading.Event()

    def changed(snapshot: Any) -> None:
        said.wait()
        say_mirrored(prefix, first, snapshot)

    with failing(prefix):
        with CLIENT.mirror(prefix, on_change=changed) as MIRRORS[prefix]:
            first.append(MIRRORS[prefix].snapshot())
            say("state", prefix, words_of(first[0]))
            said.set()
            stop.wait()
        say("ended", prefix)


def await_revision(prefix: str, revision: str) -> None:
    with failing(prefix):
        MIRRORS[prefix].wait_for(int(revision))
        say("awaited", prefix, words_of(MIRRORS[prefix].snapshot()))


def pick(name: str) -> None:
    with failing(name):
        if name not in SERVICES:
            SERVICES[name] = CLIENT.mirror_service(name)
        say("picked", name, instance.port if (instance := SERVICES[name].pick()) else "-")


def many(prefix: str, count: str, ttl: str) -> None:
    names = [f"{prefix}{number}" for number in range(int(count))]
    taken: list[dui.Lock] = []
    done = threading.Semaphore(0)
    # Thousands of greenlets are usual. Thousands of threads would only fight for the interpreter.
    workers = len(names) if "gevent" in sys.modules else 100

    def take(share: list[str]) -> None:
        for name in share:
            with failing(name):
                taken.append(CLIENT.lock(name, ttl=float(ttl)))
        done.release()

    for first in range(workers):
        spawn(take, names[first::workers])
    for _ in range(workers):
        done.acquire()
    say("held", prefix, len(taken))
    held = set(taken)
    while held:
        time.sleep(0.1)
        for lost in [it for it in held if not it.is_certain]:
            held.remove(lost)
            say("lost", lost.name)


def follow(prefix: str) -> None:
    state: dict[str, bytes] = {}
    with failing(prefix), FOLLOWERS[prefix] as revisions:
        for updates in revisions:
            say_state(prefix, state, updates)
    say("ended", prefix)


def observe(name: str) -> None:
    with failing(name), FOLLOWERS[name] as leaders:
        for leader in leaders:
            say("leader", name, leader.token if leader else "-")
    say("ended", name)


def hold(name: str) -> None:
    with failing(name):
        INSTANCES.append(FIRST.keep_instance(dui.Registration(name, 80)))
        say("held", name, 0)


def forked(_: str) -> None:
    if not (child := fork()):
        with suppress(BaseException):
            for each in [*LOCKS.values(), *FOLLOWERS.values(), *MIRRORS.values(), *INSTANCES, FIRST, CLIENT]:
                each.__exit__(None, None, None)
        os._exit(0)
    os.waitpid(child, 0)
    say("forked", "-")


def close(_: str) -> None:
    FIRST.close()
    CLIENT.close()
    say("closed", "-")


OTHERS: dict[str, Callable[..., None]] = {
    "many": many,
    "hold": hold,
    "fork": forked,
    "close": close,
    "await": await_revision,
    "pick": pick,
}
STOPPABLE: dict[str, Callable[..., None]] = {"lead": lead, "once": once, "mirror": mirror}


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
    elif command in STOPPABLE:
        stop = threading.Event()
        CANCELS[name] = stop.set
        spawn(STOPPABLE[command], name, stop, *words)
    elif command == "release":
        leave = LEAVES.pop(name, None)
        leave.set() if leave else say("released", name)
    elif command == "cancel":
        CANCELS.pop(name, lambda: None)()
    elif command in ("follow", "observe"):
        FOLLOWERS[name] = CLIENT.follow_revisions(name) if command == "follow" else CLIENT.observe(name, retry=True)
        CANCELS[name] = FOLLOWERS[name].close
        spawn(follow if command == "follow" else observe, name)
    elif command in ("lock", "elect"):
        CANCELS[name] = spawn(lock if command == "lock" else elect, name, *words)
    else:
        spawn(OTHERS[command], name, *words)


def app(request: dict[str, Any], start_response: Callable[..., object]) -> list[bytes]:
    play(request["wsgi.input"].read().decode())
    start_response("204 No Content", [])
    return []
