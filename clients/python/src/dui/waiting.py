"""Waiting: the same code works with and without asyncio.

All methods of the clients are coroutines. They wait only for the methods of `Blocking` or
`Suspending`. The methods of `Blocking` block. So a coroutine that waits for them never
suspends, and `finish` can run it without an event loop.

Neither class keeps a mutex, a thread or a loop between calls, and each process has its own usher.
A server can create a client, and only then fork, start its loop, or let gevent patch the standard library.
"""

from __future__ import annotations

import _socket
import asyncio
import functools
import os
import select
import threading
from collections.abc import Awaitable, Callable, Coroutine, Sequence
from contextlib import suppress
from typing import TYPE_CHECKING, Any, Generic, TypeVar, Union, overload

from .signals import Signal, listening, now
from .usher import usher_of

if TYPE_CHECKING:
    from typing_extensions import Concatenate, ParamSpec, Self

    from .client import AsyncClient, Client

    P = ParamSpec("P")

T = TypeVar("T")
# The system limits the length of one wait. Callers wait again until their own time is over.
WAIT_S_MAX = 3_600.0
# The longest interval at which a socket is checked if the event loop cannot wait for it.
CHECK_S_MAX = 0.05


class Blocking:
    """How a `Client` waits."""

    def run(self, coroutine: Coroutine[Any, Any, T]) -> T:
        return finish(coroutine)

    async def wait(self, signals: Sequence[Signal], until: float) -> None:
        """Waits for one of the signals, at most until this time. It can return early."""
        parked = threading.Lock()
        parked.acquire()

        def wake() -> None:
            with suppress(RuntimeError):
                parked.release()

        usher = usher_of(os.getpid())
        with usher.seat() as is_seated:
            if not is_seated:
                return usher.wait(signals, left(until))
            with listening(signals, wake):
                parked.acquire(timeout=left(until))

    async def ready(self, sock: _socket.socket, to_write: bool, signals: Sequence[Signal], until: float) -> bool:
        """Waits as `wait`, and for a socket. Returns whether the socket is ready."""
        # The connection listens to the signals, and shuts the socket down. That ends this wait.
        usher = usher_of(os.getpid())
        with usher.seat() as is_seated:
            if is_seated:
                return is_ready(sock, to_write, left(until))
        usher.wait((), left(until), sock.fileno(), to_write)
        return is_ready(sock, to_write, 0)

    def start(self, coroutine: Coroutine[Any, Any, None], done: Signal) -> None:
        """Runs a coroutine in the background. Raises RuntimeError if that is not possible."""

        def run() -> None:
            try:
                finish(coroutine)
            finally:
                done.set()

        threading.Thread(target=run, name="dui", daemon=True).start()


class Suspending:
    """How an `AsyncClient` waits. See `Blocking` for the methods."""

    def __init__(self) -> None:
        # The event loop has only weak references to its tasks.
        self._tasks: set[asyncio.Task[None]] = set()

    def run(self, coroutine: Coroutine[Any, Any, T]) -> Coroutine[Any, Any, T]:
        return coroutine

    async def wait(self, signals: Sequence[Signal], until: float) -> None:
        await self._until_done(running_loop().create_future(), signals, until)

    async def ready(self, sock: _socket.socket, to_write: bool, signals: Sequence[Signal], until: float) -> bool:
        loop, descriptor, pid = running_loop(), sock.fileno(), os.getpid()
        add, remove = (loop.add_writer, loop.remove_writer) if to_write else (loop.add_reader, loop.remove_reader)
        woken: asyncio.Future[bool] = loop.create_future()
        try:
            add(descriptor, settle, woken, True)
        except NotImplementedError:
            return await self._check(sock, to_write, signals, until)
        try:
            return await self._until_done(woken, signals, until)
        finally:
            # A forked child that cancels its copy of this task would change the parent's epoll.
            if pid == os.getpid():
                remove(descriptor)

    def start(self, coroutine: Coroutine[Any, Any, None], done: Signal) -> None:
        task = asyncio.get_running_loop().create_task(coroutine)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)
        task.add_done_callback(lambda _: done.set())

    async def _until_done(self, woken: asyncio.Future[bool], signals: Sequence[Signal], until: float) -> bool:
        loop = woken.get_loop()

        def wake() -> None:
            # The loop may be closed.
            with suppress(RuntimeError):
                loop.call_soon_threadsafe(settle, woken, False)

        timer = loop.call_later(left(until), settle, woken, False)
        try:
            with listening(signals, wake):
                return await woken
        finally:
            timer.cancel()

    async def _check(self, sock: _socket.socket, to_write: bool, signals: Sequence[Signal], until: float) -> bool:
        """As `ready`, for the default loop of Windows."""
        began = now()
        while not any(signal.is_set for signal in signals):
            await self.wait(signals, now() + min((now() - began) / 4, CHECK_S_MAX))
            if is_ready(sock, to_write, 0):
                return True
            if now() >= until:
                break
        return False


