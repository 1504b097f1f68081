"""Disk errors: every call on every file of the data directory fails once, in five ways.
No data is lost.

First `strace` records all calls of a manager on its files, so no call is missed. Then
the same run is repeated with errors. Each sample uses a copy of one data directory. In
each thread, one call of one kind on one file fails. If the call fails at the start, the
node must end with exit code 78, or log which action it tries again. If it fails later,
the node must continue, and log which action has failed. Afterwards the node is started
without errors. It must still have its id, its cluster, its fencing token, its term and
every acknowledged entry.

The manager is one of `dui run`, and then one of `dui init`. That one must also keep its
CA, its tokens, its revocations and its expulsions. Last, the calls of `dui init --restore`
fail. It must restore the backup, or say why not. Then the same line must work.
"""

import argparse
import collections
import concurrent.futures
import contextlib
import functools
import json
import os
import pathlib
import re
import shutil
import signal
import subprocess
import threading
import time

from tests.harness import lab, net, verdict
from tests.harness.access import OPEN, Access
from tests.harness.nodes import FellShort, Node, ask, tail
from tests.robustness.fleet import eventually

ERRORS = ["EIO", "ESTALE", "EACCES", "ENFILE", "ENOSPC"]
# For each kind of manager.
INJECTIONS_MIN = {"run": 500, "init": 600, "restore": 200}
HOST_FILES = re.compile(r"host\.papers|bulletin|local\.token|ca\.pem")
# A start compares these files with what they must contain, and writes one anew if it cannot read it.
REWRITTEN = ("/host.papers", "/local.token", "/ca.pem")
PARALLEL = int(os.environ.get("DUI_PARALLEL", "4"))
# The first calls of one kind on one file by one thread. Each of them fails in a separate sample.
NTH_MAX = 3
# Calls on a file. `close` is omitted, because the sync before it has already reported all errors.
CALLS = ("open openat openat2 read pread64 readv write pwrite64 writev fsync fdatasync ftruncate fallocate lseek flock fcntl "
         "mkdir mkdirat rename renameat renameat2 unlink unlinkat rmdir readlink readlinkat getdents64 stat lstat fstat "
         "newfstatat statx access faccessat faccessat2 dup chmod fchmod").split()
# Events and conditions that report a failed action. The node tries each of these actions again.
NAMED = {"storage_failed", "entries_not_stored", "entries_not_compacted", "managers_log_failed", "group_stopped",
         "group_not_started", "bootstrap_not_written", "old_data_not_moved", "managers_log_waits",
         "managers_log_not_compacted", "disk_not_measured", "not_renewed", "file_not_in_use", "space_awaited"}
# After these, it has another way, and must go on to lead.
WORKED_AROUND = {"managers_log_in_memory", "cluster_tokens_not_read"}

CALL = re.compile(r"^(\d+)\s+(\w+)\((.*)$")


