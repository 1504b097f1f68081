"""Copies: restored backups, clones, old volumes and former voters.

`dui restore` needs key files, so its stories run on those, with and without the managers' key. The others run on a
cluster of `dui init`, which has that key, and on key files without it.

python3 -m tests.robustness.copies [-k WORD]
"""

import itertools
import json
import re
import shutil
import signal
import unittest

from tests.harness import lab, managers_key, net
from tests.harness.nodes import ask
from tests.robustness import damage, repair
from tests.robustness.fleet import HEALTH, Fleet, binary, eventually, name, require
from tests.robustness.story import Story

CONFIG_ERROR = 78
# For how long a successor is paused. An ordinary handover gives up after 2 s.
SLOW_S = 3


class WithSpares(Fleet):
    def role(self, host):
        return "worker" if host is self.hosts[3] else "manager"


class Site(Story):
    """The first three hosts have managers, and the fourth has a worker. The others are spare hosts for managers."""

    key_files, has_managers_key = True, False

    def site(self, spares=0):
        lab.enter_namespace()
        stage = lab.Stage("copies", binary())
        self.stages.append(stage)
        hosts = net.hosts(stage, 4 + spares)
        self.managers, self.worker, self.spares = hosts[:3], hosts[3], hosts[4:]
        private = managers_key.generate(stage.binary)
        texts = {"manager": private, "worker": managers_key.public(stage.binary, private)}
        keys = {role: managers_key.write(stage.dir / f"{role}.key", text) for role, text in texts.items()}

        def wrap(argv):
            role = argv.index("--role") + 1
            protection = [managers_key.FLAG, keys[argv[role]], "--forwarded-role", "write"]
            return [*argv, *protection] if self.has_managers_key else argv

        self.nodes = WithSpares(stage, hosts, key_files=self.key_files, wrap=wrap)
        for host in hosts[:4]:
            self.nodes.start(host)
        self.nodes.wait_whole()
        return self.nodes

    def condition(self, host, wanted):
        """Waits until `dui status` at this host would show a condition."""
        return eventually(f"{name(host)} has {wanted}", lambda: self.conditions(host).get(wanted))

    def conditions(self, host):
        return {it["name"]: it for it in self.nodes.get(host, "/v1/health")["conditions"]}

    def comparison(self, host):
        """The condition `two_clusters` of this node itself, once it has the answers of both clusters."""
        found = self.conditions(host).get("two_clusters")
        return found and found["node"] == name(host) and "newer data" in found["cause"] and found

    def value(self, host):
        return self.nodes.get(host, "/v1/consistent/k")["value"]

    def cluster_id(self, host):
        return eventually(f"{name(host)} knows its cluster", lambda: self.nodes.get(host, "/v1/leader")["cluster_id"])

    def back_up(self):
        """Makes a backup with `k=yesterday`, and writes `k=today`."""
        file = self.nodes.show.dir / "backup"
        self.nodes.put(self.worker, "k", "yesterday")
        self.nodes.succeed(self.managers[0], "backup", file)
        self.nodes.put(self.worker, "k", "today")
        return file

    def restore(self, host, file):
        self.nodes.start(host)
        self.nodes.succeed(host, "restore", file)
        self.assertEqual(self.value(host), "yesterday")
        return self.cluster_id(host)

    def writes_to_the_original(self, text, spare):
        self.nodes.put(self.worker, "k", text)
        self.assertEqual((self.value(self.managers[0]), self.value(spare)), (text, "yesterday"))

    def copy_directories(self, places):
        for host, place in zip(self.managers, places, strict=True):
            shutil.copytree(self.nodes.directory(host), place)

    def restart_managers(self, meanwhile):
        for host in self.managers:
            self.nodes.stop(host)
        meanwhile()
        for host in self.managers:
            self.nodes.start(host)
        self.nodes.wait_whole()

    def put_old_volumes_back(self):
        """Leaves the managers stopped. Returns the last revision and the last token that they have issued."""
        nodes = self.nodes
        places = [nodes.show.dir / f"volume-{host.number}" for host in self.managers]
        nodes.put(self.worker, "k", "old")
        self.restart_managers(lambda: self.copy_directories(places))
        last = max(nodes.put(self.worker, "k", str(number)) for number in range(20))
        self.assertNotIn("log_went_back", self.conditions(self.worker))
        token = nodes.get(self.worker, "/v1/leader")["revision"]
        for host, place in zip(self.managers, places, strict=True):
            nodes.stop(host)
            damage.put_back(place, nodes.directory(host))
        return last, token


