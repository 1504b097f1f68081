"""The leader of three managers is killed or stopped. How long until every node knows
the next leader?

There are three managers with data directories, and three workers. After `kill -9`, the
sample is the time until the last node knows the new leader. After SIGTERM, the sample
is the time without a leader. It begins when the old leader hands over, and ends when a
majority has committed the first record of the new leader. The show also prints when the
last node knew the new leader.
"""

import random

from tests.harness import lab, verdict

MANAGERS = 3
WORKERS = 3
SAMPLES = verdict.scaled(9)
KILL_MEDIAN_MS = 1000
TERM_WORST_MS = 30


def main(show):
    chance = random.Random(6)
    cluster = show.cluster(key=show.key_file(), data=True)
    first = cluster.start("--expect", str(MANAGERS), role="manager")
    cluster.wait("the first is ready", lambda: first.ready, 10)
    for _ in range(MANAGERS - 1):
        cluster.start("--expect", str(MANAGERS), "--join", first.peer, role="manager")
    for _ in range(WORKERS):
        cluster.start("--join", first.peer)
    cluster.wait_all_see_all(30)
    killed, stopped, known = [], [], []
    for number in range(1, SAMPLES + 1):
        node, leader = leading(cluster)
        cluster.gone(node)
        before = node.process.kill()
        last = cluster.wait("all know the next leader", lambda: told(cluster, leader), 20)
        killed.append(lab.ms(last - before))
        show.say(f"     kill -9 {number}: {node.name}, the last knows after {killed[-1]:.1f} ms")
        back(cluster, node)
        lab.pause(chance.uniform(0.5, 1.5))
    for number in range(1, SAMPLES + 1):
        node, leader = leading(cluster)
        cluster.gone(node)
        node.process.signal(15)
        if node.process.wait(15) != 0:
            raise lab.FellShort(f"{node.name} ended with {node.process.exit}")
        last = cluster.wait("all know the next leader", lambda: told(cluster, leader), 20)
        node.read()
        handed = node.events("lead_handed_over")
        taken = [line["at"] for other in cluster.live for line in other.events("lead_taken")
                 if line["at"] > handed[0]["at"]]
        stopped.append(lab.ms(min(taken) - handed[0]["at"]))
        known.append(lab.ms(last - handed[0]["at"]))
        show.say(f"     SIGTERM {number}: {node.name}, nobody led for {stopped[-1]:.1f} ms, "
                 f"the last knows after {known[-1]:.1f} ms")
        back(cluster, node)
        lab.pause(chance.uniform(0.5, 1.5))
    show.judge("kill -9 of the leader: every node knows the next one", killed, "ms",
               median_max=KILL_MEDIAN_MS)
    show.judge("SIGTERM of the leader: every node knows the next one", known, "ms")
    show.judge("SIGTERM of the leader: the time without one", stopped, "ms",
               worst_max=TERM_WORST_MS)
    cluster.confirm(show)


def leading(cluster):
    """The node that all others report as the leader, and the log line about it."""
    def one():
        line = cluster.leader()
        node = line and next((node for node in cluster.live if node.id == line["id"]), None)
        # The leader must be one of the live nodes.
        return node and (node, line)
    return cluster.wait("all name one leader", one, 20)


def told(cluster, before):
    """When the last live node learned of a newer leader. None if a node does not know one yet."""
    line = cluster.leader()
    if not line or line["revision"] <= before["revision"]:
        return None
    if line["id"] not in {node.id for node in cluster.live}:
        return None
    return max(node.events("leader_changed")[-1]["at"] for node in cluster.live)


def back(cluster, node):
    """Starts the manager again at its old address, with its data."""
    other = next(one for one in cluster.live if one is not node)
    cluster.start("--expect", str(MANAGERS), "--join", other.peer, slot=node.slot, bind=node.bind,
                  role="manager")
    cluster.wait_all_see_all(30)


if __name__ == "__main__":
    verdict.run("leader-kill", main, limits=[
        f"kill -9 of the leader of {MANAGERS}, {SAMPLES} times: every node knows the new one, median <= {KILL_MEDIAN_MS} ms",
        f"SIGTERM of the leader, {SAMPLES} times: no moment without a leader longer than {TERM_WORST_MS} ms",
    ])
