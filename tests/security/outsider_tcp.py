"""Outsider, TCP: a host without the key opens connections, and keeps them open.

    outsider_tcp.py COUNT KIND IP[:PORT]...

It keeps COUNT connections of one kind open to each of these ports. Without a port, it
uses each port of the node. There are five kinds. `idle` sends nothing. `slow` sends a
byte every five seconds. `half` sends half a request or half a handshake, and then
nothing. `tls` sends half of the first message of TLS, and then nothing. `streams`
uses HTTP/2 with a window of zero, so the node cannot send the body of any answer. It
sends 100 requests without a token every five seconds. If a node closes a connection,
this program opens it again, at most once in five seconds. At the end, it prints on
stderr how many connections it has opened.
"""

import functools
import os
import resource
import select
import signal
import socket
import ssl
import sys
import time

CLIENT, PEER, HEALTH = 7777, 7781, 8888
AGAIN_S = 5
TICK_S = 0.25

REQUEST = b"GET /healthz HTTP/1.1\r\nHost: 127.0.0.1\r\nX-Slow: " + b"a" * 1_000

STREAMS = 100
# Kinds and flags of the frames of HTTP/2 (RFC 9113, section 6).
DATA, HEADERS, SETTINGS = 0, 1, 4
END_STREAM, ACK, END_HEADERS = 1, 1, 4


def says(port, kind):
    """The bytes to send at once, and the bytes to send later."""
    if kind == "tls":
        hello = tls_hello()
        return hello[:len(hello) // 2], b""
    if kind == "streams":
        no_window = frame(SETTINGS, 0, 0, b"\0\x04\0\0\0\0") + frame(SETTINGS, ACK, 0, b"")
        return b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + no_window + streams(0), b""
    # Version 1, and the fingerprint of a key that nobody uses.
    text = b"\x01" + os.urandom(4) + b"\0\x40" + os.urandom(64) if port == PEER else REQUEST
    return {"idle": (b"", b""), "slow": (text[:1], text[1:]), "half": (text[:40], b"")}[kind]


@functools.cache
def tls_hello():
    """The first message of a TLS client."""
    sent = ssl.MemoryBIO()
    client = ssl.create_default_context().wrap_bio(ssl.MemoryBIO(), sent, server_hostname="dui.example")
    try:
        client.do_handshake()
    except ssl.SSLWantReadError:
        return sent.read()


def frame(kind, flags, stream, body):
    """A frame of HTTP/2."""
    return len(body).to_bytes(3, "big") + bytes([kind, flags]) + stream.to_bytes(4, "big") + body


def head(method, path, content_type):
    """The fields of a request. None of them enters the table of the connection (RFC 7541)."""
    texts = (":method", method, ":scheme", "http", ":path", path, ":authority", "127.0.0.1",
             "content-type", content_type)
    coded = [bytes([len(text)]) + text.encode() for text in texts]
    return b"".join(b"\0" + name + value for name, value in zip(coded[::2], coded[1::2]))


def get(stream, path):
    return frame(HEADERS, END_HEADERS | END_STREAM, stream, head("GET", path, "text/plain"))


def grpc(stream, path, flags):
    """A call with an empty message. Without END_STREAM, its body never ends."""
    fields = head("POST", path, "application/grpc")
    return frame(HEADERS, END_HEADERS, stream, fields) + frame(DATA, flags, stream, bytes(5))


@functools.cache
def streams(batch):
    """The requests that a connection sends after `batch` earlier groups of requests."""
    return b"".join(
        get(stream, "/metrics") + get(stream + 2, "/v1/self")
        + grpc(stream + 4, "/grpc.health.v1.Health/Watch", END_STREAM)
        + grpc(stream + 6, "/etcdserverpb.Auth/Authenticate", 0)
        for stream in range(2 * STREAMS * batch + 1, 2 * STREAMS * (batch + 1), 8))


def ports(place):
    """The port of IP:PORT, or all ports of a node."""
    ip, _, port = place.partition(":")
    return [(ip, int(port))] if port else [(ip, port) for port in (CLIENT, PEER, HEALTH)]


class Slot:
    """One connection, which is opened again after each end."""

    def __init__(self, to, kind, first):
        self.to, self.kind = to, kind
        self.socket, self.rest, self.due = None, b"", first

    def open(self, now):
        one = socket.socket(socket.AF_INET, socket.SOCK_STREAM)
        one.setblocking(False)
        one.connect_ex(self.to)
        begin, self.rest = says(self.to[1], self.kind)
        self.socket, self.begin, self.due, self.batch = one, begin, now + AGAIN_S, 0
        return one.fileno()

    def go_on(self, now):
        """Sends the next byte or the next requests, if they are due."""
        if self.begin:
            self.say(self.begin)
            self.begin = b""
        elif self.kind == "streams" and now >= self.due:
            self.batch, self.due = self.batch + 1, now + AGAIN_S
            self.say(streams(self.batch))
        elif self.rest and now >= self.due:
            self.say(self.rest[:1])
            self.rest, self.due = self.rest[1:], now + AGAIN_S

    def say(self, text):
        try:
            self.socket.send(text)
        except OSError:
            pass  # the connection is closed, and the next poll reports that

    def close(self, now):
        self.socket.close()
        self.socket, self.due = None, now + AGAIN_S


def main(count, kind, places):
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    _, most = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
    targets = [port for place in places for port in ports(place)]
    now = time.monotonic()
    # Distribute the connections over the first seconds. Then all later ones are distributed, too.
    slots = [Slot(target, kind, now + AGAIN_S * number / count) for target in targets for number in range(count)]
    poll, by_file, opened = select.poll(), {}, 0
    try:
        while True:
            now = time.monotonic()
            for slot in slots:
                if slot.socket:
                    slot.go_on(now)
                elif now >= slot.due:
                    file = slot.open(now)
                    poll.register(file, select.POLLIN | select.POLLRDHUP)
                    by_file[file] = slot
                    opened += 1
            for file, events in poll.poll(0):
                slot = by_file[file]
                try:
                    ended = events & (select.POLLHUP | select.POLLERR) or not slot.socket.recv(65_536)
                except OSError:
                    ended = True
                if ended:
                    poll.unregister(file)
                    del by_file[file]
                    slot.close(now)
            time.sleep(TICK_S)
    except KeyboardInterrupt:
        print(f"{opened} opened, {len(by_file)} open", file=sys.stderr, flush=True)


if __name__ == "__main__":
    main(int(sys.argv[1]), sys.argv[2], sys.argv[3:])
