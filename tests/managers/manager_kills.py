"""A manager is killed a thousand times while it writes records. It must always start
again, and lose no committed record.

In the first half of the kills, it is the only voter. So only its own log has the
committed records. In the second half, it is one of three voters. Meanwhile another
manager is promoted and demoted as fast as the leader answers. Each of these changes is
a record. After each answer, the show reads the last committed record from the metrics
of a voter. After a restart, the log must reach this record again. Between the kill and
this check, nobody writes. So new records cannot hide a loss.
"""

import http.client
import os
import random
import shutil
import threading
import time

from tests.harness import lab, verdict

KILLS = int(verdict.amount("MANAGER_KILLS", 1000))
START_S_MAX = 10


def main(show):
    alone(show, KILLS // 2)
    of_three(show, KILLS - KILLS // 2)


def alone(show, kills):
    """One manager votes, and the other one is a stand-by."""
    chance = random.Random(1)
    cluster = show.cluster(key=show.key_file(), data=True, tag="-alone")
    node = cluster.start("--expect", "1", "--voters-max", "1", role="manager")
    cluster.wait("the manager leads", cluster.leader, 10)
    other = cluster.start("--expect", "1", "--voters-max", "1", "--join", node.peer, role="manager")
    cluster.wait_all_see_all(30)
    torment(show, cluster, chance, kills, lambda: cluster.live[0], other, ("--expect", "1", "--voters-max", "1"))
    cluster.end()
    # The next cluster needs its own directories.
    for slot in range(2):
        shutil.rmtree(show.dir / f"data-{slot}")


def of_three(show, kills):
    chance = random.Random(3)
    cluster = show.cluster(key=show.key_file(), data=True, tag="-three")
    flags = ("--expect", "3", "--voters-max", "3")
    first = cluster.start(*flags, role="manager")
    cluster.wait("the first is ready", lambda: first.ready, 10)
    for _ in range(2):
        cluster.start(*flags, "--join", first.peer, role="manager")
    cluster.wait("all name one leader", cluster.leader, 20)
    other = cluster.start(*flags, "--join", first.peer, role="manager")
    cluster.wait_all_see_all(30)
    victims = cluster.live[:3]
    slots = {node.slot for node in victims}

    def victim():
        return chance.choice([node for node in cluster.live if node.slot in slots])
    torment(show, cluster, chance, kills, victim, other, flags)
    cluster.end()


def torment(show, cluster, chance, kills, victim, other, flags):
    """Kills `victim()` again and again. Meanwhile `other` is promoted and demoted."""
    writer = Writer(cluster, other)
    writer.start()
    starts = []
    for number in range(1, kills + 1):
        time.sleep(chance.uniform(0.0, 0.15))
        node = victim()
        cluster.gone(node)
        writer.hold = True
        node.process.kill()
        acked = writer.acked
        start = time.monotonic()
        peer = other.peer if other in cluster.live else cluster.live[0].peer
        new = cluster.start(*flags, "--join", peer, slot=node.slot, bind=node.bind, role="manager")
        # Keep the killed node at the first place of the list.
        cluster.live.insert(0, cluster.live.pop())
        cluster.wait("it starts", lambda: new.ready or new.process.wait(0) is not None, START_S_MAX)
        if not new.ready:
            raise lab.FellShort(f"kill {number}: {new.name or new.log} ended with {new.process.exit}")
        starts.append(lab.ms(time.monotonic() - start))
        last = last_record(new, acked)
        if last < acked:
            raise lab.FellShort(f"kill {number}: record {acked} was committed, {last} is the last now")
        writer.hold = False
        os.unlink(node.log)
        cluster.all.remove(node)
        if number % 50 == 0:
            show.say(f"     {number} kills of {cluster.tag[1:]}: record {last}, "
                     f"{writer.done} records acknowledged, {writer.refused} refused meanwhile")
    writer.stop = True
    writer.join()
    show.judge(f"{cluster.tag[1:]}: kill until ready", starts, "ms")
    show.must(writer.done >= kills, f"{cluster.tag[1:]}: there was traffic: {writer.done} records")


def last_record(node, acked):
    """The last committed record in the node's own log. If the log does not reach
    `acked`, its last record.
    """
    deadline = time.monotonic() + 20
    last = 0
    while time.monotonic() < deadline:
        last = metric(node, "dui_raft_log_last")
        if last >= acked and last > 0:
            return last
        time.sleep(0.01)
    return last


def metric(node, name):
    """A number from the node's metrics. 0 if the node does not have it yet."""
    connection = http.client.HTTPConnection(node.ready["health"], timeout=5)
    try:
        connection.request("GET", "/metrics")
        for line in connection.getresponse().read().decode().splitlines():
            if line.startswith(name + " "):
                return int(float(line.split()[1]))
    except (OSError, http.client.HTTPException):
        pass
    finally:
        connection.close()
    return 0


class Writer(threading.Thread):
    """Promotes and demotes a manager. Stores the last committed record after each answer."""

    def __init__(self, cluster, other):
        super().__init__(daemon=True)
        self.cluster, self.other = cluster, other
        self.acked = self.done = self.refused = 0
        self.stop = self.hold = False

    def run(self):
        what = "demote"
        while not self.stop:
            if self.hold:
                time.sleep(0.001)
                continue
            try:
                if request(self.other, "POST", f"/v1/managers/{self.other.id}/{what}") != 200:
                    raise OSError
                self.done += 1
                what = "promote" if what == "demote" else "demote"
                voter = self.cluster.live[0]
                if voter.ready:
                    self.acked = max(self.acked, metric(voter, "dui_raft_log_committed"))
            except (OSError, lab.FellShort, http.client.HTTPException):
                self.refused += 1
                time.sleep(0.005)


def request(node, method, path):
    connection = http.client.HTTPConnection(node.client, timeout=5)
    try:
        connection.request(method, path)
        answer = connection.getresponse()
        answer.read()
        return answer.status
    finally:
        connection.close()


if __name__ == "__main__":
    verdict.run("manager-kills", main, limits=[
        f"{KILLS} kill -9 restarts of a manager at random moments under log traffic: always starts",
        "never loses a committed record",
    ])
