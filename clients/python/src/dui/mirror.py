"""Mirrors: live copies of consistent entries, or of the healthy instances of a service."""

from __future__ import annotations

import math
import os
import random
from collections.abc import Callable, ItemsView, Iterator, KeysView, Mapping, ValuesView
from contextlib import suppress
from typing import TYPE_CHECKING, Any, Generic, TypeVar

from .asking import Asking
from .calling import check_function
from .entries_feed import EntriesFeed
from .errors import Closed, Error, Timeout
from .feed import Feed
from .keeping import Keeping
from .nodes import pause
from .signals import Signal, now
from .snapshot import Snapshot
from .types import Instance
from .waiting import Blocking, finish

if TYPE_CHECKING:
    from typing_extensions import Self

__all__ = ["Mirror", "ServiceMirror"]

S = TypeVar("S")
# How long `wait_for` relies on the watch, before it asks for a probe.
WATCH_S = 0.1


class Mirroring(Keeping, Generic[S]):
    """What both mirrors share. It gives each process a feed of its own."""

    def __init__(self, api: Asking, make: Callable[[], Feed[S]], on_change: Callable[[S], object] | None) -> None:
        if on_change is not None:
            check_function(api._runtime, on_change)
        self._api = api
        self._make = make
        self._on_change = on_change
        self._closed = Signal()
        self._feed = make()

    @property
    def age(self) -> float:
        """How many seconds old the state may be. A few are normal: it is the time since the last proof."""
        feed = self._loaded()
        return now() - feed.current_at

    @property
    def error(self) -> Error | None:
        """Why the mirror is behind, or None. It keeps its last state, and tries again until it is closed."""
        feed = self._loaded()
        return Closed("the mirror is closed") if self._is_closed else feed.follower.error

    async def aclose(self) -> None:
        self._closed.set()
        self._feed.follower._closed.set()

    @property
    def _is_closed(self) -> bool:
        return self._closed.is_set or self._feed.scope.process.closed.is_set

    async def _open(self) -> Self:
        try:
            await self._feed.load()
            self._feed.start(self._on_change)
        except BaseException:
            await self.aclose()
            raise
        return self

    def _running(self) -> Feed[S]:
        """The feed of this process. It starts one after a fork, and after the end of an event loop."""
        old = self._feed
        if not (old.scope.process.is_inherited or old.ended.is_set) or self._is_closed:
            return old
        made = self._make()
        made.state, made.current_at = old.state, old.current_at
        feed = old.successor.setdefault(os.getpid(), made)
        if feed is made:
            self._feed = feed
            if self._closed.is_set:
                feed.follower._closed.set()
            # Without a loop, the next read tries again.
            with suppress(RuntimeError):
                feed.start(self._on_change)
        return feed

    def _loaded(self) -> Feed[S]:
        """As `_running`. A `Client` also waits for the first state of a new feed, for a limited time."""
        feed, timeout = self._running(), self._api._timeout
        if not feed.loaded.is_set and isinstance(self._api._runtime, Blocking):
            with suppress(Closed):
                if not finish(feed.scope.wait(feed.loaded, feed.began + timeout)) and not feed.follower.error:
                    feed.report(Timeout(self._api._exchange.nodes.current, f"{timeout:g} s"))
        return feed


class Mirror(Mirroring[Snapshot], Mapping[str, bytes]):
    """The values of a prefix by their whole keys. See `mirror`.

    Each read shows one whole revision, but two reads may show two. So take a `snapshot` for values
    that belong together, and for `dict()`.
    """

    def snapshot(self) -> Snapshot:
        """The present state, which never changes. It costs nothing."""
        return self._loaded().state

    @property
    def revision(self) -> int:
        """The revision of the present state. It falls only if a new cluster has replaced the old one."""
        return self.snapshot().revision

    def wait_for(self, revision: int, timeout: float | None = None) -> Any:
        """Waits until the mirror has reached a revision, such as that of your own write to any key.

        Returns True, or False if `timeout` seconds are over first. With an `AsyncClient`, await the
        result. It raises `Closed` if the mirror ends first.
        """
        return self._api._runtime.run(self._wait_for(revision, math.inf if timeout is None else now() + timeout))

    def __getitem__(self, key: str) -> bytes:
        return self.snapshot()[key]

    def __iter__(self) -> Iterator[str]:
        return iter(self.snapshot())

    def __len__(self) -> int:
        return len(self.snapshot())

    def keys(self) -> KeysView[str]:
        return self.snapshot().keys()

    def values(self) -> ValuesView[bytes]:
        return self.snapshot().values()

    def items(self) -> ItemsView[str, bytes]:
        return self.snapshot().items()

    async def _wait_for(self, revision: int, until: float) -> bool:
        feed, probes, probe_at = self._running(), 0, now() + WATCH_S
        assert isinstance(feed, EntriesFeed), "`mirror` makes only these"
        while True:
            moved = feed.moved
            if feed.state.revision >= revision:
                return True
            if now() >= until:
                return False
            if now() >= probe_at:
                feed.probe_now()
                probes += 1
                probe_at = now() + WATCH_S + pause(probes)
            await feed.scope.wait(moved, min(until, probe_at))


class ServiceMirror(Mirroring[tuple[Instance, ...]]):
    """The healthy instances of a service. See `mirror_service`."""

    @property
    def instances(self) -> tuple[Instance, ...]:
        """The healthy instances, as the node last reported them."""
        return self._loaded().state

    def pick(self) -> Instance | None:
        """A random instance, by weight. One with the weight 0 is picked only if all have it. None: there is none."""
        if not (instances := self.instances):
            return None
        weights = [instance.weight for instance in instances]
        return random.choices(instances, weights if any(weights) else None)[0]
