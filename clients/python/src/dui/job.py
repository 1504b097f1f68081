"""Job: runs a function on one of several replicas, at most once in a cooldown.

The node has the rule, and keeps the record. The client waits for the beginning of a run as for a
lock, and reports its end.
"""

from __future__ import annotations

import socket
from collections.abc import Callable
from contextlib import suppress
from functools import partial

from .asking import Asking
from .calling import to_its_end
from .errors import Closed, Error, Problem
from .exchange import Body, Call
from .keeper import Keeper
from .lock import Lock
from .nodes import pause
from .paths import duration, escape, with_query
from .signals import Signal, now
from .waiter import Waiter
from .work import Stop, identity, run

# How long the client tries to record the end of a run, and the time for one attempt if there are other nodes.
RECORD_S_MAX, ATTEMPT_S_MAX = 5.0, 2.0


class Job:
    """One call of `once`."""

    def __init__(self, api: Asking, keeper: Keeper, name: str, cooldown: float, stop: Stop) -> None:
        self._api = api
        self._keeper = keeper
        self._what = f"the job {name!r}"
        self._stop = stop
        path = partial(with_query, cooldown=duration(cooldown) if cooldown else "0s", host=socket.gethostname())
        self._begin_path = path(f"/v1/jobs/{escape(name)}/begin")
        self._end_path = path(f"/v1/jobs/{escape(name)}/end")

    async def once(self, work: Callable[[Lock], object], ttl: float, wait: float | None) -> bool:
        with self._stop.watched():
            if not (lock := await self._begin(ttl, wait)):
                return False
            began, failure = now(), None
            try:
                await run(work, lock, self._stop)
            except GeneratorExit:
                # A coroutine that is being closed cannot wait for its work, so the time to live decides.
                lock._kept.give_up()
                raise
            except BaseException as why:
                failure = why
        is_lost, has_failed = lock._kept.is_in_danger, failure is not None or self._stop.is_asked
        path = with_query(self._end_path, token=lock.token, exit_code=int(has_failed), duration=duration(now() - began))
        await to_its_end(self._api._runtime, self._end(lock, None if is_lost else path), Signal(), lambda: None)
        if is_lost and (failure is None or isinstance(failure, Exception)):
            detail = f"{self._what} has run, but its lock was ending or lost before the work returned"
            raise Problem("about:blank", "Lock lost", 412, detail, "lock_lost") from failure
        if has_failed:
            raise failure or Closed(f"{self._what} was stopped before its end")
        return True

    async def _begin(self, ttl: float, wait: float | None) -> Lock | None:
        try:
            waiter = Waiter(self._keeper, self._what, ttl, wait, stop=self._stop.signal)
            return Lock(self._api, *await waiter.take(self._begin_path, identity().encode()))
        except Closed:
            if not self._stop.is_asked:
                raise
            raise Closed(f"{self._what} was stopped before its work began") from None
        except Problem as problem:
            if problem.code == "unknown_path":
                problem.detail = f"the node at {self._keeper.exchange.nodes.current} is too old for `once`: upgrade it"
            if problem.code != "job_skipped":
                raise
        return None

    async def _end(self, lock: Lock, path: str | None) -> None:
        try:
            if path:
                with suppress(Closed):
                    await self._record(path)
        finally:
            await lock._leave()

    async def _record(self, path: str) -> None:
        exchange, process, failures = self._keeper.exchange, self._keeper.process, 0
        timeout = ATTEMPT_S_MAX if exchange.nodes.count > 1 else RECORD_S_MAX
        call = Call("POST", path, timeout, True, until=now() + RECORD_S_MAX)
        while True:
            try:
                await exchange.ask(call, Body.whole)
                return
            except Error as error:
                failures += 1
                seconds = pause(failures)
                if not error.may_pass or now() + seconds >= call.until:
                    return process.warn("the end of %s was not recorded: %s", self._what, error)
            await process.scope().sleep(seconds)
