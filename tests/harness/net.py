"""Net: separate hosts on one network. A show can cut this network.

A host is a network namespace, which exists as long as an idle process in it. Its cable
is a veth pair that leads to a bridge in the namespace of the show. So nothing remains
after the show, and other processes see nothing of it. Hosts have no default route, like
two laptops with a cable between them.

    hosts = net.hosts(show, 10)
    cluster = net.HostCluster(show, hosts, key=show.key_file())
    cluster.start_all("--discovery", "multicast")
    net.partition(hosts[:5], hosts[5:]); net.heal()

A cut is made by nftables at the bridge. It also drops ARP, like a cut cable.
`Host.worsen` puts a relay into the cable, which delays, reorders and duplicates frames.
"""

import contextlib
import ctypes
import json
import os
import pathlib
import socket
import subprocess
import threading
import time

from tests.harness import lab
from tests.harness.access import OPEN
from tests.harness.nodes import Cluster, Node

BRIDGE = "br0"
NEW_NET = 0x40000000
SO_RCVBUFFORCE = 33
_libc = ctypes.CDLL(None, use_errno=True)


def sh(*argv, stdin=None):
    """Runs a program, and returns its output. An error is an exception."""
    done = subprocess.run([str(arg) for arg in argv], input=stdin, capture_output=True, text=True)
    if done.returncode != 0:
        raise lab.CannotRun(f"{' '.join(map(str, argv))}: {done.stderr.strip()}")
    return done.stdout


class Host:
    """A network namespace with a cable to the bridge.

    `port` is the end of the cable at the bridge. The other end is eth0 of the host.
    `ip` and `ip6` are the addresses of eth0. Clients reach its node with `access`.
    """

    def __init__(self, show, number, ipv4=True, ipv6=False, mtu=1500, bridge=BRIDGE, net=77):
        self.show, self.number, self.bridge = show, number, bridge
        self.access = OPEN
        self.ip = f"10.{net}.0.{number}" if ipv4 else None
        self.ip6 = f"fd77::{number:x}" if ipv6 else None
        # This process ends with the show. Then the namespace also ends.
        self.keeper = show.spawn(["/usr/bin/unshare", "--net", "sleep", "infinity"])
        self._wait_for_namespace()
        self.port = self._cable(bridge, "eth0")
        self.sh("ip", "link", "set", "lo", "up")
        self.sh("ip", "link", "set", "eth0", "mtu", mtu, "up")
        if self.ip:
            self.sh("ip", "address", "add", f"{self.ip}/24", "brd", "+", "dev", "eth0")
        if self.ip6:
            self.sh("ip", "address", "add", f"{self.ip6}/64", "dev", "eth0", "nodad")

    @property
    def address(self):
        """The address that the node of this host uses. It is IPv4 if the host has such an address.
        """
        return self.ip or self.ip6

    def inside(self, *argv):
        """A command that runs `argv` on this host."""
        return ["/usr/bin/nsenter", f"--net=/proc/{self.keeper.pid}/ns/net", *map(str, argv)]

    @contextlib.contextmanager
    def entered(self):
        """Moves this thread to the host for a while. A socket stays on the host
        where it was opened.
        """
        home = os.open("/proc/thread-self/ns/net", os.O_RDONLY)
        there = os.open(f"/proc/{self.keeper.pid}/ns/net", os.O_RDONLY)
        try:
            enter(there)
            yield
        finally:
            enter(home)
            os.close(home)
            os.close(there)

    def sh(self, *argv, stdin=None):
        """Runs a program on this host."""
        return sh(*self.inside(*argv), stdin=stdin)

    def nft(self, *rules):
        """Replaces the firewall of this host. Without rules, the host has no firewall."""
        flush = "table inet show\ndelete table inet show\n"
        chains = "".join(
            f"chain {hook} {{\ntype filter hook {hook} priority 0;\n"
            + "".join(f"{rule}\n" for where, rule in rules if where == hook) + "}\n"
            for hook in ("input", "output", "forward")
        )
        self.sh("nft", "-f", "-", stdin=flush + (f"table inet show {{\n{chains}}}\n" if rules else ""))

    def wait_bound(self, port: int) -> None:
        """Waits until a process of this host receives UDP packets at this port."""
        wait_for(f"UDP port {port} is bound", lambda: self.sh("ss", "-Hlun", f"sport = :{port}"), 30)

    def mac(self):
        """The MAC address of eth0. It cannot be read from /sys, which belongs
        to the machine and not to this host.
        """
        link = json.loads(self.sh("ip", "-json", "link", "show", "eth0"))[0]
        return bytes.fromhex(link["address"].replace(":", ""))

    def unplug(self):
        """Unplugs the cable. Other hosts are not informed."""
        sh("ip", "link", "set", self.port, "down")

    def plug(self):
        sh("ip", "link", "set", self.port, "up")

    def worsen(self, delay_ms=0, jitter_ms=0, reorder=0, duplicate=0, seed=None):
        """Puts a relay into the cable, for both directions. It stays until the end. See `relay`."""
        near, far = f"{self.port}n", f"{self.port}f"
        # The new order is: port, relay, far, near. The bridge now has `near` instead of `port`.
        sh("ip", "link", "set", self.port, "nomaster", "addrgenmode", "none")
        sh("ip", "link", "add", near, "type", "veth", "peer", "name", far)
        sh("ip", "link", "set", far, "addrgenmode", "none", "up")
        sh("ip", "link", "set", near, "master", self.bridge, "up")
        script = pathlib.Path(__file__).with_name("relay.py")
        self.relay = self.show.spawn(["/usr/bin/env", "python3", script, self.port, far,
                                      self.number if seed is None else seed, delay_ms, jitter_ms,
                                      reorder, duplicate], self.show.dir / f"{near}.log")
        self.port = near

    def second_cable(self, bridge, address):
        """Connects this host to another bridge. The host forwards packets between both."""
        self._cable(bridge, "eth1")
        self.sh("ip", "link", "set", "eth1", "up")
        self.sh("ip", "address", "add", address, "dev", "eth1")
        self.sh("sysctl", "-qw", "net.ipv4.ip_forward=1", "net.ipv4.icmp_ratelimit=0")

    def _cable(self, bridge, name):
        """Creates a veth pair between a bridge and this host. Returns the end at the bridge."""
        port, inside = f"{bridge}p{self.number}", f"{bridge}h{self.number}"
        sh("ip", "link", "add", port, "type", "veth", "peer", "name", inside)
        sh("ip", "link", "set", inside, "netns", self.keeper.pid)
        sh("ip", "link", "set", port, "master", bridge, "up")
        self.sh("ip", "link", "set", inside, "name", name)
        return port

    def _wait_for_namespace(self):
        mine = os.readlink("/proc/thread-self/ns/net")
        deadline = time.monotonic() + 5
        while time.monotonic() < deadline:
            try:
                if os.readlink(f"/proc/{self.keeper.pid}/ns/net") != mine:
                    return
            except FileNotFoundError:
                pass
            time.sleep(0.002)
        raise lab.CannotRun("no network namespace for a host: run this as root")


