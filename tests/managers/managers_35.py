"""Three managers become five and then three again. They are replaced, get other
addresses, and lose their majority.

Every step uses the commands in docs/production.md and docs/recovery.md. Afterwards every
node must report the same leader, the right voters, the same cluster, and a fencing
token that is not lower than before.
"""

import os
import shutil
import subprocess

from tests.harness import lab, net, verdict

FLAGS = ("--expect", "3")


def main(show):
    town = Town(show)
    for number in range(1, 4):
        town.start(number)
    town.settle("three create the cluster", voters=3)

    for number in (4, 5):
        town.start(number)
    town.settle("3 to 5: two more are started, and vote", voters=5)

    for number in (4, 5):
        town.dui("managers", "demote", town.name(number))
    town.settle("5 to 3: two are demoted", voters=3, not_voting=(4, 5))
    for number in (4, 5):
        town.stop(number)
    town.settle("5 to 3: and stopped", voters=3, not_voting=(4, 5))

    for old, new in ((1, 6), (2, 7), (3, 8)):
        town.start(new)
        town.dui("managers", "demote", town.name(old))
        town.settle(f"{old} is replaced by {new}", voters=3, voting=(new,), not_voting=(old,))
        town.stop(old)
        town.dui("forget", town.name(old))
    town.settle("each is replaced, one by one", voters=3, voting=(6, 7, 8))

    town.restart_swapped()
    town.settle("all are stopped and started again, addresses swapped", voters=3, voting=(6, 7, 8))
    town.one_leader_a_term()

    town.lose(6, 7)
    net.wait_for("the third sees that the others are gone",
                 lambda: "no_quorum" in (town.nodes[8].get("/v1/leader").get("why") or ""), 30)
    town.dui("recover", "--quorum", "--yes", at=8)
    town.settle("two of three disks are lost: the third recovers alone", voters=1, voting=(8,), recovered=True)
    for number in (9, 10):
        town.start(number)
    town.settle("two new ones join it, and vote", voters=3, voting=(8, 9, 10))
    refused = town.dui("recover", "--quorum", "--yes", at=8, fails=True)
    show.must("nothing has to be recovered" in refused,
              f"recover is refused where a majority lives: {refused.strip()[:120]}")
    town.settle("and nothing has changed", voters=3, voting=(8, 9, 10))


class Town:
    """The managers by their numbers. Each has its own address and data directory."""

    def __init__(self, show):
        self.show = show
        self.cluster = show.cluster(key=show.key_file(), data=True)
        self.nodes = {}
        self.binds = {number: f"127.0.1.{number}" for number in range(1, 11)}
        self.id = None
        self.token = 0
        self.retired = []

    def name(self, number):
        return f"n{number:03}"

    def start(self, number):
        join = [flag for node in list(self.nodes.values())[:2] if node.ready for flag in ("--join", node.peer)]
        node = self.cluster.start(*FLAGS, *join, slot=number, bind=self.binds[number], role="manager")
        self.nodes[number] = node

    def stop(self, number):
        node = self.nodes.pop(number)
        self.cluster.gone(node)
        self.retired.append(node)
        node.process.signal(15)
        if node.process.wait(15) != 0:
            raise lab.FellShort(f"{self.name(number)} ended with {node.process.exit}")

    def dui(self, *command, at=None, fails=False):
        """Runs a command of an operator. Returns its output."""
        at = at or next(number for number in self.nodes if self.name(number) not in command)
        env = {"DUI_ADDR": f"http://{self.nodes[at].client}", "PATH": os.environ["PATH"]}
        done = subprocess.run([self.show.binary, *command], capture_output=True, text=True, env=env,
                              stdin=subprocess.DEVNULL, timeout=60)
        said = (done.stdout + done.stderr).strip()
        self.show.say(f"     $ dui {' '.join(command)} -> {done.returncode} {said[:200]}")
        if (done.returncode != 0) != fails:
            raise lab.FellShort(f"dui {' '.join(command)} ended with {done.returncode}: {said}")
        return said

    def settle(self, what, voters, voting=(), not_voting=(), recovered=False):
        """Waits until all nodes report the same state. Then compares it with the expected state."""
        self.cluster.wait("all are ready", lambda: all(node.ready for node in self.nodes.values()), 20)

        def agreed():
            said = []
            for node in self.nodes.values():
                try:
                    leader, managers = node.get("/v1/leader"), node.get("/v1/managers")
                except lab.FellShort:
                    return None
                votes = sorted(one["name"] for one in managers["managers"]
                               if one["part"] in ("leader", "voter"))
                said.append((leader["state"], leader["name"], leader["cluster_id"], leader["revision"], tuple(votes)))
            state, _, _, _, votes = said[0]
            right = len(votes) == voters and all(self.name(one) in votes for one in voting)
            right = right and not any(self.name(one) in votes for one in not_voting)
            return len(set(said)) == 1 and state == "led" and right and said[0]
        _, leader, cluster, token, votes = net.wait_for(what, agreed, 60)
        self.show.must(token >= self.token, f"{what}: {leader} leads with token {token}, {', '.join(votes)} vote")
        if recovered:
            self.show.must(cluster != self.id and self.token + 2**16 <= token < 10**14,
                           f"{what}: a new cluster, higher tokens with at most 14 digits")
        elif self.id:
            self.show.must(cluster == self.id, f"{what}: cluster {cluster[:8]}")
        self.id, self.token = cluster, token

    def restart_swapped(self):
        """Sends SIGTERM to all managers at the same time. Then starts each at
        the address of another one.
        """
        numbers = list(self.nodes)
        for number in numbers:
            self.nodes[number].process.signal(15)
        for number in numbers:
            node = self.nodes.pop(number)
            self.cluster.gone(node)
            self.retired.append(node)
            if node.process.wait(15) != 0:
                raise lab.FellShort(f"{self.name(number)} ended with {node.process.exit}")
        turned = numbers[1:] + numbers[:1]
        places = [self.binds[number] for number in turned]
        for number, place in zip(numbers, places):
            self.binds[number] = place
            self.start(number)

    def one_leader_a_term(self):
        """Checks that no two nodes led in the same term."""
        taken = {}
        for node in self.cluster.all:
            node.read()
            for line in node.events("lead_taken"):
                taken.setdefault(line["term"], set()).add(node.id)
        double = {term: ids for term, ids in taken.items() if len(ids) > 1}
        self.show.must(not double, f"one leader in each of {len(taken)} terms{f', but {double}' if double else ''}")

    def lose(self, *numbers):
        """Kills these managers, and deletes their data."""
        for number in numbers:
            node = self.nodes.pop(number)
            self.cluster.gone(node)
            self.retired.append(node)
            node.process.kill()
            shutil.rmtree(self.show.dir / f"data-{number}")


if __name__ == "__main__":
    verdict.run("managers-35", main, limits=[
        "3 to 5 to 3 managers, then each is replaced: the right ones vote, one leads, the cluster stays the same",
        "SIGTERM to all and a restart at swapped addresses: the same cluster, one leader in each term",
        "2 of 3 disks lost and `dui recover`: a new cluster, tokens above; refused where a majority lives",
    ])
