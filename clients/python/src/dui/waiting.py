"""Waiting: the same code works with and without asyncio.

All methods of the clients are coroutines. They wait only for the methods of `Blocking` or
`Suspending`. The methods of `Blocking` block. So a coroutine that waits for them never
suspends, and `finish` can run it without an event loop.
"""

from __future__ import annotations

import asyncio
import functools
import os
import threading
import time
from collections.abc import AsyncIterator, Awaitable, Coroutine, Iterator
from typing import TYPE_CHECKING, Any, Callable, Generic, Optional, TypeVar, Union, overload

import httpx

if TYPE_CHECKING:
    from typing_extensions import Concatenate, ParamSpec, Self

    from .client import AsyncClient, Client

    P = ParamSpec("P")

T = TypeVar("T")
# This clock also counts while the machine sleeps. Only Linux has it.
CLOCK = getattr(time, "CLOCK_BOOTTIME", None)


def now() -> float:
    """Seconds since an arbitrary moment. They also count while the machine sleeps."""
    return time.monotonic() if CLOCK is None else time.clock_gettime(CLOCK)


class Blocking:
    """The functions of httpx for `Client`."""

    def __init__(self, **settings: Any) -> None:
        self._settings = settings
        self._connect()
        # For threads of `start`: the event that ends their sleeps.
        self._thread = threading.local()

    def _connect(self) -> None:
        self._http = httpx.Client(**self._settings)
        self._process = os.getpid()

    def run(self, coroutine: Coroutine[Any, Any, T]) -> T:
        return finish(coroutine)

    async def send(self, request: httpx.Request) -> httpx.Response:
        # After a fork, both processes have the same connections, and each could read the
        # answers for the other one.
        if self._process != os.getpid():
            self._connect()
        return self._http.send(request, stream=True)

    def chunks(self, response: httpx.Response) -> Iterator[bytes]:
        return response.iter_raw()

    async def next(self, chunks: Any) -> bytes:
        """The next chunk. Empty at the end."""
        return next(chunks, b"")

    async def close(self, response: httpx.Response) -> None:
        response.close()

    async def sleep(self, seconds: float) -> None:
        stopped: Optional[threading.Event] = getattr(self._thread, "stopped", None)
        if stopped:
            stopped.wait(seconds)
        else:
            time.sleep(seconds)

    async def call(self, blocking: Callable[[], T]) -> T:
        return blocking()

    def event(self) -> threading.Event:
        return threading.Event()

    async def wait(self, event: Any) -> None:
        event.wait()

    def start(self, coroutine: Coroutine[Any, Any, None]) -> Callable[[], object]:
        """Runs a coroutine in another thread. Returns a function that ends its sleeps.

        The coroutine has to notice itself when it must end.
        """
        stopped = threading.Event()

        def run() -> None:
            self._thread.stopped = stopped
            finish(coroutine)

        threading.Thread(target=run, daemon=True).start()
        return stopped.set

    async def end(self) -> None:
        self._http.close()


class Suspending:
    """The functions of httpx for `AsyncClient`."""

    def __init__(self, **settings: Any) -> None:
        self._http = httpx.AsyncClient(**settings)

    def run(self, coroutine: Coroutine[Any, Any, T]) -> Coroutine[Any, Any, T]:
        return coroutine

    async def send(self, request: httpx.Request) -> httpx.Response:
        return await self._http.send(request, stream=True)

    def chunks(self, response: httpx.Response) -> AsyncIterator[bytes]:
        return response.aiter_raw()

    async def next(self, chunks: Any) -> bytes:
        """The next chunk. Empty at the end."""
        async for chunk in chunks:
            return bytes(chunk)
        return b""

    async def close(self, response: httpx.Response) -> None:
        await response.aclose()

    async def sleep(self, seconds: float) -> None:
        await asyncio.sleep(seconds)

    async def call(self, blocking: Callable[[], T]) -> T:
        return await asyncio.to_thread(blocking)

    def event(self) -> asyncio.Event:
        return asyncio.Event()

    async def wait(self, event: Any) -> None:
        await event.wait()

    def start(self, coroutine: Coroutine[Any, Any, None]) -> Callable[[], object]:
        """Runs a coroutine as a task. Returns a function that cancels it."""
        return asyncio.get_running_loop().create_task(coroutine).cancel

    async def end(self) -> None:
        await self._http.aclose()


Http = Union[Blocking, Suspending]


def finish(coroutine: Coroutine[Any, Any, T]) -> T:
    """Runs a coroutine that waits only for `Blocking`, and returns its result."""
    try:
        coroutine.send(None)
    except StopIteration as done:
        result: T = done.value
        return result
    finally:
        coroutine.close()
    raise TypeError("this belongs to an AsyncClient: use it with await, async for or async with")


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
            return self._http.run(method(self, *args, **kwargs))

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