Runtime = Union[Blocking, Suspending]
MISTAKEN = "this belongs to an AsyncClient: use it with await, async for or async with"


def left(until: float) -> float:
    return min(max(until - now(), 0), WAIT_S_MAX)


def running_loop() -> asyncio.AbstractEventLoop:
    try:
        return asyncio.get_running_loop()
    except RuntimeError:
        raise TypeError(MISTAKEN) from None


def settle(woken: asyncio.Future[bool], result: bool) -> None:
    if not woken.done():
        woken.set_result(result)


def is_ready(sock: _socket.socket, to_write: bool, seconds: float) -> bool:
    """Waits until a socket can be read or written, or has failed."""
    # Windows has no `poll`. Elsewhere, `select` fails for descriptors above 1,023.
    if not hasattr(select, "poll"):
        return any(select.select([] if to_write else [sock], [sock] if to_write else [], [sock], seconds))
    poll = select.poll()
    poll.register(sock, select.POLLOUT if to_write else select.POLLIN)
    return bool(poll.poll(seconds * 1_000))


def finish(coroutine: Coroutine[Any, Any, T]) -> T:
    """Runs a coroutine that waits only for `Blocking`, and returns its result."""
    try:
        coroutine.send(None)
    except StopIteration as done:
        result: T = done.value
        return result
    finally:
        coroutine.close()
    raise TypeError(MISTAKEN)


if TYPE_CHECKING:

    class both(Generic[P, T]):
        """A coroutine method. `Client` runs it, and users of `AsyncClient` await it."""

        def __init__(self, method: Callable[Concatenate[Any, P], Coroutine[Any, Any, T]]) -> None: ...
        @overload
        def __get__(self, client: Client, kind: object) -> Callable[P, T]: ...
        @overload
        def __get__(self, client: AsyncClient, kind: object) -> Callable[P, Coroutine[Any, Any, T]]: ...
        def __get__(self, client: object, kind: object) -> object: ...

else:

    def both(method):
        """A coroutine method. `Client` runs it, and users of `AsyncClient` await it."""

        @functools.wraps(method)
        def call(self, *args, **kwargs):
            return self._runtime.run(method(self, *args, **kwargs))

        return call


class Stream(Generic[T]):
    """A stream of items.

    Use `for` with a `Client`, and `async for` with an `AsyncClient`. `close` or `aclose` ends
    the stream. The end of `with` or `async with` ends it, too.
    """

    async def _next(self) -> T:
        """The next item. Raises StopAsyncIteration at the end."""
        raise NotImplementedError

    async def aclose(self) -> None:
        """Ends the stream of an `AsyncClient`."""

    def close(self) -> None:
        """Ends the stream of a `Client`."""
        finish(self.aclose())

    def __iter__(self) -> Self:
        return self

    def __next__(self) -> T:
        try:
            return finish(self._next())
        except StopAsyncIteration:
            raise StopIteration from None

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def __aiter__(self) -> Self:
        return self

    def __anext__(self) -> Awaitable[T]:
        return self._next()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.aclose()
