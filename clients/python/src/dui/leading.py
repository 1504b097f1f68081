"""Leading: campaigns, runs the work while this client leads, and stands again."""

from __future__ import annotations

import random
from collections.abc import Callable
from contextlib import suppress

from .asking import Asking
from .calling import to_its_end
from .errors import Closed, Error, NotUnderstood, Problem
from .keeper import Keeper
from .lease import is_unknown
from .lock import Leadership
from .nodes import pause
from .paths import escape
from .reports import LOG
from .signals import Signal, now
from .waiter import Waiter
from .work import Stop, run

# The pauses after work that has returned, and after work that has failed. Half of the second is random.
RETURNED_S = 0.1
FAILED_S, FAILED_S_MAX = 0.5, 30.0
# After a run of this length, earlier failures no longer count.
STEADY_S = 60.0


class Leading:
    """One call of `lead`."""

    def __init__(self, api: Asking, keeper: Keeper, name: str, value: bytes, ttl: float, stop: Stop) -> None:
        self._api = api
        self._keeper = keeper
        self._path = f"/v1/elections/{escape(name)}/campaign"
        self._what = f"the leadership of {name!r}"
        self._value = value
        self._ttl = ttl
        self._stop = stop
        self._failures = 0
        self._is_in_outage = False

    async def lead(self, work: Callable[[Leadership], object]) -> None:
        with suppress(Closed), self._stop.watched():
            while not self._stop.is_asked:
                seconds = await self._serve(work, await self._campaign())
                await self._stop.scope.sleep(seconds)

    async def _campaign(self) -> Leadership:
        errors = 0
        while True:
            waiter = Waiter(self._keeper, self._what, self._ttl, stop=self._stop.signal, note=self._note)
            try:
                return Leadership(self._api, *await waiter.take(self._path, self._value))
            except Error as error:
                if not is_outage(error):
                    raise
                self._note(error)
            errors += 1
            await self._stop.scope.sleep(pause(errors))

    async def _serve(self, work: Callable[[Leadership], object], leadership: Leadership) -> float:
        """Runs the work, and releases. Returns the pause before the next campaign."""
        began, failure = now(), None
        try:
            if not self._stop.is_asked:
                await run(work, leadership, self._stop)
        except Exception as error:
            if self._keeper.process.is_inherited:
                # The work has forked, and this is the child's own error.
                raise
            if self._stop.is_asked or leadership.is_ending:
                LOG.debug("the work under %s has stopped with an error: %r", self._what, error)
            else:
                failure = error
        except GeneratorExit:
            # A coroutine that is being closed cannot wait for its work, so the time to live decides.
            leadership._kept.give_up()
            raise
        except BaseException:
            await self._leave(leadership)
            raise
        await self._leave(leadership)
        if failure is None or now() - began > STEADY_S:
            self._failures = 0
        if failure is None:
            return RETURNED_S
        seconds = min(FAILED_S * 2.0 ** min(self._failures, 16), FAILED_S_MAX) * random.uniform(0.5, 1)
        self._failures += 1
        text = "the work under %s has failed, and this client stands again in %.1f s: %r"
        LOG.warning(text, self._what, seconds, failure, exc_info=failure)
        return seconds

    async def _leave(self, leadership: Leadership) -> None:
        """A cancellation waits for the release, because the program may end after it."""
        await to_its_end(self._api._runtime, leadership._leave(), Signal(), lambda: None)

    def _note(self, error: Error | None) -> None:
        if error and not self._is_in_outage:
            self._keeper.process.warn("the campaign for %s is interrupted, and tries again: %s", self._what, error)
        self._is_in_outage = error is not None


def is_outage(error: Error) -> bool:
    """A full store gets room again. While its node is down, a proxy answers in words of its own."""
    is_full = isinstance(error, Problem) and error.code == "entries_full"
    return error.may_pass or is_unknown(error) or is_full or isinstance(error, NotUnderstood)