class HostNode(Node):
    """A node on a host. Requests to its API are sent from this host."""

    def __init__(self, show, host, argv, log, out=os.devnull):
        super().__init__(show, host.inside(*argv), log, out)
        self.host, self.headers, self.tls = host, dict(host.access.headers), host.access.tls

    @property
    def client(self):
        return "127.0.0.1:" + self.ready["client"].rpartition(":")[2]

    def answer(self, method, path, body=None):
        with self.host.entered():
            return super().answer(method, path, body)


class HostCluster(Cluster):
    """A cluster with one node on each host. A node's name is `label` and a number.
    `wrap` changes its command.

    Each node uses the address of its host, unless `bind` selects another one.
    """

    def __init__(self, show, hosts, wrap=lambda argv: argv, label="h", bind=None, **options):
        super().__init__(show, **options)
        self.hosts = hosts
        self.bind = bind
        self.label = label
        self.wrap = wrap

    def start(self, *flags, host=None, slot=None, role="worker", line=None, out=os.devnull):
        """Starts the node of this host. Without `host`, starts the node of the next host.

        With a `line` of `Founding`, the node has no key file. `out` gets what it prints.
        """
        host = host or self.hosts[len(self.all)]
        slot = host.number if slot is None else slot
        argv = [self.show.binary, *(line or ["run"]), "--log-format", "json", "--role", role,
                "--bind", self.bind or host.address, "--name", f"{self.label}{slot:02}"]
        if self.name:
            argv += ["--cluster", self.name]
        if not line:
            argv += ["--key-file", self.key] if self.key else ["--insecure"]
        if self.data:
            argv += ["--data-dir", self.show.dir / f"data-{slot}"]
        log = self.show.dir / f"{self.name}{self.tag}-{len(self.show.processes):04}.log"
        node = HostNode(self.show, host, self.wrap([*argv, *flags]), str(log), out)
        node.bind, node.slot = host.address, slot
        self.all.append(node)
        self.live.append(node)
        return node

    def start_all(self, *flags):
        """Starts a node on every host. Returns the time of the last start."""
        for _ in self.hosts:
            self.start(*flags)
        return self.all[-1].process.spawned


def with_files(count):
    """Returns a function that changes a command: the process may only open this many files."""
    limit = f'ulimit -Sn {count} && ulimit -Hn {count} && exec "$@"'
    return lambda argv: ["/bin/sh", "-c", limit, "sh", *map(str, argv)]


def network(bridge=BRIDGE):
    """Creates a bridge. It forwards without a delay, and drops nothing."""
    for program, package in (("ip", "iproute2"), ("nft", "nftables"), ("nsenter", "util-linux")):
        lab.need(program, f"install {package}")
    sh("ip", "link", "add", bridge, "type", "bridge", "stp_state", "0", "forward_delay", "0",
       "mcast_snooping", "0")
    sh("ip", "link", "set", bridge, "up")


