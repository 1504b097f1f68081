"""Random users: the client of `random_requests` with auth enabled. It also administers users and roles at random.

Each request comes from root, from one of three users, or from nobody. dui checks more than etcd does, and
`same_answers` has a test for each such check. The client has no model of rights to predict them. It asks etcd whether
the caller has the further rights, by a transaction whose operations are checked but never run. If the caller lacks
them, only dui gets the request, and must refuse it.
"""

import base64

from tests.etcd import messages, random_requests, twins
from tests.etcd.random_requests import ENDS, KEYS

ROOT, USERS, ROLES = "root", ("ann", "bo", "cy"), ("blue", "green", "red")
PASSWORDS = ("one", "two", "größer: " * 7)
# A password, and its hash by bcrypt.
HASHED, HASH = "hashed", base64.b64encode(b"$2a$04$abcdefghijklmnopqrstuu369LYjJlegQeGD0CWsjs58fASePKjWq").decode()
READ, WRITE, READ_WRITE = range(3)
ALL = {"key": b"\0", "range_end": b"\0"}
# Up to this number, etcd's sort of the permissions of a role is stable.
PERMISSIONS_MAX = 12
DENIED = {"code": 7, "message": "etcdserver: permission denied"}
NO_LOGIN = {"code": 3, "message": "etcdserver: user name is empty"}
ENDED = {"code": 16, "message": "etcdserver: invalid auth token"}
INVALID = 3


