"""Watch: the events of a node. Another node continues when this one is gone.

The server sends a comment every 15 s. If three comments are missing, the server is gone. Then
the watch fails, so the caller does not wait for ever.
"""

from __future__ import annotations

import json
from collections import deque
from collections.abc import Iterator
from dataclasses import dataclass, replace
from typing import Literal, Optional, TypeVar, Union

from .errors import Broken, Closed, Error, NotUnderstood
from .exchange import Body, Call, Exchange
from .following import Following
from .process import Scope
from .reading import read
from .signals import Signal
from .sse import Message, Parser
from .types import ConsistentEntry, Entry, Leader, Member, MemberList, UserEvent, View
from .waiting import Stream

__all__ = [
    "Compacted", "Complete", "ConsistentChanged", "Follow", "LeaderChanged", "Leaving", "MemberAlive",
    "MemberFailed", "MemberForgotten", "MemberLeft", "MemberSuspect", "Progress", "Reset", "SharedChanged",
    "ViewChanged", "Watch", "Watched", "WatchEvent",
]  # fmt: skip

T = TypeVar("T")
SILENCE_S_MAX = 50.0
# A client that has other nodes asks for a comment every 2 s. A node that agrees sends the header back.
PULSE = "dui-pulse"
PULSE_SILENCE_S_MAX = 6.0


@dataclass(frozen=True)
class Reset(MemberList):
    """The present members. Forget all earlier state, including entries.

    The present entries follow one by one. This event comes first if you watch members, the
    leader or entries. It comes again whenever the stream has a gap.
    """


@dataclass(frozen=True)
class MemberAlive(Member):
    """A member has appeared, has come back, or has refuted a suspicion."""


@dataclass(frozen=True)
class MemberSuspect(Member):
    """A member is suspected."""


@dataclass(frozen=True)
class MemberFailed(Member):
    """A member is gone, as others have observed."""


@dataclass(frozen=True)
class MemberLeft(Member):
    """A member has left by choice."""


@dataclass(frozen=True)
class MemberForgotten(Member):
    """A member is no longer listed. `reason` is `operator`, `superseded` or `reaped`."""

    reason: str


@dataclass(frozen=True)
class LeaderChanged(Leader):
    """There is another leader, or there is none now. After a reset: the present leader."""


@dataclass(frozen=True)
class ViewChanged(View):
    """The managers have agreed on another view of the members."""


@dataclass(frozen=True)
class SharedChanged:
    """A shared entry has changed.

    Between a reset and `Complete`, this is an entry that already existed. An older state never
    follows a newer one.
    """

    change: Literal["put", "deleted", "expired"]
    entry: Entry


@dataclass(frozen=True)
class ConsistentChanged:
    """A consistent entry has changed. Each change comes once, in the order of the revisions."""

    change: Literal["put", "deleted"]
    entry: ConsistentEntry


@dataclass(frozen=True)
class Progress:
    """The stream has sent all changes of consistent entries up to this revision.

    This event comes at the beginning, and then from time to time.
    """

    revision: int


@dataclass(frozen=True)
class Compacted:
    """Some changes of consistent entries before this revision are missing.

    Nodes have dropped them. Read the entries again.
    """

    revision: int


@dataclass(frozen=True)
class Complete:
    """The stream has sent all entries that existed at the last reset, or a follower the whole state."""


@dataclass(frozen=True)
class Leaving:
    """The watched node is leaving. This is the last event."""


WatchEvent = Union[
    Reset, MemberAlive, MemberSuspect, MemberFailed, MemberLeft, MemberForgotten, LeaderChanged, ViewChanged,
    UserEvent, SharedChanged, ConsistentChanged, Progress, Compacted, Complete, Leaving,
]  # fmt: skip
KINDS: dict[str, type[WatchEvent]] = {
    "reset": Reset,
    "member_alive": MemberAlive,
    "member_suspect": MemberSuspect,
    "member_failed": MemberFailed,
    "member_left": MemberLeft,
    "member_forgotten": MemberForgotten,
    "leader_changed": LeaderChanged,
    "view_changed": ViewChanged,
    "user_event": UserEvent,
    "shared_changed": SharedChanged,
    "consistent_changed": ConsistentChanged,
    "progress": Progress,
    "compacted": Compacted,
    "complete": Complete,
    "leaving": Leaving,
}


