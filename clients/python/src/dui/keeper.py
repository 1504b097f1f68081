"""Keeper: renews all leases of a client together.

One thread or task keeps the time, and exists only while there are leases. When a lease is due, it
begins a *round*: the requests for this lease, and for all that are due soon. A round runs in the
background. If its node is slow, a new round asks the next node, and the late answer still counts.

Its renewals wait neither in the pool's queue nor for the usher, so the program's other requests cannot delay them.
"""

from __future__ import annotations

import math
import threading
from collections import deque
from collections.abc import Callable, Iterator
from contextlib import suppress
from dataclasses import dataclass

from .errors import Closed, Error
from .exchange import JSON, Call, Exchange
from .lease import GONE, Kept, is_unknown
from .lock_watch import Failure, LockWatch, OlderNodes, body_of
from .nodes import long_poll
from .reports import LOG
from .signals import Signal, now
from .tie import Ties
from .types import Lease
from .usher import RANK, Rank

# Divisors of the time to live: for how early a lease goes along with another one, for the silence
# after which the next node is asked too, and for the pause after all nodes have refused.
ALONG, SILENCE, PAUSE = 8, 6, 20
# A node makes larger bodies wait behind uploads.
BODY_BYTES_MAX = 16 * 1024
# The most requests at a time: with many leases each, and with one each, as for releases and for older nodes.
BATCHES_MAX, SINGLES_MAX = 8, 64
# When the time for these releases is over, their threads or tasks need a moment to end.
SETTLE_S = 0.5
# A timer does not count the time for which the machine sleeps, so read the clock this often.
SLEEP_S_MAX = 1.0


@dataclass(frozen=True)
class Renewed:
    failed: list[Failure]


class Loop:
    """When one loop of a keeper wakes. A loop that was replaced can still run, so no two share this."""

    def __init__(self) -> None:
        self.wake, self.ended = Signal(), Signal()
        self.wakes_at = 0.0
        # The times by which others need a pass.
        self._asked: deque[float] = deque()

    def wake_by(self, time: float) -> None:
        if time < self.wakes_at:
            self._asked.append(time)
            self.wake.set()

    def pass_if_due(self, make_pass: Callable[[], float]) -> None:
        """A pass looks at all leases. With one for each new lease, the program would get little else done."""
        if now() >= self.wakes_at:
            # Any change during the pass is noted.
            self.wakes_at = math.inf
            self.wakes_at = make_pass()
        while self._asked:
            self.wakes_at = min(self.wakes_at, self._asked.popleft())


