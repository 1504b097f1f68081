"""A million keys move from etcd into dui, and back into another etcd, while programs write to them.

`dui migrate` is killed once while it copies, and goes on where it was. When it follows the changes, the programs stop,
and go on at the other side as soon as it says so. The show reads all keys of both sides itself, and compares them.

While etcd lists keys, it delays all puts. So there are many programs, and they make up for a delay.
"""

import base64
import hashlib
import json
import pathlib
import shutil
import signal
import tempfile
import threading
import time

from tests.harness import lab, nodes, peers, stores, verdict

KEYS = 1_000_000
WRITERS, PUTS_EACH, KEYS_EACH = 12, 50, 1_000
PUTS_MIN = 500
PUT_S = 10
PAUSE_S_MAX = 1
# The first try is killed after this time.
KILLED_S = 5
COPY_S = 1_200
# How long the changes follow before the programs move.
FOLLOW_S = 10
# The gateway of etcd cannot send more than 4 MiB, so there is a limit for each request.
PAGE = 10_000


def main(show):
    peers.etcd()
    loader = stores.Loader(show)
    show.binary = lab.binary()
    lab.enter_namespace()
    # On the disk of the repository; the show's own directory is in memory.
    disk = pathlib.Path(tempfile.mkdtemp(prefix="migrate-", dir=lab.out()))
    try:
        etcd = stores.Etcd(show, 1, disk / "etcd", 21_000)
        dui = stores.Dui(show, 3, disk / "dui", 20_000)
        etcd.leader()
        dui.leader()
        began = time.monotonic()
        loader.run("fill", KEYS, etcd.places)
        show.say(f"     etcd has {KEYS:,} keys after {time.monotonic() - began:.1f} s")
        writers = [Writer(f"writers/{number}", etcd) for number in range(WRITERS)]
        move(show, "into dui", writers, etcd, dui, [etcd.places[0], "--addr", dui.places[0]])
        etcd.end()
        other = stores.Etcd(show, 1, disk / "other", 22_000)
        other.leader()
        move(show, "back", writers, dui, other, [other.places[0], "--addr", dui.places[0], "--back"])
    finally:
        # The writers fail when the stores end. That is no result.
        threading.excepthook = lambda _: None
        show.end_processes()
        shutil.rmtree(disk, ignore_errors=True)


class Writer(threading.Thread):
    """Puts some times a second. If another thread has `turn`, no put is in progress."""

    def __init__(self, prefix, store):
        super().__init__(daemon=True)
        self.prefix, self.turn = prefix, threading.Lock()
        # The longest time between two puts.
        self.pause, self.count, self._latest = 0, 0, time.monotonic()
        self.use(store)
        self.start()

    def use(self, store):
        """Goes on at the first member of this store."""
        self._connection = nodes.connection_to(store.places[0], PUT_S, store.access.tls)
        self._headers = store.access.headers

    def run(self):
        due = time.monotonic()
        while True:
            due += 1 / PUTS_EACH
            # Sleep for a moment even if this thread is late, so that another one can take `turn`.
            time.sleep(max(0.001, due - time.monotonic()))
            with self.turn:
                self._put()

    def _put(self):
        key = f"{self.prefix}/{self.count % KEYS_EACH}"
        request = {"key": coded(key.encode()), "value": coded(str(self.count).encode())}
        self._connection.request("POST", "/v3/kv/put", json.dumps(request), self._headers)
        answer = self._connection.getresponse()
        text = answer.read()
        if answer.status != 200:
            raise lab.FellShort(f"a put failed: {answer.status} {text[:300]!r}")
        now = time.monotonic()
        self.pause, self._latest = max(self.pause, now - self._latest), now
        self.count += 1


def move(show, what, writers, old, new, flags):
    """Moves all keys, and then the writers."""
    command = [show.binary, "migrate", "etcd", *flags, "--json"]
    killed = stores.Running(show, command)
    lab.pause(KILLED_S)
    killed.process.kill()
    began, puts = time.monotonic(), sum(writer.count for writer in writers)
    moving = stores.Running(show, command)
    copied = report(moving, "copied")
    show.say(f"     {what}: {copied['keys']:,} keys are copied after {time.monotonic() - began:.1f} s")
    report(moving, "follows")
    show.say(f"     {what}: the changes since then are copied after {time.monotonic() - began:.1f} s")
    lab.pause(FOLLOW_S)
    rate = (sum(writer.count for writer in writers) - puts) / (time.monotonic() - began)
    show.must(rate >= PUTS_MIN, f"{what}: {rate:.0f} puts a second meanwhile; at least {PUTS_MIN}")
    for writer in writers:
        writer.turn.acquire()
        writer.pause = 0
    moving.process.signal(signal.SIGTERM)
    moved = report(moving, "moved")
    for writer in writers:
        writer.use(new)
        writer.turn.release()
    lab.pause(1)
    pauses = [writer.pause for writer in writers]
    show.must(0 < min(pauses) and max(pauses) <= PAUSE_S_MAX,
              f"{what}: the programs paused for {max(pauses):.2f} s; at most {PAUSE_S_MAX} s")
    equal = report(moving, "equal")
    before, after = digest(old, moved["revision"]), digest(new, moved["to_revision"])
    show.must(before == after, f"{what}: both sides have the same keys and values: {before}, {after}")
    show.must(equal["keys"] == before[0] >= KEYS, f"{what}: `dui migrate` has compared {equal['keys']:,} keys")
    show.must(all(writer.is_alive() for writer in writers), f"{what}: no put failed")


def report(moving, phase):
    """The next report of this phase."""
    while True:
        told = moving.result(COPY_S)
        if told["phase"] == phase:
            return told


def digest(store, revision):
    """How many keys there are at a revision, and a hash of them and their values."""
    count, every, begin = 0, hashlib.sha256(), b"\0"
    while begin:
        page = store.call(store.places[0], "kv/range", {"key": coded(begin), "range_end": coded(b"\0"),
                                                        "revision": revision, "limit": PAGE})
        entries = page.get("kvs", [])
        for entry in entries:
            every.update(f"{entry['key']} {entry.get('value', '')}\n".encode())
        count += len(entries)
        begin = base64.b64decode(entries[-1]["key"]) + b"\0" if page.get("more") else None
    return count, every.hexdigest()[:16]


def coded(octets):
    """Bytes as etcd's API has them in JSON."""
    return base64.b64encode(octets).decode()


if __name__ == "__main__":
    verdict.run("migrate", main, namespace=False, limits=[
        f"{KEYS:,} keys from etcd into dui and back, with at least {PUTS_MIN} puts a second: both sides are equal",
        f"the programs that write pause for at most {PAUSE_S_MAX} s",
    ])
