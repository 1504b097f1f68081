"""Runner: finds the programs of `make bench`, `make soak` or `make release-check`, runs them, and sums up.

A program is a module that calls `verdict.run` or `cases.run` when it is the main module.
Its name is that of its file, with `-` for `_`. Without names, the runner leaves out each program that has held with
this binary. So it goes on after an interruption.
"""

import argparse
import ast
import contextlib
import dataclasses
import os
import pathlib
import re
import signal
import subprocess
import sys
import time
from collections.abc import Generator

from tests.harness import plan, verdict
from tests.harness.lab import REPO, out
from tests.harness.result import HOLDS, RESULTS, Result, latest

FOLDERS = {"bench": "bench", "soak": "tests"}
ENTRY = re.compile(r'^if __name__ == "__main__":$.*\b(verdict|cases)\.run\(', re.MULTILINE | re.DOTALL)
OUTCOMES = {0: "holds", 1: "FALLS SHORT", 2: "CANNOT RUN"}


@dataclasses.dataclass(frozen=True)
class Program:
    path: pathlib.Path
    about: str

    @property
    def name(self) -> str:
        return self.path.stem.replace("_", "-")

    @property
    def subject(self) -> str:
        return f"{self.path.parent.name}/"

    @property
    def module(self) -> str:
        return ".".join(self.path.with_suffix("").parts)

    @property
    def is_alone(self) -> bool:
        return self.path.parts[0] == FOLDERS["bench"] or self.name in plan.ALONE


def discover(root: pathlib.Path, folder: str) -> list[Program]:
    programs = []
    for path in sorted((root / folder).rglob("*.py")):
        source = path.read_text(encoding="utf-8")
        if ENTRY.search(source):
            about = (ast.get_docstring(ast.parse(source)) or "").partition("\n\n")[0]
            programs.append(Program(path.relative_to(root), " ".join(about.split())))
    return programs


def named(name: str, programs: list[Program]) -> list[Program]:
    """The program with this name, or else the programs of this subject."""
    exact = [program for program in programs if program.name == name.replace("_", "-")]
    return exact or [program for program in programs if program.subject in (name, f"{name}/")]


def held_before(root: pathlib.Path, program: Program, commit: str) -> Result | None:
    """The latest result of a program, if it holds and is of this binary. It may be published already."""
    result = latest(program.name, out(), root / RESULTS)
    is_exact = commit and not commit.endswith("+")
    return result if result and is_exact and result.commit == commit and result.verdict == HOLDS else None


def fits(program: Program, running: list[Program]) -> bool:
    together = [program, *running]
    return not running or (len(together) <= plan.AT_ONCE and not any(it.is_alone for it in together)
                           and all(sum(it.name in kind for it in together) <= 1 for kind in (plan.DOCKER, plan.BUILDS)))


def start(root: pathlib.Path, program: Program, is_quiet: bool) -> subprocess.Popen[bytes]:
    with open(out() / f"{program.name}.log", "wb") if is_quiet else contextlib.nullcontext() as log:
        # In its own session, the program gets one signal for Ctrl-C. A second one would interrupt its cleanup.
        process = subprocess.Popen([sys.executable, "-m", program.module], cwd=root, start_new_session=True,
                                   stdin=subprocess.DEVNULL, stdout=log, stderr=log)
    if program.name in plan.BUILDS:
        os.setpriority(os.PRIO_PROCESS, process.pid, 19)
        # If the kernel groups processes by session, that priority counts only within the session.
        with contextlib.suppress(OSError):
            pathlib.Path(f"/proc/{process.pid}/autogroup").write_text("19")
    return process


def endings(root: pathlib.Path, programs: list[Program],
            is_quiet: bool) -> Generator[tuple[Program, int, float], None, None]:
    """Runs the programs. Yields each one as it ends, with its exit code and its seconds."""
    waiting = sorted(programs, key=lambda it: (it.is_alone, it.name not in plan.BUILDS))
    running: dict[Program, tuple[subprocess.Popen[bytes], float]] = {}
    try:
        while waiting or running:
            for program in list(waiting):
                if fits(program, list(running)):
                    waiting.remove(program)
                    running[program] = start(root, program, is_quiet), time.monotonic()
            os.waitid(os.P_ALL, 0, os.WEXITED | os.WNOWAIT)
            for program, (process, began) in list(running.items()):
                if (code := process.poll()) is not None:
                    del running[program]
                    yield program, code, time.monotonic() - began
    finally:
        for process, _ in running.values():
            process.terminate()
        for process, _ in running.values():
            process.wait()


def row(program: Program, outcome: str, seconds: float, result: Result | None) -> str:
    misses = [f"    missed aim: {miss}" for miss in result.misses] if result else []
    return "\n".join([f"{program.name:22} {outcome:12} {seconds:5.0f} s", *misses])


def run_all(root: pathlib.Path, programs: list[Program], resumes: bool) -> bool:
    """Whether all programs hold. Only an interrupt ends the series early."""
    commit = verdict.under_test()[1] if resumes else ""
    done = {program: result for program in programs if (result := held_before(root, program, commit))}
    rows = [row(program, "held before", result.seconds, result) for program, result in done.items()]
    held, is_quiet = len(done), len(programs) > 1
    if is_quiet:
        print(f"{len(programs) - held} of {len(programs)} to run. Their output is in {out()}/NAME.log", flush=True)
    try:
        with contextlib.closing(endings(root, [it for it in programs if it not in done], is_quiet)) as ended:
            for program, code, seconds in ended:
                held += code == 0
                # A program that fails at its start leaves the result of an earlier run.
                result = latest(program.name, out()) if code == 0 else None
                rows.append(row(program, OUTCOMES.get(code, f"EXIT {code}"), seconds, result))
                if is_quiet:
                    print(rows[-1], flush=True)
    except KeyboardInterrupt:
        print("interrupted")
    print("", *sorted(rows), f"{held} of {len(programs)} hold", sep="\n")
    return held == len(programs)


def main(root: pathlib.Path, argv: list[str]) -> int:
    parser = argparse.ArgumentParser(prog="python3 -m tests.harness.runner", description=__doc__)
    parser.add_argument("kind", choices=[*FOLDERS, "release"])
    parser.add_argument("names", nargs="*", help="programs, subjects such as locks/, or `list` (default: all)")
    args = parser.parse_args(argv)
    found = {kind: discover(root, folder) for kind, folder in FOLDERS.items()}
    found["release"] = [program for program in found["soak"] if program.name not in plan.SOAK_ONLY]
    own, every = found[args.kind], found["bench"] + found["soak"]
    listing = "\n".join(f"{program.subject:12} {program.name:22} {program.about}" for program in own)
    if args.names == ["list"]:
        print(listing)
        return 0
    chosen = []
    for name in args.names:
        programs = named(name, own) or named(name, every)
        if not programs:
            print(f"{listing}\n\nThere is no program '{name}'. Choose from the list above.", file=sys.stderr)
            return 2
        chosen += programs
    return 0 if run_all(root, list(dict.fromkeys(chosen)) or own, resumes=not chosen) else 1


if __name__ == "__main__":
    for number in signal.SIGTERM, signal.SIGHUP:
        signal.signal(number, signal.default_int_handler)
    sys.exit(main(REPO, sys.argv[1:]))
