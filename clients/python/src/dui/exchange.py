"""Exchange: sends a request, and returns the answer. Any node may answer."""

from __future__ import annotations

import io
import json
import os
import socket
import ssl
import time
from collections.abc import Awaitable, Iterator, Mapping
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from typing import Callable, Optional, TypeVar

import httpx

from . import environment, tls
from .errors import BadAddress, Broken, Error, NoAnswer, NotUnderstood, Problem, Timeout, Unreachable, Untrusted
from .nodes import Nodes, best, may_be_done, worth_another
from .reading import read
from .waiting import Http, now

T = TypeVar("T")

REQUEST_ID = "dui-request-id"
CONNECT_S_MAX = 5.0
# Maximum size of an answer. It is enough for 1,024 events of 8 KiB if JSON has to escape each
# byte.
ANSWER_BYTES_MAX = 64 * 1024 * 1024
# Longest wait for the next bytes of a download.
PIECE_S_MAX = 60.0
# How long after its first try a change can be repeated. The managers remember ids for ten
# minutes.
REPEAT_S_MAX = 300.0


@dataclass(frozen=True)
class Call:
    """A request that can be sent to any node.

    `timeout` is the longest wait for the answer, in seconds. `repeatable` says whether the
    request is idempotent, so that the client may repeat it.
    """

    method: str
    path: str
    timeout: float
    repeatable: bool
    body: bytes = b""
    headers: Mapping[str, str] = field(default_factory=dict)


class Exchange:
    """Sends calls to one node. If this node is gone, leaves or fails, it uses the next one."""

    def __init__(self, http: Http, nodes: Nodes, token: Optional[str]) -> None:
        self.http = http
        self.nodes = nodes
        self.token_file: str | None = None
        self.server_name: str | None = None
        self._token = token

    async def ask(self, call: Call, receive: Callable[[Body], Awaitable[T]]) -> T:
        """Sends a call. Returns the result of `receive` for the answer."""
        errors: list[Error] = []
        unknown: list[Error] = []
        began, tokens = now(), list[Optional[str]]()
        while True:
            address = self.nodes.current
            try:
                if unknown and REQUEST_ID in call.headers:
                    # The managers know a request id only together with its caller.
                    return await receive(await self._send(call, address, tokens[-1]))
                return await receive(await self._open(call, address, tokens.append))
            except Error as error:
                errors.append(error)
                # The tries of a change that a node may have carried out. Other errors would hide that.
                unknown = [it for it in errors if call.method != "GET" and may_be_done(it)]
                # If this process was paused for minutes, the managers might have forgotten the id
                # of a change. Then the second write could replace a newer value.
                is_late = bool(unknown) and now() - began > REPEAT_S_MAX
                pause = None if is_late else self.nodes.pause_before_next(errors, address, call.repeatable)
                if pause is None:
                    told = best(unknown or self.nodes.latest(errors))
                    # Only these statuses tell of the data. A node can give the others before it looks
                    # for an earlier try.
                    is_early = isinstance(error, Problem) and error.status not in (404, 409, 410, 412, 504)
                    if told is not error and (worth_another(error, True) or (is_early and unknown)):
                        raise told from error
                    raise
            await self.http.sleep(pause)

    async def _open(self, call: Call, address: str, note: Callable[[str | None], None] = lambda _: None) -> Body:
        """As `_send`. If the node refuses the token, and its file has another one, sends once more.

        `note` gets each token that is sent.
        """
        note(sent := self._token)
        try:
            return await self._send(call, address, sent)
        except Problem as problem:
            if problem.status != 401 or not (path := self.token_file):
                raise
            self._token = await self.http.call(lambda: environment.token_again(path)) or self._token
            if self._token == sent:
                raise
        note(self._token)
        return await self._send(call, address, self._token)

    async def _send(self, call: Call, address: str, token: str | None) -> Body:
        """Returns the answer if its status is a success. Otherwise raises its problem."""
        headers = {"authorization": f"Bearer {token}"} if token else {}
        limits = dict.fromkeys(("pool", "write", "read"), call.timeout)
        limits["connect"] = min(call.timeout, CONNECT_S_MAX)
        until = time.monotonic() + call.timeout
        with explained(address, limits):
            request = httpx.Request(
                call.method,
                address + call.path,
                headers={**headers, **call.headers},
                content=call.body,
                extensions={"timeout": limits, "sni_hostname": self.server_name},
            )
            response = await self.http.send(request)
        body = Body(self.http, response, address, limits, until)
        if response.is_success:
            return body
        try:
            problem = await body.json(Problem)
        except NotUnderstood:
            raise NotUnderstood(address, f"status {response.status_code}") from None
        raise problem


