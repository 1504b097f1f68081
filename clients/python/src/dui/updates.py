"""Updates: the present state, and then each change, of consistent entries or of instances.

A dictionary to which a program applies each update stays equal to the cluster's state, and never
has to be cleared.
"""

from __future__ import annotations

from collections import deque
from dataclasses import dataclass
from typing import Generic, TypeVar, Union

from .asking import Asking
from .errors import Error, Problem
from .exchange import Call
from .following import Following
from .nodes import long_poll
from .paths import duration, escape, with_query
from .process import Scope
from .types import ConsistentEntry, ConsistentList, Instance, InstanceList
from .waiting import Stream
from .watch import Compacted, Complete, ConsistentChanged, Progress, Resuming

__all__ = ["ConsistentEntries", "ConsistentFollow", "Deleted", "Put", "RevisionsFollow", "ServicesFollow", "Update"]

T = TypeVar("T")
# The wait of one request for instances. A node whose host has vanished is noticed after this time.
WAIT_S = 15.0


@dataclass(frozen=True)
class Put(Generic[T]):
    """This item exists. It is new to you, or it has changed."""

    item: T


@dataclass(frozen=True)
class Deleted(Generic[T]):
    """This item no longer exists."""

    item: T


Update = Union[Put[T], Deleted[T], Complete]
Change = Union[Put[ConsistentEntry], Deleted[ConsistentEntry]]


class ConsistentEntries(Stream[ConsistentEntry]):
    """Entries at one revision, in the order of their keys. After an error, the next call repeats the failed page."""

    def __init__(self, api: Asking, prefix: str, stale: bool = False, revision: int | None = None) -> None:
        self._api = api
        self._path = with_query(
            "/v1/consistent", prefix=prefix or None, limit=1_000, stale="true" if stale else None, rev=revision
        )
        self._page: deque[ConsistentEntry] = deque()
        self._cursor: str | None = None
        self._whole = False
        self._revision = 0

    async def _next(self, scope: Scope | None = None) -> ConsistentEntry:
        while not self._page:
            if self._whole:
                raise StopAsyncIteration
            call = Call("GET", with_query(self._path, cursor=self._cursor), self._api._agreed_s_max, True, scope=scope)
            page = await self._api._ask(ConsistentList, call)
            self._page.extend(page.entries)
            self._cursor, self._whole, self._revision = page.cursor, page.cursor is None, page.revision
        return self._page.popleft()


class Comparing(Resuming[T]):
    """Lists the consistent entries, and then watches them. After a gap, it lists them again, and compares."""

    def __init__(self, api: Asking, prefix: str, retry: bool) -> None:
        call = Call("GET", with_query("/v1/watch", consistent=prefix), api._timeout, True)
        super().__init__(api._exchange, call, f"the entries {prefix!r}", retry)
        self._api = api
        self._prefix = prefix
        self._listing: ConsistentEntries | None = None
        self._listed_at: int | None = None
        self._known: dict[str, int] = {}
        # The known keys that the listing has not had yet.
        self._missing: set[str] = set()

    def _tell(self, update: Change) -> None:
        raise NotImplementedError

    def _end_of_listing(self) -> None:
        raise NotImplementedError

    def _end_of_revision(self) -> None:
        pass

    def _opened(self) -> None:
        if self._listed_at is not None:
            self._served()

    async def _step(self, scope: Scope) -> None:
        if self._listing:
            return await self._list(self._listing, scope)
        if not (watched := await self._watched(scope)):
            return
        event = watched.event
        if self._listed_at is None:
            # The watch opens first, because this event ties it to the cluster. A watch from the
            # listing's revision could reach a new cluster, and wait there in silence.
            if isinstance(event, Progress):
                self._listing, self._missing = ConsistentEntries(self._api, self._prefix), set(self._known)
        elif isinstance(event, Compacted):
            await self._begin_again()
            self._back_off()
        else:
            self._failures = 0
            if isinstance(event, ConsistentChanged) and event.entry.revision > self._listed_at:
                (self._put if event.change == "put" else self._delete)(event.entry)
                # An id ends with the number of changes that were sent of an unfinished revision.
                if (watched.id or "").endswith(".0"):
                    self._end_of_revision()

    async def _list(self, listing: ConsistentEntries, scope: Scope) -> None:
        try:
            self._put(await listing._next(scope))
        except StopAsyncIteration:
            for key in sorted(self._missing):
                self._delete(ConsistentEntry(key, b"", listing._revision, 0, 0, None))
            self._listing, self._listed_at, self._failures, self._missing = None, listing._revision, 0, set()
            self._served()
            self._end_of_listing()
        except Error as error:
            await self._begin_again()
            if not isinstance(error, Problem) or error.code != "compacted":
                raise
            self._back_off()

    def _put(self, entry: ConsistentEntry) -> None:
        self._missing.discard(entry.key)
        # A new cluster can have another value at the same revision.
        digest = hash((entry.revision, entry.value))
        if self._known.get(entry.key) != digest:
            self._known[entry.key] = digest
            self._tell(Put(entry))

    def _delete(self, entry: ConsistentEntry) -> None:
        if self._known.pop(entry.key, None) is not None:
            self._tell(Deleted(entry))

    async def _begin_again(self) -> None:
        if self._watch:
            await self._watch.aclose()
        self._watch = self._last_id = self._listing = self._listed_at = None


