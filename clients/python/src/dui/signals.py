"""Signals: something that happens once, and wakes all that wait for it.

A signal has no mutex and no event loop. So any thread, task or signal handler can set it, and it
still works after a fork, or after gevent has patched the standard library.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager

# This clock also counts while the machine sleeps. Only Linux has it.
CLOCK = getattr(time, "CLOCK_BOOTTIME", None)


def now() -> float:
    """Seconds since an arbitrary moment. They also count while the machine sleeps."""
    return time.monotonic() if CLOCK is None else time.clock_gettime(CLOCK)


class Signal:
    """Once it is set, it stays set."""

    def __init__(self) -> None:
        self._unset = {"": True}
        self._listeners: set[Callable[[], object]] = set()

    @property
    def is_set(self) -> bool:
        return not self._unset

    def set(self) -> bool:
        """Calls the listeners. Of several callers, exactly one gets True."""
        is_first = self._unset.pop("", False)
        if is_first:
            for listener in self._listeners.copy():
                listener()
        return is_first

    def listen(self, listener: Callable[[], object]) -> None:
        """Calls `listener` when the signal is set, or now if it is set. In a race, it is called twice."""
        self._listeners.add(listener)
        if self.is_set:
            listener()

    def forget(self, listener: Callable[[], object]) -> None:
        self._listeners.discard(listener)


@contextmanager
def listening(signals: Iterable[Signal], listener: Callable[[], object]) -> Iterator[None]:
    try:
        for signal in signals:
            signal.listen(listener)
        yield
    finally:
        for signal in signals:
            signal.forget(listener)
