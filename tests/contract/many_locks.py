"""Each kind of program takes 5,000 locks, and keeps them all, and its leadership. So does one with many waits."""

import contextlib

from tests.contract import stories
from tests.contract.players import HOLDERS
from tests.contract.rows import ONE_AT_A_TIME, ROWS, Row
from tests.contract.scene import TTL, Part, Scene
from tests.harness import verdict
from tests.robustness.fleet import binary

LOCKS = 5_000


def block(scene: Scene, names: list[str]) -> str:
    """Takes these locks. Returns their lease."""
    lease = str(scene.ask("POST", "/v1/leases?ttl=600s")["id"])
    with scene.laptop.entered(), contextlib.closing(scene.connection(scene.leader())) as connection:
        for name in names:
            connection.request("POST", f"/v1/locks/{name}/acquire?lease={lease}",
                               headers={"Authorization": f"Bearer {scene.admin}"})
            with connection.getresponse() as answer:
                assert answer.read() and answer.status == 200, answer.status
    return lease


def waits(it: Part) -> None:
    """Each wait has a connection, so all of them need a handshake at the same moment."""
    scene, prefix = it.scene, f"{it.name()}."
    names = [f"{prefix}{number}" for number in range(LOCKS)]
    with ONE_AT_A_TIME:
        leads, rival = it.holds(verb="elect"), block(scene, names)
        for name in names:
            it.send("lock", name, TTL)
        places = f"/v1/consistent:count?prefix={prefix}"
        it.until("all wait", lambda: scene.ask("GET", places)["count"] == 2 * len(names), 120)
        after_all = int(it.gets(it.holds()).rest)
        scene.reset_connections()
        scene.outlast(TTL)
        it.revoke(rival)
        requeued = sum(int(it.gets(name).rest) > after_all for name in names)
        assert not requeued, f"{requeued} waits have lost their place"
        it.keeps(leads)
        it.player.kill()


WAITS = Row("it waits for thousands of locks, and its connections are reset", waits, is_fresh=True, node=None, tied="",
            spends=True, needs_new_nodes=False, but={"embedded": "it has no connection to a node"})


def main(show):
    show.binary = binary()
    scene = Scene(show, [kind for kind in HOLDERS if kind != "command"], show.binary, LOCKS)
    for report, holds in stories.play(scene, [*(row for row in ROWS if "thousands" in row.event), WAITS]):
        show.must(holds, report)


if __name__ == "__main__":
    verdict.run("many-locks", main, namespace=False, limits=[
        f"one program keeps {LOCKS:,} locks for longer than their ttl",
        f"one that waits for {LOCKS:,} locks keeps each place when its connections are reset, and gets each lock",
    ])
