"""Pool: the connections of a client in one process, and how many short requests use them at a time.

No method's cost grows with the number of open requests. The pool has no mutex: with many threads, a
renewal would wait for it for seconds. A connection belongs to whoever pops it from its queue.
"""

from __future__ import annotations

from collections import deque
from contextlib import suppress

from .batching import Batches
from .connection import Connection
from .process import Process, Scope
from .signals import now
from .turns import Turns

# The most short requests at a time, and the most idle connections to one node.
REQUESTS_MAX = 64
IDLE_S_MAX = 20.0
# The most idle connections to one node that a call closes on its way. The call may be a renewal.
CLOSES_MAX = 64


class Pool:
    def __init__(self, process: Process) -> None:
        self.process = process
        self.turns = Turns(process, REQUESTS_MAX)
        self.urgent_turns = Turns(process, REQUESTS_MAX)
        # A round of a wait has a turn until it has a connection. Thousands of handshakes at once
        # would all time out, and keep the renewals waiting.
        self.connecting_turns = Turns(process, REQUESTS_MAX)
        self.batches = Batches(process)
        # For each node: its idle connections with the times at which they expire, the oldest first.
        self._idle: dict[str, deque[tuple[float, Connection]]] = {}
        process.ended.listen(self._expire)

    def take(self, address: str, scope: Scope, kind: type[Connection] | None = None) -> Connection:
        """An idle connection, or one that is not yet open. The end of the scope closes it, until `give_back`.

        With `kind`, it is always a new one of this type.
        """
        scope.check()
        self._expire()
        connection = kind(address, scope) if kind else self._newest(address) or Connection(address, scope)
        connection.scope = scope
        for signal in scope.signals:
            signal.listen(connection.close)
        return connection

    def give_back(self, connection: Connection) -> None:
        for signal in connection.scope.signals:
            signal.forget(connection.close)
        # If the scope is over, another thread may be about to close the connection.
        if connection.scope.is_over or not connection.recycle():
            return connection.close()
        self._idle.setdefault(connection.address, deque()).append((now() + IDLE_S_MAX, connection))
        self._expire()

    def _newest(self, address: str) -> Connection | None:
        with suppress(LookupError):
            for _ in range(CLOSES_MAX):
                _, connection = self._idle[address].pop()
                if connection.is_quiet():
                    return connection
                connection.close()
        return None

    def _expire(self) -> None:
        is_over = self.process.ended.is_set
        # A wait between two rounds will need its connection again.
        most = REQUESTS_MAX + self.connecting_turns.queued
        for idle in self._idle.copy().values():
            with suppress(IndexError):
                for _ in range(len(idle) if is_over else CLOSES_MAX):
                    if not is_over and len(idle) <= most and idle[0][0] > now():
                        break
                    idle.popleft()[1].close()
