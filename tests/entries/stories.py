"""Stories of mistakes that are seen and taken back, and of batches.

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

from tests.entries import batches
from tests.entries.shop import Shop, encoded, random_reverts
from tests.entries.syncs import Syncs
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

    def crossed(self, words, shown, act):
        """Acts while a command asks its question, and then says yes."""
        keyboard, terminal = pty.openpty()
        with subprocess.Popen(self.here.inside(*self.town.argv(self.here, *words)), stdin=terminal, text=True,
                              stdout=subprocess.PIPE, stderr=subprocess.PIPE) as command, open(keyboard, "w") as tty:
            os.close(terminal)
            self.assertTrue(any(shown in line for line in command.stdout))
            act()
            print("y", file=tty, flush=True)
            told = command.communicate(timeout=PATIENCE)[1]
        return command.returncode, told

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
            words = "revert", "shop/", "--to", revision
            code, told = self.crossed(words, "200 to add",
                                      lambda: shop.ask("PUT", "/v1/kv/shop/many/0000150", b"theirs"))
            self.assertRegex(told, f"app@.* has changed 'shop/many/0000150'.*\ndui: {127 if flags else 0} of 200")
            self.assertEqual((code, self.values()["shop/many/0000150"]), (1, "theirs"))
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
                     file("c.toml", "on = 'no' # x\r\n[db]\r\nv = 1.10\r\nmotd = '''\r\né\r\n'''"),
                     file("d.jsonl", self.dui("export", "--consistent", "shop/"))]:
            self.assertIn("nothing to change", self.dui(*sync, same))
        (folder / "tree/link").symlink_to(".git/HEAD")
        file("other/a", "").with_name("link").symlink_to(folder / "a.yml")
        for why, bad in [("line 2", file("e", '{"key":"shop/a","value":"1"}\n{"key":"shop/b",\n')),
                         ("does not begin", file("f", '{"key":"other","value":"1"}')),
                         ("no entry", file("g.yaml", "# nothing\n")), ("no entry", file("h.json", "{}")),
                         ("line 1", file("i.json", "404: Not Found")), ("leads out", folder / "tree"),
                         ("leads out", folder / "other"), ("'shop/lock' has a lease", file("k.yml", "lock: x")),
                         (r"read Java's \.properties", file("app.properties", "db.password: abc #1")),
                         ("twice", file("j.yaml", "a/b: 1\na: {b: 2}"))]:
            self.fails(why, self.here, *sync, bad)
        for text, told in [("404: Not Found", "remove 3 of the 3"), ('{"message": "no"}', "remove 3 of the 3"),
                           ("on: no #1", "--format yaml"), (yaml, "nothing to change")]:
            done = subprocess.run(self.here.inside(*self.town.argv(self.here, *sync, "-")), input=text, text=True,
                                  capture_output=True, timeout=PATIENCE)
            self.assertIn(told, done.stdout + done.stderr)
        self.fails("empty prefix", self.here, *sync[:-1], "", folder / "a.yml")
        self.fails("--prefix shop/", self.here, *sync[:-1], "shop", folder / "d.jsonl")
        large = file("large.json", json.dumps({f"z{number}": "v" * 600_000 for number in range(4)}))
        for words in (*sync, "--allow-mass-removal"), ("import", "--consistent", "--prefix", "shop/"):
            for dry in [], ["--dry-run"]:
                self.fails("'shop/z3' finds no room.*nothing was changed", self.here, *words, large, *dry)
        export = file("large.jsonl", "".join(json.dumps({"key": f"z{it}", "value": "v" * 1_000_000}) + "\n"
                                             for it in range(8)))
        self.fails("finds no room.*nothing was changed", self.here, "import", "--consistent", export)
        file("three/a", "1"), file("three/b", "v" * 1_600_000)
        self.fails("'shop/b' has 16000.. bytes", self.here, *sync, folder / "three", "--allow-mass-removal")
        self.assertEqual(shop.state()[0], first[0] + 1)

        (folder / "tree/link").unlink()
        file("tree/db/.htpasswd", "theirs")
        shop.ask("PUT", "/v1/consistent/shop/db/.htpasswd", b"by hand")
        done = self.town.attempt(self.here, *sync, folder / "tree")
        self.assertRegex(done.stdout + done.stderr, r"(?s)= shop/db/\.htpasswd\n.*nothing to.*'\.git', 'db/\.htpasswd'")
        shop.fill(6)
        self.fails("remove 6 of the 9 keys in 'shop/'.*--allow-mass-removal", self.here, *sync, folder / "tree")
        self.assertIn("6 to remove", self.dui(*sync, folder / "tree", "--allow-mass-removal"))
        self.assertEqual(self.values()["shop/db/.htpasswd"], "by hand")

    def test_random_syncs_and_reverts_near_the_limits_do_all_or_nothing(self):
        self.network()
        outcomes = Syncs(self.town, self.host(), random.Random(1), "share").rounds(25)
        self.assertTrue(outcomes["done"] and outcomes["refused"], outcomes)

    def test_a_change_of_a_key_that_is_equal_or_absent_stops_a_revert(self):
        shop = self.alone()
        for method, key in ("PUT", "same"), ("DELETE", "same"), ("PUT", "absent"):
            shop.ask("DELETE", "/v1/kv/shop/?recurse")
            for name in "same", "host":
                shop.ask("PUT", f"/v1/kv/shop/{name}", b"old")
            revision = shop.state()[0]
            shop.ask("PUT", "/v1/kv/shop/host", b"new")
            code, told = self.crossed(("revert", "shop/", "--to", revision), "1 to change",
                                      lambda method=method, key=key: shop.ask(method, f"/v1/kv/shop/{key}", b"x"))
            self.assertRegex(told, f"has changed 'shop/{key}'.*\ndui: 0 of 1 changes")
            self.assertEqual((code, self.values()["shop/host"]), (1, "new"))
        code, told = self.crossed(("revert", "shop/", "--to", revision), "1 to change", lambda: shop.etcd(
            "kv/put", key=encoded("shop/lock"), lease=shop.etcd("lease/grant", TTL=600)["ID"]))
        self.assertEqual((code, self.values()), (0, {"shop/host": "old", "shop/same": "old", "shop/lock": ""}), told)

    def test_a_revert_takes_what_the_user_points_at(self):
        shop = self.alone()
        shop.ask("PUT", "/v1/consistent/shop/limit", b"80")
        (old,) = self.lines(self.here, "history", "shop/limit", "--json")
        shop.ask("PUT", "/v1/consistent/shop/limit_max", b"true")
        compaction = shop.state()[0]
        shop.ask("PUT", "/v1/consistent/shop/limit", b"90")
        to = "--to", old["revision"], "--yes"
        self.fails("'shop/limit_max'.*--key=shop/limit.*--prefix=shop/limit", self.here, "revert", "shop/limit", *to)
        self.fails("--prefix=sho ", self.here, "revert", "sho", *to)
        self.assertIn("1 to change, 1 to remove", self.dui("revert", "--prefix", "shop/limit", *to, "--dry-run"))
        undo = self.dui("revert", "--key", "shop/limit", *to).split("to undo it: dui")[1]
        self.assertEqual(self.values(), {"shop/limit": "80", "shop/limit_max": "true"})
        self.dui(*shlex.split(undo), "--yes")
        self.fails("--prefix /", self.here, "revert", "/", *to)
        self.fails("check the name", self.here, "revert", "shpo/", *to)
        shop.ask("PUT", "/v1/consistent/lone", b"1")
        before = shop.state()[0]
        shop.ask("PUT", "/v1/consistent/lone", b"2")
        self.assertIn("dui revert --key lone --to", self.dui("revert", "lone", "--to", before, "--yes"))
        self.dui("compact", compaction)
        for meant in "shop/", "shop/limit":
            self.fails(f"dui revert --key shop/limit --to {old['revision']}", self.here, "revert", meant, *to)
        self.dui("revert", "--key", "shop/limit", *to)
        self.assertEqual(self.values(), {"shop/limit": "80", "shop/limit_max": "true"})

        self.assertIn("add --consistent", self.town.attempt(self.here, "export", "shop/").stderr)
        copy = self.stage.dir / "copy"
        copy.write_text(self.dui("history", "shop/limit_max", "--json") + '{"key": "web/a", "value": "1"}')
        token = self.town.new_token(self.here, "two", "--prefix", "shop/", "--prefix", "web/")
        for kind, told in (["--consistent"], "1 to add, 0 to change"), ([], "2 to add"):
            self.town.until(told, lambda kind=kind, told=told: told in self.town.attempt(
                self.here, "import", copy, "--dry-run", *kind, env=[f"DUI_TOKEN={token}"]).stdout)
        copy.write_text(self.dui("history", "shop/limit", "--json"))
        self.fails("line 2.*second version", self.here, "import", copy, "--dry-run")

        env = self.set_clock(self.here, "+3h")
        watch = "watch", "--consistent", "shop/limit_", "--rev", compaction, "--utc"
        _, out = self.background(self.here, self.town.argv(self.here, *watch, env=env))
        (written,) = self.lines(self.here, "history", "shop/limit_max", "--json")
        self.town.until("it shows the change", lambda: "limit_max" in out.read_text())
        self.assertIn(f"{written['at'][11:19]}", out.read_text())

    def test_commands_with_many_requests_wait_at_the_limit_of_the_rate(self):
        self.network()
        self.here, source = self.host(), self.stage.dir / "source"
        self.town.run(self.here, "init", "--requests-per-second", 2).tickets()
        for value, *words in ("MQ==", "--consistent"), ("Mg==", "--sync", "--prefix", "shop/"):
            records = [{"key": f"shop/{it}", "value_base64": value, "flags": it % 2 or None} for it in range(4)]
            source.write_text(json.dumps(records))
            self.dui("import", source, *words)
        self.assertEqual(set(self.values().values()), {"2"})

    def test_what_fits_goes_in_even_at_the_brim(self):
        self.alone("--quota-bytes", "1MiB", "--max-request-bytes", 400_000)
        source, plain = self.stage.dir / "source.json", ("--consistent", "--prefix", "shop/")
        sync = "--sync", "--prefix", "shop/", "--allow-mass-removal"
        for words, state in [*((sync, {f"{name}{it:04}": "v" * 83 for it in range(5_500)}) for name in "aba"),
                             (sync, {"y": "v" * 399_955, "z": "v" * 399_955}),
                             (plain, {"a": "v" * 399_975, "b": "v" * 300_000, "y": "", "z": ""})]:
            source.write_text(json.dumps(state))
            self.dui("import", source, *words)
            self.assertTrue(self.values() == {f"shop/{key}": it for key, it in state.items()})


class Batches(Story):
    def test_operations_have_the_same_results_and_history_singly_and_in_batches(self):
        manager, worker = self.begin()
        town, shop = self.town, Shop(self.town, worker)
        own = "--prefix", "one/own/", "--prefix", "many/own/"
        tokens = {"all": town.token, "own": town.new_token(manager.host, "own", *own),
                  "reader": town.dui(manager.host, "token", "create", "--role", "read", "--name", "reader").strip()}
        self.answers(200, worker, tokens["reader"])
        dead = shop.ask("POST", "/v1/leases?ttl=1m")["id"]
        shop.ask("DELETE", f"/v1/leases/{dead}")
        one, many = batches.Singly(town, worker, "one", tokens), batches.InBatches(town, worker, "many", tokens)
        seen = set()
        for singly, together in batches.play((one, many), random.Random(1), dead, 60):
            self.assertEqual(together, singly)
            seen |= {said.get("code") if status > 304 else status for status, said in singly}
        self.assertLessEqual({200, "bad_parameter", "condition_failed", "role_too_low", "unknown_key", "unknown_lease"},
                             seen)
        self.assertEqual(many.history(), one.history())

        def batch(operations):
            status, text = many.ask("all", "POST", batches.BATCH, json.dumps({"operations": operations}))
            lines = map(json.loads, text.splitlines())
            return status, {it.get("index"): it.get("body", it).get("code") for it in lines}

        put = {"method": "PUT", "path": "/v1/consistent/fine", "body": "1"}
        bad = [{"path": "/v1/leave"}, {"path": batches.BATCH, "method": "POST"}, {"path": "/v1/consistent/a b"},
               {"id": "1\n"}, {"body_base64": ""}, {"method": "HEAD"}]
        self.assertEqual(batch([put | it for it in (*bad, {})]), (200, dict(enumerate(["bad_request"] * 6 + [None]))))
        self.assertEqual(batch([]), (200, {}))
        self.assertEqual(batch([put] * 129), (400, {None: "bad_request"}))
        self.assertEqual(shop.ask("GET", "/v1/consistent/fine")["version"], 1)


if __name__ == "__main__":
    unittest.main()