class Sample:
    """A manager that uses a copy of the data directory."""

    counter = iter(range(10**6))
    lock = threading.Lock()

    def __init__(self, show, base, cluster=None):
        with self.lock:
            self.number = next(self.counter)
        self.show, self.cluster = show, cluster
        self.data = show.dir / f"d{self.number}"
        shutil.copytree(base, self.data)
        self.starts = 0
        self.trace = str(show.dir / f"{self.number}.trace")
        self.strace = None

    def start(self, *prefix):
        self.starts += 1
        self.log = str(self.show.dir / f"{self.number}-{self.starts}.log")
        self.out = self.show.dir / f"{self.number}-{self.starts}.out"
        self.out.touch()
        argv = [*prefix, self.show.binary, *self.line(), "--log-format", "json", "--cluster", f"c{self.show.name}",
                "--name", "ann", "--data-dir", self.data, "--discovery", "none"]
        self.node = Node(self.show, argv, self.log, self.out)
        access = self.cluster.access if self.cluster else OPEN
        self.node.headers, self.node.tls = access.headers, access.tls
        return self.node

    def line(self):
        return ["run", "--expect", "1", "--client-port", "0", "--health-port", "0", "--peer-port", "0"]

    def worker_line(self):
        return ["run", "--role", "worker", "--join", self.node.peer]

    def change_rights(self):
        """Runs the commands that only a cluster of `dui init` has. Returns the refusals."""
        return []

    def lost_rights(self):
        """What these commands have done, and no longer holds."""
        return []

    def wait(self, what, condition, timeout_s=20):
        deadline = time.monotonic() + timeout_s
        while True:
            self.node.read()
            value = condition()
            if value:
                return value
            if time.monotonic() > deadline:
                raise FellShort(f"not within {timeout_s} s: {what}; {self.log}")
            time.sleep(0.03)

    def ended(self):
        return self.node.process.wait(0) is not None

    def ready_or_ended(self, timeout_s=30):
        self.wait("ready or ended", lambda: self.node.ready or self.ended(), timeout_s)
        # Read the log again. It may have grown since the last check.
        self.node.read()
        return bool(self.node.ready)

    def led(self, timeout_s=30):
        self.wait("ready", lambda: self.node.ready, timeout_s)
        return self.wait("led", self.leader, timeout_s)

    def leader(self):
        leader = self.node.get("/v1/leader")
        return leader if leader["state"] == "led" else None

    def named(self):
        """The failed actions that the node has reported."""
        self.node.read()
        return {line.get("condition", line["event"]) for line in self.node.lines} & (NAMED | WORKED_AROUND)

    def facts(self):
        """Facts that must never be lost or decrease."""
        leader = self.led()
        entries = self.node.get("/v1/shared")["entries"]
        return {"id": self.node.id, "cluster": leader["cluster_id"], "revision": leader["revision"],
                "term": leader["term"], "entries": {entry["key"] for entry in entries}}

    def kill(self):
        """Kills the node. It is a child of the tracer."""
        for pid in self.tracees():
            os.kill(pid, signal.SIGKILL)
        if not self.tracees():
            self.node.process.signal(signal.SIGKILL)
        self.node.process.wait(5)
        # The tracer shares the log, and complains there if the kill comes in the middle of an injection.
        log = pathlib.Path(self.log)
        log.write_bytes(re.sub(rb"(?m)^\S*strace: Failed to tamper .*\n", b"", log.read_bytes()))

    def tracees(self):
        """The process ids of the node, if its parent is the tracer."""
        pid = self.node.process.pid
        try:
            if pathlib.Path(f"/proc/{pid}/comm").read_text().strip() != "strace":
                return []
            return [int(child) for child in pathlib.Path(f"/proc/{pid}/task/{pid}/children").read_text().split()]
        except FileNotFoundError:
            return []

    def attach(self, *options):
        """Traces the running node until `detach` is called."""
        argv = ["strace", "-f", "-p", str(self.node.process.pid), "-o", self.trace, *options]
        self.strace = subprocess.Popen(argv, stderr=subprocess.PIPE, stdout=subprocess.DEVNULL, start_new_session=True)
        line = self.strace.stderr.readline().decode()
        if "attached" not in line:
            raise FellShort(f"strace: {line}")

    def detach(self):
        self.strace.send_signal(signal.SIGINT)
        self.strace.wait(10)
        self.strace.stderr.close()
        self.strace = None

    def injected(self):
        """How many calls the tracer has made fail."""
        try:
            return pathlib.Path(self.trace).read_text(errors="replace").count("(INJECTED)")
        except FileNotFoundError:
            return 0

    def remove(self):
        shutil.rmtree(self.data, ignore_errors=True)
        for path in self.show.dir.glob(f"{self.number}[-.]*"):
            shutil.rmtree(path) if path.is_dir() else path.unlink()


class Founded:
    """What the operator of a cluster of `dui init` has. Each copy of its data directory is the same cluster."""

    def __init__(self, show, data):
        ca = shutil.copy(data / "ca.pem", show.dir / "ca.pem")
        self.access = Access(ca, (data / "local.token").read_text().strip())
        self.backup, self.secrets = show.dir / "backup", show.dir / "secrets"
        # The status that each token must get, the invitation for workers, and the fingerprint of the key.
        self.tokens, self.ticket, self.key = {}, "", ""


