"""Batching: small calls for consistent entries that wait at the same time travel in one request.

No timer holds a call back. The first few calls of a lane travel alone. Further ones wait until they
are a fifth of the lane's calls, and until the tasks that are ready have run. Only one try of a call
is batched, so its id, its time limit and its retries stay its own.
"""

from __future__ import annotations

import json
import math
import threading
from base64 import b64encode
from collections.abc import AsyncIterator, Awaitable, Callable, Hashable, Iterator, Mapping
from contextlib import contextmanager
from copy import copy
from dataclasses import dataclass, field
from typing import Any

from .errors import Broken, Error, NotUnderstood
from .process import Process, Scope
from .signals import Signal, now
from .waiting import Suspending

# A call with a larger path and body travels alone.
SMALL_BYTES_MAX = 2 * 1024
# So many calls of a lane travel alone.
ALONE_MAX = 4
# A node makes larger bodies wait behind uploads. The pool bounds the number of calls.
BATCH_BYTES_MAX = 16 * 1024
# After this time, a call no longer waits for more of its kind. Those under way may be stuck.
OVERDUE_S = 0.05
# For this long, a node or a proxy that does not know batches gets no other.
REFUSED_S = 60.0
FIELDS = {"dui-request-id": "id", "if-match": "if_match", "if-none-match": "if_none_match"}
HEAD, TAIL = b'{"operations":[', b"]}"

# Sends a body within a time, and returns the lines of the answer. None: the node has begun no call.
Post = Callable[[bytes, float], Awaitable["AsyncIterator[bytes] | None"]]


@dataclass(eq=False)
class Batched:
    """A try of a call. If it is done without a status or an error, it must travel alone."""

    method: str
    path: str
    headers: Mapping[str, str]
    body: bytes
    until: float
    began: float = field(default_factory=now)
    done: Signal = field(default_factory=Signal)
    status: int = 0
    answer: Any = None
    error: Error | None = None

    def encode(self) -> bytes:
        fields = {FIELDS[name]: value for name, value in self.headers.items() if name in FIELDS}
        fields.update(method=self.method, path=self.path, body_base64=b64encode(self.body).decode())
        return json.dumps(fields, separators=(",", ":")).encode()


@dataclass
class Lane:
    address: str
    post: Post
    # The calls that wait, and those under way.
    calls: set[Batched] = field(default_factory=set)
    waiting: dict[Batched, None] = field(default_factory=dict)
    # Whether a thread or task is about to take the waiting calls.
    is_gathering: bool = False


class Batches:
    """The lanes of a client in one process."""

    def __init__(self, process: Process) -> None:
        self._process = process
        # Reentrant, because a signal handler or the garbage collector can end a request.
        self._mutex = threading.RLock()
        self._lanes: dict[Hashable, Lane] = {}
        # When each address last refused a batch.
        self._refused: dict[str, float] = {}

    @contextmanager
    def joined(self, call: Batched, address: str, kind: Hashable, post: Post) -> Iterator[Lane]:
        """Counts a call in the lane of its kind."""
        # Another thread's loop may stand still.
        key = address, kind, isinstance(self._process.runtime, Suspending) and threading.get_ident()
        lane = Lane(address, post)
        try:
            with self._mutex:
                lane = self._lanes.setdefault(key, lane)
                lane.calls.add(call)
                if len(lane.calls) > ALONE_MAX and now() >= self._refused.get(address, -math.inf) + REFUSED_S:
                    lane.waiting[call] = None
                else:
                    call.done.set()
            self._gather_if_due(lane)
            yield lane
        finally:
            if not self._process.is_inherited:
                with self._mutex:
                    lane.waiting.pop(call, None)
                    lane.calls.discard(call)
                    if not lane.calls and self._lanes.get(key) is lane:
                        del self._lanes[key]
                self._gather_if_due(lane)

    async def wait(self, call: Batched, lane: Lane, scope: Scope) -> bool:
        """Returns whether the call is done in time."""
        if not await scope.wait(call.done, min(call.until, call.began + OVERDUE_S)):
            self._gather_if_due(lane)
        return await scope.wait(call.done, call.until)

    def note_unknown(self, address: str) -> None:
        self._refused[address] = now()

    def _gather_if_due(self, lane: Lane) -> None:
        with self._mutex:
            waiting, first = len(lane.waiting), next(iter(lane.waiting), None)
            if lane.is_gathering or not first:
                return
            if waiting * ALONE_MAX < len(lane.calls) - waiting and now() < first.began + OVERDUE_S:
                return
            lane.is_gathering = True
        try:
            self._process.start(self._gather(lane))
        except BaseException as why:
            # There may be no thread or loop for it, as at the end of a program.
            with self._mutex:
                alone, lane.waiting, lane.is_gathering = lane.waiting, {}, False
            for call in alone:
                call.done.set()
            if not isinstance(why, RuntimeError):
                raise

    async def _gather(self, lane: Lane) -> None:
        calls, parts, size = list[Batched](), list[bytes](), len(HEAD + TAIL)
        with self._mutex:
            for call in list(lane.waiting):
                size += len(part := call.encode()) + 1
                if calls and size > BATCH_BYTES_MAX:
                    break
                lane.waiting.pop(call, None)
                calls.append(call)
                parts.append(part)
            lane.is_gathering = False
        error: Error | None = Broken(lane.address, "the answer to a batch has ended early")
        try:
            self._gather_if_due(lane)
            if len(calls) < 2 or not await self._send(lane, HEAD + b",".join(parts) + TAIL, calls):
                error = None
        except Error as why:
            error = why
        finally:
            for call in calls:
                if not call.done.is_set:
                    # An exception gets the traceback of each place that raises it.
                    call.error = error and copy(error)
                    call.done.set()

    async def _send(self, lane: Lane, body: bytes, calls: list[Batched]) -> bool:
        """Passes each answer on. Returns False if the node has begun no call."""
        lines = await lane.post(body, max(it.until for it in calls) - now())
        if lines is None:
            return False
        async for line in lines:
            try:
                said = json.loads(line)
                call, status, answer = calls[said["index"]], int(said["status"]), said["body"]
            except (LookupError, TypeError, ValueError) as why:
                raise NotUnderstood(lane.address, "a wrong line in the answer to a batch") from why
            call.status, call.answer = status, answer
            call.done.set()
        return True
