"""Repair: what a manager with a bad copy must do by itself, while the majority is healthy."""

import contextlib
import os
import signal
import time

from tests.robustness import damage
from tests.robustness.fleet import eventually, name, require

# The longest time without a write that needs no explanation.
STALL_S = 10
# Managers compare their hashes each minute.
COMPARED_S = 150


def start_damaged(fleet, host, file):
    """Starts a manager with a damaged file. It must report the damage before it is ready, and keep the file."""
    content = file.read_bytes()
    start_outdated(fleet, host)
    ready_at = time.time()
    found = fleet.wait_event(host, "copy_damaged", STALL_S)
    require(found["at"] < ready_at, f"{name(host)} was ready before it found the damage in {file.name}")
    fleet.wait_event(host, "copy_repaired", STALL_S)
    require(damage.is_kept(content, fleet.directory(host)), f"{name(host)} has not kept the damaged {file.name}")


def start_outdated(fleet, host):
    """Starts a manager that lacks records. It must become ready, with its old id."""
    before = fleet.node(host).id
    require(fleet.start(host).id == before, f"{name(host)} has a new id")
    fleet.wait_ready(host)


def stop_next(fleet, ready, other):
    """The rule of readiness: if a restarted voter is ready, writes succeed without another voter."""
    fleet.stop(other)
    stopped = time.monotonic()
    fleet.put(ready, "after-a-stop", name(other))
    took = time.monotonic() - stopped
    require(took < STALL_S, f"{name(ready)} was ready, but without {name(other)} a write took {took:.0f} s")
    fleet.start(other)
    fleet.wait_ready(other)


@contextlib.contextmanager
def paused(fleet, *hosts):
    """Pauses the nodes of these hosts."""
    for host in hosts:
        fleet.node(host).process.signal(signal.SIGSTOP)
        os.waitid(os.P_PID, fleet.node(host).process.pid, os.WSTOPPED | os.WEXITED | os.WNOWAIT)
    yield
    for host in hosts:
        fleet.node(host).process.signal(signal.SIGCONT)


def diverge(fleet, host, is_elected):
    """Changes one value in the memory of a manager. The manager must find that, and get the right value back."""
    right = os.urandom(24).hex()
    path = "/v1/consistent/canary?stale=true"
    fleet.put(host, "canary", right)

    def all_have_it():
        return all(fleet.node(voter).get(path)["value"] == right for voter in fleet.voters)

    def logs(event):
        return [line for line in fleet.events(host, event) if line["at"] > changed_at]

    eventually("all managers have the value", all_have_it)
    with paused(fleet, host):
        damage.change_memory(fleet.node(host).process, right.encode(), b"X" + right[1:].encode())
        changed_at = time.time()
    if is_elected:
        fleet.offer_lead(host)
    eventually(f"{fleet.node(host).log} has copy_damaged", lambda: logs("copy_damaged"), COMPARED_S)
    status, text = fleet.node(host).answer("GET", path)
    require(status >= 500 or right.encode() in text, f"{name(host)} still serves its bad copy: {text}")
    eventually(f"{fleet.node(host).log} has copy_repaired", lambda: logs("copy_repaired"))
    fleet.wait_whole()
    fleet.lead(host)
    require(fleet.get(host, "/v1/consistent/canary")["value"] == right, f"{name(host)} leads with the changed value")