class HostSample(Sample):
    """A manager of `dui init`. Its invitation has its ports, so they are the default ones."""

    def __init__(self, show, base, cluster=None):
        super().__init__(show, base, cluster)
        self.tokens = dict(cluster.tokens) if cluster else {}
        # None if the command has given no answer.
        self.has_expelled = False

    def line(self):
        return ["run"] if self.cluster else ["init", "--bind", "127.0.0.1"]

    def worker_line(self):
        return ["join", self.cluster.ticket, "--name", "bo", "--data-dir", f"{self.log}.data"]

    def make_tokens(self, prefix):
        """One is kept, and one is revoked."""
        for name in f"{prefix}-kept", f"{prefix}-revoked":
            token = self.node.post("/v1/tokens", json.dumps({"name": name, "role": "read"}))["token"]
            if name.endswith("kept"):
                self.tokens[token] = 200
            elif self.node.answer("DELETE", f"/v1/tokens/{name}")[0] in (200, 204):
                self.tokens[token] = 401

    def change_rights(self):
        try:
            self.make_tokens("run")
            self.wait("the worker is listed", lambda: "bo" in self.hosts())
            self.has_expelled = None
            self.node.post("/v1/members/bo/expel")
            self.has_expelled = True
        except FellShort as short:
            return [str(short)]
        eventually("the key is changed", lambda: self.has_new_key() and not self.node.get("/v1/rollout")["steps_left"], 40)
        return []

    def hosts(self):
        return {host["name"] for host in self.node.get("/v1/hosts")["hosts"]}

    def has_new_key(self):
        return self.node.get("/v1/self")["key"] != self.cluster.key

    def lost_rights(self):
        def wrong():
            statuses = {ask(self.node.client, "GET", "/v1/members", None, Access(token=token).headers,
                            self.node.tls)[0] == status for token, status in self.tokens.items()}
            lost = ["a token or a revocation"] * (False in statuses)
            lost += ["the expulsion"] * (self.has_expelled is True and "bo" in self.hosts())
            return lost + ["the cluster key"] * (self.has_expelled not in (None, self.has_new_key()))

        # A node that was killed while it could not store the tokens gets them from the log again.
        with contextlib.suppress(FellShort):
            eventually("the rights are as before", lambda: not wrong(), 20)
        # Commands on the host read these files.
        derived = {"ca.pem": self.cluster.access.ca.read_text(), "local.token": self.cluster.access.token}
        return wrong() + [file for file, text in derived.items()
                          if (self.data / file).read_text().strip() != text.strip()]


class RestoreSample(HostSample):
    """`dui init --restore` in an empty directory. It also prints plain text, so its log is only searched."""

    def line(self):
        return ["init", "--bind", "127.0.0.1", "--restore", self.cluster.backup, "--secrets", self.cluster.secrets]

    def said(self):
        return self.out.read_text() + pathlib.Path(self.log).read_text()

    def outcome(self):
        """None while the command is at work."""
        has_ended, said = self.ended(), self.said()
        if "restored already" in said:
            return "restored already"
        if has_ended:
            has_reason = re.search(r'^dui: .|"start_failed"', said, re.MULTILINE)
            return f"exit {self.node.process.exit}" + ("" if has_reason else " without a reason")
        if "The backup is restored" in said or "no lines for other hosts" in said:
            return "went on"
        named = sorted(event for event in NAMED if f'"{event}"' in said)
        return "retried: " + ",".join(named) if named else None

    def has_backup(self, facts):
        """Whether the old CA and the old token lead to the entries of the backup."""
        access = Access(self.cluster.access.ca, next(token for token, status in self.tokens.items() if status == 200))
        with contextlib.suppress(OSError):
            pages = [ask("127.0.0.1:7777", "GET", f"/v1/{kind}?prefix=base/", None, access.headers, access.tls)[1]
                     for kind in ("shared", "consistent")]
            wanted = {key for key in facts["entries"] if key.startswith("base/")}
            return all({entry["key"] for entry in json.loads(page).get("entries", [])} == wanted for page in pages)
        return False


