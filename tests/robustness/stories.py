"""Stories: real managers with a bad copy, or with a request that could damage their log.

python3 -m tests.robustness.stories [-k WORD]
"""

import concurrent.futures
import shutil
import unittest

from tests.harness import managers_key, net
from tests.robustness import damage, nested, repair, snapshots
from tests.robustness.fleet import eventually
from tests.robustness.story import Story

PUTS = {f"put/{number:03}": f"value {number}" for number in range(1, 101)}
CUT_AT = b"put/021"


class Puts(Story):
    def running(self, managers):
        fleet = self.fleet(managers)
        fleet.begin()
        return fleet

    def put_all(self, fleet):
        """Returns the last revision."""
        leader = fleet.leader()
        return max(fleet.put(leader, key, value) for key, value in PUTS.items())

    def values(self, fleet, host):
        return {key: entry["value"] for key, entry in fleet.entries(host, "consistent", "put/").items()}

    def leads_with_all_puts(self, fleet, host):
        fleet.wait_whole()
        fleet.lead(host)
        self.assertEqual(self.values(fleet, host), PUTS)


class HealthyMajority(Puts):
    def setUp(self):
        self.three = self.running(3)
        self.victim, self.other = self.three.followers()
        self.directory = self.three.directory(self.victim)

    def put_and_end(self, end):
        self.put_all(self.three)
        self.three.wait_whole()
        end(self.victim)

    def is_a_full_voter_again(self):
        repair.stop_next(self.three, self.victim, self.other)
        self.leads_with_all_puts(self.three, self.victim)

    def test_a_log_that_is_cut_after_a_clean_stop_is_repaired(self):
        self.put_and_end(self.three.stop)
        repair.start_damaged(self.three, self.victim, damage.cut_log_at(self.directory, CUT_AT))
        self.is_a_full_voter_again()

    def test_a_log_that_is_cut_after_a_crash_is_repaired(self):
        self.put_and_end(self.three.crash)
        damage.cut_log_at(self.directory, CUT_AT)
        repair.start_outdated(self.three, self.victim)
        self.is_a_full_voter_again()

    def test_a_flipped_bit_in_the_log_is_repaired(self):
        self.put_and_end(self.three.stop)
        repair.start_damaged(self.three, self.victim, damage.flip_in_log(self.directory, self.three.chance))
        self.is_a_full_voter_again()

    def test_a_flipped_bit_in_the_snapshot_is_repaired(self):
        snapshots.force(self.three)
        self.put_and_end(self.three.stop)
        repair.start_damaged(self.three, self.victim, damage.flip_in_snapshot(self.directory, self.three.chance))
        self.is_a_full_voter_again()

    def test_an_older_copy_of_the_data_directory_is_repaired(self):
        self.three.stop(self.victim)
        copy = shutil.copytree(self.directory, self.three.show.dir / "copy")
        self.three.start(self.victim)
        self.put_and_end(self.three.stop)
        damage.put_back(copy, self.directory)
        repair.start_outdated(self.three, self.victim)
        self.is_a_full_voter_again()

    def test_a_value_that_differs_in_memory_is_repaired(self):
        self.put_all(self.three)
        repair.diverge(self.three, self.victim, is_elected=True)
        self.leads_with_all_puts(self.three, self.victim)


class NoHealthyMajority(Puts):
    def test_a_manager_does_not_vote_on_a_history_that_it_has_forgotten(self):
        fleet = self.running(3)
        whole, (forgetful, behind) = fleet.leader(), fleet.followers()
        fleet.stop(behind)
        self.put_all(fleet)
        fleet.crash(whole)
        fleet.stop(forgetful)
        file = damage.cut_log_at(fleet.directory(forgetful), CUT_AT)
        content = file.read_bytes()
        fleet.start(forgetful)
        fleet.start(behind)
        # The read waits for a leader. If these two elect one, it answers 404.
        self.assertEqual(fleet.node(behind).answer("GET", "/v1/consistent/put/100")[0], 503)
        self.assertEqual(fleet.readiness(forgetful)[0], 503)
        self.assertEqual(file.read_bytes(), content)
        fleet.start(whole)
        self.leads_with_all_puts(fleet, forgetful)

    def test_a_single_manager_reports_a_cut_log_and_recover_saves_the_readable_part(self):
        fleet = self.running(1)
        (host,) = fleet.hosts
        revision, token = self.put_all(fleet), fleet.get(host, "/v1/leader")["revision"]
        fleet.stop(host)
        content = damage.cut_log_at(fleet.directory(host), CUT_AT).read_bytes()
        node = fleet.start(host)
        self.assertEqual(node.answer("PUT", "/v1/consistent/early", b"1")[0], 503)
        fleet.wait_event(host, "copy_damaged")
        self.assertEqual(fleet.readiness(host)[0], 503)
        fleet.succeed(host, "recover", "--quorum", "--force", "--yes")
        fleet.wait_ready(host)
        self.assertEqual(self.values(fleet, host), dict(list(PUTS.items())[:20]))
        self.assertGreater(fleet.put(host, "later", b"1"), revision)
        self.assertGreater(fleet.get(host, "/v1/leader")["revision"], token)
        self.assertTrue(damage.is_kept(content, fleet.directory(host)))


