"""Consistent: the methods of a client for consistent entries."""

from __future__ import annotations

import json
from collections.abc import Callable, Iterable, Mapping
from typing import TypeVar

from .asking import Asking, octets, unless_unknown
from .entries_feed import EntriesFeed
from .exchange import JSON, Call
from .lock import Lock
from .mirror import Mirror
from .paths import path_of, with_query
from .snapshot import Snapshot
from .types import Compare, ConsistentEntry, ConsistentList, ConsistentWritten, TxnOperation, TxnResult
from .updates import ConsistentEntries, ConsistentFollow, RevisionsFollow
from .waiting import both

T = TypeVar("T")
CONSISTENT = "/v1/consistent"


class Consistent(Asking):
    """The methods for consistent entries."""

    @both
    async def get_consistent(
        self, key: str, *, stale: bool = False, revision: int | None = None
    ) -> ConsistentEntry | None:
        """The consistent entry of a key. None: there is none.

        The answer includes every write that was complete before the request. With `stale`, any
        manager answers from its own copy, which may be old. This also works without a leader.
        `revision` reads the state at an earlier revision. Nodes keep the revisions of the last
        hour.
        """
        path = with_query(path_of(key, CONSISTENT), stale="true" if stale else None, rev=revision)
        call = Call("GET", path, self._agreed_s_max, True, purpose="stale" if stale else "read")
        return await unless_unknown(self._ask(ConsistentEntry, call))

    @both
    async def put_consistent(
        self,
        key: str,
        value: bytes | str,
        *,
        if_revision: int | None = None,
        if_absent: bool = False,
        lease: str | None = None,
        previous: bool = False,
        lock: Lock | None = None,
    ) -> ConsistentWritten:
        """Sets the value of a key. Returns when a majority of the managers has stored it.

        `if_revision` writes only if this revision was the last to change the entry. `if_absent`
        writes only if the entry does not exist. `lease` deletes the entry when this lease ends.
        With `previous`, the answer has the entry as it was before the write. `lock` writes only
        while the client has this lock, or leads this election.

        If the client has several nodes and the first does not answer, it sends the request to
        another one. Even then, the managers write the value only once.
        """
        path = with_query(path_of(key, CONSISTENT), lease=lease, prev="true" if previous else None, **guard(lock))
        headers = conditions(if_revision, if_absent)
        return await self._write_entries(ConsistentWritten, "PUT", path, octets(value), headers)

    @both
    async def delete_consistent(
        self, key: str, *, if_revision: int | None = None, previous: bool = False, lock: Lock | None = None
    ) -> ConsistentWritten | None:
        """Deletes a key. Returns None if the key had no value.

        See `put_consistent` for the options.
        """
        path = with_query(path_of(key, CONSISTENT), prev="true" if previous else None, **guard(lock))
        headers = conditions(if_revision, False)
        return await unless_unknown(self._write_entries(ConsistentWritten, "DELETE", path, b"", headers))

    @both
    async def list_consistent(
        self,
        prefix: str = "",
        *,
        limit: int | None = None,
        cursor: str | None = None,
        stale: bool = False,
        revision: int | None = None,
    ) -> ConsistentList:
        """A page of the consistent entries whose keys begin with `prefix`, at most 1,000.

        `cursor` comes from the page before. All pages show the state at the same revision. See
        `get_consistent` for the other options.
        """
        options = {"stale": "true" if stale else None, "rev": revision}
        path = with_query(CONSISTENT, prefix=prefix or None, limit=limit, cursor=cursor, **options)
        return await self._read_agreed(ConsistentList, path)

    def consistent_entries(
        self, prefix: str = "", *, stale: bool = False, revision: int | None = None
    ) -> ConsistentEntries:
        """All consistent entries whose keys begin with `prefix`, at one revision, fetched one page at a time."""
        return ConsistentEntries(self, prefix, stale, revision)

    def follow_consistent(self, prefix: str = "", *, retry: bool = False) -> ConsistentFollow:
        """The consistent entries whose keys begin with `prefix`, then `Complete`, and then each change.

        Each change comes once and in order, as `Put` or `Deleted`, also if a node is lost. If changes
        are no longer kept, as after a compaction or a restore, you get the differences from the new
        state, and `Complete` again. A deleted entry has only its key and a revision. See `follow`
        for `retry`.
        """
        return ConsistentFollow(self, prefix, retry)

    def follow_revisions(self, prefix: str = "") -> RevisionsFollow:
        """The updates of `follow_consistent` in lists, without `Complete`.

        If you apply a whole list in its order, you have a state that the store has had. The first
        list has the present entries, and can be empty. Then there is one list for each revision,
        and after a gap one with all differences. It always retries, as `follow` with `retry`.
        """
        return RevisionsFollow(self, prefix)

    @both
    async def mirror(self, prefix: str = "", *, on_change: Callable[[Snapshot], object] | None = None) -> Mirror:
        """A live copy of the consistent entries whose keys begin with `prefix`. Reads make no request.

        It returns when the entries are loaded. No later error ends the mirror: see its `error` and
        `age`. It ends with `close`, `with` or the client. It holds at most 100,000 entries and 64 MiB,
        and the error beyond that is `TooLarge`.

        `on_change` gets the snapshot after each change, on a thread or task of its own. While it runs,
        further changes become one. In a forked child, the first read starts the mirror again. There, a
        `Client` waits for a fresh state, at most for its `timeout`.
        """
        return await Mirror(self, lambda: EntriesFeed(self, prefix), on_change)._open()

    @both
    async def txn(
        self, success: Iterable[TxnOperation], *, compare: Iterable[Compare] = (), failure: Iterable[TxnOperation] = ()
    ) -> TxnResult:
        """Does several operations in one revision.

        If all conditions in `compare` hold, the operations in `success` are done, and otherwise
        those in `failure`.
        """
        body = {
            "compare": [condition.json for condition in compare],
            "success": [operation.json for operation in success],
            "failure": [operation.json for operation in failure],
        }
        return await self._write_entries(TxnResult, "POST", f"{CONSISTENT}:txn", json.dumps(body).encode(), JSON)

    @both
    async def compact(self, revision: int) -> None:
        """Drops the history of all revisions before this one, to free memory.

        Nodes also do this by themselves.
        """
        await self._write_once(dict, "POST", with_query(f"{CONSISTENT}:compact", rev=revision))

    async def _write_entries(self, kind: type[T], method: str, path: str, body: bytes, headers: Mapping[str, str]) -> T:
        """As `_write_once`, for a write that can travel in a batch."""
        call = Call(method, path, self._agreed_s_max, True, body, headers, has_id=True, purpose="write")
        return await self._ask(kind, call)


def conditions(if_revision: int | None, if_absent: bool) -> dict[str, str]:
    """The headers of a write that depends on the entry."""
    headers = {}
    if if_revision is not None:
        headers["if-match"] = f'"{if_revision}"'
    if if_absent:
        headers["if-none-match"] = "*"
    return headers


def guard(lock: Lock | None) -> dict[str, object]:
    """The parameters of a write that depends on a lock."""
    return {"lock": lock.key, "token": lock.token} if lock else {}
