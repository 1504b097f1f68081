"""Restarted and replaced nodes must not leave old members in the list.

A node is killed with `kill -9`. Then it starts again with the same data directory, or a
new node starts at its address. In every second sample, the other nodes already know of
the failure. In the other samples, the start comes at once. One second after `ready`,
the show reads the list of members from every node.
"""

import random
import time

from tests.harness import lab, verdict

NODES = 10
SAMPLES = 9
LOOK_AFTER_S = 1.0


def main(show):
    for kind, data in (("same data directory", True), ("new node, same address", False)):
        cluster = show.grown(NODES, show.cluster(key=show.key_file(), data=data))
        lab.pause(3)
        chance = random.Random(8)
        good = 0
        for number in range(1, SAMPLES + 1):
            node = chance.choice(cluster.live)
            wrong = again(cluster, node, known_dead=number % 2 == 0, same_id=data)
            show.say(f"     {kind} {number}: {node.name} at {node.bind}: " + (lab.listed(wrong)[2:] or "no ghost"))
            good += not wrong
            cluster.wait_all_see_all(30)
            lab.pause(3)
        show.must(good == SAMPLES, f"{kind}: no ghost after {LOOK_AFTER_S} s in {good} of {SAMPLES}")
        cluster.end()


def again(cluster, node, known_dead, same_id):
    """Kills `node` and starts it again at the same address. Returns the errors in
    the lists of all nodes.
    """
    cluster.gone(node)
    before = node.process.kill()
    if known_dead:
        cluster.wait(f"{node.name} is shown failed",
                     lambda: cluster.last("member_failed", cluster.live, before, id=node.id), 30)
    others = list(cluster.live)
    new = cluster.start("--join", others[0].peer, slot=node.slot, bind=node.bind)
    while new.ready is None:
        if new.process.wait(0.01) is not None:
            raise lab.FellShort(f"{node.name} did not start again: {new.log}")
        new.read()
    lab.pause(max(0.0, new.ready["at"] + LOOK_AFTER_S - time.time()))
    wrong = []
    if same_id != (new.id == node.id):
        wrong.append(f"id {node.id} became {new.id}")
    for observer in cluster.live:
        members = observer.get("/v1/members")["members"]
        entries = [m for m in members
                   if m["id"] in (node.id, new.id) or m["address"] == new.peer or m["name"] == new.name]
        if [(m["id"], m["state"]) for m in entries] != [(new.id, "alive")]:
            shown = " ".join(f"{m['id'][:8]} {m['state']}" for m in entries) or "nothing"
            wrong.append(f"{observer.name} shows {shown}")
    return wrong


if __name__ == "__main__":
    verdict.run("restart-no-ghost", main, limits=[
        f"N = {NODES}, {SAMPLES} samples of each: {LOOK_AFTER_S} s after `ready` every node lists exactly one "
        "member for that address and name: the new run, alive",
    ])
