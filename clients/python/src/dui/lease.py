"""Lease: for how long a lease that the client keeps is certain, and how the client ends it.

After a renewal, a lease exists at least for its time to live, which begins when the renewal is
sent. Each question about the state reads the clock first. So a process that was paused learns of
its loss before its keeper has run.
"""

from __future__ import annotations

import json
import math
from contextlib import suppress
from dataclasses import replace
from typing import TYPE_CHECKING

from .errors import Closed, Error, Problem
from .exchange import Body, Call
from .nodes import may_be_done, pause, worth_another
from .paths import escape
from .process import Scope
from .reports import LOG
from .signals import Signal, now
from .types import Lease
from .usher import Rank, ranked

if TYPE_CHECKING:
    from .keeper import Keeper

# Divisors of the time to live: for the interval between renewals, and for the notice before a loss.
RENEWALS, NOTICE = 4, 3
# The least time for a release, and the time for one attempt if there are other nodes.
RELEASE_S_MIN = 2.0
ATTEMPT_S_MAX = 3.0
GONE = {"unknown_lease": "its lease has ended", "lock_lost": "its key was deleted, or its lease has ended"}


class Kept:
    """A lease that the keeper renews.

    Until `hold`, nothing relies on the lease. So it is still renewed after its time is over, and
    only a node's word ends it.
    """

    def __init__(self, keeper: Keeper, lease: Lease, asked: float, what: str | None) -> None:
        self.id = lease.id
        self.ttl = lease.ttl_ms / 1_000
        self.path = f"/v1/leases/{escape(lease.id)}"
        # Its name in reports.
        self.what = what or f"the lease {lease.id}"
        # Its item in the body of a renewal or a watch.
        self.json = json.dumps({"id": lease.id})
        self.is_held = self.is_tied = False
        # The program was warned that the lease has no tie.
        self.untied = Signal()
        self.ends = asked + self.ttl
        self.ending, self.lost = Signal(), Signal()
        # The state of its renewal: when to send one, and which round of the keeper has it.
        self.due = asked + self.ttl / RENEWALS
        self.round: object = None
        self.unanswered_at: str | None = None
        self.failures = 0
        self.error: Error | str | None = None
        self._keeper = keeper
        self._process = keeper.process
        self._given_up = Signal()
        # The end of the revocation that `give_up` has asked for, and whether the lease is known to be gone.
        self._tried, self._is_revoked = Signal(), False
        self._is_reported = self._is_asked_to_stop = False

    @property
    def is_certain(self) -> bool:
        return not self._has(self.lost)

    @property
    def is_ending(self) -> bool:
        return self._has(self.ending)

    @property
    def is_in_danger(self) -> bool:
        """Whether it is ending for another reason than `ask_to_stop`."""
        if self._is_asked_to_stop:
            return not self.is_certain or now() >= self.ends - self.ttl / NOTICE
        return self.is_ending

    @property
    def next_signal(self) -> float:
        """When the next signal comes if no renewal succeeds."""
        if not self.is_held:
            return math.inf
        return self.ends if self.ending.is_set else self.ends - self.ttl / NOTICE

    async def wait(self, signal: Signal, timeout: float | None) -> bool:
        """Waits for `ending` or `lost`. Returns False if the timeout is over first."""
        until = math.inf if timeout is None else now() + timeout
        while not self._has(signal):
            if now() >= until:
                return False
            with ranked(Rank.FIRST):
                await self._process.runtime.wait([signal], min(until, self.next_signal))
        return True

    def hold(self) -> None:
        """From now on, the program relies on the lease."""
        self.is_held = True

    def hold_lock(self, key: str, token: int) -> None:
        self.json = json.dumps({"id": self.id, "key": key, "token": token})
        self.hold()
        self._keeper.watch(self)

    def ask_to_stop(self) -> None:
        """Gives the signal `ending`, and goes on with the renewals."""
        if not self.is_ending:
            self._is_asked_to_stop = True
            self.ending.set()

    def read_clock(self) -> None:
        if now() < self.next_signal:
            return
        why = f"the last error: {self.error}" if self.error else "no node has answered, or this process was paused"
        if now() >= self.ends:
            self.lose(f"it was not renewed within {self.ttl:g} s ({why})")
        elif self.ending.set():
            self._process.warn_behind("%s is ending, because renewals fail (%s)", self.what, why)

    def renewed(self, asked: float) -> None:
        self.read_clock()
        self.ends = max(self.ends, asked + self.ttl)
        self.due = self.ends - self.ttl + self.ttl / RENEWALS
        self.round = self.unanswered_at = self.error = None
        self.failures = 0

    def lose(self, why: str) -> None:
        if self._stop() and self.is_held:
            self._report_loss(why)

    async def renew(self, scope: Scope, until: float = math.inf) -> None:
        """Renews the lease now, beside the keeper."""

        async def note(body: Body) -> None:
            await body.json(Lease)
            self.renewed(body.asked)

        await self._keeper.exchange.ask(
            Call("PUT", self.path, self._keeper.try_s, True, is_urgent=True, until=until, scope=scope), note
        )

    def give_up(self) -> bool:
        """Sets both signals, and ends the renewals. Returns whether the caller has to revoke the lease."""
        if self._process.is_inherited:
            return False
        self.read_clock()
        is_first = self._given_up.set()
        self._stop()
        return is_first

    async def release(self) -> None:
        """Gives the lease up, and revokes it. If the caller is cancelled, that goes on in the background."""
        with self._process.busy():
            if not self.give_up():
                if self._process.is_inherited:
                    return
                # The program may end when this returns, so wait for the thread that is at it.
                await Scope(self._process).wait(self._tried, now() + self._keeper.limit)
                if self._is_revoked or self._process.closed.is_set:
                    return
            await self.revoke()

    async def revoke(self, until: float = math.inf) -> None:
        try:
            await self._revoke(until)
        except Error:
            self._tried.set()
            raise
        except BaseException:
            self.revoke_behind()
            raise
        self._tried.set()

    def revoke_behind(self) -> Signal:
        """Revokes the lease in the background. Returns the signal of the end."""

        async def quietly() -> None:
            with suppress(Error):
                await self._revoke(math.inf)

        done = Signal()
        done.listen(self._tried.set)
        # Without a thread or a loop, the lease ends by itself.
        with suppress(RuntimeError):
            self._process.start(quietly(), done)
        return done

    async def _revoke(self, until: float) -> None:
        until, errors = min(until, now() + max(self.ends - now(), RELEASE_S_MIN)), list[Error]()
        try:
            await insist(self._keeper, Call("DELETE", self.path, 0, True, has_id=True, until=until), errors)
            self._is_revoked = True
        except Closed:
            raise
        except Error as error:
            if not is_unknown(error):
                self._process.warn("%s was not released, and ends within %g s: %s", self.what, self.ttl, error)
                raise
            self._is_revoked = True
            if any(map(may_be_done, errors)):
                return
            if self.is_held and not self._is_reported:
                self._report_loss("its lease had ended before its release")
            raise

    def _has(self, signal: Signal) -> bool:
        if self._process.is_inherited:
            return True
        self.read_clock()
        return signal.is_set

    def _stop(self) -> bool:
        self.ending.set()
        is_first = self.lost.set()
        self._keeper.remove(self)
        return is_first

    def _report_loss(self, why: str) -> None:
        self._is_reported = True
        self._process.warn_behind("%s is lost: %s", self.what, why)


async def insist(keeper: Keeper, call: Call, errors: list[Error]) -> bytes:
    """Repeats a request of a release after errors that may pass, and adds these to `errors`."""
    until, count = min(call.until, now() + keeper.limit), keeper.exchange.nodes.count
    # The end of the client does not interrupt this.
    scope = Scope(keeper.process)
    timeout = min(ATTEMPT_S_MAX, (until - now()) / 2) if count > 1 else keeper.limit
    call = replace(call, timeout=timeout, is_urgent=True, is_single=True, until=until, scope=scope)
    while True:
        try:
            return await keeper.exchange.ask(call, Body.whole)
        except Error as error:
            rounds, within = divmod(len(errors) + 1, count)
            seconds = 0 if within else min(pause(rounds), RELEASE_S_MIN / 4)
            if not (error.may_pass or within and worth_another(error, True)) or now() + seconds >= until:
                raise
            errors.append(error)
            LOG.debug("trying a release again: %s", error)
        await scope.sleep(seconds)


def is_limit(error: Error) -> bool:
    return isinstance(error, Problem) and error.code in ("too_many_requests", "overloaded")


def is_unknown(error: Error) -> bool:
    return isinstance(error, Problem) and error.code == "unknown_lease"