def act(sample):
    """Makes the running node write to every file. Returns the acknowledged keys."""
    node, acked, refused = sample.node, set(), []
    for number in range(3):
        key = f"run/{number}"
        try:
            node.put(f"/v1/shared/{key}?ack=1", b"v" * 20)
            acked.add(key)
        except FellShort as short:
            refused.append(str(short))
        time.sleep(0.02)
    # A new member changes a view, which is in the managers' log. It also
    # changes the known peers, which are in the state.
    worker = Node(sample.show, [sample.show.binary, *sample.worker_line(), "--log-format", "json",
                                "--cluster", f"c{sample.show.name}", "--discovery", "none", "--client-port", "0",
                                "--health-port", "0", "--peer-port", "0"], sample.log + ".worker")
    try:
        deadline = time.monotonic() + 3
        while time.monotonic() < deadline:
            node.read()
            if any(line["event"] == "view_changed" and line["at"] > worker.process.spawned for line in node.lines):
                break
            if any(line["event"] in ("group_stopped", "group_not_started") for line in node.lines):
                break
            time.sleep(0.05)
        if sample.changes_rights:
            refused += sample.change_rights()
        # An operator creates a new group. The node also writes a promise.
        if sample.recovers:
            try:
                node.post("/v1/recover?quorum=true&force=true")
            except FellShort as short:
                refused.append(str(short))
            time.sleep(0.3)
    finally:
        worker.process.kill()
        pathlib.Path(sample.log + ".worker").unlink(missing_ok=True)
    return acked, refused


def prepare(show, kind, empty):
    """Creates a data directory with every kind of file: entries, a checkpoint, a
    snapshot and old data. Returns its sample, and the facts.
    """
    sample = kind(show, empty)
    node = sample.start()
    if kind is HostSample:
        sample.wait("the cluster is founded", lambda: "Both lines" in sample.out.read_text(), 60)
        sample.cluster = Founded(show, sample.data)
        node.headers, node.tls = sample.cluster.access.headers, sample.cluster.access.tls
    sample.led()
    for number in range(20):
        node.put(f"/v1/shared/base/{number}?ack=1", b"x" * 100)
        node.put(f"/v1/consistent/base/{number}", b"x" * 100)
    before = node.get("/v1/leader")["cluster_id"]
    node.post("/v1/recover?quorum=true&force=true")
    sample.wait("recovered", lambda: sample.led()["cluster_id"] != before)
    sample.kill()
    # Start the node once more. Some files are only created by a second start.
    sample.start()
    facts = sample.facts()
    if cluster := sample.cluster:
        sample.make_tokens("base")
        cluster.tokens, cluster.key = sample.tokens, sample.node.get("/v1/self")["key"]
        cluster.ticket = sample.node.post("/v1/invitations", "{}")["token"]
        net.sh(show.binary, "backup", cluster.backup)
        net.sh(show.binary, "backup", "--secrets", cluster.secrets)
    sample.kill()
    return sample, facts


def calls_of(path, data):
    """The largest number of calls on each file by one thread. `path` is a trace
    that contains paths.
    """
    counts, root = collections.Counter(), str(data)
    for line in pathlib.Path(path).read_text(errors="replace").splitlines():
        match = CALL.match(line)
        if not match or match[2] not in CALLS or root not in line or "resumed>" in line:
            continue
        thread, call, rest = match.groups()
        # The library checks whether a descriptor is open. This does not use the file.
        if "F_GETFD" in rest:
            continue
        files = re.findall(re.escape(root) + r"(/[^\">,]*|)", rest)
        # A rename only counts for the old name. An error for the new name is the same error.
        for found in files[:1] if call.startswith("rename") else set(files):
            counts[found.removesuffix(" (deleted)"), call, thread] += 1
    most = collections.Counter()
    for (file, call, _), count in counts.items():
        most[file, call] = max(most[file, call], count)
    return most


