"""Disk errors: every call on every file of the data directory fails once, in five ways.
No data is lost.

First `strace` records all calls of a manager on its files, so no call is missed. Then
the same run is repeated with errors. Each sample uses a copy of one data directory. In
each thread, one call of one kind on one file fails. If the call fails at the start, the
node must end with exit code 78, or log which action it tries again. If it fails later,
the node must continue, and log which action has failed. Afterwards the node is started
without errors. It must still have its id, its cluster, its fencing token, its term and
every acknowledged entry.
"""

import collections
import concurrent.futures
import os
import pathlib
import re
import shutil
import signal
import subprocess
import threading
import time

from tests.harness import lab, verdict
from tests.harness.nodes import FellShort, Node

ERRORS = ["EIO", "ESTALE", "EACCES", "ENFILE", "ENOSPC"]
INJECTIONS_MIN = 500
PARALLEL = int(os.environ.get("DUI_PARALLEL", "4"))
# The first calls of one kind on one file by one thread. Each of them fails in a separate sample.
NTH_MAX = 3
# Calls on a file. `close` is omitted, because the sync before it has already reported all errors.
CALLS = ("open openat openat2 read pread64 readv write pwrite64 writev fsync fdatasync ftruncate fallocate lseek flock fcntl "
         "mkdir mkdirat rename renameat renameat2 unlink unlinkat rmdir readlink readlinkat getdents64 stat lstat fstat "
         "newfstatat statx access faccessat faccessat2 dup chmod fchmod").split()
# Events that report a failed action. The node tries each of these actions again.
NAMED = {"storage_failed", "entries_not_stored", "entries_not_compacted", "managers_log_failed", "group_stopped",
         "group_not_started", "bootstrap_not_written", "old_data_not_moved", "managers_log_waits",
         "managers_log_not_compacted", "disk_not_measured"}
# After these, it has another way, and must go on to lead.
WORKED_AROUND = {"managers_log_in_memory", "cluster_tokens_not_read"}

CALL = re.compile(r"^(\d+)\s+(\w+)\((.*)$")


