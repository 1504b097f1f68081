"""Ten hosts are cut into two halves for a minute. Two clusters without a connection are
also joined.

The bridge drops all frames between the halves, also ARP. The time begins when the
network is repaired. It ends when every node sees every other node alive.
"""

import time

from tests.harness import lab, net, verdict

HOSTS = 10
CUTS = 5
CUT_S = 60
HEAL_MS = 1_500
CABLES = 9
JOIN_MS = 2_000


def main(show):
    hosts = net.hosts(show, HOSTS)
    one, other = hosts[: HOSTS // 2], hosts[HOSTS // 2 :]
    cluster = net.HostCluster(show, hosts, key=show.key_file())
    cluster.start_all()
    cluster.wait_all_see_all(30)
    healed = [heal(show, cluster, one, other) for _ in range(CUTS)]
    show.judge(f"all alive after {CUT_S} s apart", healed, "ms", worst_max=HEAL_MS)
    cluster.confirm(show)
    cluster.end()
    joined = [join(show, hosts, one, other) for _ in range(CABLES)]
    show.judge("one cluster after two islands are joined", joined, "ms", worst_max=JOIN_MS)


def heal(show, cluster, one, other):
    cut_at = time.time()
    net.partition(one, other)
    lab.pause(CUT_S)
    cluster.read()
    sides = [{node.id: node for node in cluster.live if node.host in side} for side in (one, other)]
    for mine, theirs in (sides, sides[::-1]):
        short = [
            f"{node.name} shows {theirs[peer].name} {node.view[peer][0]}"
            for node in mine.values() for peer in theirs if node.view[peer][0] != "failed"
        ]
        show.must(not short, f"each of {len(mine)} sees the {len(theirs)} others failed" + lab.listed(short))
        wrong = [
            f"{node.name} shows {mine[peer].name} {line['event']}"
            for node in mine.values() for line in node.events("member_failed") if line["at"] > cut_at
            for peer in (line["id"],) if peer in mine
        ]
        show.must(not wrong, "and nobody of its own side" + lab.listed(wrong))
    healed_at = time.time()
    net.heal()
    back = cluster.wait_all_see_all(120) - healed_at
    show.say(f"     all alive {lab.ms(back):.0f} ms after the heal")
    lab.pause(5)
    return lab.ms(back)


def join(show, hosts, one, other):
    """Starts two clusters with the same name and key, but without a connection. Then connects them.
    """
    net.partition(one, other)
    islands = net.HostCluster(show, hosts, key=show.key_file())
    islands.start_all()
    islands.wait("each island is one cluster", lambda: all(
        node.ready and sum(state == "alive" for state, _, _ in node.view.values()) == HOSTS // 2 - 1
        for node in islands.live), 30)
    lab.pause(5)
    joined_at = time.time()
    net.heal()
    complete = islands.wait_all_see_all(120)
    islands.confirm(show)
    islands.end()
    return lab.ms(complete - joined_at)


if __name__ == "__main__":
    verdict.run("partition", main, limits=[
        f"N = {HOSTS}, {CUTS} times {CUT_S} s: each side sees the other failed; all alive again <= {HEAL_MS} ms "
        "after the heal, every time",
        f"two islands joined by one cable: one cluster <= {JOIN_MS} ms, {CABLES} times",
    ])
