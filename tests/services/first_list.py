"""A node that starts in a large cluster has all instances in its first list.

The welcome of a peer names only some members, and the others come by UDP. So if packets are lost, entries arrive
before their owners.
"""

import json
import signal

from tests.harness import lab, net, verdict
from tests.services.service_roll import first_list

NODES, STARTS, LOSS_PERCENT = 80, 20, 20


def main(show):
    cluster = show.grown(NODES, show.cluster(key=show.key_file(), data=True))
    seed = cluster.live[0]
    for node in cluster.live:
        node.headers = {"Content-Type": "application/json"}
        node.post("/v1/services", json.dumps({"name": "web", "port": 10_000 + node.slot}).encode())
    net.wait_for("the seed lists all", lambda: len(first_list(seed.client)) == NODES, 60)
    net.sh("nft", f"table inet loss {{ chain in {{ type filter hook input priority 0; "
                  f"meta l4proto udp numgen random mod 100 < {LOSS_PERCENT} drop; }}; }}")
    node, counts = cluster.live[-1], []
    for _ in range(STARTS):
        client, slot, bind = node.client, node.slot, node.bind
        cluster.gone(node)
        node.process.signal(signal.SIGTERM)
        node.process.wait(30)
        node = cluster.start("--join", seed.peer, slot=slot, bind=bind)
        counts.append(len(first_list(client)))
        cluster.wait_all_see_all(60)
    short = [str(count) for count in counts if count != NODES]
    show.must(not short,
              f"{STARTS - len(short)} of {STARTS} first lists have all {NODES} instances" + lab.listed(short))


if __name__ == "__main__":
    verdict.run("first-list", main, [
        f"{STARTS} restarts among {NODES} nodes that lose {LOSS_PERCENT} % of UDP: each first list has all instances"])
