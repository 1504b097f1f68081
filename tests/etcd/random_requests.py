"""Random requests: a client that sends requests of all kinds to twins, as its seed decides.

There are few keys, values and leases, so that requests collide. No request waits, and no lease expires.
The client avoids the differences that dui keeps. `same_answers` has a test for each.
"""

import collections
import random

from tests.etcd import messages, twins

# With a lock and an election, there are at most 12 keys. Up to this number, etcd's sort is stable.
KEYS = (b"a", b"a\0", b"a/b", b"b", b"c", b"y", b"z", b"\xff", b"\0")
ENDS = (*KEYS, b"\0", b"\0", b"a0", b"d", b"m", b"\xff\xff")
VALUES = (b"", b"1", b"2", b"10", b"\xff\0")
LEASES = (1, 2, 0xABC, 2**63 - 1, -5)
TTLS_S = (3_600, 7_200, 9_000_000_000, 9_000_000_001)
LOCK, ELECTION = b"lock", b"election"
# The operand of each target of a comparison, in the order of their numbers.
OPERANDS = ("version", "create_revision", "mod_revision", "value", "lease")
BOUNDS = ("min_mod_revision", "max_mod_revision", "min_create_revision", "max_create_revision")
DEPTH_MAX = 3
# No request has this key. etcd reports progress only on a stream with a watch.
QUIET = b"quiet"
EXPECTED = ("events", "compacted watches", "etcdserver: duplicate key given in txn request",
            "etcdserver: mvcc: required revision has been compacted", "etcdserver: requested lease not found",
            "etcdserver: mvcc: required revision is a future revision", "election: not leader")