@dataclass(frozen=True)
class Watched:
    """An event of a watch.

    A later watch can continue after this event with its `id`. The `id` is None if the stream
    had none yet.
    """

    id: Optional[str]
    event: WatchEvent


class Watch(Stream[Watched]):
    """The events of one node, in their order.

    The watch ends after `Leaving`, after an error, and when a wait for the next event is
    cancelled. It ends without an error when any thread or task closes it, or its client.
    """

    def __init__(self, body: Body, scope: Scope, closed: Signal) -> None:
        self.address = body.address
        self._body = body
        self._scope = scope
        self._closed = closed
        self._parser = Parser()
        self._ready: deque[Watched] = deque()
        body.wait_for_each(silence_s_max(body))

    async def _next(self) -> Watched:
        try:
            self._scope.check()
            while not self._ready:
                chunk = await self._body.next()
                if not chunk:
                    self._scope.check()
                    raise Broken(self.address, "the stream ended without a goodbye")
                self._ready.extend(self._events(chunk))
        except BaseException as why:
            self._closed.set()
            self._body.close()
            if isinstance(why, Closed):
                raise StopAsyncIteration from None
            raise
        watched = self._ready.popleft()
        if isinstance(watched.event, Leaving):
            self._closed.set()
        return watched

    def _events(self, chunk: bytes) -> Iterator[Watched]:
        try:
            for message in self._parser.push(chunk):
                # Skip other kinds of events, because a newer node may have more.
                if message.event in KINDS:
                    yield Watched(message.id, self._event(message))
        except ValueError as why:
            raise Broken(self.address, str(why)) from why

    def _event(self, message: Message) -> WatchEvent:
        try:
            return read(KINDS[message.event], json.loads(message.data))
        except (TypeError, ValueError) as why:
            raise NotUnderstood(self.address, f"event {message.event}: {why}") from why

    async def aclose(self) -> None:
        self._closed.set()


def silence_s_max(body: Body) -> float:
    """After which silence of this stream its node counts as gone."""
    return PULSE_SILENCE_S_MAX if PULSE in body.headers else SILENCE_S_MAX


async def watch(exchange: Exchange, call: Call, last_event_id: Optional[str]) -> Watch:
    """Begins a watch.

    `last_event_id` is the id of an earlier event. The watch begins with the next event after
    that one, if the same process still has all later events.
    """
    headers = {} if last_event_id is None else {"last-event-id": last_event_id}
    # A follower that retries has to notice an outage soon, because it reports that it is behind.
    if exchange.nodes.count > 1 or call.is_single:
        headers[PULSE] = "true"
    closed = Signal()
    scope = (call.scope or exchange.process.scope()).also(closed)

    async def begun(body: Body) -> Watch:
        return Watch(body, scope, closed)

    return await exchange.ask(replace(call, headers=headers, scope=scope), begun)


class Resuming(Following[T]):
    """A follower that reads one watch after another, each from the last event of the one before."""

    def __init__(self, exchange: Exchange, call: Call, what: str, retry: bool) -> None:
        super().__init__(exchange, what, retry)
        self._call = call
        self._watch: Optional[Watch] = None
        self._last_id: Optional[str] = None

    async def _watched(self, scope: Scope) -> Optional[Watched]:
        """The next event. None if the watch has ended."""
        if not self._watch:
            call = replace(self._call, scope=scope, is_single=self._retry)
            self._watch = await watch(self._exchange, call, self._last_id)
            self._opened()
        try:
            watched = await self._watch._next()
        except (Error, StopAsyncIteration):
            scope.check()
            self._exchange.nodes.turn_from(self._watch.address)
            self._watch = None
            self._back_off()
            return None
        if not isinstance(watched.event, Leaving):
            self._last_id = watched.id
        return watched

    def _opened(self) -> None:
        self._served()


class Follow(Resuming[Watched]):
    """The events of one node after another. This stream never ends by itself.

    The events of each node come in order. An error means that the client could not watch any
    node. The next item tries again, after a wait that grows each time. So a second `for`
    continues at the same place.
    """

    async def _step(self, scope: Scope) -> None:
        if watched := await self._watched(scope):
            self._failures = 0
            self._ready.append(watched)
