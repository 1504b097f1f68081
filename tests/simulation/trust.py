"""In 10,000 simulated clusters of `dui init`, every honest host returns once the faults end, and no expelled one.

These are the tests of the crate `dui-trust`, with more seeds than `make test` uses. They drive the
state machines that a real node also runs.
"""

import json
import os
import subprocess

from tests.harness import lab, verdict

SEEDS = 10_000
PARTS = 2
TRIALS = "tests::once_the_faults_end_every_honest_host_is_a_member_and_no_expelled_one"
BUGS = "tests::each_planted_bug_is_found"
PREPARED = "tests::prepared::managers_with_common_secrets_make_one_cluster_which_all_join"
# The checks of a test build stay on.
PROFILE = ["--profile=release", "--config=profile.release.lto=false", "--config=profile.release.codegen-units=16",
           "--config=profile.release.debug-assertions=true", "--config=profile.release.overflow-checks=true"]


def build() -> str:
    lab.need("cargo", "install Rust from https://rustup.rs")
    argv = ["cargo", "test", "--quiet", "--package=dui-trust", "--lib", "--no-run", "--message-format=json", *PROFILE,
            f"--target-dir={lab.target() / 'trust'}"]
    lines = subprocess.check_output(argv, cwd=lab.REPO, text=True).splitlines()
    return str(next(filter(None, (json.loads(line).get("executable") for line in lines))))


def main(show: verdict.Show) -> None:
    program, size = build(), SEEDS // PARTS
    wanted = [(TRIALS, f"{first}..{first + size}") for first in range(0, SEEDS, size)]
    runs = {
        f"{name} {seeds}": subprocess.Popen([program, "--exact", name, "--nocapture"], text=True,
                                            env=os.environ | {"DUI_TRUST_SEEDS": seeds},
                                            stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        for name, seeds in [*wanted, (PREPARED, f"0..{SEEDS}"), (BUGS, "")]
    }
    for what, run in runs.items():
        output = run.communicate()[0]
        for line in filter(None, output.splitlines()):
            show.say("     | " + line)
        show.must(run.returncode == 0 and " 1 passed" in output, what)


if __name__ == "__main__":
    verdict.run("trust", main, namespace=False,
                limits=[f"{SEEDS} seeds break no rule", "each planted bug is found"])
