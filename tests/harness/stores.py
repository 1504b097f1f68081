"""Stores: clusters of etcd and of dui, with the same interface for shows.

    store = Dui(show, 3, directory, 20_000)
    leader = store.leader()
    store.members[leader].kill(); store.start(leader)

`Loader` runs the program in `etcd-load`, which uses etcd's own client for Go.
"""

import copy
import fcntl
import itertools
import json
import os
import pathlib
import re
import shutil
import signal
import ssl
import subprocess
import time

from tests.harness import lab, net, peers
from tests.harness.access import OPEN
from tests.harness.founding import Founding
from tests.harness.nodes import FellShort, ask, tail

# The Go sources of Debian's packages. They contain etcd's client and its tests.
GO_SOURCES = pathlib.Path("/usr/share/gocode")
# The size of a value. `etcd-load` uses the same size.
VALUE = 256
# All members run on one machine. So each needs its own ports, for clients, for
# other members and for health checks.
PORTS_EACH = 3
LED_S = 30
# The client port of a member that has a host of its own.
STORE_PORT = 2_379
# The longest time until `etcd-load` is ready. Ten thousand watches take some seconds.
READY_S = 120


class Store:
    """Members on 127.0.0.1, with their data in this directory. A subclass knows how
    to start a member. Each member also gets `more_flags`.
    """

    access = OPEN

    def __init__(self, show, count, directory, first_port, more_flags=()):
        self.more_flags = more_flags
        self.show, self.directory, self.count = show, pathlib.Path(directory), count
        self.directory.mkdir(parents=True)
        self.ports = [first_port + PORTS_EACH * number for number in range(count)]
        self.members = [None] * count
        for number in range(count):
            self.start(number)

    @property
    def places(self):
        return [f"127.0.0.1:{port}" for port in self.ports]

    @property
    def logs(self):
        return [self.show.dir / f"{type(self).__name__}-{port}.log" for port in self.ports]

    def start(self, number, out=os.devnull):
        """Starts a member. If it ran before, it still has its data."""
        self.members[number] = self.show.spawn([*self.command(number), *self.more_flags], self.logs[number], out)

    def ask(self, place, method, path, body=None):
        """Status and bytes of a response of a node of this store."""
        return ask(place, method, path, body, self.access.headers, self.access.tls)

    def call(self, place, method, request=None):
        """Calls a method by the JSON gateway of a node of this store."""
        return call(place, method, request, self.access.tls, self.access.headers)

    def leader(self):
        """Waits until all members report the same leader. Returns the number of the leader."""
        deadline = time.monotonic() + LED_S
        while time.monotonic() < deadline:
            number = leader_of(self.places, self.access.tls, self.access.headers)
            if number is not None:
                return number
            time.sleep(0.05)
        raise FellShort(f"not within {LED_S} s: all members of {type(self).__name__} name one leader; "
                        + "; ".join(tail(log) for log in self.logs))

    def wait_until_current(self, number):
        """Waits until a member that was started again has applied all records that exist now."""
        wanted, deadline = self.applied(self.leader()), time.monotonic() + LED_S
        while self.applied(number) < wanted:
            if time.monotonic() > deadline:
                raise FellShort(f"not within {LED_S} s: member {number} has applied record {wanted}")
            time.sleep(0.05)

    def applied(self, number):
        """The index of the last record that a member has applied."""
        return int(self.call(self.places[number], "maintenance/status").get("raftAppliedIndex", 0))

    def end(self):
        """Ends all members, and deletes their data."""
        for member in self.members:
            member.kill()
        shutil.rmtree(self.directory, ignore_errors=True)


