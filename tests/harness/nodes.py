"""Nodes: real `dui run` processes, with their logs and their API.

A show learns from a node's log how the node sees its peers, and since when. So the show
need not send requests to a node while it measures it.
"""

import datetime
import http.client
import json
import os
import signal
import time

STATES = {
    "member_alive": "alive",
    "member_suspect": "suspect",
    "member_failed": "failed",
    "member_left": "left",
}


class FellShort(Exception):
    """A required event did not happen. The text says what was seen instead."""


class Process:
    """A child process in its own session. It has no terminal, and gets no signals of the show."""

    def __init__(self, argv, log, out=os.devnull):
        env = {name: value for name, value in os.environ.items() if not name.startswith("DUI_")}
        create = os.O_WRONLY | os.O_CREAT | os.O_APPEND
        self.spawned = time.time()
        # Use posix_spawn, because it is faster than fork. A hundred starts take
        # tens of milliseconds.
        self.pid = os.posix_spawn(argv[0], argv, env, setsid=True, file_actions=[
            (os.POSIX_SPAWN_OPEN, 0, os.devnull, os.O_RDONLY, 0),
            (os.POSIX_SPAWN_OPEN, 1, out, os.O_WRONLY, 0),
            (os.POSIX_SPAWN_OPEN, 2, log, create, 0o600),
        ])
        self.exit = None

    def signal(self, number):
        """Sends a signal, if the process has not ended yet."""
        if self.exit is None:
            os.kill(self.pid, number)

    def wait(self, timeout_s):
        """The exit code, or None after `timeout_s`. A negative code is the number of a signal."""
        deadline = time.monotonic() + timeout_s
        while self.exit is None:
            pid, status = os.waitpid(self.pid, os.WNOHANG)
            if pid:
                self.exit = os.waitstatus_to_exitcode(status)
            elif time.monotonic() > deadline:
                return None
            else:
                time.sleep(0.005)
        return self.exit

    def kill(self):
        """Kills the process with SIGKILL, and waits for its end. Returns the
        time just before the kill.
        """
        before = time.time()
        self.signal(signal.SIGKILL)
        self.wait(5)
        return before


class Node:
    """One `dui run` process."""

    def __init__(self, show, argv, log, out=os.devnull):
        self.log = log
        self.process = show.spawn(argv, log, out)
        self.ready = None      # the fields of the line `ready`
        self.view = {}         # for each peer id: its state, since when, and the fields of the line
        self.lines = []        # all lines of the log until now
        self.headers = {}      # headers for each request to the API, such as a token
        self.tls = None        # the SSL context for requests, if the API has TLS
        self._offset = 0

    @property
    def id(self):
        return self.ready["id"]

    @property
    def name(self):
        return self.ready["member"]

    @property
    def peer(self):
        return self.ready["address"]

    @property
    def client(self):
        return self.ready["client"]

    def log_size(self):
        """The size of the log. It costs little to read, so a show can use it during a measurement.
        """
        try:
            return os.stat(self.log).st_size
        except FileNotFoundError:
            return 0

    def read(self):
        """Reads all complete lines that were logged since the last call."""
        try:
            with open(self.log, "rb") as file:
                file.seek(self._offset)
                new = file.read()
        except FileNotFoundError:
            return
        whole = new[: new.rfind(b"\n") + 1]
        self._offset += len(whole)
        for text in whole.splitlines():
            try:
                line = json.loads(text)
            except ValueError:
                raise FellShort(f"{self.log}: not JSON: {text[:200]!r}") from None
            line["at"] = datetime.datetime.fromisoformat(line["ts"]).timestamp()
            self._take(line)

    def _take(self, line):
        self.lines.append(line)
        event = line.get("event")
        if event == "log_lines_dropped":
            raise FellShort(f"{self.log}: the log has gaps, so it proves nothing")
        if event == "ready":
            self.ready = line
        elif event == "member_forgotten":
            self.view.pop(line["id"], None)
        elif event in STATES:
            self.view[line["id"]] = (STATES[event], line["at"], line)

    def events(self, kind):
        """All log lines with this event, the oldest first."""
        return [line for line in self.lines if line.get("event") == kind]

    def get(self, path):
        """Sends a GET request to the API."""
        return self._request("GET", path)

    def post(self, path, body=b""):
        """Sends a POST request to the API."""
        return self._request("POST", path, body)

    def put(self, path, body):
        """Sends a PUT request to the API."""
        return self._request("PUT", path, body)

    def answer(self, method, path, body=None):
        """Status and bytes of a response of the API, also if it is an error."""
        try:
            return ask(self.client, method, path, body, self.headers, self.tls)
        except OSError as error:
            raise FellShort(f"{method} {path} at {self.name}: {error}") from None

    def _request(self, method, path, body=None):
        status, text = self.answer(method, path, body)
        if status not in (200, 201, 202, 204):
            raise FellShort(f"{method} {path} at {self.name}: {status} {text[:300]!r}")
        return json.loads(text) if text else None


