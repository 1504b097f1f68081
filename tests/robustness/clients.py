"""Clients: programs that write, watch and want a lock, and remember what the cluster has promised them.

Each client uses only the node of its host. It collects broken promises in `wrong`.
"""

import contextlib
import http.client
import itertools
import json
import time

from tests.harness import histories, nodes
from tests.harness.histories import NotDone, Unknown

PREFIX = "ledger/"
LOCK = "/v1/locks/held"
LOCK_TTL = "60s"


class Client(histories.InHost):
    """Repeats `step` with a pause. A step can fail, because nodes stop."""

    pause_s = 0.1

    def __init__(self, host):
        super().__init__(host)
        self.wrong = []

    def turn(self):
        with contextlib.suppress(NotDone, Unknown):
            self.step()
        time.sleep(self.pause_s)


class Writer(Client):
    """Writes each key once, so that no later write can hide a lost one. `kind` is shared or consistent."""

    def __init__(self, host, kind):
        super().__init__(host)
        self.kind = kind
        # For each key, the fields that its entry must have.
        self.acknowledged = {}
        self.succeeded_at = time.monotonic()
        self.revision = 0
        self._numbers = itertools.count(1)

    def step(self):
        number = next(self._numbers)
        key = f"{PREFIX}{self.host.number}/{number}"
        status, answer = self.send("PUT", f"/v1/{self.kind}/{key}", number)
        if status not in (200, 201):
            return
        stamp = "revision" if self.kind == "consistent" else "version"
        self.acknowledged[key] = {"value": str(number), stamp: answer[stamp]}
        self.succeeded_at = time.monotonic()
        if self.kind == "consistent":
            if answer["revision"] <= self.revision:
                self.wrong.append(f"revision {answer['revision']} follows {self.revision}")
            self.revision = answer["revision"]

    def lost(self, entries):
        """The acknowledged keys that are missing or different in these entries."""
        return [key for key, fields in self.acknowledged.items() if not fields.items() <= entries.get(key, {}).items()]


class Watcher(Client):
    """Watches the keys of the writers. If the watch ends, it resumes after the last change."""

    def __init__(self, host, revision):
        super().__init__(host)
        self.revision = revision
        # The key and the value of each change, by revision.
        self.seen = {}
        # The ranges of revisions that the node has reported as compacted.
        self.compacted = []
        # When the present watch began. None if there is no watch.
        self.opened_at = None
        self._is_compacted = False

    def step(self):
        if self._is_compacted:
            self._skip_to_present()
        # The timeout is longer than any fault, so that only the node ends a silent watch.
        connection = nodes.connection_to(f"127.0.0.1:{histories.CLIENT_PORT}", 300, self.host.access.tls)
        with contextlib.closing(connection), contextlib.suppress(OSError, http.client.HTTPException):
            path = f"/v1/watch?consistent={PREFIX}&rev={self.revision + 1}"
            connection.request("GET", path, headers=self.host.access.headers)
            answer = connection.getresponse()
            if answer.status == 200:
                self.opened_at = time.monotonic()
                self._follow(answer)
            else:
                self._is_compacted = json.load(answer)["code"] == "compacted"
        self.opened_at = None

    def differences(self, entries):
        """The revisions at which the watch differs from the final entries."""
        changes = {entry["revision"]: (key, entry["value"]) for key, entry in entries.items()}
        due = {revision for revision in changes if not any(revision in gap for gap in self.compacted)}
        return sorted(revision for revision in due | set(self.seen) if self.seen.get(revision) != changes.get(revision))

    def _follow(self, lines):
        event = None
        for line in lines:
            if not line.endswith(b"\n") or self.stop:
                return
            field, _, content = line.decode().strip().partition(": ")
            if field == "event":
                event = content
            elif field == "data" and event == "compacted":
                self._is_compacted = True
                return
            elif field == "data" and event == "consistent_changed":
                entry = json.loads(content)["entry"]
                if entry["revision"] <= self.revision:
                    self.wrong.append(f"a watch gives revision {entry['revision']} after {self.revision}")
                self.seen[entry["revision"]] = (entry["key"], entry["value"])
                self.revision = entry["revision"]

    def _skip_to_present(self):
        status, page = self.send("GET", f"/v1/consistent?prefix={PREFIX}&limit=1")
        if status != 200:
            raise NotDone
        self.compacted.append(range(self.revision + 1, page["revision"] + 1))
        self.revision, self._is_compacted = page["revision"], False


class Holder(Client):
    """Takes the lock, renews its lease, and writes under its guard. It must never lose the lock."""

    pause_s = 1

    def __init__(self, node):
        super().__init__(node.host)
        self.lease = node.post(f"/v1/leases?ttl={LOCK_TTL}")["id"]
        self.lock = node.post(f"{LOCK}/acquire?lease={self.lease}")
        self.writes = 0

    def step(self):
        status, answer = self.send("PUT", f"/v1/leases/{self.lease}")
        if status == 200:
            guard = f"lock={self.lock['key']}&token={self.lock['token']}"
            status, answer = self.send("PUT", f"/v1/consistent/guarded?{guard}", 1)
        self.writes += status == 200
        if status in (404, 409, 412):
            self.wrong.append(f"the holder has lost its lock: {answer}")


class Rival(Client):
    """Tries to take the lock of the holder. It must never get the lock."""

    pause_s = 1

    def __init__(self, node):
        super().__init__(node.host)
        self.lease = node.post("/v1/leases?ttl=30d")["id"]
        self.refusals = 0

    def step(self):
        status, answer = self.send("POST", f"{LOCK}/acquire?lease={self.lease}")
        self.refusals += status == 409
        if status == 200:
            self.wrong.append(f"the lock is granted twice: {answer}")
        elif status == 404:
            self.wrong.append(f"a lease is lost: {answer}")
