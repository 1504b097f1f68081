"""Held: all nodes of a cluster of `dui init` go to this build with `--hold-version`, take writes, and go back.

The release then has all data, from the snapshots, the logs and a backup of this build. A second upgrade lets the
version rise. The hold is a variable, which 0.3.0 ignores. If the release has the cluster version of this build,
the hold must do nothing, and the way back is open all the same.
"""

import json
import shutil
from typing import Any

from tests.compat import accounts, contents, enrolled, instances, sessions
from tests.compat.releases import CLUSTER_VERSION, Release
from tests.compat.rolling import version, wait_newest_version
from tests.compat.rolling_hosts import RollingHosts
from tests.harness import joined, lab, net, nodes
from tests.robustness import clients
from tests.robustness.fleet import Fleet, eventually, name, require
from tests.robustness.load import Load

HOLD = "DUI_HOLD_VERSION=true"
# 0.3.0 does not know the limits of the last two. It must refuse them, and not give them more rights.
TOKENS = {"plain": [], "quota": ["--quota", "1MiB"], "reader": ["--read-prefix", "other/"]}


class Held(RollingHosts):
    def __init__(self, fleet: Fleet, release: Release, old: str, new: str) -> None:
        super().__init__(fleet, release, old, new)
        self.tokens: dict[str, str] = {}

    def play(self) -> None:
        fleet, (first, second, third, worker) = self.fleet, self.fleet.hosts
        writers = [clients.Writer(host, "shared") for host in fleet.hosts]
        for writer in writers:
            writer.start()
        load = Load(fleet)
        self.write()

        self.hold(True)
        fleet.restart(first, self.new)
        fleet.lead(third)
        self.is_held_by(first)
        for host in second, third, worker:
            fleet.restart(host, self.new)
        self.is_held_by(*fleet.voters)
        self.write_all("snapshot")
        self.catch_up_by_snapshot(second, self.new, leader=first)
        self.compare("all nodes run this build")
        guest, expelled = (self.join(self.new, self.invite(first), "this build", at=first) for _ in range(2))
        self.expel(expelled, leader=first, asked=second)
        fleet.succeed(first, "keys", "rotate")
        self.write_all("log")
        instances.write(fleet.node(worker))
        before, services = self.read_all(fleet.node(first)), instances.read(fleet.node(worker))
        self.backup_goes_back(before)

        fleet.crash(second)
        fleet.start(second, self.old)
        fleet.wait_whole()
        for host in worker, guest, first, third:
            fleet.restart(host, self.old)
        self.compare("all nodes have returned to the release, one after kill -9")
        for host in fleet.voters:
            fleet.lead(host)
            self.same(f"{name(host)} has the sessions, users, jobs and hosts", before, self.read_all(fleet.node(host)))
        self.same("the worker has its services", services, instances.read(fleet.node(worker)))
        # Their checks fail, which the verdict would show.
        for instance in services["instances"]:
            contents.delete(fleet.node(worker), f"/v1/instances/{instance}")
        self.tokens_work(*TOKENS if self.release.has_stamps else ["plain"])

        self.let_rise()
        self.tokens_work(*TOKENS)
        sessions.require_locks(fleet.node(first), before["consul"])
        load.judge(self.show)
        self.judge_shared(writers)

    def let_rise(self) -> None:
        fleet, (first, second, third, worker) = self.fleet, self.fleet.hosts
        fleet.restart(first, self.new)
        self.hold(False)
        for host in second, third, worker:
            fleet.restart(host, self.new)
        self.compare("all nodes run this build again, and one manager holds the version")
        self.is_held_by(first)
        fleet.restart(first)
        wait_newest_version(fleet)
        self.hold(True)
        self.catch_up_by_snapshot(second, self.new, leader=first)
        self.compare("the version has risen, and a manager with a hold follows")
        self.is_held_by()

    def hold(self, holds: bool) -> None:
        """Decides for the nodes that start from now on."""
        self.fleet.cluster.wrap = lambda argv: ["/usr/bin/env", *[HOLD] * holds, *argv]

    def is_held_by(self, *holders: net.Host) -> None:
        fleet, due = self.fleet, self.release.cluster_version if holders else CLUSTER_VERSION
        wanted = [("version_held", name(host)) for host in holders if self.release.is_behind]

        def says_so() -> bool:
            done = fleet.dui(fleet.hosts[0], "status", "--check", "--json")
            require(done.returncode == 0, done.stdout + done.stderr)
            said = json.loads(done.stdout)
            found = sorted((it["name"], it["node"]) for it in said["conditions"] if "version" in it["name"])
            require((found, said["cluster_version"]) == (wanted, due), done.stdout)
            return True

        eventually("dui status is healthy, and shows each hold", says_so)
        self.show.must(version(fleet) == due, f"dui status is healthy, at version {due}, with {len(wanted)} holds")

    def write_all(self, part: str) -> None:
        fleet, host = self.fleet, self.fleet.hosts[0]
        node = fleet.node(host)
        self.write()
        sessions.write(node, part)
        accounts.write(node, part)
        node.post("/v3/kv/put", json.dumps({"key": accounts.coded(f"job/etcd-{part}"), "value": accounts.coded("1")}))
        fleet.succeed(host, "lock", f"job/{part}", "--cooldown", "1h", "--", "true")
        fleet.succeed(host, "lock", f"job-{part}", "--cooldown", "1h", "--", "true")
        has_record = fleet.dui(host, "get", f"job/{part}.runs", "--consistent").returncode == 0
        require(has_record == self.release.has_stamps, "a job has a record unless that blocks the release's lock 'job'")
        fleet.succeed(host, "lock", f"job/shard-{part}", "--slots", "2", "--", "true")
        for kind, flags in TOKENS.items():
            token = f"{kind}-{part}"
            made = fleet.dui(host, "token", "create", "--role", "write", "--name", token, "--prefix", "job/", *flags)
            require(made.returncode == 0, made.stderr)
            self.tokens[token] = made.stdout.strip()

    def read_all(self, node: Any) -> dict[str, Any]:
        roster = enrolled.roster(node, 0)
        return {
            "consul": sessions.read(node),
            "accounts": accounts.read(node),
            "jobs": contents.lasting(node.get("/v1/consistent?prefix=job/")),
            "roster": {kind: sorted(rows) for kind, rows in roster.items()},
        }

    def same(self, what: str, before: object, after: object) -> None:
        wrong = contents.differences(before, after)
        self.show.must(not wrong, what + lab.listed(wrong))

    def tokens_work(self, *kinds: str) -> None:
        node, found = self.fleet.node(self.fleet.hosts[-1]), {}
        for token, secret in self.tokens.items():
            headers = {"Authorization": f"Bearer {secret}"}
            with node.host.entered():
                found[token] = nodes.ask(node.client, "GET", "/v1/consistent/job/etcd-log", None, headers, node.tls)[0]
        due = {token: 200 if token.startswith(kinds) else 401 for token in found}
        self.same(f"{self.build(node.host)} takes these kinds of tokens: {', '.join(kinds)}", due, found)

    def backup_goes_back(self, before: dict[str, Any]) -> None:
        """Each build restores a backup of this build, on a host that is cut off. The release then runs there."""
        fleet, first = self.fleet, self.fleet.hosts[0]
        backup, secrets = self.show.dir / "held.backup", self.show.dir / "held.secrets"
        fleet.succeed(first, "backup", backup)
        fleet.succeed(first, "backup", "--secrets", secrets)
        spare = net.Host(self.show, 50)
        spare.nft(("output", "oifname eth0 drop"), ("input", "iifname eth0 drop"))
        town = joined.Joined(self.show, spare)
        # A restore drops the history, and ends the invitations.
        saved = {path: it for path, it in self.answers.items() if "&rev=" not in path}
        due = {kind: it for kind, it in before.items() if kind != "roster"} | saved
        for what, program in ("the release", self.old), ("this build", self.new):
            self.show.binary = program
            node = town.run(spare, "init", "--restore", backup, "--secrets", secrets, env=[HOLD])
            node.tickets()
            town.kill(node)
            self.show.binary = self.old
            node = town.run(spare, "run", "--data-dir", town.data_dir(spare))
            node.headers, node.tls = dict(first.access.headers), first.access.tls
            found = eventually("the restored manager answers", lambda node=node: self.read_all(node))
            found |= {path: contents.lasting(node.get(path)) for path in saved}
            self.same(f"{what} restores a backup of this build, and the release reads the result", due, found)
            town.kill(node)
            shutil.rmtree(town.data_dir(spare))
