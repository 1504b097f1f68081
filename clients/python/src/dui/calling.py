"""Calling: how the client runs a function of the program.

A `Client` simply calls it. An `AsyncClient` awaits a coroutine function. It gives any other
function a thread, because a function that blocks the loop would stop all renewals.
"""

from __future__ import annotations

import asyncio
import contextvars
import inspect
import math
import threading
from collections.abc import Callable, Coroutine
from contextlib import suppress
from typing import Any, TypeVar

from .signals import Signal, listening
from .waiting import Blocking, Runtime

T = TypeVar("T")
NEEDS_ASYNCIO = "a Client cannot await {!r}: give a plain function, or use an AsyncClient"


def check_function(runtime: Runtime, function: object) -> None:
    """Raises TypeError now for what would fail at each call."""
    if not callable(function):
        raise TypeError(f"{function!r} is not a function: give the function itself, and not its result")
    if isinstance(runtime, Blocking) and inspect.iscoroutinefunction(function):
        raise TypeError(NEEDS_ASYNCIO.format(function))
    try:
        inspect.signature(function).bind(None)
    except ValueError:
        # Some built-in functions have no signature.
        pass
    except TypeError as error:
        raise TypeError(f"{function!r} must take one argument: {error}") from None


async def call(runtime: Runtime, function: Callable[[T], object], value: T, *, may_abandon: bool = False) -> None:
    """Calls a function. A cancellation waits for its thread, unless `may_abandon` is set."""
    if isinstance(runtime, Blocking) or inspect.iscoroutinefunction(function):
        result = function(value)
    else:
        result = await in_thread(runtime, lambda: function(value), may_abandon)
    if inspect.isawaitable(result):
        if isinstance(runtime, Blocking):
            discard(result)
            raise TypeError(NEEDS_ASYNCIO.format(function))
        await result


async def to_its_end(
    runtime: Runtime, work: Coroutine[Any, Any, None], stop: Signal, ask: Callable[[], object]
) -> None:
    """Runs work, and returns only after it has ended.

    With asyncio, the work gets a task, which `stop` cancels. A cancellation of the caller only
    calls `ask`, and is raised at the end.
    """
    if isinstance(runtime, Blocking):
        return await work
    task, done, stopped = asyncio.create_task(work), Signal(), Signal()
    task.add_done_callback(lambda _: done.set())

    def cancel() -> None:
        # A second cancellation would interrupt the work's clean-up. `asyncio.run` cancels all tasks itself.
        if stopped.set() and not getattr(task, "cancelling", int)():
            task.cancel()

    def cancel_soon() -> None:
        # The loop may be closed.
        with suppress(RuntimeError):
            task.get_loop().call_soon_threadsafe(cancel)

    with listening([stop], cancel_soon):
        cancelled = await outlast(runtime, done, ask)
    error = None if task.cancelled() else task.exception()
    if why := cancelled or error:
        raise why
    if task.cancelled() and not stop.is_set:
        raise RuntimeError("something else has cancelled the task of the work")


async def in_thread(runtime: Runtime, function: Callable[[], object], may_abandon: bool) -> object:
    done, results, errors = Signal(), list[object](), list[BaseException]()

    def run() -> None:
        try:
            results.append(function())
        except BaseException as error:
            errors.append(error)
        done.set()

    # Not in the executor of the loop: the program may fill that one, and its end waits for it.
    threading.Thread(target=contextvars.copy_context().run, args=(run,), name="dui", daemon=True).start()
    while may_abandon and not done.is_set:
        await runtime.wait([done], math.inf)
    cancelled = await outlast(runtime, done, lambda: None)
    if errors:
        raise errors[0]
    if cancelled:
        discard(results[0])
        raise cancelled
    return results[0]


async def outlast(runtime: Runtime, done: Signal, on_cancel: Callable[[], object]) -> BaseException | None:
    """Waits for a signal, in spite of cancellations. Returns the last of them."""
    cancelled = None
    while not done.is_set:
        try:
            await runtime.wait([done], math.inf)
        except asyncio.CancelledError as why:
            cancelled = why
            on_cancel()
    return cancelled


def discard(result: object) -> None:
    if inspect.iscoroutine(result):
        result.close()
