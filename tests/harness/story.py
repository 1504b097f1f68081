"""Story: the base of these tests. Each test gets a network of hosts, which ends with the test."""

import os
import pathlib
import shutil
import time
import unittest
from collections.abc import Callable

from tests.harness import lab, net

REPO = pathlib.Path(__file__).resolve().parents[2]
PEER_PORT = 7781


def binary():
    path = os.environ.get("DUI_BIN") or os.path.join(
        os.environ.get("CARGO_TARGET_DIR", REPO / "target"), "debug", "dui")
    if not os.access(path, os.X_OK):
        raise RuntimeError(f"{path} is missing: build it with `cargo build`, or set DUI_BIN")
    return path


def setUpModule():
    if os.getuid() != 0:
        raise RuntimeError("these tests make network namespaces: run them as root")
    lab.enter_namespace()


class Story(unittest.TestCase):
    """A test with one network. It has three hosts, or the number that the test sets."""

    count = 0

    def setUp(self):
        Story.count += 1
        self.stage = lab.Stage("network", binary())
        self.bridge = None
        self.addCleanup(self.tidy)

    def tidy(self):
        self.stage.end_processes()
        net.sh("ip", "link", "delete", self.bridge)
        shutil.rmtree(self.stage.dir, ignore_errors=True)

    def hosts(self, count=3, **options):
        self.bridge = f"t{Story.count}"
        return net.hosts(self.stage, count, bridge=self.bridge, **options)

    def cluster(self, hosts, **options):
        return net.HostCluster(self.stage, hosts, key=self.stage.key_file(), **options)

    def together(self, hosts, *flags, **options):
        """Starts a cluster. Waits until all nodes see one another."""
        cluster = self.cluster(hosts, **options)
        cluster.start_all(*flags)
        cluster.wait_all_see_all(20)
        return cluster

    def hosts_anew(self, **options):
        """Replaces the network. So one test can have several networks, one after another."""
        if self.bridge:
            self.stage.end_processes()
            net.sh("ip", "link", "delete", self.bridge)
            Story.count += 1
        return self.hosts(**options)

    def eventually(self, what, condition, within=30):
        """Waits for a condition that does not appear in the logs."""
        deadline = time.monotonic() + within
        while not condition():
            self.assertLess(time.monotonic(), deadline, f"not within {within:.1f} s: {what}")
            time.sleep(0.02)

    def nobody_failed(self, cluster):
        self.assertEqual(cluster.false_failures(), [])

    def watch(self, cluster, seconds, wrong):
        """Reads the logs for this time. Fails if `wrong` accepts a line."""
        end = time.monotonic() + seconds
        while time.monotonic() < end:
            cluster.read()
            seen = [f"{node.name}: {line}" for node in cluster.all for line in node.lines if wrong(line)]
            self.assertEqual(seen, [])
            time.sleep(0.2)

    def provider_says(self, node: net.HostNode, name: str, holds: Callable[[dict], bool]) -> None:
        """Waits for a report of a provider. Other nodes can find this node before its own lookup ends."""
        try:
            net.wait_for(f"the expected report of {name}", lambda: holds(self.provider(node, name)), 60)
        except lab.FellShort as late:
            self.fail(f"{late}: {self.provider(node, name)}")

    def provider_fails(self, node: net.HostNode, name: str, text: str) -> None:
        self.provider_says(node, name, lambda line: text in (line["error"] or ""))

    def provider(self, node, name):
        """One of the providers that a node reports."""
        lines = node.get("/v1/discovery")["providers"]
        return next(line for line in lines if line["name"] == name)