class Cluster:
    """Nodes that should see one another. `live` has the running nodes, and `all`
    also has those that have ended.

    Without a name, the nodes use the default cluster name. Each show has its own
    namespace, so two shows never share a cluster.
    """

    def __init__(self, show, name="", key=None, own_addresses=True, data=False, tag=""):
        self.show = show
        self.name = name
        self.key = key
        self.own_addresses = own_addresses
        self.data = data
        self.tag = tag
        self.all = []
        self.live = []

    def start(self, *flags, slot=None, bind=None, role="worker"):
        """Starts a node. With `slot` and `bind`, it replaces another node and
        has its name and data.
        """
        count = len(self.all)
        slot = count if slot is None else slot
        argv = [self.show.binary, "run", "--log-format", "json"]
        if self.name:
            argv += ["--cluster", self.name]
        if self.own_addresses:
            bind = bind or f"127.0.{1 + count // 250}.{1 + count % 250}"
            argv += ["--role", role, "--bind", bind, "--name", f"n{slot:03}"]
        if self.key:
            argv += ["--key-file", self.key]
        if self.data:
            argv += ["--data-dir", self.show.dir / f"data-{slot}"]
        log = self.show.dir / f"{self.name}{self.tag}-{len(self.show.processes):04}.log"
        node = Node(self.show, [*argv, *flags], str(log))
        node.bind, node.slot = bind, slot
        self.all.append(node)
        self.live.append(node)
        return node

    def gone(self, node):
        """Removes a node from the live ones. Call this before the node ends."""
        self.live.remove(node)

    def read(self):
        for node in self.all:
            node.read()

    def wait(self, what, condition, timeout_s):
        """Waits until `condition()` is true. Returns its value.

        This reads the logs when nothing was written for a moment, or after a
        second. So the measured nodes lose little CPU time.
        """
        started = read_at = time.monotonic()
        sizes, unread, quiet = None, True, 0
        while True:
            time.sleep(0.03)
            now = time.monotonic()
            before, sizes = sizes, [node.log_size() for node in self.live]
            quiet = quiet + 1 if sizes == before else 0
            unread = unread or not quiet
            is_late = now - started > timeout_s
            if (unread and quiet >= 3) or now - read_at > 1.0 or is_late:
                self.read()
                unread, read_at = False, now
                value = condition()
                if value:
                    return value
            if is_late:
                raise FellShort(f"not within {timeout_s} s: {what}; {self.describe()}")

    def complete_since(self):
        """When the last live node learned of the last other one. None if this has not happened yet.
        """
        if not all(node.ready for node in self.live):
            return None
        ids = {node.id for node in self.live}
        last = max(node.ready["at"] for node in self.live)
        for node in self.live:
            for peer in ids - {node.id}:
                state, since, _ = node.view.get(peer, ("unknown", 0.0, None))
                if state != "alive":
                    return None
                last = max(last, since)
        return last

    def wait_all_see_all(self, timeout_s):
        """Waits until every live node sees all live nodes alive. Returns since when."""
        return self.wait(f"all {len(self.live)} see all", self.complete_since, timeout_s)

    def leader(self, observers=None):
        """The log line with the latest leader, if all `observers` report the
        same one. By default, these are all live nodes.
        """
        said = [node.events("leader_changed") for node in observers or self.live]
        if not all(said):
            return None
        newest = [lines[-1] for lines in said]
        same = {(line["id"], line["revision"], line["cluster_id"]) for line in newest}
        return newest[0] if len(same) == 1 else None

    def last(self, event, observers, after, **fields):
        """When the last of `observers` logged `event` with these fields. Only
        lines after `after` count.

        None if one of them has not logged it yet.
        """
        last = 0.0
        for node in observers:
            for line in reversed(node.lines):
                if line["at"] < after:
                    return None
                if line.get("event") == event and all(line.get(k) == v for k, v in fields.items()):
                    break
            else:
                return None
            last = max(last, line["at"])
        return last

    def false_failures(self, killed=()):
        """All log lines `member_failed` about nodes that were not killed."""
        self.read()
        return [
            f"{node.name} says {line['member']} failed"
            for node in self.all for line in node.events("member_failed") if line["id"] not in killed
        ]

    def confirm(self, show):
        """Checks the API of every live node: exactly the live nodes must be alive."""
        ids = {node.id for node in self.live}
        wrong = []
        for node in self.live:
            members = node.get("/v1/members")["members"]
            alive = {member["id"] for member in members if member["state"] == "alive"}
            if alive != ids:
                wrong.append(f"{node.name} (lacks {len(ids - alive)}, has {len(alive - ids)} too many)")
        show.must(not wrong, f"GET /v1/members: {len(ids)} alive at every node" + listed(wrong))

    def replace(self, node):
        """Starts a new node that replaces an ended one. Waits until all see all, and 3 s more."""
        if node in self.live:
            self.gone(node)
        new = self.start("--join", self.live[0].peer)
        self.wait_all_see_all(30)
        time.sleep(3)
        return new

    def end(self):
        """Kills all nodes at the same time."""
        for node in self.all:
            node.process.signal(signal.SIGKILL)
        for node in self.all:
            node.process.wait(5)
            os.unlink(node.log)
        self.live = []

    def describe(self):
        """Describes the present state of the logs, to help find the cause of a failure."""
        self.read()
        silent = [node.log for node in self.live if not node.ready]
        if silent:
            return f"{len(silent)} not ready, as {silent[0]}: {tail(silent[0])}"
        ids = {node.id for node in self.live}
        lacking = []
        for node in self.live:
            known = {peer for peer, (state, _, _) in node.view.items() if state == "alive"}
            missing = ids - known - {node.id}
            if missing:
                lacking.append(f"{node.name} lacks {len(missing)}")
        return ", ".join(lacking[:5]) or "all see all"


def connection_to(place, timeout_s, tls=None):
    """A connection to HOST:PORT. It is not open yet. `tls` is its SSL context, or None."""
    if tls:
        return http.client.HTTPSConnection(place, timeout=timeout_s, context=tls)
    return http.client.HTTPConnection(place, timeout=timeout_s)


def ask(place, method, path, body=None, headers=None, tls=None):
    """Status and bytes of a response from HOST:PORT, also if it is an error."""
    connection = connection_to(place, 10, tls)
    try:
        connection.request(method, path, body, headers or {})
        answer = connection.getresponse()
        return answer.status, answer.read()
    finally:
        connection.close()


def has_read_signals(pid: int) -> bool:
    """Whether no signal waits for this process."""
    with open(f"/proc/{pid}/status") as status:
        return any(line.split() == ["ShdPnd:", "0" * 16] for line in status)


def tail(path):
    """The last part of a log."""
    try:
        with open(path, "rb") as file:
            return file.read()[-300:].decode(errors="replace").strip() or "(nothing logged)"
    except FileNotFoundError:
        return "(no log)"


def listed(items):
    """A text such as `: a, b, c…`. Empty if there are no items."""
    return ": " + ", ".join(items[:5]) + ("…" if len(items) > 5 else "") if items else ""
