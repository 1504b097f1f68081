"""Stops: stops nodes in one way after another, and prints a table of what the other nodes saw.

    table = Table(show.say)
    table.play(site, Way("docker stop", stop))
    show.must(not table.wrong, table.summary())

A `Site` runs the nodes, for example as containers, pods or services of systemd. Each row
of the table is one tested combination of a way, a part and a load. README.md lists the
shows that print such a table.
"""

import contextlib
import json
import subprocess
import time
import typing

from tests.harness import lab
from tests.harness.containers import Load, in_container, together
from tests.harness.nodes import FellShort

PARTS = "leader", "follower", "worker"
# The part in a row if all nodes of the site stop at once.
ALL = "all"
RATE = 200
# The limits for one node: after a graceful stop, and after a stop that ends the node at once.
GONE_S, KILLED_S = 10, 2
# If no node has seen the end of a voter, the voter keeps its vote for a minute.
SETTLED_S_MAX = 90
VERDICTS = {"member_left": "left", "member_failed": "failed"}
COLUMNS = "     {:20}{:18}{:8}{:>5}{:>13}{:>10}{:>9}"


class Way(typing.NamedTuple):
    """A way to stop nodes. `stop` gets a list of nodes, and returns their exit codes when they
    have ended. `code` is the expected exit code. `seen` has the states that other nodes may show.
    `lingers` is true if a node continues to run after it has left. Then it answers `leaving`.
    """

    name: str
    stop: typing.Callable
    code: int = 0
    seen: tuple = ("left",)
    lingers: bool = False


class Site:
    """A cluster whose nodes are stopped, and started again.

    Each node runs in one of the `places`. The `outsiders` are other members, which never stop.
    A subclass sets `network`, `image`, `token` and `addresses` for the clients, and defines `start`.
    """

    voters = 3

    def __init__(self, places):
        self.places, self.running, self.outsiders = list(places), {}, []

    def start(self, place):
        """Starts the node of a place. Returns the node."""
        raise NotImplementedError

    def start_all(self, places):
        """Starts the nodes of these places. Returns the nodes in the same order."""
        return together(self.start, places)

    def clear(self, nodes):
        """Frees the places of nodes that have ended."""
        self.running = {place: node for place, node in self.running.items() if node not in nodes}

    def members(self):
        return [*self.running.values(), *self.outsiders]

    def fill(self):
        """Starts a node in each free place. Waits until the cluster is complete, and has a leader."""
        free = [place for place in self.places if place not in self.running]
        if free:
            self.running |= zip(free, self.start_all(free))
        self.wait("all nodes see all", self._all_see_all)
        parts = ["leader"] + ["voter"] * (self.voters - 1)
        self.wait("a manager leads, and the others vote", lambda: sorted(self.votes().values()) == parts, SETTLED_S_MAX)
        if len(free) > 1:
            # An outsider may still have the news of the leader from before the stop.
            self.wait("all nodes know the same leader", self._have_one_leader)

    def _all_see_all(self):
        members = self.members()
        return all(node.ready for node in members) and all(
            node.view.get(peer.id, (None,))[0] == "alive" for node in members for peer in members if peer is not node)

    def _have_one_leader(self):
        answers = together(lambda node: self.ask(node, "leader"), self.members())
        return all(one.get("state") == "led" and one["id"] == answers[0].get("id") for one in answers)

    def votes(self):
        """The parts of the live managers that lead or vote, by their ids."""
        listed = self.ask(self.members()[-1], "managers").get("managers", [])
        return {one["id"]: one["part"] for one in listed
                if one["state"] == "alive" and one["part"] in ("leader", "voter")}

    def node_of(self, part):
        """A running node that has this part."""
        votes, wanted = self.votes(), {"leader": "leader", "follower": "voter", "worker": None}[part]
        found = [node for node in self.running.values() if votes.get(node.id) == wanted]
        if not votes or not found:
            raise FellShort(f"no node is a {part}: {votes}")
        return found[0]

    def command(self, node):
        """The beginning of a command that runs `dui` beside this node."""
        return in_container(node.container, self.token)

    def ask(self, node, *command):
        """The answer of a node to a command. It is empty if the node does not answer."""
        done = subprocess.run([*self.command(node), *command, "--json"], capture_output=True, text=True)
        return json.loads(done.stdout) if done.stdout.startswith("{") else {}

    def wait(self, what, condition, timeout_s=30):
        """Reads the logs of all members until `condition()` is true. Returns its value."""
        deadline = time.monotonic() + timeout_s
        while time.monotonic() < deadline:
            for node in self.members():
                node.read()
            if value := condition():
                return value
            time.sleep(0.02)
        raise FellShort(f"not within {timeout_s} s: {what}")


