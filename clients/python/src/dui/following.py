"""Following: what all streams share that go on at another node."""

from __future__ import annotations

from collections import deque
from typing import TypeVar

from .errors import Closed, Error
from .exchange import Exchange
from .nodes import pause, worth_another
from .process import Scope
from .reports import LOG
from .signals import Signal, now
from .waiting import Stream

T = TypeVar("T")


class Following(Stream[T]):
    """Takes steps until an item is ready, and waits after a step that has failed.

    Any thread or task can close it, or its client. Then the loop that reads it ends without an error.

    With `retry`, it raises only errors that cannot pass. `error` has the latest of the others for
    as long as the follower is behind, and is None while a node serves it.
    """

    def __init__(self, exchange: Exchange, what: str, retry: bool) -> None:
        self.error: Error | None = None
        self._exchange = exchange
        self._what = what
        self._retry = retry
        self._closed = Signal()
        self._ready: deque[T] = deque()
        # The steps without progress, and those without an answer.
        self._failures = self._errors = 0
        self._due = 0.0

    async def _next(self) -> T:
        scope = self._exchange.process.scope(self._closed)
        while True:
            try:
                scope.check()
                if self._ready:
                    return self._ready.popleft()
                await scope.sleep(self._due - now())
                await self._step(scope)
            except Closed:
                raise StopAsyncIteration from None
            except Error as error:
                self._back_off()
                if not self._goes_on_after(error):
                    raise

    async def _step(self, scope: Scope) -> None:
        raise NotImplementedError

    def _goes_on_after(self, error: Error) -> bool:
        self._errors += 1
        count = self._exchange.nodes.count
        if not self._retry or not (error.may_pass or self._errors < count and worth_another(error, True)):
            return False
        # The loss of one of several nodes is no outage.
        if self._errors >= min(count, 2):
            is_new, self.error = not self.error, error
            if is_new:
                self._exchange.process.warn("the follower of %s is behind, and tries again: %s", self._what, error)
        LOG.debug("the follower of %s tries again: %s", self._what, error)
        return True

    def _back_off(self) -> None:
        self._failures += 1
        # With `retry`, a step asks only one node.
        rounds, within = divmod(self._failures, self._exchange.nodes.count if self._retry else 1)
        self._due = now() + pause(1 if within else rounds)

    def _served(self) -> None:
        if self.error:
            LOG.info("the follower of %s is served again", self._what)
        self.error, self._errors = None, 0

    async def aclose(self) -> None:
        self._closed.set()
