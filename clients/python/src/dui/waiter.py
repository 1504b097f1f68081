"""Waiter: gets a lease, and waits with it for a lock or a leadership."""

from __future__ import annotations

import math
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass

from .errors import Closed, Error, Problem, Timeout
from .exchange import Body, Call
from .keeper import Keeper
from .lease import RENEWALS, Kept, is_limit, is_unknown
from .nodes import long_poll, pause, worth_another
from .paths import duration, with_query
from .process import Scope
from .reports import LOG
from .signals import Signal, now
from .types import Lease

# With one node, a client waits for this time, and then asks again. So it notices if its
# connection is dead.
ROUND_S = 20.0
# How long after the deadline of a wait its requests end, and its caller gets the error.
ANSWER_LATE_S, RETURN_LATE_S = 1.5, 1.8
# How long a cancelled caller waits for the revocation.
CANCELLED_S_MAX = 1.0
PAUSE_S_MAX = 0.5
# How long the caller waits for the first attempt to tie its lease.
TIE_S_MAX = 1.0
# How often a call that does not wait asks for a lock, if each answer comes too late to count.
TRIES_MAX = 3


@dataclass(frozen=True)
class HeldLock:
    """A lock that a client has, as the API reports it."""

    name: str
    key: str
    token: int
    lease: str


