"""Held instance: an instance that is registered while a request stays open.

The node answers with one line that has the instance, and then sends an empty line every 15 s. A
thread or a task reads these lines. So the program learns when the node is gone, and unread lines
do not fill the connection.
"""

from __future__ import annotations

import json
import os
from typing import TYPE_CHECKING, Any

from .errors import Broken, Error, NotUnderstood
from .exchange import Body
from .reading import read
from .sse import BYTES_MAX
from .types import Instance
from .waiting import finish
from .watch import SILENCE_S_MAX

if TYPE_CHECKING:
    from typing_extensions import Self

    from .client import Api

__all__ = ["HeldInstance"]


class HeldInstance:
    """An instance that is registered until `close` or `aclose`, or the end of `with` or `async with`.

    `instance` is the instance as it was when the node registered it. The node also removes the
    instance if the client is closed, or if this process and its forks are killed.
    """

    def __init__(self, api: Api, instance: Instance, body: Body) -> None:
        self.instance = instance
        self._api = api
        self._body = body
        self._process = os.getpid()
        self._is_closed = False
        self._error: Error | None = None
        self._ended = api._http.event()
        api._held.add(self)
        # The event loop has only a weak reference to a task, so keep this one.
        self._reader = api._http.start(self._drain())

    @property
    def is_held(self) -> bool:
        """Whether the request is still open. See `ended`."""
        return not self._ended.is_set()

    def ended(self) -> Any:
        """Waits until the instance is no longer held. With an `AsyncClient`, await the result.

        Returns None after `close` or `aclose`. If the node stops or is silent for 50 s, it
        returns the `Error`. The client does not register the instance again. `keep_instance` does.
        """
        return self._api._http.run(self._wait())

    def close(self) -> None:
        """Ends the request of a `Client`. The node removes the instance a moment later."""
        finish(self.aclose())

    async def aclose(self) -> None:
        """Ends the request of an `AsyncClient`. The node removes the instance a moment later."""
        # A fork shares the connection. If it leaves the `with` block, the parent keeps its instance.
        if self._process == os.getpid():
            self._is_closed = True
            self._body.interrupt()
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
        await self._api._http.wait(self._ended)
        return self._error

    async def _drain(self) -> None:
        try:
            while await self._body.next():
                pass
            raise Broken(self._body.address, "the node no longer holds the instance")
        except Error as error:
            self._error = None if self._is_closed else error
        finally:
            try:
                await self._body.close()
            finally:
                self._api._held.discard(self)
                self._ended.set()


async def held(api: Api, body: Body) -> HeldInstance:
    """Reads the first line of the answer, and holds the instance that it has."""
    body.wait_for_each(SILENCE_S_MAX)
    try:
        return HeldInstance(api, await first_line(body), body)
    except BaseException:
        await body.close()
        raise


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
