"""Watching: the methods of a client that open a stream of events."""

from __future__ import annotations

from .asking import Asking
from .exchange import Call
from .paths import with_query
from .waiting import both
from .watch import Follow, Watch, watch


class Watching(Asking):
    """The methods that open a stream of events."""

    @both
    async def watch(
        self,
        *,
        members: bool = False,
        leader: bool = False,
        events: bool | str = False,
        shared: str | None = None,
        consistent: str | None = None,
        revision: int | None = None,
        last_event_id: str | None = None,
    ) -> Watch:
        """The events of one node from now on.

        `members` selects changes of members. `leader` selects changes of the leader, and the
        numbered views. `events` selects all user events, or those with this name. `shared`
        selects changes of shared entries whose keys begin with this text. `consistent` does the
        same for consistent entries. `revision` is the first revision of consistent entries to
        report. By default, it is the next one. If nothing is selected, the watch has members,
        the leader and all user events.

        `last_event_id` is the id of an earlier event. With it, the watch begins with the next
        event after that one, if the same process still has all later events. Otherwise it
        begins with `Reset`. Changes of consistent entries continue at any node.
        """
        call = self._watching(members, leader, events, shared, consistent, revision)
        return await watch(self._exchange, call, last_event_id)

    def follow(
        self,
        *,
        members: bool = False,
        leader: bool = False,
        events: bool | str = False,
        shared: str | None = None,
        consistent: str | None = None,
        revision: int | None = None,
        retry: bool = False,
    ) -> Follow:
        """The same events as in `watch`. If the watched node is gone, another one is watched.

        The watch begins when the first item is read. It continues after the last event that it
        has received. If it reaches the same process again, no event is missing. With another
        process, it begins with `Reset`.

        If no node can be watched, the loop raises the error. With `retry`, it raises only errors
        that cannot pass. It logs the others and tries again, and the follower's `error` has the
        latest one until a node serves it again.
        """
        call = self._watching(members, leader, events, shared, consistent, revision)
        return Follow(self._exchange, call, "events", retry)

    def _watching(
        self,
        members: bool,
        leader: bool,
        events: bool | str,
        shared: str | None,
        consistent: str | None,
        revision: int | None,
    ) -> Call:
        name = events if isinstance(events, str) else "" if events else None
        path = with_query(
            "/v1/watch",
            members="" if members else None,
            leader="" if leader else None,
            events=name,
            shared=shared,
            consistent=consistent,
            rev=revision,
        )
        return Call("GET", path, self._timeout, True)