class ConsistentFollow(Comparing[Update[ConsistentEntry]]):
    """See `follow_consistent`. After an error, the next item tries again, and misses nothing."""

    def _tell(self, update: Change) -> None:
        self._ready.append(update)

    def _end_of_listing(self) -> None:
        self._ready.append(Complete())


class RevisionsFollow(Comparing[list[Change]]):
    """See `follow_revisions`. After an error, the next item tries again, and misses nothing."""

    def __init__(self, api: Asking, prefix: str) -> None:
        super().__init__(api, prefix, retry=True)
        # The updates since the last whole state. They outlast a gap, because `_known` has them.
        self._updates: list[Change] = []

    def _tell(self, update: Change) -> None:
        self._updates.append(update)

    def _end_of_listing(self) -> None:
        self._ready.append(self._updates)
        self._updates = []

    def _end_of_revision(self) -> None:
        if self._updates:
            self._end_of_listing()


class ServicesFollow(Following[Update[Instance]]):
    """See `follow_services`. After an error, the next item tries again."""

    def __init__(self, api: Asking, name: str | None, tag: str | None, healthy: bool, retry: bool) -> None:
        super().__init__(api._exchange, f"the service {name!r}" if name else "all services", retry)
        self._api = api
        self._path = services_path(name, tag, healthy)
        self._index: int | None = None
        self._known: dict[tuple[str, str, str], Instance] = {}

    async def _step(self, scope: Scope) -> None:
        wait, spare = long_poll(self._exchange.nodes, WAIT_S, self._api._timeout)
        path, timeout = self._path, self._api._timeout
        # After an error, do not wait, so that the end of the outage shows at once.
        if waits := self._index is not None and not self._errors:
            path, timeout = with_query(path, index=self._index, wait=duration(wait)), wait + spare
        call = Call("GET", path, timeout, True, waits=waits, is_single=self._retry, scope=scope)
        answer = await self._api._ask(InstanceList, call)
        self._served()
        self._failures = 0
        before, self._known = self._known, {(it.name, it.node_id, it.id): it for it in answer.instances}
        # Deletions come first, because an id can pass to another service.
        self._ready.extend(Deleted(it) for key, it in before.items() if key not in self._known)
        self._ready.extend(Put(it) for key, it in self._known.items() if before.get(key) != it)
        if self._index is None or self._ready:
            self._ready.append(Complete())
        else:
            # A node that is stopping answers without waiting.
            self._back_off()
        self._index = answer.index


def services_path(name: str | None, tag: str | None, healthy: bool) -> str:
    path = f"/v1/services/{escape(name)}" if name else "/v1/services"
    return with_query(path, tag=tag, healthy="true" if healthy else None)
