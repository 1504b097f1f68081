"""Faults: causes one fault after another on the hosts of managers.

A fault is a context. It begins with the context, and is repaired at its end.

    with faults.cut(town) as what:
        show.say(what); lab.pause(5)
"""

import contextlib
import ctypes
import glob
import json
import os
import shutil
import signal
import threading
import time

from tests.harness import lab, net
from tests.harness.founding import Founding

PORT = "7777"
MANAGERS = 5
# The size of each disk. It is small, so that a fault can fill the disk.
DISK = "512m"
# The additional time of each sync on a slow disk.
SYNC_US = 200_000
NEW_MOUNTS = 0x20000
# How long a node has time to end. It may have to wait for its disk and for other nodes.
END_S = 30


def tmpfs(place):
    net.sh("mount", "-t", "tmpfs", "-o", f"size={DISK},mode=700", "disk", place)


def ext4(place):
    """Mounts a file system that can be frozen. Its image is a file next to `place`."""
    lab.need("mkfs.ext4", "apt-get install e2fsprogs")
    image = place.with_suffix(".ext4")
    net.sh("mkfs.ext4", "-q", "-b", 4096, "-m", 0, image, DISK)
    net.sh("mount", "-o", "loop,discard", image, place)
    place.chmod(0o700)


@contextlib.contextmanager
def disks(show, hosts, mount=tmpfs):
    """Creates a small disk in memory for each host. Other processes cannot see these disks."""
    if ctypes.CDLL(None, use_errno=True).unshare(NEW_MOUNTS) != 0:
        raise lab.CannotRun(f"no mount namespace ({os.strerror(ctypes.get_errno())}): run this as root")
    net.sh("mount", "--make-rprivate", "/")
    with contextlib.ExitStack() as mounted:
        for place in (disk(show, host) for host in hosts):
            place.mkdir(mode=0o700)
            mount(place)
            mounted.callback(net.sh, "umount", "--lazy", place)
        yield


def disk(show, host):
    """The data directory of the node on this host."""
    return show.dir / f"data-{host.number}"


class Managers:
    """Nodes with data directories, each on its own host. The first `count` nodes are managers.

    The first node that starts runs `dui init`, and the others `dui join`. Each host then has the `access`
    of the cluster. With `key_files`, all run `dui run` with a cluster key, and have no TLS and no tokens.
    """

    def __init__(self, show, hosts, chance, count, key_files=False, **options):
        self.show, self.hosts, self.chance, self.count = show, hosts, chance, count
        self.key_files = key_files
        self.founding = None if key_files else Founding(show)
        self.exits, self.begun = [], time.monotonic()
        self.cluster = net.HostCluster(show, hosts, key=show.key_file() if key_files else None, data=True, **options)

    def start(self, host):
        """Starts the node of a host."""
        role, founding = self.role(host), self.founding
        if self.key_files:
            flags = ["--expect", self.count] if role == "manager" else []
            return self.cluster.start("--client-port", PORT, *flags, host=host, role=role)
        line = founding.line(disk(self.show, host), role)
        if line != ["init"]:
            return self.cluster.start("--client-port", PORT, host=host, role=role, line=line)
        node = self.cluster.start("--client-port", PORT, host=host, role=role, line=line, out=founding.out)
        with host.entered():
            founding.finish(node.process, node.log, disk(self.show, host), f"127.0.0.1:{PORT}")
        node.headers, node.tls = dict(founding.access.headers), founding.access.tls
        for each in self.hosts:
            each.access = founding.access
        return node

    def role(self, host):
        return "manager" if host.number <= self.count else "worker"

    def invite(self, role, without=None):
        """The token of a new invitation. Unlike the lines of `dui init`, it names all managers."""
        return self.operate("/v1/invitations", without, json.dumps({"role": role}))["token"]

    def managers(self):
        return [node for node in self.cluster.live if node.slot <= self.count]

    def victim(self):
        """A random manager. It is the leader in half of the cases, if a manager knows one."""
        if self.chance.random() < 0.5:
            for node in filter(is_ready, self.managers()):
                with contextlib.suppress(lab.FellShort):
                    name = node.get("/v1/leader")["name"]
                    for leader in self.managers():
                        if name_of(leader) == name:
                            return leader
        return self.chance.choice(self.managers())

    def kill(self, node):
        self.cluster.gone(node)
        node.process.kill()

    def others(self, node):
        return [host for host in self.hosts if host is not node.host]

    def operate(self, path, without, body=b""):
        """Lets another manager run a command. Repeats it until there is a leader. Returns the answer."""
        def done():
            for node in filter(is_ready, self.managers()):
                if node is not without:
                    with contextlib.suppress(lab.FellShort):
                        return [node.post(path, body)]
            return False
        return net.wait_for(f"POST {path}", done, 60)[0]

    def start_ended(self):
        """Restarts all nodes that have ended by themselves, and records that."""
        for node in list(self.cluster.live):
            if node.process.wait(0) is not None:
                self.exits.append(f"{name_of(node)} ended with {node.process.exit}: {node.log}")
                self.cluster.gone(node)
                self.start(node.host)


