"""Browsing: keys without their values, the versions of a key, and the keys of a lease."""

# The types of fields are evaluated when an answer is read, and Python 3.9 has no `X | None`.
# ruff: noqa: UP045

from __future__ import annotations

from dataclasses import dataclass
from typing import Optional

from .asking import Asking, unless_unknown
from .paths import escape, with_query
from .types import ConsistentEntry
from .waiting import both

__all__ = ["HistoryPage", "KeyCount", "KeyPage", "LeaseDetails", "PastVersion", "VersionList"]


@dataclass(frozen=True)
class KeyPage:
    """A page of keys. It can be short or empty although more pages follow."""

    keys: list[str]
    """The keys, ordered by their bytes. A byte that is not UTF-8 is U+FFFD and two hex digits."""
    prefixes: list[str]
    """One prefix for each group of keys that have the separator after the requested prefix. It ends with the
    separator."""
    cursor: Optional[str]
    """The cursor of the next page. None: this is the last page."""


@dataclass(frozen=True)
class KeyCount:
    """A number of keys."""

    count: int
    """How many keys begin with the prefix."""


@dataclass(frozen=True)
class VersionList:
    """A page of the versions of a key since it was last created."""

    versions: list[ConsistentEntry]
    """The versions, newest first."""
    more: bool
    """Whether older versions follow. To get them, pass the last `revision` as `before`."""
    compacted: bool
    """Whether the versions before these were dropped. Only the last page can say so."""


@dataclass(frozen=True)
class PastVersion(ConsistentEntry):
    """A change of a consistent entry. A deletion has the `version` 0."""

    at: Optional[str] = None
    """The time, in RFC 3339. None: unknown."""
    by: Optional[str] = None
    """The caller. None: unknown, or a lease has expired."""
    cause: Optional[str] = None
    """`write`, `lease_revoked` or `lease_expired`. None: unknown."""


@dataclass(frozen=True)
class HistoryPage:
    """A page of changes, newest first."""

    versions: list[PastVersion]
    cursor: Optional[str]
    """The cursor of the next page. None: this is the last page."""
    oldest_revision: int
    """The first revision that is not compacted."""


@dataclass(frozen=True)
class LeaseDetails:
    """A lease, with its remaining time and its keys."""

    id: str
    ttl_ms: int
    """The time to live after each renewal, in milliseconds."""
    remaining_ms: int
    """The time until the lease expires, in milliseconds."""
    keys: list[str]
    """The first 100 keys that are attached to the lease, sorted."""
    key_count: int
    """The number of all keys that are attached to the lease."""


class Browsing(Asking):
    """A part of the methods of both clients."""

    @both
    async def shared_keys(
        self,
        prefix: str = "",
        *,
        separator: Optional[str] = None,
        contains: Optional[str] = None,
        limit: Optional[int] = None,
        cursor: Optional[str] = None,
    ) -> KeyPage:
        """A page of the keys of shared entries.

        The cursor comes from the page before. `separator` groups the keys that have it after the prefix,
        like files in folders. Or `contains` selects keys with this text, in upper or lower case. `limit` is
        1 to 1,000, and by default 100.
        """
        return await self._get(
            KeyPage,
            "/v1/shared:keys",
            prefix=prefix,
            separator=separator,
            contains=contains,
            limit=limit,
            cursor=cursor,
        )

    @both
    async def consistent_keys(
        self,
        prefix: str = "",
        *,
        separator: Optional[str] = None,
        contains: Optional[str] = None,
        limit: Optional[int] = None,
        cursor: Optional[str] = None,
        stale: bool = False,
    ) -> KeyPage:
        """A page of the keys of consistent entries. Pages can show different revisions. See `shared_keys`."""
        path = with_query(
            "/v1/consistent:keys", prefix=prefix, separator=separator, contains=contains, limit=limit, cursor=cursor
        )
        return await self._read_agreed(KeyPage, with_query(path, stale="true" if stale else None))

    @both
    async def count_shared(self, prefix: str = "") -> KeyCount:
        """How many keys of shared entries begin with the prefix."""
        return await self._get(KeyCount, "/v1/shared:count", prefix=prefix)

    @both
    async def count_consistent(self, prefix: str = "", *, stale: bool = False) -> KeyCount:
        """How many keys of consistent entries begin with the prefix. A stale count needs no leader."""
        path = with_query("/v1/consistent:count", prefix=prefix, stale="true" if stale else None)
        return await self._read_agreed(KeyCount, path)

    @both
    async def versions(
        self, key: str, *, limit: Optional[int] = None, before: Optional[int] = None
    ) -> Optional[VersionList]:
        """Up to 100 versions of a key below the revision `before`, newest first. None: there is no such key."""
        path = with_query("/v1/consistent:versions", key=key, limit=limit, before=before)
        return await unless_unknown(self._read_agreed(VersionList, path))

    @both
    async def history(self, prefix: str, *, limit: Optional[int] = None, cursor: Optional[str] = None) -> HistoryPage:
        """Up to 1,000 changes of the keys with this prefix, with time and caller."""
        path = with_query("/v1/consistent:history", prefix=prefix, limit=limit, cursor=cursor)
        return await self._read_agreed(HistoryPage, path)

    @both
    async def lease(self, lease: str) -> LeaseDetails:
        """The remaining time and the keys of a lease. This does not renew it."""
        return await self._read_agreed(LeaseDetails, f"/v1/leases/{escape(lease)}")