def record(new, base):
    """Returns all calls during the start, and all calls after it. `new` makes a sample."""
    sample = new()
    trace = f"trace={','.join(CALLS)}"
    sample.start(shutil.which("strace"), "-f", "-y", "-s", "300", "-o", sample.trace, "-e", trace)
    sample.led(60)
    time.sleep(1)
    sample.kill()
    at_start = calls_of(sample.trace, sample.data)
    # Each start writes a new log with the next number. The samples have already started once.
    sample.remove()
    sample = new()
    sample.recovers = sample.changes_rights = True
    sample.start()
    sample.led()
    sample.attach("-y", "-s", "300", "-e", trace)
    act(sample)
    time.sleep(1.5)
    sample.detach()
    running = calls_of(sample.trace, sample.data)
    # The group of a recovery has another name each time.
    groups = {str(path.relative_to(base)) for path in (base / "raft").iterdir()}
    running = {point: count for point, count in running.items()
               if not point[0].startswith("/raft/") or any(point[0].startswith(f"/{group}") for group in groups)}
    sample.kill()
    sample.remove()
    return at_start, running


def record_restore(new):
    sample = new()
    sample.start(shutil.which("strace"), "-f", "-y", "-s", "300", "-o", sample.trace, "-e", f"trace={','.join(CALLS)}")
    if net.wait_for("the restore ends", sample.outcome, 60) != "went on":
        raise FellShort(f"the restore fails without an error: {tail(sample.log)}")
    time.sleep(1)
    sample.kill()
    # The group has another name each time.
    return {point: count for point, count in calls_of(sample.trace, sample.data).items()
            if not point[0].startswith("/raft/")}


def points(most):
    """Each call that must fail: its file, its kind and its number."""
    for (file, call), count in sorted(most.items()):
        # A debug build checks at each close whether the descriptor is open.
        # This does not use the file.
        for nth in range(1, min(count, 1 if call == "fcntl" else NTH_MAX) + 1):
            yield file, call, nth


def options(sample, file, call, nth, error):
    return ["-P", f"{sample.data}{file}", "-e", f"trace={call}", "-e", f"inject={call}:error={error}:when={nth}"]


def verify(sample, facts, acked):
    """Starts the node without errors. Returns the missing facts."""
    sample.start()
    try:
        if not sample.ready_or_ended():
            return [f"does not start: exit {sample.node.process.exit}"]
        now = sample.facts()
        wrong = sample.lost_rights()
    finally:
        sample.kill()
    if now["id"] != facts["id"]:
        wrong.append("another id")
    if now["cluster"] not in sample.clusters:
        wrong.append(f"another cluster {now['cluster']}")
    if now["cluster"] == facts["cluster"] and now["term"] < facts["term"]:
        wrong.append(f"term {now['term']} after {facts['term']}")
    if now["revision"] < facts["revision"]:
        wrong.append(f"token {now['revision']} after {facts['revision']}")
    lost = (facts["entries"] | acked) - now["entries"]
    if lost:
        wrong.append(f"{len(lost)} acknowledged entries lost")
    return wrong


def at_start(new, facts, point, error):
    """Runs one start with an error. Returns the result and the lost facts."""
    file, call, nth = point
    sample = new()
    sample.clusters = {facts["cluster"]}
    # The link keeps the file, so that a new one cannot get its number.
    old = sample.show.dir / f"{sample.number}.link"
    if sample.cluster and file in REWRITTEN:
        old.hardlink_to(f"{sample.data}{file}")
    sample.start(shutil.which("strace"), "-f", "-qq", "--seccomp-bpf", "-o", sample.trace,
                 *options(sample, file, call, nth, error))
    came = "?"
    try:
        # On a full disk, the node repeats its whole start.
        sample.wait("ready, ended or waiting for space",
                    lambda: sample.node.ready or sample.ended() or "space_awaited" in sample.named(), 30)
        if "space_awaited" in sample.named() or sample.ready_or_ended():
            # The first call of each thread fails. So the node tries again until the show ends it.
            sample.wait("led, or said why not", lambda: sample.named() & NAMED or sample.leader(), 40)
            # A host stores its papers and its tokens beside the election, or after it.
            if HOST_FILES.search(file) and file.endswith(".new"):
                with contextlib.suppress(FellShort):
                    sample.wait("the call is made", sample.injected, 3)
            # The log follows the call. A call that fails just before the kill cannot be named any more.
            is_rewritten = old.exists() and not old.samefile(f"{sample.data}{file}")
            if (is_in_time := sample.injected()) and not is_rewritten:
                with contextlib.suppress(FellShort):
                    sample.wait("said", sample.named, 5)
            sample.kill()
            named = sorted(sample.named()) or ["written anew"] * is_rewritten
            came = "retried: " + ",".join(named) if named else "went on" if is_in_time else "went on until the kill"
        else:
            came = f"exit {sample.node.process.exit}"
            if sample.node.process.exit == 78:
                text = [line for line in sample.node.lines if line.get("event") == "start_failed"]
                came = "exit 78" if text else "exit 78 without a reason"
    except FellShort as short:
        came = f"stuck: {short}"
        sample.kill()
    hits = sample.injected()
    wrong = verify(sample, facts, set()) if hits else []
    if not wrong and came.startswith(("exit 78", "retried", "went on")):
        sample.remove()
    return hits, came, wrong