def hosts(show, count, bridge=BRIDGE, **options):
    """Creates a network with this number of hosts."""
    network(bridge)
    return [Host(show, number, bridge=bridge, **options) for number in range(1, count + 1)]


def wait_for(what, condition, timeout_s=20):
    """Waits until `condition()` is true. Returns its value."""
    deadline = time.monotonic() + timeout_s
    while time.monotonic() < deadline:
        value = condition()
        if value:
            return value
        time.sleep(0.02)
    raise lab.FellShort(f"not within {timeout_s} s: {what}")


def partition(one, other, table="part"):
    """Cuts the connection between two groups of hosts."""
    a, b = ports(one), ports(other)
    drop(table, f"iifname {a} oifname {b} drop", f"iifname {b} oifname {a} drop")


def drop(table, *rules):
    """Adds firewall rules to the bridge. `heal(table)` removes them."""
    text = "\n".join(rules)
    sh("nft", "-f", "-", stdin=f"table bridge {table} {{\nchain f {{\n"
       f"type filter hook forward priority 0;\n{text}\n}}\n}}\n")


def heal(table="part"):
    """Removes the firewall rules from the bridge."""
    sh("nft", "delete", "table", "bridge", table)


def ports(some):
    return "{ " + ", ".join(f'"{host.port}"' for host in some) + " }"


class Capture:
    """Records every frame that a host sends, until `stop` is called. It records them at the bridge.
    """

    OUTGOING = 4

    def __init__(self):
        self.frames = []
        self._socket = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, socket.htons(3))
        self._socket.setsockopt(socket.SOL_SOCKET, SO_RCVBUFFORCE, 64 << 20)
        self._socket.settimeout(0.2)
        self._going = True
        self._thread = threading.Thread(target=self._read)
        self._thread.start()

    def stop(self):
        self._going = False
        self._thread.join()
        self._socket.close()
        return self.frames

    def _read(self):
        while self._going:
            try:
                frame, (port, _, kind, _, _) = self._socket.recvfrom(65_536)
            except TimeoutError:
                continue
            # Each frame is also seen at the bridge itself and at the outgoing
            # port. Ignore these copies.
            if kind != self.OUTGOING and BRIDGE + "p" in port:
                self.frames.append(frame)


def replay(frames, some):
    """Sends recorded frames to their original receivers again, in order."""
    for host in some:
        # A recorded frame can be very large, because the kernel has not split it into segments yet.
        sh("ip", "link", "set", host.port, "mtu", 65_535)
        host.sh("ip", "link", "set", "eth0", "mtu", 65_535)
    ports_of = {host.mac(): host.port for host in some}
    with socket.socket(socket.AF_PACKET, socket.SOCK_RAW) as sender:
        for number, frame in enumerate(frames):
            to = ports_of.get(frame[:6])
            for port in [to] if to else list(ports_of.values()) if frame[0] & 1 else []:
                sender.sendto(whole(frame), (port, 0))
            if number % 50 == 49:
                time.sleep(0.01)


def whole(frame):
    """Adds the checksum to a frame. The kernel omits checksums between namespaces."""
    if frame[12:14] != b"\x08\x00" or frame[23] not in (6, 17):
        return frame
    at, end = 14 + (frame[14] & 15) * 4, 14 + int.from_bytes(frame[16:18], "big")
    place = at + (16 if frame[23] == 6 else 6)
    body = frame[at:place] + b"\0\0" + frame[place + 2 : end]
    pseudo = frame[26:34] + bytes([0, frame[23]]) + len(body).to_bytes(2, "big")
    data = pseudo + body + b"\0" * (len(body) % 2)
    total = sum(int.from_bytes(data[i : i + 2], "big") for i in range(0, len(data), 2))
    while total >> 16:
        total = (total & 0xFFFF) + (total >> 16)
    return frame[:place] + (~total & 0xFFFF).to_bytes(2, "big") + frame[place + 2 :]


def enter(fd):
    """Moves this thread to another network namespace."""
    if _libc.setns(fd, NEW_NET) != 0:
        raise lab.CannotRun(f"setns: {os.strerror(ctypes.get_errno())}")


class NameServer:
    """A name server on a host, and a `/etc/resolv.conf` for processes that use it.

    It has one name, with the addresses of all hosts. It uses the host's address,
    unless `at` selects another address of this host.
    """

    def __init__(self, show, host, name, addresses, at=None):
        at = at or host.address
        self.conf = pathlib.Path(show.dir) / "resolv.conf"
        self.conf.write_text(f"nameserver {at}\noptions timeout:1\n")
        script = pathlib.Path(__file__).with_name("nameserver.py")
        self.process = show.spawn(host.inside("/usr/bin/env", "python3", script, at, name, *addresses))
        host.wait_bound(53)

    def asked_by(self, argv):
        """A command that runs `argv` with this name server."""
        mount = f"mount --bind {self.conf} /etc/resolv.conf && exec \"$@\""
        return ["/usr/bin/unshare", "--mount", "/bin/sh", "-c", mount, "sh", *map(str, argv)]
