"""Deaths: finds out until when the processes of a killed holder have lived.

A successor can begin before a parent learns of the death, so the time after `wait` would accuse the innocent. This
module looks into /proc every millisecond instead, and gives the last time at which it has seen a living thread.
"""

import concurrent.futures
import contextlib
import pathlib
import time
from collections.abc import Callable, Sequence

from tests.harness import joined, lab

PROC = pathlib.Path("/proc")
# The kernel sets this flag of a thread when it begins to exit, before it closes any file.
PF_EXITING = 4


def descendants(pid: int, name: str) -> list[int]:
    """The processes below this one whose program has a name that begins like this."""
    found = []
    for children in of_threads(pid, "children"):
        for child in map(int, children.split()):
            is_named = any(it.startswith(name) for it in of_threads(child, "comm"))
            found += [child] * is_named + descendants(child, name)
    return found


def last_alive(pids: Sequence[int], kill: Callable[[], object]) -> float:
    """Calls `kill`, and waits until all these processes are dead."""
    last = began = time.time()
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        killing = pool.submit(kill)
        while (now := time.time()) and any(map(is_alive, pids)):
            if now > began + joined.PATIENCE:
                killing.result()
                raise lab.FellShort(f"of the processes {pids}, one lives {joined.PATIENCE} s after the kill")
            last = now
            lab.pause(0.001)
        killing.result()
    return last


def is_alive(pid: int) -> bool:
    return any(not int(stat.rpartition(")")[2].split()[6]) & PF_EXITING for stat in of_threads(pid, "stat"))


def of_threads(pid: int, file: str) -> list[str]:
    """The text of this file, for each thread that still exists."""
    texts = []
    with contextlib.suppress(FileNotFoundError, ProcessLookupError):
        for thread in (PROC / str(pid) / "task").iterdir():
            with contextlib.suppress(FileNotFoundError, ProcessLookupError):
                texts.append((thread / file).read_text())
    return texts
