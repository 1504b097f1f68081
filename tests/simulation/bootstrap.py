"""Managers never create two clusters, for any order of events. Without any one of the
rules, they would.

A checker runs the state machine of the nodes for every order of events within its
limits. It is a test of `dui-managers`. This show runs the test with large limits, and
prints its output.
"""

import os
import re
import subprocess
import time

from tests.harness import lab, verdict

COUNTEREXAMPLES = {
    "without_vetoes": "no veto",
    "a_holder_that_gives_up_by_itself": "release by timeout",
    "acceptance_by_a_majority_alone": "majority instead of all",
    "an_acceptance_that_is_not_synced": "acceptance not synced",
    "a_manager_that_joins_while_it_holds": "joining while holding a slot",
    "votes_counted_by_address": "votes counted by address",
}
RULES = ("two_clusters_are_never_created", "votes_counted_by_the_voters_id")


def main(show):
    lab.need("cargo", "install Rust from https://rustup.rs")
    started = time.monotonic()
    run = subprocess.run(
        ["cargo", "test", "--quiet", "-p", "dui-managers", "--lib", "--", *RULES, *COUNTEREXAMPLES,
         "--nocapture", "--test-threads=1", "--format=pretty"],
        cwd=lab.REPO, capture_output=True, text=True,
        env=os.environ | {"DUI_BOOTSTRAP": "large"})
    for line in run.stdout.splitlines():
        if line.strip() and not line.startswith("running"):
            show.say(f"     {line}")
    show.say(f"     {time.monotonic() - started:.0f} s, the build included")

    def passed(test):
        # The output of a test stands between its name and its result.
        results = re.findall(rf"{test}\w* \.\.\. (?:.*\n)*?(ok|FAILED|ignored.*)$", run.stdout, re.MULTILINE)
        return set(results) == {"ok"}
    for test in RULES:
        show.must(passed(test), f"with all rules: {test.replace('_', ' ')}…")
    for test, rule in COUNTEREXAMPLES.items():
        show.must(passed(test), f"found when its rule is off: {rule}")
    show.must(run.returncode == 0, f"the tests end with {run.returncode}")


if __name__ == "__main__":
    verdict.run("bootstrap", main, namespace=False, limits=[
        "no violation with the rules as they are, within the bounds that are printed",
        f"each of {len(COUNTEREXAMPLES)} counterexamples is found when its rule is taken out",
    ])
