"""Usher: if hundreds of threads wait, it wakes them a few at a time.

A thread that wants the interpreter's lock asks for it every 5 ms. If thousands wake at once, as after a reset of all
connections, they do nothing else for many seconds, and no lease is renewed. A thread cannot stand back after it has
woken, because that needs the lock, too. So it sleeps without a socket or a timer, and the usher watches these.

Few programs get that far. The usher's thread begins with the first wait that finds no seat, and then stays.
"""

from __future__ import annotations

import functools
import inspect
import math
import select
import socket
import threading
from collections import deque
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager, suppress
from contextvars import ContextVar
from enum import IntEnum

from .signals import Signal, listening, now

# So many threads can wait by themselves.
SEATS = 256
# The usher wakes so many threads of each rank, and goes on when all of them have run.
AT_ONCE = 16
# How often it looks for waits whose time is over.
SWEEP_S = 0.02
# A thread that gets an exception from another one may never say that it has run.
ANSWER_S_MAX = 1.0
# This long after its deadline, a wait ends without the usher. A finalizer of the program can block any thread.
LATE_S_MAX = 10.0


class Rank(IntEnum):
    USUAL = 0
    # If a signal or a socket ends such a wait, it queues only behind its like.
    FIRST = 1
    # It always gets a seat. Only a few threads may have this rank.
    SEATED = 2


RANK = ContextVar("dui.rank", default=Rank.USUAL)


@contextmanager
def ranked(rank: Rank) -> Iterator[None]:
    """Gives at least this rank to the waits of this thread."""
    token = RANK.set(max(rank, RANK.get()))
    try:
        yield
    finally:
        # The garbage collector can close a coroutine in another thread or task.
        with suppress(ValueError):
            RANK.reset(token)


class Guest:
    """One wait of one thread."""

    def __init__(self) -> None:
        self.rank = RANK.get()
        self.is_woken = False
        self.asleep, self.unheard = threading.Lock(), threading.Lock()
        self.asleep.acquire()
        self.unheard.acquire()


class Usher:
    """The waiting threads of all clients in one process. It has no mutex, because they would queue at that."""

    def __init__(self) -> None:
        self._seated: set[object] = set()
        self._begun = Signal()
        self._is_running = False
        # The ends of the waits.
        self._waiting: dict[Guest, float] = {}
        # The guests to wake. A guest can be called more than once.
        self._due = {rank: deque[Guest]() for rank in (Rank.FIRST, Rank.USUAL)}
        self._descriptors: dict[int, Guest] = {}
        self._wakes_at = 0.0

    @contextmanager
    def seat(self) -> Iterator[bool]:
        """Yields whether this thread waits by itself. Otherwise it must call `wait`."""
        if len(self._seated) >= SEATS and may_be_ushered() and self._runs():
            yield False
            return
        seat = object()
        try:
            self._seated.add(seat)
            yield True
        finally:
            self._seated.discard(seat)

    def wait(self, signals: Sequence[Signal], seconds: float, descriptor: int = -1, to_write: bool = False) -> None:
        """Waits for one of the signals, or for a socket. It can return early."""
        guest = Guest()
        try:
            self._waiting[guest] = now() + seconds
            if descriptor >= 0:
                self._watch(guest, descriptor, select.EPOLLOUT if to_write else select.EPOLLIN)
            self._wake_by(now() + SWEEP_S)
            with listening(signals, functools.partial(self._call, guest, guest.rank)):
                guest.asleep.acquire(timeout=seconds + LATE_S_MAX)
        finally:
            guest.unheard.release()
            self._waiting.pop(guest, None)
            if self._descriptors.pop(descriptor, None):
                with suppress(OSError):
                    self._epoll.unregister(descriptor)

    def _watch(self, guest: Guest, descriptor: int, events: int) -> None:
        self._descriptors[descriptor] = guest
        try:
            self._epoll.register(descriptor, events | select.EPOLLONESHOT)
        except OSError:
            # The system has no room for it. So the caller looks at the socket after each sweep.
            self._waiting[guest] = 0

    def _runs(self) -> bool:
        """Starts the thread if necessary. Without descriptors or a thread for it, the next wait tries again."""
        if self._begun.set():
            try:
                with ExitStack() as opened:
                    self._epoll = opened.enter_context(select.epoll())
                    self._bell, self._button = map(opened.enter_context, socket.socketpair())
                    self._button.setblocking(False)
                    self._epoll.register(self._bell, select.EPOLLIN)
                    threading.Thread(target=self._run, name="dui-usher", daemon=True).start()
                    opened.pop_all()
                self._is_running = True
            except (OSError, RuntimeError):
                self._begun = Signal()
        return self._is_running

    def _call(self, guest: Guest, rank: Rank) -> None:
        # In this order, an exception from a signal handler loses no guest.
        self._due[rank].append(guest)
        self._waiting.pop(guest, None)
        self._wake_by(0)

    def _wake_by(self, time: float) -> None:
        if time < self._wakes_at:
            self._wakes_at = 0
            with suppress(BlockingIOError):
                self._button.send(b".")

    def _run(self) -> None:
        # A finalizer of the program can use a client here.
        RANK.set(Rank.SEATED)
        sweeps_at = 0.0
        while True:
            self._listen(sweeps_at)
            if now() >= sweeps_at:
                self._sweep()
                sweeps_at = now() + SWEEP_S
            self._wake_some()

    def _listen(self, sweeps_at: float) -> None:
        """Sleeps until there is something to do, and calls the guests whose sockets are ready."""
        # Any change after this line rings the bell.
        self._wakes_at = math.inf
        until = self._wakes_at = 0 if any(self._due.values()) else sweeps_at if self._waiting else math.inf
        events = self._epoll.poll(None if until == math.inf else max(until - now(), 0))
        self._wakes_at = 0
        for descriptor, _ in events:
            if descriptor == self._bell.fileno():
                self._bell.recv(4_096)
            elif guest := self._descriptors.get(descriptor):
                self._call(guest, guest.rank)

    def _sweep(self) -> None:
        waiting, time = self._waiting.copy(), now()
        if min(waiting.values(), default=math.inf) <= time:
            for guest in [it for it, ends in waiting.items() if ends <= time]:
                # Each holder reads its clock now and then. That must not delay one that has lost its lock.
                self._call(guest, Rank.USUAL)

    def _wake_some(self) -> None:
        woken = []
        for queue in self._due.values():
            for _ in range(min(len(queue), AT_ONCE)):
                if not (guest := queue.popleft()).is_woken:
                    guest.is_woken = True
                    guest.asleep.release()
                    woken.append(guest)
        for guest in woken:
            guest.unheard.acquire(timeout=ANSWER_S_MAX)


def may_be_ushered() -> bool:
    # Only Linux has epoll. The threads of gevent are greenlets, which need no usher, and could not have one.
    if not (hasattr(select, "epoll") and inspect.isbuiltin(threading.get_ident)):
        return False
    # The main thread runs signal handlers in the middle of its waits.
    return RANK.get() < Rank.SEATED and threading.get_ident() != threading.main_thread().ident


@functools.lru_cache(maxsize=1)
def usher_of(pid: int) -> Usher:
    """A forked child has none of its parent's threads, and must leave their epoll alone."""
    return Usher()
