"""Disk: errors that do not mean that a file is missing, a lost directory, and a full disk."""

import http.client
import json
import os
import pathlib
import shutil
import signal
import threading
import time

from tests.harness import cases, lab
from tests.harness.cases import case

NOBODY = 65534


def ask(node, method, path, body=None):
    """Status and JSON of a response, also if it is an error."""
    connection = http.client.HTTPConnection(node.client, timeout=15)
    try:
        connection.request(method, path, body)
        answer = connection.getresponse()
        text = answer.read()
    finally:
        connection.close()
    return answer.status, json.loads(text) if text else {}


def until(cluster, what, condition, timeout_s):
    """Waits for a condition that does not appear in any log."""
    deadline = time.monotonic() + timeout_s
    while not condition():
        if time.monotonic() > deadline:
            raise lab.FellShort(f"not within {timeout_s} s: {what}; {cluster.describe()}")
        time.sleep(0.05)
        cluster.read()


def put(node, key, value=b"v"):
    """Writes an entry. Returns the status and the error code."""
    status, answer = ask(node, "PUT", f"/v1/shared/{key}?ack=1", value)
    return status, answer.get("code", "")


def wrapper(case, name, text):
    """Creates a program that starts the binary in a different way."""
    path = case.dir / name
    path.write_text(f"#!/bin/sh\n{text}\n")
    path.chmod(0o755)
    return str(path)


def led(cluster, timeout_s=30):
    """Waits until all live nodes report the same leader. Returns the log line with this leader."""
    cluster.wait("ready", lambda: all(node.ready for node in cluster.live), timeout_s)
    return cluster.wait("one leader", cluster.leader, timeout_s)


def ended(cluster, node, timeout_s=20):
    """The exit code of a node. None if the node still runs."""
    code = node.process.wait(timeout_s)
    cluster.gone(node)
    return code


def killed(cluster, node):
    node.process.kill()
    cluster.gone(node)


def children(process):
    """The child processes of a tracer."""
    try:
        return [int(pid) for pid in pathlib.Path(f"/proc/{process.pid}/task/{process.pid}/children").read_text().split()]
    except (FileNotFoundError, ProcessLookupError):
        return []


def data(case, slot=0):
    return case.dir / f"data-{slot}"


def alone(case):
    """Starts a single manager with a data directory, and waits until it leads."""
    cluster = case.cluster(data=True)
    node = cluster.start("--expect", "1", role="manager")
    return cluster, node, led(cluster)


def again(case, cluster, node, before, keys, token=True):
    """Kills a node and starts it again. Id, cluster and these keys must be the same as before."""
    killed(cluster, node)
    node = cluster.start("--expect", "1", role="manager", slot=node.slot, bind=node.bind)
    now = led(cluster)
    there = {entry["key"] for entry in node.get("/v1/shared")["entries"]}
    case.say(f"started again: id {node.id[:8]}, cluster {now['cluster_id'][:8]}, token {before['revision']} -> "
             f"{now['revision']}, {len(there & keys)} of {len(keys)} keys")
    case.must(node.id == before["id"] and now["cluster_id"] == before["cluster_id"]
              and now["revision"] > before["revision"] and keys <= there,
              "after kill -9 it is the same node of the same cluster, with every acknowledged entry")
    return node


@case("an error is not an absence: three managers whose raft directories do not answer create no second cluster")
def raft_does_not_answer(case):
    if os.getuid() != 0:
        raise lab.CannotRun("root, to run nodes as an ordinary user")
    lab.need("setpriv", "apt-get install util-linux")
    case.dir.chmod(0o755)
    case.binary = wrapper(case, "as-nobody", f"exec setpriv --reuid={NOBODY} --regid={NOBODY} --clear-groups "
                                             f"{case.show.binary} \"$@\"")
    cluster = case.cluster(data=True)
    for slot in range(3):
        data(case, slot).mkdir()
        os.chown(data(case, slot), NOBODY, NOBODY)

    def start(slot):
        join = [arg for node in cluster.live[:1] if node.ready for arg in ("--join", node.peer)]
        return cluster.start("--expect", "3", *join, role="manager", slot=slot, bind=f"127.0.1.{slot + 1}")

    first = start(0)
    cluster.wait("ready", lambda: first.ready, 10)
    for slot in (1, 2):
        start(slot)
    before = led(cluster)
    ids = [node.id for node in cluster.live]
    for _ in range(3):
        target = next(node for node in cluster.live if node.id != before["id"])
        target.post(f"/v1/leader?to={target.id}")
        cluster.wait("moved", lambda: (cluster.leader() or before)["id"] == target.id, 15)
        before = cluster.leader()
    for node in list(cluster.live):
        killed(cluster, node)

    for slot in range(3):
        (data(case, slot) / "raft").chmod(0)
    codes = []
    for slot in range(3):
        codes.append(ended(cluster, start(slot), 4))
    case.say(f"with raft unreadable they end with {codes} (None: it runs)")
    for node in cluster.all:
        node.process.kill()
    case.must(codes == [78] * 3, "each ends with exit code 78")
    for slot in range(3):
        (data(case, slot) / "raft").chmod(0o700)
    first = start(0)
    cluster.wait("ready", lambda: first.ready, 10)
    for slot in (1, 2):
        start(slot)
    now = led(cluster)
    case.say(f"readable again: cluster {before['cluster_id'][:8]} -> {now['cluster_id'][:8]}, "
             f"token {before['revision']} -> {now['revision']}")
    case.must([node.id for node in cluster.live] == ids and now["cluster_id"] == before["cluster_id"]
              and now["revision"] > before["revision"],
              "the same three lead the same cluster on, with a higher token")