def running(new, facts, point, error):
    """Makes one call fail while the node runs."""
    file, call, nth = point
    sample = new()
    sample.recovers = not file.startswith("/entries") and "/log-" not in file
    sample.changes_rights = bool(HOST_FILES.search(file)) or "/log-" in file and file.startswith("/raft/")
    sample.start()
    acked, came, alive = set(), "?", False
    try:
        sample.led()
        sample.clusters = {facts["cluster"]}
        sample.attach(*options(sample, file, call, nth, error))
        acked, refused = act(sample)
        sample.detach()
        named = sample.named()
        named |= {code for text in refused for code in re.findall(r'"code":"(\w+)"', text)}
        came = "refused: " + (",".join(sorted(named)) or refused[0][:60]) if named or refused else "went on"
        alive = not sample.ended() and sample.node.get("/v1/self")["id"] == facts["id"]
        sample.clusters.add(sample.led(40)["cluster_id"])
        # The node must work again without a restart.
        def works():
            try:
                return sample.node.put("/v1/shared/after?ack=1", b"1")
            except FellShort:
                return None
        sample.wait("writes work again", works, 30)
        acked.add("after")
    except FellShort as short:
        came = f"stuck: {short}"
    if sample.strace:
        sample.detach()
    hits = sample.injected()
    sample.kill()
    wrong = verify(sample, facts, acked) if hits else []
    if not alive:
        wrong.append("the node did not live")
    if not wrong and not came.startswith("stuck"):
        sample.remove()
    return hits, came, wrong


def restoring(new, facts, point, error):
    """Runs a restore with an error, and then the same line without one."""
    sample, wrong = new(), []
    sample.start(shutil.which("strace"), "-f", "-qq", "--seccomp-bpf", "-o", sample.trace, *options(sample, *point, error))
    try:
        came = net.wait_for(f"the restore ends, or says why not; {sample.log}", sample.outcome, 60)
        if came == "went on":
            net.wait_for(f"the restored entries; {sample.log}", lambda: sample.has_backup(facts) or sample.ended(), 60)
    except FellShort as short:
        came = f"stuck: {short}"
    sample.kill()
    if hits := sample.injected():
        sample.start()
        with contextlib.suppress(FellShort):
            net.wait_for("the restored entries", lambda: sample.has_backup(facts) or sample.ended(), 60)
        if not sample.has_backup(facts):
            wrong.append(f"the same line does not restore: {sample.log}")
        sample.kill()
    if not wrong and is_allowed("restore", came):
        sample.remove()
    return hits, came, wrong


def is_allowed(what, came):
    # The restore is a command to the node that has started, and a command fails with 1.
    ends = ("exit 78", "exit 1") if what == "restore" else ("exit 78",)
    return came in ends or came.startswith(("retried", "refused", "went on"))


