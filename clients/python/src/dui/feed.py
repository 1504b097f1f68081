"""Feed: keeps the state of a mirror current, in one process.

One thread or task follows the cluster. Another one calls the program back, so a callback that
blocks delays only the next callback.
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from typing import Any, Generic, TypeVar

from .asking import Asking
from .calling import call
from .errors import Closed, Error, Problem, Timeout, TooLarge
from .following import Following
from .process import Scope
from .reports import LOG
from .signals import Signal, now
from .types import Instance
from .updates import ServicesFollow
from .watch import Complete

S = TypeVar("S")
# The pauses after an error that does not pass by itself, and after the limit of size.
REFUSED_S, TOO_LARGE_S = 5.0, 30.0
# The pause while the node of a new mirror is starting.
STARTING_S = 0.05


class Feed(Generic[S]):
    """`state` is immutable, and was current at the time `current_at`. `follower.error` says why it is behind."""

    def __init__(self, api: Asking, follower: Following[Any], state: S) -> None:
        self.follower = follower
        self.state = state
        self.began = self.current_at = now()
        self.scope = api._exchange.process.scope(follower._closed)
        # The feed has its first state, and it has ended. Each new state sets and replaces `moved`.
        self.loaded, self.ended, self.moved = Signal(), Signal(), Signal()
        # The feed that replaces this one in a process. Of several threads, only one can set it.
        self.successor: dict[int, Feed[S]] = {}
        self._api = api
        # The number of states whose content was new.
        self._changes = 0

    def start(self, on_change: Callable[[S], object] | None) -> None:
        """Raises RuntimeError if there is no thread or no loop."""
        process = self.scope.process
        self.ended.listen(self.follower._closed.set)
        process.start(self._follow(), self.ended)
        if on_change:
            # Not through `process`, whose end would wait for a callback that blocks.
            process.runtime.start(self._call_back(on_change), Signal())

    async def load(self) -> None:
        """Gets the first state, and fails as any call does."""
        self.follower._retry = False
        limit = self._api._agreed_s_max * self._api._exchange.nodes.count
        while not self.loaded.is_set:
            # A node can accept a watch, and end it again and again.
            if self.began + limit < now() < self.follower._due:
                raise Timeout(self._api._exchange.nodes.current, f"{limit:g} s")
            await self.scope.sleep(self.follower._due - now())
            try:
                await self.follower._step(self.scope)
            except Problem as problem:
                # A node refuses lookups in its first second, and a service often starts together with its node.
                if problem.code != "not_ready" or now() > self.began + self._api._timeout:
                    raise
                await self.scope.sleep(STARTING_S)
            while self.follower._ready:
                await self._take(self.follower._ready.popleft())
        self.follower._retry, self._changes = True, 0

    def report(self, error: Error) -> None:
        is_new, self.follower.error = not self.follower.error, error
        if is_new:
            self.scope.process.warn("the mirror of %s is behind, and tries again: %s", self.follower._what, error)

    async def _take(self, item: Any) -> None:
        raise NotImplementedError

    def _publish(self, state: S, is_change: bool) -> None:
        self.state = state
        self._changes += is_change
        moved, self.moved = self.moved, Signal()
        moved.set()

    async def _follow(self) -> None:
        with suppress(Closed, StopAsyncIteration):
            while True:
                try:
                    await self._take(await self.follower._next())
                except Error as error:
                    self.scope.check()
                    self.report(error)
                    await self.scope.sleep(TOO_LARGE_S if isinstance(error, TooLarge) else REFUSED_S)

    async def _call_back(self, on_change: Callable[[S], object]) -> None:
        told = 0
        with suppress(Closed):
            while True:
                self.scope.check()
                moved = self.moved
                if told == self._changes:
                    await self.scope.wait(moved)
                    continue
                told = self._changes
                try:
                    await call(self.scope.process.runtime, on_change, self.state, may_abandon=True)
                except Exception:
                    LOG.exception("the callback of the mirror of %s has failed", self.follower._what)


class Answers(ServicesFollow):
    """Has an item for each answer of the node, also if nothing has changed."""

    async def _step(self, scope: Scope) -> None:
        await super()._step(scope)
        self._ready.clear()
        self._ready.append(Complete())


class InstancesFeed(Feed[tuple[Instance, ...]]):
    def __init__(self, api: Asking, name: str, tag: str | None) -> None:
        self._answers = Answers(api, name, tag, healthy=True, retry=True)
        super().__init__(api, self._answers, ())

    async def _take(self, item: object) -> None:
        instances = tuple(self._answers._known.values())
        self._publish(instances, instances != self.state)
        self.current_at = now()
        self.loaded.set()
