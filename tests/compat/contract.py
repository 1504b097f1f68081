"""Today's clients keep their contract with nodes of the last release, except in the rows that need newer nodes.

Ties and jobs need no newer leader. So their rows also hold at an upgraded worker, and at an upgraded follower.
"""

import dataclasses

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
    scene.nodes_tie = scene.leader_lists_ties = False
    for report, holds in stories.play(scene, [row for row in ROWS if not row.needs_new_nodes]):
        show.must(holds, report)

    scene.nodes_tie, leader = True, scene.leader()
    rows = [row for row in ROWS if "its process is killed" in row.event or "`once`" in row.event]
    for part, host in ("worker", scene.worker), ("follower", next(it for it in scene.managers if it is not leader)):
        scene.upgrade(host, own)
        there = [dataclasses.replace(row, node=lambda _, it=host: it) for row in rows]
        for report, holds in stories.play(scene, there):
            show.must(holds, f"at a new {part}: {report}")
        show.must(scene.leader() is leader, "the leader is still of the last release")


if __name__ == "__main__":
    verdict.run(
        "contract",
        main,
        [
            "each holder keeps each row that needs no newer node",
            "ties and jobs work at a new node under the old leader",
        ],
        namespace=False,
    )
