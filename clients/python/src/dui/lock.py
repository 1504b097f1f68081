"""Locks and elections: only one client at a time has a lock, or leads."""

from __future__ import annotations

import asyncio
import threading
from collections import deque
from collections.abc import Callable
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, Optional, Union

from .errors import Broken, Error, Problem, Timeout, Unreachable
from .exchange import Call
from .paths import duration, escape, with_query
from .types import Lease, LockPlace, LockQueue
from .waiting import Stream, finish, now

if TYPE_CHECKING:
    from typing_extensions import Self

    from .client import Api

__all__ = ["Leadership", "Lock", "Observe"]

# A client waits for this time at one node, and then asks again. So it notices if its
# connection is dead.
ROUND_S = 20.0
# Wait after an error, before the client asks again.
PAUSE_S = 0.1
# Divisors of the time to live: for the interval between renewals, for the silence after which the
# next node is asked too, and for the pause after all nodes have refused.
RENEWALS, TRIES, TRIES_MAX = 4, 6, 24


class Kept:
    """A lease that is renewed until `end`.

    After a renewal, the lease exists at least for its time to live, which begins when the
    renewal is sent. So the holder knows how long the lease certainly exists. A slow renewal stays
    open beside the next one, because its answer still counts.
    """

    def __init__(self, api: Api, lease: Lease, asked: float) -> None:
        self.id = lease.id
        self._api = api
        self._ttl = lease.ttl_ms / 1_000
        self._ends = asked + self._ttl
        self._is_over = False
        # The nodes at which renewals wait, by the times at which they began.
        self._open: dict[float, str] = {}
        self._guard = threading.Lock()
        self._stop = api._http.start(self._keep())

    @property
    def is_certain(self) -> bool:
        """Whether the lease still exists for certain."""
        return not self._is_over and now() < self._ends

    async def end(self) -> None:
        """Ends the lease."""
        self.stop()
        await self._api._write_once(dict, "DELETE", f"/v1/leases/{escape(self.id)}")

    def stop(self) -> None:
        """Stops renewing the lease."""
        self._is_over = True
        self._stop()

    def _until_due(self) -> float:
        """A slow answer has used up a part of the interval already."""
        return self._ends - self._ttl + self._ttl / RENEWALS - now()

    async def _keep(self) -> None:
        http, latest = self._api._http, 0.0
        cancels: deque[Callable[[], object]] = deque(maxlen=TRIES_MAX)
        try:
            while self.is_certain:
                silent = self._open.get(latest)
                if self._until_due() <= 0 and (not silent or now() >= latest + self._ttl / TRIES):
                    if silent:
                        self._api._exchange.nodes.turn_from(silent)
                    latest = now()
                    cancels.append(http.start(self._renew(latest)))
                pause = self._until_due()
                await http.sleep(pause if pause > 0 else self._ttl / TRIES_MAX)
        finally:
            for cancel in cancels:
                cancel()

    async def _renew(self, asked: float) -> None:
        """Asks the next node at once if one refuses."""
        exchange, call = self._api._exchange, Call("PUT", f"/v1/leases/{escape(self.id)}", self._ttl, True)
        for _ in range(exchange.nodes.count):
            address = self._open[asked] = exchange.nodes.current
            try:
                await (await exchange._open(call, address)).json(Lease)
                with self._guard:
                    self._ends = max(self._ends, asked + self._ttl)
                return
            except Error as error:
                if isinstance(error, Problem) and error.code == "unknown_lease":
                    self._is_over = True
                if self._is_over or now() >= asked + self._ttl / TRIES:
                    return
                exchange.nodes.turn_from(address)
            finally:
                self._open.pop(asked, None)


@dataclass(frozen=True)
class HeldLock:
    """A lock that a client has, as the API reports it."""

    name: str
    key: str
    token: int
    lease: str