class Table:
    """The results of stops. `wrong` has a text for each broken promise."""

    def __init__(self, say):
        self.say, self.rows, self.requests, self.wrong = say, 0, 0, []
        say(COLUMNS.format("way", "part", "load", "exit", "seen", "after ms", "gone ms"))

    def play(self, site, way):
        """Stops a node of each part, and then all nodes at once: first idle, and then under load."""
        for loaded in False, True:
            site.fill()
            with self.clients(site, way, loaded):
                for part in PARTS:
                    self.stop(site, way, part, loaded, [site.node_of(part)])
            self.stop_all(site, way, loaded)

    def stop_all(self, site, way, loaded):
        with self.clients(site, way, loaded, served=False):
            self.stop(site, way, ALL, loaded, list(site.running.values()))

    def stop(self, site, way, part, loaded, gone):
        """Stops these nodes, and prints a row. Unless the part is `ALL`, new nodes replace them."""
        others = [node for node in site.members() if node not in gone]
        asked = time.time()
        codes = set(way.stop(gone))
        ended = time.time() - asked
        site.wait(f"{way.name}, {part}: the others know it",
                  lambda: all(verdicts(other, node, asked) for other in others for node in gone))
        known = [verdicts(other, node, asked)[0][0] - asked for other in others for node in gone]
        for node in gone:
            # This process copies the log of the node. It ends when the node has ended.
            node.process.wait(10)
            node.read()
        site.clear(gone)
        if part != ALL:
            site.fill()
        # Read the verdicts again, because there may be new ones.
        seen = {verdict for other in others + gone for node in gone for _, verdict in verdicts(other, node, asked)}
        load = "loaded" if loaded else "idle"
        self.say(COLUMNS.format(way.name, part, load, "/".join(map(str, sorted(codes))), "/".join(sorted(seen)) or "-",
                                f"{lab.ms(max(known)):.0f}" if known else "-", f"{lab.ms(ended):.0f}"))
        self.rows += 1
        slow = part != ALL and max(ended, *known) > (KILLED_S if way.code else GONE_S)
        if codes != {way.code} or not seen <= set(way.seen) or slow:
            self.wrong.append(f"{way.name}, {part}, {load}")

    @contextlib.contextmanager
    def clients(self, site, way, loaded, served=True):
        """If `loaded` is true, clients send requests in this context. If a node serves all the time
        (`served`), no request may fail. Otherwise only connections may fail, unless the nodes linger.
        """
        if not loaded:
            yield
            return
        load = Load(site.network, RATE, site.addresses, site.token, site.image)
        try:
            yield
            done = load.end()
        finally:
            load.remove()
        self.requests += done["requests"]
        text = f"{done['failed']} of {done['requests']} requests failed, {done['refused']} by an answer of a node"
        self.say(f"     {'':20}{text}")
        forbidden = done["failed"] if served else 0 if way.lingers else done["refused"]
        if forbidden or done["requests"] == done["failed"]:
            self.wrong.append(f"{way.name}: {text}: {done['first']}")

    def summary(self):
        return f"{self.rows} stops and {self.requests} requests: {len(self.wrong)} wrong{lab.listed(self.wrong)}"


def verdicts(other, gone, since):
    """When `other` has learned that `gone` has left or failed, and which of the two."""
    return [(line["at"], VERDICTS[line["event"]]) for line in other.lines
            if line.get("event") in VERDICTS and line.get("id") == gone.id and line["at"] >= since]
