"""Stories: this build opens the data directories of the releases, and restores their backups.

python3 -m tests.compat.stories [-k WORD]
"""

import concurrent.futures
import json
import pathlib
import unittest
from collections.abc import Callable
from typing import Any

from tests.compat import accounts, contents, enrolled, instances, prepared, sessions, stamps
from tests.compat.releases import FIXTURES, RELEASES
from tests.harness import lab, net
from tests.robustness import snapshots
from tests.robustness.fleet import Fleet, binary, eventually
from tests.robustness.story import Story

OF_INIT = [f"{release.commit}-init" for release in RELEASES if release.has_init]
PREPARED = [f"{release.commit}-prepared" for release in RELEASES if release.has_stamps]
OTHERS = {path.name for path in FIXTURES.iterdir()} - {*OF_INIT, *PREPARED}
NAMES = sorted({release.commit for release in RELEASES} | OTHERS)
# The check of a fixture waits for about two thirds of its time.
AT_ONCE = 3


class Fixtures(Story):
    def test_each_data_directory_opens_whole(self):
        self.each(NAMES, self.open)

    def test_each_backup_is_restored_whole(self):
        self.each(NAMES, self.restore)

    def test_a_cluster_of_init_goes_on_with_its_tokens_and_invitations(self) -> None:
        self.each(OF_INIT, lambda stage, fixture: enrolled.Heir(stage, fixture).open())

    def test_a_cluster_of_init_returns_from_its_backup_and_its_secrets(self) -> None:
        self.each(OF_INIT, lambda stage, fixture: enrolled.Heir(stage, fixture).restore())

    def test_prepared_secrets_found_a_cluster(self) -> None:
        self.each(PREPARED, lambda stage, fixture: prepared.Heir(stage, fixture).found())

    def test_a_manager_with_prepared_secrets_goes_on(self) -> None:
        self.each(PREPARED, lambda stage, fixture: prepared.Heir(stage, fixture).open())

    def test_a_manager_with_prepared_secrets_returns_from_its_backup(self) -> None:
        self.each(PREPARED, lambda stage, fixture: prepared.Heir(stage, fixture).restore())

    def each(self, names: list[str], check: Callable[[lab.Stage, pathlib.Path], None]) -> None:
        """Checks these fixtures side by side. A network namespace belongs to a thread, so each has its own."""

        def play(name: str) -> None:
            lab.enter_namespace()
            stage = lab.Stage(name, binary())
            self.stages.append(stage)
            try:
                check(stage, FIXTURES / name)
            finally:
                stage.end_processes()

        # Without root, this makes a user namespace, which a process with threads cannot do.
        lab.enter_namespace()
        pool = concurrent.futures.ThreadPoolExecutor(AT_ONCE)
        try:
            for name, outcome in [(name, pool.submit(play, name)) for name in names]:
                with self.subTest(name):
                    outcome.result()
        finally:
            pool.shutdown(cancel_futures=True)

    def open(self, stage, fixture):
        old = json.loads((fixture / "answers.json").read_text())
        fleet = Fleet(stage, net.hosts(stage, 1), 1, key_files=True)
        (host,) = fleet.hosts
        fleet.directory(host).mkdir()
        net.sh("tar", "--extract", "--file", fixture / "data.tar.xz", "--directory", fleet.directory(host))
        fleet.begin()
        self.users_have_their_rights(fleet, host, old)
        self.continues(fleet, host, old)
        self.assertEqual(fleet.put(host, "new", b"1"), old["revision"] + 1)
        # The data must also survive in the files that this build writes.
        snapshots.force(fleet)
        if "accounts" in old:
            accounts.call(fleet.node(host), "enable")
        fleet.restart(host)
        self.users_have_their_rights(fleet, host, old)
        self.continues(fleet, host, old)
        self.leases_own_their_entries(fleet, host, old)
        self.sessions_hold_their_keys(fleet, host, old)

    def restore(self, stage, fixture):
        old = json.loads((fixture / "answers.json").read_text())
        fleet = Fleet(stage, net.hosts(stage, 3), 3, key_files=True)
        first, *others = fleet.hosts
        fleet.start(first)
        fleet.succeed(first, "restore", fixture / "backup")
        for host in others:
            fleet.start(host)
        fleet.wait_whole()
        self.users_have_their_rights(fleet, others[0], old)
        for host in fleet.hosts:
            fleet.lead(host)
            self.answers(fleet, host, old["consistent"])
            if "stamps" in old:
                enrolled.same("the stamps", old["stamps"]["present"], stamps.read(fleet.node(host))["present"])
        if "stamps" in old:
            listed = fleet.dui(first, *stamps.COMMAND, "--from", fixture / "backup")
            enrolled.same("the history in the backup", old["stamps"]["changes"], stamps.printed(listed.stdout))
        self.assertGreater(fleet.get(first, "/v1/leader")["revision"], old["leader"]["revision"] + 2**16)
        self.assertGreater(fleet.put(first, "new", b"1"), old["revision"])
        if next(release for release in RELEASES if fixture.name.startswith(release.commit)).has_sessions:
            self.answers(fleet, first, old["shared"])
        self.leases_own_their_entries(fleet, first, old)
        self.sessions_hold_their_keys(fleet, first, old)

    def continues(self, fleet, host, old):
        self.answers(fleet, host, old["shared"] | old["consistent"] | old["history"])
        leader, views = fleet.get(fleet.leader(), "/v1/leader"), fleet.get(host, "/v1/views")["views"]
        self.assertEqual((leader["id"], leader["cluster_id"]), (old["leader"]["id"], old["leader"]["cluster_id"]))
        self.assertGreaterEqual(leader["revision"], old["leader"]["revision"])
        self.assertEqual(contents.differences(old["views"], views[: len(old["views"])]), [])
        self.assertEqual(fleet.events(host, "copy_damaged") + fleet.events(host, "managers_log_cut"), [])
        if "stamps" in old:
            enrolled.same("the stamps", old["stamps"], stamps.read(fleet.node(host)))
        if "services" in old:
            # The release gave this check its id as its name. Spring needs the name that Consul gives it.
            old["services"]["checks"]["_service_maintenance:db-main"][1] = "Service Maintenance Mode"
            services = eventually("the node lists its instances", lambda: instances.read(fleet.node(host)))
            self.assertEqual(contents.differences(old["services"], services), [])

    def users_have_their_rights(self, fleet: Fleet, host: net.Host, old: dict[str, Any]) -> None:
        """Ends with users disabled, so that the other checks need no login."""
        if "accounts" not in old:
            return
        node = fleet.node(host)
        eventually("root logs in", lambda: accounts.log_in(node, "root") or True)
        self.assertEqual(accounts.read(node), old["accounts"])
        for part in ("snapshot", "log"):
            accounts.require_rights(node, part)
        node.headers = {}
        self.assertEqual(node.answer("GET", "/v1/consistent/log/text")[0], 401)
        accounts.disable(node)

    def answers(self, fleet, host, expected):
        self.assertEqual(contents.differences(expected, contents.read(fleet, host, expected)), [])

    def leases_own_their_entries(self, fleet, host, old):
        entries = [entry for answer in old["consistent"].values() for entry in answer.get("entries", [])]
        for entry in (entry for entry in entries if entry["lease"]):
            self.assertEqual(fleet.node(host).put(f"/v1/leases/{entry['lease']}", b"")["ttl_ms"], 30 * 86_400_000)
            contents.delete(fleet.node(host), f"/v1/leases/{entry['lease']}")
            self.assertNotIn(entry["key"], fleet.entries(host, "consistent"))

    def sessions_hold_their_keys(self, fleet: Fleet, host: net.Host, old: dict[str, Any]) -> None:
        if "sessions" in old:
            self.assertEqual(contents.differences(old["sessions"], sessions.read(fleet.node(host))), [])
            sessions.require_locks(fleet.node(host), old["sessions"])


if __name__ == "__main__":
    unittest.main()
