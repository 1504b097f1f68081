"""Asking: the kinds of requests from which the methods of a client are made."""

from __future__ import annotations

from collections.abc import Awaitable, Mapping
from typing import TypeVar

from .errors import Problem
from .exchange import Body, Call, Exchange
from .paths import with_query
from .waiting import Runtime

T = TypeVar("T")

TIMEOUT_S = 5.0
"""The longest wait for an answer, if a client has no other `timeout`."""
# Longest wait for a request that the leader carries out. The node itself limits this time,
# and answers with the result.
OPERATE_S_MAX = 20.0
# The node itself limits the time for a write, for a query, and for its wait for a leader. The
# client waits for this much longer, because of the network.
MARGIN_S = 4.0
NO_HEADERS: Mapping[str, str] = {}
OCTETS = {"content-type": "application/octet-stream"}


class Asking:
    """The base of each group of methods."""

    _timeout: float
    _runtime: Runtime
    _exchange: Exchange

    async def _get(self, kind: type[T], path: str, **parameters: object) -> T:
        return await self._ask(kind, Call("GET", with_query(path, **parameters), self._timeout, True))

    async def _post(self, kind: type[T], path: str, timeout: float, **parameters: object) -> T:
        return await self._ask(kind, Call("POST", with_query(path, **parameters), timeout, False))

    async def _operate(self, kind: type[T], path: str, **parameters: object) -> T:
        """Sends an operator's request about managers.

        The request is idempotent, so the client may repeat it.
        """
        return await self._ask(kind, Call("POST", with_query(path, **parameters), OPERATE_S_MAX, True))

    async def _read_agreed(self, kind: type[T], path: str) -> T:
        """Sends a read that needs the leader."""
        return await self._ask(kind, Call("GET", path, self._agreed_s_max, True))

    async def _write_once(
        self, kind: type[T], method: str, path: str, body: bytes = b"", headers: Mapping[str, str] = NO_HEADERS
    ) -> T:
        """Sends a write. Even if it is sent several times, the managers do it only once."""
        return await self._ask(kind, Call(method, path, self._agreed_s_max, True, body, headers, has_id=True))

    @property
    def _agreed_s_max(self) -> float:
        """The longest wait for an answer that needs the leader."""
        return self._timeout + MARGIN_S

    async def _ask(self, kind: type[T], call: Call) -> T:
        async def read(body: Body) -> T:
            return await body.json(kind)

        return await self._exchange.ask(call, read)


async def unless_unknown(answer: Awaitable[T]) -> T | None:
    """Returns the answer, or None if the error is an unknown key."""
    try:
        return await answer
    except Problem as problem:
        if problem.code == "unknown_key":
            return None
        raise


def octets(value: bytes | str) -> bytes:
    """Converts text to UTF-8. Programs also pass None and binary files."""
    if isinstance(value, (bytes, bytearray, memoryview)):
        return value
    return value.encode() if isinstance(value, str) else b"".join(value or ())
