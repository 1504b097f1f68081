"""Snapshot: the entries of a mirror at one revision, which never change.

Each revision makes a new snapshot, so readers need no mutex, and a fork never copies half of a
change. Snapshots share one large dictionary, and each has a small one with the later changes. The
two are merged when the small one has the square root of the entries. That is also the cost of a change.
"""

from __future__ import annotations

import copy
from collections.abc import Iterator, Mapping
from typing import Optional

from .types import ConsistentEntry

__all__ = ["Snapshot"]

# None stands for a deletion.
Changes = dict[str, Optional[ConsistentEntry]]


class Snapshot(Mapping[str, bytes]):
    """The values of a prefix at one revision, by their whole keys, in the order of the keys."""

    def __init__(self, entries: dict[str, ConsistentEntry], revision: int) -> None:
        self._revision = revision
        self._shared = entries
        self._recent: Changes = {}
        self._count = len(entries)
        self._bytes = sum(map(size_of, entries.values()))
        # The highest revision of an entry, if it is known.
        self._newest: int | None = None

    @property
    def revision(self) -> int:
        """The store had exactly these entries at this revision."""
        return self._revision

    def __getitem__(self, key: str) -> bytes:
        if entry := self._entry(key):
            return entry.value
        raise KeyError(key)

    def __iter__(self) -> Iterator[str]:
        return iter(sorted(self._entries()))

    def __len__(self) -> int:
        return self._count

    def __repr__(self) -> str:
        return f"<Snapshot of {self._count} entries at revision {self._revision}>"

    def _after(self, changes: Changes, revision: int) -> Snapshot:
        after = copy.copy(self)
        after._revision, after._recent = revision, {**self._recent, **changes}
        for key, new in changes.items():
            old = self._entry(key)
            after._count += bool(new) - bool(old)
            after._bytes += size_of(new) - size_of(old)
        if changes:
            after._newest = revision if any(changes.values()) else None
        if len(after._recent) ** 2 > len(after._shared):
            after._shared, after._recent = after._entries(), {}
        return after

    def _newest_revision(self) -> int:
        if self._newest is None:
            self._newest = max((entry.revision for entry in self._entries().values()), default=0)
        return self._newest

    def _entry(self, key: str) -> ConsistentEntry | None:
        return self._recent[key] if key in self._recent else self._shared.get(key)

    def _entries(self) -> dict[str, ConsistentEntry]:
        entries = self._shared.copy()
        for key, entry in self._recent.items():
            if entry:
                entries[key] = entry
            else:
                entries.pop(key, None)
        return entries


def size_of(entry: ConsistentEntry | None) -> int:
    return len(entry.key.encode()) + len(entry.value) if entry else 0
