"""Locks and elections: only one client at a time has a lock, or leads."""

from __future__ import annotations

from contextlib import suppress
from typing import TYPE_CHECKING, Any, Optional

from .asking import Asking, octets
from .entering import HeldLock
from .errors import Error
from .exchange import Call
from .following import Following
from .lease import Kept
from .nodes import long_poll
from .paths import duration, escape, with_query
from .process import Scope
from .types import LockPlace, LockQueue
from .waiter import ROUND_S
from .waiting import finish

if TYPE_CHECKING:
    from typing_extensions import Self

__all__ = ["Leadership", "Lock", "Observe"]


class Leased:
    """A lock or a lease, with its two signals: first *ending*, and then *lost*.

    Once a signal is given, it stays. A release gives both. In a forked child, both count as given,
    and no way out releases what the parent has.
    """

    def __init__(self, api: Asking, kept: Kept) -> None:
        self._api = api
        self._kept = kept

    @property
    def is_certain(self) -> bool:
        """Whether the client still has it for certain. See `lost`."""
        return self._kept.is_certain

    @property
    def is_ending(self) -> bool:
        """Whether the work that relies on it must stop now. See `ending`."""
        return self._kept.is_ending

    @property
    def is_tied(self) -> bool:
        """Whether a node would end it at once if this process died now. Otherwise its time to live decides."""
        return self._kept.is_tied and self._kept.is_certain

    def ending(self, timeout: float | None = None) -> Any:
        """Waits until the work must stop: only a third of the time to live is certain, or it is lost.

        Returns True, or False if `timeout` seconds are over first. With an `AsyncClient`, await the result.
        """
        return self._api._runtime.run(self._kept.wait(self._kept.ending, timeout))

    def lost(self, timeout: float | None = None) -> Any:
        """Waits until it may have ended: it was not renewed in time, a node says so, or it is released.

        Then another client may have the lock. Returns True, or False if `timeout` seconds are over
        first. With an `AsyncClient`, await the result.
        """
        return self._api._runtime.run(self._kept.wait(self._kept.lost, timeout))

    def release(self) -> Any:
        """Revokes the lease. That deletes its entries, and lets the next client have the lock.

        With an `AsyncClient`, await the result. It tries again for some seconds after errors that
        may pass. If the lease had already ended, the error is a `Problem` with the code
        `unknown_lease`. A second call waits for the first one, and tries again if that has failed.
        """
        return self._api._runtime.run(self._kept.release())

    async def _leave(self) -> None:
        # The error is logged, and the lease ends by itself.
        with suppress(Error):
            await self._kept.release()


class Lock(Leased):
    """A lock that this client has, until `release`, the end of `with` or `async with`, or the end of the client.

    Stop the work when `ending` returns. The client logs a loss, and the end of `with` raises nothing.

    `token` is the fencing token. Each later holder has a higher one. Send it with each write,
    so that the other side can refuse lower ones. `key` is the key of the consistent entry that
    exists as long as the client has the lock. When `lease` ends, the client loses the lock.
    """

    def __init__(self, api: Asking, held: HeldLock, kept: Kept) -> None:
        super().__init__(api, kept)
        self.name, self.key, self.token, self.lease = held.name, held.key, held.token, held.lease

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        finish(self._leave())

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self._leave()


class Leadership(Lock):
    """The leadership of this client in an election.

    It lasts until `resign`, or until the end of `with` or `async with`.
    """

    def proclaim(self, value: bytes | str) -> Any:
        """Announces another value.

        With an `AsyncClient`, await the result. If the client no longer leads, the error is a
        `Problem` with the code `lock_lost`.
        """
        path = with_query(f"/v1/elections/{escape(self.name)}/proclaim", lease=self.lease)
        return self._api._runtime.run(self._api._write_once(dict, "POST", path, octets(value)))

    def resign(self) -> Any:
        """Ends the leadership. It is the same as `release`."""
        return self.release()


class Observe(Following[Optional[LockPlace]]):
    """Follows the leader of an election, and the value that the leader announces.

    The first item is the present leader. Each later item follows a change. An item is None if
    no client leads. After an error, the next call tries again.
    """

    def __init__(self, api: Asking, name: str, retry: bool = False) -> None:
        super().__init__(api._exchange, f"the election {name!r}", retry)
        self._api = api
        self._path = f"/v1/elections/{escape(name)}"
        self._known: int | None = None

    async def _step(self, scope: Scope) -> None:
        wait, spare = long_poll(self._exchange.nodes, ROUND_S, self._api._agreed_s_max)
        path, timeout = self._path, min(wait + spare, self._api._agreed_s_max)
        # After an error, do not wait, so that the end of the outage shows at once.
        if waits := self._known is not None and not self._errors:
            path, timeout = with_query(path, after=self._known, wait=duration(wait)), wait + spare
        call = Call("GET", path, timeout, True, waits=waits, is_single=self._retry, scope=scope)
        queue = await self._api._ask(LockQueue, call)
        self._served()
        self._failures = 0
        leader = queue.holders[0] if queue.holders else None
        revision = leader.revision if leader else 0
        if revision != self._known:
            self._known = revision
            self._ready.append(leader)


def may_pass(error: Error) -> bool:
    """The same as `Error.may_pass`."""
    return error.may_pass