class Town(Managers):
    """Five managers and a worker. Each has its own host with one of the `disks`.

    The wall clock of the last manager can jump.
    """

    def __init__(self, show, hosts, chance):
        lab.need("strace", "apt-get install strace")
        super().__init__(show, hosts, chance, MANAGERS, wrap=self._with_clock)
        # For the last manager, whose clock changes.
        self.test_build = lab.dynamic(show.binary)
        self.clock = show.dir / "clock"
        self.set_clock("+0")
        for host in self.hosts:
            self.start(host)
        self.cluster.wait_all_see_all(60)
        self.cluster.wait("there is a leader", self.cluster.leader, 60)
        net.wait_for("all managers vote", self._all_vote, 60)

    def _all_vote(self):
        with contextlib.suppress(lab.FellShort):
            said = self.cluster.live[0].get("/v1/managers")
            voters = sum(row["part"] in ("leader", "voter") for row in said["managers"])
            return voters == MANAGERS and not said["changing"]
        return False

    def set_clock(self, offset):
        """Sets the wall clock of the last manager."""
        # Replace the whole file, because the node can read it at any time.
        new = self.clock.with_suffix(".new")
        new.write_text(offset + "\n")
        new.rename(self.clock)

    def _with_clock(self, argv):
        """The command that starts a node."""
        if f"h{MANAGERS:02}" not in argv:
            return argv
        return ["/usr/bin/env", f"LD_PRELOAD={faketime()}", f"FAKETIME_TIMESTAMP_FILE={self.clock}",
                "FAKETIME_CACHE_DURATION=1", "FAKETIME_DONT_FAKE_MONOTONIC=1", self.test_build, *argv[1:]]


def faketime():
    """The library that changes the wall clock of a process."""
    library = next(iter(glob.glob("/usr/lib/*/faketime/libfaketime.so.1")), None)
    if not library:
        raise lab.CannotRun("libfaketime is missing: apt-get install faketime")
    return library


def name_of(node):
    """The name of a node. It is known even if the node has not logged anything yet."""
    return f"h{node.slot:02}"


def is_ready(node):
    """Whether the node has an API that can answer."""
    node.read()
    return node.ready


@contextlib.contextmanager
def kill(town):
    node = town.victim()
    town.kill(node)
    yield f"kill -9 of {name_of(node)}"
    town.start(node.host)


@contextlib.contextmanager
def kill_all(town):
    """Kills all managers at the same time. Each starts again in the term in which it ended."""
    hosts = [node.host for node in town.managers()]
    for node in town.managers():
        town.kill(node)
    yield "kill -9 of all managers"
    for host in hosts:
        town.start(host)


@contextlib.contextmanager
def stop(town):
    node = town.victim()
    node.process.signal(signal.SIGSTOP)
    yield f"SIGSTOP of {name_of(node)}"
    node.process.signal(signal.SIGCONT)


@contextlib.contextmanager
def cut(town):
    """Cuts a manager and another node off from the others. A majority remains."""
    node = town.victim()
    some = [node.host, town.chance.choice(town.others(node))]
    net.partition(some, [host for host in town.hosts if host not in some])
    yield "cut off: " + ", ".join(f"h{host.number:02}" for host in some)
    net.heal()


@contextlib.contextmanager
def cut_one_way(town):
    node = town.victim()
    ways = {"from": "iifname", "to": "oifname"}
    way = town.chance.choice(list(ways))
    net.drop("one", f'{ways[way]} "{node.host.port}" drop')
    yield f"no packet goes {way} {name_of(node)}"
    net.heal("one")


@contextlib.contextmanager
def dropping(table, *rules):
    net.drop(table, *rules)
    yield
    net.heal(table)


def narrowed(host):
    """The link of this host drops packets of more than 1,400 bytes, and tells nobody."""
    rules = (f'{way} "{host.port}" meta length > 1400 drop' for way in ("iifname", "oifname"))
    return dropping(f"narrow{host.number}", *rules)


def severed(one, other):
    """Only the link between these two hosts is cut."""
    both = net.ports([one, other])
    return dropping(f"link{one.number}x{other.number}", f"iifname {both} oifname {both} drop")