@case("an error is not an absence: every call on raft, the promises, the state and the entries, five errors")
def calls_fail(case):
    lab.need("strace", "apt-get install strace")
    cluster, node, before = alone(case)
    put(node, "kept")
    killed(cluster, node)
    binary, came = case.binary, {}
    group = f"raft/{before['cluster_id']}"
    for call, file in [("statx", group), ("openat", group), ("openat", "founding"), ("openat", "node.state"),
                       ("openat", "entries"), ("statx", "reset"), ("flock", "lock")]:
        for error in ("EIO", "EACCES"):
            case.binary = wrapper(case, "failing", f"exec strace -f -qq --seccomp-bpf -o /dev/null -P {data(case)}/{file} "
                                                   f"-e trace={call} -e inject={call}:error={error}:when=1 {binary} \"$@\"")
            failing = cluster.start("--expect", "1", role="manager", slot=0)
            until(cluster, "it ends, or says why not",
                         lambda: failing.process.wait(0) is not None or failing.events("group_not_started")
                         or failing.events("leader_changed"), 15)
            code = failing.process.wait(0)
            told = "retried" if failing.events("group_not_started") else "went on"
            came[f"{file.split('/')[0]} {call} {error}"] = code if code is not None else told
            for pid in children(failing.process):
                os.kill(pid, signal.SIGKILL)
            killed(cluster, failing)
    case.binary = binary
    case.say(", ".join(f"{what}: {how}" for what, how in came.items()))
    case.must(set(came.values()) <= {78, "retried"}, "each ends the start with 78, or is tried again and said")
    node = cluster.start("--expect", "1", role="manager", slot=0, bind=node.bind)
    led(cluster)
    again(case, cluster, node, before, {"kept"})


@case("a directory that is gone is not durable: removed, then made again")
def removed(case):
    cluster, node, before = alone(case)
    keys = {f"before/{number}" for number in range(5)}
    for key in keys:
        put(node, key)
    shutil.rmtree(data(case))
    seen = []
    for number in range(4):
        seen.append(put(node, f"gone/{number}"))
        time.sleep(0.5)
    case.say(f"after rm -rf of its data directory, ?ack=1 says {seen}")
    case.must(set(seen) == {(503, "storage_failed")}, "every durable write is refused with 503 storage_failed")
    case.must(node.process.wait(0) is None, "the node lives")
    data(case).mkdir()
    made = time.monotonic()
    until(cluster, "writes work again", lambda: put(node, "after")[0] == 201, 20)
    case.say(f"made again: writes work after {time.monotonic() - made:.1f} s")
    keys.add("after")
    until(cluster, "the managers' log is there again", lambda: list(data(case).glob("raft/*/log-*")), 25)
    again(case, cluster, node, before, keys)


@case("siblings: moved away, the state, an entry log or the managers' log removed or replaced by a copy")
def parts(case):
    cluster, node, before = alone(case)
    keys = set()

    def wrote(key):
        status, _ = put(node, key)
        if status == 201:
            keys.add(key)
        return status

    wrote("first")
    place = data(case)
    away = case.dir / "away"
    place.rename(away)
    moved = [put(node, "moved") for _ in range(2)]
    away.rename(place)
    until(cluster, "writes work again", lambda: wrote("back") == 201, 20)
    case.say(f"moved away: {moved}; moved back, writes work")
    case.must(set(moved) == {(503, "storage_failed")}, "moved away, it takes no durable write")

    log = sorted(place.glob("entries/log-*"))[-1]
    copy = case.dir / "copy"
    shutil.copy2(log, copy)
    os.rename(copy, log) if os.stat(copy).st_dev == os.stat(log).st_dev else shutil.move(copy, log)
    replaced = put(node, "replaced")
    until(cluster, "writes work again", lambda: wrote("anew") == 201, 20)
    case.say(f"an entry log replaced by a copy of it: {replaced}, then written anew")
    case.must(replaced == (503, "storage_failed"), "an entry log that was replaced takes no durable write")

    (place / "node.state").unlink()
    state = put(node, "stateless")
    until(cluster, "the state is there again", (place / "node.state").exists, 10)
    until(cluster, "writes work again", lambda: wrote("state") == 201, 20)
    case.say(f"the state file removed: {state}, then written anew")
    for old in place.glob("raft/*/log-*"):
        old.unlink()
    until(cluster, "the managers' log is there again", lambda: list(place.glob("raft/*/log-*")), 25)
    case.say("the managers' log removed from an idle manager: written anew")
    again(case, cluster, node, before, keys)


