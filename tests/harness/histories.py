"""Histories: clients of the consistent entries record their requests, the times and the answers.

Each client runs on a host and uses the node of this host. `dui-linearizability` checks
the result, and defines the format of a history. Half of the clients use etcd's API. If
a write gets no answer there, its result stays unknown. The other clients use dui's API,
and repeat a write until there is an answer. The write has an id, so it is only done
once.
"""

import base64
import http.client
import itertools
import json
import os
import random
import subprocess
import threading
import time

from tests.harness import lab, net, nodes

CLIENT_PORT = 7777
CLIENTS_EACH = 2
# The mean time between two operations of a client.
PAUSE_S = 0.01
# The longest time to wait for an answer. The node itself waits 5 s for a leader.
ANSWER_S = 8
REPEAT_S = 30
# A few keys are in use at the same time, so operations on the same key overlap.
# After this number of operations, the clients use new keys, because the search
# takes longer for a long history.
SLOTS, OPERATIONS_EACH = 5, 200
LEASE_S = 20
# A lease may live longer than its ttl. The time without a leader does not
# count, and a new leader only knows the remaining time to some seconds.
LEASE_S_MAX = 3 * LEASE_S


class NotDone(Exception):
    """The operation has changed nothing."""


class Unknown(Exception):
    """It is unknown whether the write was done, or will be done later."""


class Keys:
    """The keys of a history. Each write gets a value that no other write has."""

    def __init__(self, prefix):
        self.prefix = prefix
        self._turns, self._values = itertools.count(), itertools.count(1)

    def key(self, slot):
        return f"{self.prefix}/{self._number()}/{slot}"

    def value(self):
        return next(self._values)

    def all(self):
        return [f"{self.prefix}/{number}/{slot}" for number in range(self._number() + 1) for slot in range(SLOTS)]

    def _number(self):
        return next(self._turns) // (SLOTS * OPERATIONS_EACH)


class InHost(threading.Thread):
    """A thread on a host that sends requests to the node there, until `stop` is set."""

    def __init__(self, host):
        super().__init__(daemon=True)
        self.host, self.stop = host, False
        self._connection = None

    def run(self):
        namespace = os.open(f"/proc/{self.host.keeper.pid}/ns/net", os.O_RDONLY)
        net.enter(namespace)
        os.close(namespace)
        while not self.stop:
            self.turn()

    def send(self, method, path, body=None, headers=None):
        """Sends a request. Returns the status and the JSON of the response."""
        if not self._connection:
            connection = nodes.connection_to(f"127.0.0.1:{CLIENT_PORT}", ANSWER_S, self.host.access.tls)
            try:
                connection.connect()
            except OSError as error:
                connection.close()
                raise NotDone from error
            self._connection = connection
        try:
            headers = self.host.access.headers | (headers or {})
            self._connection.request(method, path, body and json.dumps(body), headers)
            answer = self._connection.getresponse()
            return answer.status, json.loads(answer.read() or "{}")
        except (OSError, http.client.HTTPException, ValueError) as error:
            self._connection.close()
            self._connection = None
            raise Unknown from error

    def etcd(self, method, request):
        """Calls a method of etcd's API, and returns its answer."""
        status, answer = self.send("POST", f"/v3/{method}", request)
        if status == 200:
            return answer
        # Only this error says that nothing was done.
        raise NotDone if answer.get("message") == "etcdserver: no leader" else Unknown

    def value_in_etcd(self, key, stale=False):
        return first(self.etcd("kv/range", {"key": coded(key), "serializable": stale}).get("kvs"), coded=True)