class Keeper:
    """The leases of a client in one process. `limit` is the longest wait for an answer that needs the leader."""

    def __init__(self, exchange: Exchange, limit: float) -> None:
        self.exchange = exchange
        self.process = exchange.process
        self.limit = limit
        # The same for a try that should leave a silent node as soon as a wait does.
        self.try_s = min(sum(long_poll(exchange.nodes, 0, limit)), limit)
        self.ties = Ties(exchange, self.try_s)
        # The calls that ask for a lock or a leadership now.
        self.waiters: set[object] = set()
        self._scope = self.process.scope()
        self._leases: set[Kept] = set()
        self._older = OlderNodes()
        self._watch = LockWatch(exchange, self._scope, limit, self._older, self._wake_by)
        # Guards the start and the end of the loop.
        self._mutex = threading.RLock()
        self._loop: Loop | None = None

    def add(self, lease: Kept) -> None:
        self._scope.check()
        with self._mutex:
            self._leases.add(lease)
            loop = None
            if not self._loop or self._loop.ended.is_set:
                loop = self._loop = Loop()
        if loop:
            try:
                self.process.start(self._run(loop), loop.ended)
            except BaseException:
                # The loop may run or not, so the next lease starts one that replaces it.
                loop.ended.set()
                raise
        self._wake_by(lease.due)
        # `close` may have missed this lease.
        self._scope.check()

    def watch(self, lease: Kept) -> None:
        self._watch.add(lease)

    def remove(self, lease: Kept) -> None:
        self._leases.discard(lease)
        self._watch.remove(lease)
        if not self._leases and (loop := self._loop):
            loop.wake.set()

    async def close(self) -> None:
        """Ends all work of the client, and releases its leases."""
        until = now() + self.limit

        async def revoke(lease: Kept) -> None:
            with suppress(Error):
                await lease.revoke(until)

        # Holders learn it first. A waiter must see the closed client before the end of its lease.
        mine = [lease for lease in self._leases.copy() if lease.is_held and lease.give_up()]
        try:
            with self.process.busy():
                self.process.closed.set()
                mine += [lease for lease in self._leases.copy() if lease.give_up()]
                await self.process.each(mine, revoke, SINGLES_MAX)
            await self.process.settle(until + SETTLE_S)
        finally:
            self.process.ended.set()

    def _wake_by(self, time: float) -> None:
        if loop := self._loop:
            loop.wake_by(time)

    async def _run(self, loop: Loop) -> None:
        RANK.set(Rank.SEATED)
        with suppress(Closed):
            while self._loop is loop:
                loop.wake = Signal()
                # With many new leases, the queue at the mutex is long.
                if not self._leases:
                    with self._mutex:
                        if not self._leases:
                            self._loop = None
                            return
                loop.pass_if_due(self._pass)
                await self._scope.wait(loop.wake, loop.wakes_at)

    def _pass(self) -> float:
        try:
            return min(self._tend(), self._watch.tend(), now() + SLEEP_S_MAX)
        except RuntimeError as why:
            LOG.debug("cannot begin a renewal: %s", why)
            return now() + SLEEP_S_MAX / 10

    def _tend(self) -> float:
        """Gives the signals and begins the round that are due. Returns when the next ones are."""
        for lease in self._leases.copy():
            lease.read_clock()
        leases, time = self._leases.copy(), now()
        if any(lease.due <= time for lease in leases):
            due = [it for it in leases if it.due <= time + (0 if it.round else it.ttl / ALONG)]
            silent = {lease.unanswered_at for lease in due if lease.unanswered_at}
            this = object()
            for lease in due:
                lease.round, lease.unanswered_at, lease.due = this, None, time + lease.ttl / SILENCE
            due.sort(key=lambda lease: lease.ends)
            self.process.start(self._round(due, this, silent))
        return min((min(lease.due, lease.next_signal) for lease in leases), default=time)

    async def _round(self, leases: list[Kept], this: object, silent: set[str]) -> None:
        # A turn is logged, so it happens here, and not in the loop.
        for address in silent:
            self.exchange.nodes.turn_from(address)
        address = self.exchange.nodes.current
        is_older = address in self._older

        async def renew(batch: list[Kept]) -> None:
            RANK.set(Rank.SEATED)
            # While the batch waited, a later round may have taken its leases.
            if batch := [lease for lease in batch if lease.round is this and not lease.lost.is_set]:
                with suppress(Closed):
                    await self._renew(batch, this, address, is_older)

        if is_older:
            await self.process.each(([lease] for lease in leases), renew, SINGLES_MAX)
        else:
            await self.process.each(batches(leases), renew, BATCHES_MAX)

    async def _renew(self, batch: list[Kept], this: object, address: str, is_older: bool) -> None:
        asked = now()
        for lease in batch:
            lease.unanswered_at, lease.due = address, asked + lease.ttl / SILENCE
        try:
            failed = await (self._ask_older(batch[0], address) if is_older else self._ask(batch, address))
        except Closed:
            raise
        except Error as error:
            if not is_older and self._older.note(address, error, batch[0].ttl / SILENCE):
                for lease in batch:
                    self._again(lease, this, now())
            else:
                self._refused(batch, this, address, error)
            return
        for lease in batch:
            if (code := failed.get(lease.id)) is None:
                lease.renewed(asked)
                self._wake_by(lease.due)
            elif code in GONE:
                lease.lose(GONE[code])
            else:
                self._refused([lease], this, address, f"the node at {address} refuses it with {code!r}")

    async def _ask(self, batch: list[Kept], address: str) -> dict[str, str]:
        """Returns the code for each lease that was not renewed."""
        call = Call("POST", "/v1/leases:renew", max(lease.ttl for lease in batch), True, body_of(batch), JSON)
        answer = await (await self.exchange.open(call, address, self._scope)).json(Renewed)
        self._older.newer.add(address)
        return {failure.id: failure.code for failure in answer.failed}

    async def _ask_older(self, lease: Kept, address: str) -> dict[str, str]:
        try:
            await (await self.exchange.open(Call("PUT", lease.path, lease.ttl, True), address, self._scope)).json(Lease)
        except Error as error:
            if is_unknown(error):
                return {lease.id: "unknown_lease"}
            raise
        return {}

    def _refused(self, batch: list[Kept], this: object, address: str, error: Error | str) -> None:
        LOG.debug("a renewal of %d leases has failed: %s", len(batch), error)
        nodes, time = self.exchange.nodes, now()
        for lease in batch:
            if lease.round:
                lease.error = error
            if lease.round is this:
                nodes.turn_from(address)
                lease.failures += 1
                self._again(lease, this, time + (0 if lease.failures % nodes.count else lease.ttl / PAUSE))

    def _again(self, lease: Kept, this: object, due: float) -> None:
        if lease.round is this:
            lease.unanswered_at, lease.due = None, due
            self._wake_by(due)


def batches(leases: list[Kept]) -> Iterator[list[Kept]]:
    batch: list[Kept] = []
    size = empty = len(body_of([]))
    for lease in leases:
        if batch and size + len(lease.json) > BODY_BYTES_MAX:
            yield batch
            batch, size = [], empty
        batch.append(lease)
        size += len(lease.json) + 1
    yield batch
