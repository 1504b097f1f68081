"""Lock watch: one stream on which a node tells a client that it has lost a lock.

The stream is only a shortcut. The answer to the next renewal has the same news.
"""

from __future__ import annotations

import json
import math
from collections.abc import Callable, Iterable
from dataclasses import dataclass

from .errors import Closed, Error, NotUnderstood, Problem
from .exchange import JSON, Body, Call, Exchange
from .lease import GONE, Kept, is_limit
from .nodes import pause
from .process import Scope
from .reading import read
from .reports import LOG
from .signals import Signal, now
from .sse import Parser
from .usher import RANK, Rank
from .watch import PULSE, silence_s_max

# A lock joins after this time, so that short locks cost nothing.
AGE_S = 0.1
# The least time between two streams, and more for each lock. A node checks all locks of a new
# stream, so a program that takes thousands would otherwise keep it busy with that.
REOPEN_S, REOPEN_S_PER_LOCK = 0.25, 0.001
# What a node accepts in one request.
LOCKS_MAX, BODY_BYTES_MAX = 10_000, 8_000_000
FOREIGN_REFUSALS = ("status 403", "status 404", "status 405", "status 501")
# A stream that has lasted this long ends the back-off.
STEADY_S = 2.0
# After this time, an older node may have been upgraded.
OLDER_S = 60.0


@dataclass(frozen=True)
class Failure:
    id: str
    code: str


class OlderNodes:
    """The nodes that have no routes for several leases."""

    def __init__(self) -> None:
        self._until: dict[str, float] = {}
        # The addresses that have renewed several leases in one request.
        self.newer: set[str] = set()

    def __contains__(self, address: str) -> bool:
        return now() < self._until.get(address, 0)

    def note(self, address: str, error: Error, doubt_s: float = 0) -> bool:
        """Returns whether this error is the answer of such a node. After a limit, it counts as one for `doubt_s`."""
        # A proxy in front of the node may know only the routes of its time.
        is_foreign = isinstance(error, NotUnderstood) and error.why in FOREIGN_REFUSALS
        if is_foreign or isinstance(error, Problem) and error.code in ("unknown_path", "wrong_method"):
            self.newer.discard(address)
            self._until[address] = now() + OLDER_S
        elif doubt_s and is_limit(error) and address not in self.newer:
            # An older node keeps no room for these routes, so it applies its limits before it says 404.
            self._until[address] = now() + doubt_s
        else:
            return False
        return True


class LockWatch:
    """The keeper's loop calls `tend`. `wake_by` asks it to do so by a given time."""

    def __init__(
        self, exchange: Exchange, scope: Scope, limit: float, older: OlderNodes, wake_by: Callable[[float], None]
    ) -> None:
        self._exchange = exchange
        self._scope = scope
        self._limit = limit
        self._older = older
        self._wake_by = wake_by
        # All locks with the times at which they join, the oldest first.
        self._locks: dict[Kept, float] = {}
        # The locks of the present stream, and the signal that ends it.
        self._watched: dict[str, Kept] = {}
        self._stop = Signal()
        self._address: str | None = None
        self._not_before = 0.0
        self._failures = 0

    def add(self, lease: Kept) -> None:
        joins = self._locks[lease] = now() + AGE_S
        if lease.lost.is_set:
            self.remove(lease)
        self._wake_by(max(joins, self._not_before))

    def remove(self, lease: Kept) -> None:
        self._locks.pop(lease, None)
        # `tend` replaces the dictionary first. So this never ends a stream that has other locks.
        stop = self._stop
        if self._watched.pop(lease.id, None) and not self._watched:
            stop.set()
            self._address = None

    def tend(self) -> float:
        """Opens a new stream if a lock is missing in the present one. Returns when to call it again."""
        time = now()
        if time < self._not_before:
            return self._not_before
        wanted: dict[str, Kept] = {}
        size, due = 0, math.inf
        for lease, joins in self._locks.copy().items():
            size += len(lease.json) + 1
            if len(wanted) == LOCKS_MAX or size > BODY_BYTES_MAX:
                break
            if joins > time:
                due = joins
                break
            wanted[lease.id] = lease
        if wanted.keys() <= self._watched.keys():
            return due
        nodes = self._exchange.nodes
        first = self._address or nodes.current
        if address := next((it for it in [first, *nodes.after(first)] if it not in self._older), None):
            self._stop.set()
            self._watched, self._address = wanted, address
            self._not_before = time + REOPEN_S + REOPEN_S_PER_LOCK * len(wanted)
            self._stop = Signal()
            leases = list(wanted.values())
            self._scope.process.start(self._stream(address, body_of(leases), self._stop))
            # Another thread may have released one meanwhile.
            for lease in leases:
                if lease.lost.is_set:
                    self.remove(lease)
        return max(due, self._not_before) if address else due

    async def _stream(self, address: str, leases: bytes, stop: Signal) -> None:
        RANK.set(Rank.SEATED)
        call = Call("POST", "/v1/leases:watch", self._limit, True, leases, {**JSON, PULSE: "true"})
        began = now()
        try:
            await self._read(await self._exchange.open(call, address, self._scope.also(stop)))
        except Closed:
            return
        except Error as error:
            self._older.note(address, error)
            LOG.debug("the watch of locks has failed: %s", error)
        except (TypeError, ValueError) as why:
            LOG.debug("the watch of locks at %s cannot be read: %s", address, why)
        if not stop.is_set:
            self._failures = 1 if now() - began > STEADY_S else self._failures + 1
            self._not_before = max(self._not_before, now() + pause(self._failures))
            self._address, self._watched = self._exchange.nodes.after(address)[0], {}
            self._wake_by(self._not_before)

    async def _read(self, body: Body) -> None:
        body.wait_for_each(silence_s_max(body))
        parser = Parser()
        try:
            while chunk := await body.next():
                for message in parser.push(chunk):
                    if message.event == "failed":
                        failure = read(Failure, json.loads(message.data))
                        if failure.code in GONE and (lease := self._watched.get(failure.id)):
                            lease.lose(GONE[failure.code])
        finally:
            body.close()


def body_of(leases: Iterable[Kept]) -> bytes:
    """The body of a renewal or a watch."""
    return f'{{"leases":[{",".join(lease.json for lease in leases)}]}}'.encode()
