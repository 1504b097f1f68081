"""Readme: a reader who types the README's example and its line for the handover, as the README has them.

The tests of the pages, of the dashboard, of `make run` and of each package share this reader.
"""

import contextlib
import os
import pathlib
import re
import shlex
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import IO, TypeVar

from tests.docs.page import blocks, missing
from tests.harness import lab, net, verdict

T = TypeVar("T")
README = lab.REPO / "README.md"
PATIENCE_S = 60
INSTALL_S = 600
CLIENT = "./clients/python"
# What a system has without dui.
SYSTEM_PATH = "/usr/bin:/bin"
# A lease that only expires outlasts its holder by at least 7.5 s. So a shorter time proves the tie.
HANDOVER_MS_MAX = 5000


def steps() -> list[tuple[str, list[str]]]:
    """Each command that the README runs, with the output that it shows."""
    return [(command, shown) for block in blocks(README) if block.runs for command, shown in block.steps()]


def step(part: str) -> tuple[str, list[str]]:
    [found] = [it for it in steps() if part in it[0]]
    return found


class Command:
    """A command that runs. The first line of `file` has the id of its process group."""

    def __init__(self, reader: "Reader", text: str, process: subprocess.Popen[bytes], file: IO[bytes]) -> None:
        self.reader, self.text, self.process, self.file = reader, text, process, file

    def written(self) -> str:
        return os.pread(self.file.fileno(), 1 << 20, 0).decode(errors="replace")

    @property
    def output(self) -> str:
        return self.written().partition("\n")[2]

    def failure(self, what: str) -> lab.FellShort:
        return lab.FellShort(f"{self.text}: {what}, exit code {self.process.poll()}:\n{self.output[-3000:]}")

    def until(self, what: str, condition: Callable[[str], T | None]) -> T:
        """Waits for an output of a command that goes on."""
        with contextlib.suppress(lab.FellShort):
            net.wait_for(what, lambda: condition(self.output) or self.process.poll() is not None, PATIENCE_S)
        if not (found := condition(self.output)) or self.process.poll() is not None:
            raise self.failure(f"it should print {what} and go on")
        return found

    def prints(self, shown: Sequence[str]) -> None:
        self.until(str(shown), lambda output: not missing(shown, output))

    def enter(self) -> None:
        assert self.process.stdin
        self.process.stdin.write(b"\n")

    def signal(self, name: str) -> None:
        """Sends a signal to all its processes, as a terminal does."""
        group = net.wait_for(f"{self.text} has started", lambda: re.match(r"(\d+)\n", self.written()))[1]
        subprocess.run([*self.reader.prefix, "bash", "-c", f"kill -{name} -- -{group}"], capture_output=True)


