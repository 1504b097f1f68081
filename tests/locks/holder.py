"""Holder: the command that `dui lock` runs in the test `exclusion`.

    holder.py STORE KIND

It writes to a store twice, each time with its fencing token. The store refuses a write
if it has already seen a higher token. This program records each write, also the refused
ones.

Sometimes this program disturbs the process that has the lock. It kills that process, or
stops it until the lock has expired. Then this program continues as if it still had the
lock. The exception is `dui lock`: it always kills this program.
"""

import fcntl
import os
import random
import signal
import sys
import time

# The probability of each of the two disturbances.
MISHAPS = 0.005
# The duration of a stop. The locks live for 10 s, and a session of Consul for twice its TTL of 10 s.
PAST_S, SESSION_PAST_S = 13, 23
WORK_S = 0.05


def main(store, kind):
    token, locker = int(os.environ["DUI_TOKEN_REVISION"]), os.getppid()
    if kind == "dui":
        # The parent is the guard of `dui lock`.
        with open(f"/proc/{locker}/stat", encoding="ascii") as stat:
            locker = int(stat.read().rpartition(")")[2].split()[1])
    holder = f"{kind}-{os.getpid()}-{time.monotonic_ns()}"
    write(store, holder, token)
    dice = random.random()
    if dice < 2 * MISHAPS:
        is_killed = dice < MISHAPS
        past_s = SESSION_PAST_S if kind == "consul" else PAST_S
        if not is_killed:
            # The show sends SIGCONT, because this process and its children may be killed before.
            with open(os.path.join(os.path.dirname(store), "paused"), "a", encoding="ascii") as paused:
                paused.write(f"{locker} {past_s + 1}\n")
        os.kill(locker, signal.SIGKILL if is_killed else signal.SIGSTOP)
        time.sleep(past_s)
        write(store, holder, token)
    else:
        time.sleep(random.uniform(0, WORK_S))
        write(store, holder, token)


def write(store, holder, token):
    with open(store, "r+", encoding="ascii") as highest:
        fcntl.flock(highest, fcntl.LOCK_EX)
        is_accepted = token >= int(highest.read())
        if is_accepted:
            # The number never gets shorter, so it replaces the old one completely.
            highest.seek(0)
            highest.write(str(token))
        with open(f"{store}.writes", "a", encoding="ascii") as writes:
            writes.write(f"{holder} {token} {int(is_accepted)}\n")


if __name__ == "__main__":
    main(*sys.argv[1:])
