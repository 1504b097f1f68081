"""The player whose locks are processes of `dui lock`, and whose followers are processes of `dui watch`.

    command.py DUI

The work under a lock is a shell that reports SIGTERM, and goes on. So the lock counts as lost when that shell is gone.
`once` is `dui lock --cooldown`. Only this player has `nest NAME TTL_S`: it is `lock`, but the shell waits for a process
in another session, and the event `descendant` has its id.
"""

import contextlib
import json
import os
import select
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Callable

DUI = sys.argv[1]
# The shell ends with its input. SIGTERM interrupts a `read`, which then has a status above 128.
WORK = 'trap "echo stop" TERM; echo $$ $DUI_TOKEN_REVISION; until read -r; (($? == 1)); do :; done'
# This shell does not end with its input: a command that ends by itself may leave a daemon behind.
NESTED = "setsid sleep 600 <&- >&- 2>&- & echo $$ $DUI_TOKEN_REVISION $!; wait"
PRINTING = threading.Lock()
processes: dict[str, subprocess.Popen[str]] = {}
# For each held lock, a descriptor that is readable once its shell has ended.
shells: dict[str, int] = {}


def say(*words: object) -> None:
    with PRINTING:
        print(f"{time.time():.6f}", *words, flush=True)


def background(work: Callable[..., object], *arguments: object) -> threading.Thread:
    thread = threading.Thread(target=work, args=arguments, daemon=True)
    thread.start()
    return thread


def start(name: str, *words: str) -> tuple[subprocess.Popen[str], Callable[[], str]]:
    """Returns the process, and a function that waits for its end and gives its last complaint."""
    pipe, complaints = subprocess.PIPE, [""]
    process = processes[name] = subprocess.Popen([DUI, *words], stdin=pipe, stdout=pipe, stderr=pipe, text=True)

    def listen() -> None:
        for line in process.stderr:
            complaints.append(line.strip())
            say("log -", complaints[-1])

    listening = background(listen)
    return process, lambda: (listening.join(), process.wait(), complaints[-1])[-1]


def lock(verb: str, name: str, ttl: str, wait: str = "", held: Callable[[], object] | None = None) -> None:
    flags = ["--ttl", f"{ttl}s", *(["--wait", f"{round(float(wait) * 1000)}ms"] if wait else [])]
    verb, work = ("lock", NESTED) if verb == "nest" else (verb, WORK)
    process, complaint = start(name, verb, name, *flags, "--", "bash", "-c", work)

    def follow_work() -> None:
        if not (first := process.stdout.readline().split()):
            text = complaint()
            return say("failed", name, "cancelled" if "stopped while waiting" in text else "-", text)
        shell = shells[name] = os.pidfd_open(int(first[0]))
        if work == NESTED:
            say("descendant", name, first[2])
        if held:
            held()
        else:
            say("held", name, first[1])
        has_ended = shell in select.select([shell, process.stdout], [], [])[0]
        say("stop", name)
        if not has_ended:
            select.select([shell], [], [])
        say("lost", name)
        text = complaint()
        say(*(("failed", name, "-", text) if process.returncode else ("released", name)))

    background(follow_work)


def once(name: str, cooldown: str, work_s: str, mode: str = "") -> None:
    work = f"echo $DUI_TOKEN_REVISION; sleep {work_s}; exit {int(mode == 'fails')}"
    flags = ["--cooldown", f"{round(float(cooldown) * 1000)}ms"]
    process, complaint = start(name, "lock", name, *flags, "--", "bash", "-c", work)

    def follow_work() -> None:
        if token := process.stdout.readline().strip():
            say("held", name, token)
        text = complaint()
        say(*(("failed", name, "-", text) if process.returncode else ("ran", name, "yes" if token else "no")))

    background(follow_work)


def tied(name: str) -> None:
    """Reads the column TIED, in the row of the holder."""
    listing = "elections" if processes[name].args[1] == "elect" else "locks"
    lines = subprocess.run([DUI, listing, name], capture_output=True, text=True).stdout.splitlines()
    say("tied", name, "yes" if any("yes" in line.split() for line in lines[1:2]) else "no")


def many(prefix: str, count: str, ttl: str) -> None:
    taken = threading.Semaphore(0)
    for number in range(int(count)):
        lock("lock", f"{prefix}{number}", ttl, held=taken.release)
    background(lambda: ([taken.acquire() for _ in range(int(count))], say("held", prefix, count)))


def follow(prefix: str) -> None:
    process, complaint = start(prefix, "watch", "--consistent", prefix, "--initial", "--json")

    def read() -> None:
        state = {}
        for line in map(json.loads, process.stdout):
            if line["event"] == "consistent_changed":
                entry = line["data"]["entry"]
                state[entry["key"]] = entry.get("value") if line["data"]["change"] == "put" else None
            if line["event"] == "complete" or line["event"] == "consistent_changed" and (line["id"] or "")[-2:] == ".0":
                say("state", prefix, ",".join(f"{key}={it}" for key, it in sorted(state.items()) if it is not None))
        text = complaint()
        if process.returncode > 0:
            say("failed", prefix, "-", text)
        say("ended", prefix)

    background(read)


def end(name: str) -> None:
    """As a service manager stops a service."""
    processes[name].send_signal(signal.SIGTERM)
    with contextlib.suppress(BrokenPipeError):
        processes[name].stdin.close()


def main() -> None:
    say("ready -")
    for verb, name, *rest in map(str.split, sys.stdin):
        if verb in ("lock", "elect", "nest"):
            lock(verb, name, *rest)
        elif verb == "once":
            once(name, *rest)
        elif verb == "tied":
            background(tied, name)
        elif verb == "many":
            many(name, *rest)
        elif verb == "follow":
            follow(name)
        elif verb == "cancel":
            end(name)
        elif verb == "release":
            processes[name].stdin.close()
        elif verb == "check":
            say("certain", name, "no" if select.select([shells[name]], [], [], 0)[0] else "yes")
        elif verb == "fork":
            say("forked -")
        elif verb == "close":
            for each in processes:
                end(each)


if __name__ == "__main__":
    main()
