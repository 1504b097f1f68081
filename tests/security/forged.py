"""A host without the key sends forged ICMP errors for two minutes. They must have no effect.

No node may fail, the leader must stay, and every write must be acknowledged. There are
three managers and three workers, each on its own host. A seventh host sends "port
unreachable" errors (see `forger.py`). One half of them reports to all nodes that the
leader's port is closed. The other half reports to the leader that the ports of all
others are closed. Meanwhile a shared entry is written ten times a second. Each write
waits for an ack of every node.
"""

import time

from tests.harness import lab, net, verdict

MANAGERS = 3
HOSTS = 6
PER_SECOND = 4_000
FORGED_S = 120
PUTS_PER_SECOND = 10


def main(show):
    hosts = net.hosts(show, HOSTS + 1)
    cluster = net.HostCluster(show, hosts[:HOSTS], key=show.key_file(), data=True)
    for number, host in enumerate(hosts[:HOSTS]):
        manager = number < MANAGERS
        flags = ["--expect", MANAGERS] if manager else []
        cluster.start(*map(str, flags), host=host, role="manager" if manager else "worker")
    cluster.wait_all_see_all(30)
    cluster.wait("all name one leader", cluster.leader, 30)
    lab.pause(5)
    leader = next(node for node in cluster.live if node.id == cluster.leader()["id"])
    others = [node for node in cluster.live if node is not leader]
    cluster.read()
    began = time.time()
    forger = forge(show, hosts[HOSTS], leader, others)
    took = puts(cluster)
    forger.signal(15)
    forger.wait(5)
    ended = time.time()
    cluster.read()
    sent = int((show.dir / "forged.txt").read_text() or 0)
    show.say(f"     {sent} forged in {ended - began:.0f} s: {sent / (ended - began):.0f} a second")
    show.must(sent >= 0.9 * PER_SECOND * FORGED_S, f"at least {0.9 * PER_SECOND * FORGED_S:.0f} were sent")
    for kind in ("member_failed", "member_suspect", "leader_changed"):
        lines = [f"{node.name}: {line.get('member') or line.get('leader')}" for node in cluster.live
                 for line in node.events(kind) if began <= line["at"] <= ended]
        if kind == "member_suspect":
            show.say(f"     suspicions logged by all nodes together: {len(lines)}")
        else:
            show.must(not lines, f"no {kind} in {FORGED_S} s" + lab.listed(lines))
    show.judge("a put that every node has acknowledged", [lab.ms(one) for one in took], "ms")
    show.must(cluster.leader()["id"] == leader.id, f"{leader.name} leads as before")
    cluster.confirm(show)


def forge(show, host, leader, others):
    script = lab.HERE / "forger.py"
    argv = ["/usr/bin/env", "python3", script, PER_SECOND, leader.get("/v1/self")["key"],
            leader.host.ip, *[node.host.ip for node in others]]
    return show.spawn(host.inside(*argv), str(show.dir / "forged.txt"))


def puts(cluster):
    """Writes at one node after another until the time is over. Returns how long each write took."""
    took, end = [], time.monotonic() + FORGED_S
    while time.monotonic() < end:
        node, before = cluster.live[len(took) % len(cluster.live)], time.monotonic()
        answer = node.put(f"/v1/shared/forged/{len(took) % 100}?ack=all", str(len(took)))
        if answer.get("acked") != len(cluster.live):
            raise lab.FellShort(f"put {len(took)} at {node.name}: {answer}")
        took.append(time.monotonic() - before)
        time.sleep(max(0, 1 / PUTS_PER_SECOND - took[-1]))
    return took


if __name__ == "__main__":
    verdict.run("forged", main, limits=[
        f"{HOSTS} nodes, {PER_SECOND} forged port unreachables a second for {FORGED_S} s in the leader's name "
        "and to the leader: no `member_failed`, no `leader_changed`",
        "every put with `ack=all` meanwhile acknowledged by every node",
    ])
