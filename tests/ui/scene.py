"""Scene: a small cluster with something in each view. As a program, it takes the screenshot of the README.

    python3 -m tests.ui.scene
"""

import json
import shutil
import ssl
import time
import urllib.parse

from tests.harness import browser, lab, net, nodes, story

PATIENCE = 60
SETTINGS = {"currency": "EUR", "limits": {"cart_items": 50, "orders_per_minute": 600}, "regions": ["paris", "oslo"]}


class Scene:
    """Managers and workers with data directories, each on a loopback address of its own."""

    def __init__(self, stage, managers=3, workers=0, flags=(), headers=None):
        self.cluster = nodes.Cluster(stage, key=stage.key_file(), data=True, own_addresses=False)
        self.flags, self.headers, self.expected = flags, headers or {}, managers
        self.managers = [self.start(f"manager-{n + 1}", "manager", n + 1) for n in range(managers)]
        self.workers = [self.start(f"worker-{n + 1}", "worker", n + 101) for n in range(workers)]
        self.cluster.wait_all_see_all(PATIENCE)
        self.first = self.managers[0]
        self.leader()
        net.wait_for("all managers vote", lambda: managers == sum(
            it["part"] in ("leader", "voter") for it in self.first.get("/v1/managers")["managers"]), PATIENCE)

    def start(self, name, role, number):
        expect = ("--expect", self.expected) if role == "manager" else ()
        node = self.cluster.start("--name", name, "--role", role, "--bind", f"127.0.1.{number}", "--join", "127.0.1.1",
                                  "--tag", f"zone={'abc'[number % 3]}", *expect, *self.flags, slot=number)
        node.headers, node.started_as = self.headers, (name, role, number)
        self.cluster.wait(f"{name} is ready", lambda: node.ready, PATIENCE)
        return node

    def kill(self, node):
        self.cluster.gone(node)
        node.process.kill()

    def leader(self, other_than=None):
        def known():
            line = self.cluster.leader()
            return line and next((it for it in self.cluster.live if it.id == line["id"] and it is not other_than), None)
        return self.cluster.wait("all know the leader", known, PATIENCE)

    def put(self, kind, key, value, **query):
        path = f"/v1/{kind}?{urllib.parse.urlencode({'key': key, **query})}"
        return self.first.put(path, value if isinstance(value, bytes) else value.encode())

    def entry(self, kind, key):
        """The entry as JSON, or None."""
        status, text = self.first.answer("GET", f"/v1/{kind}?{urllib.parse.urlencode({'key': key})}")
        assert status in (200, 404), text
        return json.loads(text) if status == 200 else None

    def lease(self):
        return self.first.post("/v1/leases?ttl=1h")["id"]

    def register(self, node, name, port, status="passing", **more):
        instance = {"name": name, "port": port, "checks": [{"ttl": "1h", "status": status}], **more}
        return node.post("/v1/services", json.dumps(instance).encode())

    def fill(self):
        self.put("consistent", "shop/settings", json.dumps(SETTINGS | {"currency": "USD", "regions": ["paris"]}))
        self.put("consistent", "shop/settings", json.dumps(SETTINGS))
        self.put("consistent", "shop/logo", bytes(range(256)))
        for key in "shop/flags/checkout", "shop/flags/search", "mail/relay", "motd":
            self.put("consistent", key, "on")
        self.put("shared", "routes/api", "10.0.0.7:8080")
        self.first.post(f"/v1/locks/nightly/acquire?lease={self.lease()}", b"backup on worker-1")
        # A key below the name is a place in the queue.
        waiter = self.lease()
        self.put("consistent", f"nightly/{waiter.lstrip('0')}", "report on worker-2", lease=waiter)
        self.first.post(f"/v1/elections/scheduler/campaign?lease={self.lease()}", b"10.0.0.5:9000")
        self.first.post("/v1/events/deploy", b"shop v42")
        for node in self.cluster.live:
            self.register(node, "web", 8080, tags=["http", "v42"], meta={"commit": "9f2c41a"})
        self.register(self.first, "db", 5432, tags=["primary"])
        self.register(self.cluster.live[-1], "db", 5433, "critical", tags=["replica"])


class Enrolled:
    """A cluster of `dui init`. `token` is that of its manager's own commands."""

    def __init__(self, stage):
        self.stage = stage
        self.first = self.start("manager", 1, "init", "--cluster", "shop")
        token_file = stage.dir / "manager/local.token"
        self.token, self.first.headers = token_file.read_text().strip(), lab.bearer(token_file)
        net.wait_for("both first invitations exist", lambda: len(self.invitations()) == 2, PATIENCE)

    def start(self, name, number, *words):
        directory = self.stage.dir / name
        node = nodes.Node(self.stage, [self.stage.binary, *words, "--name", name, "--bind", f"127.0.1.{number}",
                                       "--data-dir", directory, "--log-format", "json"],
                          f"{directory}-{len(self.stage.processes)}.log")

        def ready():
            node.read()
            return node.ready
        net.wait_for(f"{name} is ready", ready, PATIENCE)
        node.tls = ssl.create_default_context(cafile=directory / "ca.pem")
        return node

    def invitations(self):
        return self.first.get("/v1/invitations")["invitations"]

    def create(self, kind, **fields):
        """Returns the secret of a new token or invitation."""
        return self.first.post(f"/v1/{kind}", json.dumps(fields).encode())["token"]


def main():
    from playwright.sync_api import expect

    stage = lab.Stage("scene", story.binary())
    lab.enter_namespace()
    try:
        scene = Scene(stage, workers=6)
        scene.fill()
        with browser.chromium() as chromium:
            page = browser.Tab(chromium, viewport={"width": 1360, "height": 900}).open(scene.first)
            began = time.monotonic()
            while (seconds := time.monotonic() - began) < 40:
                scene.put("consistent", "motd", "on")
                page.wait_for_timeout(10 + 5 * abs(seconds % 14 - 7))
            scene.kill(scene.workers[3])
            expect(page.locator(".timeline")).to_contain_text("worker-4 failed")
            page.screenshot(path=lab.REPO / "docs/images/dashboard.png", animations="disabled")
    finally:
        stage.end_processes()
        shutil.rmtree(stage.dir)


if __name__ == "__main__":
    main()
