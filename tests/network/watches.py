"""Tests that no watch and no waiting client goes stale in silence, on hosts made of namespaces."""

import base64
import json
import shutil
import signal
import unittest

from tests.harness.story import Story, net, setUpModule  # noqa: F401

# The key `t`, and the lock or election `e`.
WATCH = '{"create_request": {"key": "dA=="}}'
QUEUE = '{"name": "ZQ=="}'
NO_LEADER = "etcdserver: no leader"
TRY_AGAIN = "etcdserver: request timed out"
PATIENCE_S = 30


def address(node):
    return f"{node.host.ip}:7777"


class Watches(Story):
    """Three managers and a worker. The clients have their own host, which reaches all nodes."""

    def setUp(self):
        super().setUp()
        *hosts, self.outside = self.hosts(5)
        cluster = self.cluster(hosts, data=True)
        public = ("--api-insecure",)
        managers = [cluster.start("--expect", "3", *public, role="manager") for _ in range(3)]
        self.worker = cluster.start(*public)
        cluster.wait_all_see_all(PATIENCE_S)
        leader = cluster.wait("all know the leader", cluster.leader, PATIENCE_S)["id"]
        self.leader, self.follower, self.third = sorted(managers, key=lambda node: node.id != leader)
        self.leader.put("/v1/consistent/t", b"first")
        self.says(self.dui([self.third], "elect", "e", "--ttl", "120s"), "token")

    def client(self, *argv):
        """Starts a client. Its `text` is all of its output so far."""
        files = [self.stage.dir / f"{len(self.stage.processes)}.{kind}" for kind in ("err", "out")]
        files[1].touch()
        process = self.stage.spawn(self.outside.inside(*argv), *map(str, files))
        process.text = lambda: "".join(file.read_text() for file in files)
        return process

    def dui(self, nodes, *argv):
        return self.client(self.stage.binary, *argv, "--addr", ",".join(map(address, nodes)))

    def curl(self, node, path, *argv):
        return self.client(shutil.which("curl"), "-sN", "--noproxy", "*", f"http://{address(node)}{path}", *argv)

    def etcdctl(self, node):
        argv = ("--endpoints", address(node), "watch", "t", "--rev", "1")
        return self.says(self.client(shutil.which("etcdctl"), *argv), "first")

    def says(self, client, text):
        self.eventually(text, lambda: client.wait(0) is not None or text in client.text(), PATIENCE_S)
        self.assertIn(text, client.text())
        return client

    def streams(self, node):
        """Opens a stream of each kind. Returns the clients, and what each must say in the end."""
        return {
            "etcdctl": (self.etcdctl(node), NO_LEADER),
            "gateway": (self.says(self.curl(node, "/v3/watch", "-d", WATCH), "created"), TRY_AGAIN),
            "observer": (self.says(self.curl(node, "/v3/election/observe", "-d", QUEUE), "kv"), TRY_AGAIN),
            "events": (self.says(self.curl(node, "/v1/watch?consistent=t"), "progress"), "progress"),
            "waiter": (self.waiter(node), "etcdserver: "),
        }

    def waiter(self, node):
        def waiting():
            return node.get("/v1/elections/e")["waiting_count"]
        before = waiting()
        client = self.curl(node, "/v3/lock/lock", "-d", QUEUE)
        self.eventually("it waits", lambda: waiting() > before, PATIENCE_S)
        return client

    def all_end(self, streams):
        for node, kinds in streams.items():
            for kind, (client, text) in kinds.items():
                self.assertIsNotNone(client.wait(PATIENCE_S), f"{kind} at {node.name} is silent")
                self.assertIn(text, client.text(), f"{kind} at {node.name}")
            self.says(self.curl(node, "/v1/watch?consistent=t"), "no_leader")

    def test_nodes_that_lose_the_leader_end_their_streams_and_dui_moves_on(self):
        cut_off = [self.follower, self.worker]
        streams = {node: self.streams(node) for node in cut_off}
        watch = self.says(self.dui([*cut_off, self.third], "watch", "--consistent", "t", "--json"), "progress")
        # Any voter that follows the leader could serve their watches.
        net.partition([node.host for node in cut_off], [self.leader.host, self.third.host], table=self.bridge)
        self.leader.put("/v1/consistent/t", b"second")
        self.says(watch, "second")
        self.leader.put("/v1/consistent/t", b"third")
        events = [json.loads(line) for line in self.says(watch, "third").text().splitlines()]
        self.assertEqual([event["data"]["entry"]["value"] for event in events[1:]], ["second", "third"])
        self.all_end(streams)
        net.heal(self.bridge)

    def test_a_voter_that_is_cut_only_from_the_leader_leaves_no_stream_silent(self):
        streams = {kind: client for kind, (client, _) in self.streams(self.follower).items()}
        net.partition([self.follower.host], [self.leader.host], table=self.bridge)
        self.leader.put("/v1/consistent/t", b"second")
        self.says(streams["etcdctl"], "second")
        for kind, value in ("events", "second"), ("gateway", base64.b64encode(b"second").decode()):
            self.eventually(f"{kind} ends or goes on", lambda it=streams[kind], value=value: (
                it.wait(0) is not None or value in it.text()), PATIENCE_S)
        self.leader.put("/v1/consistent/t", b"third")
        self.says(streams["etcdctl"], "third")
        net.heal(self.bridge)

    def test_a_leader_without_a_majority_ends_its_streams_and_those_of_workers(self):
        streams = {node: self.streams(node) for node in (self.leader, self.worker)}
        for node in (self.follower, self.third):
            node.process.signal(signal.SIGSTOP)
        self.all_end(streams)

    def test_equal_watches_open_behind_a_slow_link(self):
        # A worker opens one stream in each round trip, so the last ones wait for over five seconds.
        self.worker.host.worsen(delay_ms=150)
        watches = [self.curl(self.worker, f"/v1/watch?consistent=p{number // 2}") for number in range(50)]
        for watch in watches:
            self.says(watch, "progress")

    def test_an_election_ends_no_watch(self):
        watches = [self.etcdctl(node) for node in (self.follower, self.third, self.worker)]
        self.leader.process.kill()
        self.assertEqual(self.dui([self.third], "put", "t", "second", "--consistent").wait(PATIENCE_S), 0)
        for watch in watches:
            self.says(watch, "second")


if __name__ == "__main__":
    unittest.main(verbosity=2)