class Dui(Store):
    """A cluster of `dui init` and `dui join`, in which the managers vote. Its clients need `access`.

    With `key_files`, the nodes use `dui run`, which needs no key on loopback. They have no TLS and no tokens,
    and the constructor does not wait for them.
    """

    def __init__(self, show, count, directory, first_port, more_flags=(), key_files=False):
        self.founding = None if key_files else Founding(show)
        super().__init__(show, count, directory, first_port, more_flags)
        if self.founding:
            net.wait_for(f"{count} managers vote", self._all_vote, LED_S)

    def command(self, number):
        data = self.directory / str(number)
        expect = [] if self.founding else ["--expect", self.count]
        return [*self._node(f"m{number}", self.ports[number], "manager", data), *expect, "--data-dir", data]

    def start(self, number):
        if not self.founding or self.founding.tickets:
            super().start(number)
            return
        super().start(number, self.founding.out)
        self.founding.finish(self.members[number], self.logs[number], self.directory / str(number), self.places[number])
        self.access = self.founding.access

    def applied(self, number):
        # While a manager reads its state, its status has the numbers of the leader.
        metrics = ask(health(self.ports[number]), "GET", "/metrics")[1]
        found = re.search(rb"^dui_raft_log_applied (\d+)", metrics, re.MULTILINE)
        return int(found[1]) if found else 0

    def add(self):
        """Starts another manager, which is a stand-by. Returns its number."""
        self.ports.append(self.ports[-1] + PORTS_EACH)
        self.members.append(None)
        self.start(len(self.ports) - 1)
        return len(self.ports) - 1

    def worker(self, port, *flags):
        """Starts a worker. `port` is the first of its ports. Returns its
        process when the worker knows all managers.
        """
        data = self.directory / f"w{port}"
        own = ["--data-dir", data] if self.founding else []
        worker = self.show.spawn([*self._node(f"w{port}", port, "worker", data), "--role", "worker", *own, *flags],
                                 self.show.dir / f"worker-{port}.log" if self.founding else os.devnull)
        deadline = time.monotonic() + LED_S
        while time.monotonic() < deadline:
            try:
                if len(self.call(f"127.0.0.1:{port}", "cluster/member/list").get("members", [])) == len(self.ports):
                    return worker
            except (OSError, FellShort):
                pass
            time.sleep(0.05)
        raise FellShort(f"not within {LED_S} s: a worker knows all managers")

    def _node(self, name, port, role, data):
        if self.founding:
            line = [*self.founding.line(data, role), "--bind", "127.0.0.1"]
        else:
            others = ",".join(f"127.0.0.1:{other + 1}" for other in self.ports if other != port)
            line = ["run", *(["--join", others] if others else [])]
        return [self.show.binary, *line, "--log-format", "json", "--name", name, "--cluster", self.directory.name,
                "--client-port", port, "--peer-port", port + 1, "--health-port", port + 2, "--discovery", "none"]

    def _all_vote(self):
        status, text = self.ask(self.places[0], "GET", "/v1/managers")
        if status != 200 or (said := json.loads(text))["changing"]:
            return False
        return sum(row["part"] in ("leader", "voter") for row in said["managers"]) == self.count


class DuiWithKeyFiles(Dui):
    """For programs that take the class of a store."""

    def __init__(self, show, count, directory, first_port, more_flags=()):
        super().__init__(show, count, directory, first_port, more_flags, key_files=True)


