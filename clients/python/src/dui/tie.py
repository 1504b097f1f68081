"""Tie: a connection whose end proves to a node that this process has ended.

The client arms the connection with the byte `+`. If the node then sees an orderly end and nothing
else, it revokes the lease. So a living process must write the goodbye `-` before it closes the
connection in any way. Only `Armed` ever has an armed descriptor.

A tie is only a shortcut. Without one, the lease ends after its time to live.
"""

from __future__ import annotations

import _socket
import math
import os
import socket
import struct
import threading
from collections import OrderedDict
from collections.abc import Mapping
from contextlib import suppress
from typing import Any

import h11

from .connection import Connection
from .errors import Closed, Error, NotUnderstood, Problem
from .exchange import Call, Exchange, explained
from .lease import Kept
from .nodes import PAUSE_S_MAX, pause
from .paths import escape, with_query
from .process import Scope
from .reports import LOG
from .signals import Signal, listening, now
from .turns import Turns

# Each tie needs a file descriptor, and a thread or a task.
TIES_MAX = 128
# Each tie has a handshake of its own, so few begin at a time.
TYING_MAX = 4
# A tunnel has 127.0.0.1 at both ends, so its port could be the same as ours. Nodes refuse that source.
LOOPBACK_SOURCE = "127.100.117.105"
UPGRADE = {"connection": "upgrade", "upgrade": "dui-tie"}
# The node sends nothing, so only these probes show that its host has vanished.
KEEP_ALIVE = {"TCP_KEEPIDLE": 5, "TCP_KEEPALIVE": 5, "TCP_KEEPINTVL": 2, "TCP_KEEPCNT": 3}
# How long an address counts as a proxy or an older node.
REFUSED_S = 60.0
# A tie that has lasted this long ends the back-off.
STEADY_S = 2.0


class Armed(_socket.socket):
    """A socket whose only close says goodbye. In a forked child, it does nothing and stays open.

    The garbage collector calls finalizers in any order. So this is the socket itself, and not its
    owner. Its base is the type that gevent does not replace.
    """

    def __init__(self, descriptor: int) -> None:
        self._pid = os.getpid()
        self._mutex = threading.RLock()
        self._has_said_goodbye = False
        super().__init__(fileno=descriptor)
        self.setblocking(False)

    def say_goodbye(self) -> None:
        """Also ends a wait for the socket in another thread."""
        if self._pid == os.getpid():
            with self._mutex, suppress(OSError):
                if not self._has_said_goodbye:
                    self.send(b"-")
                    self._has_said_goodbye = True
                    self.shutdown(socket.SHUT_RDWR)

    def close(self) -> None:
        if self._pid == os.getpid():
            with self._mutex:
                self.say_goodbye()
                if not self._has_said_goodbye:
                    # This makes the close a reset, which proves nothing either.
                    with suppress(OSError):
                        self.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
                super().close()

    __del__ = close


class Tying(Connection):
    """The connection of a tie, until it is armed. It tells the node its own address."""

    async def request(
        self, method: str, path: str, headers: Mapping[str, str], body: bytes, until: float
    ) -> h11.Response | h11.InformationalResponse:
        assert self._socket, "only an open connection sends"
        host, port = self._socket.getsockname()[:2]
        source = f"[{host.partition('%')[0]}]:{port}" if ":" in host else f"{host}:{port}"
        return await super().request(method, with_query(path, **{"from": source}), headers, body, until)

    def recycle(self) -> bool:
        return False

    def arm(self) -> Armed:
        with self._mutex:
            self._check()
            if not self._socket or self._http.their_state is not h11.SWITCHED_PROTOCOL:
                raise NotUnderstood(self.address, "it has not switched the protocol")
            armed, self._socket = Armed(self._socket.detach()), None
        armed.send(b"+")
        return armed

    async def _resolve(self, host: str, port: int, until: float) -> list[tuple[int, Any]]:
        return await super()._resolve("127.0.0.1" if host.lower() == "localhost" else host, port, until)

    def _prepare(self, sock: socket.socket, host: str) -> None:
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
        for name, value in KEEP_ALIVE.items():
            if hasattr(socket, name):
                sock.setsockopt(socket.IPPROTO_TCP, getattr(socket, name), value)
        # Without a bind, a proxy on this host could get the same source port.
        sock.bind((LOOPBACK_SOURCE if host.startswith("127.") else "", 0))


