"""Turns: lets only so many requests be under way at a time, in the order in which they came.

There is no mutex, because a queue of threads at one moves on only a few hundred times a second. So
threads that race can admit a few requests too many.
"""

from __future__ import annotations

from collections import OrderedDict
from contextlib import suppress

from .process import Process, Scope
from .signals import Signal, now


class Turns:
    def __init__(self, process: Process, at_once: int) -> None:
        self._process = process
        self._at_once = at_once
        # When a node last answered such a request, or the handshake of a wait.
        self._answered = 0.0
        self._admitted: set[Signal] = set()
        self._queue: OrderedDict[Signal, None] = OrderedDict()

    @property
    def queued(self) -> int:
        return len(self._queue)

    async def admit(self, ticket: Signal, scope: Scope, patience: float, until: float) -> bool:
        """Waits until a request may begin, and returns whether it may. Always call `leave` afterwards.

        It gives up at `until`, or if no request is answered for `patience` seconds. Otherwise an
        outage would make it wait for the timeouts of all requests before it.
        """
        scope.check()
        self._queue[ticket] = None
        self._advance()
        began = now()
        while not ticket.is_set and now() < (limit := min(max(began, self._answered) + patience, until)):
            await scope.wait(ticket, limit)
        return ticket.is_set

    def leave(self, ticket: Signal, is_answered: bool = False) -> None:
        if is_answered:
            self._answered = now()
        if not self._process.is_inherited:
            # If another thread is about to admit the ticket, this tells it not to.
            ticket.set()
            self._queue.pop(ticket, None)
            self._admitted.discard(ticket)
            self._advance()

    def _advance(self) -> None:
        with suppress(KeyError):
            while self._queue and len(self._admitted) < self._at_once:
                ticket, _ = self._queue.popitem(last=False)
                self._admitted.add(ticket)
                if not ticket.set():
                    self._admitted.discard(ticket)
