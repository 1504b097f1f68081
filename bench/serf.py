"""Serf: agents with default settings and a key, and the times at which they log a change.

Serf's log has only whole seconds. So each agent writes into a pipe, and a line gets the
time at which it is read.
"""

import os
import selectors
import socket
import time

from tests.harness import crowd, lab, verdict

WITHIN_S = 90
# An agent that has missed a join learns of it at a full exchange, every 90 s among 100 agents.
JOIN_S = 280


class Agents:
    """`live` has the running agents by their numbers."""

    def __init__(self, show: verdict.Show, count: int) -> None:
        self.show, self.crowd = show, crowd.Serfs(show)
        self.key = show.key_file("serf.key").read_text().strip()
        self.live: dict[int, lab.Process] = {}
        self.logs: list[bytearray] = []
        self.pipes = selectors.DefaultSelector()
        self.grow(1)
        self.grow(count)

    def grow(self, count: int) -> None:
        """Starts agents until there are this many, and waits until all see all."""
        while len(self.live) < count:
            number = len(self.logs)
            pipe = self.show.dir / f"serf-{len(self.show.processes)}.pipe"
            os.mkfifo(pipe)
            self.pipes.register(os.open(pipe, os.O_RDONLY | os.O_NONBLOCK), selectors.EVENT_READ, number)
            self.logs.append(bytearray())
            self.live[number] = self.show.spawn(self.crowd.command(number, f"-encrypt={self.key}"), out=pipe)
        for number in self.live:
            self.all_log(f"EventMemberJoin: n{number} ", JOIN_S)

    def all_log(self, text: str, within_s: float = WITHIN_S) -> float:
        """Waits until each live agent has logged this text. Returns that time."""
        wanted, deadline = text.encode(), time.monotonic() + within_s
        missing = {number for number in self.live if wanted not in self.logs[number]}
        while missing:
            if time.monotonic() > deadline:
                raise lab.FellShort(f"after {within_s} s, {len(missing)} agents of Serf have not logged {text!r}")
            for pipe, _ in self.pipes.select(1):
                said = os.read(pipe.fd, 1 << 16)
                self.logs[pipe.data] += said
                if wanted in self.logs[pipe.data]:
                    missing.discard(pipe.data)
                if not said:
                    os.close(self.pipes.unregister(pipe.fd).fd)
        return time.time()

    def publish(self, number: int, name: str) -> None:
        """Sends an event through this agent. Coalescing is off, because it would delay the event."""
        body = b"\x83\xa4Name%c%s\xa7Payload\xa8build 42\xa8Coalesce\xc2" % (0xA0 + len(name), name.encode())
        with socket.create_connection((self.crowd.address(number), 7373), timeout=crowd.ASK_S) as agent:
            for request in (crowd.SERF_HANDSHAKE, b"\x82\xa7Command\xa5event\xa3Seq\x01" + body):
                agent.sendall(request)
                agent.recv(1 << 10)
