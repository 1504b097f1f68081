"""Players: one small program for each kind of holder, and the end of its pipes.

A player takes its addresses and its token from the variables of the clients. It reads commands on stdin, and never
blocks on one. It prints each event as a line `UNIX_TIME EVENT NAME REST`, and `ready -` first.

| command | events |
|---|---|
| `lock NAME TTL_S [WAIT_S]`, `elect …` | `held` with the token, then `stop` and `lost`; or `failed` with a code |
| `cancel NAME` | for a wait `failed` with the code `cancelled`; for a follower, a mirror or `lead`, `ended` |
| `release NAME` | `released`. It releases twice, and with a cancelled context, where the language can |
| `check NAME` | `certain` with `yes` or `no` |
| `tied NAME` | `tied` with `yes` or `no`, for what it holds through `lock`, `elect` or `lead` |
| `lead NAME TTL_S [MODE]` | for each run of the work: `held` with the token, `stop` if it is asked to, then `idle` |
| `once NAME COOLDOWN_S WORK_S [fails]` | `held` with the token if it works; `ran` with `yes` or `no`, or `failed` |
| `mirror PREFIX` | `state` with `REVISION KEY=VALUE,…` once loaded, and from each callback; `failed`; `ended` |
| `await PREFIX REVISION` | `awaited` with `REVISION KEY=VALUE,…`, once that mirror has reached the revision |
| `age PREFIX` | `age` with the seconds of that mirror |
| `pick NAME` | `picked` with the port of an instance, or with `-`. The first use mirrors the service |
| `many PREFIX COUNT TTL_S` | `held` once it has all these locks; `lost` for each loss |
| `follow PREFIX` | `state` with `KEY=VALUE,…` after each revision; `behind`; `failed`; `ended` |
| `observe NAME` | `leader` with the token, or with `-` |
| `hold NAME` | `held` once it keeps an instance of this service |
| `fork -` | `forked` once a child has left all that it inherited, and has ended |
| `close -` | it closes its client. A Rust program ends its `main` instead |

A warning of the library is the event `log -`. `DUI_TIED_LEASES=true` ties the leases of `lock` and `elect`.

The work of `lead` returns by itself at `release NAME`. A lasting error of `lead` is `failed`. With the mode `fails`,
the work fails right after `held`. With `deaf`, it ignores the request to stop until `release NAME`. Then it makes a
guarded put of the key `NAME.late`, and says `wrote` with `yes` or the code of the error.

An embedded node has no ties, no `once` and no mirrors. `command` has no `lead` and no mirrors.
"""

import contextlib
import os
import pathlib
import signal
import subprocess
import sys
import threading
import typing
from collections.abc import Callable, Sequence

from tests.harness import joined, lab

HERE = pathlib.Path(__file__).resolve().parent
HOLDERS = ("command", "embedded", "rust", "go", "threads", "asyncio")
# Python inside real servers: gunicorn with --preload, the same with gevent's worker, and uvicorn.
SERVERS = ("gunicorn", "gevent", "uvicorn")


def programs(binary: str, kinds: Sequence[str]) -> dict[str, list[object]]:
    """The command of each kind. An embedded node still needs its directory and its join token.

    The Rust player is the program `player` beside `binary`, or else the example of the debug build.
    """
    rust, go = pathlib.Path(binary).resolve().with_name("player"), lab.out() / "go-player"
    if not rust.exists():
        rust = lab.target().resolve() / "debug/examples/player"
    if "go" in kinds:
        subprocess.run(["go", "build", "-buildvcs=false", "-o", go, "."], cwd=HERE / "go", check=True,
                       env=os.environ | {"GOPROXY": "off", "GOFLAGS": "-mod=mod"})
    own = {"command": [sys.executable, HERE / "command.py", binary], "embedded": [rust, "embedded"],
           "rust": [rust, "client"], "go": [go]}
    return {kind: own.get(kind) or [*lab.python_client(), HERE / "python/player.py", kind] for kind in kinds}


def variables(urls: Sequence[str], ca: object, token_file: pathlib.Path) -> list[str]:
    """The start of a command that gives a player its cluster."""
    return ["/usr/bin/env", f"DUI_ADDR={','.join(urls)}", f"DUI_CA_FILE={ca}", f"DUI_TOKEN_FILE={token_file}",
            f"HOME={token_file.parent}"]


class Event(typing.NamedTuple):
    at: float
    kind: str
    name: str
    rest: str


class Player:
    """A running player, in a process group of its own."""

    def __init__(self, kind: str, argv: Sequence[object], log: pathlib.Path) -> None:
        self.kind, self.log = kind, log
        self.events: dict[str, list[Event]] = {}
        self._changed = threading.Condition()
        with open(log, "ab") as errors:
            self.process = subprocess.Popen(list(map(str, argv)), stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                                            stderr=errors, text=True, bufsize=1, start_new_session=True,
                                            env={"PATH": os.environ["PATH"], "PYTHONDONTWRITEBYTECODE": "1"})
        threading.Thread(target=self._read, daemon=True).start()

    def send(self, *words: object) -> None:
        print(*words, file=self.process.stdin)

    def seen(self, kind: str, name: str) -> list[Event]:
        return [it for it in self.events.get(name, []) if it.kind == kind]

    def find(self, kinds: str, name: str, within: float, since: int = 0,
             holds: Callable[[Event], object] = lambda _: True) -> Event | None:
        """The first event of one of these kinds for this name, after `since` others. It may have come already."""

        def found() -> Event | None:
            events = self.events.get(name, [])[since:]
            return next((it for it in events if it.kind in kinds.split() and holds(it)), None)

        with self._changed:
            return self._changed.wait_for(found, within)

    def expect(self, kinds: str, name: str, holds: Callable[[Event], object] = lambda _: True,
               within: float = joined.PATIENCE, since: int = 0) -> Event:
        event = self.find(kinds, name, within, since, holds)
        if not event:
            told = [it[1:] for it in [*self.events.get(name, [])[-6:], *self.events.get("-", [])[-3:]]]
            raise lab.FellShort(f"no `{kinds} {name}` within {within} s, but {told}; {self.log.read_text()[-600:]}")
        return event

    def signal(self, number: signal.Signals) -> None:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(self.process.pid, number)

    def kill(self) -> None:
        self.signal(signal.SIGKILL)
        self.process.wait()
        with contextlib.suppress(BrokenPipeError):
            self.process.stdin.close()

    def _read(self) -> None:
        with self.process.stdout as lines:
            for line in lines:
                at, kind, name, rest = (line.rstrip("\n") + " ").split(" ", 3)
                with self._changed:
                    self.events.setdefault(name, []).append(Event(float(at), kind, name, rest.strip()))
                    self._changed.notify_all()
