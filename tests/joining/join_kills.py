"""After `kill -9` at any moment of `init`, `join` or `expel`, the same line finishes, as after a wrong clock.

A first, undisturbed run of each command measures how long it takes. The kills are spread over that time.
`SEED` selects the moments.
"""

import os
import random
import shutil
import time

from tests.harness import faults, joined, lab, net, verdict

ROUNDS = int(verdict.amount("ROUNDS", 20))
SEED = int(os.environ.get("SEED", "1"))
CLOCKS = ("+10m", "-10m", "-3d", "+3d")
# Members refuse a peer whose clock is more than a day ahead of theirs.
REFUSED_CLOCKS = ("-3d", "+3d")


class Trials:
    def __init__(self, show: verdict.Show) -> None:
        self.show, self.random = show, random.Random(SEED)
        *self.managers, self.host, laptop = net.hosts(show, 5)
        self.town = joined.Joined(show, laptop)
        self.first = self.managers[0]
        self.took_s: dict[str, float] = {}

    def moment(self, command: str) -> str:
        """Waits for a random part of a command's time."""
        delay = self.random.uniform(0, self.took_s[command])
        lab.pause(delay)
        return f"{lab.ms(delay):.0f}"

    def interrupted(self, command: str, *words: str) -> tuple[joined.Node, str]:
        """Kills two starts, and lets the third finish."""
        moments = []
        for _ in range(2 if command in self.took_s else 0):
            node = self.town.launch(self.host, command, *words)
            moments.append(self.moment(command))
            self.town.kill(node)
        node = self.town.run(self.host, command, *words)
        self.took_s.setdefault(command, time.time() - node.process.spawned)
        return node, f"{command}, killed after [{', '.join(moments)}] ms"

    def wipe(self, node: joined.Node) -> None:
        self.town.kill(node)
        shutil.rmtree(self.town.data_dir(node.host))

    def hosts(self, manager: net.Host) -> int:
        return len(self.town.report(manager, "invite", "hosts")["hosts"])

    def init(self) -> None:
        node, what = self.interrupted("init")
        worker = self.town.run(self.first, "join", self.town.invite(self.host))
        self.show.must(self.hosts(self.host) == 2, f"{what}: a worker joins, and the cluster has two hosts")
        self.wipe(node)
        self.wipe(worker)

    def join(self, role: str) -> joined.Node:
        before = self.hosts(self.first)
        node, what = self.interrupted("join", self.town.invite(self.first, "--uses", 1, "--role", role))
        self.town.until("it serves", lambda: self.town.serves(self.host))
        self.show.must(self.hosts(self.first) == before + 1, f"{what}: one more {role}")
        return node

    def expel(self, node: joined.Node) -> None:
        town, what = self.town, "nothing"
        leader, old_keys = town.settle(), town.keys(self.first)
        if "expel" in self.took_s:
            managers = [it for it in town.live if it is not node]
            what, victims = self.random.choice([("the command", []), ("the leader", [leader]), ("all", managers)])
            command = self.show.spawn(self.first.inside(*town.argv(self.first, "expel", node.name)))
            what += f" after {self.moment('expel')} ms"
            command.kill()
            town.kill(*victims)
            for again in [town.launch(it.host, *it.words) for it in victims]:
                town.logs(again, "leader_changed")
        began = time.monotonic()
        town.dui(self.first, "expel", node.name)
        self.took_s.setdefault("expel", time.monotonic() - began)
        self.wipe(node)
        town.settle()
        town.until("no member has the old key", lambda: town.keys(self.first).isdisjoint(old_keys))
        is_out = f"{self.host.ip}:" not in town.dui(self.first, "members")
        self.show.must(is_out and all(map(town.serves, self.managers)), f"expel, {what} killed: only that host is out")

    def clock(self, offset: str) -> None:
        env = [f"LD_PRELOAD={faults.faketime()}", f"FAKETIME={offset}", "FAKETIME_DONT_FAKE_MONOTONIC=1"]
        node = self.town.launch(self.host, "join", self.town.invite(self.first, "--uses", 1), env=env)
        self.town.until(f"a remedy for a clock of {offset}", lambda: "set the clock" in node.logged())
        if offset not in REFUSED_CLOCKS:
            self.town.until(f"it serves with a clock of {offset}", lambda: self.town.serves(self.host))
            self.town.dui(self.host, "members", env=env)
        else:
            self.show.must("join_waiting" in node.logged(), f"a join waits for a clock of {offset} to be set")
        self.town.kill(node)
        node = self.town.run(self.host, *node.words)
        self.show.must(self.town.serves(self.host), f"a clock of {offset} is named; once it is set, the line works")
        self.town.dui(self.first, "expel", node.name)
        self.wipe(node)


def main(show: verdict.Show) -> None:
    show.binary = os.environ.get("DUI_BIN") or lab.test_binary()
    lab.enter_namespace()
    trials = Trials(show)
    for _ in range(1 + ROUNDS):
        trials.init()
    trials.town.found(trials.managers, [])
    for number in range(1 + ROUNDS):
        trials.expel(trials.join("manager" if number % 4 == 3 else "worker"))
    for offset in CLOCKS:
        trials.clock(offset)


if __name__ == "__main__":
    verdict.run("join-kills", main, namespace=False,
                limits=[f"{ROUNDS} rounds of each command finish, with SEED={SEED}"])
