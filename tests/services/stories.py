"""Stories of services on one real node: its checks, Consul's routes, and the signals of wrapped commands.

python3 -m tests.services.stories [TEST…]
"""

import base64
import http.server
import json
import os
import re
import signal
import socket
import ssl
import subprocess
import sys
import threading
import unittest
import unittest.mock

from tests.harness import lab, net, nodes, peers, story
from tests.services import same_as_consul, same_fields

PATIENCE_S = 60
# It notes each signal, and ends with SIGQUIT or SIGTERM.
LISTENER = """
import signal, socket, sys
awaited = {signal.SIGHUP, signal.SIGUSR1, signal.SIGUSR2, signal.SIGQUIT, signal.SIGTERM}
signal.pthread_sigmask(signal.SIG_BLOCK, awaited)
server = socket.create_server(("", int(sys.argv[1])), backlog=999)
print("ready", file=sys.stderr, flush=True)
while True:
    name = signal.sigwait(awaited).name
    print(name, file=sys.stderr, flush=True)
    if name in ("SIGQUIT", "SIGTERM"):
        break
"""


class Site(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        is_ann = self.headers["Authorization"] == "Basic " + base64.b64encode(b"ann:s@cret").decode()
        places = {"/moved": "up", "/away": "http://127.0.0.1:1/up", "/circle": "/circle"}
        allowed = {"/up": True, "/secret": is_ann, "/post": (self.command, body) == ("POST", b"{}")}
        self.send_response(302 if self.path in places else 200 if allowed.get(self.path) else 403)
        self.send_header("Location", places.get(self.path, ""))
        self.end_headers()

    do_POST = do_OPTIONS = do_GET

    def log_message(self, *_):
        pass


class Services(unittest.TestCase):
    def setUp(self):
        lab.enter_namespace()
        self.stage = lab.Stage("services", story.binary())
        self.addCleanup(self.stage.end_processes)
        self.cluster = nodes.Cluster(self.stage)

    def node(self, *flags, token=""):
        node = self.cluster.start("--expect", 1, *flags, role="manager")
        node.headers = {"X-Consul-Token": token}
        self.cluster.wait("it serves", lambda: node.ready and node.answer("GET", "/v1/services")[0] == 200, PATIENCE_S)
        return node

    def site(self, certificates=None):
        server = self.enterContext(http.server.ThreadingHTTPServer(("127.0.0.1", 0), Site))
        if certificates:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(certificates / "server.pem", certificates / "server.key")
            server.socket = context.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        self.addCleanup(server.shutdown)
        return f"127.0.0.1:{server.server_port}"

    def results(self, node, cases):
        """Each case is a check, and a part of its output. That of a check which passes is empty."""
        for number, (check, _) in enumerate(cases):
            node.put("/v1/agent/service/register", json.dumps({"Name": f"s{number}", "Check": check}))

        def outputs():
            checks = node.get("/v1/agent/checks")
            return [checks[f"service:s{number}"]["Output"] for number in range(len(cases))]

        net.wait_for("all checks have run", lambda: "it has no result yet" not in outputs(), PATIENCE_S)
        for (check, wanted), output in zip(cases, outputs(), strict=True):
            self.assertTrue(wanted in output and bool(wanted) == bool(output), (check, output))

    def test_checks_reach_what_people_run(self):
        files = self.stage.certificates("shop.example")[1]
        self.enterContext(unittest.mock.patch.dict(os.environ, SSL_CERT_FILE=str(files / "ca.pem")))
        node, plain, secure = self.node(), self.site(), self.site(files)
        self.stage.spawn([peers.unpacked_etcd() / "etcd", "--data-dir", self.stage.dir / "etcd"])
        net.wait_for("etcd serves", lambda: not subprocess.run(["etcdctl", "get", "k"], capture_output=True).returncode)
        verified = {"HTTP": f"https://{secure}/up", "TLSSkipVerify": False}
        self.results(node, [
            ({"HTTP": f"http://{plain}/moved"}, ""),
            ({"HTTP": f"http://{plain}/moved", "DisableRedirects": True}, "status 302"),
            ({"HTTP": f"http://{plain}/away"}, "another host or port"),
            ({"HTTP": f"http://{plain}/circle"}, "10 redirects"),
            ({"HTTP": f"http://ann:s%40cret@{plain}/secret"}, ""),
            ({"HTTP": f"http://ann:wrong@{plain}/secret"}, "status 403"),
            ({"HTTP": f"http://{plain}/post", "Method": "POST", "Body": "{}"}, ""),
            ({"HTTP": f"http://{plain}/up", "Method": "OPTIONS", "OutputMaxSize": 9}, ""),
            ({"HTTP": f"https://{secure}/up", "TLSServerName": "other.example"}, ""),
            (verified | {"TLSServerName": "shop.example"}, ""),
            (verified | {"TLSServerName": "other.example"}, "not valid for name"),
            ({"TCP": secure, "TCPUseTLS": True}, ""),
            ({"GRPC": "127.0.0.1:2379"}, ""),
            ({"GRPC": "127.0.0.1:2379/no.Such"}, "gRPC status 5"),
            ({"GRPC": plain}, "not gRPC"),
        ])
        for check in {"GRPC": node.client}, {"HTTP": f"http://a:b@{node.client}/", "Method": "POST"}:
            status, text = node.answer("PUT", "/v1/agent/check/register", json.dumps(check | {"Name": "c"}))
            self.assertEqual((status, b"port of the node itself" in text), (400, True))

    def test_a_name_in_the_hosts_file_needs_no_name_server(self):
        self.enterContext(socket.socket(type=socket.SOCK_DGRAM)).bind(("127.0.0.1", 53))
        (self.stage.dir / "hosts").write_text("127.0.0.1 db\n")
        (self.stage.dir / "resolv.conf").write_text("nameserver 127.0.0.1\n")
        mounts = " && ".join(f"mount --bind {self.stage.dir}/{it} /etc/{it}" for it in ("hosts", "resolv.conf"))
        wrapper = self.stage.dir / "wrapped"
        inner = f'{mounts} && exec {story.binary()} "$@"'
        wrapper.write_text(f"""#!/bin/sh\nexec unshare --mount sh -c '{inner}' sh "$@"\n""")
        wrapper.chmod(0o755)
        self.stage.binary = str(wrapper)
        self.results(self.node(), [({"TCP": self.site().replace("127.0.0.1", "db"), "Timeout": "3s"}, "")])

    def test_a_service_that_is_down_is_a_problem_for_those_who_may_see_it(self):
        file, clients = self.stage.tokens()
        generate = [story.binary(), "token", "generate", "--name", "web", "--service", "web", "--role", "write"]
        file.write_text(file.read_text() + net.sh(*generate, "--out", self.stage.dir / "web.token") + "\n")
        web = (self.stage.dir / "web.token").read_text().strip()
        node = self.node("--token-file", file, token=clients["write"].read_text().strip())
        self.cluster.wait("it leads", lambda: self.cluster.leader([node]), PATIENCE_S)
        node.put("/v1/agent/service/register", json.dumps({"Name": "vault"}))
        sealed = json.dumps({"Name": "sealed", "ServiceID": "vault", "TTL": "1h"})
        node.put("/v1/agent/check/register", sealed)
        node.put("/v1/agent/check/register", json.dumps({"Name": "disk", "TTL": "1h", "Status": "passing"}))
        status = net.sh(story.binary(), "status", "--addr", node.client, "--token-file", clients["read"])
        self.assertIn("the service vault has no healthy instance", status)
        self.assertTrue(node.get("/v1/health")["ready"])
        self.assertIn("instance_critical", [it["kind"] for it in node.get("/v1/timeline")["events"]])
        node.read()
        self.assertEqual([it["status"] for it in node.events("instance_changed")], ["critical"])

        node.headers = {}
        for path, body in (("register", sealed), ("register", '{"Name": "all", "TTL": "1h"}'), ("pass/sealed", ""),
                           ("deregister/sealed", ""), ("deregister/disk", ""), ("fail/disk", "")):
            self.assertEqual(node.answer("PUT", f"/v1/agent/check/{path}?token={web}", body)[0], 403, path)
        node.put(f"/v1/agent/service/register?token={web}", json.dumps({"Name": "web"}))
        self.assertEqual(node.answer("GET", f"/v1/services?token={web}")[0], 401)
        node.headers = {"X-Consul-Token": web}
        self.assertEqual(node.answer("POST", "/v1/instances/web/heartbeat?status=critical")[0], 400)
        for path in ("health", "timeline", f"catalog/node/{node.name}", f"health/node/{node.name}", "agent/checks",
                     "agent/service/vault", "agent/health/service/name/vault"):
            self.assertNotIn(b"vault", node.answer("GET", f"/v1/{path}")[1], path)

    def test_each_change_ends_a_wait_with_a_greater_index_and_nothing_else_does(self):
        node = self.node()

        def index_after(index, wait):
            connection = nodes.connection_to(node.client, PATIENCE_S)
            self.addCleanup(connection.close)
            connection.request("GET", f"/v1/catalog/services?index={index}&wait={wait}")
            return int(self.enterContext(connection.getresponse()).headers["X-Consul-Index"])

        index = index_after("2.4e%2B15", "10m")
        for port in range(1, 12):
            self.assertEqual(index_after(index, "10ms"), index)
            node.put("/v1/agent/service/register", json.dumps({"Name": "web", "ID": f"w{port}", "Port": port}))
            index, before = index_after(index, "30s"), index
            self.assertTrue(before < index < 10**14)

    def test_consuls_files_and_its_datacenter(self):
        directory, flag = self.stage.dir / "consul.d", self.stage.dir / "it's up"
        directory.mkdir()
        check = {"args": ["sh", "-c", 'test -f "$0" || exit 2', str(flag)], "interval": "500ms"}
        (directory / "web.json").write_text(json.dumps({"service": {"name": "web", "port": 80, "check": check}}))
        node = self.node("--consul-dir", directory, "--datacenter", "EU", "--dns-port", 8600)

        def found():
            return net.sh("dig", "+short", "@127.0.0.1", "-p", 8600, "web.service.eu.consul").split()

        self.assertEqual((found(), node.get("/v1/catalog/datacenters")), ([], ["eu"]))
        flag.touch()
        net.wait_for("the script passes", lambda: found() == [node.bind], PATIENCE_S)
        self.assertEqual(node.get("/v1/agent/checks")["service:web"]["Type"], "script")
        (directory / "node.json").write_text(json.dumps({"check": {"name": "disk", "ttl": "1h"}}))
        node.process.signal(signal.SIGHUP)
        net.wait_for("the check of the node counts", lambda: not found(), PATIENCE_S)

    def test_signals_reach_a_wrapped_command(self):
        node = self.node()
        commands = {
            ("service", "run", "web", "--port", 8080, "--drain", "10ms"): signal.SIGQUIT,
            ("lock", "a"): signal.SIGTERM,
            ("elect", "b"): signal.SIGTERM,
        }
        self.cluster.wait("it leads", lambda: self.cluster.leader([node]), PATIENCE_S)
        for words, last in commands.items():
            log = self.stage.dir / f"{words[0]}.log"
            process = self.stage.spawn(
                [story.binary(), *words, "--addr", node.client, "--", sys.executable, "-c", LISTENER, 8080], log)
            net.wait_for("it runs", lambda log=log: log.exists() and "ready" in log.read_text(), PATIENCE_S)
            for it in signal.SIGHUP, signal.SIGUSR1, signal.SIGUSR2, last:
                process.signal(it)
                net.wait_for(f"{words[0]}: {it.name}", lambda log=log, it=it: it.name in log.read_text(), PATIENCE_S)
            self.assertEqual(process.wait(PATIENCE_S), 0)

    def test_the_answers_are_those_of_consul(self):
        same_as_consul.start_consul(self.stage)
        node = self.node()
        for seed in range(4):
            same_as_consul.Client(node.client, seed).run()

    def test_every_route_has_the_fields_of_consul(self):
        same_as_consul.start_consul(self.stage)
        node = self.node()
        self.cluster.wait("it serves keys", lambda: node.answer("DELETE", "/v1/kv/k")[0] == 200, PATIENCE_S)
        if faults := same_fields.faults(node.client):
            self.fail("\n".join(faults))

    def test_a_wait_by_hash_ends_when_the_definition_changes_and_not_with_a_check(self):
        node = self.node()

        def register(**fields):
            node.put("/v1/agent/service/register", json.dumps({"Name": "web"} | fields))

        def read(query=""):
            status, headers, body = same_fields.ask(node.client, "GET", f"agent/service/web?{query}")
            self.assertEqual((status, headers["x-consul-contenthash"]), (200, body["ContentHash"]))
            return body["ContentHash"]

        def streams():
            return re.search(rb"^dui_watchers (\d+)", nodes.ask(f"{node.bind}:8888", "GET", "/metrics")[1], re.M)[1]

        def waiting(known):
            net.wait_for("no request waits", lambda: streams() == b"0", PATIENCE_S)
            connection = nodes.connection_to(node.client, PATIENCE_S)
            self.addCleanup(connection.close)
            connection.request("GET", f"/v1/agent/service/web?hash={known}")
            net.wait_for("the request waits", lambda: streams() == b"1", PATIENCE_S)
            return connection

        register(Port=80)
        first = read()
        self.assertEqual([read(f"hash={first}&wait=10ms"), read("hash=other")], [first, first])
        connection = waiting(first)
        register(Name="other")
        register(Port=80, Check={"TTL": "1h"})
        node.put("/v1/agent/check/pass/service:web", "")
        self.assertEqual(read(), first)
        register(Port=81)
        body = same_fields.answer(connection)[2]
        self.assertEqual((body["Port"], body["ContentHash"] == first), (81, False))
        connection = waiting(body["ContentHash"])
        node.put("/v1/agent/service/deregister/web", "")
        self.assertEqual(same_fields.answer(connection)[0], 404)
        register(Port=80)
        self.assertEqual(read(), first)


if __name__ == "__main__":
    unittest.main()
