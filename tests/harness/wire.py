"""Wire: creates forged unencrypted packets, and false members.

crates/core/src/wire/proto.rs defines the fields. A `Sybil` only does what every listed
member must do. It says that it is alive, answers probes, and sends a time. The show
chooses this time.
"""

import os
import socket
import struct
import threading
import time

PEER_PORT = 7781
HEAD = b"\x01" + bytes(4)  # version 1, no key


def varint(number):
    out = b""
    while number > 127:
        out += bytes([number & 127 | 128])
        number >>= 7
    return out + bytes([number])


def number(field, value):
    return varint(field << 3) + varint(value)


def fixed32(field, value):
    return varint(field << 3 | 5) + struct.pack("<I", value)


def fixed64(field, value):
    return varint(field << 3 | 1) + struct.pack("<Q", value)


def data(field, value):
    return varint(field << 3 | 2) + varint(len(value)) + value


def packet(cluster, sender, *parts):
    return HEAD + data(1, cluster.encode()) + data(2, sender) + b"".join(parts)


def rumor(sender, counter, body):
    return data(12, data(1, sender) + data(2, sender) + number(3, counter) + body)


def clock(ms):
    return number(49, ms)


def event(sender, ms, name):
    return data(9, fixed64(1, ms << 16) + data(2, sender) + data(3, name.encode()))


def entry(sender, ms, key, value):
    record = data(1, key.encode()) + fixed64(2, ms << 16) + data(3, sender) + data(4, value)
    return data(40, data(1, record))


def fields(bytes_):
    """The fields of a message by their numbers. If a field is repeated, only the last one."""
    found, at = {}, 0

    def read():
        nonlocal at
        value = shift = 0
        while True:
            byte = bytes_[at]
            at += 1
            value |= (byte & 127) << shift
            shift += 7
            if byte < 128:
                return value

    while at < len(bytes_):
        tag = read()
        kind = tag & 7
        if kind == 0:
            found[tag >> 3] = read()
            continue
        size = {1: 8, 5: 4}.get(kind) or read()
        found[tag >> 3] = bytes_[at:at + size]
        at += size
    return found


def now_ms():
    return int(time.time() * 1000)


def cookie(sender, to, cluster="dui"):
    """Reads the cookie that a node wants back from this socket. Returns it as a
    field. Empty if the node wants none.
    """
    sender.settimeout(1)
    try:
        sender.sendto(packet(cluster, os.urandom(16)), to)
        challenge = fields(sender.recv(65_536)[len(HEAD):]).get(9)
        return fixed64(4, *struct.unpack("<Q", challenge)) if challenge else b""
    except TimeoutError:
        return b""
    finally:
        sender.settimeout(None)


def send(to, *packets):
    """Sends packets from a new socket. First proves to the node that this socket
    receives its answers.
    """
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as sender:
        echo = cookie(sender, to)
        for one in packets:
            sender.sendto(one + echo, to)


class Sybil:
    """A false member. It answers probes, and its clock is wrong by this time."""

    def __init__(self, host, ahead_ms, cluster="dui"):
        self.id, self.cluster, self.ahead_ms = os.urandom(16), cluster, ahead_ms
        self.address = (host, PEER_PORT)
        self.udp = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        self.udp.bind(self.address)
        # Streams to this member connect, but get no data.
        self.tcp = socket.create_server(self.address, backlog=128)
        self.ended = False
        threading.Thread(target=self._answer, daemon=True).start()

    def say(self, to, *parts):
        self.udp.sendto(packet(self.cluster, self.id, *parts), to)

    def join(self, to):
        """Sends a hello to a node."""
        self.say(to, *self._hello())

    def _hello(self):
        host, port = self.address
        info = data(1, self.id) + data(2, self.id) + number(3, now_ms())
        info += data(4, f"sybil-{self.id.hex()[:8]}".encode())
        info += number(5, 1)  # a worker
        info += data(6, socket.inet_aton(host) + struct.pack(">H", port))
        info += data(7, b"0.1.0") + number(9, 1)
        return number(10, 1), rumor(self.id, 1, data(4, info))

    def _answer(self):
        while not self.ended:
            try:
                bytes_, sender = self.udp.recvfrom(65_536)
                said = fields(bytes_[len(HEAD):])
                ping, challenge = said.get(5), said.get(9)
                if challenge:
                    self.say(sender, fixed64(4, *struct.unpack("<Q", challenge)), *self._hello())
                if ping:
                    seq, = struct.unpack("<I", ping)
                    self.say(sender, fixed32(6, seq), clock(now_ms() + self.ahead_ms))
            except OSError:  # the socket is closed
                return

    def end(self):
        self.ended = True
        self.udp.close()
        self.tcp.close()
