"""Four clusters use the same multicast group. No node may list a member of another
cluster. Every refusal must be logged.

Two clusters have the name `same-name` and different keys. The other two, `green` and
`blue`, have the same key. All nodes receive the beacons of all clusters, because they
share loopback, the multicast group and the discovery port.
"""

import os
import time

from tests.harness import lab, verdict

SECONDS = 60
NODES = 3


def main(show):
    one, two, shared = (show.key_file(name) for name in ("key-one", "key-two", "key-shared"))
    suffix = os.getpid()
    clusters = {
        "first same-name": lab.Cluster(show, f"same-name-{suffix}", key=one, own_addresses=False, tag="first"),
        "second same-name": lab.Cluster(show, f"same-name-{suffix}", key=two, own_addresses=False, tag="second"),
        "green": lab.Cluster(show, f"green-{suffix}", key=shared, own_addresses=False),
        "blue": lab.Cluster(show, f"blue-{suffix}", key=shared, own_addresses=False),
    }
    for _ in range(NODES):
        for cluster in clusters.values():
            cluster.start()
    for cluster in clusters.values():
        cluster.wait_all_see_all(30)
    strangers, looks, end = [], 0, time.time() + SECONDS
    while time.time() < end:
        lab.pause(5)
        looks += 1
        for label, cluster in clusters.items():
            ids = {node.id for node in cluster.live}
            for node in cluster.live:
                members = {member["id"] for member in node.get("/v1/members")["members"]}
                strangers += [f"{label}/{node.name} lists {stranger}" for stranger in members - ids]
    show.must(not strangers, f"no stranger in any list, {looks} looks in {SECONDS} s" + lab.listed(strangers))
    for cluster in clusters.values():
        cluster.confirm(show)
    refusals(show, clusters)


def refusals(show, clusters):
    """Checks that every node has a line `refused` for each other cluster."""
    marks = {label: mark(label, cluster) for label, cluster in clusters.items()}
    for label, cluster in clusters.items():
        cluster.read()
        for other, (key, name) in marks.items():
            if other == label:
                continue
            expected = name if key == marks[label][0] else key
            silent = [
                node.name for node in cluster.live
                if not any(expected in str(line) for line in node.events("refused"))
            ]
            show.must(not silent, f"every node of {label} names {other} by '{expected}'" + lab.listed(silent))
        example = cluster.live[0].events("refused")
        show.say(f"     {label}: {sum(len(n.events('refused')) for n in cluster.live)} refusals logged, "
                 f"as: {example[0] if example else 'none'}")


def mark(label, cluster):
    """The fingerprint of a cluster's key, and the name of the cluster, as its first
    node reports them.
    """
    this = cluster.live[0].get("/v1/self")
    if not this.get("key"):
        raise lab.FellShort(f"/v1/self of {label} tells no key fingerprint: {this}")
    return this["key"], cluster.name


if __name__ == "__main__":
    verdict.run("strangers", main, limits=[
        f"two clusters with different keys, two with one key and different names, {SECONDS} s on one group: "
        "nobody in the wrong `members`",
        "every node's log names every other cluster: by key fingerprint, or by name under the same key",
    ])
