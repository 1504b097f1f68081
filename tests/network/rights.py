"""Stories of a worker without a token file, whose managers have one.

    python3 -m tests.network.rights [TEST…]
"""

import json
import re
import signal
import subprocess
import unittest

from tests.harness import managers_key
from tests.harness.story import Story, setUpModule  # noqa: F401

PATIENCE = 60
PASSWORD = "open sesame"


class Rights(Story):
    def begin(self, *flags, has_key):
        """Starts three managers with these flags, and the worker. A client of the managers takes a lock."""
        self.tokens, self.clients = self.stage.tokens()
        self.admin = {"Authorization": f"Bearer {self.clients['admin'].read_text().strip()}"}
        self.town, worker_flags = self.cluster(self.hosts(4), data=True), ()
        if has_key:
            private = managers_key.generate(self.stage.binary)
            flags += self.key_flags("managers.key", private)
            worker_flags = self.public = self.key_flags("managers.pub", managers_key.public(self.stage.binary, private))
        flags += ("--expect", 3, "--token-file", self.tokens)
        self.managers = [self.town.start(*flags, role="manager") for _ in range(3)]
        self.worker = self.town.start(*worker_flags)
        self.town.wait_all_see_all(PATIENCE)
        for node in self.managers:
            node.headers = self.admin
        self.eventually("three managers vote", lambda: len(self.voters()) == 3, PATIENCE)
        leader = self.town.wait("all know the leader", self.town.leader, PATIENCE)["id"]
        self.leader, self.second, self.third = sorted(self.managers, key=lambda node: node.id != leader)
        self.leader.put("/v1/consistent/db/password", PASSWORD.encode())
        self.lease = self.leader.post("/v1/leases?ttl=10m")["id"]
        self.lock = self.leader.post(f"/v1/locks/held/acquire?lease={self.lease}")["token"]

    def key_flags(self, name, text):
        return managers_key.FLAG, managers_key.write(self.stage.dir / name, text)

    def voters(self):
        listed = self.managers[0].get("/v1/managers")["managers"]
        return {row["id"]: row["part"] for row in listed if row["part"] in ("leader", "voter")}

    def holders(self):
        return [holder["token"] for holder in self.leader.get("/v1/locks/held")["holders"]]

    def dui(self, node, *words, role=None):
        """Runs a command on the host of a node. Returns whether it has succeeded, and its output."""
        token = ["--token-file", self.clients[role]] if role else []
        argv = node.host.inside(self.stage.binary, *words, *token)
        done = subprocess.run(list(map(str, argv)), capture_output=True, text=True, timeout=PATIENCE)
        return done.returncode == 0, done.stdout + done.stderr

    def actions(self, role=None):
        """What a client can try at the worker. Each action returns whether it has succeeded, and its output."""

        def command(*words):
            return lambda: self.dui(self.worker, *words, role=role)

        def request(method, path, body=None):
            def send():
                self.worker.headers = self.admin if role else {}
                status, text = self.worker.answer(method, path, body)
                # A stream of the gateway has its error in the body.
                return status < 300 and b'"error"' not in text, text.decode(errors="replace")

            return send

        return {
            "get": command("get", "db/password", "--consistent"),
            "put": command("put", "db/user", "mallory", "--consistent"),
            "revoke": request("DELETE", f"/v1/leases/{self.lease}"),
            "backup": command("backup", self.stage.dir / "backup"),
            "snapshot": request("POST", "/v3/maintenance/snapshot", b"{}"),
            "move": command("leader", "move", self.second.name),
            "demote": command("managers", "demote", self.third.name),
            "forget": command("forget", self.third.name, "--force"),
        }

    def counted(self, metric):
        """The sum of a counter, over its labels and all managers."""
        pages = b"".join(node.answer("GET", "/metrics")[1] for node in self.managers).decode()
        return sum(float(value) for value in re.findall(rf"^{metric}\{{.*\}} (\S+)$", pages, re.MULTILINE))

    def logged(self, event, **fields):
        """The lines of the managers with this event and these fields."""
        self.town.read()
        return [line for node in self.managers for line in node.events(event) if fields.items() <= line.items()]

    def is_refused(self, name, action):
        before = self.counted("dui_auth_failures_total")
        is_done, output = action()
        self.assertFalse(is_done, f"{name}: {output}")
        self.assertNotIn(PASSWORD, output)
        self.assertGreater(self.counted("dui_auth_failures_total"), before, f"no manager has counted {name}: {output}")

    def nothing_has_changed(self):
        parts = {self.leader.id: "leader", self.second.id: "voter", self.third.id: "voter"}
        self.assertEqual(self.voters(), parts)
        self.assertEqual(self.holders(), [self.lock])
        self.assertEqual(self.leader.answer("GET", "/v1/consistent/db/user")[0], 404)
        self.assertFalse((self.stage.dir / "backup").exists())
        for node in self.managers:
            node.put(f"/v1/consistent/written/{node.name}", b"yes")

    def restart_worker(self, *flags, role):
        if self.worker in self.town.live:
            self.town.gone(self.worker)
        self.worker.process.signal(signal.SIGTERM)
        self.assertIsNotNone(self.worker.process.wait(PATIENCE))
        self.worker = self.town.start(*flags, host=self.worker.host, role=role)

    def findings(self):
        report = json.loads(self.dui(self.leader, "doctor", "--json", role="admin")[1].splitlines()[0])
        return [found["subject"] for found in report["findings"] if found["code"] == "api_more_open"]

    def test_with_the_managers_key_a_worker_can_do_only_what_the_token_of_its_client_allows(self):
        self.begin(has_key=True)
        for name, action in self.actions().items():
            self.is_refused(name, action)
        self.eventually("the log", lambda: self.logged("auth_failed", reason="no_token", via=self.worker.id))
        self.is_refused("a put of a reader", self.actions("read")["put"])
        self.is_refused("a demotion by a writer", self.actions("write")["demote"])
        self.nothing_has_changed()
        self.assertEqual((self.logged("audit", via=self.worker.id), self.findings()), ([], []))

        for name, action in self.actions("admin").items():
            is_done, output = action()
            self.assertTrue(is_done, f"{name}: {output}")
            self.assertEqual(PASSWORD in output, name == "get", output)
        self.assertEqual(self.holders(), [])
        self.assertEqual(self.third.process.wait(PATIENCE), 78, "a forgotten member ends")

        def audited():
            return {line["command"] for line in self.logged("audit", principal="admin", via=self.worker.id)}

        self.eventually("the audit lines", lambda: {"backup", "move", "demote", "forget"} <= audited())

    def test_a_worker_cannot_make_itself_a_manager(self):
        self.begin(has_key=True)
        self.restart_worker("--expect", 3, *self.public, role="manager")
        self.assertEqual(self.worker.process.wait(PATIENCE), 78)
        own_key = self.key_flags("own.key", managers_key.generate(self.stage.binary))
        for flags in (), own_key:
            before = self.counted("dui_proofs_refused_total")
            self.restart_worker("--expect", 3, *flags, role="manager")
            self.eventually("a refusal", lambda before=before: self.counted("dui_proofs_refused_total") > before)
            self.town.wait("it listens", lambda: self.worker.ready, PATIENCE)
            for command in ("managers", "promote"), ("leader", "move"):
                is_done, output = self.dui(self.leader, *command, self.worker.id, role="admin")
                self.assertFalse(is_done, output)
            self.nothing_has_changed()
        self.assertIn("the managers' key", json.dumps(self.logged("refused")))

    def test_without_the_managers_key_a_worker_serves_as_before_and_is_named(self):
        self.begin(has_key=False)
        for name in "get", "put", "revoke", "backup":
            is_done, output = self.actions()[name]()
            self.assertTrue(is_done, f"{name}: {output}")
        self.assertEqual(self.findings(), [self.worker.name])
        self.town.wait("the leader names the worker", lambda: self.leader.events("api_more_open"), PATIENCE)
        self.assertEqual([line["member"] for line in self.logged("api_more_open")], [self.worker.name])

    def test_the_forwarded_role_limits_a_worker_to_reads(self):
        self.begin("--forwarded-role", "read", has_key=False)
        actions = self.actions()
        self.assertEqual(actions.pop("get")()[1].strip(), PASSWORD)
        for name, action in actions.items():
            self.is_refused(name, action)
        self.nothing_has_changed()


if __name__ == "__main__":
    unittest.main(verbosity=2)
