"""Held instance: an instance that is registered while a request stays open.

The node answers with one line that has the instance, and then sends an empty line every 15 s. A
thread or a task reads these lines. So the program learns when the node is gone, and unread lines
do not fill the connection.
"""

from __future__ import annotations

import json
from contextlib import suppress
from typing import TYPE_CHECKING, Any

from .asking import Asking
from .errors import Broken, Closed, Error, NotUnderstood
from .exchange import JSON, Body, Call
from .process import Scope
from .reading import read
from .registration import Registration
from .signals import Signal
from .sse import BYTES_MAX
from .types import Instance
from .waiting import finish
from .watch import SILENCE_S_MAX

if TYPE_CHECKING:
    from typing_extensions import Self

__all__ = ["HeldInstance"]


class HeldInstance:
    """An instance that is registered until `close` or `aclose`, or the end of `with` or `async with`.

    `instance` is the instance as it was when the node registered it. The node also removes the
    instance if the client is closed, or if this process and its forks are killed. In a forked
    child, it counts as closed, and the parent keeps it.
    """

    def __init__(self, instance: Instance, body: Body, scope: Scope, closed: Signal) -> None:
        self.instance = instance
        self._scope = scope
        self._closed = closed
        self._error: Error | None = None
        self._ended = scope.process.start(self._drain(body))

    @property
    def is_held(self) -> bool:
        """Whether the request is still open. See `ended`."""
        return not self._ended.is_set and not self._scope.is_over

    def ended(self) -> Any:
        """Waits until the instance is no longer held. With an `AsyncClient`, await the result.

        Returns None after `close` or `aclose`. If the node stops or is silent for 50 s, it
        returns the `Error`. The client does not register the instance again. `keep_instance` does.
        """
        return self._scope.process.runtime.run(self._wait())

    def close(self) -> None:
        """Ends the request of a `Client`. The node removes the instance a moment later."""
        finish(self.aclose())

    async def aclose(self) -> None:
        """Ends the request of an `AsyncClient`. The node removes the instance a moment later."""
        self._closed.set()
        await self._wait()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.aclose()

    async def _wait(self) -> Error | None:
        with suppress(Closed):
            await Scope(self._scope.process).wait(self._ended)
        return self._error

    async def _drain(self, body: Body) -> None:
        try:
            while await body.next():
                pass
            raise Broken(body.address, "the node no longer holds the instance")
        except Error as error:
            self._error = None if self._scope.is_over else error
        finally:
            body.close()


async def hold(api: Asking, registration: Registration, outer: Scope | None = None) -> HeldInstance:
    """Registers an instance, and holds it until it is closed, or `outer` is over."""
    api._exchange.nodes.require_one()
    closed = Signal()
    scope = (outer or api._exchange.process.scope()).also(closed)

    async def held(body: Body) -> HeldInstance:
        body.wait_for_each(SILENCE_S_MAX)
        try:
            return HeldInstance(await first_line(body), body, scope, closed)
        except BaseException:
            closed.set()
            raise

    call = Call(
        "POST", "/v1/services:hold", api._timeout, False, json.dumps(registration.json).encode(), JSON, scope=scope
    )
    return await api._exchange.ask(call, held)


async def first_line(body: Body) -> Instance:
    """The instance in the first line of the answer."""
    text = bytearray()
    while b"\n" not in text and len(text) <= BYTES_MAX:
        chunk = await body.next()
        if not chunk:
            raise Broken(body.address, "the answer ended before its first line")
        text += chunk
    try:
        return read(Instance, json.loads(text.partition(b"\n")[0]))
    except (TypeError, ValueError) as why:
        raise NotUnderstood(body.address, str(why)) from why
