"""How soon the last node learns of a crash, a leave, a silent host, an event or a write, beside Serf.

A new worker replaces each one that ends. A silent host is a stopped process whose address
a firewall drops, so the others get no FIN, RST or ICMP message. The data directories are in
memory, and the watches on loopback have no TLS.
"""

import random
import selectors
import signal
import socket
import time

from bench import serf
from bench.fleet import Fleet
from tests.harness import lab, net, nodes, peers, verdict

NODES, SMALLER = verdict.scaled(100, least=8), (verdict.scaled(10, least=4), verdict.scaled(30, least=6))
# There are fewer samples where each takes seconds.
SAMPLES, SLOW_SAMPLES = verdict.scaled(9), verdict.scaled(3)
CRASH, LEAVE, SILENCE = "a node crashes (`kill -9`)", "a node leaves", "a host goes silent"
EVENT, WRITE = "an event is published", "a shared entry is written"
MEDIAN_MS_MAX = {CRASH: 300, LEAVE: 50, EVENT: 50, WRITE: 50}
WORST_MS_MAX = {CRASH: 2_000}
REST_S = 0.7


def main(show: verdict.Show) -> None:
    peers.installed("serf")
    lab.need("nft", "apt-get install nftables")
    random.seed(1)
    ours = {size: with_dui(show, size) for size in (NODES, *SMALLER)}
    theirs = with_serf(show)
    for size, changes in ours.items():
        for change, samples in changes.items():
            other = theirs.get(change, []) if size == NODES else []
            show.judge(f"{size} nodes: {change}", samples, "ms", MEDIAN_MS_MAX.get(change), WORST_MS_MAX.get(change),
                       peer="Serf" if other else "", theirs=other)


def with_dui(show: verdict.Show, size: int) -> dict[str, list[float]]:
    cluster, killed = Fleet(show, size), set()
    lab.pause(3)

    def end(change: str) -> float:
        node = random.choice(cluster.workers)
        cluster.gone(node)
        before = cause(change, node.process, node.peer.rpartition(":")[0], signal.SIGTERM)
        event = "member_left" if change == LEAVE else "member_failed"
        last = cluster.wait(f"all log {event}", lambda: cluster.last(event, cluster.live, before, id=node.id), 30)
        if change != LEAVE:
            killed.add(node.id)
        elif node.process.wait(10) != 0:
            raise lab.FellShort(f"{node.name} left with the exit code {node.process.exit}")
        clear(change, node.process)
        cluster.add()
        cluster.wait_all_see_all(30)
        lab.pause(REST_S)
        return lab.ms(last - before)

    samples = {CRASH: [end(CRASH) for _ in range(SAMPLES)]}
    if size == NODES:
        samples[SILENCE] = [end(SILENCE) for _ in range(SLOW_SAMPLES)]
        samples[LEAVE] = [end(LEAVE) for _ in range(SAMPLES)]
        samples[EVENT] = events(show, cluster)
        samples[WRITE] = writes(cluster)
    failed = cluster.false_failures(killed)
    show.must(not failed, f"{size} nodes: no other node is shown `failed`" + lab.listed(failed))
    cluster.confirm(show)
    cluster.end()
    return samples


def with_serf(show: verdict.Show) -> dict[str, list[float]]:
    agents = serf.Agents(show, NODES)
    # The news of all the joins would delay the first sample.
    lab.pause(verdict.scaled(10))

    def sample(change: str, turn: int) -> float:
        # New agents join through the first one.
        number = random.choice(list(agents.live)[1:])
        if change == EVENT:
            before = time.time()
            agents.publish(number, f"deploy-{turn:03}")
            last = agents.all_log(f"user-event: deploy-{turn:03}")
        else:
            process = agents.live.pop(number)
            before = cause(change, process, agents.crowd.address(number), signal.SIGINT)
            last = agents.all_log(f"EventMember{'Leave' if change == LEAVE else 'Failed'}: n{number} ")
            clear(change, process)
            agents.grow(NODES)
        lab.pause(REST_S)
        return lab.ms(last - before)

    counts = {EVENT: SAMPLES, LEAVE: SLOW_SAMPLES, CRASH: SLOW_SAMPLES, SILENCE: SLOW_SAMPLES}
    return {change: [sample(change, turn) for turn in range(count)] for change, count in counts.items()}


