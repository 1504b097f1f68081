"""Relay: a cable with delay, jitter and reordering, for kernels without netem.

    relay.py ONE OTHER SEED DELAY_MS JITTER_MS REORDER DUPLICATE

Every frame that arrives at one interface leaves by the other one, in both directions.
It leaves after the time `delay ± jitter`. Each frame has its own delay, so jitter alone
can already change the order of frames. The part `reorder` of the frames has no delay.
The part `duplicate` is sent twice, and each copy has its own delay. The seed decides
these choices. The exact times depend on the machine.

Frames between namespaces are not complete: the kernel has omitted checksums, and has
not split segments yet. A header in front of each frame (`PACKET_VNET_HDR`) says what is
missing. The relay passes this header on. So the kernel at the other end accepts the
frame as if it came from the cable.

The queue has a limit. If it is full, the relay drops frames, like a router. The relay
ends when one of the interfaces ends, or the process that has started it.
"""

import ctypes
import errno
import heapq
import itertools
import random
import select
import signal
import socket
import sys
import time

SOL_PACKET, PACKET_VNET_HDR, PACKET_IGNORE_OUTGOING = 263, 15, 23
ALL_FRAMES = 3
PR_SET_PDEATHSIG = 1
# The size of a segment that the kernel has not split yet, with the header in front of it.
FRAME_BYTES_MAX = 65_536 + 64
WAITING_MAX = 4_096
# The size of the kernel's buffer. It stores frames while this program is busy.
BUFFER_BYTES = 4 << 20


class Relay:
    """The two ends of a cable, and the frames between them."""

    def __init__(self, one, other, seed, delay_s, jitter_s, reorder, duplicate):
        self.ends = [end(one), end(other)]
        self.chance = random.Random(seed)
        self.delay_s, self.jitter_s = delay_s, jitter_s
        self.reorder, self.duplicate = reorder, duplicate
        self.waiting = []              # a heap of (due, number, outgoing end, frame)
        self.numbers = itertools.count()

    def run(self):
        poll = select.poll()
        for socket_ in self.ends:
            poll.register(socket_, select.POLLIN)
        place = {socket_.fileno(): at for at, socket_ in enumerate(self.ends)}
        while True:
            # Wait a millisecond longer than necessary. An early wake-up would
            # only cause another wait.
            left = self.waiting and max(0, self.waiting[0][0] - time.monotonic())
            for fd, _ in poll.poll(1_000 * left + 1 if self.waiting else None):
                self.take(place[fd])
            self.give(time.monotonic())

    def take(self, at):
        """Reads all frames that have arrived at one end."""
        while True:
            try:
                frame = self.ends[at].recv(FRAME_BYTES_MAX)
            except BlockingIOError:
                return
            for _ in range(2 if self.chance.random() < self.duplicate else 1):
                if len(self.waiting) < WAITING_MAX:
                    due = time.monotonic() + self.wait()
                    heapq.heappush(self.waiting, (due, next(self.numbers), 1 - at, frame))

    def wait(self):
        if self.chance.random() < self.reorder:
            return 0
        return max(0, self.delay_s + self.chance.uniform(-self.jitter_s, self.jitter_s))

    def give(self, now):
        """Sends all frames that are due."""
        while self.waiting and self.waiting[0][0] <= now:
            _, _, to, frame = heapq.heappop(self.waiting)
            try:
                self.ends[to].send(frame)
            except OSError as error:
                # The frame is too long for the other end, or the queue is full.
                # A cable reports no such error.
                if error.errno in (errno.ENETDOWN, errno.ENXIO, errno.ENODEV):
                    raise


def end(interface):
    """Opens a socket that reads every frame that arrives at an interface. Frames
    sent to it leave by this interface.
    """
    raw = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, 0)
    raw.setblocking(False)
    raw.setsockopt(SOL_PACKET, PACKET_VNET_HDR, 1)
    raw.setsockopt(SOL_PACKET, PACKET_IGNORE_OUTGOING, 1)
    raw.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, BUFFER_BYTES)
    # Bind the socket last. So it never receives frames of another interface.
    raw.bind((interface, ALL_FRAMES))
    return raw


def main(one, other, seed, delay_ms, jitter_ms, reorder, duplicate):
    ctypes.CDLL(None).prctl(PR_SET_PDEATHSIG, signal.SIGKILL)
    Relay(one, other, int(seed), float(delay_ms) / 1e3, float(jitter_ms) / 1e3,
          float(reorder), float(duplicate)).run()


if __name__ == "__main__":
    main(*sys.argv[1:])