@contextlib.contextmanager
def starved(*processes, stop_s=0.2, run_s=0.01):
    """These processes are stopped and run in turns."""
    over = threading.Event()

    def starve():
        while not over.is_set():
            for number, seconds in (signal.SIGSTOP, stop_s), (signal.SIGCONT, run_s):
                for process in processes:
                    process.signal(number)
                over.wait(seconds)

    thread = threading.Thread(target=starve, daemon=True)
    thread.start()
    try:
        yield
    finally:
        over.set()
        thread.join()


@contextlib.contextmanager
def narrow(town):
    node = town.victim()
    with narrowed(node.host):
        if is_ready(node):
            with contextlib.suppress(lab.FellShort):
                node.put("/v1/consistent/large", bytes(2_000))
        yield f"the link of {name_of(node)} drops large packets"


@contextlib.contextmanager
def cut_link(town):
    node = town.victim()
    with severed(node.host, town.hosts[-1]):
        # A detour begins only after some seconds.
        lab.pause(4)
        yield f"only the link between {name_of(node)} and the last host is cut"


@contextlib.contextmanager
def starve(town):
    node = town.victim()
    with starved(node.process):
        yield f"{name_of(node)} is stopped most of the time"


@contextlib.contextmanager
def slow_syncs(stage, pids, delay_us):
    calls = "fsync,fdatasync"
    slower = [stage.spawn([shutil.which("strace"), "-f", "-p", pid, "-o", "/dev/null", "-e", f"trace={calls}",
                           "-e", f"inject={calls}:delay_enter={delay_us}"]) for pid in pids]
    yield
    for process in slower:
        process.signal(signal.SIGINT)
        process.wait(10)


@contextlib.contextmanager
def slow_disk(town):
    node = town.victim()
    with slow_syncs(town.show, [node.process.pid], SYNC_US):
        yield f"each sync of {name_of(node)} takes {SYNC_US // 1000} ms longer"


@contextlib.contextmanager
def filled(place):
    filler = place / "filler"
    with open(filler, "wb", buffering=0) as file:
        for size in (1 << 20, 1 << 12):
            with contextlib.suppress(OSError):
                while file.write(bytes(size)):
                    pass
    yield
    filler.unlink()


@contextlib.contextmanager
def full_disk(town):
    node = town.victim()
    with filled(disk(town.show, node.host)):
        yield f"the disk of {name_of(node)} is full"


@contextlib.contextmanager
def clock_jump(town):
    offset = town.chance.choice(["-600", "-5", "+5", "+600"])
    town.set_clock(offset)
    yield f"the wall clock of h{MANAGERS:02} jumps by {offset} s, and back"
    town.set_clock("+0")


@contextlib.contextmanager
def demote(town):
    """Reduces the voters to three, and then makes all five managers vote again."""
    node = town.victim()
    town.operate(f"/v1/managers/{name_of(node)}/demote", node)
    yield f"{name_of(node)} is demoted"
    town.operate(f"/v1/managers/{name_of(node)}/promote", node)


@contextlib.contextmanager
def replace(town):
    """Removes a manager for good. A new manager with an empty disk replaces it."""
    node = town.victim()
    net.wait_for(f"{name_of(node)} is ready", lambda: is_ready(node), 30)
    town.cluster.gone(node)
    node.process.signal(signal.SIGTERM)
    if node.process.wait(END_S) is None:
        raise lab.FellShort(f"{name_of(node)} still runs {END_S} s after SIGTERM")
    # This needs `force`, because other nodes may not know yet that the node has left. The first
    # request may also have succeeded although its answer was lost.
    town.operate(f"/v1/members/{node.id}/forget?force=true", node)
    for place in disk(town.show, node.host).iterdir():
        shutil.rmtree(place) if place.is_dir() else place.unlink()
    if town.founding:
        town.founding.tickets["manager"] = town.invite("manager", node)
    yield f"{name_of(node)} is forgotten, and replaced"
    town.start(node.host)


ALL = [kill, kill_all, stop, cut, cut_one_way, narrow, cut_link, starve, slow_disk, full_disk, clock_jump, demote,
       replace]


def parts(whole, most):
    """Divides a time into parts that are no longer than `most`."""
    while whole > 0:
        yield min(whole, most)
        whole -= most


def play(town, seconds, more=()):
    """Causes one fault after another for this time, each once in a round. At the end, everything is repaired."""
    begun, every, left = time.monotonic(), [*ALL, *more], []
    while time.monotonic() < begun + seconds:
        left = left or town.chance.sample(every, len(every))
        with left.pop()(town) as what:
            town.show.say(f"     {time.monotonic() - town.begun:6.1f} s: {what}")
            lab.pause(town.chance.uniform(0.5, 8))
        lab.pause(town.chance.uniform(0, 4))
        town.start_ended()
