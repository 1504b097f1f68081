"""Repeats tests with real nodes, several copies at once, to find races.

Each run gets its own network namespace, so the copies compete only for the processor and
the disk. Needs root. Exits with 1 if a run fails, and prints the output of that run.

    python3 -m tests.robustness.repeat stories the_only_voter_that_leaves --times 3000
    python3 -m tests.robustness.repeat process --times 3

Without arguments, it runs the first of these, and then every suite three times.
"""

import argparse
import collections
import concurrent.futures
import json
import os
import pathlib
import subprocess
import sys
import time

from tests.harness import lab, verdict

REPO = pathlib.Path(__file__).resolve().parents[2]
# The test programs that start real nodes, and their crates.
SUITES = {"stories": "node", "process": "cli", "api": "api", "nodes": "etcd"}
# The namespace of processes ends all nodes of a run. The shell stays, to reap orphans.
APART = ["unshare", "--net", "--pid", "--mount-proc", "--kill-child",
         "sh", "-c", 'ip link set lo up && "$@"; exit $?', "sh"]
# This only ends a run that hangs.
RUN_S_MAX = 360


def build(suite: str, crate: pathlib.Path) -> pathlib.Path:
    """Builds a test program, and returns its path."""
    cargo = ["cargo", "test", "--workspace", "--test", suite, "--no-run",
             "--message-format=json-render-diagnostics"]
    lines = subprocess.check_output(cargo, cwd=REPO, text=True).splitlines()
    return next(pathlib.Path(made["executable"]) for made in map(json.loads, lines)
                if made.get("executable") and made["target"]["name"] == suite
                and pathlib.Path(made["manifest_path"]).parent == crate)


def tests_of(program: pathlib.Path, *arguments: str) -> set[str]:
    """The names of the tests that these arguments select."""
    lines = subprocess.check_output([program, "--list", *arguments], text=True).splitlines()
    return {line.removesuffix(": test") for line in lines if line.endswith(": test")}


def failure_of(program: pathlib.Path, crate: pathlib.Path, test: str) -> str | None:
    """Runs a test once. Returns its output if it fails."""
    try:
        done = subprocess.run([*APART, program, "--exact", test], cwd=crate, stdin=subprocess.DEVNULL,
                              capture_output=True, errors="replace", timeout=RUN_S_MAX, check=False)
    except subprocess.TimeoutExpired:
        return f"no end within {RUN_S_MAX} s"
    return done.stdout + done.stderr if done.returncode else None


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("suite", choices=SUITES)
    parser.add_argument("names", nargs="*", help="parts of the names of tests (default: all tests)")
    parser.add_argument("--times", type=int, default=6, help="runs of each test (default: 6)")
    parser.add_argument("--copies", type=int, default=6, help="runs at once (default: 6)")
    parser.add_argument("--program", type=pathlib.Path, help="the test program, if it is built already")
    args = parser.parse_args()
    if min(args.times, args.copies) < 1:
        parser.error("--times and --copies must be at least 1")
    if os.getuid() != 0:
        parser.error("network namespaces need root")
    crate = REPO / "crates" / SUITES[args.suite]
    program = (args.program or build(args.suite, crate)).resolve()
    runs = sorted(tests_of(program, *args.names) - tests_of(program, "--ignored")) * args.times
    if not runs:
        parser.error(f"{args.suite} has no test with such a name")

    began = time.monotonic()
    failed: collections.Counter[str] = collections.Counter()
    with concurrent.futures.ThreadPoolExecutor(args.copies) as pool:
        for test, failure in zip(runs, pool.map(lambda test: failure_of(program, crate, test), runs), strict=False):
            if failure is not None:
                failed[test] += 1
                print(f"--- {test}\n{failure}", flush=True)
    for test, count in failed.items():
        print(f"failed {count} of {args.times} times: {test}")
    print(f"{len(runs)} runs, {sum(failed.values())} failed, {time.monotonic() - began:.0f} s")
    return 1 if failed else 0


def every_suite(show: verdict.Show) -> None:
    for run in ["stories the_only_voter_that_leaves --times 3000", *(f"{suite} --times 3" for suite in SUITES)]:
        show.passes(run, *lab.module("tests.robustness.repeat"), *run.split())


if __name__ == "__main__":
    if sys.argv[1:]:
        sys.exit(main())
    verdict.run("repeat", every_suite, ["no run fails"], namespace=False)