class Restores(Site):
    def test_a_drill_that_is_plugged_in_gets_no_write_and_no_manager(self):
        nodes = self.site(spares=1)
        (spare,), (first, *others) = self.spares, self.managers
        file, original = self.back_up(), self.cluster_id(self.worker)
        spare.unplug()
        copy = self.restore(spare, file)
        for host in self.managers:
            nodes.restart(host)
        spare.plug()
        for host in [*self.managers, self.worker, spare]:
            found = eventually(f"{name(host)} compares the clusters", lambda host=host: self.comparison(host))
            self.assertEqual(found["severity"], "critical")
            self.assertIn(f"{copy} began as a copy of {original}", found["cause"])
            self.assertIn(f"{original} has the newer data", found["cause"])
        eventually("the copy yields", lambda: "takes no new nodes" in self.comparison(spare)["cause"])
        self.assertIn("two_clusters", nodes.dui(self.worker, "doctor").stdout)
        self.writes_to_the_original("plugged in", spare)

        # The worker restarts once with its directory, and once without.
        nodes.restart(self.worker)
        self.writes_to_the_original("restarted", spare)
        nodes.stop(self.worker)
        shutil.rmtree(nodes.directory(self.worker))
        nodes.start(self.worker)
        self.writes_to_the_original("replaced", spare)

        for host in self.managers:
            nodes.stop(host)
        before = nodes.node(first).id
        nodes.start(first)
        self.condition(first, "two_clusters")
        self.assertEqual(nodes.node(self.worker).answer("PUT", "/v1/consistent/k", b"lost")[0], 503)
        self.assertEqual((nodes.node(first).id, nodes.events(first, "reset")), (before, []))
        for host in others:
            nodes.start(host)
        self.writes_to_the_original("back again", spare)

        nodes.stop(spare)
        nodes.succeed(first, "forget", name(spare))
        eventually("the condition ends", lambda: "two_clusters" not in self.conditions(self.worker))
        nodes.wait_whole()

    def test_after_a_real_loss_the_worker_follows_the_restored_cluster_and_stays(self):
        nodes = self.site(spares=1)
        (spare,), file = self.spares, self.back_up()
        for host in self.managers:
            nodes.crash(host)
        restored = self.restore(spare, file)
        nodes.put(self.worker, "k", "restored")
        self.assertEqual((self.cluster_id(self.worker), self.value(spare)), (restored, "restored"))
        self.assertNotIn("two_clusters", self.conditions(self.worker))

        # Somebody starts the managers that were believed lost.
        for host in self.managers:
            nodes.start(host)
        self.condition(self.worker, "two_clusters")
        self.assertEqual(self.value(self.managers[0]), "today")
        nodes.restart(self.worker)
        self.assertEqual(self.value(self.worker), "restored")

    def test_a_stand_by_gives_up_a_lost_cluster_when_its_voters_are_forgotten(self):
        nodes = self.site(spares=2)
        (spare, stand_by), file = self.spares, self.back_up()
        nodes.start(stand_by)
        nodes.wait_ready(stand_by)
        # It fetches views only from voters that a manager has confirmed.
        nodes.wait_event(stand_by, "view_changed")
        for host in self.managers:
            nodes.crash(host)
        restored = self.restore(spare, file)
        self.condition(stand_by, "two_clusters")
        self.assertEqual(nodes.events(stand_by, "cluster_recovered_elsewhere"), [])
        # The spare has not learned the name of a manager whose failure was known before its start.
        for lost in map(nodes.node, self.managers):
            eventually("it is seen to be gone", lambda it=lost: nodes.succeed(spare, "forget", it.id) or True)
        nodes.wait_event(stand_by, "cluster_recovered_elsewhere")
        eventually("it joins by itself", lambda: self.cluster_id(stand_by) == restored)


