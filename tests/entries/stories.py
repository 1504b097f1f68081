"""Stories of mistakes that are seen and taken back.

    python3 -m tests.entries.stories [TEST…]
"""

import json
import os
import pathlib
import pty
import random
import re
import shlex
import subprocess
import unittest

from tests.entries.shop import Shop, encoded, random_reverts
from tests.harness.joined import PATIENCE
from tests.joining.base import Story


class Mistakes(Story):
    def alone(self, *flags):
        self.network()
        (node,) = self.town.found([self.host()], [], *flags)
        self.here = node.host
        return Shop(self.town, node)

    def dui(self, *words):
        return self.town.dui(self.here, *words)

    def lines(self, host, *words, env=()):
        return [json.loads(it) for it in self.town.dui(host, *words, env=env).splitlines()]

    def values(self):
        return {it["key"]: it.get("value") for it in self.lines(self.here, "export", "--consistent", "shop/")}

    def test_who_and_when_outlast_the_leader_and_each_revert_is_exact(self):
        *managers, worker = self.begin(3, 1)
        town, shop, history = self.town, Shop(self.town, worker), ("history", "--json", "--prefix", "")
        shop.ask("PUT", "/v1/consistent/shop/ours", b"1")
        shop.ask("PUT", "/v1/kv/shop/consul", b"2")
        shop.etcd("kv/put", key=encoded("shop/etcd"), lease=shop.etcd("lease/grant", TTL=3)["ID"])
        town.until("the lease ends", lambda: shop.count() == 2)
        token = town.new_token(managers[0].host, "clerk", "--prefix", "shop/")
        self.answers(200, worker, token)
        clerk = [f"DUI_TOKEN={token}"]
        seen = self.lines(worker.host, *history, env=clerk)
        self.assertEqual([(it["key"], it["by"], it["cause"]) for it in seen], [
            ("shop/etcd", None, "lease_expired"),
            *[(f"shop/{it}", f"app@{self.laptop.ip}", "write") for it in ("etcd", "consul", "ours")],
        ])
        self.fails("do not allow", worker.host, "history", "probe", env=clerk)
        self.fails("do not allow", worker.host, "revert", "s", "--to", "1", "--dry-run", env=clerk)
        for number, (right, found) in enumerate(random_reverts(shop, random.Random(1), 10)):
            self.assertEqual(found, right)
            if number == 4:
                town.kill(town.settle())
                self.serve(worker)
        self.assertEqual(self.lines(worker.host, *history, "--limit", 9999, env=clerk)[-4:], seen)

    def test_a_slip_is_undone_from_the_history_or_from_a_backup(self):
        shop, backup = self.alone(), self.stage.dir / "backup"
        shop.fill(300, flags=7)
        self.dui("put", "shop/limit", "80", "--consistent")
        self.assertIn("add --consistent", self.town.attempt(self.here, "put", "shop/limit", "90").stderr)
        (last,), (_, before) = self.lines(self.here, "history", "shop/limit", "--json"), shop.state()
        self.dui("backup", backup)
        told = self.town.attempt(self.here, "delete", "--prefix", "shop/", "--consistent").stderr
        undo = shlex.split(told.split("to undo it: dui")[1])
        self.assertIn("(deleted)", self.dui("history", "shop/limit"))
        self.assertIn("301 to add", self.dui("revert", "shop/", "--to", last["at"], "--dry-run"))
        self.fails("add --yes", self.here, *undo)
        for pattern, prefix, to in [("future", "shop/", 2**50), ("future", "shop/", "2999-01-01T00:00Z"),
                                    ("zone", "shop/", "2020-01-01 10:00"), ("zone", "shop/", "09:30:00"),
                                    ("empty prefix", "", 1), ("no entry at that time", "shop/", "1d")]:
            self.fails(pattern, self.here, "revert", prefix, "--to", to, "--yes")
        self.assertEqual(shop.count(), 0)
        redo = shlex.split(self.dui(*undo, "--yes").split("to undo it: dui")[1])
        self.assertEqual(shop.state()[1], before)
        self.dui(*redo, "--yes")
        revision, empty = shop.state()
        self.assertEqual(empty, {})

        self.dui("compact", revision)
        for to in last["revision"], "1h":
            self.fails(f"only to revision {revision}.*--from BACKUP", self.here, "revert", "shop/", "--to", to)
        self.assertEqual(self.lines(self.laptop, "history", "shop/limit", "--json", "--from", backup), [last])
        for value, *kind in ("90",), ("80", "--consistent"):
            self.assertEqual(self.lines(self.laptop, "export", "--from", backup, "shop/l", *kind),
                             [{"key": "shop/limit", "value": value}])
        damaged = backup.with_suffix(".damaged")
        damaged.write_bytes(backup.read_bytes().replace(b"0000299", b"0000399"))
        self.fails("damaged", self.here, "revert", "shop/", "--from", damaged, "--yes")
        self.fails("no consistent entry", self.here, "revert", "typo/", "--from", backup, "--yes")
        self.dui("revert", "shop/", "--from", backup, "--yes")
        self.assertEqual(shop.state()[1], before)
        self.dui("lock", "shop/job", "--cooldown", "1h", "--", "true")
        shop.ask("PUT", f"/v1/kv/shop/semaphore/.lock?flags={0xe0f69a2baa414de0}", b"{}")
        self.assertIn("nothing to change; 3 left alone", self.dui("revert", "shop/", "--from", backup))

    def test_a_delete_that_is_too_large_for_the_history_points_to_the_backup(self):
        shop = self.alone("--quota-bytes", "2MiB")
        for size in 1, 600_000:
            shop.ask("PUT", "/v1/consistent/shop/a", b"v" * size)
            told = self.town.attempt(self.here, "delete", "--prefix", "shop/", "--consistent").stderr
            self.assertEqual("only a backup" in told, size > 1, told)

    def test_keys_that_are_no_text_keep_different_names(self):
        shop = self.alone()
        for key in "YS/+", "YS//":
            shop.etcd("kv/put", key=key)
        listed = self.lines(self.here, "list", "--consistent", "--json", "a/")
        self.assertEqual([it["key"] for it in listed], ["a/\ufffdfe", "a/\ufffdff"])

    def test_the_record_of_a_job_blocks_no_lock_above_it(self):
        self.alone()
        self.dui("lock", "jobs/nightly", "--cooldown", "1s", "--", "true")
        for wait in "20s", "0s":
            self.dui("lock", "jobs", "--wait", wait, "--", "true")

    def test_a_change_after_the_question_stays(self):
        shop = self.alone()
        for flags in 0, 7:
            shop.fill(200, flags)
            revision, before = shop.state()
            shop.ask("DELETE", "/v1/kv/shop/?recurse")
            keyboard, terminal = pty.openpty()
            words = "revert", "shop/", "--to", revision
            with subprocess.Popen(self.here.inside(*self.town.argv(self.here, *words)), stdin=terminal, text=True,
                                  stdout=subprocess.PIPE, stderr=subprocess.PIPE) as revert, open(keyboard, "w") as tty:
                os.close(terminal)
                self.assertTrue(any("200 to add" in line for line in revert.stdout))
                shop.ask("PUT", "/v1/kv/shop/many/0000150", b"theirs")
                print("y", file=tty, flush=True)
                told = revert.communicate(timeout=PATIENCE)[1]
            self.assertRegex(told, "app@.* has changed 'shop/many/0000150'.*\n.*128 of 200 changes")
            self.assertEqual((revert.returncode, self.values()["shop/many/0000150"]), (1, "theirs"))
            saved = pathlib.Path(re.search(r"dui import --consistent (\S+)\)", told)[1])
            self.addCleanup(saved.unlink)
            self.assertEqual(saved.stat().st_mode & 0o077, 0)
            self.dui(*(("import", "--consistent", saved) if flags else (*words, "--yes")))
            self.assertEqual(shop.state()[1], before)

    def test_a_sync_writes_only_the_difference_and_only_of_a_sound_source(self):
        shop, folder = self.alone("--quota-bytes", "2MiB"), self.stage.dir / "git"
        sync = "import", "--sync", "--prefix", "shop/"

        def file(name, text, encoding="utf-8"):
            (folder / name).parent.mkdir(parents=True, exist_ok=True)
            (folder / name).write_bytes(text.encode(encoding))
            return folder / name

        shop.etcd("kv/put", key=encoded("shop/lock"), lease=shop.etcd("lease/grant", TTL=600)["ID"])
        shop.ask("PUT", "/v1/kv/shop/old", b"x")
        yaml, first = "on: no\ndb:\n  v: 1.10\n  motd: |\n    é\n", shop.state()
        self.assertIn("3 to add, 0 to change, 1 to remove", self.dui(*sync, file("a.yml", yaml), "--dry-run"))
        self.assertEqual(shop.state(), first)
        self.dui(*sync, folder / "a.yml")
        self.assertEqual(self.values(), {"shop/on": "no", "shop/db/v": "1.10", "shop/db/motd": "é\n", "shop/lock": ""})
        for it in ("on", "no", "utf-8-sig"), ("db/v", "1.10"), ("db/motd", "é\r\n", "utf-16"), (".git/HEAD", "x"):
            file(f"tree/{it[0]}", *it[1:])
        for same in [folder / "tree", file("b.yaml", yaml.replace("\n", "\r\n"), "utf-16"),
                     file("c.json", '{"on": "no", "db": {"v": 1.10, "motd": "é\\n"}}', "utf-8-sig"),
                     file("d.jsonl", self.dui("export", "--consistent", "shop/"))]:
            self.assertIn("nothing to change", self.dui(*sync, same))
        (folder / "tree/link").symlink_to(".git/HEAD")
        file("other/a", "").with_name("link").symlink_to(folder / "a.yml")
        for why, bad in [("line 2", file("e", '{"key":"shop/a","value":"1"}\n{"key":"shop/b",\n')),
                         ("does not begin", file("f", '{"key":"other","value":"1"}')),
                         ("no entry", file("g.yaml", "# nothing\n")), ("no entry", file("h.json", "{}")),
                         ("line 1", file("i.json", "404: Not Found")), ("leads out", folder / "tree"),
                         ("leads out", folder / "other"), ("'shop/lock' has a lease", file("k.yml", "lock: x")),
                         ("twice", file("j.yaml", "a/b: 1\na: {b: 2}"))]:
            self.fails(why, self.here, *sync, bad)
        for text, told in [("404: Not Found", "may be an error"), ('{"message": "no"}', "may be an error"),
                           (yaml, "nothing to change")]:
            done = subprocess.run(self.here.inside(*self.town.argv(self.here, *sync, "-")), input=text, text=True,
                                  capture_output=True, timeout=PATIENCE)
            self.assertIn(told, done.stdout + done.stderr)
        self.fails("empty prefix", self.here, *sync[:-1], "", folder / "a.yml")
        self.fails("--prefix shop/", self.here, *sync[:-1], "shop", folder / "d.jsonl")
        self.assertEqual(shop.state()[0], first[0] + 1)
        large = file("large.json", json.dumps({f"z{number}": "v" * 600_000 for number in range(4)}))
        told = self.town.attempt(self.here, *sync, large).stderr
        self.assertTrue(re.search("raise the quota.*\n.*5 of 7 changes", told), told)


if __name__ == "__main__":
    unittest.main()