class Clients(Puts):
    def test_a_command_tells_the_answer_of_the_last_manager_wherever_it_is_in_the_list(self) -> None:
        fleet = self.running(3)
        leader, (last, other) = fleet.leader(), fleet.followers()
        fleet.crash(other)
        fleet.crash(leader)
        eventually("it knows no leader", lambda: fleet.node(last).get("/v1/leader")["state"] != "led")
        places = [last.access.url(f"{ip}:7777") for ip in ("127.0.0.1", leader.ip, other.ip)]
        commands = [(*words, "--consistent") for words in (("put", "k", "v"), ("get", "k"))]
        asked = [(*words, "--addr", ",".join(places[turn:] + places[:turn])) for words in commands for turn in range(3)]
        with concurrent.futures.ThreadPoolExecutor(len(asked)) as pool:
            for done in pool.map(lambda words: fleet.dui(last, *words), asked):
                self.assertEqual((done.returncode, "leader" in done.stderr), (1, True), done)


class Drills(Story):
    """With key files. A cluster of `dui init` is restored by other commands: see `tests/joining/restores.py`."""

    def test_a_copy_under_another_name_stays_apart_and_its_backup_leads_back(self) -> None:
        for has_key in (False, True):
            with self.subTest(has_key=has_key):
                self.rehearse(has_key)

    def rehearse(self, has_key: bool) -> None:
        """The copy has the keys of the original, and is even told its address."""
        fleet = self.fleet(2, key_files=True)
        (home, spare), stage, flags = fleet.hosts, fleet.show, []
        if has_key:
            file = managers_key.write(stage.dir / "managers.key", managers_key.generate(stage.binary))
            flags = [managers_key.FLAG, file]

        def start(host: net.Host, slot: int, *more: object) -> net.HostNode:
            node = fleet.cluster.start(*flags, *more, host=host, slot=slot, role="manager")
            fleet.cluster.wait("the manager listens", lambda: node.ready, 60)
            return node

        def value(host: net.Host) -> str:
            return fleet.get(host, "/v1/consistent/k")["value"]

        original = start(home, 1, "--expect", 1)
        fleet.put(home, "k", b"yesterday")
        fleet.succeed(home, "backup", stage.dir / "backup")
        fleet.put(home, "k", b"today")
        before = original.get("/v1/leader")["cluster_id"]
        start(spare, 2, "--expect", 3, "--cluster", "drill", "--join", original.peer)
        self.assertRegex(fleet.dui(spare, "restore", stage.dir / "backup").stderr, r"'drill'.* --rename to make")
        fleet.succeed(spare, "restore", stage.dir / "backup", "--rename")
        self.assertEqual(value(spare), "yesterday")
        fleet.put(spare, "k", b"rehearsed")
        self.assertIn("other_cluster", fleet.dui(spare, "doctor").stdout)
        self.assertEqual((value(home), original.get("/v1/leader")["cluster_id"]), ("today", before))
        self.assertEqual(len(original.get("/v1/members")["members"]), 1)

        fleet.succeed(spare, "backup", stage.dir / "copy")
        self.assertIn("of cluster drill", fleet.dui(spare, "backup", "--verify", stage.dir / "copy").stdout)
        fleet.crash(home)
        start(home, 3, "--expect", 3)
        self.assertIn("--rename", fleet.dui(home, "restore", stage.dir / "copy").stderr)
        fleet.succeed(home, "restore", stage.dir / "copy", "--rename")
        self.assertEqual(value(home), "rehearsed")


class NestedTransactions(Puts):
    def test_too_many_levels_are_refused_and_the_most_levels_survive_a_restart(self):
        for managers in (1, 3):
            with self.subTest(managers=managers):
                fleet = self.running(managers)
                for host in fleet.hosts:
                    nested.require_refusal(host)
                    self.assertEqual(nested.send(host, nested.LEVELS_MAX, "deep"), (nested.OK, ""))
                self.put_all(fleet)
                for host in fleet.hosts:
                    fleet.restart(host)
                    self.leads_with_all_puts(fleet, host)
                    self.assertEqual(fleet.entries(host, "consistent").keys() - PUTS.keys(), {"deep"})
                    self.assertEqual(fleet.events(host, "copy_damaged"), [])


if __name__ == "__main__":
    unittest.main()
