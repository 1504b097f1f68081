"""Each kind of program takes 5,000 locks, and keeps them all, and its leadership."""

from tests.contract import stories
from tests.contract.players import HOLDERS
from tests.contract.rows import ROWS
from tests.contract.scene import Scene
from tests.harness import verdict
from tests.robustness.fleet import binary

LOCKS = 5_000


def main(show):
    show.binary = binary()
    scene = Scene(show, [kind for kind in HOLDERS if kind != "command"], show.binary, LOCKS)
    for report, holds in stories.play(scene, [row for row in ROWS if "thousands" in row.event]):
        show.must(holds, report)


if __name__ == "__main__":
    verdict.run("many-locks", main, [f"one program keeps {LOCKS:,} locks for longer than their ttl"], namespace=False)
