"""Three nodes with `--expect 3` must create exactly one cluster, in 200 rounds with random faults.

Each node has its own host on one network. In each round, the nodes start in a random
order, with random delays. They have empty data directories, or the directories of the
previous round. In the first seconds, nodes are killed and started again. One of them
may lose its directory. The connections between hosts are also cut. Then all hosts are
connected. Within a limited time, all three nodes must report the same leader of the
same cluster. No node may ever have belonged to another cluster. If the directories were
kept, the cluster must be the same as before.
"""

import random
import shutil
import time

from tests.harness import lab, net, verdict

ROUNDS = int(verdict.amount("BOOTSTRAP_ROUNDS", 200))
TROUBLE_S = 2.0
FORMED_S_MAX = 30


def main(show):
    hosts = net.hosts(show, 3)
    key = show.key_file()
    chance = random.Random(200)
    formed, kept_cluster = [], None
    kills = cuts = wipes = 0
    for number in range(1, ROUNDS + 1):
        keep = kept_cluster is not None and chance.random() < 0.4
        if not keep:
            kept_cluster = None
            for host in hosts:
                wipe(show, host)
        cluster = net.HostCluster(show, hosts, key=key, data=True, tag=f"-{number}")
        happened = trouble(show, cluster, hosts, chance, keep)
        kills, cuts, wipes = kills + happened[0], cuts + happened[1], wipes + happened[2]
        connected = time.time()
        try:
            line = cluster.wait("all name one leader", lambda: agreed(cluster), FORMED_S_MAX)
        except lab.FellShort as short:
            why = [node.events("no_leader_yet")[-1:] for node in cluster.live]
            raise lab.FellShort(f"round {number}: {short}; {why}") from None
        last = max(node.events("leader_changed")[-1]["at"] for node in cluster.live)
        formed.append(max(0.0, last - connected))
        ids = {line["cluster_id"] for node in cluster.all
               for kind in ("cluster_joined", "leader_changed") for line in node.events(kind)}
        if kept_cluster:
            ids.add(kept_cluster)
        show.say(f"     {number}: {'kept' if keep else 'wiped'}, {happened[0]} kills, {happened[1]} cuts, "
                 f"{happened[2]} wiped meanwhile: cluster {line['cluster_id'][:8]}, "
                 f"all know {formed[-1]:.2f} s after all were connected")
        if len(ids) != 1:
            raise lab.FellShort(f"round {number}: {len(ids)} clusters: {sorted(ids)}")
        kept_cluster = line["cluster_id"]
        cluster.end()
    show.judge("all connected until all know the leader", formed, "s", worst_max=FORMED_S_MAX)
    show.say(f"     one cluster in each of {ROUNDS} rounds; {kills} kills, {cuts} cuts, "
             f"{wipes} directories wiped meanwhile")


def trouble(show, cluster, hosts, chance, keep):
    """Starts three nodes, and disturbs them with kills, cuts and lost directories.
    At the end, all run.
    """
    kills = cuts = wipes = 0
    order = hosts[:]
    chance.shuffle(order)
    plan = []
    for host in order:
        plan.append((chance.choice([0.0, chance.uniform(0.0, 0.8)]), "start", host))
    for _ in range(chance.randrange(6)):
        plan.append((chance.uniform(0.1, chance.choice([1.0, TROUBLE_S])), "kill", chance.choice(hosts)))
    for _ in range(chance.randrange(3)):
        plan.append((chance.uniform(0.0, TROUBLE_S), "cut", chance.choice(hosts)))
    running, cut_until = {}, None
    begun = time.monotonic()
    queue = sorted(plan, key=lambda step: step[0])
    while queue:
        at, what, host = queue.pop(0)
        time.sleep(max(0.0, begun + at - time.monotonic()))
        now = time.monotonic() - begun
        if cut_until is not None and (what == "heal" or now >= cut_until):
            net.heal()
            cut_until = None
            if what == "heal":
                continue
        if what == "start":
            running[host] = cluster.start("--expect", "3", host=host, slot=host.number, role="manager")
        elif what == "kill" and host in running:
            node = running.pop(host)
            cluster.gone(node)
            node.process.kill()
            kills += 1
            # Only one disk may be lost. Two lost disks would be a lost
            # majority, which needs `recover`.
            if not keep and wipes == 0 and chance.random() < 0.3:
                wipe(show, host)
                wipes += 1
            queue.append((now + chance.uniform(0.0, 0.5), "start", host))
        elif what == "cut" and cut_until is None:
            net.partition([host], [other for other in hosts if other is not host])
            cuts += 1
            cut_until = now + chance.uniform(0.1, 1.5)
            queue.append((cut_until, "heal", host))
        queue.sort(key=lambda step: step[0])
    if cut_until is not None:
        net.heal()
    return kills, cuts, wipes


def agreed(cluster):
    """The log line with the leader, if all three nodes report the same live leader."""
    line = cluster.leader()
    return line if line and line["id"] in {node.id for node in cluster.live} else None


def wipe(show, host):
    shutil.rmtree(show.dir / f"data-{host.number}", ignore_errors=True)


if __name__ == "__main__":
    verdict.run("bootstrap-200", main, limits=[
        f"three `dui run --expect 3`, {ROUNDS} times, wiped and kept directories, any order, delays, kills, cuts:",
        f"one cluster each time, never stuck: all know its leader <= {FORMED_S_MAX} s after all are connected",
    ])
