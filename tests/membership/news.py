"""News: what nodes believe about their leader and about themselves, after one forged packet.

On loopback without a key, packets are not encrypted. So the attacker only needs a UDP
socket. `docs/internals/protocol.md` has the format: version 1, four zero bytes, and a message of
Protocol Buffers.
"""

import http.client
import json
import os
import socket
import time

from tests.harness import cases, lab, net, wire
from tests.harness.cases import case

NUMBER_MAX = 1 << 62


# --- the format of packets ---

def varint(number):
    """Encodes a number as LEB128."""
    out = bytearray()
    while number > 127:
        out.append(number & 127 | 128)
        number >>= 7
    return bytes(out + bytes([number]))


def number(tag, value):
    """Encodes a field with a number."""
    return varint(tag << 3) + varint(value)


def field(tag, value):
    """Encodes a field with bytes, a text or a message."""
    return varint(tag << 3 | 2) + varint(len(value)) + value


class Liar:
    """Sends forged packets. Their sender has an id that no member has.

    Before nodes act on these packets, the sender must prove that it receives their
    answers. It does that here.
    """

    def __init__(self, town):
        self.cluster = town.nodes[0].get("/v1/self")["cluster"].encode()
        self.id = os.urandom(16)
        self.counter = 0
        self.socket = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        self.socket.bind(("127.0.9.9", 0))
        self.echoes = {}

    def _send(self, node, body):
        host, port = node.peer.rsplit(":", 1)
        to = (host, int(port))
        if to not in self.echoes:
            self.echoes[to] = wire.cookie(self.socket, to, self.cluster.decode())
        packet = b"\1\0\0\0\0" + field(1, self.cluster) + field(2, self.id) + body
        self.socket.sendto(packet + self.echoes[to], to)

    def gossip(self, nodes, revision, cluster, leader, voters, term=9, elected_at=None, view=1):
        """Sends a rumor with leader news to each of these nodes."""
        self.counter += 1
        news = field(1, cluster) + number(2, revision) + field(3, leader) + number(4, term)
        news += number(5, revision if elected_at is None else elected_at) + number(6, view)
        news += b"".join(field(7, voter) for voter in sorted(voters))
        rumor = field(1, self.id) + field(2, self.id) + number(3, self.counter) + field(41, news)
        for node in nodes:
            self._send(node, field(12, rumor))

    def forget(self, node):
        """Tells a node that its id was forgotten."""
        self._send(node, field(25, bytes.fromhex(node.id)))


# --- the cluster ---

class Town:
    """Three managers that vote, and two workers."""

    def __init__(self, stage):
        self.stage = stage
        self.cluster = stage.cluster()
        roles = ["manager"] * 3 + ["worker"] * 2
        self.nodes = []
        for role in roles:
            node = self.cluster.start(role=role)
            self.cluster.wait(f"a {role} is ready", lambda node=node: node.ready, 20)
            self.nodes.append(node)
        self.cluster.wait_all_see_all(20)
        net.wait_for("three vote", lambda: len(self.voters()) == 3, 20)
        net.wait_for("all name one leader", self.one_leader, 20)

    def leader_of(self, node):
        return node.get("/v1/leader")

    def one_leader(self):
        """The leader, if all nodes report the same one."""
        told = [self.leader_of(node) for node in self.nodes]
        same = all(one == told[0] for one in told)
        return told[0] if same and told[0]["state"] == "led" else None

    def voters(self):
        managers = self.nodes[0].get("/v1/managers")["managers"]
        return [one["id"] for one in managers if one["part"] in ("leader", "voter")]

    def steady(self, seconds):
        """The leader, if all nodes report the same one during the whole time."""
        first, end = self.one_leader(), time.monotonic() + seconds
        while first and time.monotonic() < end:
            if self.one_leader() != first:
                return None
            time.sleep(0.1)
        return first

    def end_of(self, node, seconds):
        """Waits until the node has ended. Returns its exit code."""
        return node.process.wait(seconds)


def post(node, path):
    """Status and body of a response, also if it is an error."""
    connection = http.client.HTTPConnection(node.client, timeout=20)
    try:
        connection.request("POST", path)
        answer = connection.getresponse()
        return answer.status, json.loads(answer.read())
    finally:
        connection.close()


def short(told):
    """A short text about the leader that a node reports."""
    return f"{told['state']}, leader {told['name']}, revision {told['revision']}" if told else "not agreed"


# --- cases ---

