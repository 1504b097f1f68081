"""Fleet: managers and workers with data directories, as an operator handles them.

Each node has its own host. The methods take the host, because it stays the same when its node restarts.
"""

import contextlib
import http.client
import os
import random
import signal
import subprocess

from tests.harness import faults, lab, net, nodes

HEALTH = "127.0.0.1:8888"
# The deadline for anything that must happen by itself. It suits a debug build on a busy machine.
DEADLINE_S = 90


def binary():
    """The binary to test: `DUI_BIN`, or the debug build."""
    return os.path.abspath(lab.binary()) if os.environ.get("DUI_BIN") else built("dui")


def built(name):
    """A program of the debug build."""
    path = lab.target().resolve() / "debug" / name
    lab.need(str(path), f"cargo build --workspace --bin {name}")
    return str(path)


def require(holds, otherwise):
    """Ends the test with this text, unless the condition holds."""
    if not holds:
        raise lab.FellShort(otherwise)


def eventually(what, attempt, within_s=DEADLINE_S):
    """Repeats an attempt until it returns a true value without an error. Returns the value."""
    errors = [""]

    def tried():
        try:
            return attempt() or lab.pause(0.05)
        except (lab.FellShort, http.client.HTTPException) as error:
            errors.append(f"; last error: {error}")
            return lab.pause(0.1)

    try:
        return net.wait_for(what, tried, within_s)
    except lab.FellShort as late:
        raise lab.FellShort(f"{late}{errors[-1]}") from None


def name(host):
    """The name of the node on this host."""
    return f"h{host.number:02}"


class Fleet(faults.Managers):
    """The first `count` hosts have managers, and the others have workers."""

    def __init__(self, stage, hosts, count=3, seed=0, **options):
        super().__init__(stage, hosts, random.Random(seed), count, **options)
        self.voters = hosts[:count]
        self.binaries = dict.fromkeys(hosts, stage.binary)

    def managers(self):
        """The first managers, and those that have replaced a voter."""
        return [node for node in self.cluster.live if node.slot <= self.count or node.host in self.voters]

    def node(self, host):
        """The latest process of this host."""
        return next(node for node in reversed(self.cluster.all) if node.host is host)

    def directory(self, host):
        return faults.disk(self.show, host)

    def events(self, host, event):
        """The lines with this event that the latest process of this host has logged."""
        self.node(host).read()
        return self.node(host).events(event)

    def readiness(self, host):
        """The status and the text of `/readyz`."""
        try:
            with host.entered():
                return nodes.ask(HEALTH, "GET", "/readyz")
        except OSError as error:
            return None, str(error)

    def leader(self):
        """The host of the manager that reports itself as the leader."""

        def leading():
            for node in self.managers():
                said = node.get("/v1/leader")
                if (said["state"], said["id"]) == ("led", node.id):
                    return node.host
            return None

        return eventually("a manager leads", leading)

    def followers(self):
        leader = self.leader()
        return [host for host in self.voters if host is not leader]

    def dui(self, host, *arguments):
        """Runs a command of dui on a host. It gets a token only where the host's own one is not enough."""
        argv = [self.binaries[host], *arguments]
        needs_token = self.role(host) == "worker" or "--addr" in arguments
        command = host.inside(*(host.access.command(*argv) if needs_token else argv))
        try:
            return subprocess.run(command, capture_output=True, text=True, timeout=DEADLINE_S, check=False)
        except subprocess.TimeoutExpired as late:
            raise lab.FellShort(str(late)) from None

    def succeed(self, host, *arguments):
        """Runs a command of dui that must succeed."""
        done = self.dui(host, *arguments)
        require(done.returncode == 0, f"dui {arguments[0]} at {name(host)}: {done.stderr.strip()}")

    def begin(self):
        """Starts all nodes, and waits until the cluster is whole."""
        for host in self.hosts:
            self.start(host)
        self.wait_whole()

    def launch(self, host, program=None):
        """Starts a node. Waits until it listens or has ended. The host keeps `program` for later starts."""
        self.show.binary = self.binaries[host] = program or self.binaries[host]
        node = super().start(host)
        eventually(f"{name(host)} listens", lambda: faults.is_ready(node) or node.process.wait(0) is not None)
        return node

    def start(self, host, program=None):
        """Starts a node, and waits until it listens."""
        node = self.launch(host, program)
        require(node.ready, f"{name(host)} does not start: {nodes.tail(node.log)}")
        return node

    def stop(self, host):
        """Stops a node cleanly."""
        node = self.node(host)
        self.cluster.gone(node)
        node.process.signal(signal.SIGTERM)
        code = node.process.wait(faults.END_S)
        require(code == 0, f"{name(host)} has the exit code {code} after SIGTERM: {node.log}")

    def crash(self, host):
        """Ends a node with `kill -9`."""
        self.kill(self.node(host))

    def restart(self, host, program=None):
        """One step of a rolling restart. It trusts only `/readyz`."""
        self.stop(host)
        self.start(host, program)
        self.wait_ready(host)

    def lead(self, host):
        """Makes a manager the leader."""

        def leads():
            if self.leader() is not host:
                self.node(host).post(f"/v1/leader?to={name(host)}")
            return self.leader() is host

        eventually(f"{name(host)} leads", leads)

    def offer_lead(self, host):
        """Asks once that a manager leads. The cluster can refuse."""
        with contextlib.suppress(lab.FellShort):
            self.node(self.leader()).post(f"/v1/leader?to={name(host)}")

    def put(self, host, key, value, within_s=DEADLINE_S):
        """Repeats a consistent write until it is acknowledged. Returns its revision."""
        path = f"/v1/consistent/{key}"
        return eventually(f"{key} is written", lambda: self.node(host).put(path, value), within_s)["revision"]

    def get(self, host, path):
        """Repeats a read until it succeeds."""
        return eventually(f"{name(host)} answers", lambda: self.node(host).get(path))

    def entries(self, host, kind, prefix=""):
        """All shared or consistent entries with this prefix, by key."""
        found, cursor = {}, ""
        while cursor is not None:
            page = self.get(host, f"/v1/{kind}?prefix={prefix}&limit=1000" + (cursor and f"&cursor={cursor}"))
            found.update((entry["key"], entry) for entry in page["entries"])
            cursor = page["cursor"]
        return found

    def wait_event(self, host, event, within_s=DEADLINE_S):
        return eventually(f"{self.node(host).log} has {event}", lambda: self.events(host, event), within_s)[-1]

    def wait_ready(self, host):
        def is_ready():
            status, text = self.readiness(host)
            require(status == 200, f"{status} {text}")
            return True

        eventually(f"{name(host)} is ready ({self.node(host).log})", is_ready)

    def wait_whole(self):
        """Waits until all nodes are ready, and all managers vote and have the present records of the leader."""
        for node in self.cluster.live:
            require(node.process.wait(0) is None, f"{node.name} has ended by itself: {node.log}")
            self.wait_ready(node.host)
        last = max(row["matched"] or 0 for row in self.get(self.leader(), "/v1/managers")["managers"])

        def all_vote():
            said = self.node(self.leader()).get("/v1/managers")
            voting = [row for row in said["managers"] if row["part"] in ("leader", "voter")]
            current = {row["id"] for row in voting if (row["matched"] or 0) >= last}
            require(current == {self.node(host).id for host in self.voters} and not said["changing"], str(said))
            return True

        eventually(f"all managers vote and have record {last}", all_vote)