class Volumes(Site):
    def test_clones_stop_and_a_node_that_has_moved_comes_back(self):
        nodes = self.site(spares=3)
        with repair.paused(nodes, *self.managers):
            self.copy_directories(map(nodes.directory, self.spares))
        last = max(nodes.put(self.worker, "k", str(number)) for number in range(20))
        for clone in self.spares:
            node = nodes.launch(clone)
            self.assertEqual(node.process.wait(30), CONFIG_ERROR)
            self.assertFalse(node.ready, "it has served")
            nodes.cluster.gone(node)
        self.assertEqual(nodes.put(self.worker, "k", "next"), last + 1)

        # Clones that cannot ask at their start form a cluster of their own.
        net.partition(self.spares, [*self.managers, self.worker])
        clones = [nodes.start(clone) for clone in self.spares]
        nodes.put(self.spares[0], "k", "cloned")
        ahead = nodes.get(self.worker, "/v1/leader")["revision"] + 3
        turns = itertools.cycle(self.spares)
        eventually(
            "the clones have made more decisions",
            lambda: clones[0].post(f"/v1/leader?to={name(next(turns))}")["revision"] > ahead,
        )
        net.heal()
        for node in clones:
            self.assertEqual(node.process.wait(60), CONFIG_ERROR)
            nodes.cluster.gone(node)
        nodes.wait_whole()
        self.assertEqual((self.value(self.worker), nodes.put(self.worker, "k", "last")), ("next", last + 2))
        self.assertNotIn("log_went_back", self.conditions(self.worker))

        old, new = self.managers[0], self.spares[0]
        nodes.stop(old)
        old.unplug()
        shutil.rmtree(nodes.directory(new))
        nodes.directory(old).rename(nodes.directory(new))
        self.assertEqual(nodes.start(new).id, nodes.node(old).id)
        nodes.wait_ready(new)
        self.assertEqual(self.value(new), "last")

    def test_revisions_rise_when_all_volumes_go_back(self):
        nodes = self.site()
        last, token = self.put_old_volumes_back()
        for host in self.managers:
            nodes.start(host)
        self.assertGreater(nodes.put(self.managers[0], "first", "1"), last + 2**16)
        self.assertEqual(self.condition(self.worker, "log_went_back")["severity"], "critical")
        self.assertEqual(self.value(self.worker), "old")
        eventually("the token rises", lambda: nodes.get(self.worker, "/v1/leader")["revision"] > token + 2**16)

    def test_old_volumes_of_replaced_voters_form_no_majority_of_their_own(self):
        nodes = self.site(spares=2)
        stays, *replaced = self.managers
        places = [nodes.show.dir / f"volume-{host.number}" for host in self.managers]
        nodes.put(self.worker, "k", "old")
        self.restart_managers(lambda: self.copy_directories(places))
        for spare, host in zip(self.spares, replaced, strict=True):
            nodes.start(spare)
            nodes.wait_ready(spare)
            nodes.voters = [spare if voter is host else voter for voter in nodes.voters]
            nodes.succeed(stays, "managers", "demote", name(host))
        nodes.wait_whole()
        last = nodes.put(self.worker, "k", "new")
        for host, place in zip(replaced, places[1:], strict=True):
            nodes.stop(host)
            damage.put_back(place, nodes.directory(host))
        for host in replaced:
            nodes.start(host)
        self.assertEqual([eventually("it reads", lambda it=it: self.value(it)) for it in replaced], ["new", "new"])
        for count, host in enumerate([*replaced, self.worker], 1):
            self.assertEqual(nodes.put(host, "k", name(host)), last + count)
            self.assertEqual(self.value(stays), name(host))
            self.assertNotIn("log_went_back", self.conditions(host))

    def test_a_former_voter_serves_like_any_stand_by(self):
        nodes = self.site(spares=1)
        (spare,), former = self.spares, nodes.followers()[0]
        nodes.start(spare)
        nodes.wait_ready(spare)
        nodes.put(former, "k", "1")
        nodes.succeed(former, "managers", "demote", name(former))
        nodes.voters = [host for host in [*self.managers, spare] if host is not former]
        nodes.wait_whole()
        leader = nodes.leader()
        nodes.crash(leader)
        nodes.put(self.worker, "k", "2")
        for _ in range(10):
            status, text = nodes.node(former).answer("GET", "/v1/consistent/k")
            self.assertEqual((status, json.loads(text).get("value")), (200, "2"), text)


