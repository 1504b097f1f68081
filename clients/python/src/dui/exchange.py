"""Exchange: sends a request, and returns the answer. Any node may answer."""

from __future__ import annotations

import io
import json
import math
import os
import ssl
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from functools import partial
from typing import Any, Literal, TypeVar

import h11

from . import environment, tls
from .batching import SMALL_BYTES_MAX, Batched
from .connection import Connection
from .errors import BadAddress, Broken, Closed, Error, NoAnswer, NotUnderstood, Problem, Timeout, Unreachable, Untrusted
from .nodes import Nodes, best, may_be_done, worth_another
from .pool import Pool
from .process import PerProcess, Process, Scope
from .reading import read
from .reports import LOG
from .request_id import RequestIds
from .signals import Signal, now
from .usher import Rank, ranked
from .waiting import Runtime

T = TypeVar("T")

REQUEST_ID = "dui-request-id"
JSON = {"content-type": "application/json"}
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

    `timeout` is the longest wait for the answer of one node, in seconds. `repeatable` says whether
    the request is idempotent, so that the client may repeat it.
    """

    method: str
    path: str
    timeout: float
    repeatable: bool
    body: bytes = b""
    headers: Mapping[str, str] = field(default_factory=dict)
    # Whether it gets a request id, so that the managers do it only once.
    has_id: bool = False
    # Whether the node delays its answer on purpose. Such a call does not count as a short request.
    # With `is_single`, it has a turn until it has a connection.
    waits: bool = False
    # It is called as soon as a try has an open connection.
    on_connection: Callable[[], None] = lambda: None
    # Whether it renews or ends a lease. Such calls take turns only among themselves, and the usher wakes them first.
    is_urgent: bool = False
    # Whether the caller tries again itself. Then a failure only turns the client to the next node.
    is_single: bool = False
    # The time at which the call ends, with all its tries.
    until: float = math.inf
    # By default, only the end of the client interrupts the call.
    scope: Scope | None = None
    # The type of its connection, if it needs one of its own.
    connection: type[Connection] | None = None
    # If set, it can travel in a batch with calls of the same purpose. One kind can stall while the others go on.
    purpose: Literal["read", "stale", "write"] | None = None


class Exchange:
    """Sends calls to one node. If this node is gone, leaves or fails, it uses the next one."""

    def __init__(self, runtime: Runtime, nodes: Nodes, token: str | None, context: ssl.SSLContext) -> None:
        self.nodes = nodes
        self.token_file: str | None = None
        self.server_name: str | None = None
        self.tied_leases: bool | None = None
        self._token = token
        self._context = context
        self.request_ids = RequestIds()
        self._pool = PerProcess(lambda: Pool(Process(runtime)))

    @property
    def process(self) -> Process:
        return self._pool.get().process

    async def ask(self, call: Call, receive: Callable[[Body], Awaitable[T]]) -> T:
        """Sends a call. Returns the result of `receive` for the answer."""
        if not call.is_urgent:
            return await self._ask(call, receive)
        with ranked(Rank.FIRST):
            return await self._ask(call, receive)

    async def _ask(self, call: Call, receive: Callable[[Body], Awaitable[T]]) -> T:
        pool, ticket, request_id = self._pool.get(), Signal(), None
        scope = call.scope or pool.process.scope()
        turns = pool.connecting_turns if call.waits else pool.urgent_turns if call.is_urgent else pool.turns
        # The calls before it may have to try each node.
        patience, is_answered = call.timeout * self.nodes.count, False
        # A wait with several tries would need a turn for each.
        takes_turn = call.is_single or not call.waits
        try:
            if takes_turn and not await turns.admit(ticket, scope, patience, call.until):
                raise Timeout(self.nodes.current, "the time that this call has waited for its turn")
            if takes_turn and call.waits:
                call = replace(call, on_connection=partial(turns.leave, ticket, is_answered=True))
            if call.has_id and REQUEST_ID not in call.headers:
                request_id = self.request_ids.take()
                call = replace(call, headers={**call.headers, REQUEST_ID: str(request_id)})
            answer = await self._try_nodes(call, scope, receive)
            is_answered = True
            return answer
        except Problem as problem:
            is_answered = not problem.may_pass
            raise
        finally:
            turns.leave(ticket, is_answered)
            if request_id and not pool.process.is_inherited:
                self.request_ids.give_back(request_id)

    async def open(
        self, call: Call, address: str, scope: Scope, note: Callable[[str | None], None] = lambda _: None
    ) -> Body:
        """Sends a call to this node at once, and returns the answer if its status is a success.

        If the node refuses the token, and its file has another one, it sends the call once more.
        `note` gets each token that is sent.
        """
        note(sent := self._token)
        try:
            return await self._send(call, address, scope, sent)
        except Problem as problem:
            if problem.status != 401 or not (path := self.token_file):
                raise
            until = min(now() + call.timeout, call.until)
            self._token = await scope.call(lambda: environment.token_again(path), until) or self._token
            if self._token == sent:
                raise
        note(self._token)
        return await self._send(call, address, scope, self._token)

    async def _try_nodes(self, call: Call, scope: Scope, receive: Callable[[Body], Awaitable[T]]) -> T:
        errors: list[Error] = []
        unknown: list[Error] = []
        tokens: list[str | None] = []
        began = now()
        while True:
            address = self.nodes.current
            try:
                if unknown and call.has_id:
                    # The managers know a request id only together with its caller.
                    body = await self._send(call, address, scope, tokens[-1])
                else:
                    body = await self.open(call, address, scope, tokens.append)
                body.asked = began
                return await receive(body)
            except Closed:
                raise
            except Error as error:
                if call.is_single:
                    if error.may_pass or worth_another(error, True):
                        self.nodes.turn_from(address)
                    raise
                errors.append(error)
                # The tries of a change that a node may have carried out. Other errors would hide that.
                unknown = [it for it in errors if call.method != "GET" and may_be_done(it)]
                # If this process was paused for minutes, the managers might have forgotten the id
                # of a change. Then the second write could replace a newer value.
                is_late = bool(unknown) and now() - began > REPEAT_S_MAX
                pause = None if is_late else self.nodes.pause_before_next(errors, address, call.repeatable)
                if pause is None or now() + pause >= call.until:
                    told = best(unknown or self.nodes.latest(errors))
                    # Only these statuses tell of the data. A node can give the others before it looks
                    # for an earlier try.
                    is_early = isinstance(error, Problem) and error.status not in (404, 409, 410, 412, 504)
                    if told is not error and (worth_another(error, True) or (is_early and unknown)):
                        raise told from error
                    raise
                LOG.debug("trying a request again: %s", error)
            await scope.sleep(pause)

    async def _send(self, call: Call, address: str, scope: Scope, token: str | None) -> Body:
        limit = max(min(call.timeout, call.until - now()), 0)
        if not limit:
            raise Timeout(address, "the time that was left")
        if not call.purpose or len(call.path) + len(call.body) > SMALL_BYTES_MAX:
            return await succeeded(await self._request(call, address, scope, token, limit))
        it = Batched(call.method, call.path, call.headers, call.body, now() + limit)
        batches = self._pool.get().batches
        with batches.joined(it, address, (token, call.purpose), partial(self._post, address, token)) as lane:
            if not await batches.wait(it, lane, scope):
                raise Timeout(address, f"{round(limit, 3):g} s")
            if it.error:
                raise it.error
            if it.status:
                return await succeeded(Answered(address, it.status, it.answer))
            return await succeeded(await self._request(call, address, scope, token, limit, it.until))

    async def _post(self, address: str, token: str | None, batch: bytes, limit: float) -> AsyncIterator[bytes] | None:
        """Sends a batch. No caller's scope may end the calls of the others."""
        call = Call("POST", "/v1/consistent:batch", limit, False, batch, JSON)
        body = await self._request(call, address, self.process.scope(), token, limit)
        try:
            return (await succeeded(body)).lines()
        except Problem as problem:
            if problem.code != "unknown_path":
                return None
        except NotUnderstood:
            if body.status // 100 != 4:
                # A proxy may have passed the batch on.
                raise
        self._pool.get().batches.note_unknown(address)
        return None

    async def _request(
        self, call: Call, address: str, scope: Scope, token: str | None, limit: float, until: float = math.inf
    ) -> Body:
        """Returns the answer, whatever its status is."""
        headers = {"authorization": f"Bearer {token}"} if token else {}
        pool = self._pool.get()
        connection = pool.take(address, scope, call.connection)
        body = Body(pool, connection, limit)
        body.until = min(body.until, until)
        try:
            with explained(connection, limit):
                if not connection.is_open:
                    await connection.open(self._context, self.server_name, now() + min(limit, CONNECT_S_MAX))
                call.on_connection()
                head = await connection.request(
                    call.method, call.path, {**headers, **call.headers}, call.body, body.until
                )
        except BaseException:
            body.close()
            raise
        body.headers = {name.decode(): value.decode("latin-1") for name, value in head.headers}
        body.status = head.status_code
        return body


