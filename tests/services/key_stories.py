"""Stories of `consul kv` and `consul lock`. They ask a worker, which demands tokens.

python3 -m tests.services.key_stories [TEST…]
"""

import base64
import json
import shutil
import subprocess
import unittest

from tests.harness import lab, net, story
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
