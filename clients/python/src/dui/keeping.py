"""Keeping: a lease or an instance that a thread or a task keeps alive."""

from __future__ import annotations

import os
from contextlib import suppress
from typing import TYPE_CHECKING, Any

from .errors import Error
from .held_instance import HeldInstance
from .lock import PAUSE_S, Kept
from .registration import Registration
from .waiting import finish, now

if TYPE_CHECKING:
    from typing_extensions import Self

    from .client import Api

__all__ = ["KeptInstance", "KeptLease"]

# A node that has restarted keeps the place of an instance for only 5 s, so this wait does not grow.
RETRY_S = 0.25


class Keeping:
    """Ends with `close` or `aclose`, with `with` or `async with`, or with its client."""

    def __init__(self, api: Api) -> None:
        self._api = api
        self._process = os.getpid()
        api._held.add(self)

    def close(self) -> None:
        """Ends it, for a `Client`."""
        finish(self.aclose())

    async def aclose(self) -> None:
        """Ends it, for an `AsyncClient`."""
        # If a fork leaves the `with` block, the parent keeps what it has.
        if self._process == os.getpid() and self in self._api._held:
            self._api._held.discard(self)
            await self._end()

    async def _end(self) -> None:
        raise NotImplementedError

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.aclose()


class KeptLease(Keeping):
    """A lease that is renewed until `release`, or the end of `with` or `async with`. Pass `id` as `lease`."""

    def __init__(self, api: Api, kept: Kept) -> None:
        super().__init__(api)
        self.id = kept.id
        self._kept = kept

    def lost(self) -> Any:
        """Waits until the lease may have ended: it is revoked, or no renewal has succeeded in time.

        With an `AsyncClient`, await the result.
        """
        return self._api._http.run(self._lost())

    def release(self) -> Any:
        """Revokes the lease, which deletes its entries. With an `AsyncClient`, await the result.

        If the lease had already ended, the error is a `Problem` with the code `unknown_lease`.
        """
        self._api._held.discard(self)
        return self._api._http.run(self._kept.end())

    async def _lost(self) -> None:
        # Short sleeps, because a long one does not count the time for which the machine sleeps.
        while self._kept.is_certain:
            await self._api._http.sleep(max(min(PAUSE_S, self._kept._ends - now()), 0))

    async def _end(self) -> None:
        # After an error, it ends by itself.
        with suppress(Error):
            await self._kept.end()


class KeptInstance(Keeping):
    """An instance that is registered again and again, until `close`, or the end of `with` or `async with`.

    `instance` is the instance at its first registration. `error` is why the last attempt to
    register it again has failed. It is None once an attempt succeeds.
    """

    def __init__(self, api: Api, registration: Registration, held: HeldInstance) -> None:
        super().__init__(api)
        self.instance = held.instance
        self.error: Error | None = None
        self._held = held
        self._is_closed = False
        self._ended = api._http.event()
        # The event loop has only a weak reference to a task, so keep this one.
        self._keeper = api._http.start(self._keep(registration))

    async def _keep(self, registration: Registration) -> None:
        try:
            while not self._is_closed:
                await self._held._wait()
                if not self._is_closed:
                    await self._api._http.sleep(RETRY_S)
                if not self._is_closed:
                    try:
                        self._held, self.error = await self._api._hold(registration), None
                    except Error as error:
                        self.error = error
            # An attempt may have been under way when `_end` closed the hold before it.
            await self._held.aclose()
        finally:
            self._ended.set()

    async def _end(self) -> None:
        self._is_closed = True
        await self._held.aclose()
        await self._api._http.wait(self._ended)
