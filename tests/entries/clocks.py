"""Clocks: a wrong clock must not cause damage. The nodes are on loopback, without encryption."""

import json
import os
import time

from tests.harness import cases, lab, wire
from tests.harness.cases import case

DAY_MS = 86_400_000


def ask(node, method, path, body=None):
    """Status and JSON of a response, also if it is an error."""
    status, text = node.answer(method, path, body)
    return status, json.loads(text) if text else None


def code(answer):
    status, body = answer
    return f"{status} {(body or {}).get('code', '')}".strip()


def three(case, **options):
    cluster = case.cluster(**options)
    nodes = [cluster.start() for _ in range(3)]
    cluster.wait_all_see_all(20)
    return cluster, nodes


def address(node):
    host, port = node.peer.rsplit(":", 1)
    return host, int(port)


def keep(case, nodes):
    """Writes an entry with a ttl of one day. All nodes must acknowledge it."""
    status, body = ask(nodes[0], "PUT", "/v1/shared/kept?ttl=24h&ack=all", b"v")
    case.must(status in (200, 201) and body["acked"] == len(nodes), f"kept is acknowledged by all: {status}")


def still_kept(case, nodes, when):
    for node in nodes:
        status, _ = ask(node, "GET", "/v1/shared/kept")
        case.must(status == 200, f"{when}, {node.name} has the entry with a day to live: {status}")


def until(condition, timeout_s):
    deadline = time.monotonic() + timeout_s
    while not condition() and time.monotonic() < deadline:
        time.sleep(0.05)
    return condition()


@case("four packets of strangers, whose clocks show 1970, stop no write")
def strangers_behind(case):
    _, nodes = three(case)
    for node in nodes:
        forged = [wire.packet("dui", os.urandom(16), wire.clock(1)) for _ in range(4)]
        acks = [wire.packet("dui", os.urandom(16), wire.fixed32(6, 8), wire.clock(1)) for _ in range(4)]
        wire.send(address(node), *forged, *acks)
    lab.pause(0.3)
    answers = [ask(node, "PUT", f"/v1/shared/{node.name}", b"v") for node in nodes]
    said = ", ".join(map(code, answers))
    case.say(f"after 4 packets and 4 acks of ids that are no members, writes on three nodes: {said}")
    case.must(all(status == 201 for status, _ in answers), f"every node writes: {said}")


@case("six clocks of strangers and one entry from ten days ahead destroy nothing")
def strangers_ahead(case):
    _, nodes = three(case)
    keep(case, nodes)
    ahead = wire.now_ms() + 10 * DAY_MS
    for node in nodes:
        forged = [wire.packet("dui", os.urandom(16), wire.clock(ahead)) for _ in range(6)]
        origin = os.urandom(16)
        stamped = wire.rumor(origin, 1, wire.entry(origin, ahead, f"forged-{node.name}", b"x"))
        wire.send(address(node), *forged, wire.packet("dui", origin, stamped))
    lab.pause(2)
    still_kept(case, nodes, "after 6 clocks of strangers and an entry of theirs")
    held = [ask(node, "GET", f"/v1/shared/forged-{node.name}")[0] for node in nodes]
    case.say(f"the entry from ten days ahead, asked for: {held}")
    case.must(held == [404] * 3, f"nobody takes it in: {held}")


@case("not even a majority of live members with wrong clocks makes a ttl run out")
def members_ahead(case):
    cluster = case.cluster()
    node = cluster.start()
    cluster.wait("the node is ready", lambda: node.ready, 10)
    keep(case, [node])
    sybils = [wire.Sybil(f"127.0.9.{n}", 10 * DAY_MS) for n in range(1, 4)]
    for sybil in sybils:
        sybil.join(address(node))
    alive = lambda: len(ask(node, "GET", "/v1/members?state=alive")[1]["members"])
    case.must(until(lambda: alive() == 4, 10), f"three members whose clocks are wrong: {alive() - 1}")
    deadline = time.monotonic() + 25
    taken = 0
    while not taken and time.monotonic() < deadline:
        time.sleep(0.5)
        ahead = wire.now_ms() + 10 * DAY_MS
        entry = wire.entry(sybils[0].id, ahead, "ahead", b"x")
        sybils[0].say(address(node), wire.rumor(sybils[0].id, ahead, entry))
        time.sleep(0.2)
        taken = ask(node, "GET", "/v1/shared/ahead")[0] == 200
    case.say(f"their entry from ten days ahead is {'taken in' if taken else 'refused'}")
    lab.pause(1)
    still_kept(case, [node], "after that")
    for sybil in sybils:
        sybil.end()


