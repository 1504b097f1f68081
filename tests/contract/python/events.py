"""Events: what the players with threads and with asyncio share."""

import logging
import os
import time
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

import dui

# Gevent keeps the greenlets of the parent in a forked child, and they must not speak for the player.
forked = False


def say(*words: object) -> None:
    """Prints an event with one write, so that the lines of threads do not mix."""
    if not forked:
        line = " ".join([f"{time.time():.6f}", *map(str, words)]).replace("\n", " ")
        os.write(1, f"{line}\n".encode())


def fork() -> int:
    global forked
    child = os.fork()
    forked = child == 0
    return child


@contextmanager
def failing(name: str) -> Iterator[None]:
    """Turns an error or a cancellation into an event."""
    try:
        yield
    except dui.Error as error:
        say("failed", name, getattr(error, "code", "-"), error)
    except Exception:
        raise
    except BaseException as why:
        say("failed", name, "cancelled", type(why).__name__)


def times(ttl: str, wait: str | None = None) -> dict[str, Any]:
    return {"ttl": float(ttl), "wait": None if wait is None else float(wait)}


def say_state(prefix: str, state: dict[str, bytes], updates: list[Any]) -> None:
    for update in updates:
        if isinstance(update, dui.Put):
            state[update.item.key] = update.item.value
        else:
            del state[update.item.key]
    say("state", prefix, ",".join(f"{key}={value.decode()}" for key, value in sorted(state.items())))


def words_of(snapshot: Any) -> str:
    """The revision and the entries of a mirror."""
    return f"{snapshot.revision} " + ",".join(f"{key}={value.decode()}" for key, value in snapshot.items())


def say_mirrored(prefix: str, first: list[Any], snapshot: Any) -> None:
    """Says the state of a callback. The first one may be no newer than the state that was said after the load."""
    if not first or first.pop().revision < snapshot.revision:
        say("state", prefix, words_of(snapshot))


def yes(is_so: object) -> str:
    return "yes" if is_so else "no"


class WorkFailed(dui.Error):
    """The error of work that was told to fail."""


def of_first_address(kind: Any) -> Any:
    """Another client from the variables, with only the first address."""
    addresses = os.environ["DUI_ADDR"]
    os.environ["DUI_ADDR"] = addresses.split(",")[0]
    try:
        return kind.from_env()
    finally:
        os.environ["DUI_ADDR"] = addresses


class Reports(logging.Handler):
    """Prints the client's warnings. A follower warns when it gets an `error`, so look at those, too."""

    def __init__(self) -> None:
        super().__init__(logging.WARNING)
        self.followers: dict[str, Any] = {}
        logging.getLogger("dui").addHandler(self)

    def emit(self, record: logging.LogRecord) -> None:
        say("log", "-", text := record.getMessage())
        for name, follower in self.followers.copy().items():
            if follower.error and repr(name) in text:
                say("behind", name)