class Demotion(Site):
    """The warning compares the voters with `--expect`, which a cluster of `dui init` does not have."""

    def test_a_demotion_that_leaves_one_voter_says_so(self):
        nodes = self.site()
        leader, demoted = nodes.leader(), nodes.followers()[0]
        done = nodes.dui(leader, "managers", "demote", name(demoted))
        self.assertEqual(done.stdout, f"{name(demoted)} stands by\n")
        self.assertIn(f"only {name(leader)} votes now", done.stderr)
        self.assertEqual(self.condition(self.worker, "few_voters")["severity"], "warning")
        nodes.succeed(leader, "managers", "promote", name(demoted))
        eventually("the warning ends", lambda: "few_voters" not in self.conditions(self.worker))


class RestoresWithManagersKey(Restores):
    has_managers_key = True


class VolumesOfInit(Volumes):
    key_files = False


class UnprovenNews(Site):
    def test_news_that_no_manager_has_signed_raises_no_revision(self):
        nodes = self.site()
        last, _ = self.put_old_volumes_back()
        self.has_managers_key = True
        for host in self.managers:
            nodes.start(host)

        def has_refused(host):
            with host.entered():
                return re.search(rb'dui_proofs_refused_total\{reason="news"\} [1-9]', ask(HEALTH, "GET", "/metrics")[1])

        leader = nodes.leader()
        eventually("the worker's news is refused", lambda: any(map(has_refused, self.managers)))
        self.assertLess(nodes.put(leader, "first", "1"), last)
        self.assertNotIn("log_went_back", self.conditions(leader))


class Loopback(Story):
    """Managers without data directories on one machine."""

    def managers(self, count):
        lab.enter_namespace()
        self.stages.append(lab.Stage("copies", binary()))
        cluster = lab.Cluster(self.stages[-1])
        for _ in range(count):
            cluster.start(role="manager")
        cluster.wait_all_see_all(60)
        eventually("k is written", lambda: cluster.all[0].put("/v1/consistent/k", b"1"))
        return cluster, cluster.all

    def test_the_only_voter_waits_for_a_successor_that_is_slow(self):
        cluster, nodes = self.managers(2)
        leader = cluster.wait("both know the leader", cluster.leader, 60)
        voter, heir = sorted(nodes, key=lambda node: node.id != nodes[0].get("/v1/leader")["id"])
        before = heir.get("/v1/leader")["cluster_id"]
        eventually("both are in a view", lambda: len(voter.get("/v1/views")["members"]) == 2)
        heir.process.signal(signal.SIGSTOP)
        voter.process.signal(signal.SIGTERM)
        self.assertIsNone(voter.process.wait(SLOW_S), f"{leader} has left with the data")
        heir.process.signal(signal.SIGCONT)
        self.assertEqual(voter.process.wait(30), 0)
        self.assertEqual(eventually("the heir serves", lambda: heir.get("/v1/consistent/k"))["value"], "1")
        self.assertEqual(heir.get("/v1/leader")["cluster_id"], before)

    def test_an_automatic_recovery_reports_no_other_cluster(self):
        cluster, nodes = self.managers(5)

        def voters(node):
            return [it for it in node.get("/v1/managers")["managers"] if it["part"] in ("leader", "voter")]

        eventually("five vote", lambda: all(len(voters(node)) == 5 for node in nodes))
        before = nodes[0].get("/v1/leader")["cluster_id"]
        for node in nodes[:3]:
            cluster.gone(node)
            node.process.kill()
        for node in nodes[3:]:
            eventually("it has the new cluster", lambda node=node: node.get("/v1/leader")["cluster_id"] != before)
            eventually("it serves", lambda node=node: node.put("/v1/consistent/after", b"1"))
        for node in nodes[3:]:
            node.read()
            require(not node.events("other_cluster"), f"a false error is in {node.log}")


if __name__ == "__main__":
    unittest.main()