class Client(InHost):
    """Reads, writes and swaps random values. A subclass has the API. With `stale`,
    any manager may answer reads.
    """

    def __init__(self, host, keys, path, stale, pause_s):
        super().__init__(host)
        self.keys, self.stale, self.pause_s = keys, stale, pause_s
        self.chance = random.Random(path.name)
        self.count = 0
        self._file = open(path, "w", encoding="utf-8")
        # The last known value of each key. A swap expects this value.
        self._known = {}

    def run(self):
        with self._file:
            super().run()

    def turn(self):
        time.sleep(self.chance.uniform(0, 2 * self.pause_s))
        slot = self.chance.randrange(SLOTS)
        key, dice = self.keys.key(slot), self.chance.random()
        known, old = self._known.get(slot, (None, None))
        called = time.monotonic_ns()
        try:
            if dice < 0.5:
                value = self.read(key)
                self._note(key, called, f"read {shown(value)}")
            elif dice < 0.75:
                value = self._change(key, called, [old if known == key else None])
            else:
                value = self._change(key, called, [])
        except NotDone:
            # Without this pause, the next operation would fail at once.
            time.sleep(0.05)
        except Unknown:
            pass
        else:
            self._known[slot] = key, value

    def _change(self, key, called, expected):
        """Writes a new value, or sometimes deletes the key. Returns the value after that.

        If `expected` has a value, the key only changes if it still has this value.
        """
        new = self.keys.value() if self.chance.random() < 0.9 else None
        olds = "".join(f"{shown(old)} " for old in expected)
        asked = f"{'swap' if expected else 'write'} {olds}{shown(new)}"
        try:
            is_done, found = self.change(key, new, expected)
        except Unknown:
            self._note(key, called, asked, is_answered=False)
            raise
        self._note(key, called, asked if is_done else f"refused {olds}{shown(found)}")
        return new if is_done else found

    def _note(self, key, called, action, is_answered=True):
        self.count += 1
        self._file.write(f"{key} {called} {time.monotonic_ns() if is_answered else '-'} {action}\n")


class EtcdClient(Client):
    """A client that uses etcd's API."""

    def read(self, key):
        return self.value_in_etcd(key, self.stale)

    def change(self, key, new, expected):
        name = coded(key)
        write = {"request_put": {"key": name, "value": coded(new)}} if new else {"request_delete_range": {"key": name}}
        compare = [{"key": name, "target": "VALUE", "value": coded(old)} if old else
                   {"key": name, "target": "VERSION", "version": "0"} for old in expected]
        done = self.etcd("kv/txn", {"compare": compare, "success": [write],
                                    "failure": [{"request_range": {"key": name}}]})
        if done.get("succeeded"):
            return True, None
        return False, first(done["responses"][0]["response_range"].get("kvs"), coded=True)


class OurClient(Client):
    """A client that uses dui's API."""

    def __init__(self, *arguments):
        super().__init__(*arguments)
        self._series, self._number = os.urandom(8).hex(), 0

    def read(self, key):
        status, answer = self.send("GET", f"/v1/consistent/{key}" + "?stale=true" * self.stale)
        if status not in (200, 404):
            raise NotDone
        return first([answer] if status == 200 else [])

    def change(self, key, new, expected):
        write = {"op": "put", "key": key, "value": str(new)} if new else {"op": "delete", "key": key}
        compare = [{"key": key, "value": str(old)} if old else {"key": key, "version": 0} for old in expected]
        done = self._once({"compare": compare, "success": [write], "failure": [{"op": "get", "key": key}]})
        if done["succeeded"]:
            return True, None
        return False, first(done["results"][0].get("entries"))

    def _once(self, txn):
        """Sends a transaction until there is an answer."""
        self._number += 1
        until = time.monotonic() + REPEAT_S
        while time.monotonic() < until:
            try:
                status, answer = self.send("POST", "/v1/consistent:txn", txn,
                                           {"Dui-Request-Id": f"{self._series}-{self._number}"})
                if status == 200:
                    return answer
            except (NotDone, Unknown):
                pass
            time.sleep(0.05)
        raise Unknown