async def succeeded(body: Body) -> Body:
    """Raises the problem of an answer that is no success."""
    if body.status < 300:
        return body
    try:
        problem = await body.json(Problem)
    except NotUnderstood:
        raise NotUnderstood(body.address, f"status {body.status}") from None
    raise problem


class Body:
    """The bytes of an answer, as they arrive. `asked` is the time of the first try of its call."""

    def __init__(self, pool: Pool, connection: Connection, limit: float) -> None:
        self._pool = pool
        self.connection = connection
        self._closed = Signal()
        self._limit = limit
        self.address = connection.address
        self.status = 0
        self.headers: Mapping[str, str] = {}
        self.asked = now()
        self.until = self.asked + limit

    def wait_for_each(self, seconds: float) -> None:
        """Lets the answer last for any time, if it never pauses for this long."""
        self._limit, self.until = seconds, math.inf

    async def next(self) -> bytes:
        """The next bytes. Empty at the end."""
        with explained(self.connection, self._limit):
            return await self.connection.next(min(now() + self._limit, self.until))

    async def whole(self) -> bytes:
        """All bytes."""
        parts, size = [], 0
        try:
            while chunk := await self.next():
                parts.append(chunk)
                size += len(chunk)
                if size > ANSWER_BYTES_MAX:
                    raise NotUnderstood(self.address, f"an answer of more than {ANSWER_BYTES_MAX} bytes")
        finally:
            self.close()
        return b"".join(parts)

    async def lines(self) -> AsyncIterator[bytes]:
        """Each complete line."""
        line = bytearray()
        try:
            while chunk := await self.next():
                *ends, rest = chunk.split(b"\n")
                for end in ends:
                    yield bytes(line + end)
                    line.clear()
                line += rest
                if len(line) > ANSWER_BYTES_MAX:
                    raise NotUnderstood(self.address, f"an answer of more than {ANSWER_BYTES_MAX} bytes")
        finally:
            self.close()

    async def download(self) -> bytes:
        """All bytes, however many they are, for as long as they keep arriving."""
        self.wait_for_each(PIECE_S_MAX)
        parts = io.BytesIO()
        try:
            while chunk := await self.next():
                parts.write(chunk)
        finally:
            self.close()
        return parts.getvalue()

    async def json(self, kind: type[T]) -> T:
        """The whole answer, converted from JSON to this type."""
        try:
            return read(kind, await self._parsed())
        except (TypeError, ValueError) as why:
            raise NotUnderstood(self.address, str(why)) from why

    async def _parsed(self) -> Any:
        return json.loads(await self.whole())

    def close(self) -> None:
        """Only the reader may call this. Others end the scope of the call."""
        if self._closed.set():
            self._pool.give_back(self.connection)

    def __del__(self) -> None:
        # A program can drop a stream without closing it. The collector can run inside the pool's
        # methods, so the connection must not become idle.
        if not self._closed.is_set:
            self.connection.close()
            self.close()


