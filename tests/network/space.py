"""Stories of managers with little space. Each data directory is a small file system in memory.

    python3 -m tests.network.space [TEST…]
"""

import concurrent.futures
import json
import pathlib
import shutil
import subprocess
import unittest

from tests.harness.story import Story, setUpModule  # noqa: F401

KIB, MIB = 1 << 10, 1 << 20
SMALL, LARGE = 64 * MIB, 8192 * MIB
PATIENCE = 60


class Space(Story):
    def managers(self, sizes, *flags):
        """Starts a manager for each size of a disk. The first one leads."""
        cluster = self.cluster(self.hosts(len(sizes)))
        self.data = self.stage.dir / "data"
        self.data.mkdir()
        for size in sizes:
            # Each node has its own mounts, which end with the node.
            mount = f'mount -t tmpfs -o size={size},mode=700 none {self.data} && exec "$0" "$@"'
            cluster.wrap = lambda argv, mount=mount: ["unshare", "--mount", "sh", "-c", mount, *argv]
            cluster.start("--data-dir", self.data, "--expect", len(sizes), *flags, role="manager")
        cluster.wait("a leader", cluster.leader, PATIENCE)
        self.nodes = cluster.all
        move = f"/v1/leader?to={self.nodes[0].name}"
        self.eventually("the first one leads", lambda: self.nodes[0].answer("POST", move)[0] == 200, PATIENCE)
        self.eventually("a write", lambda: self.put("kept", 10), PATIENCE)
        return self.nodes

    def dui(self, *words):
        argv = self.nodes[0].host.inside(self.stage.binary, *words)
        done = subprocess.run(list(map(str, argv)), capture_output=True, text=True, timeout=PATIENCE)
        self.assertEqual(done.returncode, 0, done.stderr)
        return done.stdout

    def disk(self, node):
        return pathlib.Path(f"/proc/{node.process.pid}/root{self.data}")

    def put(self, key, size):
        """Whether the store has space for this write."""
        status, text = self.nodes[0].answer("PUT", f"/v1/consistent/{key}", b"x" * size)
        if b"got no turn" in text:
            # On a busy machine, the leader refuses before the timeout, and asks for another attempt.
            status, text = self.nodes[0].answer("PUT", f"/v1/consistent/{key}", b"x" * size)
        self.assertIn(status, (200, 201, 507), text)
        return status != 507

    def put_at_once(self, keys, size):
        """Returns the keys that were accepted."""
        with concurrent.futures.ThreadPoolExecutor(24) as pool:
            results = pool.map(lambda key: self.put(key, size), keys)
            return [key for key, is_stored in zip(keys, results, strict=True) if is_stored]

    def backup(self, keys: list[str]) -> pathlib.Path:
        """A backup of a cluster that has written 1 MB to each of these keys."""
        self.managers([LARGE])
        self.assertTrue(all(self.put(key, 1_000_000) for key in keys))
        self.dui("backup", self.stage.dir / "backup")
        return self.stage.dir / "backup"

    def restore(self, file: pathlib.Path, size: int, *flags: str) -> subprocess.CompletedProcess[str]:
        """Replaces the only manager by a new one with a disk of this size, and restores there."""
        host = self.nodes[0].host
        self.nodes[0].process.kill()
        mount = f'mount -t tmpfs -o size={size},mode=700 none {self.data} && exec "$0" "$@"'
        cluster = self.cluster([host], wrap=lambda argv: ["/usr/bin/unshare", "--mount", "sh", "-c", mount, *argv])
        self.nodes = [cluster.start("--data-dir", self.data, "--expect", 3, *flags, role="manager")]
        cluster.wait("the manager listens", lambda: self.nodes[0].ready, PATIENCE)
        argv = host.inside(self.stage.binary, "restore", file)
        return subprocess.run(list(map(str, argv)), capture_output=True, text=True, timeout=PATIENCE, check=False)

    def has_alarm(self):
        return "NOSPACE" in json.dumps(self.nodes[0].post("/v3/maintenance/alarm", b"{}"))

    def logged(self, node, event):
        node.read()
        return node.events(event)

    def wait_logged(self, node, event):
        self.eventually(event, lambda: self.logged(node, event), PATIENCE)
        return node.events(event)

    def no_disk_was_full(self):
        for node in self.nodes:
            for event in "group_stopped", "managers_log_not_compacted":
                self.assertEqual(self.logged(node, event), [])

    def test_one_key_is_overwritten_with_far_more_bytes_than_the_disk_has(self):
        [node] = self.managers([SMALL])
        self.assertEqual(len(self.put_at_once(["hot"] * 400, 500 * KIB)), 400)
        self.no_disk_was_full()
        self.assertEqual(len(self.wait_logged(node, "disk_below_quota")), 1)

    def test_the_disk_of_one_follower_raises_the_alarm_and_deletes_clear_it(self):
        leader, _, small = self.managers([LARGE, LARGE, SMALL])
        self.assertEqual(len(self.put_at_once(["hot"] * 150, 500 * KIB)), 150)
        stored = self.put_at_once(range(150), 500 * KIB)
        self.assertIn(len(stored), range(28, 33))
        self.eventually("the alarm", self.has_alarm, PATIENCE)
        self.assertEqual(small.get("/v1/consistent/kept")["value"], "x" * 10)
        self.dui("backup", self.stage.dir / "backup")
        for key in stored[:4]:
            self.assertEqual(leader.answer("DELETE", f"/v1/consistent/{key}")[0], 200)
        self.eventually("the alarm clears", lambda: not self.has_alarm(), PATIENCE)
        self.assertTrue(self.put("again", 500 * KIB))
        self.no_disk_was_full()
        self.assertEqual(self.wait_logged(leader, "quota_lowered")[0]["manager"], small.id)
        self.assertEqual(self.logged(leader, "disk_below_quota"), [])

    def test_writes_do_not_wait_for_a_follower_behind_a_slow_link(self):
        leader, _, slow = self.managers([SMALL] * 3)
        tc = [
            "qdisc add dev eth0 root handle 1: htb",
            "class add dev eth0 parent 1: classid 1:1 htb rate 12mbit",
            f"filter add dev eth0 parent 1: protocol ip u32 match ip dst {slow.host.address} flowid 1:1",
        ]
        leader.host.sh("tc", "-batch", "-", stdin="\n".join(tc) + "\n")
        self.assertEqual(len(self.put_at_once(["hot"] * 600, 200 * KIB)), 600)
        sent = int(leader.host.sh("tc", "-s", "class", "show", "dev", "eth0").split("Sent ")[1].split()[0])
        self.assertLess(sent, 400 * 200 * KIB, "the writes went on without the follower")
        self.no_disk_was_full()

    def test_other_files_take_the_space_and_give_it_back(self):
        [node] = self.managers([2 * SMALL], "--quota-bytes", "32MiB")
        self.put_at_once(range(16), 500 * KIB)
        ballast = self.disk(node) / "ballast"
        ballast.write_bytes(bytes(shutil.disk_usage(ballast.parent).free - 20 * MIB))
        self.eventually("a refusal", lambda: not self.put("small", 1), PATIENCE)
        self.eventually("the alarm", self.has_alarm, PATIENCE)
        ballast.unlink()
        self.eventually("the alarm clears", lambda: not self.has_alarm(), PATIENCE)
        self.no_disk_was_full()

    def test_history_is_compacted_before_a_write_is_refused(self):
        self.managers([LARGE], "--quota-bytes", "32MiB")
        self.assertEqual(len(self.put_at_once(range(25), MIB)), 25)
        for number in range(150):
            self.assertTrue(self.put("hot", 100 * KIB), number)
        self.assertEqual(len(self.put_at_once(["hot"] * 50, MIB)), 50)

    def test_a_restore_that_does_not_fit_is_refused_with_the_sizes_and_the_setting(self) -> None:
        file = self.backup(["a", "b", "c", "d"])
        for size, quota, words in (
            (LARGE, "2MiB", r"have 3\.8 MiB .* quota .* 2\.0 MiB .* --quota-bytes"),
            (16 * MIB, "2GiB", r"have 3\.8 MiB .* need 22\.9 MiB .* --data-dir has 1\d\.\d MiB"),
        ):
            done = self.restore(file, size, "--quota-bytes", quota)
            self.assertEqual(done.returncode, 1, done.stdout)
            self.assertRegex(" ".join(done.stderr.split()), words)
            self.assertEqual(list(self.disk(self.nodes[0]).glob("raft/*")), [])
            self.assertIsNone(self.nodes[0].get("/v1/leader")["cluster_id"])
        self.assertEqual(self.restore(file, SMALL, "--quota-bytes", "5MiB").stderr, "")
        self.assertTrue(self.put("new", 10))

    def test_many_shared_entries_are_restored_whole_or_leave_a_small_disk_free(self) -> None:
        (node,), file = self.managers([LARGE]), self.stage.dir / "backup"
        keys = [f"many/{number:05}" for number in range(25_000)]
        for first in range(0, len(keys), 500):
            puts = [{"op": "put", "key": key, "value": key * 50} for key in keys[first:first + 500]]
            node.post("/v1/batch", json.dumps({"operations": puts}))
        self.dui("backup", file)

        refusal = " ".join(self.restore(file, 12 * MIB).stderr.split())
        self.assertRegex(refusal, r"nothing is restored.* shared entries 1\d\.\d MiB .* --no-shared")
        self.assertEqual(self.dui("export", "many/"), "")
        self.dui("restore", file, "--no-shared")
        self.assertEqual(self.dui("get", "kept", "--consistent"), "x" * 10)

        self.assertEqual(self.restore(file, SMALL).stderr, "")
        restored = map(json.loads, self.dui("export", "many/").splitlines())
        self.assertTrue({it["key"]: it["value"] for it in restored} == {key: key * 50 for key in keys})
        self.assertTrue(self.put("new", 10))

    def test_the_history_in_a_backup_needs_no_room(self) -> None:
        file = self.backup(["a"] * 4)
        for compaction in ((), ("--compaction", "off")):
            self.assertEqual(self.restore(file, SMALL, "--quota-bytes", "2MiB", *compaction).stderr, "")
            self.assertTrue(self.put("new", 10))


if __name__ == "__main__":
    unittest.main(verbosity=2)
