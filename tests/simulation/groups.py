"""10,000 simulated groups of managers under random faults: their clients learn nothing wrong.

The groups are real. Their network, disks, clock and randomness follow from the seed. Each of two
processes runs half of the seeds. Then the managers make one mistake at a time. The show prints
the first seed that finds it, and the rule that was broken. `GROUPS_SEEDS` sets a smaller number of
seeds, to try the show; such a run never passes.
"""

import os
import re
import time

from tests.harness import verdict
from tests.simulation import simulator

SEEDS = 10_000
MISTAKE_SEEDS = 200
MISTAKE_S_MAX = 300
MISTAKES = ("skipped-read-index", "early-acknowledgement", "lease-restart", "lost-sessions", "trusted-tail",
            "forgetful-vote", "ignored-hash", "unchecked-snapshot", "hasty-readiness", "assumed-version",
            "ignored-disks", "refused-deletion", "acknowledged-window", "unapplied-read", "minority-read",
            "stubborn-leader", "lost-stamps", "ignored-hold", "no-setback", "no-pause", "no-sparing",
            "no-resumption", "no-priority")
SUMMARY = re.compile(r"(\d+) seeds, (\d+) operations, ([\d.]+) virtual hours, ([\d.]+) s")


def main(show):
    seeds = int(os.environ.get("GROUPS_SEEDS", SEEDS))
    program = simulator.groups()
    half = seeds // 2
    runs = [simulator.start([program, "--seeds", span]) for span in (f"0..{half}", f"{half}..{seeds}")]
    played = operations = 0
    for process in runs:
        output = simulator.output(show, process)
        show.must(process.returncode == 0, f"no rule is broken (exit {process.returncode})")
        for last in [*SUMMARY.finditer(output)][-1:]:
            played, operations = played + int(last[1]), operations + int(last[2])
    show.must(played >= SEEDS, f"{played} seeds with {operations:,} operations were played, {SEEDS} count")
    for mistake in MISTAKES:
        began = time.monotonic()
        code, output = simulator.run(program, "--seeds", f"0..{MISTAKE_SEEDS}", "--mistake", mistake)
        for line in output.splitlines()[:-1]:
            show.say("     | " + line)
        found = re.search(r"^seed (\d+): (?!undecided)(\w+)", output, re.MULTILINE)
        took = time.monotonic() - began
        show.must(code == 1 and found is not None and took <= MISTAKE_S_MAX,
                  f"{mistake}: " + (f"seed {found[1]} breaks the rule '{found[2]}'" if found else "not found")
                  + f", after {took:.0f} s; at most {MISTAKE_S_MAX} s")


if __name__ == "__main__":
    verdict.run("groups", main, namespace=False, limits=[
        f"{SEEDS} seeds, no rule broken",
        f"each of {len(MISTAKES)} mistakes is found in under {MISTAKE_SEEDS} seeds and {MISTAKE_S_MAX // 60} minutes",
    ])
