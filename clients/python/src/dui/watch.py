"""Watch: the events of a node. Another node continues when this one is gone.

The server sends a comment every 15 s. If three comments are missing, the server is gone. Then
the watch fails, so the caller does not wait for ever.
"""

from __future__ import annotations

import json
from collections import deque
from collections.abc import Iterator
from dataclasses import dataclass, replace
from typing import Literal, Optional, Union

from .errors import Broken, Error, NotUnderstood
from .exchange import Body, Call, Exchange
from .nodes import pause
from .reading import read
from .sse import Message, Parser
from .types import ConsistentEntry, Entry, Leader, Member, MemberList, UserEvent, View
from .waiting import Stream

__all__ = [
    "Compacted", "Complete", "ConsistentChanged", "Follow", "LeaderChanged", "Leaving", "MemberAlive",
    "MemberFailed", "MemberForgotten", "MemberLeft", "MemberSuspect", "Progress", "Reset", "SharedChanged",
    "ViewChanged", "Watch", "Watched", "WatchEvent",
]  # fmt: skip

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
    cancelled.
    """

    def __init__(self, body: Body) -> None:
        self.address = body.address
        self._body = body
        self._parser = Parser()
        self._ready: deque[Watched] = deque()
        self._over = False
        body.wait_for_each(PULSE_SILENCE_S_MAX if PULSE in body.headers else SILENCE_S_MAX)

    async def _next(self) -> Watched:
        try:
            while not self._ready and not self._over:
                chunk = await self._body.next()
                if not chunk:
                    raise Broken(self.address, "the stream ended without a goodbye")
                self._ready.extend(self._events(chunk))
        except BaseException:
            await self.aclose()
            raise
        if not self._ready:
            raise StopAsyncIteration
        watched = self._ready.popleft()
        if isinstance(watched.event, Leaving):
            await self.aclose()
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
        self._over = True
        self._ready.clear()
        await self._body.close()


async def watch(exchange: Exchange, call: Call, last_event_id: Optional[str]) -> Watch:
    """Begins a watch.

    `last_event_id` is the id of an earlier event. The watch begins with the next event after
    that one, if the same process still has all later events.
    """
    if last_event_id is not None:
        call = replace(call, headers={"last-event-id": last_event_id})
    if exchange.nodes.count > 1:
        call = replace(call, headers={**call.headers, PULSE: "true"})

    async def begun(body: Body) -> Watch:
        return Watch(body)

    return await exchange.ask(call, begun)


class Follow(Stream[Watched]):
    """The events of one node after another. This stream never ends by itself.

    The events of each node come in order. An error means that the client could not watch any
    node. The next item tries again, after a wait that grows each time. So a second `for`
    continues at the same place.
    """

    def __init__(self, exchange: Exchange, call: Call) -> None:
        self._exchange = exchange
        self._call = call
        self._watch: Optional[Watch] = None
        self._last_id: Optional[str] = None
        self._failed = 0
        self._over = False

    async def _next(self) -> Watched:
        while not self._over:
            if not self._watch:
                if self._failed:
                    await self._exchange.http.sleep(pause(self._failed))
                self._failed += 1
                self._watch = await watch(self._exchange, self._call, self._last_id)
            try:
                watched = await self._watch._next()
            except (Error, StopAsyncIteration):
                # The stream has broken or ended, so watch another node.
                self._exchange.nodes.turn_from(self._watch.address)
                self._watch = None
                continue
            self._failed = 1
            if not isinstance(watched.event, Leaving):
                self._last_id = watched.id
            return watched
        raise StopAsyncIteration

    async def aclose(self) -> None:
        self._over = True
        if self._watch:
            await self._watch.aclose()
