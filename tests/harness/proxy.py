"""Proxy: forwards TCP connections, and ends them while both sides are alive.

    with Proxy(("10.77.0.1", 7777), ("10.77.0.1", 8777), host) as proxy:
        ...
        proxy.cut()            # both sides get a FIN, as from a proxy that reloads
        proxy.cut(reset=True)  # both sides get a reset

It does not read TLS. So a client must reach it under an address that the node's certificate has: at another port of
the node's host, or through `divert`.
"""

import contextlib
import socket
import struct
import threading
from collections.abc import Iterator, Sequence

from tests.harness import net

Address = tuple[str, int]
# The firewall of `divert` tells a proxy's own connections by this mark.
MARK = 1
LINGER_NEVER = struct.pack("ii", 1, 0)


class Proxy:
    """Listens at `address` on `host`, or in the namespace of this thread. It runs on threads of this process."""

    def __init__(self, target: Address, address: Address = ("127.0.0.1", 0), host: net.Host | None = None) -> None:
        self.target, self._host = target, host
        with self._entered():
            self._listener = socket.create_server(address, backlog=1_024)
        self.address: Address = self._listener.getsockname()
        self._guard = threading.Lock()
        self._open: set[Link] = set()
        self._accepting = threading.Thread(target=self._accept, daemon=True)
        self._accepting.start()

    def __enter__(self) -> "Proxy":
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def cut(self, reset: bool = False) -> int:
        """Ends all connections, and returns their number. It still accepts new ones."""
        with self._guard:
            for link in self._open:
                link.cut(reset)
            return len(self._open)

    def close(self) -> None:
        self._listener.shutdown(socket.SHUT_RDWR)
        self._accepting.join()
        self._listener.close()
        self.cut(reset=True)

    def _entered(self) -> contextlib.AbstractContextManager[object]:
        return self._host.entered() if self._host else contextlib.nullcontext()

    def _accept(self) -> None:
        with self._entered(), contextlib.suppress(OSError):
            while True:
                link = Link(self._listener.accept()[0], socket.socket())
                with self._guard:
                    self._open.add(link)
                threading.Thread(target=self._serve, args=(link,), daemon=True).start()

    def _serve(self, link: "Link") -> None:
        with link.client, link.server:
            with contextlib.suppress(OSError):
                if self._host:
                    link.server.setsockopt(socket.SOL_SOCKET, socket.SO_MARK, MARK)
                link.server.connect(self.target)
                link.forward()
            with self._guard:
                self._open.remove(link)


class Link:
    """The two sockets of one forwarded connection."""

    def __init__(self, client: socket.socket, server: socket.socket) -> None:
        self.client, self.server, self._resets = client, server, False

    def forward(self) -> None:
        back = threading.Thread(target=self._copy, args=(self.server, self.client), daemon=True)
        back.start()
        self._copy(self.client, self.server)
        back.join()

    def cut(self, reset: bool) -> None:
        self._resets = reset
        for end in self.client, self.server:
            with contextlib.suppress(OSError):
                if reset:
                    end.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, LINGER_NEVER)
                # SHUT_RD sends nothing. It wakes the threads, and their close sends the reset.
                end.shutdown(socket.SHUT_RD if reset else socket.SHUT_RDWR)

    def _copy(self, source: socket.socket, sink: socket.socket) -> None:
        # Like most proxies, this one passes a reset on as an orderly end.
        with contextlib.suppress(OSError):
            sink.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            while data := source.recv(65_536):
                sink.sendall(data)
        if not self._resets:
            with contextlib.suppress(OSError):
                sink.shutdown(socket.SHUT_WR)


@contextlib.contextmanager
def divert(clients: net.Host, targets: Sequence[Address], host: net.Host) -> Iterator[list[Proxy]]:
    """Sends the connections from `clients` to these targets through proxies on `host`. Open ones get a reset.

    If both hosts are the same, this is the sidecar of a service mesh: a node sees the client's IP, with another port.
    """
    with contextlib.ExitStack() as stack:
        proxies = [stack.enter_context(Proxy(target, (host.address, 0), host)) for target in targets]
        rules = "".join(f"meta mark != {MARK} ip daddr {it.target[0]} tcp dport {it.target[1]} "
                        f"dnat to {it.address[0]}:{it.address[1]}\n" for it in proxies)
        chain = f"chain output {{\ntype nat hook output priority -100;\n{rules}}}\n"
        clients.sh("nft", "-f", "-", stdin=f"table ip divert {{\n{chain}}}\n")
        try:
            yield proxies
        finally:
            # A connection keeps its diversion only as long as the table exists.
            for proxy in proxies:
                proxy.cut(reset=True)
            clients.sh("nft", "delete", "table", "ip", "divert")