class Client:
    """`outcomes` counts the paths that had an answer, the texts of errors, and the events."""

    # A run must have seen these outcomes to prove anything.
    NEEDED = (*sorted(messages.METHODS.keys() - {"watch"}), *EXPECTED)

    def __init__(self, pair, seed):
        self.pair, self.seed, self.random = pair, seed, random.Random(seed)
        self.revision, self.compacted = 1, -1
        # etcd loses a key, and dies, after a compaction at a revision that has deleted the key and put it again.
        self.unsafe = set()
        self.outcomes = collections.Counter()
        self.writes = {self.put: 20, self.delete: 4, self.txn: 30, self.grant: 5, self.revoke: 1, self.lock: 3,
                       self.elect: 5}
        self.all = self.writes | {self.range: 25, self.ask_lease: 5, self.compact: 1, self.watch: 1}

    def run(self, steps):
        for step in range(steps):
            try:
                self.step(self.all)
            except twins.Differ as differ:
                raise AssertionError(f"seed {self.seed}, step {step}, revision {self.revision}, "
                                     f"compacted at {self.compacted}: {differ}") from None

    def step(self, weights):
        self.random.choices(list(weights), list(weights.values()))[0]()

    def send(self, path, request):
        answer = (self.pair.by_json if self.chance(0.3) else self.pair.by_grpc)(path, request)
        self.revision = max(self.revision, int(answer.get("header", {}).get("revision", 0)))
        self.outcomes[answer.get("message", path)] += 1
        return answer

    def chance(self, share):
        return self.random.random() < share

    def some(self, share, **choices):
        """Each field is there with this chance, and then has one of its choices."""
        return {name: self.random.choice(values) for name, values in choices.items() if self.chance(share)}

    def flags(self, share, *names):
        return {name: True for name in names if self.chance(share)}

    def key(self):
        return b"" if self.chance(0.005) else self.random.choice(KEYS)

    def span(self, share):
        """A key, or with this chance a range. It may be open, empty or inverted."""
        if self.chance(share / 3):
            return {"key": b"\0", "range_end": b"\0"}
        return {"key": self.key(), **self.some(share, range_end=ENDS)}

    def revisions(self):
        """Revisions at the edges of the history, and within it."""
        oldest = max(1, self.compacted)
        within = [self.random.randint(max(oldest, self.revision - back), self.revision) for back in (5, 20, 99)]
        return [*within, *within, self.revision, self.revision + 1, self.compacted, self.compacted - 1, 0, 1, -1, -2]

    def a_range(self, is_in_txn=False):
        request = self.span(0.8) | self.flags(0.15, "serializable", "keys_only", "count_only")
        request |= self.some(0.4, limit=(-1, 0, 1, 2, 3, 2**63 - 1), sort_order=range(3), sort_target=range(5))
        request |= self.some(0.1, **dict.fromkeys(BOUNDS, self.revisions()))
        request |= self.some(0.1 if is_in_txn else 0.4, revision=self.revisions())
        # Two differences that dui keeps.
        if is_in_txn and request.get("revision", 0) < 0:
            del request["revision"]
        if request.get("limit", 0) > 0 and request.get("sort_target") and not request.get("sort_order"):
            request["sort_order"] = self.random.choice((1, 2))
        return request

    def a_put(self, may_ignore=True):
        request = {"key": self.key(), **self.flags(0.4, "prev_kv")}
        if may_ignore:
            request |= self.flags(0.1, "ignore_value", "ignore_lease")
        request |= self.some(0.1 if "ignore_value" in request else 0.95, value=VALUES)
        return request | self.some(0.2, lease=LEASES)

    def a_delete(self):
        return self.span(0.25) | self.flags(0.5, "prev_kv")

    def a_compare(self):
        target = self.random.randrange(len(OPERANDS))
        operand = OPERANDS[target] if self.chance(0.85) else self.random.choice(OPERANDS)
        choices = {"version": (-1, 0, 1, 2, 3), "value": VALUES, "lease": (0, *LEASES)}.get(operand) or self.revisions()
        return {"result": self.random.randrange(4), "target": target, **self.span(0.3),
                **self.some(0.95, **{operand: choices})}

    def a_txn(self, deletes, depth=1):
        """It has deletes, or puts that keep a value or a lease. etcd panics if such a put meets a deleted key."""
        def operation():
            kind = self.random.random()
            if kind < 0.15 and depth < DEPTH_MAX:
                return {"request_txn": self.a_txn(deletes, depth + 1)}
            if kind < 0.45:
                return {"request_range": self.a_range(is_in_txn=True)}
            if kind < 0.65 and deletes:
                return {"request_delete_range": self.a_delete()}
            return {"request_put": self.a_put(may_ignore=not deletes)} if kind < 0.997 else {}

        return {"compare": [self.a_compare() for _ in range(self.random.choice((0, 1, 1, 1, 2, 3)))],
                "success": [operation() for _ in range(self.random.randrange(5))],
                "failure": [operation() for _ in range(self.random.randrange(4))]}

    def a_watch(self, number):
        watch = self.span(0.7) | self.flags(0.4, "prev_kv", "fragment")
        watch |= self.some(0.8, start_revision=[*self.revisions(), self.revision + 3])
        watch |= self.some(0.3, filters=([0], [1], [0, 1], [1, 1]), watch_id=(1, 2, 7))
        start = watch.get("start_revision", 0)
        if start < 0:
            # etcd refuses such a watch, and dui does not.
            del watch["start_revision"]
        elif start and start < self.compacted:
            # It is a matter of timing when the id of such a watch is free again.
            watch["watch_id"] = 100 + number
        return watch

    def range(self):
        self.send("kv/range", self.a_range())

    def put(self):
        self.send("kv/put", self.a_put())

    def delete(self):
        self.send("kv/deleterange", self.a_delete())

    def txn(self):
        deletes = self.chance(0.7)
        self.send("kv/txn", self.a_txn(deletes))
        if deletes:
            self.unsafe.add(self.revision)

    def compact(self):
        revision = self.random.choice([revision for revision in self.revisions() if revision not in self.unsafe])
        if "header" in self.send("kv/compaction", {"revision": revision, "physical": True}):
            self.compacted = revision

    def grant(self):
        self.send("lease/grant", {"ID": self.random.choice(LEASES), "TTL": self.random.choice(TTLS_S)})

    def revoke(self):
        self.send("lease/revoke", self.some(0.95, ID=LEASES))

    def ask_lease(self):
        lease = self.some(0.95, ID=LEASES)
        self.send(*self.random.choice((("lease/timetolive", lease | self.flags(0.7, "keys")),
                                       ("lease/keepalive", lease), ("lease/leases", {}))))

    def holder(self, name):
        """The key that holds a lock or leads an election, as `election/campaign` returns it. None if there is none."""
        found = self.pair.by_grpc("kv/range", {"key": name + b"/", "range_end": name + b"0"}).get("kvs")
        return found and {"name": name, "key": found[0]["key"], "rev": found[0]["create_revision"],
                          "lease": found[0]["lease"]}

    def lock(self):
        holder = self.holder(LOCK)
        if not holder and self.chance(0.9):
            self.send("lock/lock", {"name": LOCK, "lease": self.random.choice(LEASES)})
        else:
            self.send("lock/unlock", {"key": holder["key"] if holder and self.chance(0.8) else self.key()})

    def elect(self):
        holder, value = self.holder(ELECTION), self.random.choice(VALUES)
        lease = holder["lease"] if holder else self.random.choice(LEASES)
        office = holder or {"name": ELECTION, "key": ELECTION + b"/1", "rev": self.revision, "lease": lease}
        claim = self.some(0.95, leader=(office, office, office | {"rev": office["rev"] + 1}))
        if not holder and self.chance(0.7):
            self.send("election/campaign", {"name": ELECTION, "lease": lease, "value": value})
        else:
            self.send(*self.random.choice((("election/proclaim", claim | {"value": value}), ("election/resign", claim),
                                           ("election/leader", {"name": ELECTION}))))

    def watch(self):
        """Watches catch up with the past, see some writes, and are cancelled."""
        watches = [{"key": QUIET}, *(self.a_watch(number) for number in range(6))]
        with self.pair.streams() as streams:
            for stream in streams:
                for watch in watches:
                    stream.create(**watch)
            # dui reports no progress while a watch starts in the future.
            while self.revision < max(watch.get("start_revision", 0) for watch in watches):
                self.put()
            for stream in streams:
                stream.catch_up(self.revision)
            self.compare(watches, streams)
            for _ in range(8):
                self.step(self.writes)
            for stream in streams:
                stream.catch_up(self.revision)
                stream.cancel(0)
            self.compare(watches, streams)

    def compare(self, watches, streams):
        ours, theirs = (stream.seen for stream in streams)
        for watch_id in sorted(ours.keys() | theirs.keys(), key=repr):
            seen = twins.same(f"watch {watch_id} of", watches, ours.pop(watch_id, []), theirs.pop(watch_id, []))
            self.outcomes["events"] += sum(len(events) for events in seen if isinstance(events, list))
            self.outcomes["compacted watches"] += sum("compact_revision" in response for response in seen)

    @classmethod
    def lacking(cls, outcomes):
        return [name for name in cls.NEEDED if not outcomes[name]]
