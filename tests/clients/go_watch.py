"""The Go client: its tests with the race detector, and a watch of 10,000 changes while
a node is killed.

The tests start real nodes with the release binary. For the watch, eight writers make
10,000 changes through three nodes: puts, replacements and deletes. Two nodes
acknowledge each change, so the loss of one node loses no change. In the middle, the
watched node is killed, and the client must continue at another node. At the end, the
reported changes must give the state of each remaining node, with all versions. There
must be exactly one reset. No change may come twice or out of order.
"""

import os
import pathlib
import shutil
import subprocess

from tests.harness import lab, verdict

CLIENT = pathlib.Path(__file__).resolve().parents[2] / "clients" / "go"
ROUNDS = 3
SOAK = "TestTenThousandChangesWatchedThroughAKilledNodeEndInTheSameState"


def main(show):
    if not shutil.which("go"):
        raise lab.CannotRun("go is missing: apt-get install golang-go")
    tests(show, "all tests with the race detector", "-race", "-count=1")
    for number in range(1, ROUNDS + 1):
        tests(show, f"10,000 changes, {number} of {ROUNDS}", "-race", "-count=1", "-v", "-run", SOAK)


def tests(show, what, *flags):
    environment = dict(os.environ, DUI_BIN=str(pathlib.Path(show.binary).resolve()), GOPROXY="off", GOFLAGS="-mod=mod")
    done = subprocess.run(["go", "test", *flags, "./..."], cwd=CLIENT, env=environment, capture_output=True, text=True,
                          timeout=600)
    for line in (done.stdout + done.stderr).splitlines():
        show.say(f"     {line.strip()}")
    # Go also succeeds if no test has the name.
    show.must(done.returncode == 0 and (SOAK not in flags or f"--- PASS: {SOAK}" in done.stdout), what)


if __name__ == "__main__":
    verdict.run("go-watch", main, limits=[
        "go test -race is green",
        f"10,000 changes watched through a killed node, {ROUNDS} times: the same state, with one reset, and no change lost or told twice",
    ])