@case("a rumor of a leader at revision 2^62, or of another cluster, is believed by nobody")
def far_news(stage):
    town = Town(stage)
    liar, before = Liar(town), town.one_leader()
    stage.say(f"before: {short(before)}")
    own, nobody = bytes.fromhex(before["cluster_id"]), os.urandom(16)
    # In each of these news, one field is out of range: the cluster, the
    # revision, the term or the view.
    near = before["revision"] + 5
    for what, lie in [
        ("revision 2^62", dict(cluster=own, revision=NUMBER_MAX)),
        ("revision + 2^40", dict(cluster=own, revision=near + (1 << 40))),
        ("another cluster at revision 2^62", dict(cluster=nobody, revision=NUMBER_MAX)),
        ("another cluster, a little further", dict(cluster=nobody, revision=near)),
        ("term 2^61", dict(cluster=own, revision=near, term=1 << 61)),
        ("view 2^61", dict(cluster=own, revision=NUMBER_MAX, view=1 << 61)),
    ]:
        liar.gossip(town.nodes, leader=nobody, voters=[nobody], **lie)
        time.sleep(0.5)
        told = [town.leader_of(node) for node in town.nodes]
        wrong = [short(one) for one in told if (one["state"], one["name"]) != ("led", before["name"])]
        stage.must(not wrong, f"after news of {what} all name {before['name']}: {wrong or 'yes'}")
    steady = town.steady(3)
    stage.must(steady is not None and steady["id"] == before["id"], f"and go on so: {short(steady)}")
    # After this kill, all nodes must learn of the next election.
    leader = next(node for node in town.nodes if node.id == before["id"])
    town.nodes.remove(leader)
    town.cluster.gone(leader)
    leader.process.kill()
    def another():
        told = town.one_leader()
        return told if told and told["id"] != before["id"] else None
    after = net.wait_for("another one leads", another, 10)
    stage.must(before["revision"] < after["revision"] <= NUMBER_MAX, f"the next one leads: {short(after)}")


@case("a rumor that is a little ahead is overruled by the leader at once")
def near_news(stage):
    town = Town(stage)
    liar, before = Liar(town), town.one_leader()
    own, nobody = bytes.fromhex(before["cluster_id"]), os.urandom(16)
    for ahead in (0, 1, 1_000):
        lie = town.one_leader()["revision"] + 50 + ahead
        liar.gossip(town.nodes, cluster=own, revision=lie, leader=nobody, voters=[nobody])
        def overruled():
            told = town.one_leader()
            return told if told and told["id"] == before["id"] and told["revision"] > lie else None
        began = time.monotonic()
        after = net.wait_for(f"the leader is above {lie}", overruled, 5)
        took = lab.ms(time.monotonic() - began)
        stage.must(took < 3_000, f"news at {lie} are overruled in {took:.0f} ms: {short(after)}")


@case("what `recover --quorum --force` ends in is understood by every node, whatever was gossiped")
def recovered(stage):
    town = Town(stage)
    liar, before = Liar(town), town.one_leader()
    own, nobody = bytes.fromhex(before["cluster_id"]), os.urandom(16)
    for cluster in (own, nobody):
        liar.gossip(town.nodes, cluster=cluster, revision=NUMBER_MAX, leader=nobody, voters=[nobody])
    time.sleep(0.5)
    leader = next((node for node in town.nodes if node.id == before["id"]), town.nodes[0])
    status, answer = post(leader, "/v1/recover?quorum=true&force=true")
    stage.say(f"recover --quorum --force: {status} {answer}")
    stage.must(status == 200, "it is done")
    # The workers stay with the other two voters for as long as those run.
    for node in town.nodes[:3]:
        if node is not leader:
            node.process.kill()
    def follow():
        told = [town.leader_of(node) for node in town.nodes[3:]]
        new = [one for one in told if one["state"] == "led" and one["id"] == leader.id]
        return new[0] if len(new) == len(told) and new[0]["revision"] > before["revision"] else None
    after = net.wait_for("the workers follow the recovered cluster", follow, 10)
    stage.must(after["cluster_id"] != before["cluster_id"], f"it is another cluster: {short(after)}")
    stage.must(before["revision"] + (1 << 16) < after["revision"] < 1 << 53, f"token {after['revision']}")


@case("a packet that says that a node is forgotten ends nobody, and `dui forget` still does")
def forgotten(stage):
    town = Town(stage)
    liar, victim = Liar(town), town.nodes[4]
    for _ in range(20):
        liar.forget(victim)
        time.sleep(0.1)
    code = town.end_of(victim, 4)
    stage.must(code is None, f"told so 20 times by a liar, the node runs: exit code {code}")
    status, _ = post(town.nodes[0], f"/v1/members/{victim.id}/forget?force=true")
    began = time.monotonic()
    code = town.end_of(victim, 10)
    took = lab.ms(time.monotonic() - began)
    stage.must((status, code) == (200, 78), f"forgotten by an operator ({status}) it ends with {code}, {took:.0f} ms later")


@case("of two nodes the one that is forgotten ends as well, on the word of the only other")
def forgotten_by_one(stage):
    cluster = stage.cluster()
    ann, bo = cluster.start(role="manager"), cluster.start()
    cluster.wait("both are ready", lambda: ann.ready and bo.ready, 20)
    cluster.wait_all_see_all(20)
    status, _ = post(ann, f"/v1/members/{bo.id}/forget?force=true")
    code = bo.process.wait(10)
    stage.must((status, code) == (200, 78), f"forgotten by the only other ({status}) it ends with {code}")


if __name__ == "__main__":
    cases.run("news", __doc__)
