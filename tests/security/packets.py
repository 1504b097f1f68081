"""Packets: what a host without the key can do to a node, and to other hosts through this node."""

import os
import pathlib
import socket
import statistics
import time

from tests.harness import cases, lab, net, wire
from tests.harness.cases import case

PEER_PORT, DISCOVERY_PORT = 7781, 7791
LOWEST, HIGHEST = bytes(24), b"\xff" * 24


def socket_in(host, kind=socket.SOCK_DGRAM):
    """Opens a socket on another host."""
    with host.entered():
        return socket.socket(socket.AF_INET, kind)


def cpu_s(node):
    """The CPU time that a node has used until now."""
    tasks = pathlib.Path(f"/proc/{node.process.pid}/task").iterdir()
    return sum(int((task / "schedstat").read_text().split()[0]) for task in tasks) / 1e9


# --- 4 ---

@case("a flood of packets from made-up senders keeps nobody from API, streams and peers")
def flood(show):
    hosts = net.hosts(show, 4)
    # Without this route, the nodes could not answer the forged senders.
    for host in hosts[:3]:
        host.sh("ip", "route", "add", "10.77.1.0/24", "via", hosts[3].ip)
    cluster = net.HostCluster(show, hosts[:3], key=show.key_file())
    cluster.start_all()
    cluster.wait_all_see_all(20)
    target = cluster.live[0]
    per_second, seconds = 20_000, 10
    log = show.dir / "flooder.txt"
    before, began = cpu_s(target), time.time()
    flooder = show.spawn(hosts[3].inside(*lab.module("tests.security.flooder"), per_second, seconds,
                                         target.get("/v1/self")["key"], "10.77.1", hosts[0].ip, PEER_PORT),
                         str(log))
    asked, written = [], []
    while flooder.wait(0.1) is None:
        began_one = time.monotonic()
        alive = [one for one in target.get("/v1/members")["members"] if one["state"] == "alive"]
        asked.append(lab.ms(time.monotonic() - began_one))
        show.must(len(alive) == 3, f"{len(alive)} alive") if len(alive) != 3 else None
        began_one = time.monotonic()
        written.append((target.answer("PUT", f"/v1/shared/k{len(written)}?ack=all", b"v")[0],
                        lab.ms(time.monotonic() - began_one)))
    sent, cost = int(log.read_text().strip() or 0), cpu_s(target) - before
    show.say(f"{sent} packets in {seconds} s; {cost:.2f} s of CPU, all that the node did included: "
             f"{cost / sent * 1e6:.1f} µs a packet")
    show.say(f"members: median {statistics.median(asked):.1f}, worst {max(asked):.1f} ms of {len(asked)}")
    show.say(f"writes that all acknowledge: worst {max(ms for _, ms in written):.1f} ms of {len(written)}")
    show.must(sent > 20_000, f"it is a flood: {sent} packets")
    show.must(max(asked) <= 1_000, "members are told within 1 s")
    show.must(all(status in (200, 201) for status, _ in written), f"every write is acknowledged by all: {written[:3]}")
    cluster.read()
    failed = cluster.false_failures()
    show.must(not failed, "nobody is failed" + lab.listed(failed))
    refused = [line for line in target.events("refused") if line["at"] >= began]
    show.must(len(refused) <= 60, f"{len(refused)} refusals are logged")


@case("a beacon that somebody recorded is greeted once, however often it is sent")
def beacons(show):
    hosts = net.hosts(show, 4)
    cluster = net.HostCluster(show, hosts[:3], key=show.key_file())
    capture = net.Capture()
    cluster.start_all()
    cluster.wait_all_see_all(20)
    lab.pause(2)
    recorded = [body for source, port, body in datagrams(capture.stop()) if port == DISCOVERY_PORT]
    gone = cluster.live[2]
    cluster.gone(gone)
    gone.process.kill()
    lab.pause(1)
    show.say(f"{len(recorded)} beacons of the start were recorded")
    group = ("239.255.77.91", DISCOVERY_PORT)
    capture = net.Capture()
    with socket_in(hosts[3]) as liar:
        liar.setsockopt(socket.IPPROTO_IP, socket.IP_MULTICAST_IF, socket.inet_aton(hosts[3].ip))
        sent = 0
        while sent < 7_000:
            for body in recorded:
                liar.sendto(body, group)
                sent += 1
            time.sleep(0.002)
    lab.pause(1)
    frames = datagrams(capture.stop())
    # A node tries to reach a lost member about once a second. So ignore these packets.
    greeted = [body for source, port, body in frames if port == PEER_PORT and source != hosts[3].ip]
    show.say(f"{sent} beacons sent again; {len(greeted)} packets of nodes meanwhile, of all kinds")
    show.must(len(recorded) >= 3, "beacons were recorded")
    show.must(len(greeted) <= sent / 20, f"{len(greeted)} packets, at most one for 20 beacons")


