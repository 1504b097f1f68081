"""Stories of the limits of one node: readers that do not read, and ports with little room.

python3 -m tests.network.limits [TEST…]
"""

import contextlib
import json
import pathlib
import re
import resource
import socket
import time
import unittest

from tests.harness import crowd, lab, net, nodes, story
from tests.harness.access import OPEN
from tests.harness.scales import memory_mib
from tests.neighbours.scene import Scene
from tests.neighbours.urgent import Urgent

PATIENCE_S = 120
READERS = 100
BUDGET_MIB = 16
# docs/limits.md: 1.75 times the budget, beside what connections need.
GROWTH_MIB_MAX = 1.75 * BUDGET_MIB + READERS / 8
# All readers together would need more than the limit for an answer of this size.
LARGE_BYTES = 512 << 10
ROUTES = lab.REPO / "crates/api/src/routes.rs"
# What a route needs beyond its path to have a large answer.
QUERIES = {"/v1/watch": "?shared=", "/v1/consistent:versions": "?key=web", "/v1/consistent:keys": "?limit=1000"}


class Limits(unittest.TestCase):
    def setUp(self):
        lab.enter_namespace()
        self.stage = lab.Stage("limits", story.binary())
        self.addCleanup(self.stage.end_processes)
        self.cluster = nodes.Cluster(self.stage)

    def manager(self, *flags):
        node = self.cluster.start("--expect", 1, *flags, role="manager")
        self.cluster.wait("it leads", lambda: node.ready and self.cluster.leader([node]), PATIENCE_S)
        return node

    @contextlib.contextmanager
    def few_files(self, count):
        limited, binary = self.stage.dir / "limited", self.stage.binary
        limited.write_text(f'#!/bin/sh\nulimit -n {count}\nexec {binary} "$@"\n')
        limited.chmod(0o755)
        self.stage.binary = str(limited)
        yield
        self.stage.binary = binary

    def manager_with_files(self, count):
        with self.few_files(count):
            node = self.manager()
        self.assertEqual(resource.prlimit(node.process.pid, resource.RLIMIT_NOFILE)[0], count)
        return node


class Readers(Limits):
    def fill(self, node):
        """Makes each list longer than `LARGE_BYTES`. Returns the id of a lease."""
        for number in range(40):
            check = {"ttl": "1h", "status": "passing"}
            instance = {"name": "web", "id": f"w{number}", "port": 80, "tags": [f"{number}" + "t" * 15_000]}
            node.post("/v1/services", json.dumps(instance | {"checks": [check]}))
        for number in range(70):
            lease, text = node.post("/v1/leases?ttl=1h")["id"], b"v" * 8_000
            node.post("/v1/events/web", text)
            for kind in "shared", "consistent":
                node.put(f"/v1/{kind}/{number}", text)
            for name in "web", number:
                node.answer("POST", f"/v1/locks/{name}/acquire?lease={lease}", text)
            node.answer("POST", f"/v1/elections/of-{number}/campaign?lease={lease}", text)
        for kind in "shared", "consistent":
            node.put(f"/v1/{kind}/web", b"v" * 600_000)
        return lease

    def paused_reader(self, node, path):
        reader = self.enterContext(socket.socket())
        reader.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4_096)
        host, port = node.client.split(":")
        reader.connect((host, int(port)))
        reader.sendall(f"GET {path} HTTP/1.1\r\nHost: {host}\r\n\r\n".encode())
        return reader

    def size(self, node, path):
        """How much of an answer comes at once, also if it is a stream."""
        connection, size = nodes.connection_to(node.client, PATIENCE_S), 0
        connection.request("GET", path)
        answer = connection.getresponse()
        self.assertLess(answer.status, 500, path)
        while size < LARGE_BYTES and (part := answer.read1(LARGE_BYTES)):
            size += len(part)
        connection.close()
        return size

    def wait_until_idle(self, node):
        clock = crowd.cpu_clock(node.process.pid)

        def is_idle():
            before = time.clock_gettime(clock)
            return node.process.wait(0.25) is None and time.clock_gettime(clock) - before < 0.01

        net.wait_for("the node has nothing left to do", is_idle, PATIENCE_S)

    def test_paused_readers_of_any_route_stay_within_the_budget(self):
        # The kernel would take whole answers off the node's hands.
        pathlib.Path("/proc/sys/net/ipv4/tcp_wmem").write_text("4096 16384 16384")
        paths = re.findall(r'^ +get "(\S+)" (?:Read|Admin)', ROUTES.read_text(), re.MULTILINE)
        node = self.manager("--request-memory", f"{BUDGET_MIB}MiB")
        values = {"id": self.fill(node), "member": node.name, "state": "any"}
        paths = [re.sub(r"{\*?(\w+)}", lambda it: values.get(it[1], "web"), it) + QUERIES.get(it, "") for it in paths]
        large = [path for path in paths if self.size(node, path) >= LARGE_BYTES]
        self.assertLessEqual({"/v1/services/web", "/v1/health/state/any", "/v1/locks", "/v1/events"}, set(large))
        for path in large:
            with self.subTest(path):
                self.wait_until_idle(node)
                before = memory_mib(node.process.pid)
                pathlib.Path(f"/proc/{node.process.pid}/clear_refs").write_text("5")
                readers = [self.paused_reader(node, path) for _ in range(READERS)]
                self.wait_until_idle(node)
                growth = memory_mib(node.process.pid, "VmHWM") - before
                node.get("/v1/self")
                for reader in readers:
                    reader.close()
                self.assertLess(growth, GROWTH_MIB_MAX)
                self.assertGreaterEqual(self.size(node, path), LARGE_BYTES)


