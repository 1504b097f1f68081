"""Scales: measures the memory of a process."""

import pathlib
import time

# The time from the start of a process to its measurement. The process then has no more work.
SETTLE_S = 2
ANONYMOUS, PSS = "anonymous memory", "PSS"
# After an attack, a node must free the additional memory within this time.
RECOVERY_S = 60


def footprint_mib(pid: int) -> dict[str, float]:
    """The memory that no file backs, and all memory with each shared page divided among its users."""
    words = pathlib.Path(f"/proc/{pid}/smaps_rollup").read_text().split()
    fields = {ANONYMOUS: "Anonymous:", PSS: "Pss:"}
    return {kind: int(words[words.index(field) + 1]) / 1024 for kind, field in fields.items()}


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
    show.must(back(after), f"{what}: memory within 10 % after at most {RECOVERY_S} s; MiB before and after: "
              + ", ".join(f"{old:.0f}→{after[node]:.0f}" for node, old in before.items()))
