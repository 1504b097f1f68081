"""Shared: the methods of a client for shared entries."""

from __future__ import annotations

import json
from collections import deque
from collections.abc import Iterable
from typing import Literal

from .asking import MARGIN_S, Asking, octets, unless_unknown
from .exchange import JSON, Call
from .paths import duration, path_of, with_query, write_options
from .types import BatchResult, BatchResults, Entry, Operation, Page, Written
from .waiting import Stream, both


class Shared(Asking):
    """The methods for shared entries."""

    @both
    async def entry(self, key: str) -> Entry | None:
        """The shared entry of a key, as the asked node has stored it. None: there is none."""
        return await unless_unknown(self._ask(Entry, Call("GET", path_of(key), self._timeout, True)))

    @both
    async def put(
        self,
        key: str,
        value: bytes | str,
        *,
        ack: int | Literal["all"] = 1,
        timeout: float | None = None,
        ttl: float | None = None,
        content_type: str | None = None,
    ) -> Written:
        """Sets the value of a key. If a key is written twice, the later write stays, on every node.

        `ack` is the number of members that have to store the write durably before the node
        answers, including the asked node. `"all"` means all members that are alive. `timeout`
        is the longest wait for these members (default 5 s, at most 60 s). The entry expires
        after `ttl` seconds. `content_type` is stored with the value, and returned with it.

        If the client has several nodes and the first does not answer, it sends the request to
        another one. Then there may be two writes, with the same value and different versions.
        """
        path = with_query(path_of(key), **write_options(ack, timeout), ttl=duration(ttl))
        headers = {"content-type": content_type} if content_type else {}
        call = Call("PUT", path, self._write_s_max(timeout), True, octets(value), headers, waits=ack != 1)
        return await self._ask(Written, call)

    @both
    async def delete(self, key: str, *, ack: int | Literal["all"] = 1, timeout: float | None = None) -> Written | None:
        """Deletes a key. Returns None if the key had no value. See `put` for the options."""
        path = with_query(path_of(key), **write_options(ack, timeout))
        call = Call("DELETE", path, self._write_s_max(timeout), True, waits=ack != 1)
        return await unless_unknown(self._ask(Written, call))

    @both
    async def page(self, prefix: str = "", *, limit: int | None = None, cursor: str | None = None) -> Page:
        """Entries whose keys begin with `prefix`, at most 1,000. `cursor` comes from the page before."""
        return await self._page(prefix, limit, cursor)

    def entries(self, prefix: str = "") -> Entries:
        """All entries whose keys begin with `prefix`, in the order of their keys.

        They are fetched one page at a time.
        """
        return Entries(self, prefix)

    @both
    async def batch(
        self, operations: Iterable[Operation], *, ack: int | Literal["all"] = 1, timeout: float | None = None
    ) -> list[BatchResult]:
        """Does up to 1,000 operations in one request.

        All writes are done first, and then all reads. The results are in the order of the
        operations. See `put` for the options.
        """
        body = json.dumps({"operations": [operation.json for operation in operations]}).encode()
        path = with_query("/v1/batch", **write_options(ack, timeout))
        call = Call("POST", path, self._write_s_max(timeout), True, body, JSON, waits=ack != 1)
        return (await self._ask(BatchResults, call)).results

    async def _page(self, prefix: str, limit: int | None, cursor: str | None) -> Page:
        return await self._get(Page, "/v1/shared", prefix=prefix or None, limit=limit, cursor=cursor)

    def _write_s_max(self, timeout: float | None) -> float:
        return (timeout or self._timeout) + MARGIN_S


class Entries(Stream[Entry]):
    """Entries in the order of their keys. After an error, the next call repeats the failed page."""

    def __init__(self, api: Shared, prefix: str) -> None:
        self._api = api
        self._prefix = prefix
        self._page: deque[Entry] = deque()
        self._cursor: str | None = None
        self._whole = False

    async def _next(self) -> Entry:
        while not self._page:
            if self._whole:
                raise StopAsyncIteration
            page = await self._api._page(self._prefix, 1_000, self._cursor)
            self._page.extend(page.entries)
            self._cursor = page.cursor
            self._whole = page.cursor is None
        return self._page.popleft()
