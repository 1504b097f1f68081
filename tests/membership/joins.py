"""Joins: what it costs a node when other nodes only claim to join."""

import os
import socket
import struct
import time

from tests.harness import cases, crowd, lab, wire
from tests.harness.cases import case

MADE_UP = 8_000
MADE_UP_US = 200


@case("members that somebody makes up cost microseconds, and keep nobody waiting")
def made_up(stage):
    workers = crowd.Workers(stage)
    workers.start(1)
    workers.wait_all_see_all(10)
    node = (workers.address(0), wire.PEER_PORT)
    liar = wire.Sybil("127.9.0.1", 0)
    liar.join(node)
    while workers.seen(0) < 2:
        lab.pause(0.02)
    before, worst_s = workers.cpu_s()[0], 0
    for place in range(MADE_UP):
        somebody = os.urandom(16)
        info = (wire.data(1, somebody) + wire.data(2, somebody) + wire.number(3, wire.now_ms())
                + wire.data(4, b"nobody-%d" % place) + wire.number(5, 1)
                + wire.data(6, socket.inet_aton(f"127.8.{place >> 8}.{place & 255}") + struct.pack(">H", 7781))
                + wire.data(7, b"0.1.0") + wire.number(9, 1))
        liar.say(node, wire.rumor(somebody, 1, wire.data(4, info)))
        if place % 500 == 0:
            began = time.monotonic()
            workers.seen(0)
            worst_s = max(worst_s, time.monotonic() - began)
    deadline = time.monotonic() + 30
    while (listed := sum(value for name, value in workers.metrics(0).items() if "dui_members{" in name)) < MADE_UP * .9:
        if time.monotonic() > deadline:
            raise lab.FellShort(f"{listed:.0f} of {MADE_UP} made-up members are listed")
        lab.pause(0.1)
    cost = 1e6 * (workers.cpu_s()[0] - before) / MADE_UP
    lab.pause(5)
    later = 1e6 * (workers.cpu_s()[0] - before) / MADE_UP
    stage.say(f"{listed:.0f} listed; they have cost {cost:.0f} us each")
    stage.must(later <= MADE_UP_US, f"5 s later, {later:.0f} us of CPU each; limit {MADE_UP_US}")
    stage.must(worst_s <= 1, f"meanwhile it answers within {lab.ms(worst_s):.0f} ms")
    liar.ended = True


if __name__ == "__main__":
    cases.run("joins", __doc__)