class Lock:
    """A lock that this client has, until `release`, or until the end of `with` or `async with`.

    `token` is the fencing token. Each later holder has a higher one. Send it with each write,
    so that the other side can refuse lower ones. `key` is the key of the consistent entry that
    exists as long as the client has the lock. When `lease` ends, the client loses the lock.
    """

    def __init__(self, api: Api, held: HeldLock, kept: Kept) -> None:
        self.name, self.key, self.token, self.lease = held.name, held.key, held.token, held.lease
        self._api = api
        self._kept = kept

    @property
    def is_certain(self) -> bool:
        """Whether the client still has the lock for certain.

        It is False if the client could not renew the lock for a while. Then another client may
        have it.
        """
        return self._kept.is_certain

    def release(self) -> Any:
        """Releases the lock, and returns when the next client can have it.

        With an `AsyncClient`, await the result. If the client had already lost the lock, the
        error is a `Problem` with the code `unknown_lease`.
        """
        return self._api._http.run(self._kept.end())

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        finish(self._leave())

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self._leave()

    async def _leave(self) -> None:
        try:
            await self._kept.end()
        except Error:
            pass  # It ends by itself, or has ended.


class Leadership(Lock):
    """The leadership of this client in an election.

    It lasts until `resign`, or until the end of `with` or `async with`.
    """

    def proclaim(self, value: Union[bytes, str]) -> Any:
        """Announces another value.

        With an `AsyncClient`, await the result. If the client no longer leads, the error is a
        `Problem` with the code `lock_lost`.
        """
        path = with_query(f"/v1/elections/{escape(self.name)}/proclaim", lease=self.lease)
        body = value.encode() if isinstance(value, str) else value
        return self._api._http.run(self._api._write_once(dict, "POST", path, body))

    def resign(self) -> Any:
        """Ends the leadership. It is the same as `release`."""
        return self.release()


class Observe(Stream[Optional[LockPlace]]):
    """Follows the leader of an election, and the value that the leader announces.

    The first item is the present leader. Each later item follows a change. An item is None if
    no client leads. After an error, the next call tries again.
    """

    def __init__(self, api: Api, name: str) -> None:
        self._api = api
        self._name = name
        self._known: Optional[int] = None

    async def _next(self) -> Optional[LockPlace]:
        while True:
            wait = None if self._known is None else duration(ROUND_S)
            path = with_query(f"/v1/elections/{escape(self._name)}", after=self._known, wait=wait)
            call = Call("GET", path, ROUND_S + self._api._agreed_s_max, True)
            queue = await self._api._ask(LockQueue, call)
            leader = queue.holders[0] if queue.holders else None
            revision = leader.revision if leader else 0
            if revision != self._known:
                self._known = revision
                return leader


async def grant(api: Api, ttl: float) -> Kept:
    """Creates a lease, and begins to renew it."""
    asked = now()
    return Kept(api, await api._write_once(Lease, "POST", with_query("/v1/leases", ttl=duration(ttl))), asked)


async def take(api: Api, path: str, value: bytes, ttl: float, wait: Optional[float]) -> tuple[HeldLock, Kept]:
    """Waits until this client has the lock or leads."""
    until = None if wait is None else now() + wait
    kept = await grant(api, ttl)
    try:
        while True:
            left = ROUND_S if until is None else max(until - now(), 0)
            round_s = min(left, ROUND_S)
            # The client may repeat this request, because the lease already has its place in
            # the queue.
            full = with_query(path, lease=kept.id, wait=duration(round_s))
            try:
                call = Call("POST", full, round_s + api._agreed_s_max, True, value)
                held, is_held = await api._ask(HeldLock, call), False
                if kept.is_certain:
                    return held, kept
            except Error as error:
                is_held = isinstance(error, Problem) and error.code == "lock_held"
                is_late = until is not None and now() >= until
                if is_late or not is_held and not (may_pass(error) and kept.is_certain):
                    raise
            if not kept.is_certain:
                # This process was paused before it read the answer, or no node has renewed the
                # lease for a while. If the lease still exists, the client goes on renewing it,
                # and asks again.
                kept.stop()
                asked = now()
                call = Call("PUT", f"/v1/leases/{escape(kept.id)}", api._agreed_s_max, True)
                kept = Kept(api, await api._ask(Lease, call), asked)
            if not is_held:
                await api._http.sleep(PAUSE_S)
    except (Exception, asyncio.CancelledError, KeyboardInterrupt):
        # End the lease, so that the next client does not have to wait for it.
        try:
            await kept.end()
        except Error:
            pass
        raise


def may_pass(error: Error) -> bool:
    """Whether the same request may succeed later, without a change."""
    if isinstance(error, Problem):
        # The status 507 is an exception. It means that there is no memory for entries.
        return error.status == 429 or 500 <= error.status <= 504
    return isinstance(error, (Unreachable, Timeout, Broken))
