"""Stories of the command `consul`, and of its keys and locks. They ask a worker, which demands tokens.

python3 -m tests.services.key_stories [TEST…]
"""

import base64
import contextlib
import json
import re
import shutil
import subprocess
import unittest

from tests.harness import lab, net, nodes, story
from tests.services import programs

PATIENCE_S = 60
FLAGS_MAX = 2**64 - 1


class Keys(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        programs.install("consul")
        lab.enter_namespace()
        cls.stage = lab.Stage("keys", story.binary())
        cls.addClassCleanup(shutil.rmtree, cls.stage.dir)
        cls.addClassCleanup(cls.stage.end_processes)
        cls.cluster = programs.Cluster(cls.stage, workers=1, has_tokens=True, is_local=True)

    def consul(self, words, stdin="", code=0):
        done = subprocess.run([programs.path("consul"), *words.split()], input=stdin, capture_output=True, text=True,
                              timeout=PATIENCE_S)
        self.assertEqual(done.returncode, code, done.stderr)
        return (done.stderr if code else done.stdout).strip()

    def dui(self, words, stdin=None):
        return net.sh(self.stage.binary, *words.split(), "--addr", self.cluster.front.client, *self.cluster.login,
                      stdin=stdin).strip()

    def index(self, path):
        with contextlib.closing(nodes.connection_to(self.cluster.front.client, PATIENCE_S)) as connection:
            connection.request("GET", f"/v1/kv/{path}", headers=self.cluster.front.headers)
            return int(connection.getresponse().headers["X-Consul-Index"])

    def contend(self, name, *arguments):
        """Starts a job under a lock. The job creates a file, and runs until that file is gone."""
        file = self.stage.dir / name
        job = f"touch {file}; while test -e {file}; do sleep 0.05; done"
        return file, self.stage.spawn([programs.path("consul"), "lock", f"-name={name}", *arguments, job])

    def finish(self, file, process):
        file.unlink()
        self.assertEqual(process.wait(PATIENCE_S), 0)

    def test_consul_and_dui_share_their_keys(self):
        self.consul("kv put app/limit 80")
        self.assertEqual(self.dui("get app/limit --consistent"), "80")
        self.dui("put app/db/host ann --consistent")
        self.assertEqual(self.consul("kv get -recurse app/").split(), ["app/db/host:ann", "app/limit:80"])
        self.assertEqual(self.consul("kv get -keys app/").split(), ["app/db/", "app/limit"])
        self.consul("kv delete -recurse app/")
        self.assertIn("No key exists", self.consul("kv get app/limit", code=1))

    def test_every_route_refuses_another_namespace(self):
        front = self.cluster.front
        table = (lab.REPO / "crates/api/src/routes.rs").read_text()
        routes = re.findall(r'(get|put|delete) "(/v1/(?:agent/|status/|catalog/|health/|kv/|session/|txn)[^"]*)"',
                            table.partition("\n    consul {\n")[2])
        self.assertGreaterEqual(len(routes), 38)

        def answers(method, path, name):
            ways = [(f"?{it}={name}", {}) for it in ("ns", "partition", "peer", "ns=default&ns")]
            ways += [("", {f"X-Consul-{it}": name}) for it in ("Namespace", "Partition")]
            return {nodes.ask(front.client, method, path + query, None, front.headers | more) for query, more in ways}

        self.consul("kv put ours 1")
        for method, path in routes:
            for status, text in answers(method.upper(), re.sub("{.*}", "ours", path), "team"):
                self.assertEqual((status, b"no namespaces" in text), (400, True), (method, path, text))
        self.assertEqual(self.consul("kv get ours"), "1")
        for path in "/v1/kv/ours", "/v1/catalog/datacenters":
            self.assertEqual(answers("GET", path, "default") | answers("GET", path, ""), {front.answer("GET", path)})

    def test_a_double_slash_leads_to_the_clean_key_unless_the_literal_one_exists(self):
        self.consul("kv put shop/limit clean")
        self.assertEqual(self.consul("kv get shop//limit"), "clean")
        self.assertEqual(self.consul("kv get -recurse shop//"), "shop/limit:clean")
        self.dui("put shop//limit literal --consistent")
        self.assertEqual(self.consul("kv get shop//limit"), "literal")

    def test_a_compaction_changes_no_index_of_an_untouched_prefix(self):
        for words in "put calm/a 1", "put thinned/a 1", "put thinned/b 1", "delete thinned/b":
            self.consul(f"kv {words}")
        before = {path: self.index(path) for path in ("calm/?recurse", "thinned/?recurse", "none/?keys")}
        for _ in range(2):
            for words in "put busy/a 1", "delete -recurse busy/", "put busy/b 1":
                self.consul(f"kv {words}")
            self.dui(f"compact {self.index('busy/b')}")
            self.assertEqual({path: self.index(path) for path in before}, before)
        self.consul("kv delete calm/a")
        self.consul("kv put busy/b 2")
        self.dui(f"compact {self.index('busy/b')}")
        self.assertGreater(self.index("calm/?recurse"), before["calm/?recurse"])

    def test_a_transaction_has_up_to_128_operations(self):
        for count, status in (128, 200), (129, 413):
            body = json.dumps([{"KV": {"Verb": "set", "Key": f"many/{it}"}} for it in range(count)])
            self.assertEqual(self.cluster.front.answer("PUT", "/v1/txn", body)[0], status)
            self.assertEqual(len(self.consul("kv get -keys many/").split()), 128)

    def test_members_and_info_show_managers_as_servers(self):
        rows = {row[0]: row[2:5] for row in map(str.split, self.consul("members").splitlines()[1:])}
        for node in self.cluster.live:
            is_server, leads = node is not self.cluster.front, node.id == self.cluster.leader()["id"]
            self.assertEqual(rows[node.name], ["alive", "server" if is_server else "client", "1.8.0"])
            info = dict(re.findall(r"(\w+) = (.*)", self.consul(f"info -http-addr={node.client}")))
            self.assertEqual([json.loads(info[it]) for it in ("server", "leader")], [is_server, leads])

    def test_an_old_index_changes_nothing(self):
        self.consul("kv put count 1")
        cas = f"-cas -modify-index={self.cluster.entry('count')['ModifyIndex']}"
        self.consul(f"kv put {cas} count 2")
        self.assertIn("CAS failed", self.consul(f"kv put {cas} count 3", code=1))
        self.assertIn("CAS failed", self.consul(f"kv delete {cas} count", code=1))
        self.assertEqual(self.consul("kv get count"), "2")

    def test_a_reader_can_neither_write_nor_lock(self):
        self.consul("kv put motto hello")
        reader = f"-token={(self.stage.dir / 'read.token').read_text()}"
        self.assertIn("403", self.consul(f"kv put {reader} motto bye", code=1))
        self.assertIn("403", self.consul(f"lock {reader} motto true", code=1))
        self.assertEqual(self.consul(f"kv get {reader} motto"), "hello")

    def test_both_imports_keep_values_and_flags(self):
        entries = [{"key": f"moved/{key}", "flags": flags, "value": base64.b64encode(value).decode()}
                   for key, flags, value in (("", 0, b""), ("bytes", FLAGS_MAX, bytes(range(256))), ("grün", 7, b"a"))]
        self.consul("kv import -", json.dumps(entries))
        exported = self.consul("kv export moved/")
        self.assertEqual(json.loads(exported), entries)
        self.consul("kv delete -recurse moved/")
        self.assertEqual(self.consul("kv export moved/"), "[]")
        self.dui("import - --consistent", exported)
        self.assertEqual(self.consul("kv export moved/"), exported)

    def test_a_lock_has_one_holder_whom_dui_shows(self):
        ann, first = self.contend("ann", "nightly")
        net.wait_for("ann runs", ann.exists, PATIENCE_S)
        bo, second = self.contend("bo", "nightly")
        self.assertIn("timeout", self.consul("lock -timeout=500ms nightly true", code=1))
        self.assertFalse(bo.exists())
        self.assertRegex(self.dui("locks"), f"nightly/.lock .* ann at {self.cluster.front.name}")
        self.finish(ann, first)
        net.wait_for("bo runs", bo.exists, PATIENCE_S)
        self.assertIn("bo at", self.dui("locks nightly/.lock"))
        self.finish(bo, second)
        self.assertNotIn("nightly", self.dui("locks"))

    def test_a_semaphore_admits_two_of_three(self):
        jobs = dict(self.contend(name, "-n=2", "pool") for name in ("cy", "di", "ed"))

        def running():
            return [file for file in jobs if file.exists()]

        net.wait_for("two run", lambda: len(running()) >= 2, PATIENCE_S)
        self.assertIn("timeout", self.consul("lock -n=2 -timeout=500ms pool true", code=1))
        self.assertEqual(len(running()), 2)
        first = running()[0]
        self.finish(first, jobs.pop(first))
        net.wait_for("the third runs", lambda: len(running()) == 2, PATIENCE_S)
        for job in jobs.items():
            self.finish(*job)
        # The contender that gave up leaves its own key until its session ends, also in Consul.
        self.assertEqual(self.cluster.entry("pool/.lock"), {})


if __name__ == "__main__":
    unittest.main()