def play(show, what, function, new, facts, most):
    """Runs every point with every error. Returns the number of errors, the lost
    facts and other problems.
    """
    jobs = [(point, error) for point in points(most) if re.search(ARGS.only, f"{what} {point[0]} {point[1]}")
            for error in ARGS.errors]
    done, lost, short, quiet = 0, [], [], collections.Counter()
    # Each thread has a network of its own, so that the copies of the manager never meet.
    with concurrent.futures.ThreadPoolExecutor(PARALLEL, initializer=lab.enter_namespace) as pool:
        results = pool.map(lambda job: function(new, facts, *job), jobs)
        for ((file, call, nth), error), (hits, came, wrong) in zip(jobs, results):
            show.say(f"     {what} {file or '/'} {call} {nth} {error}: {hits} hit, {came}"
                     + (f"; LOST: {', '.join(wrong)}" if wrong else ""))
            done += hits > 0
            # On a full disk, a log does not reserve space in advance. It continues without that.
            if hits and came == "went on" and not (call == "pwrite64" and "/log-" in file and error == "ENOSPC"):
                quiet[call] += 1
            if wrong:
                lost.append(f"{file} {call} {error}")
            if hits and not is_allowed(what, came) or "without a reason" in came:
                short.append(f"{file} {call} {error}: {came}")
    show.say(f"     {what}: {done} of {len(jobs)} hit; nobody noticed: "
             + (", ".join(f"{call} {count}" for call, count in sorted(quiet.items())) or "none"))
    return done, lost, short, quiet


def main(show):
    lab.need("strace", "apt-get install strace")
    empty = show.dir / "empty"
    empty.mkdir()
    prepared = functools.cache(lambda kind: prepare(show, kind, empty))
    for name in ARGS.kinds:
        kind = Sample if name == "run" else HostSample
        base, facts = prepared(kind)
        show.say(f"     {name}: a manager: {facts['id'][:8]}, cluster {facts['cluster'][:8]}, "
                 f"token {facts['revision']}, {len(facts['entries'])} entries")
        if name == "restore":
            new = functools.partial(RestoreSample, show, empty, base.cluster)
            phases = [("restore", restoring, record_restore(new))]
        else:
            new = functools.partial(kind, show, base.data, base.cluster)
            phases = list(zip(("start", "running"), (at_start, running), record(new, base.data)))
        judge(show, name, new, facts, phases)


def judge(show, name, new, facts, phases):
    called = set()
    for what, _, most in phases:
        files = sorted({file for file, _ in most})
        called.update(HOST_FILES.findall(" ".join(files)))
        show.say(f"     {what}: {len(most)} kinds of calls on {len(files)} files, {len(list(points(most)))} points: "
                 + " ".join(files))
    if name != "run":
        show.must(len(called) == 4, f"{name}: there are calls on the four files of a host: {', '.join(sorted(called))}")
    total, all_lost, all_short = 0, [], []
    for what, function, most in phases:
        done, lost, short, quiet = play(show, what, function, new, facts, most)
        total, all_lost, all_short = total + done, all_lost + lost, all_short + short
        if what == "start":
            show.must(not quiet, f"{name}: at the start every error ends it with 78, or is tried again and said"
                      + (f": not those of {dict(quiet)}" if quiet else ""))
    least = 1 if ARGS.only or ARGS.errors != ERRORS else INJECTIONS_MIN[name]
    show.must(total >= least, f"{name}: {total} injections; at least {least}")
    show.must(not all_lost, f"{name}: data given up: {len(all_lost)}" + lab.listed(all_lost))
    show.must(not all_short, f"{name}: each error ends the start with its reason, or is named while the node lives: "
              f"{len(all_short)} do not" + lab.listed(all_short))


parser = argparse.ArgumentParser(prog="python3 -m tests.robustness.disk_errors", description=__doc__)
parser.add_argument("--kinds", nargs="+", choices=INJECTIONS_MIN, default=list(INJECTIONS_MIN))
parser.add_argument("--errors", nargs="+", choices=ERRORS, default=ERRORS)
parser.add_argument("--only", default="", help="a regular expression for PHASE FILE CALL, such as 'start /ca.pem'")
if __name__ == "__main__":
    ARGS = parser.parse_args()
    if ARGS != parser.parse_args([]):
        verdict.trial("a full run has every kind of manager, every call and every error")
    verdict.run("disk-errors", main, limits=[
        f"injections of {', '.join(ERRORS)}: at least "
        + ", ".join(f"{count} for {name}" for name, count in INJECTIONS_MIN.items()) + "; data given up 0",
        "at the start: exit code 78, or a retry that the log states; while it runs: the node lives",
        "a restore succeeds or says why not, and the same line then restores the backup",
    ])
