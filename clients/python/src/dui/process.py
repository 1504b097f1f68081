"""Process: the work of a client belongs to the process that began it.

A forked child has copies of its parent's sockets, leases and mutexes. With gevent, it even runs
copies of the parent's greenlets. So a client has a `Process` for each process, and all work runs
in a `Scope` of one. In a child, each scope of the parent is over.
"""

from __future__ import annotations

import math
import os
import threading
from collections import deque
from collections.abc import Awaitable, Callable, Coroutine, Iterable, Iterator
from contextlib import contextmanager, suppress
from typing import Any, Generic, NamedTuple, TypeVar

from .errors import Closed
from .reports import Warnings
from .signals import Signal, now
from .waiting import Runtime, finish

T = TypeVar("T")


class PerProcess(Generic[T]):
    """A value that each process makes anew."""

    def __init__(self, make: Callable[[], T]) -> None:
        self._make = make
        self._values: dict[int, T] = {}

    def get(self) -> T:
        pid = os.getpid()
        if pid not in self._values:
            # If two threads make one, both get the first.
            self._values.setdefault(pid, self._make())
            # A descendant can get the id of a process that has ended.
            for other in self._values.copy().keys() - {pid}:
                self._values.pop(other, None)
        return self._values[pid]


class Process:
    """The background work of a client in one process."""

    def __init__(self, runtime: Runtime) -> None:
        self.runtime = runtime
        # The client is being closed, and that is done. In between, releases share its connections.
        self.closed, self.ended = Signal(), Signal()
        self.warn = Warnings().warn
        self._unlogged: deque[tuple[str, tuple[object, ...]]] = deque()
        self._logging = threading.Lock()
        self._pid = os.getpid()
        # For each piece of work that runs: the signal of its end.
        self._running: set[Signal] = set()

    @property
    def is_inherited(self) -> bool:
        return self._pid != os.getpid()

    def scope(self, *signals: Signal) -> Scope:
        """A scope that ends with the client, or with one of these signals."""
        return Scope(self, (self.closed, *signals))

    def start(self, coroutine: Coroutine[Any, Any, None], done: Signal | None = None) -> Signal:
        """Runs a coroutine in the background, and returns the signal of its end.

        Raises RuntimeError if there is no thread or no loop for it, as at the end of a program.
        """
        done = self._track(done or Signal())
        try:
            self.runtime.start(coroutine, done)
        except RuntimeError:
            coroutine.close()
            done.set()
            raise
        return done

    def warn_behind(self, text: str, *values: object) -> None:
        """As `warn`, but a slow handler of the program delays no renewal."""
        self._unlogged.append((text, values))
        if not self._logging.locked():
            try:
                self.start(self._log())
            except RuntimeError:
                finish(self._log())

    async def _log(self) -> None:
        while self._unlogged and self._logging.acquire(blocking=False):
            try:
                while self._unlogged:
                    text, values = self._unlogged.popleft()
                    self.warn(text, *values)
            finally:
                self._logging.release()

    async def each(self, items: Iterable[T], work: Callable[[T], Awaitable[None]], at_once: int) -> None:
        """Works on several items at a time. Returns when the last item has been begun."""
        rest = deque(items)

        async def worker() -> None:
            while not self.is_inherited:
                try:
                    item = rest.popleft()
                except IndexError:
                    return
                await work(item)

        with suppress(RuntimeError):
            for _ in range(min(len(rest), at_once) - 1):
                self.start(worker())
        await worker()

    @contextmanager
    def busy(self) -> Iterator[None]:
        """Makes `settle` wait for this block."""
        done = self._track(Signal())
        try:
            yield
        finally:
            done.set()

    async def settle(self, until: float) -> None:
        """Waits until no work runs, at most until this time."""
        while (running := self._running.copy()) and now() < until:
            for done in running:
                await Scope(self).wait(done, until)

    def _track(self, done: Signal) -> Signal:
        self._running.add(done)
        done.listen(lambda: self._running.discard(done))
        return done


class Scope(NamedTuple):
    """What ends a piece of work early. Each wait in a scope raises `Closed` when the scope is over."""

    process: Process
    signals: tuple[Signal, ...] = ()

    @property
    def is_over(self) -> bool:
        return self.process.is_inherited or any(signal.is_set for signal in self.signals)

    def check(self) -> None:
        if self.process.is_inherited:
            raise Closed("this belongs to the process from which this one was forked")
        if self.is_over:
            raise Closed

    def also(self, signal: Signal) -> Scope:
        """A scope that ends with this one, or with the signal."""
        return Scope(self.process, (*self.signals, signal))

    async def wait(self, signal: Signal, until: float = math.inf) -> bool:
        """Waits for a signal, at most until this time. Returns whether the signal is set."""
        self.check()
        while not signal.is_set and now() < until:
            await self.process.runtime.wait((signal, *self.signals), until)
            self.check()
        return signal.is_set

    async def sleep(self, seconds: float) -> None:
        await self.wait(Signal(), now() + seconds)

    async def call(self, blocking: Callable[[], T], until: float) -> T | None:
        """Calls a function that nothing can interrupt. Returns None if it has not ended in time.

        It gets a thread of its own, because the program may fill the executor of its loop.
        """
        done, results, errors = Signal(), list[T](), list[Exception]()

        def run() -> None:
            try:
                results.append(blocking())
            except Exception as error:
                errors.append(error)
            done.set()

        try:
            threading.Thread(target=run, name="dui", daemon=True).start()
        except RuntimeError:
            run()
        await self.wait(done, until)
        if errors:
            raise errors[0]
        return results[0] if results else None