class Client(random_requests.Client):
    NEEDED = (
        *messages.AUTH_METHODS, "events", "refused watches",
        *(f"{path} by a user" for path in ("kv/range", "kv/put", "kv/deleterange", "kv/txn", "lease/keepalive")),
        "only dui refuses kv/compaction",
        *(refusal["message"] for refusal in (DENIED, NO_LOGIN, ENDED)),
        "etcdserver: authentication failed, invalid user ID or password",
    )

    def __init__(self, pair, seed):
        super().__init__(pair, seed)
        self.caller, self.is_enabled, self.passwords = ROOT, False, {}
        # The users who have no token, or whose token has been refused.
        self.logged_out = set(USERS)
        self.hashed = set()
        self.all |= {self.compact: 2, self.watch: 3, self.ask_lease: 10, self.administer: 25}

    def run(self, steps):
        # What the client asks only for its own choices, it asks as root.
        with self.pair.acting_as(ROOT):
            for user, role in zip(USERS, ROLES, strict=True):
                self.send("auth/user/add", {"name": user, "password": PASSWORDS[0]})
                self.send("auth/role/add", {"name": role})
                self.send("auth/user/grant", {"user": user, "role": role})
                for _ in range(3):
                    self.grant_permission(role)
            super().run(steps)
            self.caller = ROOT
            self.send("auth/disable", {})

    def step(self, weights):
        # A change of rights would end the watches of dui. So there is none among the writes that watches see.
        if weights is self.all and not self.is_enabled and self.chance(0.2):
            self.enable()
        self.caller = self.random.choice((ROOT, ROOT, *USERS, *USERS, *USERS, None))
        if self.is_enabled and self.caller in self.logged_out and self.caller in self.passwords and self.chance(0.4):
            self.log_in(self.caller)
        super().step(weights)

    def span(self, share):
        # Whether etcd permits a range that ends before its start depends on the shape of its tree of permissions.
        span = super().span(share)
        return {"key": span["key"]} if b"\0" < span.get("range_end", b"") <= span["key"] else span

    def send(self, path, request):
        try:
            if self.is_enabled and (answer := self.stricter_answer(path, request)):
                return answer
            # etcd lets only root compact.
            is_for_root = self.is_enabled and path == "kv/compaction"
            with self.pair.acting_as(ROOT if is_for_root else self.caller):
                answer = super().send(path, request)
        except twins.Differ as differ:
            differ.args = (f"as {self.caller}, {differ}",)
            raise
        if "header" in answer or "result" in answer:
            self.outcomes[f"{path} by a user"] += self.is_enabled and self.caller in USERS
            self.note(path, request)
        elif answer.get("message") == ENDED["message"]:
            self.logged_out.add(self.caller)
        return answer

    def note(self, path, request):
        """Remembers what a request has changed. Root always stays logged in."""
        name = request.get("name")
        if path in ("auth/user/add", "auth/user/changepw"):
            self.passwords[name] = HASHED if "hashedPassword" in request else request["password"]
        elif path == "auth/user/delete":
            del self.passwords[name]
        elif path == "auth/authenticate":
            self.logged_out.discard(name)
        elif path in ("auth/enable", "auth/disable"):
            self.is_enabled = path == "auth/enable"
        if self.is_enabled and (path == "auth/enable" or (path, name) == ("auth/user/changepw", ROOT)):
            self.log_in(ROOT)

    def stricter_answer(self, path, request):
        """If dui must answer this request more strictly than etcd, checks its answer and returns it."""
        expected = self.further_refusal(path, request)
        if path == "lease/leases" and self.refusal(reads=[ALL]) == DENIED:
            expected = self.pair.by_grpc(path, request)
            if visible := [lease for lease in expected.pop("leases", [])
                           if (keys := self.keys_of(lease["ID"])) and not self.refusal(reads=keys)]:
                expected["leases"] = visible
        if not expected:
            return None
        with self.pair.acting_as(self.caller):
            answer = self.pair.dui.by_grpc(path, request)
        if path == "kv/txn" and answer.get("code") == INVALID and answer != NO_LOGIN:
            # A malformed transaction is refused before rights count. etcd must say the same.
            return None
        self.outcomes[f"only dui refuses {path}"] += "code" in expected
        return twins.same(f"by etcd's rights, gRPC {path}", request, answer, expected)

    def further_refusal(self, path, request):
        """The refusal, if the caller lacks a right that only dui asks for."""
        # etcd takes a caller without a login for the user with the empty name, who may ask about itself.
        is_open = path == "kv/txn" or (path, request) == ("auth/user/get", {"name": ""})
        if is_open and (refusal := self.refusal(reads=[ALL])) in (NO_LOGIN, ENDED):
            return refusal
        return self.refusal(writes=[ALL]) if path == "kv/compaction" else None

    def refusal(self, reads=(), writes=()):
        """etcd's refusal, if the caller may not read and write these ranges."""
        unused = [{kind: {"key": key, "range_end": end}}
                  for kind, spans in (("request_range", reads), ("request_delete_range", writes))
                  for key, end in sorted({(span["key"], span.get("range_end", b"")) for span in spans}) if key]
        if not unused:
            return None
        with self.pair.acting_as(self.caller):
            answer = self.pair.etcd.by_grpc("kv/txn", {"failure": unused})
        assert "succeeded" in answer or answer in (DENIED, NO_LOGIN, ENDED), answer
        return answer if "code" in answer else None

    def keys_of(self, lease):
        found = self.pair.etcd.by_grpc("lease/timetolive", {"ID": lease, "keys": True}) if lease else {}
        return [{"key": key} for key in found.get("keys", [])]

    def log_in(self, user):
        self.send("auth/authenticate", {"name": user, "password": self.passwords[user]})

    def enable(self):
        """Makes one attempt, and then removes the cause if it fails."""
        if "header" not in self.send("auth/enable", {}):
            if ROOT not in self.passwords:
                self.send("auth/user/add", {"name": ROOT, "password": PASSWORDS[0]})
            else:
                self.send("auth/user/grant", {"user": ROOT, "role": ROOT})

    def administer(self):
        if self.chance(0.7):
            self.caller = ROOT
        user = self.random.choice((*USERS * 4, ROOT, "", "stranger"))
        role = self.random.choice((*ROLES * 6, ROOT, "", "unknown"))
        choices = (
            (1, lambda: self.send("auth/enable", {})),
            (1, lambda: self.send("auth/disable", {})),
            (3, self.status),
            (3, lambda: self.send("auth/authenticate", {"name": user, "password": self.random.choice(PASSWORDS)})),
            (5, lambda: self.add_user(user)),
            (6, lambda: self.send("auth/user/get", {"name": user})),
            (2, lambda: self.send("auth/user/list", {})),
            (1, lambda: self.send("auth/user/delete", {"name": user})),
            (2, lambda: self.change_password(user)),
            (12, lambda: self.send("auth/user/grant", {"user": user, "role": role})),
            (5, lambda: self.send("auth/user/revoke", {"name": user, "role": self.random.choice((role, role, ROOT))})),
            (6, lambda: self.send("auth/role/add", {"name": role.replace("unknown", "")})),
            (8, lambda: self.send("auth/role/get", {"role": role})),
            (2, lambda: self.send("auth/role/list", {})),
            (2, lambda: self.send("auth/role/delete", {"role": role})),
            (20, lambda: self.grant_permission(role)),
            (10, lambda: self.revoke_permission(role)),
        )
        weights, actions = zip(*choices, strict=True)
        self.random.choices(actions, weights)[0]()

    def status(self):
        # etcd tells this only to root.
        self.caller = ROOT
        self.send("auth/status", {})

    def add_user(self, user):
        request = {"name": user.replace("stranger", ""), "password": self.random.choice(PASSWORDS)}
        if user != ROOT and self.chance(0.15):
            request |= self.random.choice(({"options": {"no_password": True}}, {"password": ""}))
        self.send("auth/user/add", request)

    def change_password(self, user):
        password = {"password": self.random.choice(PASSWORDS)}
        # In dui, a token holds whenever its user has the hash of its login. So a user gets this hash only once.
        if self.chance(0.3) and user not in self.hashed:
            self.hashed.add(user)
            password = {"hashedPassword": HASH}
        self.send("auth/user/changepw", {"name": user, **password})

    def permissions(self, role):
        found = self.pair.by_grpc("auth/role/get", {"role": role}).get("perm", [])
        return [{name: part for name, part in permission.items() if name != "permType"} for permission in found]

    def a_permitted_range(self):
        """Mostly a wide range, so that users may do something. It may also be invalid."""
        if self.chance(0.6):
            return {"key": self.random.choice(KEYS[:4] + KEYS[-1:]), "range_end": self.random.choice(ENDS[-6:])}
        return self.span(0.6)

    def grant_permission(self, role):
        span, granted = self.a_permitted_range(), self.permissions(role)
        # etcd adds a second permission for a range, unless the range is its first one with this key.
        later = [other for other in granted if other["key"] == span["key"]][1:]
        if span in later or len(granted) == PERMISSIONS_MAX:
            self.revoke_permission(role)
        else:
            permission = span | {"permType": self.random.choice((READ, WRITE, READ_WRITE, READ_WRITE))}
            self.send("auth/role/grant", {"name": role, **self.some(0.98, perm=[permission])})

    def revoke_permission(self, role):
        span = self.random.choice([*self.permissions(role), self.a_permitted_range()])
        self.send("auth/role/revoke", {"role": role, **span})

    def watch(self):
        """The caller asks for watches. Those that it gets see the writes of all users."""
        watches = [self.span(0.7) | self.flags(0.4, "prev_kv") for _ in range(5)]
        for watch in watches:
            # Of a watch without an end, etcd checks only the first key.
            if watch.get("range_end") == b"\0" and self.refusal(reads=[watch | {"key": watch["key"] or b"\0"}]):
                del watch["range_end"]
        with self.pair.acting_as(self.caller), self.pair.streams() as streams, self.pair.acting_as(ROOT):
            for stream in streams:
                refused = ["canceled" in stream.create(**watch) for watch in watches]
            self.outcomes["refused watches"] += sum(refused)
            self.compare((self.caller, watches), streams)
            if not all(refused):
                for _ in range(8):
                    self.step(self.writes)
                for stream in streams:
                    stream.catch_up(self.revision)
                self.compare(watches, streams)