def cause(change: str, process: nodes.Process, address: str, leave: signal.Signals) -> float:
    """Takes a node out of its cluster. Returns the time just before."""
    before = time.time()
    process.signal({CRASH: signal.SIGKILL, SILENCE: signal.SIGSTOP, LEAVE: leave}[change])
    if change == SILENCE:
        rule = f"type filter hook input priority 0; ip daddr {address} drop;"
        net.sh("nft", "-f", "-", stdin=f"table ip silence {{\nchain input {{ {rule} }}\n}}\n")
    return before


def clear(change: str, process: nodes.Process) -> None:
    process.kill()
    if change == SILENCE:
        net.sh("nft", "delete", "table", "ip", "silence")


def events(show: verdict.Show, cluster: nodes.Cluster) -> list[float]:
    def publish(name: str) -> float:
        origin = random.choice(cluster.live)
        others = [node for node in cluster.live if node is not origin]
        before = time.time()
        origin.post(f"/v1/events/{name}", b"build 42")
        last = cluster.wait(f"all have {name}", lambda: cluster.last("user_event", others, before, name=name), 30)
        lab.pause(REST_S)
        return lab.ms(last - before)

    samples = [publish(f"deploy-{number}") for number in range(SAMPLES)]
    cluster.read()
    copies = [node.name for node in cluster.live if len(node.events("user_event")) > SAMPLES]
    show.must(not copies, "no node shows an event twice" + lab.listed(copies))
    return samples


def writes(cluster: nodes.Cluster) -> list[float]:
    """A node does not log writes, so this watches every node."""
    watches, samples = selectors.DefaultSelector(), []
    sockets = {node: watch(node) for node in cluster.live}
    for node, stream in sockets.items():
        watches.register(stream, selectors.EVENT_READ, node)
    for number in range(SAMPLES):
        lab.pause(REST_S)
        key, missing = f"sample/{number:03}", set(cluster.live)
        origin = random.choice(cluster.live)
        connection = nodes.connection_to(origin.client, 10, origin.tls)
        connection.connect()
        before = time.monotonic()
        connection.request("PUT", f"/v1/shared/{key}", b"y" * 64, origin.headers)
        while missing:
            if time.monotonic() - before > 30:
                raise lab.FellShort(f"{len(missing)} nodes lack {key} after 30 s")
            for ready, _ in watches.select(1):
                if key.encode() in sockets[ready.data].recv(1 << 16):
                    missing.discard(ready.data)
        samples.append(lab.ms(time.monotonic() - before))
        if (status := connection.getresponse().status) != 201:
            raise lab.FellShort(f"the put of {key} got the status {status}")
        connection.close()
    return samples


def watch(node: nodes.Node) -> socket.socket:
    host, _, port = node.client.rpartition(":")
    stream = socket.create_connection((host, int(port)), timeout=10)
    stream.sendall(f"GET /v1/watch?shared=sample/ HTTP/1.1\r\nHost: {node.client}\r\n"
                   f"Authorization: {node.headers['Authorization']}\r\n\r\n".encode())
    if not any(b"event: complete" in line for line in stream.makefile("rb")):
        raise lab.FellShort(f"{node.name} has ended a watch")
    return stream


if __name__ == "__main__":
    verdict.run("members", main, limits=[
        *(f"{change}: median <= {most} ms" for change, most in MEDIAN_MS_MAX.items()),
        f"slowest crash <= {WORST_MS_MAX[CRASH]} ms; exit code 0 after a leave; no live node is shown `failed`",
    ])
