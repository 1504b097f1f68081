"""Ten thousand strangers: `half_handshakes.py ADDRESS PORT FINGERPRINT SOURCE…`.

Each stranger opens a stream to a node, from one of the source addresses. There are
three kinds. The first kind knows the fingerprint of the key, and stops in the middle of
its first message. The second kind has another key. The third kind uses another
protocol. Every stranger waits until the node closes the stream. If the node does not
close it, that is an error. This program prints how many streams of each kind ended in
which way.
"""

import asyncio
import collections
import json
import os
import socket
import struct
import sys

STRANGERS = 10_000
AT_ONCE = 1_500
# No stranger may stay connected for longer than this.
PATIENCE_S = 10
REST_S = 0.5

ADDRESS, PORT, FINGERPRINT, SOURCES = sys.argv[1], int(sys.argv[2]), bytes.fromhex(sys.argv[3]), sys.argv[4:]
VERSION, REFUSED = 1, 2
# The size of the answer to a stranger: fingerprint, clock and checksum.
CARD_BYTES = 14


def speech(number):
    if number % 3 == 0:
        return "half", bytes([VERSION]) + FINGERPRINT + struct.pack(">H", 64) + os.urandom(20)
    if number % 3 == 1:
        return "other key", bytes([VERSION]) + os.urandom(4) + struct.pack(">H", 64) + os.urandom(64)
    return "nonsense", b"GET / HTTP/1.1\r\nHost: dui\r\n\r\n"


async def stranger(number, seats, ends):
    loop = asyncio.get_running_loop()
    kind, words = speech(number)
    # Do not use a stream of asyncio here. If a reset follows the data, such a
    # stream loses the data.
    async with seats, asyncio.timeout(PATIENCE_S):
        with socket.socket() as sock:
            sock.setblocking(False)
            sock.bind((SOURCES[number % len(SOURCES)], 0))
            answer = b""
            try:
                await loop.sock_connect(sock, (ADDRESS, PORT))
                await loop.sock_sendall(sock, words)
                while more := await loop.sock_recv(sock, 64):
                    answer += more
            except ConnectionError:
                pass
        # Keep the place of this stranger for a moment. Otherwise all strangers
        # end before a node can join.
        await asyncio.sleep(REST_S)
    refused = answer[:5] == bytes([REFUSED]) + FINGERPRINT and len(answer) == 1 + CARD_BYTES
    end = "refused by fingerprint" if refused else "answered" if answer else "turned away"
    ends[f"{kind}: {end}"] += 1


async def main():
    seats, ends = asyncio.Semaphore(AT_ONCE), collections.Counter()
    await asyncio.gather(*(stranger(number, seats, ends) for number in range(STRANGERS)))
    print(json.dumps(ends))


asyncio.run(main())
