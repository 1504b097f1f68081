"""Work: a function of the program that runs under a lock, and the requests that it stop.

The lock's signal `ending` is the one request. The lock gives it when it is in danger. The caller
gives it through an event or a cancellation, and then the lease is renewed until the work returns.
"""

from __future__ import annotations

import os
import socket
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from typing import Protocol, TypeVar

from .calling import call, to_its_end
from .errors import Closed
from .lease import NOTICE, Kept
from .lock import Lock
from .process import Process, Scope
from .signals import Signal, listening, now

L = TypeVar("L", bound=Lock)
# How often the caller's event is read. Reading takes no mutex, so a signal handler can always set the event.
STOP_POLL_S = 0.05


class Event(Protocol):
    """An event of `threading`, `asyncio`, `multiprocessing` or gevent."""

    def is_set(self) -> bool: ...


class Stop:
    """The caller's end of one call of `lead` or `once`. `scope` is over after it, and after the client's end."""

    def __init__(self, process: Process, event: Event | None) -> None:
        self.signal = Signal()
        self.scope = process.scope(self.signal)
        self._event = event

    @property
    def is_asked(self) -> bool:
        if self._event is not None and self._event.is_set():
            self.signal.set()
        return self.signal.is_set

    @contextmanager
    def watched(self) -> Iterator[None]:
        async def watch(scope: Scope) -> None:
            with suppress(Closed):
                while not self.is_asked:
                    await scope.sleep(STOP_POLL_S)

        over = Signal()
        try:
            if self._event is not None and not self.is_asked:
                self.scope.process.start(watch(self.scope.also(over)))
            yield
        finally:
            over.set()


async def run(work: Callable[[L], object], lock: L, stop: Stop) -> None:
    """Runs work until it returns or raises. It does not release the lock."""
    kept, process, returned = lock._kept, stop.scope.process, Signal()
    try:
        # Not through `process`, whose end would wait for work that does not stop.
        process.runtime.start(report_if_deaf(kept, Scope(process, (returned,))), Signal())
        with listening([stop.signal], kept.ask_to_stop):
            await to_its_end(process.runtime, call(process.runtime, work, lock), kept.ending, stop.signal.set)
    finally:
        returned.set()


async def report_if_deaf(kept: Kept, scope: Scope) -> None:
    with suppress(Closed):
        await scope.wait(kept.ending)
        await scope.wait(Signal(), now() + kept.ttl / NOTICE)
        text = "the work under %s ignores the request to stop: it still runs after %.3g s"
        scope.process.warn(text, kept.what, kept.ttl / NOTICE)


def identity() -> str:
    """Names this process for people."""
    return f"{socket.gethostname()}:{os.getpid()}"
