"""Entries feed: the feed of a mirror of consistent entries, and the proof of its age.

A silent watch proves nothing. So from time to time, a *probe* asks the leader for the number of
entries and their highest revision. If the mirror has the same two numbers, it has the same entries:
none was written since, so each one is in the mirror, and there is no other.
"""

from __future__ import annotations

import threading
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from typing import Union

from .asking import Asking
from .errors import Closed, Error, Problem, TooLarge
from .exchange import Call
from .feed import Feed
from .paths import with_query
from .signals import Signal, now
from .snapshot import Changes, Snapshot, size_of
from .types import ConsistentEntry
from .updates import Comparing

ENTRIES_MAX, BYTES_MAX = 100_000, 64 * 1024 * 1024
# The time between two probes, and more for each entry, because the node counts them.
PROBE_S, PROBE_S_PER_ENTRY = 5.0, 0.001

# A listing, the changes of a revision with its number, or None if a new listing has to follow.
Item = Union[Snapshot, tuple[Changes, int], None]


@dataclass(frozen=True)
class Counted:
    count: int
    newest_revision: int
    revision: int


class Revisions(Comparing[Item]):
    """Builds each listing aside, and gathers the changes of each revision."""

    def __init__(self, api: Asking, prefix: str) -> None:
        super().__init__(api, prefix, retry=True)
        self._listed: dict[str, ConsistentEntry] = {}
        self._changes: Changes = {}
        self._listed_bytes = self._revision = 0

    def check_size(self, count: int, size: int) -> None:
        if count > ENTRIES_MAX or size > BYTES_MAX:
            raise TooLarge(
                f"the prefix {self._prefix!r} has more than a mirror holds ({ENTRIES_MAX:,} entries, or "
                f"{BYTES_MAX >> 20} MiB of keys and values): mirror a longer prefix, or use follow_revisions"
            )

    def _put(self, entry: ConsistentEntry) -> None:
        if self._listing:
            self._listed[entry.key] = entry
            self._listed_bytes += size_of(entry)
            self.check_size(len(self._listed), self._listed_bytes)
        else:
            self._changes[entry.key], self._revision = entry, entry.revision

    def _delete(self, entry: ConsistentEntry) -> None:
        self._changes[entry.key], self._revision = None, entry.revision

    def _end_of_listing(self) -> None:
        self._ready.append(Snapshot(self._listed, self._listed_at or 0))
        self._listed, self._listed_bytes = {}, 0

    def _end_of_revision(self) -> None:
        self._ready.append((self._changes, self._revision))
        self._changes = {}

    async def _begin_again(self) -> None:
        await super()._begin_again()
        self._listed, self._listed_bytes, self._changes = {}, 0, {}
        self._ready.append(None)


class EntriesFeed(Feed[Snapshot]):
    def __init__(self, api: Asking, prefix: str) -> None:
        self._revisions = Revisions(api, prefix)
        super().__init__(api, self._revisions, Snapshot({}, 0))
        self._path = with_query("/v1/consistent:count", prefix=prefix or None, newest="true")
        # The follower and the probes both make new states.
        self._mutex = threading.RLock()
        # The listing that the state comes from. None while another one is awaited, which may be of another cluster.
        self._listing: object = None
        # The last probe and its time, until the state has reached it.
        self._probe: tuple[Counted, float] | None = None
        self._probe_wanted = Signal()

    def start(self, on_change: Callable[[Snapshot], object] | None) -> None:
        super().start(on_change)
        self.scope.process.start(self._probe_on())

    def probe_now(self) -> None:
        self._probe_wanted.set()

    async def _take(self, item: Item) -> None:
        try:
            with self._mutex:
                if isinstance(item, tuple):
                    self._apply(*item)
                else:
                    self._replace(item)
        except TooLarge:
            await self._revisions._begin_again()
            raise

    def _apply(self, changes: Changes, revision: int) -> None:
        # A probe may have moved the state past keys that came and went.
        if revision > self.state.revision:
            after = self.state._after(changes, revision)
            self._revisions.check_size(after._count, after._bytes)
            self._publish(after, True)
            self._confirm()

    def _replace(self, listed: Snapshot | None) -> None:
        self._listing = self._probe = None
        if listed is not None:
            self._listing = object()
            self._publish(listed, listed._shared != self.state._entries())
            if not self.loaded.is_set:
                self.current_at = self.began
                self.loaded.set()
            self.probe_now()

    def _confirm(self) -> None:
        if not self._probe:
            return
        (counted, asked), state = self._probe, self.state
        if state.revision < counted.revision:
            # The last condition looks at each entry.
            is_behind = state.revision < counted.newest_revision or len(state) != counted.count
            if is_behind or state._newest_revision() != counted.newest_revision:
                return
            self._publish(state._after({}, counted.revision), False)
        self._probe, self.current_at = None, asked

    async def _probe_on(self) -> None:
        reported = None
        with suppress(Closed):
            while True:
                self._probe_wanted = wanted = Signal()
                try:
                    if self._listing:
                        await self._ask()
                        if reported and self.follower.error is reported:
                            self.follower.error = None
                except Error as error:
                    self.scope.check()
                    is_older_node = isinstance(error, Problem) and error.code in ("bad_parameter", "unknown_path")
                    if not is_older_node and self.follower.error in (None, reported):
                        self.report(reported := error)
                await self.scope.wait(wanted, now() + PROBE_S + PROBE_S_PER_ENTRY * len(self.state))

    async def _ask(self) -> None:
        listing, revision, asked = self._listing, self.state.revision, now()
        call = Call("GET", self._path, self._api._agreed_s_max, True, scope=self.scope)
        counted = await self._api._ask(Counted, call)
        with self._mutex:
            # A lower revision comes from a new cluster, which the follower has not yet noticed.
            if listing and listing is self._listing and counted.revision >= revision:
                self._probe = counted, asked
                self._confirm()