class Lessee(InHost):
    """Creates entries with a lease that nobody renews. Measures how long each entry exists."""

    def __init__(self, host):
        super().__init__(host)
        self._numbers = itertools.count()
        # The shortest and the longest possible life of each entry, in seconds.
        self.lives = []

    def turn(self):
        # Each entry has a new key, so that a late write cannot give the next entry this lease.
        key = f"leased/{self.host.number}/{next(self._numbers)}"
        try:
            called = time.monotonic()
            lease = self.etcd("lease/grant", {"TTL": LEASE_S})["ID"]
            granted = time.monotonic()
            self.etcd("kv/put", {"key": coded(key), "value": coded(1), "lease": lease})
        except (NotDone, Unknown):
            time.sleep(1)
            return
        seen = granted
        while not self.stop:
            time.sleep(0.2)
            asked = time.monotonic()
            try:
                value = self.value_in_etcd(key)
            except (NotDone, Unknown):
                continue
            if value is None:
                self.lives.append((seen - granted, time.monotonic() - called))
                return
            seen = asked
            if seen - granted > LEASE_S_MAX:
                self.lives.append((seen - granted, seen - called))
                return

    def wrong(self):
        """All entries that existed for too short or too long a time."""
        return [f"{least:.1f} to {most:.1f} s" for least, most in self.lives if most < LEASE_S or least > LEASE_S_MAX]


class Recording:
    """Clients on all hosts, from now on."""

    def __init__(self, town, name, stale, pause_s=PAUSE_S):
        self.town, self.keys, self.files, self.clients = town, Keys(name), [], []
        for host in town.hosts:
            for number in range(CLIENTS_EACH):
                kind = (EtcdClient, OurClient)[number % 2]
                self.files.append(town.show.dir / f"{name}-{host.number}-{number}.history")
                self.clients.append(kind(host, self.keys, self.files[-1], stale, pause_s))
        for client in self.clients:
            client.start()

    @property
    def count(self):
        return sum(client.count for client in self.clients)

    def end(self, program):
        """Ends the clients, reads all keys once more, and checks everything."""
        if not all(client.is_alive() for client in self.clients):
            raise lab.FellShort("a client has ended by a mistake of its own: see stderr")
        end(self.clients)
        self.files.append(self.town.show.dir / f"{self.keys.prefix}-last.history")
        last_reads(self.town.cluster.live[0], self.keys, self.files[-1])
        return check(program, self.files)


def end(threads):
    for thread in threads:
        thread.stop = True
    for thread in threads:
        thread.join()


def first(entries, coded=False):
    """The value of the first entry, or `None` if there is none."""
    if not entries:
        return None
    value = entries[0]["value"]
    return int(base64.b64decode(value) if coded else value)


def coded(text):
    """Encodes a text as base64, as etcd's API needs it in JSON."""
    return base64.b64encode(str(text).encode()).decode()


def shown(value):
    """The form of a value in a history."""
    return value or "-"


def last_reads(node, keys, path):
    """Reads all keys again at the end, when nothing changes any more. No write may be missing."""
    values, cursor, called = {}, "", time.monotonic_ns()
    while cursor is not None:
        page = node.get(f"/v1/consistent?prefix={keys.prefix}/&limit=1000" + (cursor and f"&cursor={cursor}"))
        values.update((entry["key"], entry["value"]) for entry in page["entries"])
        cursor = page["cursor"]
    answered = time.monotonic_ns()
    lines = [f"{key} {called} {answered} read {shown(values.get(key))}\n" for key in keys.all()]
    path.write_text("".join(lines), encoding="utf-8")


def checker():
    """Builds `dui-linearizability`, and returns its path."""
    lab.need("cargo", "install Rust from https://rustup.rs")
    build = ["nice", "cargo", "build", "--quiet", "--release", "-p", "dui-linearizability"]
    subprocess.run(build, cwd=lab.REPO, check=True)
    return lab.target() / "release" / "dui-linearizability"


def check(program, files):
    """Whether these histories are linearizable together. Also returns the output of the checker."""
    done = subprocess.run([program, *files], capture_output=True, text=True)
    if done.returncode not in (0, 1):
        raise lab.CannotRun(f"{program}: {done.stderr.strip()}")
    return done.returncode == 0, done.stdout.splitlines()


def violations(said: list[str]) -> int:
    """How many keys the checker has proved wrong. A search that it gave up proves nothing."""
    return sum(": no order explains this answer: " in line for line in said)
