"""Rolling: three managers and a worker are upgraded from a release, one at a time and under load.

Each build leads, and sends a snapshot to the other one. A manager returns to the release before the cluster
version rises. After the rise, the release refuses the files, and gets no copy. If the release has the
cluster version of this build, nothing rises, and the release must be able to do both.
"""

import hashlib
import shutil

from tests.compat import contents, hashes
from tests.compat.releases import CLUSTER_VERSION
from tests.harness import histories, lab, net, nodes
from tests.robustness import clients, damage, snapshots
from tests.robustness.fleet import DEADLINE_S, Fleet, eventually, name, require
from tests.robustness.load import Load


class Rolling:
    def __init__(self, fleet, release, old, new):
        self.fleet, self.show, self.release, self.old, self.new = fleet, fleet.show, release, old, new
        self.answers, self.views, self.ids, self.token = {}, {}, None, 0

    def play(self):
        fleet, (first, second, third, worker) = self.fleet, self.fleet.hosts
        writers = [clients.Writer(host, "shared") for host in fleet.hosts]
        for writer in writers:
            writer.start()
        load = Load(fleet) if self.release.has_consistent_entries else None
        self.write()
        self.compare("the release runs alone")

        self.catch_up_by_snapshot(first, self.new, leader=third)
        self.compare("the release has sent a snapshot to this build")
        fleet.restart(second, self.new)
        self.catch_up_by_snapshot(third, self.old, leader=first)
        self.compare("this build has sent a snapshot to the release")
        self.release_restores_a_backup(leader=first)
        fleet.restart(first, self.old)
        fleet.crash(second)
        fleet.start(second, self.old)
        self.compare("two managers have returned to the release, one after kill -9")

        fleet.restart(first, self.new)
        fleet.restart(second, self.new)
        require(version(fleet) <= self.release.cluster_version, "the version rose while a manager ran the release")
        fleet.restart(third, self.new)
        wait_newest_version(fleet)
        self.compare(f"the cluster version is {CLUSTER_VERSION}, and the worker still runs the release")
        fleet.restart(worker, self.new)
        load = load or Load(fleet)
        if self.release.is_behind:
            self.release_refuses_files(third)
        else:
            self.release_reads_files(third)
        self.catch_up_by_snapshot(second, self.new, leader=first, batch=snapshots.large_records)
        self.compare("all nodes run this build")

        load.judge(self.show)
        self.judge_shared(writers)
        if self.release.is_behind:
            self.release_gets_no_copy(third)
        else:
            self.release_gets_a_copy(third)

    def play_at_once(self):
        """All managers end together, one by kill -9, and start again with this build."""
        fleet, (first, *others) = self.fleet, self.fleet.hosts
        self.write()
        self.compare("the release runs alone")
        fleet.crash(first)
        for host in others:
            fleet.stop(host)
        for host in fleet.hosts:
            fleet.start(host, self.new)
        self.compare("all managers have started again with this build")
        self.compare("this build has written more")

    def catch_up_by_snapshot(self, host, program, leader, batch=None):
        fleet = self.fleet
        fleet.lead(leader)
        fleet.stop(host)
        before = snapshots.identity(fleet.directory(host))
        snapshots.outrun(fleet, batch or self.release.batch)
        fleet.start(host, program)
        eventually(f"{name(host)} has a new snapshot", lambda: snapshots.identity(fleet.directory(host)) != before)
        fleet.wait_whole()

    def compare(self, what):
        """Each manager leads in turn, and must answer as before. Then more data is written for the next time."""
        fleet, wrong = self.fleet, []
        fleet.wait_whole()
        for host in fleet.voters:
            fleet.lead(host)
            eventually("all nodes name the same members and leader", lambda: all_agree(fleet))
            leader, views = fleet.get(host, "/v1/leader"), fleet.get(host, "/v1/views")["views"]
            ids = [leader["cluster_id"], *(fleet.node(one).id for one in fleet.hosts)]
            wrong += contents.differences(self.ids or ids, ids, "ids")
            wrong += self.changed_views(views)
            wrong += [f"token {leader['revision']} follows {self.token}"] * (leader["revision"] < self.token)
            wrong += contents.differences(self.answers, contents.read(fleet, host, self.answers), name(host))
            # A repair would hide that the upgrade has changed a copy.
            wrong += [f"{name(host)} logs {line}" for line in fleet.events(host, "copy_damaged")]
            self.ids, self.token = ids, leader["revision"]
        if self.release.has_stamps:
            wrong += hashes.differences(fleet)
        self.show.must(
            not wrong, f"{what}: each manager gives the same {len(self.answers)} answers" + lab.listed(wrong)
        )
        self.write()

    def changed_views(self, views):
        """A node lists only the views since it joined. Each number must keep its revision."""
        numbered = {view["number"]: view["revision"] for view in views}
        self.views = numbered | self.views
        return [f"view {number} has changed" for number in numbered if numbered[number] != self.views[number]]

    def write(self):
        fleet = self.fleet
        for paths in contents.write(fleet, self.release, f"part-{len(self.answers)}").values():
            self.answers |= contents.read(fleet, fleet.leader(), paths)

    def judge_shared(self, writers):
        histories.end(writers)

        def are_equal():
            copies = [self.fleet.entries(host, "shared", clients.PREFIX) for host in self.fleet.hosts]
            return all(copy == copies[0] for copy in copies) and copies[0]

        entries = eventually("all nodes have the same shared entries", are_equal)
        lost = [key for writer in writers for key in writer.lost(entries)]
        self.show.must(not lost, f"all nodes have {len(entries):,} shared entries; {len(lost)} lost" + lab.listed(lost))

    def release_restores_a_backup(self, leader: net.Host) -> None:
        """Whoever can still return to the release must not lose the backups of the meantime."""
        file = self.show.dir / "mixed.backup"
        self.fleet.lead(leader)
        self.fleet.succeed(leader, "backup", file)
        self.show.binary = self.old
        apart = self.show.cluster(own_addresses=False)
        cluster = self.fleet.get(leader, "/v1/self")["cluster"]
        node = apart.start("--cluster", cluster, "--discovery", "none", "--expect", 3)
        apart.wait("the release listens", lambda: node.ready, DEADLINE_S)
        node.put("/v1/restore", file.read_bytes())
        # Such a backup has no shared entries, and a restore drops the history.
        saved = {path: it for path, it in self.answers.items() if "/shared" not in path and "&rev=" not in path}
        wrong = contents.differences(saved, {path: contents.lasting(node.get(path)) for path in saved})
        apart.end()
        self.show.must(
            not wrong, f"the release restores a backup of this build, with {len(saved)} answers" + lab.listed(wrong)
        )

    def release_refuses_files(self, host):
        fleet = self.fleet
        fleet.stop(host)
        before = raft_files(fleet.directory(host))
        node = fleet.launch(host, self.old)
        eventually(
            f"the release refuses the files ({node.log})",
            lambda: node.process.wait(0) == 78 or fleet.events(host, "group_not_started"),
        )
        fleet.crash(host)
        self.show.must(raft_files(fleet.directory(host)) == before, "the release refuses the files, and changes none")
        fleet.start(host, self.new)
        fleet.wait_whole()

    def release_reads_files(self, host: net.Host) -> None:
        snapshots.force(self.fleet)
        self.fleet.restart(host, self.old)
        self.compare("a manager has returned to the release, with a snapshot and a log of this build")
        self.fleet.restart(host, self.new)

    def replace_by_release(self, host: net.Host) -> nodes.Node:
        """The release joins with an empty directory, while the cluster wants a third voter."""
        fleet, gone = self.fleet, self.fleet.node(host)
        fleet.stop(host)
        fleet.operate(f"/v1/members/{gone.id}/forget?force=true", gone)
        shutil.rmtree(fleet.directory(host))
        self.ids = None
        return fleet.start(host, self.old)

    def release_gets_a_copy(self, host: net.Host) -> None:
        self.replace_by_release(host)
        self.compare("a new manager of the release has joined, and votes")

    def release_gets_no_copy(self, host):
        fleet, node, secret = self.fleet, self.replace_by_release(host), b"only for managers of this build"

        def row():
            rows = fleet.get(fleet.leader(), "/v1/managers")["managers"]
            return next((row for row in rows if row["id"] == node.id), None)

        eventually("the leader knows the new manager", row)
        fleet.put(fleet.leader(), "secret", secret)
        # Nothing must happen, so there is no condition to wait for. Another manager would vote within seconds.
        lab.pause(15)
        said = row()
        fleet.stop(host)
        directory = fleet.directory(host)
        has_copy = damage.snapshot(directory) or any(secret in path.read_bytes() for path in damage.logs(directory))
        self.show.must(
            said["part"] in ("standby", "learner") and not said["matched"] and not has_copy,
            f"a new manager of the release gets nothing: it is a {said['part']}, with record {said['matched']}",
        )
        fleet.start(host, self.new)
        self.compare("that manager is upgraded, and votes")


def all_agree(fleet):
    def view(node):
        alive = {member["id"] for member in node.get("/v1/members")["members"] if member["state"] == "alive"}
        leader = node.get("/v1/leader")
        return alive, [leader[field] for field in ("state", "id", "revision", "cluster_id")]

    expected = {node.id for node in fleet.cluster.live}, view(fleet.node(fleet.leader()))[1]
    return all(view(node) == expected for node in fleet.cluster.live)


def version(fleet: Fleet) -> int:
    """The highest cluster version that any node has ever logged. The first two releases log none."""
    fleet.cluster.read()
    raised = [line for node in fleet.cluster.all for line in node.events("cluster_version_raised")]
    return max((line["version"] for line in raised), default=0)


def wait_newest_version(fleet: Fleet) -> None:
    eventually(f"the cluster version is {CLUSTER_VERSION}", lambda: version(fleet) >= CLUSTER_VERSION)
    require(version(fleet) == CLUSTER_VERSION, f"this build knows version {version(fleet)}: update releases.py")


def raft_files(directory):
    return {path: hashlib.sha256(path.read_bytes()).digest() for path in directory.glob("raft/*/*") if path.is_file()}
