"""Today's clients keep their contract with nodes of the last release, except in the rows that need newer nodes."""

from tests.compat.releases import RELEASES
from tests.contract import stories
from tests.contract.players import HOLDERS
from tests.contract.rows import ROWS
from tests.contract.scene import Scene
from tests.harness import verdict
from tests.robustness.fleet import binary


def main(show):
    own, show.binary = binary(), RELEASES[-1].binary(show.say)
    # Such a node takes one request for each lease, and all players share one machine with it.
    scene = Scene(show, HOLDERS, own, many=100)
    for report, holds in stories.play(scene, [row for row in ROWS if not row.needs_new_nodes]):
        show.must(holds, report)


if __name__ == "__main__":
    verdict.run("contract", main, ["each holder keeps each row that needs no newer node"], namespace=False)
