"""Outsider, UDP: a host without the key sends packets with forged senders.

    outsider_udp.py flood PER_SECOND FINGERPRINT IP...
    outsider_udp.py record FILE IP...
    outsider_udp.py beacons PER_SECOND FILE IP...

`flood` sends packets from forged addresses to the peer ports, one after another. They
are random bytes, unencrypted packets, and packets that look encrypted with the
cluster's key. The fingerprint of this key is visible in each packet. `record` stores
the packets that nodes send to their multicast group, mostly when they start. `beacons`
sends these packets again, to the group and to each node. At the end, this program
prints on stderr how many packets it has sent.
"""

import itertools
import os
import random
import signal
import socket
import struct
import sys
import time

from tests.harness import wire
from tests.harness.forger import ip_header

GROUP, DISCOVERY, PEER = "239.255.77.91", 7791, 7781
KINDS = 4_096


def datagram(source, to, payload):
    udp = struct.pack("!HHHH", random.randrange(1_024, 65_536), PEER, 8 + len(payload), 0) + payload
    return ip_header(source, to, socket.IPPROTO_UDP, len(udp)) + udp


def payloads(fingerprint):
    """The kinds of packets that a host without the key can forge."""
    member = os.urandom(16)
    yield os.urandom(random.randrange(1, 1_200))
    yield wire.packet("dui", member, wire.number(10, 1))
    yield b"\x01" + fingerprint + os.urandom(16) + struct.pack(">Q", random.randrange(1 << 20)) + os.urandom(200)
    yield b"\x01" + fingerprint + os.urandom(random.randrange(60))


def flood(fingerprint, addresses):
    """Creates all packets in advance, because that takes longer than to send them."""
    raw = socket.socket(socket.AF_INET, socket.SOCK_RAW, socket.IPPROTO_RAW)
    network = addresses[0].rpartition(".")[0]
    packets = []
    while len(packets) < KINDS:
        for payload in payloads(fingerprint):
            to = addresses[len(packets) % len(addresses)]
            source = f"{network}.{random.randrange(100, 250)}"
            packets.append((datagram(source, to, payload), (to, 0)))
    return raw, itertools.cycle(packets)


def record(path, *addresses):
    """Records every beacon until the program is stopped. Each line of the file has one beacon."""
    group = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
    group.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    group.bind((GROUP, DISCOVERY))
    any_interface = socket.inet_aton(GROUP) + socket.inet_aton(own_address(addresses[0]))
    group.setsockopt(socket.IPPROTO_IP, socket.IP_ADD_MEMBERSHIP, any_interface)
    with open(path, "w", encoding="ascii") as file:
        while True:
            print(group.recv(2_048).hex(), file=file, flush=True)


def beacons(path, *addresses):
    """Returns the recorded beacons, again and again."""
    with open(path, encoding="ascii") as file:
        heard = [bytes.fromhex(line) for line in file]
    sender = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
    sender.setsockopt(socket.IPPROTO_IP, socket.IP_MULTICAST_IF, socket.inet_aton(own_address(addresses[0])))
    places = [(GROUP, DISCOVERY)] + [(ip, port) for ip in addresses for port in (DISCOVERY, PEER)]
    return sender, itertools.cycle(itertools.product(heard, places))


def own_address(peer):
    """The address that this host uses to reach another host."""
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as asker:
        asker.connect((peer, 9))
        return asker.getsockname()[0]


def main(kind, per_second, *rest):
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    sender, packets = flood(bytes.fromhex(rest[0]), rest[1:]) if kind == "flood" else beacons(*rest)
    sent, began = 0, time.monotonic()
    try:
        while True:
            due = int((time.monotonic() - began) * int(per_second))
            for packet, to in itertools.islice(packets, max(0, min(due - sent, 4_000))):
                try:
                    sender.sendto(packet, to)
                except OSError:
                    pass  # the queue is full, or the neighbour does not exist
                sent += 1
            time.sleep(0.002)
    except KeyboardInterrupt:
        print(f"{sent} sent", file=sys.stderr, flush=True)


if __name__ == "__main__":
    if sys.argv[1] == "record":
        record(*sys.argv[2:])
    else:
        main(*sys.argv[1:])
