"""Prepared: the fixture of a manager with the secrets of `dui init --prepare`, and how this build takes it over.

Its nodes have the same kind of clock as those of `enrolled`.
"""

import json
import pathlib
import shutil

from tests.compat.enrolled import AGE_S, MANAGER, PROBE, WORKER, Town, pack, same, town_in_the_past
from tests.harness import joined, lab, net


def line(stage: lab.Stage, host: net.Host, expect: int = 1) -> list[object]:
    return ["init", "--secrets", stage.dir / "secrets/dui.secrets", "--join", host.ip, "--expect", expect]


def make(stage: lab.Stage) -> pathlib.Path:
    """Lets the stage's binary prepare secrets and found a cluster. Returns the directory of the fixture."""
    (town, made), out = town_in_the_past(stage), stage.dir / "fixture"
    home, secrets = net.Host(stage, MANAGER), stage.dir / "secrets"
    out.mkdir()
    town.dui(town.laptop, "init", "--prepare", secrets, "--join", home.ip, "--expect", 1)
    shutil.copy(secrets / "ca.pem", town.ca)
    manager = town.run(home, *line(stage, home))
    token = town.new_token(home, "app")
    town.use(manager, token).put(PROBE, b"yes")
    answers = {"made": made, "token": token, "ids": ids(manager)}
    (out / "answers.json").write_text(json.dumps(answers, indent=1) + "\n")
    town.dui(home, "backup", out / "backup")
    town.kill(manager)
    pack(town.data_dir(home), out / "manager.tar.xz")
    # Git would not keep the modes of the files.
    pack(secrets, out / "secrets.tar.xz")
    return out


class Heir:
    """This build, with the files of a fixture. Clients trust only the release's `ca.pem`."""

    def __init__(self, stage: lab.Stage, fixture: pathlib.Path) -> None:
        self.stage, self.fixture, self.old = stage, fixture, json.loads((fixture / "answers.json").read_text())
        self.town = Town(stage, self.old["made"] + AGE_S)
        self.home = net.Host(stage, MANAGER)
        shutil.unpack_archive(fixture / "secrets.tar.xz", stage.dir)
        shutil.copy(stage.dir / "secrets/ca.pem", self.town.ca)

    def found(self) -> None:
        """The secrets alone found a new cluster."""
        manager = self.town.run(self.home, *line(self.stage, self.home))
        token = self.town.new_token(self.home, "app")
        self.town.use(manager, token).put(PROBE, b"yes")
        self.admits_a_worker(token)

    def open(self) -> None:
        """The manager starts by its first line."""
        manager = self.town.run(self.town.unpack(self.fixture, "manager", self.home), *line(self.stage, self.home))
        self.admits_a_worker(self.old["token"])
        same("the ids", self.old["ids"], ids(self.town.use(manager, self.old["token"])))

    def restore(self) -> None:
        """The manager has lost its disk. It waits for the backup, because it expects a second manager."""
        manager = self.town.launch(self.home, *line(self.stage, self.home, expect=2))
        self.town.logs(manager, "ready")
        self.town.dui(self.home, "restore", self.fixture / "backup")
        self.serves(manager, self.old["token"])

    def admits_a_worker(self, token: str) -> None:
        invitation = self.stage.dir / "secrets/worker.join"
        self.serves(self.town.run(net.Host(self.stage, WORKER), "join", "--join-token-file", invitation), token)

    def serves(self, node: joined.Node, token: str) -> None:
        self.town.wait_serves(node, token)
        same("the entry", "yes", self.town.use(node, token).get(PROBE)["value"])


def ids(manager: joined.Node) -> list[str]:
    return [manager.id, manager.get("/v1/leader")["cluster_id"]]