class Ties:
    """The ties of a client in one process. `limit` is the longest wait for an answer."""

    def __init__(self, exchange: Exchange, limit: float) -> None:
        self._exchange = exchange
        self._process = exchange.process
        self._limit = limit
        self._mutex = threading.RLock()
        self._turns = Turns(self._process, TYING_MAX)
        self._placed: set[Kept] = set()
        # The leases that wait for a place, the oldest first.
        self._waiting: OrderedDict[Kept, None] = OrderedDict()
        # The addresses that can tie no lease: until when, and why.
        self._refusals: dict[str, tuple[float, Error]] = {}

    def add(self, lease: Kept) -> Signal:
        """Keeps a lease tied until its renewals end. Returns the signal that the first attempt is over."""
        tried = Signal()
        with self._mutex:
            has_place = len(self._placed) < TIES_MAX and not self._waiting
            if has_place:
                self._placed.add(lease)
            else:
                self._waiting[lease] = None
        if has_place:
            self._start(lease, tried)
        else:
            self._report(lease, f"a client ties at most {TIES_MAX} leases at a time")
            tried.set()
        lease.lost.listen(lambda: self._forget(lease))
        return tried

    def _forget(self, lease: Kept) -> None:
        """The keeper's loop calls this. So it waits neither for the mutex nor for a new thread."""
        self._waiting.pop(lease, None)
        self._placed.discard(lease)

    def _pass_on(self, lease: Kept) -> None:
        """Gives the place of a lost lease to the one that has waited longest."""
        if self._process.is_inherited:
            return
        with self._mutex:
            self._forget(lease)
            if len(self._placed) >= TIES_MAX or self._process.closed.is_set:
                return
            try:
                successor, _ = self._waiting.popitem(last=False)
            except KeyError:
                return
            self._placed.add(successor)
        self._start(successor, Signal())

    def _start(self, lease: Kept, tried: Signal) -> None:
        ended = Signal()
        ended.listen(tried.set)
        # A tie ends after the loss of its lease. So this runs in the tie's own thread or task, if it has got one.
        ended.listen(lambda: lease.lost.listen(lambda: self._pass_on(lease)))
        try:
            self._process.start(self._keep(lease, tried), ended)
        except RuntimeError as why:
            self._report(lease, why)

    async def _keep(self, lease: Kept, tried: Signal) -> None:
        scope, failures = self._process.scope(lease.lost), 0
        with suppress(Closed):
            while True:
                address, began = self._exchange.nodes.current, now()
                until, refusal = self._refusals.get(address, (0, None))
                if refusal and began < until:
                    if not tried.is_set:
                        self._report(lease, refusal)
                    tried.set()
                    # The client may turn to another node meanwhile.
                    await scope.sleep(PAUSE_S_MAX / 2)
                    continue
                try:
                    await self._hold(await self._open(lease, address, scope), lease, scope, tried)
                    LOG.debug("the tie of %s to the node at %s has ended", lease.what, address)
                except Closed:
                    raise
                except Error as error:
                    if is_lasting(error):
                        self._refusals[address] = now() + REFUSED_S, error
                    self._report(lease, error)
                tried.set()
                failures = 1 if now() - began > STEADY_S else failures + 1
                await scope.sleep(pause(failures))

    async def _open(self, lease: Kept, address: str, scope: Scope) -> Armed:
        path = f"/v1/leases/{escape(lease.id)}/tie"
        call = Call("POST", path, self._limit, True, headers=UPGRADE, connection=Tying)
        ticket = Signal()
        try:
            await self._turns.admit(ticket, scope, math.inf, math.inf)
            body = await self._exchange.open(call, address, scope)
        finally:
            self._turns.leave(ticket)
        try:
            assert isinstance(body.connection, Tying), "the call has asked for it"
            with explained(body.connection, self._limit):
                return body.connection.arm()
        finally:
            body.close()

    async def _hold(self, armed: Armed, lease: Kept, scope: Scope, tried: Signal) -> None:
        """Returns when the node has ended the connection."""
        try:
            with listening(scope.signals, armed.say_goodbye):
                lease.is_tied = True
                tried.set()
                while not await self._process.runtime.ready(armed, False, scope.signals, math.inf):
                    scope.check()
                scope.check()
        finally:
            lease.is_tied = False
            armed.close()

    def _report(self, lease: Kept, why: object) -> None:
        text = "%s is not tied to this process, so it would outlast a crash by up to %g s: %s"
        if self._exchange.tied_leases and lease.untied.set():
            self._process.warn_behind(text, lease.what, lease.ttl, why)
        else:
            LOG.debug(text, lease.what, lease.ttl, why)


def is_lasting(error: Error) -> bool:
    """Whether the address is that of a proxy or of an older node, or the client lacks the right."""
    if isinstance(error, Problem):
        return error.status == 403 or error.code in ("not_direct", "unknown_path", "wrong_method")
    return isinstance(error, NotUnderstood)
