"""Waiter: gets a lease, and waits with it for a lock or a leadership."""

from __future__ import annotations

import math
from collections.abc import Callable
from contextlib import suppress
from dataclasses import replace

from .entering import Entered, HeldLock, undo
from .errors import Closed, Error, NotUnderstood, Problem, Timeout
from .exchange import REQUEST_ID, Body, Call
from .keeper import Keeper
from .lease import RENEWALS, Kept, is_limit, is_unknown
from .nodes import long_poll, may_be_done, pause, worth_another
from .paths import duration, with_query
from .process import Scope
from .reports import LOG
from .signals import Signal, now
from .types import Lease

# With one node, a client waits for this time, and then asks again. So it notices if its
# connection is dead.
ROUND_S = 20.0
# With several nodes the rounds are shorter, but all waits together ask only this often. More would
# leave the process no time for its renewals.
ROUNDS_PER_S_MAX = 250
# How long after the deadline of a wait its requests end, and its caller gets the error.
ANSWER_LATE_S, RETURN_LATE_S = 1.5, 1.8
# How long a cancelled caller waits for the revocation.
CANCELLED_S_MAX = 1.0
PAUSE_S_MAX = 0.5
# How long the caller waits for the first attempt to tie its lease.
TIE_S_MAX = 1.0
# How often a call that does not wait asks for a lock, if each answer comes too late to count.
TRIES_MAX = 3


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
        # The lock that came with the lease, and the end of the undoing if that answer was lost.
        self._entered: HeldLock | None = None
        self._undone: Signal | None = None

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

    async def take(self, path: str, value: bytes, entrance: str | None = None) -> tuple[HeldLock, Kept]:
        """Waits until this client has the lock or leads. The path `entrance` also creates the lease."""
        try:
            self._keeper.waiters.add(self)
            try:
                # A tie must come before the place.
                await (self._enter(entrance, value) if entrance and not self._ties else self._grant())
            except Error as error:
                # A wrong address must show at once, but a busy node is worth the wait.
                if not (self._waits and is_limit(error)):
                    raise
            return await self._wait(path, value)
        except BaseException as why:
            await self._give_up(why)
            raise
        finally:
            self._keeper.waiters.discard(self)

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
            held, self._entered = self._entered, None
            if not held:
                if not self._is_queued:
                    await self._renew_if_slow(lease, scope)
                held = await self._exchange.ask(self._call(lease, path, value, scope), lambda it: it.json(HeldLock))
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
        if self._is_queued:
            round_s = max(round_s, min(len(self._keeper.waiters) / ROUNDS_PER_S_MAX, ROUND_S))
        # The first request does not wait. So it counts as short, and many calls for free locks
        # share a few connections.
        wait = max(min(round_s, self._deadline - now()), 0) if self._is_queued else 0
        timeout = min(round_s + spare_s, wait + self._keeper.limit) if self._waits else self._keeper.limit
        # The client may repeat this request, because the lease keeps its place in the queue.
        full = with_query(path, lease=lease.id, wait=duration(wait))
        return Call(
            "POST", full, timeout, True, value, waits=wait > 0, is_single=self._waits, until=self._until, scope=scope
        )

    def _grant_call(self, path: str = "/v1/leases") -> Call:
        timeout = self._keeper.try_s if self._waits else self._keeper.limit
        path = with_query(path, ttl=duration(self._ttl))
        return Call("POST", path, timeout, True, has_id=True, until=self._until, scope=self._scope)

    def _keep(self, granted: Lease, asked: float) -> Kept:
        lease = self._lease = Kept(self._keeper, granted, asked, self._what)
        self._keeper.add(lease)
        return lease

    async def _receive_lease(self, body: Body) -> Kept:
        return self._keep(await body.json(Lease), body.asked)

    async def _enter(self, entrance: str, value: bytes) -> None:
        """Gets a lease, and its lock if that is free."""

        async def receive(body: Body) -> None:
            entered = await body.json(Entered)
            self._keep(entered.lease, body.asked)
            self._entered = entered.lock

        self._scope.check()
        process, request_id, is_unsure = self._keeper.process, self._exchange.request_ids.take(), False
        grant = replace(self._grant_call(), headers={REQUEST_ID: str(request_id)})
        # The end of the client waits for the undoing.
        with process.busy():
            try:
                try:
                    await self._exchange.ask(replace(grant, path=self._grant_call(entrance).path, body=value), receive)
                except (NotUnderstood, Problem) as error:
                    if isinstance(error, Problem) and error.code != "unknown_path":
                        raise
                    # An older node. An earlier try at another one may have the lock, so the id stays the same.
                    is_unsure = True
                    await self._exchange.ask(grant, self._receive_lease)
            except BaseException as why:
                is_unsure = is_unsure or not isinstance(why, Error) or isinstance(why, Closed) or may_be_done(why)
                if is_unsure and not self._lease and not process.is_inherited:
                    self._undone = undo(self._keeper, grant, request_id, self._ttl)
                raise
            finally:
                if not self._undone and not process.is_inherited:
                    self._exchange.request_ids.give_back(request_id)

    async def _grant(self) -> Kept:
        lease = await self._exchange.ask(self._grant_call(), self._receive_lease)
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
        if self._lease and self._lease.give_up():
            # In the background, because a second cancellation must not stop it.
            revoked = self._lease.revoke_behind()
        elif self._undone and not isinstance(why, Error):
            revoked = self._undone
        else:
            return
        # A coroutine that is being closed cannot wait.
        if not isinstance(why, GeneratorExit):
            until = self._deadline + RETURN_LATE_S if self._waits else math.inf
            if not isinstance(why, Error):
                until = min(until, now() + CANCELLED_S_MAX)
            with suppress(Closed):
                await Scope(self._keeper.process).wait(revoked, until)