@case("--clock-ahead-max 0s is refused with a message")
def no_bound(case):
    log = case.dir / "refused.log"
    process = case.spawn([case.binary, "run", "--clock-ahead-max", "0s"], str(log))
    exit_code = process.wait(5)
    text = log.read_text().strip()
    case.say(f"exit {exit_code}: {text.splitlines()[0] if text else 'nothing said'}")
    case.must(exit_code in (2, 78) and "clock-ahead-max" in text, f"refused: exit {exit_code}")


@case("a node whose clock is ahead of its peers' publishes nothing: 503 clock_ahead")
def published_ahead(case):
    cluster = case.cluster()
    node = cluster.start()
    cluster.wait("the node is ready", lambda: node.ready, 10)
    sybils = [wire.Sybil(f"127.0.9.{n}", -3_600_000) for n in range(1, 3)]
    for sybil in sybils:
        sybil.join(address(node))
    put = lambda: code(ask(node, "PUT", "/v1/shared/probe", b"v"))
    case.must(until(lambda: put() == "503 clock_ahead", 25), f"its entries are refused: {put()}")
    event = code(ask(node, "POST", "/v1/events/deploy", b"v2"))
    case.say(f"two members are an hour behind; PUT: {put()}, event: {event}")
    case.must(event == "503 clock_ahead", f"its events, too: {event}")
    for sybil in sybils:
        sybil.end()


@case("an event from the future is not taken in, and its node is named once")
def event_ahead(case):
    _, nodes = three(case)
    origin = os.urandom(16)
    ahead = wire.now_ms() + 3_600_000
    for n in range(3):
        stamped = wire.rumor(origin, 1 + n, wire.event(origin, ahead + n, "deploy"))
        wire.send(address(nodes[0]), wire.packet("dui", origin, stamped))
    lab.pause(0.5)
    nodes[0].read()
    named = [line for line in nodes[0].events("refused") if origin.hex() in line["reason"]]
    kept = len(ask(nodes[0], "GET", "/v1/events")[1]["events"])
    case.say(f"three events from an hour ahead: {kept} taken in, {len(named)} lines name their node")
    case.must(kept == 0 and len(named) == 1, f"named once, not taken in: {len(named)}, {kept}")


@case("a node that starts again tells the events of before as replayed, in log and list")
def replayed(case):
    cluster, nodes = three(case, data=True)
    for name in ("one", "two"):
        ask(nodes[0], "POST", f"/v1/events/{name}", b"v")
    said = lambda node: [line["name"] for line in node.events("user_event")]
    cluster.wait("all were told", lambda: all(len(said(node)) == 2 for node in nodes), 5)
    last = nodes[2]
    last.process.kill()
    cluster.gone(last)
    ask(nodes[0], "POST", "/v1/events/meanwhile", b"v")
    again = cluster.start(slot=last.slot, bind=last.bind)
    cluster.wait("it is told again", lambda: len(said(again)) >= 3, 15)
    ask(nodes[0], "POST", "/v1/events/after", b"v")
    cluster.wait("it is told of news", lambda: "after" in said(again), 5)
    told = {line["name"]: line.get("replayed") for line in again.events("user_event")}
    listed = {event["name"]: event.get("replayed") for event in ask(again, "GET", "/v1/events")[1]["events"]}
    case.say(f"its log: {told}; its list: {listed}")
    is_ = {"one": True, "two": True, "meanwhile": True, "after": False}
    case.must(told == is_, f"the log marks what is replayed: {told}")
    case.must(listed == is_, f"the list, too: {listed}")
    others = [line.get("replayed") for node in nodes[:2] for line in node.events("user_event")]
    case.must(others == [False] * 8, f"the other nodes mark no event as replayed: {others}")


if __name__ == "__main__":
    cases.run("clocks", __doc__)
