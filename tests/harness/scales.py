"""Scales: measures the memory of a process, and its CPU time until it is ready.

The CPU time comes from the CPU clock of the process, which counts all of its threads in
nanoseconds. `utime` and `stime` only count ticks of 10 ms. The kernel does not update
the CPU clock while the process runs on another core. So this stops the process when it
reports that it is ready, reads the clock, and lets the process continue.
"""

import dataclasses
import json
import os
import pathlib
import select
import shutil
import signal
import statistics
import time
import urllib.request

from tests.harness.nodes import FellShort

# The time from the start of a process to its measurement. The process then has no more work.
SETTLE_S = 2
WORKER, ALONE, JOINED = "worker", "lone manager", "joined manager"
RSS_MIB_MAX = {WORKER: 10, ALONE: 16, JOINED: 16}
CPU_MS_MAX = 2.5
# After an attack, a node must free the additional memory within this time.
RECOVERY_S = 60


@dataclasses.dataclass
class Weight:
    """The memory of a process with and without shared pages (RSS and anonymous),
    and its CPU time until it is ready.
    """
    rss_mib: float
    own_mib: float
    cpu_ms: float


class Weighed:
    """A process that reports when it is ready. `says` is the text of this report.
    It goes to `log` (stderr) or `out`.
    """

    def __init__(self, stage, argv, ready, says="log"):
        path = stage.dir / f"{len(stage.processes):04}.pipe"
        os.mkfifo(path)
        self.pipe = open(path, "rb", buffering=0, opener=lambda path, flags: os.open(path, flags | os.O_NONBLOCK))
        self.said = b""
        self.process = stage.spawn(argv, **{says: path})
        self.wait(ready)
        self.process.signal(signal.SIGSTOP)
        os.waitid(os.P_PID, self.process.pid, os.WSTOPPED)
        # The id of another process's CPU clock. clock_getcpuclockid(3)
        # calculates it in the same way.
        self.cpu_ms = time.clock_gettime(~self.process.pid << 3 | 2) * 1000
        self.process.signal(signal.SIGCONT)

    def wait(self, text, timeout_s=10):
        """Waits until the process has printed this text."""
        poll = select.poll()
        poll.register(self.pipe, select.POLLIN)
        deadline = time.monotonic() + timeout_s
        while text.encode() not in self.said:
            if not poll.poll(max(0, deadline - time.monotonic()) * 1000):
                raise FellShort(f"not within {timeout_s} s: {text!r}; it said {self.said[-300:]!r}")
            said = self.pipe.read(65536)
            if not said:
                raise FellShort(f"it ended before {text!r}; it said {self.said[-300:]!r}")
            self.said += said

    def weigh(self):
        """Waits until the process has no more work. Returns its memory and CPU time."""
        time.sleep(SETTLE_S)
        mib = {}
        for line in pathlib.Path(f"/proc/{self.process.pid}/smaps_rollup").read_text().splitlines()[1:]:
            name, kib, *_ = line.split()
            mib[name] = int(kib) / 1024
        return Weight(mib["Rss:"], mib["Anonymous:"], self.cpu_ms)


def memory_mib(pid, field="VmRSS"):
    """The memory of a process, from one line of /proc/PID/status."""
    status = pathlib.Path(f"/proc/{pid}/status").read_text()
    return next(int(line.split()[1]) for line in status.splitlines() if line.startswith(field + ":")) / 1024


def judge_recovery(show, what, before):
    """Checks that each node soon needs at most a tenth more memory than `before`, in MiB."""
    def now():
        return {node: memory_mib(node.process.pid) for node in before}

    def back(after):
        return all(after[node] <= 1.1 * old for node, old in before.items())

    deadline = time.monotonic() + RECOVERY_S
    while not back(after := now()) and time.monotonic() < deadline:
        time.sleep(1)
    show.must(back(after), f"{what}: memory within 10 % a minute later; MiB before and after: "
              + ", ".join(f"{old:.0f}→{after[node]:.0f}" for node, old in before.items()))


def dui(stage):
    """Measures three nodes: a manager while it is alone, a second manager that has
    joined it and votes, and a worker.
    """
    def start(*flags):
        node = Weighed(stage, [stage.binary, "run", *flags], " ready ")
        node.wait(" leader_changed ")
        return node

    weights = {ALONE: start().weigh()}
    start()  # two managers vote no better than one, so the second one waits for a third
    weights[JOINED] = start().weigh()
    weights[WORKER] = start("--role", "worker").weigh()
    with urllib.request.urlopen("http://127.0.0.1:7777/v1/managers", timeout=10) as answer:
        parts = [manager["part"] for manager in json.load(answer)["managers"]]
    if sorted(parts) != ["leader", "voter", "voter"]:
        raise FellShort(f"the managers that joined do not vote: {parts}")
    stage.end_processes()
    return weights


def serf(stage):
    """Measures a single agent of Serf."""
    argv = [shutil.which("serf"), "agent", "-node", "one", "-bind", "127.0.0.1"]
    weight = Weighed(stage, argv, "Serf agent running", says="out").weigh()
    stage.end_processes()
    return weight


def tell(show, kind, weights):
    """Prints every sample of one kind of process. Returns the medians."""
    median = {}
    for field, what in (("rss_mib", "RSS, MiB"), ("own_mib", "own memory, MiB"), ("cpu_ms", "CPU until ready, ms")):
        samples = [getattr(weight, field) for weight in weights]
        median[field] = statistics.median(samples)
        show.say(f"{kind}: {what}: " + " ".join(f"{sample:.2f}" for sample in samples)
                 + f"; median {median[field]:.2f}")
    return Weight(**median)


def judge(show, kind, weight):
    """Checks the medians of one kind of node against its limits."""
    rss = RSS_MIB_MAX[kind]
    show.must(weight.rss_mib <= rss, f"{kind}: RSS {weight.rss_mib:.2f} MiB; limit {rss} MiB")
    show.must(weight.cpu_ms <= CPU_MS_MAX, f"{kind}: CPU until ready {weight.cpu_ms:.2f} ms; limit {CPU_MS_MAX} ms")