class Etcd(Store):
    """A cluster of etcd."""

    def command(self, number):
        client, peer = (f"http://127.0.0.1:{self.ports[number] + offset}" for offset in (0, 1))
        members = ",".join(f"m{other}=http://127.0.0.1:{port + 1}" for other, port in enumerate(self.ports))
        return [peers.etcd(), "--name", f"m{number}", "--data-dir", self.directory / str(number),
                "--log-level", "error", "--listen-client-urls", client, "--advertise-client-urls", client,
                "--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer, "--initial-cluster", members]


class OnHosts:
    """A member of a store on each host; a subclass has its command."""

    # The SSL context for requests, if the members have TLS.
    tls: ssl.SSLContext | None = None

    def __init__(self, show, hosts, home):
        self.show, self.hosts, self.home = show, hosts, home
        self.places = [self.gateway(host) for host in hosts]
        self.key = show.key_file(f"key-{hosts[0].number}")
        home.mkdir()
        self.running = {}
        for host in hosts:
            self.start(host)
        self.leader()

    def gateway(self, host):
        """Where the member on this host takes requests in JSON."""
        return f"{host.ip}:{STORE_PORT}"

    def start(self, host):
        log = self.show.dir / f"{type(self).__name__}-{host.number}.log"
        self.running[host] = self.show.spawn(host.inside(*self.command(host, self.home / f"store-{host.number}")), log)

    def leader(self):
        """The host of the leader, once all members name it."""
        def named():
            number = leader_of(self.places, self.tls)
            return None if number is None else self.hosts[number]
        return net.wait_for("all members of the store name one leader", named, LED_S)

    def move_leader(self, host: net.Host) -> None:
        """Makes the member on this host the leader."""
        leader = self.leader()
        if leader is not host:
            member = call(self.gateway(host), "maintenance/status", tls=self.tls)["header"]["member_id"]
            call(self.gateway(leader), "maintenance/transfer-leadership", {"targetID": member}, self.tls)
            net.wait_for("the leader of the store has moved", lambda: self.leader() is host, LED_S)

    def wait_until_current(self):
        """Waits until each member has all changes that any member has now."""
        def revisions():
            request = {"key": "AA==", "serializable": True}
            return [int(call(place, "kv/range", request, self.tls)["header"]["revision"]) for place in self.places]
        self.leader()
        wanted = max(revisions())
        net.wait_for("all members of the store are current", lambda: min(revisions()) >= wanted, LED_S)

    def end(self):
        for process in self.running.values():
            process.kill()


class DuiOnHosts(OnHosts):
    def command(self, host, data):
        return [self.show.binary, "run", "--log-format", "json", "--role", "manager", "--expect", len(self.hosts),
                "--bind", host.ip, "--client-port", STORE_PORT, "--api-insecure", "--name", f"m{host.number}",
                "--key-file", self.key, "--data-dir", data]


class EtcdOnHosts(OnHosts):
    def command(self, host, data):
        client, peer = f"http://{host.ip}:{STORE_PORT}", f"http://{host.ip}:{STORE_PORT + 1}"
        members = ",".join(f"m{other.number}=http://{other.ip}:{STORE_PORT + 1}" for other in self.hosts)
        return [peers.etcd(), "--name", f"m{host.number}", "--data-dir", data, "--log-level", "error",
                "--listen-client-urls", client, "--advertise-client-urls", client, "--listen-peer-urls", peer,
                "--initial-advertise-peer-urls", peer, "--initial-cluster", members]


def leader_of(places, tls=None, headers=None):
    """The number of the member that all members at these addresses report as the
    leader. None if they do not agree.
    """
    try:
        answers = [call(place, "maintenance/status", tls=tls, headers=headers) for place in places]
    except (OSError, ValueError, FellShort):
        return None
    named = {answer.get("leader") for answer in answers}
    ids = [answer["header"]["member_id"] for answer in answers]
    leader = named.pop()
    return ids.index(leader) if not named and leader in ids else None


def call(place, method, request=None, tls=None, headers=None):
    """Calls a method by the JSON gateway. Returns its answer."""
    status, text = ask(place, "POST", f"/v3/{method}", json.dumps(request or {}), headers, tls)
    if status != 200:
        raise FellShort(f"/v3/{method} at {place}: {status} {text[:300]!r}")
    return json.loads(text)


def health(port):
    """The health port of the node with this client port."""
    return f"127.0.0.1:{port + 2}"


class Loader:
    """Builds and runs the program in `etcd-load`."""

    def __init__(self, show):
        self.show, self._flags = show, []
        target = lab.target().resolve()
        self.program = target / "go-etcd-load"
        # Debian's sources have no modules. So Go must also find dui's client by its path.
        client = target / "gopath/src/github.com/buming/dui/clients/go"
        # Several shows may start at once.
        with open(lab.out() / "etcd-load.lock", "w") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            shutil.rmtree(client, ignore_errors=True)
            shutil.copytree(lab.REPO / "clients" / "go", client)
            go("build", "-o", self.program, ".", cwd=lab.HERE / "etcd-load", path=f"{target / 'gopath'}:{GO_SOURCES}")

    def of(self, store):
        """The same program, as a client of this store."""
        other = copy.copy(self)
        other._flags = store.access.flags("-ca", "-token")
        return other

    def begin(self, command, count, places, *flags):
        """Starts a command, and does not wait for its first result."""
        return Running(self.show, [self.program, "-n", count, *self._flags, *flags, command, *places])

    def run(self, command, count, places, timeout_s=600):
        """Runs a command until it ends by itself. Returns its result."""
        running = self.begin(command, count, places)
        result = running.result(timeout_s)
        running.process.wait(10)
        return result

    def start(self, *arguments):
        """Starts a command that runs until it is stopped. Waits for its first result."""
        running = self.begin(*arguments)
        running.result(READY_S)
        return running


class Running:
    """A running program. Each line of its output is a result in JSON."""

    _numbers = itertools.count()

    def __init__(self, show, argv):
        self._name = pathlib.Path(argv[0]).name
        name = f"{self._name}-{next(self._numbers)}"
        self._out, self.log = show.dir / f"{name}.out", show.dir / f"{name}.log"
        self._out.touch()
        self._read = 0
        self.process = show.spawn(argv, self.log, self._out)

    def result(self, timeout_s=30):
        """Waits for the next result."""
        deadline = time.monotonic() + timeout_s
        while True:
            # Check this before reading, because the last result may come just before the end.
            has_ended = self.process.wait(0) is not None
            lines = self._out.read_text().splitlines(keepends=True)[self._read:]
            if lines and lines[0].endswith("\n"):
                self._read += 1
                return json.loads(lines[0])
            if has_ended or time.monotonic() > deadline:
                why = "has ended" if has_ended else f"has no result within {timeout_s} s"
                raise FellShort(f"{self._name} {why}: {tail(self.log)}")
            time.sleep(0.01)

    def report(self):
        """The results of the command `puts` since the last report."""
        self.process.signal(signal.SIGUSR1)
        return self.result()

    def end(self):
        self.process.signal(signal.SIGTERM)
        self.process.wait(10)


def go(*arguments, cwd, path):
    """Runs Go with these sources, without modules."""
    lab.need("go", "apt-get install golang-go")
    if not (GO_SOURCES / "src/go.etcd.io/etcd/clientv3").is_dir():
        raise lab.CannotRun("the sources of etcd for Go are missing: apt-get install golang-etcd-server-dev")
    environment = os.environ | {"GO111MODULE": "off", "GOFLAGS": "", "GOPATH": str(path)}
    subprocess.run(["go", *map(str, arguments)], cwd=cwd, env=environment, check=True)
