"""Each fuzz target runs for ten minutes on a core of its own. There must be no crash and no hang.

An input of the target `http` has any number of requests. So this target itself counts
those that the node has answered: a million at least. If ten minutes are not enough for
them, the target continues with its corpus, up to 70 minutes in all.

`FUZZ_SECONDS` sets another duration. A run of less than ten minutes never passes.
"""

import os
import re
import signal
import subprocess
import tomllib

from tests.harness import lab, verdict

TARGETS = [target["name"] for target in tomllib.loads((lab.REPO / "fuzz/Cargo.toml").read_text())["bin"]]
LEAST_S = 600
LEAST_REQUESTS = 1_000_000
# The target `http` continues until it has enough requests, or has run for this long in all.
HTTP_S_MAX = LEAST_S + 3600


def main(show):
    lab.need("cargo", "install Rust from https://rustup.rs")
    seconds = int(os.environ.get("FUZZ_SECONDS", LEAST_S))
    if subprocess.run(["cargo", "fuzz", "--version"], capture_output=True, check=False).returncode:
        show.say("     installing cargo-fuzz")
        subprocess.run(["cargo", "install", "--locked", "cargo-fuzz"], check=True)
    # The flags for sanitizers need an unstable compiler. This variable makes
    # the stable compiler accept them.
    env = {**os.environ, "RUSTC_BOOTSTRAP": "1"}
    for target in TARGETS:
        subprocess.run(["cargo", "fuzz", "build", target], cwd=lab.REPO, env=env, check=True)
    cores = os.cpu_count() or 1
    answered = sum(side_by_side(show, TARGETS[first:first + cores], seconds, env)
                   for first in range(0, len(TARGETS), cores))
    spent = seconds
    while answered < LEAST_REQUESTS and LEAST_S <= spent < HTTP_S_MAX and not show.failures:
        further = further_s(spent, answered)
        answered += side_by_side(show, ["http"], further, env)
        spent += further
    show.must(answered >= LEAST_REQUESTS, f"http: {answered:,} requests answered within {spent} s; "
              f"at least {LEAST_REQUESTS:,}")
    show.must(seconds >= LEAST_S, f"{seconds} s each, at least {LEAST_S} s count")


def further_s(spent: int, answered: int) -> int:
    """The length of the next run of `http`: long enough for all missing requests, at the rate so far.

    It has ten minutes at least, but does not go beyond `HTTP_S_MAX`.
    Each run starts slowly, because libFuzzer searches for leaks a thousand times before it
    leaves that search to the exit. On a slow machine, a short run does little else.
    """
    needed = spent * (LEAST_REQUESTS - answered) // max(answered, 1)
    return min(max(needed, LEAST_S), HTTP_S_MAX - spent)


def side_by_side(show, targets, seconds, env):
    """Runs these targets at the same time, and checks each of them. Returns the number of requests."""
    runs = {}
    for target in targets:
        log = show.dir / f"{target}.log"
        with open(log, "wb") as file:
            runs[target] = log, subprocess.Popen(
                ["cargo", "fuzz", "run", target, *corpora(target), "--", f"-max_total_time={seconds}", "-timeout=10",
                 "-rss_limit_mb=1024", "-print_final_stats=1"],
                cwd=lab.REPO, env=env, stdout=file, stderr=subprocess.STDOUT, start_new_session=True)
    try:
        return sum(judge(show, target, log, process.wait(seconds + 600)) for target, (log, process) in runs.items())
    finally:
        for _, process in runs.values():
            if process.poll() is None:  # cargo-fuzz, and the target that it has started
                os.killpg(process.pid, signal.SIGTERM)


def corpora(target):
    """The directory for new inputs, and the directory with the seeds of the repository."""
    seeds = lab.REPO / "fuzz" / "seeds" / target
    own = lab.REPO / "fuzz" / "corpus" / target
    own.mkdir(parents=True, exist_ok=True)
    return [str(own), str(seeds)] if seeds.is_dir() else [str(own)]


def judge(show, target, log, code):
    """Prints the counters of libFuzzer. Checks that the target ended without an error.

    Returns the number of HTTP requests that the target has counted.
    """
    text = log.read_text(errors="replace")
    for name in ("number_of_executed_units", "average_exec_per_sec", "new_units_added", "peak_rss_mb"):
        found = re.search(rf"stat::{name}:\s+(\d+)", text)
        show.say(f"     {target}: {name} {found.group(1) if found else 'unknown'}")
    answered = int((re.findall(r"stat::requests_answered: (\d+)", text) or [0])[-1])
    if answered:
        show.say(f"     {target}: requests_answered {answered}")
    if code:
        for line in text.splitlines()[-25:]:
            show.say("     | " + line)
    show.must(code == 0, f"{target}: clean (exit {code})")
    return answered


if __name__ == "__main__":
    verdict.run("fuzz", main, namespace=False, limits=[
        f"{', '.join(TARGETS)}: {LEAST_S} s each, clean", f"http: at least {LEAST_REQUESTS:,} requests"])
