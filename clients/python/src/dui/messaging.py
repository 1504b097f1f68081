"""Messaging: the methods of a client for user events and queries."""

from __future__ import annotations

from collections.abc import Mapping

from .asking import MARGIN_S, OCTETS, TIMEOUT_S, Asking, octets
from .exchange import Body, Call
from .paths import duration, escape, with_query
from .types import AskedQuery, EventList, NextQuery, QueryResult, UserEvent
from .waiting import both


class Messaging(Asking):
    """The methods for user events and queries."""

    @both
    async def publish(self, name: str, payload: bytes | str = b"") -> UserEvent:
        """Sends an event to every node.

        The name has 1 to 128 bytes without control characters, and the payload has at most 8
        KiB. The client never sends an event twice. If it does not know the result, the error
        says so.
        """
        call = Call("POST", f"/v1/events/{escape(name)}", self._timeout, False, octets(payload), OCTETS)
        return await self._ask(UserEvent, call)

    @both
    async def events(self, name: str | None = None) -> list[UserEvent]:
        """The events that the node still has, the oldest first.

        `name`: only events with this name.
        """
        path = "/v1/events" if name is None else f"/v1/events/{escape(name)}"
        return (await self._get(EventList, path)).events

    @both
    async def query(
        self,
        name: str,
        payload: bytes | str = b"",
        *,
        tags: Mapping[str, str] | None = None,
        timeout: float = TIMEOUT_S,
    ) -> QueryResult:
        """Asks all members that are alive, and waits for their answers.

        `timeout` is at most 60 s. The name has 1 to 128 bytes without control characters, and
        the payload has at most 8 KiB. With `tags`, only members that have all of these tags are
        asked. On each node, a program answers. The client never repeats a query.
        """
        tag = ",".join(f"{key}={value}" for key, value in tags.items()) if tags else None
        path = with_query(f"/v1/queries/{escape(name)}", tag=tag, timeout=duration(timeout))
        call = Call("POST", path, timeout + MARGIN_S, False, octets(payload), OCTETS, waits=True)
        return await self._ask(QueryResult, call)

    @both
    async def next_query(self, name: str, wait: float) -> AskedQuery | None:
        """Takes the next query with this name from the node, so that this program can answer it.

        Returns None if no query comes within `wait`, which is at most 60 s. Call it again soon,
        because the node keeps queries for this program only for half a minute. Use a client of
        a single node, because the program answers for the node that it asks.
        """
        path = with_query(f"/v1/queries/{escape(name)}/next", timeout=duration(wait))
        return (await self._ask(NextQuery, Call("POST", path, wait + MARGIN_S, False, waits=True))).query

    @both
    async def answer_query(self, id: str, payload: bytes | str) -> None:
        """Answers the query with this id. The answer has at most 8 KiB."""
        call = Call("POST", f"/v1/answers/{escape(id)}", self._timeout, False, octets(payload), OCTETS)
        await self._exchange.ask(call, Body.whole)