class Sample:
    """A manager that uses a copy of the data directory."""

    counter = iter(range(10**6))
    lock = threading.Lock()

    def __init__(self, show, base):
        with self.lock:
            self.number = next(self.counter)
        self.show = show
        self.data = show.dir / f"d{self.number}"
        shutil.copytree(base, self.data)
        self.starts = 0
        self.trace = str(show.dir / f"{self.number}.trace")
        self.strace = None

    def start(self, *prefix):
        self.starts += 1
        self.log = str(self.show.dir / f"{self.number}-{self.starts}.log")
        argv = [*prefix, self.show.binary, "run", "--log-format", "json", "--cluster", f"c{self.show.name}",
                "--name", "ann", "--expect", "1", "--data-dir", self.data, "--discovery", "none",
                "--client-port", "0", "--health-port", "0", "--peer-port", "0"]
        self.node = Node(self.show, argv, self.log)
        return self.node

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
        return {line["event"] for line in self.node.lines} & (NAMED | WORKED_AROUND)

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
            path.unlink()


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
    worker = Node(sample.show, [sample.show.binary, "run", "--log-format", "json", "--cluster", f"c{sample.show.name}",
                                "--role", "worker", "--discovery", "none", "--join", node.peer, "--client-port", "0",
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


def prepare(show):
    """Creates a data directory with every kind of file: entries, a checkpoint, a
    snapshot and old data.
    """
    empty = show.dir / "empty"
    empty.mkdir()
    sample = Sample(show, empty)
    node = sample.start()
    sample.led()
    for number in range(20):
        node.put(f"/v1/shared/base/{number}?ack=1", b"x" * 100)
    before = node.get("/v1/leader")["cluster_id"]
    node.post("/v1/recover?quorum=true&force=true")
    sample.wait("recovered", lambda: sample.led()["cluster_id"] != before)
    sample.kill()
    # Start the node once more. Some files are only created by a second start.
    sample.start()
    facts = sample.facts()
    sample.kill()
    return sample.data, facts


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


def record(show, base):
    """Returns all calls during the start, and all calls after it."""
    sample = Sample(show, base)
    sample.recovers = True
    trace = f"trace={','.join(CALLS)}"
    sample.start(shutil.which("strace"), "-f", "-y", "-s", "300", "-o", sample.trace, "-e", trace)
    sample.led(60)
    time.sleep(1)
    sample.kill()
    at_start = calls_of(sample.trace, sample.data)
    # Each start writes a new log with the next number. The samples have already started once.
    sample.remove()
    sample = Sample(show, base)
    sample.recovers = True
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
    finally:
        sample.kill()
    wrong = []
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


def at_start(show, base, facts, point, error):
    """Runs one start with an error. Returns the result and the lost facts."""
    file, call, nth = point
    sample = Sample(show, base)
    sample.clusters = {facts["cluster"]}
    sample.start(shutil.which("strace"), "-f", "-qq", "--seccomp-bpf", "-o", sample.trace,
                 *options(sample, file, call, nth, error))
    came = "?"
    try:
        if sample.ready_or_ended():
            # The first call of each thread fails. So the node tries again until the show ends it.
            sample.wait("led, or said why not", lambda: sample.named() & NAMED or sample.leader(), 40)
            sample.kill()
            named = sorted(sample.named())
            came = "retried: " + ",".join(named) if named else "went on"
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


def running(show, base, facts, point, error):
    """Makes one call fail while the node runs."""
    file, call, nth = point
    sample = Sample(show, base)
    sample.recovers = not file.startswith("/entries") and "/log-" not in file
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


def play(show, what, function, base, facts, most):
    """Runs every point with every error. Returns the number of errors, the lost
    facts and other problems.
    """
    jobs = [(point, error) for point in points(most) for error in ERRORS]
    done, lost, short, quiet = 0, [], [], collections.Counter()
    with concurrent.futures.ThreadPoolExecutor(PARALLEL) as pool:
        results = pool.map(lambda job: function(show, base, facts, *job), jobs)
        for ((file, call, nth), error), (hits, came, wrong) in zip(jobs, results):
            show.say(f"     {what} {file or '/'} {call} {nth} {error}: {hits} hit, {came}"
                     + (f"; LOST: {', '.join(wrong)}" if wrong else ""))
            done += hits > 0
            # On a full disk, a log does not reserve space in advance. It continues without that.
            if hits and came == "went on" and not (call == "pwrite64" and "/log-" in file and error == "ENOSPC"):
                quiet[call] += 1
            if wrong:
                lost.append(f"{file} {call} {error}")
            if hits and not came.startswith(("exit 78", "retried", "refused", "went on")) or "without" in came:
                short.append(f"{file} {call} {error}: {came}")
    show.say(f"     {what}: {done} of {len(jobs)} hit; nobody noticed: "
             + (", ".join(f"{call} {count}" for call, count in sorted(quiet.items())) or "none"))
    return done, lost, short, quiet


def main(show):
    lab.need("strace", "apt-get install strace")
    base, facts = prepare(show)
    show.say(f"     a manager: {facts['id'][:8]}, cluster {facts['cluster'][:8]}, token {facts['revision']}, "
             f"{len(facts['entries'])} entries")
    begin, later = record(show, base)
    for what, most in (("start", begin), ("running", later)):
        files = sorted({file for file, _ in most})
        show.say(f"     {what}: {len(most)} kinds of calls on {len(files)} files: {' '.join(files)}")
    total, all_lost, all_short = 0, [], []
    for what, function, most in (("start", at_start, begin), ("running", running, later)):
        done, lost, short, quiet = play(show, what, function, base, facts, most)
        total, all_lost, all_short = total + done, all_lost + lost, all_short + short
        if what == "start":
            show.must(not quiet, "at the start every error ends it with 78, or is tried again and said"
                      + (f": not those of {dict(quiet)}" if quiet else ""))
    show.must(total >= INJECTIONS_MIN, f"{total} injections; at least {INJECTIONS_MIN}")
    show.must(not all_lost, f"data given up: {len(all_lost)}" + lab.listed(all_lost))
    show.must(not all_short, f"each error ends the start with 78, or is named while the node lives: {len(all_short)} do not"
              + lab.listed(all_short))


if __name__ == "__main__":
    verdict.run("disk-errors", main, limits=[
        f"at least {INJECTIONS_MIN} injections of {', '.join(ERRORS)}; data given up 0",
        "at the start: exit code 78, or a retry that the log states; while it runs: the node lives",
    ])
