"""10,000 simulated clusters with random faults must not break any rule. Deliberate
mistakes must be found.

Two processes share the seeds. Afterwards, the nodes make one of five mistakes at a
time. The show prints the first seed that finds each mistake, and the broken rule.
`CHAOS_SEEDS` sets a smaller number of seeds for a short test. Such a run never passes.
"""

import os
import re
import time

from tests.harness import verdict
from tests.simulation import simulator

SEEDS = 10_000
BUG_SEEDS = 200
SUMMARY = re.compile(r"(\d+) seeds, (\d+) nodes, (\d+) faults, ([\d.]+) virtual hours, (\d+) inputs, ([\d.]+) s; "
                     r"agreed after ([\d.]+) s at most \(seed (\d+)\)")


def main(show):
    seeds = int(os.environ.get("CHAOS_SEEDS", SEEDS))
    program, buggy = simulator.binary(), simulator.binary(bugs=True)
    began = time.monotonic()
    half = seeds // 2
    runs = [simulator.start([program, "chaos", "--seeds", span]) for span in (f"0..{half}", f"{half}..{seeds}")]
    played = [0, 0, 0, 0.0]
    for process in runs:
        output = simulator.output(show, process)
        show.must(process.returncode == 0, f"no rule is broken (exit {process.returncode})")
        *_, last = SUMMARY.finditer(output)
        played = [sum(pair) for pair in zip(played, (int(last[1]), int(last[2]), int(last[3]), float(last[4])))]
    show.say(f"     {played[0]} seeds, {played[1]} nodes, {played[2]} faults, {played[3]:.1f} virtual hours, "
             f"{(time.monotonic() - began) / 60:.1f} min")
    show.must(played[0] >= SEEDS, f"{played[0]} seeds were played, {SEEDS} count")
    for bug in simulator.BUGS:
        code, output = simulator.run(buggy, "chaos", "--seeds", f"0..{BUG_SEEDS}", "--bug", bug)
        for line in output.splitlines()[:-1]:
            show.say("     | " + line)
        found = re.search(r"^seed (\d+): (\w+)", output, re.MULTILINE)
        show.must(code == 1 and found is not None,
                  f"{bug}: " + (f"seed {found[1]} breaks the rule '{found[2]}'" if found else "not found"))


if __name__ == "__main__":
    verdict.run("chaos", main, namespace=False, limits=[
        f"{SEEDS} seeds, no rule broken",
        f"each of {len(simulator.BUGS)} mistakes is found in under {BUG_SEEDS} seeds",
    ])
