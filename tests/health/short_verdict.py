"""The first minutes of `true-verdict`, for `make release-check`."""

from tests.harness import verdict
from tests.health.true_verdict import limits, play

MINUTES = 6

if __name__ == "__main__":
    verdict.run("short-verdict", lambda show: play(show, MINUTES), limits(MINUTES), namespace=False)