def on_small_disk(case, *args, **options):
    """Starts a cluster. The data directory of its first node is a disk of 8 MiB."""
    if os.getuid() != 0:
        raise lab.CannotRun("root, to mount a small disk")
    lab.need("unshare", "apt-get install util-linux")
    plain, place = case.binary, data(case)
    place.mkdir()
    case.binary = wrapper(case, "small-disk", f"mount -t tmpfs -o size=8m,mode=0700 none {place} && exec {plain} \"$@\"")
    small = wrapper(case, "apart", f"exec unshare --mount --propagation private {case.binary} \"$@\"")
    cluster = case.cluster(data=True)
    case.binary = small
    ann = cluster.start(*args, slot=0, **options)
    cluster.wait("ready", lambda: ann.ready, 10)
    case.binary = plain
    return cluster, ann


def fill(case, node, left=0):
    """Fills the disk of this node, except for `left` bytes. Returns the file that takes the space.
    """
    # The directory, as the node's process sees it.
    ballast = pathlib.Path(f"/proc/{node.process.pid}/root{data(case)}") / "ballast"
    with open(ballast, "ab", buffering=0) as file:
        try:
            while True:
                file.write(b"\0" * 4096)
        except OSError:
            pass
        file.truncate(max(0, file.tell() - left))
    return ballast


@case("a disk that stays full is told once, and so is its end", namespace=True)
def stays_full(case):
    cluster, ann = on_small_disk(case)
    cluster.data = False
    bo = cluster.start("--join", ann.peer)
    cluster.wait_all_see_all(15)
    put(ann, "kept")
    # Leave a little space. Small entries fit into it, and large ones do not.
    ballast = fill(case, ann, left=16_384)

    def large(number):
        ask(bo, "PUT", f"/v1/shared/large/{number}?ack=2&timeout=8s", b"x" * 300_000)

    others = [threading.Thread(target=large, args=(number,)) for number in range(5)]
    for thread in others:
        thread.start()
    refused = 0
    for number in range(40):
        refused += put(ann, f"small/{number % 5}", b"s")[0] >= 500
        time.sleep(0.2)
    for thread in others:
        thread.join()
    cluster.read()
    lines = {event: len(ann.events(event)) for event in ("entries_not_stored", "entries_stored")}
    case.say(f"8 s on a full disk, {refused} of 40 small writes refused, five large ones of another node: {lines}")
    case.must(lines == {"entries_not_stored": 1, "entries_stored": 0}, "entries_not_stored once, entries_stored never")
    ballast.unlink()
    until(cluster, "stored again", lambda: put(ann, "again")[0] in (200, 201) and ann.events("entries_stored"), 15)
    time.sleep(3)
    cluster.read()
    lines = {event: len(ann.events(event)) for event in ("entries_not_stored", "entries_stored")}
    case.say(f"with room again: {lines}")
    case.must(lines == {"entries_not_stored": 1, "entries_stored": 1}, "with room again entries_stored once")


@case("so is a disk that is too full for the managers' log", namespace=True)
def too_full_for_the_log(case):
    cluster, ann = on_small_disk(case, "--expect", "1", role="manager")
    led(cluster)
    ballast = fill(case, ann)
    before = len(ann.events("no_leader_yet"))
    # The log is written again. The disk has space for its entries, but not for more.
    for log in ballast.parent.glob("raft/*/log-*"):
        log.unlink()
    deadline = time.monotonic() + 45
    while time.monotonic() < deadline:
        # Use all space that the log frees, so that the disk stays full.
        fill(case, ann, left=65_536)
        time.sleep(0.2)
    cluster.read()
    events = ("managers_log_written_anew", "managers_log_failed", "group_stopped", "group_not_started", "no_leader_yet")
    lines = {event: len(ann.events(event)) for event in events}
    lines["no_leader_yet"] -= before
    case.say(f"45 s on a full disk, tried again every 10 s: {lines}")
    # The group stops twice. First its file is missing, and later a record does not fit.
    case.must(lines["managers_log_failed"] <= 1 and lines["group_not_started"] <= 1 and lines["group_stopped"] <= 2
              and sum(lines.values()) <= 8, "each trouble is told once")
    ballast.unlink()
    until(cluster, "its end is told", lambda: ann.events("group_resumed"), 60)
    time.sleep(3)
    cluster.read()
    case.must(len(ann.events("group_resumed")) == 1, "with room again group_resumed once")


if __name__ == "__main__":
    cases.run("disk", __doc__)
