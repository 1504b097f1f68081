"""Either: lets one test drive a `Client`, or an `AsyncClient` whose loop runs all the time."""

from __future__ import annotations

import asyncio
import inspect
import os
import subprocess
import sys
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import Future
from contextlib import contextmanager
from typing import Any

import dui


class Either:
    def __init__(self, kind: str) -> None:
        self.kind = kind
        self._clients: list[Any] = []
        self._loop = asyncio.new_event_loop()
        self._thread = threading.Thread(target=self._loop.run_forever, daemon=True)
        self._thread.start()

    def connect(self, *addresses: str, **options: Any) -> Any:
        self._clients.append(getattr(dui, self.kind)(*addresses, **options))
        return self._clients[-1]

    def wait(self, answer: Any) -> Any:
        """The result of a call of either client."""
        return asyncio.run_coroutine_threadsafe(answer, self._loop).result() if inspect.iscoroutine(answer) else answer

    def spawn(self, method: Callable[..., Any], *args: Any, **options: Any) -> Future[Any]:
        future: Future[Any] = Future()

        def run() -> None:
            try:
                future.set_result(self.wait(method(*args, **options)))
            except BaseException as why:
                future.set_exception(why)

        threading.Thread(target=run, daemon=True).start()
        return future

    def close(self, client: Any) -> None:
        self.wait(client.close() if self.kind == "Client" else client.aclose())

    def end(self) -> None:
        for client in self._clients:
            self.close(client)
        self._loop.call_soon_threadsafe(self._loop.stop)
        self._thread.join()
        self._loop.close()


@contextmanager
def running(*arguments: object, **variables: str) -> Iterator[subprocess.Popen[str]]:
    """A Python program with pipes, which is killed at the end."""
    environment = {**os.environ, "PYTHONPATH": os.pathsep.join(sys.path), **variables}
    command = [sys.executable, *map(str, arguments)]
    with subprocess.Popen(command, env=environment, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as it:
        try:
            yield it
        finally:
            it.kill()
