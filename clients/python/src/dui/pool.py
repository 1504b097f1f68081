"""Pool: the connections of a client in one process, and how many short requests use them at a time.

No method's cost grows with the number of open requests.
"""

from __future__ import annotations

import threading
from collections import deque

from .batching import Batches
from .connection import Connection
from .process import Process, Scope
from .signals import now
from .turns import Turns

# The most short requests at a time, and the most idle connections to one node.
REQUESTS_MAX = 64
IDLE_S_MAX = 20.0


class Pool:
    def __init__(self, process: Process) -> None:
        self.process = process
        self.turns = Turns(process, REQUESTS_MAX)
        self.urgent_turns = Turns(process, REQUESTS_MAX)
        # A round of a wait has a turn until it has a connection. Thousands of handshakes at once
        # would all time out, and keep the renewals waiting.
        self.connecting_turns = Turns(process, REQUESTS_MAX)
        self.batches = Batches(process)
        # Reentrant, because a signal handler or the garbage collector can end a request.
        self._mutex = threading.RLock()
        # For each node: its idle connections with the times at which they expire, the oldest first.
        self._idle: dict[str, deque[tuple[float, Connection]]] = {}
        process.ended.listen(self._expire)

    def take(self, address: str, scope: Scope, kind: type[Connection] | None = None) -> Connection:
        """An idle connection, or one that is not yet open. The end of the scope closes it, until `give_back`.

        With `kind`, it is always a new one of this type.
        """
        scope.check()
        self._expire()
        while (connection := None if kind else self._newest(address)) and not connection.is_quiet():
            connection.close()
        connection = connection or (kind or Connection)(address, scope)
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
        with self._mutex:
            self._idle.setdefault(connection.address, deque()).append((now() + IDLE_S_MAX, connection))
        self._expire()

    def _newest(self, address: str) -> Connection | None:
        with self._mutex:
            return idle.pop()[1] if (idle := self._idle.get(address)) else None

    def _expire(self) -> None:
        most = 0 if self.process.ended.is_set else REQUESTS_MAX
        with self._mutex:
            for idle in list(self._idle.values()):
                while idle and (len(idle) > most or idle[0][0] <= now()):
                    idle.popleft()[1].close()