class Answered(Body):
    """An answer that came in a batch. It has only `json`."""

    def __init__(self, address: str, status: int, parsed: Any) -> None:
        self.address, self.status, self._value = address, status, parsed

    async def _parsed(self) -> Any:
        return self._value

    def __del__(self) -> None:
        """It has no connection."""


@contextmanager
def explained(connection: Connection, limit: float) -> Iterator[None]:
    """Converts an error of a connection to an error of this package."""
    try:
        yield
    except (h11.LocalProtocolError, UnicodeError) as why:
        raise BadAddress(connection.address, f"a part of the request cannot be sent ({why})") from why
    except (h11.RemoteProtocolError, OSError) as why:
        # The end of a scope breaks its connections.
        connection.scope.check()
        raise no_answer(why, connection, limit) from why


def no_answer(error: Exception, connection: Connection, limit: float) -> NoAnswer:
    address = connection.address
    reason = str(error) or type(error).__name__
    if isinstance(error, ssl.SSLError):
        if why := tls.explain(error):
            return Untrusted(address, why)
    elif isinstance(error, OSError) and error.errno:
        # If the number is negative, the lookup of a name has failed.
        reason = os.strerror(error.errno) if error.errno > 0 else str(error.strerror)
    if not connection.is_open:
        return Unreachable(address, reason)
    if isinstance(error, TimeoutError):
        return Timeout(address, f"{round(limit, 3):g} s")
    return Broken(address, reason)
