"""Redis: a server without snapshots, and its own load program with the settings of `wrk.py`."""

import contextlib
import pathlib
import socket
import subprocess

from bench import wrk
from tests.harness import lab, net, peers, verdict


class Redis:
    def __init__(self, show: verdict.Show, port: int, *flags: str, tls: pathlib.Path | None = None) -> None:
        """With `tls`, the files of `dui tls self-signed`, the load uses TLS on the next port."""
        self.port = port
        self._target = ["-p", port + 1, "--tls", "--cacert", tls / "ca.pem"] if tls else ["-p", port]
        secure = ["--tls-port", port + 1, "--tls-cert-file", tls / "server.pem", "--tls-key-file", tls / "server.key",
                  "--tls-auth-clients", "no"] if tls else []
        self.process = show.spawn([peers.installed("redis-server"), "--port", port, "--bind", "127.0.0.1",
                                   "--save", "", "--dir", show.dir, *secure, *flags])
        self._stream = net.wait_for("Redis listens", self._connect, 10).makefile("rwb")

    def _connect(self) -> socket.socket | None:
        with contextlib.suppress(ConnectionRefusedError):
            return socket.create_connection(("127.0.0.1", self.port), timeout=30)
        return None

    def set(self, entries: dict[str, str]) -> None:
        words = ["MSET", *(word for entry in entries.items() for word in entry)]
        self._stream.write((f"*{len(words)}\r\n" + "".join(f"${len(word)}\r\n{word}\r\n" for word in words)).encode())
        self._stream.flush()
        if (answer := self._stream.readline()) != b"+OK\r\n":
            raise lab.FellShort(f"Redis answers {answer!r}")

    def fill(self) -> None:
        """Gives each key of redis-benchmark a value, so that a read finds one."""
        for first in range(0, wrk.KEYS, 1_000):
            self.set({f"key:{number:012}": "x" * wrk.VALUE for number in range(first, first + 1_000)})

    def rate(self, command: str, count: int, pipeline: int = 1) -> float:
        """With TLS, the rate leaves out the time of a run that has little but the handshakes."""
        count = verdict.scaled(count)
        handshakes = self._seconds(command, wrk.CONNECTIONS, 1) if "--tls" in self._target else 0
        return count / (self._seconds(command, count, pipeline) - handshakes)

    def _seconds(self, command: str, count: int, pipeline: int) -> float:
        argv = [peers.installed("redis-benchmark"), *self._target, "-c", wrk.CONNECTIONS, "-d", wrk.VALUE,
                "-r", wrk.KEYS, "-n", count, "-P", pipeline, "-t", command, "--csv"]
        row = subprocess.check_output(list(map(str, argv)), text=True).splitlines()[-1]
        return count / float(row.split(",")[1].strip('"'))
