"""Flooder: sends packets with forged senders, from a host without the key.

    flooder.py PER_SECOND SECONDS FINGERPRINT NETWORK TARGET PORT

The senders are unused addresses of NETWORK, such as `10.77.1`. One third of the packets
is encrypted with an unknown key, and one third is not encrypted. One third looks like
packets of the cluster, because the fingerprint of its key is visible in each packet. At
the end, this program prints on stderr how many packets it has sent.
"""

import os
import random
import socket
import struct
import sys
import time

from tests.harness import forger

POOL = 3_000


def datagram(source, to, port, body):
    """Creates an IP packet with any sender."""
    udp = struct.pack("!HHHH", random.randrange(1_024, 65_536), port, 8 + len(body), 0) + body
    return forger.ip_header(source, to, socket.IPPROTO_UDP, len(udp)) + udp


def bodies(fingerprint):
    while True:
        yield b"\x01" + os.urandom(4) + os.urandom(60)
        yield b"\x01\0\0\0\0" + os.urandom(60)
        yield b"\x01" + fingerprint + os.urandom(16) + b"\x07" + os.urandom(40)


def main(per_second, seconds, fingerprint, network, to, port):
    raw = socket.socket(socket.AF_INET, socket.SOCK_RAW, socket.IPPROTO_RAW)
    made = bodies(fingerprint)
    pool = [datagram(f"{network}.{random.randrange(1, 255)}", to, port, next(made)) for _ in range(POOL)]
    sent, began = 0, time.monotonic()
    while time.monotonic() < began + seconds:
        while sent < (time.monotonic() - began) * per_second:
            raw.sendto(pool[sent % POOL], (to, 0))
            sent += 1
        time.sleep(0.001)
    print(sent, file=sys.stderr, flush=True)


if __name__ == "__main__":
    rate, span, key, net, target, number = sys.argv[1:]
    main(int(rate), float(span), bytes.fromhex(key), net, target, int(number))
