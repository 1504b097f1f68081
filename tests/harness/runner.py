"""Runner: finds the programs of `make bench`, `make soak` or `make release-check`, runs them in turn, and sums up.

A program is a module that calls `verdict.run` or `cases.run` when it is the main module.
Its name is that of its file, with `-` for `_`.
"""

import argparse
import ast
import dataclasses
import pathlib
import re
import signal
import subprocess
import sys
import time

from tests.harness.lab import REPO, out
from tests.harness.result import Result

FOLDERS = {"bench": "bench", "soak": "tests"}
# What must hold before a release. tests/README.md adds up the durations.
RELEASE = ("compat/", "store", "disk-errors", "manager-kills", "kill-loop", "rolling", "watch-exact", "kube-storage",
           "cooldown", "route-roles", "sealed", "rotate", "short-verdict")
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


def run(root: pathlib.Path, program: Program) -> int:
    # In its own session, the program gets one signal for Ctrl-C. A second one would interrupt its cleanup.
    process = subprocess.Popen([sys.executable, "-m", program.module], cwd=root, start_new_session=True)
    try:
        return process.wait()
    except KeyboardInterrupt:
        process.terminate()
        process.wait()
        raise


def misses(program: Program) -> list[str]:
    """The aims that a program has missed in its last run."""
    path = out() / f"{program.name}.json"
    return Result.read(path).misses if path.exists() else []


def run_all(root: pathlib.Path, programs: list[Program]) -> bool:
    """Whether all programs hold. Only an interrupt ends the series early."""
    rows, held = [], 0
    try:
        for program in programs:
            began = time.monotonic()
            code = run(root, program)
            held += code == 0
            outcome = OUTCOMES.get(code, f"EXIT {code}")
            rows.append(f"{program.name:22} {outcome:12} {time.monotonic() - began:5.0f} s")
            # A program that fails at its start leaves the result of an earlier run.
            if code == 0:
                rows += [f"    missed aim: {miss}" for miss in misses(program)]
    except KeyboardInterrupt:
        rows.append("interrupted")
    print("", *rows, f"{held} of {len(programs)} hold", sep="\n")
    return held == len(programs)


def main(root: pathlib.Path, argv: list[str]) -> int:
    parser = argparse.ArgumentParser(prog="python3 -m tests.harness.runner", description=__doc__)
    parser.add_argument("kind", choices=[*FOLDERS, "release"])
    parser.add_argument("names", nargs="*", help="programs, subjects such as locks/, or `list` (default: all)")
    args = parser.parse_args(argv)
    found = {kind: discover(root, folder) for kind, folder in FOLDERS.items()}
    found["release"] = [program for name in RELEASE for program in named(name, found["soak"])]
    own, every = found[args.kind], found["bench"] + found["soak"]
    listing = "\n".join(f"{program.subject:12} {program.name:22} {program.about}" for program in own)
    if args.names == ["list"]:
        print(listing)
        return 0
    chosen = []
    for name in args.names or (RELEASE if args.kind == "release" else ()):
        programs = named(name, own) or named(name, every)
        if not programs:
            print(f"{listing}\n\nThere is no program '{name}'. Choose from the list above.", file=sys.stderr)
            return 2
        chosen += programs
    return 0 if run_all(root, chosen or own) else 1


if __name__ == "__main__":
    for number in signal.SIGTERM, signal.SIGHUP:
        signal.signal(number, signal.default_int_handler)
    sys.exit(main(REPO, sys.argv[1:]))
