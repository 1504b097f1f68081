"""Connection: HTTP/1.1 over one socket, which any thread or task can interrupt.

h11 and `ssl.SSLObject` only convert bytes, and the socket never blocks. So the one wait is
`_ready`, and it is the same for threads, gevent and asyncio.

If a thread closed a descriptor that another one reads, the system could give its number to the
next socket, and the reader would take that socket's bytes. So `close` only shuts down a socket
that is in use, and its user closes it.
"""

from __future__ import annotations

import os
import socket
import ssl
import threading
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from ipaddress import ip_address
from typing import Any

import h11

from .process import Scope
from .signals import now
from .waiting import is_ready

PIECE_BYTES = 64 * 1024


class Connection:
    """A connection to the node at a base URL. Its methods raise `Closed`, and the errors of sockets and of h11.

    `scope` is the scope of the request that uses it now.
    """

    def __init__(self, address: str, scope: Scope) -> None:
        self.address = address
        self.scope = scope
        self.is_open = False
        self._authority = address.partition("://")[2]
        self._http = h11.Connection(h11.CLIENT, max_incomplete_event_size=100 * 1024)
        self._socket: socket.socket | None = None
        self._tls: ssl.SSLObject | None = None
        self._incoming, self._outgoing = ssl.MemoryBIO(), ssl.MemoryBIO()
        # Reentrant, because a signal handler or the garbage collector can close a connection.
        self._mutex = threading.RLock()
        self._is_in_use = self._is_closed = False

    async def open(self, context: ssl.SSLContext, server_name: str | None, until: float) -> None:
        host, _, port = self._authority.rpartition(":")
        host = host.strip("[]")
        with self._in_use():
            await self._connect(await self._resolve(host, int(port), until), until)
            if self.address.startswith("https:"):
                self._tls = context.wrap_bio(self._incoming, self._outgoing, server_hostname=server_name or host)
                await self._shake_hands(self._tls, until)
        self.is_open = True

    async def request(
        self, method: str, path: str, headers: Mapping[str, str], body: bytes, until: float
    ) -> h11.Response | h11.InformationalResponse:
        """Sends a request, and returns the head of its answer, or of a switch of the protocol."""
        length = {"content-length": str(len(body))} if body or method in ("POST", "PUT") else {}
        fields = {"host": self._authority, **length, **headers}
        head = self._http.send(h11.Request(method=method, target=path, headers=list(fields.items()))) or b""
        self._http.send_with_data_passthrough(h11.Data(data=body))
        self._http.send(h11.EndOfMessage())
        with self._in_use():
            # A node can refuse a request and close the connection before it has read the body.
            with suppress(ConnectionError):
                await self._write(head + body[:PIECE_BYTES], until)
                for at in range(PIECE_BYTES, len(body), PIECE_BYTES):
                    await self._write(body[at : at + PIECE_BYTES], until)
            while not isinstance(event := await self._event(until), h11.Response):
                if isinstance(event, h11.InformationalResponse) and event.status_code == 101:
                    break
            return event

    async def next(self, until: float) -> bytes:
        """The next bytes of the answer. Empty at its end."""
        with self._in_use():
            while self._http.their_state is h11.SEND_BODY:
                if isinstance(event := await self._event(until), h11.Data) and event.data:
                    return bytes(event.data)
        return b""

    def recycle(self) -> bool:
        """Prepares the next request. Returns False if there can be none."""
        if self._is_closed or not (self._http.our_state is self._http.their_state is h11.DONE):
            return False
        self._http.start_next_cycle()
        return True

    def is_quiet(self) -> bool:
        """Whether the node has sent nothing since its last answer. Otherwise it has closed the connection."""
        return self._socket is not None and not is_ready(self._socket, False, 0)

    def close(self) -> None:
        """Ends the connection, and with it a wait in another thread or task."""
        if self.scope.process.is_inherited:
            return
        with self._mutex:
            self._is_closed = True
            if self._socket:
                # This also ends the connection if a forked child has a copy of the descriptor.
                with suppress(OSError):
                    self._socket.shutdown(socket.SHUT_RDWR)
                if not self._is_in_use:
                    self._socket.close()

    @contextmanager
    def _in_use(self) -> Iterator[None]:
        self.scope.check()
        try:
            with self._mutex:
                self._is_in_use = True
            self._check()
            yield
        finally:
            self._is_in_use = False
            if self._is_closed:
                self.close()

    def _check(self) -> None:
        self.scope.check()
        if self._is_closed:
            raise ConnectionAbortedError("it was closed")

    async def _ready(self, to_write: bool, until: float) -> socket.socket:
        assert self._socket, "only a connection that has begun to connect waits"
        while True:
            self._check()
            ready = await self.scope.process.runtime.ready(self._socket, to_write, self.scope.signals, until)
            # With gevent, this may now be a forked child, which must not take its parent's bytes.
            self._check()
            if ready:
                return self._socket
            if now() >= until:
                raise TimeoutError("timed out")

    async def _resolve(self, host: str, port: int, until: float) -> list[tuple[int, Any]]:
        with suppress(ValueError):
            return [(socket.AF_INET6 if ip_address(host).version == 6 else socket.AF_INET, (host, port))]
        found = await self.scope.call(lambda: socket.getaddrinfo(host, port, type=socket.SOCK_STREAM), until)
        if not found:
            raise TimeoutError("the lookup of the name timed out")
        return [(family, target) for family, _, _, _, target in found]

    async def _connect(self, targets: list[tuple[int, Any]], until: float) -> None:
        for tried, (family, target) in enumerate(targets):
            rest = len(targets) - tried
            try:
                # A silent address must leave time for the others.
                return await self._connect_to(family, target, now() + (until - now()) / rest)
            except OSError:
                if rest == 1:
                    raise

    async def _connect_to(self, family: int, target: Any, until: float) -> None:
        with self._mutex:
            if self._socket:
                self._socket.close()
            sock = self._socket = socket.socket(family, socket.SOCK_STREAM)
        sock.setblocking(False)
        sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self._prepare(sock, target[0])
        with suppress(BlockingIOError):
            sock.connect(target)
        await self._ready(True, until)
        if code := sock.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR):
            raise OSError(code, os.strerror(code))

    def _prepare(self, sock: socket.socket, host: str) -> None:
        """Sets up a socket before it connects to this IP address."""

    async def _shake_hands(self, tls: ssl.SSLObject, until: float) -> None:
        while True:
            try:
                # Its last message goes out with the first request.
                return tls.do_handshake()
            except ssl.SSLWantReadError:
                await self._send(self._outgoing.read(), until)
            if not (received := await self._receive(until)):
                raise ConnectionResetError("the connection ended during the TLS handshake")
            self._incoming.write(received)

    async def _event(self, until: float) -> object:
        while (event := self._http.next_event()) is h11.NEED_DATA:
            received = await self._read(until)
            if not received and self._http.their_state is h11.SEND_RESPONSE:
                raise ConnectionResetError("it ended without an answer")
            self._http.receive_data(received)
        return event

    async def _write(self, data: bytes, until: float) -> None:
        if self._tls:
            self._tls.write(data)
            data = self._outgoing.read()
        await self._send(data, until)

    async def _read(self, until: float) -> bytes:
        if not self._tls:
            return await self._receive(until)
        while True:
            try:
                return self._tls.read(PIECE_BYTES)
            except ssl.SSLZeroReturnError:
                return b""
            except ssl.SSLWantReadError:
                pass
            # An end without TLS's goodbye is harmless, because h11 notices an incomplete answer.
            if not (received := await self._receive(until)):
                return b""
            self._incoming.write(received)

    async def _send(self, data: bytes, until: float) -> None:
        assert self._socket, "only an open connection sends"
        rest = memoryview(data)
        while rest:
            try:
                rest = rest[self._socket.send(rest) :]
            except BlockingIOError:
                await self._ready(True, until)

    async def _receive(self, until: float) -> bytes:
        while True:
            # Always wait first. Otherwise a busy stream would never let other tasks run.
            sock = await self._ready(False, until)
            with suppress(BlockingIOError):
                return sock.recv(PIECE_BYTES)
