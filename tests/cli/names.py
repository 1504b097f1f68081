"""Names: if several members have the same name, a command must choose the right one."""

import json
import subprocess

from tests.harness import cases
from tests.harness.cases import case
from tests.harness.net import wait_for


class Town:
    """Managers on loopback. Two of them have the name bo. The first bo is killed."""

    def __init__(self, stage):
        self.stage = stage
        self.cluster = stage.cluster(own_addresses=False)
        self.ann = self.start("ann")
        self.old, self.new = self.start("bo"), self.start("bo")
        self.cluster.wait_all_see_all(20)

    def start(self, name):
        node = self.cluster.start("--name", name)
        self.cluster.wait(f"{name} is ready", lambda: node.ready, 10)
        return node

    def kill_old(self):
        """Kills the old bo. Waits until ann reports it as failed."""
        self.cluster.gone(self.old)
        self.old.process.kill()
        state = lambda: self.ann.view.get(self.old.id, ("unknown",))[0]
        self.cluster.wait("ann sees the old bo failed", lambda: state() == "failed", 20)

    def wait_votes(self, node):
        """Waits until the node is a voter."""
        def votes():
            managers = self.ann.get("/v1/managers")["managers"]
            return any(one["id"] == node.id and one["part"] in ("leader", "voter") for one in managers)
        wait_for(f"{node.name} votes", votes)

    def ask(self, *command):
        """Runs a command of dui with the API of ann. Returns its exit code, stdout and stderr."""
        argv = [self.stage.binary, *command, "--addr", f"http://{self.ann.client}"]
        done = subprocess.run(argv, capture_output=True, text=True, timeout=30, check=False)
        return done.returncode, done.stdout, done.stderr.strip()

    def named(self, *command):
        """The id of the member that a command with --json returns. None if the command fails."""
        code, out, err = self.ask(*command, "--json")
        self.stage.say(f"dui {' '.join(command)}: exit {code}{f', {err}' if err else ''}")
        if code:
            return None
        told = json.loads(out)
        return told.get("member", told)["id"]


@case("a name on a live and a dead member means the one that the command is for")
def namesakes(stage):
    town = Town(stage)
    town.kill_old()
    town.wait_votes(town.new)
    old, new = town.old.id, town.new.id
    stage.must(town.named("why", "bo") == new, "why bo tells of the live one")
    _, out, _ = town.ask("why", "bo")
    stage.must(old in out, "and shows the id of the dead one")
    stage.must(town.named("leader", "move", "bo") == new, "leader move bo: the live one leads")
    stage.must(town.named("leader", "move", "ann") == town.ann.id, "and ann again")
    stage.must(town.named("managers", "demote", "bo") == new, "managers demote bo: the live one stands by")
    stage.must(town.named("managers", "promote", "bo") == new, "managers promote bo: the live one may vote")
    stage.must(town.named("forget", "bo") == old, "forget bo: the dead one is forgotten")
    code, _, err = town.ask("forget", "bo")
    stage.must(code == 1 and "force" in err, f"forget bo again: the live one only by force (exit {code}, {err})")


@case("the beginning of an id is enough, and a refusal lists ids that work")
def prefixes(stage):
    town = Town(stage)
    new = town.new.id
    stage.must(town.named("why", new[:8]) == new, "why PREFIX")
    stage.must(town.named("why", new[:8].upper()) == new, "why PREFIX in upper case")
    for command in (("why",), ("forget",), ("leader", "move"), ("managers", "demote")):
        code, _, err = town.ask(*command, "bo")
        stage.say(f"dui {' '.join(command)} bo: exit {code}, {err}")
        listed = [f"{node.id[:8]} ({node.peer}, alive)" in err for node in (town.old, town.new)]
        stage.must(code == 1 and all(listed), f"{' '.join(command)} bo lists both with id, address and state")
    for text in (new[:3], new + "0", "ffff" if not new.startswith("ffff") else "eeee"):
        code, _, err = town.ask("why", text)
        stage.must(code == 1 and "id" in err, f"why {text}: refused ({err})")
    code, _, err = town.ask("why", "")
    stage.must(code == 2, f"why '': wrong usage (exit {code})")
    code, _, err = town.ask("forget", new[:8])
    stage.must(code == 1 and "force" in err, f"forget PREFIX of a live one: only by force (exit {code}, {err})")
    stage.must(town.named("forget", new[:8], "--force") == new, "forget PREFIX --force")


if __name__ == "__main__":
    cases.run("names", __doc__)
