"""3,000 simulated clusters of managers of each kind must not break any rule. Deliberate
mistakes must be found.

These are the tests `manager::tests` of the crate `dui-managers`, with more seeds than
`make test` uses. They drive the type `Manager`, which a real node also runs.
"""

import os
import re
import subprocess

from tests.harness import lab, verdict

LIVES = 3_000
KINDS = ("on_loopback_there_is_one_cluster_and_it_comes_back",
         "on_a_network_with_partitions_the_expected_managers_create_one_cluster",
         "managers_with_unlike_disks_create_one_cluster_or_say_why_not_and_elect_a_leader")
COPIES = "a_copy_never_harms_the_original"
MISTAKES = ("the_town_finds_each_rule_that_is_taken_out", "the_town_finds_each_way_in_which_a_copy_does_harm")


def main(show):
    lab.need("cargo", "install Rust from https://rustup.rs")
    argv = ["nice", "cargo", "test", "--package", "dui-managers", "--lib", "manager::tests::"]
    run = subprocess.run(argv, cwd=lab.REPO, env=os.environ | {"DUI_TOWN_LIVES": str(LIVES)},
                         stdout=subprocess.PIPE, text=True, check=False)
    for line in filter(None, run.stdout.splitlines()):
        show.say("     | " + line)
    passed = re.findall(r"^test manager::tests::(\w+) \.\.\. ok$", run.stdout, re.MULTILINE)
    for kind in KINDS:
        show.must(kind in passed, f"{LIVES} lives: {kind}")
    show.must(COPIES in passed, f"{LIVES // 3} lives: {COPIES}")
    show.must(set(MISTAKES) <= set(passed), "each deliberate mistake is found")
    show.must(run.returncode == 0, f"all tests pass (exit {run.returncode})")


if __name__ == "__main__":
    verdict.run("towns", main, namespace=False, limits=[
        f"{LIVES} lives of each of {len(KINDS)} kinds, no rule broken",
        "each deliberate mistake is found",
    ])