class Waiter:
    """One call of `lock`, `campaign` or `keep_lease`. If it fails in any way, its lease ends.

    `lead` and `once` give `stop`, which ends the wait. Their leases are tied by default. `note` gets
    each error of an outage that the wait outlasts, and None after an answer.
    """

    def __init__(
        self,
        keeper: Keeper,
        what: str | None,
        ttl: float,
        wait: float | None = None,
        *,
        stop: Signal | None = None,
        note: Callable[[Error | None], None] = lambda _: None,
    ) -> None:
        self._keeper = keeper
        self._exchange = keeper.exchange
        self._scope = keeper.process.scope(stop) if stop else keeper.process.scope()
        self._ties = bool(stop) if self._exchange.tied_leases is None else self._exchange.tied_leases
        self._note = note
        self._what = what
        self._ttl = ttl
        self._waits = wait is None or wait > 0
        self._deadline = math.inf if wait is None else now() + wait
        # A call that does not wait has the usual limits of its requests.
        self._until = self._deadline + ANSWER_LATE_S if self._waits else math.inf
        self._lease: Kept | None = None
        self._is_queued = self._has_held = False
        self._blockers: set[str] = set()

    async def keep(self) -> Kept:
        """A lease that is certain."""
        try:
            lease = await self._grant()
            try:
                await self._renew_if_slow(lease, self._scope)
            except Error as error:
                if not error.may_pass or now() >= lease.ends:
                    raise
            lease.hold()
            return lease
        except BaseException as why:
            await self._give_up(why)
            raise

    async def take(self, path: str, value: bytes) -> tuple[HeldLock, Kept]:
        """Waits until this client has the lock or leads."""
        try:
            try:
                await self._grant()
            except Error as error:
                # A wrong address must show at once, but a busy node is worth the wait.
                if not (self._waits and is_limit(error)):
                    raise
            return await self._wait(path, value)
        except BaseException as why:
            await self._give_up(why)
            raise

    async def _wait(self, path: str, value: bytes) -> tuple[HeldLock, Kept]:
        tries = failures = 0
        while True:
            tries += 1
            try:
                lease = self._lease or await self._grant()
                if held := await self._round(lease, path, value):
                    lease.hold_lock(held.key, held.token)
                    self._note(None)
                    return held, lease
                if not self._waits and tries >= TRIES_MAX:
                    raise Timeout(self._exchange.nodes.current, "half of the time to live")
                failures = 0
            except Error as error:
                if isinstance(error, Problem) and error.code == "lock_held":
                    self._is_queued, failures = True, 0
                    self._note(None)
                    self._report_blockers(error)
                    if now() >= self._deadline:
                        # An older node says so, but the caller gets this error after the place is gone.
                        error.detail = error.detail.partition(": this client keeps its place")[0]
                        raise
                    continue
                if isinstance(error, Problem) and error.code == "job_skipped" and self._has_held:
                    # The run within the cooldown was this client's own.
                    detail = f"the lock of {self._what} was lost before its work began"
                    raise Problem("about:blank", "Lock lost", 412, detail, "lock_lost") from None
                failures += 1
                if not self._may_go_on(error, tries, failures):
                    raise
                LOG.debug("the wait for %s goes on: %s", self._what, error)
                # The loss of one of several nodes is no outage.
                if failures >= min(self._exchange.nodes.count, 2):
                    self._note(error)
                rounds, within = divmod(failures, self._exchange.nodes.count)
                if not within:
                    await self._scope.sleep(min(pause(rounds), PAUSE_S_MAX, self._deadline - now()))

    def _may_go_on(self, error: Error, tries: int, failures: int) -> bool:
        if is_unknown(error):
            # If the lease had lapsed, an outage or a pause has ended it. Otherwise somebody meant to.
            has_time = now() < self._deadline if self._waits else tries < TRIES_MAX
            if not (self._lease and now() >= self._lease.ends and has_time):
                return False
            self._lease.give_up()
            self._lease, self._is_queued = None, False
            return True
        # One node with a wrong certificate must not end the wait.
        has_other = failures < self._exchange.nodes.count and worth_another(error, True)
        return (error.may_pass or has_other) and now() < self._deadline

    async def _round(self, lease: Kept, path: str, value: bytes) -> HeldLock | None:
        """Asks once. Returns None if the lock was granted, but too little of the lease is certain."""
        scope = self._scope.also(lease.lost)
        try:
            if not self._is_queued:
                await self._renew_if_slow(lease, scope)
            held = await self._exchange.ask(self._call(lease, path, value, scope), lambda body: body.json(HeldLock))
            self._has_held = True
            if lease.ends - now() > lease.ttl / 2:
                scope.check()
                return held
            # This process was paused before it read the answer, or no node has renewed the lease
            # for a while. So another client may have the lock by now.
            await lease.renew(scope, self._until)
            return None
        except Closed:
            self._scope.check()
            detail = f"the lease of the wait for {self._what} has ended: ask again to wait with a new one"
            raise Problem("about:blank", "Unknown lease", 404, detail, "unknown_lease") from None

    def _call(self, lease: Kept, path: str, value: bytes, scope: Scope) -> Call:
        round_s, spare_s = long_poll(self._exchange.nodes, ROUND_S, self._keeper.limit)
        # The first request does not wait. So it counts as short, and many calls for free locks
        # share a few connections.
        wait = max(min(round_s, self._deadline - now()), 0) if self._is_queued else 0
        timeout = min(round_s + spare_s, wait + self._keeper.limit) if self._waits else self._keeper.limit
        # The client may repeat this request, because the lease keeps its place in the queue.
        full = with_query(path, lease=lease.id, wait=duration(wait))
        return Call(
            "POST", full, timeout, True, value, waits=wait > 0, is_single=self._waits, until=self._until, scope=scope
        )

    async def _grant(self) -> Kept:
        async def keep(body: Body) -> Kept:
            lease = self._lease = Kept(self._keeper, await body.json(Lease), body.asked, self._what)
            self._keeper.add(lease)
            return lease

        timeout = self._keeper.try_s if self._waits else self._keeper.limit
        path = with_query("/v1/leases", ttl=duration(self._ttl))
        call = Call("POST", path, timeout, True, has_id=True, until=self._until, scope=self._scope)
        lease = await self._exchange.ask(call, keep)
        # Before the lease joins a queue, which a dead waiter would block, too.
        if self._ties:
            await self._scope.wait(self._keeper.ties.add(lease), min(now() + TIE_S_MAX, self._until))
        return lease

    async def _renew_if_slow(self, lease: Kept, scope: Scope) -> None:
        if lease.ends - now() < lease.ttl - lease.ttl / RENEWALS:
            await lease.renew(scope, self._until)

    def _report_blockers(self, problem: Problem) -> None:
        if not self._blockers.issuperset(problem.ids):
            self._blockers.update(problem.ids)
            self._keeper.process.warn("%s is blocked: %s", self._what, problem.detail)

    async def _give_up(self, why: BaseException) -> None:
        """Ends the lease, so that the next client does not have to wait for it."""
        if not self._lease or not self._lease.give_up():
            return
        # In the background, because a second cancellation must not stop it.
        revoked = self._lease.revoke_behind()
        # A coroutine that is being closed cannot wait.
        if not isinstance(why, GeneratorExit):
            until = self._deadline + RETURN_LATE_S if self._waits else math.inf
            if not isinstance(why, Error):
                until = min(until, now() + CANCELLED_S_MAX)
            with suppress(Closed):
                await Scope(self._keeper.process).wait(revoked, until)
