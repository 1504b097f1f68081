"""Distance: a long or thin link between some hosts. Their traffic with all others stays on the bridge.

Each host routes its packets for the others into a TUN device. One process holds each packet for half a
round trip, and writes it to the device of its receiver. A packet passes this process once, where it
would pass two processes of `relay`. So a round trip of 2 ms is possible, and costs less CPU time.
"""

import collections
import contextlib
import fcntl
import os
import select
import socket
import struct
import sys
import time
from collections.abc import Sequence

from tests.harness import lab, net, nodes

DEVICE = "far0"
TUNSETIFF, TUN_WITHOUT_HEADER = 0x400454CA, 0x1001
MTU = 1_500
RECEIVER = slice(16, 20)


def connect(stage: lab.Stage, hosts: Sequence[net.Host], round_trip_ms: float, mbit: int = 0) -> nodes.Process:
    """Returns the process that carries the packets. With `mbit`, each host sends at most that many Mbit/s."""
    ends = [f"{host.ip}={host.keeper.pid}" for host in hosts]
    carrier = stage.spawn([*lab.module("tests.harness.distance"), round_trip_ms, *ends], stage.dir / "distance.log")
    net.wait_for("each host has its TUN device", lambda: DEVICE in hosts[-1].sh("ip", "link"))
    for host in hosts:
        host.sh("ip", "link", "set", DEVICE, "mtu", MTU, "txqueuelen", 10_000, "up")
        if mbit:
            host.sh("tc", "qdisc", "add", "dev", DEVICE, "root", "tbf", "rate", f"{mbit}mbit", "burst", "16kb",
                    "latency", "100ms")
        for other in hosts:
            if other is not host:
                host.sh("ip", "route", "add", other.ip, "dev", DEVICE, "src", host.ip)
    return carrier


def device_on(pid: str) -> int:
    """Creates the device in the network namespace of this process."""
    with open(f"/proc/{pid}/ns/net") as namespace:
        net.enter(namespace.fileno())
    device = os.open("/dev/net/tun", os.O_RDWR)
    fcntl.ioctl(device, TUNSETIFF, struct.pack("16sH22x", DEVICE.encode(), TUN_WITHOUT_HEADER))
    return device


def carry(delay_s: float, devices: dict[bytes, int]) -> None:
    # A cable does not wait for a free core.
    with contextlib.suppress(PermissionError):
        os.sched_setscheduler(0, os.SCHED_FIFO, os.sched_param(1))
    held: collections.deque[tuple[float, int, bytes]] = collections.deque()
    while True:
        # Unlike poll, select can wait for less than a millisecond.
        wait_s = max(0, held[0][0] - time.monotonic()) if held else None
        for device in select.select(devices.values(), [], [], wait_s)[0]:
            packet = os.read(device, MTU)
            if receiver := devices.get(packet[RECEIVER]):
                held.append((time.monotonic() + delay_s, receiver, packet))
        while held and held[0][0] <= time.monotonic():
            os.write(*held.popleft()[1:])


if __name__ == "__main__":
    pids = dict(end.split("=") for end in sys.argv[2:])
    carry(float(sys.argv[1]) / 2_000, {socket.inet_aton(ip): device_on(pid) for ip, pid in pids.items()})
