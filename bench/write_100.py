"""A write of a shared entry in a cluster of 100 nodes: the time until the last node has it.

The show watches every other node (`/v1/watch?shared=`). The time begins just before the
request. For comparison, an event of Serf takes 474 ms, and a key of chitchat takes 644
ms.
"""

import http.client
import random
import selectors
import socket
import time

from tests.harness import lab, verdict

NODES = 100
SAMPLES = 15
LIMIT_MS = 50


def main(show):
    chance = random.Random(9)
    cluster = show.grown(NODES)
    watches = selectors.DefaultSelector()
    for node in cluster.live:
        watches.register(watch(node), selectors.EVENT_READ, node)
    lab.pause(3)
    samples = []
    for number in range(1, SAMPLES + 1):
        origin = chance.choice(cluster.live)
        key = f"sample/{number:03}/"
        missing = {node.name for node in cluster.live if node is not origin}
        drain(watches)
        connection = http.client.HTTPConnection(origin.client, timeout=10)
        connection.connect()
        before = time.monotonic()
        connection.request("PUT", f"/v1/shared/{key}x", b"y" * 64)
        last = before
        while missing:
            if time.monotonic() - before > 30:
                raise lab.FellShort(f"{len(missing)} nodes without {key} after 30 s")
            for ready, _ in watches.select(timeout=0.1):
                if key.encode() in ready.fileobj.recv(1 << 16):
                    last = time.monotonic()
                    missing.discard(ready.data.name)
        answer = connection.getresponse()
        show.must(answer.status == 201, f"{number}: answered {answer.status}") if answer.status != 201 else None
        connection.close()
        samples.append(lab.ms(last - before))
        show.say(f"     {number}: from {origin.name}, last after {samples[-1]:.1f} ms")
        lab.pause(0.5)
    show.judge("a write is at the last of the others", samples, "ms", median_max=LIMIT_MS)
    cluster.confirm(show)


def watch(node):
    """Opens a socket that receives the changes of a node."""
    host, _, port = node.client.rpartition(":")
    connected = socket.create_connection((host, int(port)), timeout=10)
    connected.sendall(f"GET /v1/watch?shared=sample/ HTTP/1.1\r\nHost: {node.client}\r\n\r\n".encode())
    text = b""
    while b"event: complete" not in text:
        text += connected.recv(1 << 16)
    return connected


def drain(watches):
    while ready := watches.select(timeout=0):
        for key, _ in ready:
            key.fileobj.recv(1 << 16)


if __name__ == "__main__":
    verdict.run("write-100", main, limits=[
        f"median of {SAMPLES}: {NODES - 1} others have the write within {LIMIT_MS} ms of the request",
    ])
