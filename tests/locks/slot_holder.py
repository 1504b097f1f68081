"""Slot holder: the command that `dui lock --slots` runs in the test `exclusion`.

    slot_holder.py NOTES SLOTS

For as long as it lives, it holds the kernel's lock on a file for its number. So the kernel tells whether a number has
two holders, and no clock is needed. As a control, it does the same for a number from a wrong rule: the fencing token
modulo SLOTS. Sometimes it kills or stops its `dui lock`, and tries to live on.
"""

import fcntl
import os
import pathlib
import random
import signal
import sys
import time

# The probability of each of the two disturbances.
MISHAPS = 0.01
# Longer than the lock lives.
PAST_S = 13
WORK_S = 2


def main(notes: pathlib.Path, slots: int) -> None:
    token, slot = int(os.environ["DUI_TOKEN_REVISION"]), os.environ.get("DUI_SLOT", "none")
    # The parent is the guard of `dui lock`.
    locker = int(pathlib.Path(f"/proc/{os.getppid()}/stat").read_text().rpartition(")")[2].split()[1])
    append(notes, f"{token} {slot} {occupy(f'{notes}.{slot}')} {occupy(f'{notes}.control{token % slots}')}")
    dice = random.random()
    if dice < MISHAPS:
        os.kill(locker, signal.SIGKILL)
    elif dice < 2 * MISHAPS:
        append(notes.with_name("paused"), f"{locker} {PAST_S + 1}")
        os.kill(locker, signal.SIGSTOP)
    time.sleep(PAST_S if dice < 2 * MISHAPS else random.uniform(0, WORK_S))


def occupy(path: str) -> str:
    try:
        fcntl.flock(os.open(path, os.O_CREAT | os.O_RDWR), fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        return "shared"
    return "alone"


def append(path: pathlib.Path, line: str) -> None:
    with path.open("a") as file:
        file.write(f"{line}\n")


if __name__ == "__main__":
    main(pathlib.Path(sys.argv[1]), int(sys.argv[2]))
