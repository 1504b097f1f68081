"""Keeping: a lease or an instance that a thread or a task keeps alive."""

from __future__ import annotations

from contextlib import suppress
from typing import TYPE_CHECKING

from .asking import Asking
from .errors import Closed, Error
from .held_instance import HeldInstance, hold
from .lease import Kept
from .lock import Leased
from .process import Scope
from .registration import Registration
from .reports import LOG
from .signals import Signal
from .waiting import finish

if TYPE_CHECKING:
    from typing_extensions import Self

__all__ = ["KeptInstance", "KeptLease"]

# A node that has restarted keeps the place of an instance for only 5 s, so this wait does not grow.
RETRY_S = 0.25


class Keeping:
    """Ends with `close` or `aclose`, with `with` or `async with`, or with its client."""

    def close(self) -> None:
        """Ends it, for a `Client`."""
        finish(self.aclose())

    async def aclose(self) -> None:
        """Ends it, for an `AsyncClient`."""
        raise NotImplementedError

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.aclose()


class KeptLease(Leased, Keeping):
    """A lease that is renewed until `release`, or the end of `with` or `async with`. Pass `id` as `lease`."""

    def __init__(self, api: Asking, kept: Kept) -> None:
        super().__init__(api, kept)
        self.id = kept.id

    async def aclose(self) -> None:
        await self._leave()


class KeptInstance(Keeping):
    """An instance that is registered again and again, until `close`, or the end of `with` or `async with`.

    `instance` is the instance at its first registration. `error` is why the last attempt to
    register it again has failed. It is None once an attempt succeeds.
    """

    def __init__(self, api: Asking, registration: Registration, held: HeldInstance) -> None:
        self.instance = held.instance
        self.error: Error | None = None
        self._api = api
        self._held = held
        self._closed = Signal()
        self._process = api._exchange.process
        self._ended = self._process.start(self._keep(registration, self._process.scope(self._closed)))

    async def aclose(self) -> None:
        if not self._process.is_inherited:
            self._closed.set()
            await self._held.aclose()
            await Scope(self._process).wait(self._ended)

    async def _keep(self, registration: Registration, scope: Scope) -> None:
        with suppress(Closed):
            while True:
                await scope.wait(self._held._ended)
                await scope.sleep(RETRY_S)
                try:
                    self._held, self.error = await hold(self._api, registration, scope), None
                except Closed:
                    raise
                except Error as error:
                    LOG.debug("trying again to register the instance %r: %s", self.instance.id, error)
                    self.error = error