class Reader:
    """A terminal in `directory`. `prefix` runs a program as another user, in another network or in a container."""

    def __init__(self, directory: pathlib.Path | str, variables: Mapping[str, str], prefix: Sequence[str] = ()) -> None:
        self.directory, self.prefix = directory, list(prefix)
        # Without a terminal, Python would keep its output back.
        self.exports = [f"export {name}={shlex.quote(value)}"
                        for name, value in {**variables, "PYTHONUNBUFFERED": "1"}.items()]

    @contextlib.contextmanager
    def running(self, text: str) -> Iterator[Command]:
        script = "\n".join(["set -e", "echo $$", f"cd {shlex.quote(str(self.directory))}", *self.exports, text])
        ours = ("DUI_", "ETCDCTL_", "PYTHON", "CARGO_TARGET_DIR", "MAKE", "XDG_")
        environment = {name: value for name, value in os.environ.items() if not name.startswith(ours)}
        with tempfile.TemporaryFile() as file, subprocess.Popen(
            [*self.prefix, "bash", "-c", script], env=environment, bufsize=0, stdin=subprocess.PIPE, stdout=file,
            stderr=subprocess.STDOUT, start_new_session=True,
        ) as process:
            command = Command(self, text, process, file)
            try:
                yield command
            finally:
                for name in "INT", "KILL":
                    if process.poll() is None:
                        command.signal(name)
                        with contextlib.suppress(subprocess.TimeoutExpired):
                            process.wait(15)

    def type(self, text: str, shown: Sequence[str] = (), timeout_s: float = PATIENCE_S) -> str:
        """Runs a command once. It must succeed, and print these lines."""
        with self.running(text) as command:
            if command.process.wait(timeout_s) != 0 or missing(shown, command.output):
                raise command.failure(f"it should succeed and print {shown}")
            if text.startswith("export "):
                self.exports.append(text)
            return command.output

    @contextlib.contextmanager
    def up(self, dui: str = "dui") -> Iterator[None]:
        """Runs what `make run` runs after its build."""
        with self.running(f"{dui} up") as nodes:
            nodes.prints(["Cluster … all 3 running nodes see each other"])
            yield

    def install_client(self, source: str = CLIENT) -> None:
        """The one step that needs an index of packages. `source` has the arguments of `pip install`."""
        self.type(step(CLIENT)[0].replace(CLIENT, source), timeout_s=INSTALL_S)

    def example(self) -> None:
        """Types all steps but `install_client` and `handover`, beside a cluster that runs."""
        for block in blocks(README):
            for name in block.values("file"):
                self.type(f"cat >{name} <<'END OF FILE'\n" + "\n".join(block.lines) + "\nEND OF FILE")
        for text, shown in steps():
            if text.startswith("target/venv/bin/python "):
                self.lead(text, shown)
            elif (text, shown) not in (step(CLIENT), step("make handover")):
                self.type(text, shown)

    def lead(self, text: str, shown: list[str]) -> None:
        """Runs the program twice. The second copy must work only after the end of the first."""
        with self.running(text) as first:
            first.prints(shown)
            with self.running(text) as second:
                net.wait_for("the second copy waits", lambda: " waits " in self.type("dui elections"), PATIENCE_S)
                if second.output:
                    raise second.failure("it should wait in silence")
                first.signal("KILL")
                second.prints(shown)

    @contextlib.contextmanager
    def handover(self) -> Iterator["Handover"]:
        text, shown = step("make handover")
        with self.running(text) as command:
            yield Handover(command, shown)


class Handover:
    """The two replicas of the README's line."""

    def __init__(self, command: Command, shown: list[str]) -> None:
        self.command, self.shown, self.leader = command, shown, 1
        self.ready()
        self.url: str = command.until("a link", lambda output: re.search(r"http\S+", output))[0]

    def ready(self) -> None:
        self.command.until("a question", lambda output: f"Enter to kill replica {self.leader}," in output)

    def kill(self) -> str:
        """Presses Enter. Returns the sentence about the takeover, whose time must fit into what the reader waited."""
        pattern = rf"replica \d+ took over ([\d.]+) ms after the kill of replica {self.leader}\b"
        began = time.monotonic()
        self.command.enter()
        said = self.command.until("a takeover", lambda output: re.search(pattern, output))
        waited_ms = lab.ms(time.monotonic() - began)
        if not 0 < float(said[1]) <= min(waited_ms, HANDOVER_MS_MAX):
            raise self.command.failure(f"the reader has waited for {waited_ms:.1f} ms")
        self.leader += 1
        self.ready()
        self.command.prints(self.shown)
        return said[0]


def check_example(show: verdict.Show, what: str, reader: Reader) -> None:
    """Records whether the example runs. The later checks of a long test still run after a failure."""
    fault = ""
    try:
        reader.example()
    except lab.FellShort as short:
        fault = f": {short}"
    show.must(not fault, f"{what}: the README's example runs{fault}")


def reader_after_make_run(directory: pathlib.Path, binary: str) -> Reader:
    """A reader in what looks like a checkout after `make run`, with this binary and without a build."""
    for name in "Makefile", "examples":
        (directory / name).symlink_to(lab.REPO / name)
    (directory / "target/quick").mkdir(parents=True)
    (directory / "target/quick/dui").symlink_to(pathlib.Path(binary).resolve())
    return Reader(directory, {"PATH": SYSTEM_PATH, "HOME": str(directory)})