class Body:
    """The bytes of an answer, as they arrive."""

    def __init__(self, http: Http, response: httpx.Response, address: str, limits: dict[str, float], until: float):
        self.address = address
        self.headers = response.headers
        self._http = http
        self._response = response
        self._chunks = http.chunks(response)
        self._limits = limits
        self._until = until

    async def next(self) -> bytes:
        """The next bytes. Empty at the end."""
        with explained(self.address, self._limits):
            return await self._http.next(self._chunks)

    def wait_for_each(self, seconds: float) -> None:
        """Sets how long `next` waits. Call this before the first `next`."""
        self._limits["read"] = seconds

    async def whole(self) -> bytes:
        """All bytes."""
        parts, size = [], 0
        try:
            while chunk := await self.next():
                parts.append(chunk)
                size += len(chunk)
                if size > ANSWER_BYTES_MAX:
                    raise NotUnderstood(self.address, f"an answer of more than {ANSWER_BYTES_MAX} bytes")
                if time.monotonic() > self._until:
                    raise Timeout(self.address, f"{self._limits['read']:g} s")
        finally:
            await self.close()
        return b"".join(parts)

    async def download(self) -> bytes:
        """All bytes, however many they are, for as long as they keep arriving."""
        self.wait_for_each(PIECE_S_MAX)
        parts = io.BytesIO()
        try:
            while chunk := await self.next():
                parts.write(chunk)
        finally:
            await self.close()
        return parts.getvalue()

    async def json(self, kind: type[T]) -> T:
        """The whole answer, converted from JSON to this type."""
        text = await self.whole()
        try:
            return read(kind, json.loads(text))
        except (TypeError, ValueError) as why:
            raise NotUnderstood(self.address, str(why)) from why

    def interrupt(self) -> None:
        """Ends the connection, and with it a `next` that waits in another thread or task.

        `close` is not enough, because a socket stays open while a thread waits for it.
        """
        if not self._response.is_closed:
            with suppress(OSError):
                self._response.extensions["network_stream"].get_extra_info("socket").shutdown(socket.SHUT_RDWR)

    async def close(self) -> None:
        await self._http.close(self._response)


@contextmanager
def explained(address: str, limits: Mapping[str, float]) -> Iterator[None]:
    """Converts an error of httpx to an error of this package."""
    try:
        yield
    except (httpx.LocalProtocolError, httpx.InvalidURL, UnicodeError) as why:
        raise BadAddress(address, f"a part of the request cannot be sent ({why})") from why
    # An SSLError is an OSError, and httpx does not convert all of them.
    except (httpx.HTTPError, OSError) as why:
        raise _no_answer(why, address, limits) from why


def _no_answer(error: Exception, address: str, limits: Mapping[str, float]) -> NoAnswer:
    cause = _innermost(error)
    if isinstance(cause, ssl.SSLError):
        why = tls.explain(cause)
        if why:
            return Untrusted(address, why)
    reason = str(cause) or type(cause).__name__
    if isinstance(cause, OSError) and cause.errno:
        # Use the texts of the system, because asyncio has others. If the number is negative,
        # the lookup of a name has failed.
        reason = os.strerror(cause.errno) if cause.errno > 0 else str(cause.strerror)
    if isinstance(error, (httpx.ConnectError, httpx.ConnectTimeout)):
        return Unreachable(address, reason)
    if isinstance(error, httpx.TimeoutException):
        return Timeout(address, f"{limits['read']:g} s")
    return Broken(address, reason)


def _innermost(error: BaseException) -> BaseException:
    """The innermost error, which names the cause.

    httpcore does not set the cause of its errors. It has each cause as an argument.
    """
    while True:
        inside = [error.__cause__, *error.args]
        deeper = next((each for each in inside if isinstance(each, BaseException)), None)
        if deeper is None:
            return error
        error = deeper