class PeerPort(Limits):
    def workers(self, count):
        workers = [self.cluster.start("--join", self.cluster.all[0].peer) for _ in range(count)]
        self.cluster.wait("all know the leader", self.cluster.leader, PATIENCE_S)
        return workers

    def test_twenty_workers_keep_their_locks_and_more_are_a_condition(self):
        manager = self.manager_with_files(128)
        holders = [
            self.stage.spawn([self.stage.binary, "lock", it.name, "--ttl=6s", "--addr", it.client, "--", "sleep", 600])
            for it in self.workers(20)
        ]

        def held():
            self.assertEqual([it.wait(0) for it in holders], [None] * len(holders))
            return {it["holders"][0]["token"] for it in manager.get("/v1/locks")["locks"]}

        def severities(node):
            return {it["name"]: it["severity"] for it in node.get("/v1/health")["conditions"]}

        def names_the_port(worker):
            """The full port can also close the stream on which the worker asks. That is critical too."""
            found = severities(worker)
            self.assertEqual(found.get("peer_port_full", found.get("voter_unreachable")), "critical", found)
            return "peer_port_full" in found

        net.wait_for("all have their lock", lambda: len(held()) == len(holders), PATIENCE_S)
        tokens = held()
        self.assertIn("peer_port_full", severities(manager))
        self.outlast_a_lease(manager, held)
        refused = next(it for it in self.workers(10) if it.answer("PUT", "/v1/consistent/k", b"")[0] == 503)
        self.assertEqual(severities(manager).get("peer_port_full"), "critical")
        net.wait_for("the refused worker names the port", lambda: names_the_port(refused), PATIENCE_S)
        self.outlast_a_lease(manager, held)
        self.assertEqual(held(), tokens)

    def outlast_a_lease(self, manager, held):
        """A lease that nobody renews shows when all the others have needed two renewals."""
        path = f"/v1/leases/{manager.post('/v1/leases?ttl=8s')['id']}"
        net.wait_for("it expires", lambda: held() and manager.answer("GET", path)[0] == 404, PATIENCE_S)


class ClientPort(Limits):
    def test_a_client_at_its_limit_of_connections_keeps_its_locks(self):
        with self.few_files(256):
            scene = Scene(self.stage)
        self.renews_when_full(scene.access, scene.at_worker, scene.at_leader, "connection limit for one client")

    def test_so_does_a_client_without_a_token_that_fills_the_port(self):
        manager = self.manager()
        with self.few_files(256):
            worker = self.cluster.start("--join", manager.peer)
        self.cluster.wait("all know the leader", self.cluster.leader, PATIENCE_S)
        self.renews_when_full(OPEN, worker.client, manager.client, "the node has reached its connection limit")

    def renews_when_full(self, access, place, elsewhere, refusal):
        def ask(method, path, body=None, at=place):
            return nodes.ask(at, method, path, body, access.headers, access.tls)

        def made(*request, at=place):
            status, text = ask(*request, at=at)
            self.assertIn(status, (200, 201), (request, text))
            return json.loads(text or "null")

        log = self.stage.dir / "holder.log"
        lock = ["lock", "app/lock", "--ttl=6s", "--addr", access.url(place), "--", "sleep", 600]
        holder = self.stage.spawn(access.command(self.stage.binary, *lock), log)
        net.wait_for("the lock is held", lambda: made("GET", "/v1/locks")["locks"], PATIENCE_S)
        urgent = Urgent(self, access, place, is_admin=access is not OPEN)

        def is_full():
            connection = self.enterContext(contextlib.closing(nodes.connection_to(place, PATIENCE_S, access.tls)))
            connection.request("GET", "/v1/self", headers=access.headers)
            if refusal.encode() in connection.getresponse().read():
                return True
            connection.request("GET", "/v1/elections/app%2Fvote?after=0&wait=60s", headers=access.headers)
            return False

        urgent.check(lambda: any(is_full() for _ in range(500)))
        unrenewed = "/v1/leases/" + made("POST", "/v1/leases?ttl=8s", at=elsewhere)["id"]
        net.wait_for("a lease without renewals expires",
                     lambda: is_full() and ask("GET", unrenewed, at=elsewhere)[0] == 404, PATIENCE_S)
        self.assertIsNone(holder.wait(0), log.read_text())
        self.assertEqual(len(made("GET", "/v1/locks", at=elsewhere)["locks"]), 1)


if __name__ == "__main__":
    unittest.main()