def datagrams(frames):
    """The source address, the destination port and the body of each UDP packet."""
    found = []
    for frame in frames:
        if frame[12:14] == b"\x08\x00" and frame[23] == 17:
            at = 14 + (frame[14] & 15) * 4
            found.append((socket.inet_ntoa(frame[26:30]), int.from_bytes(frame[at + 2:at + 4], "big"), frame[at + 8:]))
    return found


# --- 5 ---

def questions(node_id):
    """Short unencrypted packets that request large answers. Each has two forged
    senders: a stranger and a member.
    """
    empty = wire.data(1, LOWEST) + wire.data(2, HIGHEST)
    other = empty + wire.data(3, wire.number(1, 1) + wire.fixed64(2, 1))
    asked = {
        "hello": wire.number(10, 1),
        "events": wire.data(17, empty),
        "members": wire.data(16, empty),
        "entries": wire.data(40, empty),
        "fingerprints": wire.data(17, other) + wire.data(40, other),
        "a span of entries": wire.data(44, empty),
        "a ping": wire.fixed32(5, 7) + wire.fixed32(3, 7),
        "a challenge": wire.fixed64(9, 7),
    }
    for sender in (os.urandom(16), node_id):
        for what, parts in asked.items():
            yield what, wire.packet("dui", sender, parts)


@case("in clear, no packet draws more than three times its bytes to where nobody has asked")
def amplifies(show):
    hosts = net.hosts(show, 4)
    cluster = net.HostCluster(show, hosts[:3])
    cluster.start_all()
    cluster.wait_all_see_all(20)
    target = cluster.live[0]
    for _ in range(300):
        target.post("/v1/events/news", b"x" * 900)
    for n in range(100):
        target.put(f"/v1/shared/key-{n}", b"x" * 900)
    lab.pause(1)
    worst = 0.0
    with socket_in(hosts[3]) as liar:
        liar.settimeout(0.4)
        for what, packet in questions(bytes.fromhex(cluster.live[1].id)):
            liar.sendto(packet, (hosts[0].ip, PEER_PORT))
            drawn = 0
            try:
                while True:
                    drawn += len(liar.recv(65_536))
            except TimeoutError:
                pass
            show.say(f"{what}: {len(packet)} bytes drew {drawn}")
            worst = max(worst, drawn / len(packet))
    show.must(worst <= 3, f"at most 3 bytes for each: {worst:.2f}")
    began = time.monotonic()
    cluster.hosts = hosts
    late = cluster.start(host=hosts[3])
    cluster.wait_all_see_all(10)
    show.say(f"one more joins within {lab.ms(time.monotonic() - began):.0f} ms, start included")
    net.wait_for("it has all events", lambda: len(late.get("/v1/events")["events"]) >= 300, 10)


# --- 8 ---

@case("a prober has few lines in the log, called what it is, and hides nobody else")
def prober(show):
    hosts = net.hosts(show, 4)
    cluster = net.HostCluster(show, hosts[:2], key=show.key_file())
    cluster.start_all()
    cluster.wait_all_see_all(20)
    target, began = cluster.live[0], time.time()
    for _ in range(300):
        with socket_in(hosts[2], socket.SOCK_STREAM) as probe:
            probe.settimeout(1)
            try:
                probe.connect((hosts[0].ip, PEER_PORT))
                probe.sendall(b"GET /healthz HTTP/1.1\r\nHost: node\r\n\r\n")
                probe.recv(100)
            except OSError:
                pass  # the node has closed the connection, as it should
        time.sleep(0.01)
    with socket_in(hosts[2]) as liar:
        for _ in range(5_000):
            liar.sendto(b"\x01" + os.urandom(60), (hosts[0].ip, PEER_PORT))
    stranger = net.HostCluster(show, [hosts[3]], key=show.key_file("other-key"), label="s")
    stranger.start("--join", f"{hosts[0].ip}:{PEER_PORT}")
    stranger.wait("the stranger is ready", lambda: stranger.live[0].ready, 10)
    theirs = stranger.live[0].get("/v1/self")["key"]

    def lines():
        cluster.read()
        return [line for line in target.events("refused") if line["at"] >= began]

    net.wait_for("the node with another key is named", lambda: [
        line for line in lines() if theirs in line["reason"] and hosts[3].ip in line["reason"]], 20)
    told = lines()
    for line in told[:4]:
        show.say(line["reason"])
    show.must(len(told) <= 20, f"{len(told)} lines for 300 probes and 5,000 packets")
    probes = [line for line in told if "HTTP" in line["reason"]]
    show.must(len(probes) == 1, f"one of them names the HTTP probe: {len(probes)}")
    again = net.wait_for("how often it came is said after a minute", lambda: [
        line for line in lines() if "HTTP" in line["reason"] and line.get("times")], 80)
    show.say(f"a minute later: times={again[0]['times']}")
    show.must(again[0]["times"] >= 100, "with how often it came")


if __name__ == "__main__":
    cases.run("packets", __doc__)
