"""Stories of certificates, narrow tokens, the default token, and tokens that change."""

import json
import ssl

from tests.harness import joined, net, nodes
from tests.joining.base import Story

LOCAL = f"127.0.0.1:{joined.PORT}"


class Credentials(Story):
    def shows(self, node, files, path, name="client"):
        """The status of a write with this certificate."""
        tls = ssl.create_default_context(cafile=self.town.ca)
        tls.load_cert_chain(files / f"{name}.pem", files / f"{name}.key")
        with self.laptop.entered():
            return nodes.ask(f"{node.host.ip}:{joined.PORT}", "PUT", f"/v1/kv/{path}", tls=tls)[0]

    def ask(self, node, method, path, body=None, headers=None):
        with node.host.entered():
            return nodes.ask(LOCAL, method, path, body, headers)

    def test_a_certificate_stands_for_one_token_and_an_own_authority_needs_no_own_certificate(self):
        self.network()
        town, own, first, second = self.town, *(self.stage.dir / it for it in ("own", "first", "second"))
        town.dui(self.laptop, "tls", "self-signed", "--name", "any", "--out", own)
        manager, worker = town.found([self.host()], [self.host()], "--client-ca", own / "ca.pem",
                                     "--token-file", own / "tokens")
        self.assertEqual([self.shows(it, own, "a") for it in (manager, worker)], [200, 403])
        for files in first, second:
            town.new_token(manager.host, "kube", "--prefix", "kube/", "--certificate", files)
            for node in manager, worker:
                town.until("it writes", lambda at=(node, files): self.shows(*at, "kube/a") == 200)
                self.assertEqual(self.shows(node, files, "other"), 403)
                self.assertEqual(self.shows(node, first, "kube/a"), 200 if files is first else 403)
            town.dui(manager.host, "token", "revoke", "kube")
        self.assertEqual((first / "ca.pem").read_text(), town.ca.read_text())
        self.fails("exists", manager.host, "token", "create", "--role", "read", "--name", "b", "--certificate", first)
        self.keeps_kinds_apart(manager, own, first)

    def keeps_kinds_apart(self, manager, own, client):
        """A node's certificate is no client's, even if its CA may sign clients. A client's is no node's."""
        town, reads = self.town, len(manager.events("tls_read"))
        with (own / "ca.pem").open("a") as authorities, (own / "tokens").open("a") as tokens:
            authorities.write(town.ca.read_text())
            tokens.write("admin:*:cert\n")
        town.until("it is read", lambda: manager.logged().count('"tls_read"') > reads)
        # In the host's file, the key follows the head, the checksum and the secret.
        stored = (town.data_dir(manager.host) / "host.papers").read_bytes()[58:]
        key = ssl.DER_cert_to_PEM_cert(stored[3:3 + stored[1]])
        (own / "node.key").write_text(key.replace("CERTIFICATE", "PRIVATE KEY"))
        with self.laptop.entered():
            (own / "node.pem").write_text(ssl.get_server_certificate((manager.host.ip, joined.PORT)))
        with self.assertRaisesRegex(ssl.SSLError, "UNSUPPORTED_CERTIFICATE"):
            self.shows(manager, own, "a", "node")
        town.run(self.laptop, "run", "--tls-cert", client / "client.pem", "--tls-key", client / "client.key")
        self.fails("certificate", self.laptop, "members", "--addr", f"https://{LOCAL}", "--ca-file", town.ca)

    def test_a_default_token_serves_only_programs_and_a_session_ends_with_the_boot_of_its_host(self):
        (manager,), town, file = self.begin(workers=0), self.town, self.stage.dir / "default.token"
        worker = town.run(self.host(), "join", town.for_workers, "--default-token-file", file)
        self.assertEqual([self.ask(manager, "GET", f"/v1/{it}")[0] for it in ("status/leader", "members")], [200, 401])
        self.assertEqual(town.status(manager.host, "", path="/v1/status/leader"), 401)
        town.new_token(manager.host, "web", "--prefix", "web/", "--read-prefix", "config/", "--service", "web",
                       "--read-service", "*", "--out", file)
        town.dui(manager.host, "service", "register", "db", "--port", 1)
        town.until("it is in use", lambda: b'"db"' in self.ask(worker, "GET", "/v1/catalog/services")[1])
        for method, path, body, status in (
                ("PUT", "kv/web/a", "", 200), ("GET", "kv/config/a", "", 404), ("PUT", "kv/config/a", "", 403),
                ("GET", "kv/other", "", 403), ("PUT", "agent/service/register", '{"Name": "web"}', 200),
                ("PUT", "agent/service/register", '{"Name": "db"}', 403)):
            self.assertEqual(self.ask(worker, method, f"/v1/{path}", body)[0], status, (method, path))
        for name, value in (("Origin", f"http://{LOCAL}"), ("Host", "rebound.example"), ("Sec-Fetch-Site", "none"),
                            ("X-Forwarded-For", "10.0.0.1"), ("X-Dui-Check", "1"), ("X-Consul-Token", "wrong")):
            self.assertEqual(self.ask(worker, "GET", "/v1/kv/web/a", headers={name: value})[0], 403, name)
        self.assertEqual(town.status(worker.host, ""), 401)
        self.assertIn("read   all keys of shared entries", town.dui(worker.host, "rights"))

        session = json.loads(self.ask(worker, "PUT", "/v1/session/create")[1])["ID"]
        town.kill(worker)
        boot = self.stage.dir / "boot"
        boot.write_text("another")
        script = f'mount --bind {boot} /proc/sys/kernel/random/boot_id && exec "$@"'
        worker = town.run(worker.host, *worker.words, env=["unshare", "--mount", "sh", "-c", script, "sh"])
        leader = town.settle()
        town.logs(leader, "session_ended")
        self.assertEqual([(it["session"], it["reason"]) for it in leader.events("session_ended")],
                         [(session, "its host has rebooted")])
        town.until("it is listed", lambda: town.report(manager.host, "services", "web")["instances"])
        town.dui(manager.host, "expel", worker.id)
        self.assertNotIn("web", town.dui(manager.host, "services"))

    def test_commands_take_a_new_token_and_a_leaked_one_is_revoked_by_its_secret(self):
        (manager, worker), town, file = self.begin(), self.town, self.stage.dir / "job.token"
        old, new = (town.new_token(manager.host, it, "--prefix", "job") for it in ("old", "new"))
        file.write_text(old)
        at = ["--addr", f"{worker.host.ip}:{joined.PORT}", "--ca-file", town.ca, "--token-file", file]

        def start(command, *words):
            return self.background(self.laptop, town.argv(self.laptop, command, *at, *words))

        def says(job, text):
            town.until(f"{job[1]} has {text}", lambda: text in job[1].read_text() or job[0].wait(0) is not None)
            self.assertIsNone(job[0].wait(0), job[1].read_text())

        work = ["--ttl", "4s", "--", "sh", "-c", "echo works; exec sleep 600"]
        holder, elected = start("lock", "job", *work), start("elect", "job-boss", *work)
        says(holder, "works")
        says(elected, "works")
        waiter, watch = start("lock", "job", *work), start("watch", "--consistent", "job-news", "--json")
        says(watch, "progress")
        town.until("it waits", lambda: town.dui(manager.host, "list", "--consistent", "job/").count("job/") == 2)
        file.write_text(new)
        self.assertIn("the token is revoked", town.dui(manager.host, "token", "revoke", old))
        self.answers(401, worker, old)
        lease = town.report(manager.host, "lease", "grant", "5s")["id"]
        town.dui(manager.host, "put", "--consistent", "job-news", "later", "--lease", lease)
        says(watch, "delete")
        says(holder, "works")
        says(elected, "works")
        net.sh("kill", holder[0].pid)
        says(waiter, "works")

        admin = town.dui(manager.host, "token", "create", "--role", "admin", "--name", "boss").strip()
        self.answers(200, worker, admin)
        for status in 200, 404:
            self.assertEqual(town.status(worker.host, admin, "DELETE", f"/v1/tokens/{new}"), status)
        town.dui(manager.host, "invite", "revoke", town.for_workers)
        self.assertIn("DELETE /v1/tokens/old", manager.logged())
        self.assertNotRegex(manager.logged() + worker.logged(), r"dui[t1]\.\w")
