"""Updates: the present state, and then each change, of consistent entries or of instances.

A dictionary to which a program applies each update stays equal to the cluster's state, and never
has to be cleared.
"""

from __future__ import annotations

from collections import deque
from dataclasses import dataclass
from typing import TYPE_CHECKING, Generic, TypeVar, Union

from .errors import Error, Problem
from .nodes import pause
from .paths import with_query
from .types import ConsistentEntry, ConsistentList, Instance
from .waiting import Stream, now
from .watch import Compacted, Complete, ConsistentChanged, Progress

if TYPE_CHECKING:
    from .client import Api

__all__ = ["ConsistentEntries", "ConsistentFollow", "Deleted", "Put", "ServicesFollow", "Update"]

T = TypeVar("T")
# The wait of one request for instances. A node whose host has vanished is noticed after this time.
WAIT_S = 15.0
# The same for a client that has other nodes to turn to.
SHORT_WAIT_S = 3.0


@dataclass(frozen=True)
class Put(Generic[T]):
    """This item exists. It is new to you, or it has changed."""

    item: T


@dataclass(frozen=True)
class Deleted(Generic[T]):
    """This item no longer exists."""

    item: T


Update = Union[Put[T], Deleted[T], Complete]


class ConsistentEntries(Stream[ConsistentEntry]):
    """Entries at one revision, in the order of their keys. After an error, the next call repeats the failed page."""

    def __init__(self, api: Api, prefix: str, stale: bool = False, revision: int | None = None) -> None:
        self._api = api
        self._path = with_query(
            "/v1/consistent", prefix=prefix or None, limit=1_000, stale="true" if stale else None, rev=revision
        )
        self._page: deque[ConsistentEntry] = deque()
        self._cursor: str | None = None
        self._whole = False
        self._revision = 0

    async def _next(self) -> ConsistentEntry:
        while not self._page:
            if self._whole:
                raise StopAsyncIteration
            page = await self._api._read_agreed(ConsistentList, with_query(self._path, cursor=self._cursor))
            self._page.extend(page.entries)
            self._cursor, self._whole, self._revision = page.cursor, page.cursor is None, page.revision
        return self._page.popleft()


class Follower(Stream[Update[T]]):
    """Takes steps until an update is ready, and waits after a step that has failed."""

    def __init__(self, api: Api) -> None:
        self._api = api
        self._ready: deque[Update[T]] = deque()
        self._failures = 0
        self._due = 0.0
        self._over = False

    async def _next(self) -> Update[T]:
        while not self._over:
            if self._ready:
                return self._ready.popleft()
            if (left := self._due - now()) > 0:
                await self._api._http.sleep(left)
            await self._step()
        raise StopAsyncIteration

    async def _step(self) -> None:
        raise NotImplementedError

    def _back_off(self) -> None:
        self._failures += 1
        self._due = now() + pause(self._failures)

    async def aclose(self) -> None:
        self._over = True


class ConsistentFollow(Follower[ConsistentEntry]):
    """See `follow_consistent`. After an error, the next item tries again, and misses nothing."""

    def __init__(self, api: Api, prefix: str) -> None:
        super().__init__(api)
        self._prefix = prefix
        self._changes = api.follow(consistent=prefix)
        self._listing: ConsistentEntries | None = None
        self._listed_at: int | None = None
        self._known: dict[str, int] = {}
        # The known keys that the listing has not had yet.
        self._missing: set[str] = set()

    async def _step(self) -> None:
        if self._listing:
            return await self._list(self._listing)
        event = (await self._changes._next()).event
        if self._listed_at is None:
            # The watch opens first, because this event ties it to the cluster. A watch from the
            # listing's revision could reach a new cluster, and wait there in silence.
            if isinstance(event, Progress):
                self._listing, self._missing = ConsistentEntries(self._api, self._prefix), set(self._known)
        elif isinstance(event, Compacted):
            await self._begin_again()
        elif isinstance(event, ConsistentChanged) and event.entry.revision > self._listed_at:
            (self._put if event.change == "put" else self._delete)(event.entry)

    async def _list(self, listing: ConsistentEntries) -> None:
        try:
            self._put(await listing._next())
        except StopAsyncIteration:
            for key in sorted(self._missing):
                self._delete(ConsistentEntry(key, b"", listing._revision, 0, 0, None))
            self._listing, self._listed_at, self._failures, self._missing = None, listing._revision, 0, set()
            self._ready.append(Complete())
        except Error as error:
            await self._begin_again()
            if not isinstance(error, Problem) or error.code != "compacted":
                raise

    def _put(self, entry: ConsistentEntry) -> None:
        self._missing.discard(entry.key)
        # A new cluster can have another value at the same revision.
        digest = hash((entry.revision, entry.value))
        if self._known.get(entry.key) != digest:
            self._known[entry.key] = digest
            self._ready.append(Put(entry))

    def _delete(self, entry: ConsistentEntry) -> None:
        if self._known.pop(entry.key, None) is not None:
            self._ready.append(Deleted(entry))

    async def _begin_again(self) -> None:
        old, self._changes = self._changes, self._api.follow(consistent=self._prefix)
        self._listing = self._listed_at = None
        self._back_off()
        await old.aclose()

    async def aclose(self) -> None:
        await super().aclose()
        await self._changes.aclose()


class ServicesFollow(Follower[Instance]):
    """See `follow_services`. After an error, the next item tries again."""

    def __init__(self, api: Api, name: str | None, tag: str | None, healthy: bool) -> None:
        super().__init__(api)
        self._wanted = name, tag, healthy
        self._index: int | None = None
        self._known: dict[tuple[str, str, str], Instance] = {}

    async def _step(self) -> None:
        wait = SHORT_WAIT_S if self._api._exchange.nodes.count > 1 else WAIT_S
        try:
            answer = await self._api._services(*self._wanted, self._index, wait)
        except Error:
            self._back_off()
            raise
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
