"""dui and etcd 3.5 get the same requests, random and fixed ones, and must give the same answers.

`make soak SOAK=many-answers` sends more of them.
"""

import contextlib
import json
import shutil
import tempfile
import unittest
import unittest.mock

from tests.etcd import messages, random_requests, random_users, twins
from tests.etcd.random_users import ALL, DENIED, ENDED, NO_LOGIN, READ, READ_WRITE, ROOT, WRITE
from tests.harness import lab, net, nodes, peers, stores, story

SEED, STEPS = 1, 1_200
SEED_WITH_USERS, STEPS_WITH_USERS = 4, 1_100
PASSWORD = "secret"
OWN = {"key": b"ann/", "range_end": b"ann0"}
COMPACTED = {"code": 11, "message": "etcdserver: mvcc: required revision has been compacted"}
TOO_MANY = {"code": 3, "message": "etcdserver: too many operations in txn request"}


def setUpModule():
    peers.etcd()
    story.setUpModule()


def put(key, **fields):
    return {"request_put": {"key": key, **fields}}


def nested(txns, puts):
    return {"success": [{"request_txn": {"success": [put(b"%d/%d" % (txn, number)) for number in range(puts)]}}
                        for txn in range(txns)]}


class Random(unittest.TestCase):
    def test_requests_of_all_kinds(self):
        with twins.Twins(story.binary()) as pair:
            client = random_requests.Client(pair, SEED)
            client.run(STEPS)
        self.assertEqual(client.lacking(client.outcomes), [])

    def test_requests_of_several_users(self):
        with twins.Twins(story.binary(), has_users=True) as pair:
            client = random_users.Client(pair, SEED_WITH_USERS)
            client.run(STEPS_WITH_USERS)
        self.assertEqual(client.lacking(client.outcomes), [])


class Fixed(unittest.TestCase):
    """The tests share the stores. So they do not depend on revisions, and each has leases of its own."""

    @classmethod
    def setUpClass(cls):
        cls.pair = cls.enterClassContext(twins.Twins(story.binary()))

    def setUp(self):
        # A difference in one test must not fail the next.
        newest = max(self.revision(side) for side in self.pair.sides)
        for side in self.pair.sides:
            for _ in range(self.revision(side), newest + 1):
                side.by_grpc("kv/put", {"key": b"filler"})
            side.by_grpc("kv/deleterange", ALL)

    def revision(self, side):
        return side.by_grpc("kv/range", ALL | {"count_only": True})["header"]["revision"]

    def grant(self, *leases):
        for lease in leases:
            self.pair.by_grpc("lease/grant", {"ID": lease, "TTL": 3_600})

    def test_an_operand_of_another_target_counts_as_0(self):
        self.pair.by_grpc("kv/put", {"key": b"a"})
        self.assertNotIn("succeeded", self.pair.by_json("kv/txn", {"compare": [{"key": b"a", "mod_revision": 1}]}))

    def test_a_put_within_a_delete_without_an_end_is_applied(self):
        delete = {"request_delete_range": {"key": b"y", "range_end": b"\0"}}
        self.assertIn("succeeded", self.pair.by_grpc("kv/txn", {"success": [delete, put(b"z")]}))
        self.assertIn("kvs", self.pair.by_grpc("kv/range", {"key": b"z"}))

    def test_the_limit_of_operations(self):
        for txns, puts, is_applied in (32, 32, True), (1, 127, True), (1, 128, False), (129, 0, False):
            with self.subTest(txns=txns, puts=puts):
                answer = self.pair.by_grpc("kv/txn", nested(txns, puts))
                self.assertEqual(answer != TOO_MANY, is_applied)

    def test_the_puts_of_a_txn_are_checked_before_its_ranges(self):
        future = {"request_range": {"key": b"a", "revision": 2**62}}
        answer = self.pair.by_grpc("kv/txn", {"success": [future, {"request_put": {"key": b"b", "lease": 404}}]})
        self.assertEqual(answer["message"], "etcdserver: requested lease not found")

    def test_the_messages_of_a_range_stream_add_up_to_the_range(self):
        for number in range(60):
            self.pair.by_grpc("kv/put", {"key": b"%d" % number, "value": b"v" * (number % 7) ** 7})
        stream = self.pair.dui.channel.unary_stream("/etcdserverpb.KV/RangeStream")
        for options, is_long in ({}, True), ({"limit": 50, "sort_order": 2}, True), ({"count_only": True}, False):
            whole = self.pair.by_grpc("kv/range", ALL | options)
            *first, last = (self.pair.dui.comparable(messages.decode("Streamed", it))["range_response"]
                            for it in stream(messages.encode("Range", ALL | options),
                                              metadata=self.pair.dui.metadata()))
            self.assertEqual([set(it) for it in first], [{"kvs"}] * len(first))
            entries = [entry for part in (*first, last) for entry in part.get("kvs", [])]
            self.assertEqual((last | {"kvs": entries}, len(first) > 3), ({"kvs": []} | whole, is_long))

    def test_a_request_with_gzip(self):
        value = b"a value that gzip makes shorter " * 100
        self.pair.by_grpc("kv/put", {"key": b"a", "value": value}, compression=twins.grpc().Compression.Gzip)
        self.assertEqual(self.pair.by_grpc("kv/range", {"key": b"a"})["kvs"][0]["value"], value)

    def test_an_error_of_the_store_has_the_code_unknown_in_locks_and_elections(self):
        unknown_lease, no_key = {"name": b"a", "lease": 404}, {"leader": {}}
        for path, request in (("lock/lock", unknown_lease), ("election/campaign", unknown_lease), ("lock/unlock", {}),
                              ("election/proclaim", no_key), ("election/resign", no_key)):
            with self.subTest(path):
                self.assertEqual(self.pair.by_grpc(path, request)["code"], 2)

    def test_grpc_timeout_ends_a_waiting_json_call(self):
        self.grant(2, 3)
        self.pair.by_json("lock/lock", {"name": b"held", "lease": 2})
        for side in self.pair.sides:
            answer = side.by_json("lock/lock", {"name": b"held", "lease": 3}, {"Grpc-Timeout": "200m"})
            self.assertEqual((answer.get("status"), answer.get("code")), (504, 4), answer)
            net.wait_for("the waiter has left", lambda side=side: "kvs" not in side.by_grpc(
                "kv/range", {"key": b"held/3"}))

    def test_no_progress_without_watches(self):
        with self.pair.streams() as streams:
            for stream in streams:
                stream.send(progress_request={})
                # A refused watch leaves the stream without watches. Its answer would come after the progress.
                for _ in range(10):
                    stream.send(create_request={"key": b"b", "range_end": b"a"})
                    self.assertIn("cancel_reason", stream.until("any response", bool))

    def test_kept_difference_a_second_lock_or_campaign_with_one_lease_writes_the_key_again(self):
        self.grant(1)
        for path in "lock/lock", "election/campaign":
            writes = []
            for side in self.pair.sides:
                before = self.revision(side)
                first, second = (side.by_grpc(path, {"name": path.encode(), "lease": 1}) for _ in range(2))
                self.assertEqual(first.get("key") or first["leader"], second.get("key") or second["leader"])
                writes.append(self.revision(side) - before)
            self.assertEqual(writes, [2, 1], path)

    def test_kept_difference_a_campaign_with_another_value_has_the_revision_of_its_write(self):
        self.grant(4)
        request = {"name": b"office", "lease": 4}
        elected = self.pair.by_grpc("election/campaign", request)["header"]["revision"]
        answers = [side.by_grpc("election/campaign", request | {"value": b"new"}) for side in self.pair.sides]
        self.assertEqual([answer["header"]["revision"] for answer in answers], [elected + 1, elected])
        self.assertEqual(self.pair.by_grpc("election/leader", {"name": b"office"})["kv"]["value"], b"new")

    def test_no_progress_while_a_watch_starts_in_the_future(self):
        now = self.revision(self.pair.etcd)
        with self.pair.streams() as streams:
            for stream in streams:
                stream.create(key=b"a", start_revision=now + 2)
                stream.send(progress_request={})
                stream.create(key=b"b")
            for _ in range(2):
                self.pair.by_grpc("kv/put", {"key": b"c"})
            for stream in streams:
                stream.catch_up(now + 2)
            self.assertEqual([now in stream.progress for stream in streams], [False, False])

    def test_kept_difference_a_nested_txn_and_a_compacted_watch_have_a_revision(self):
        now = self.revision(self.pair.etcd)
        self.pair.by_grpc("kv/compaction", {"revision": now})
        with self.pair.streams() as streams:
            for stream, header in zip(streams, ({"revision": now}, {}), strict=True):
                with unittest.mock.patch.object(stream.side, "shows_all_revisions", True):
                    [inner] = stream.side.by_grpc("kv/txn", nested(1, 0))["responses"]
                    self.assertEqual(inner["response_txn"]["header"], header)
                    stream.create(key=b"a", start_revision=1)
                    self.assertEqual(stream.until("the end", lambda said: "canceled" in said)["header"], header)

    def test_kept_difference_a_watch_can_start_at_a_negative_revision(self):
        with self.pair.streams() as streams:
            self.assertEqual(["canceled" in it.create(key=b"a", start_revision=-1) for it in streams], [False, True])

    def test_kept_difference_a_negative_revision_in_a_txn_is_the_newest(self):
        def txn(revision):
            return {"success": [{"request_range": ALL | {"revision": revision}}]}
        self.pair.by_grpc("kv/put", {"key": b"a"})
        self.assertEqual(self.pair.etcd.by_grpc("kv/txn", txn(-2)), COMPACTED)
        self.assertEqual(self.pair.dui.by_grpc("kv/txn", txn(-2)), self.pair.by_grpc("kv/txn", txn(0)))

    def test_kept_difference_a_sort_target_without_an_order_sorts_before_the_limit(self):
        for key, value in (b"a", b"3"), (b"b", b"2"), (b"c", b"1"):
            self.pair.by_grpc("kv/put", {"key": key, "value": value})
        by_value = {"key": b"a", "range_end": b"d", "limit": 1, "sort_target": 4}
        self.assertEqual([side.by_grpc("kv/range", by_value)["kvs"][0]["key"] for side in self.pair.sides],
                         [b"c", b"b"])

    def test_kept_difference_a_txn_has_at_most_8192_parts(self):
        txn = nested(64, 64)
        txn["failure"] = txn["success"]
        self.assertEqual(self.pair.dui.by_grpc("kv/txn", txn), TOO_MANY)
        self.assertIn("succeeded", self.pair.etcd.by_grpc("kv/txn", txn))


def add_user(pair, name, *permissions):
    """The user gets a role of the same name."""
    for path, request in (("user/add", {"name": name, "password": PASSWORD}), ("role/add", {"name": name}),
                          ("user/grant", {"user": name, "role": name}),
                          *(("role/grant", {"name": name, "perm": permission}) for permission in permissions)):
        assert "header" in pair.by_grpc(f"auth/{path}", request)


def log_in(pair, name):
    assert "token" in pair.by_grpc("auth/authenticate", {"name": name, "password": PASSWORD})


class Users(unittest.TestCase):
    """Auth is enabled, and the tests act as root. Ann has a prefix, and may write one more key. Bo may read all."""

    @classmethod
    def setUpClass(cls):
        cls.pair = cls.enterClassContext(twins.Twins(story.binary(), has_users=True))
        add_user(cls.pair, ROOT)
        add_user(cls.pair, "ann", OWN | {"permType": READ_WRITE}, {"key": b"inbox", "permType": WRITE})
        add_user(cls.pair, "bo", ALL | {"permType": READ})
        cls.pair.by_grpc("auth/enable", {})
        for name in ROOT, "ann", "bo":
            log_in(cls.pair, name)
        cls.enterClassContext(cls.pair.acting_as(ROOT))

    def only_dui_refuses(self, user, path, request, refusal=DENIED):
        """Afterwards root repeats the request at dui, so that both stores have the same state again."""
        with self.pair.acting_as(user):
            ours, theirs = (side.by_grpc(path, request) for side in self.pair.sides)
        if "header" not in ours:
            self.assertIn("header", self.pair.dui.by_grpc(path, request), path)
        self.assertEqual(ours, refusal, path)
        self.assertIn("header", theirs, path)

    def both_serve(self, user, path, request):
        with self.pair.acting_as(user):
            self.assertIn("header", self.pair.by_grpc(path, request), path)

    def both_refuse(self, user, path, request, refusal=DENIED):
        with self.pair.acting_as(user):
            self.assertEqual(self.pair.by_grpc(path, request), refusal, path)

    def grant(self, lease, *keys):
        self.pair.by_grpc("lease/grant", {"ID": lease, "TTL": 3_600})
        self.addCleanup(self.pair.by_grpc, "lease/revoke", {"ID": lease})
        for key in keys:
            self.pair.by_grpc("kv/put", {"key": key, "lease": lease})

    def test_a_token_ends_with_the_password_with_the_user_and_with_auth(self):
        def disable_and_enable():
            for path in "auth/disable", "auth/enable":
                self.pair.by_grpc(path, {})
            for name in ROOT, "ann", "bo":
                log_in(self.pair, name)

        def delete_and_add():
            self.pair.by_grpc("auth/user/delete", {"name": "cy"})
            self.pair.by_grpc("auth/user/add", same)

        same = {"name": "cy", "password": PASSWORD}
        self.pair.by_grpc("auth/user/add", same)
        for end in lambda: self.pair.by_grpc("auth/user/changepw", same), delete_and_add, disable_and_enable:
            log_in(self.pair, "cy")
            self.both_serve("cy", "auth/user/get", {"name": "cy"})
            end()
            with self.pair.acting_as("cy"):
                self.assertEqual(self.pair.by_grpc("auth/user/get", {"name": "cy"}), ENDED)

    def test_kept_difference_a_token_holds_whenever_its_user_has_the_hash_of_its_login(self):
        change = {"name": "di", "hashedPassword": random_users.HASH}
        self.pair.by_grpc("auth/user/add", {"name": "di", "password": PASSWORD})
        self.pair.by_grpc("auth/user/changepw", change)
        self.both_serve(None, "auth/authenticate", {"name": "di", "password": random_users.HASHED})
        for request, holds in (change, True), ({"name": "di", "password": PASSWORD}, False), (change, True):
            self.pair.by_grpc("auth/user/changepw", request)
            with self.pair.acting_as("di"):
                ours, theirs = (side.by_grpc("auth/user/get", {"name": "di"}) for side in self.pair.sides)
            self.assertEqual(("header" in ours, theirs), (holds, ENDED))

    def test_a_nested_txn_is_checked(self):
        self.both_serve("ann", "kv/txn", {"success": [{"request_txn": {"success": [put(b"ann/1")]}}]})
        for inner in ({"success": [put(b"other")]}, {"failure": [{"request_range": ALL}]},
                      {"compare": [{"key": b"other"}]}):
            self.both_refuse("ann", "kv/txn", {"success": [{"request_txn": inner}]})

    def test_prev_kv_of_a_put_in_a_txn_needs_the_right_to_read(self):
        self.both_serve("ann", "kv/txn", {"success": [put(b"inbox"), put(b"ann/1", prev_kv=True)]})
        self.both_refuse("ann", "kv/txn", {"success": [put(b"inbox", prev_kv=True)]})

    def test_the_lease_of_a_put_in_a_txn_needs_the_right_to_write_its_keys(self):
        self.grant(1, b"inbox")
        self.grant(2, b"other")
        self.both_serve("ann", "kv/txn", {"success": [put(b"ann/1", lease=1)]})
        self.both_refuse("ann", "kv/txn", {"success": [put(b"ann/1", lease=2)]})
        self.both_refuse("ann", "lock/lock", {"name": b"ann/lock", "lease": 2}, DENIED | {"code": 2})

    def test_a_renewal_needs_the_right_to_write_the_keys_of_the_lease(self):
        self.grant(1, b"inbox")
        self.both_serve("ann", "lease/keepalive", {"ID": 1})
        self.both_refuse("bo", "lease/keepalive", {"ID": 1})

    def test_kept_difference_a_compaction_needs_the_right_to_write_all_keys_instead_of_root(self):
        add_user(self.pair, "ed", ALL | {"permType": WRITE})
        log_in(self.pair, "ed")
        request = {"revision": self.pair.by_grpc("kv/put", {"key": b"other"})["header"]["revision"]}
        for user, refusal in ("ann", DENIED), ("bo", DENIED), (None, NO_LOGIN):
            self.both_refuse(user, "kv/compaction", request, refusal)
        with self.pair.acting_as("ed"):
            self.assertEqual(self.pair.etcd.by_grpc("kv/compaction", request), DENIED)
            self.assertIn("header", self.pair.dui.by_grpc("kv/compaction", request))
        self.pair.etcd.by_grpc("kv/compaction", request)

    def test_kept_difference_a_user_with_limited_keys_sees_only_leases_whose_keys_it_may_read(self):
        self.grant(1, b"ann/1")
        self.grant(2, b"ann/2", b"inbox")
        self.grant(3)
        with self.pair.acting_as("ann"):
            ours, theirs = (side.by_grpc("lease/leases", {}) for side in self.pair.sides)
        self.assertEqual((ours["leases"], theirs), ([{"ID": 1}], DENIED))

    def test_kept_difference_an_empty_txn_needs_a_login(self):
        self.only_dui_refuses(None, "kv/txn", {}, NO_LOGIN)

    def test_leases_need_a_login(self):
        self.both_refuse(None, "lease/grant", {"ID": 9, "TTL": 3_600}, NO_LOGIN)
        for path, request in ("keepalive", {"ID": 9}), ("timetolive", {"ID": 9}), ("leases", {}), ("revoke", {"ID": 9}):
            self.both_refuse(None, f"lease/{path}", request, NO_LOGIN)

    def test_kept_difference_members_status_and_the_list_of_alarms_need_no_login(self):
        for path in "cluster/member/list", "maintenance/status", "maintenance/alarm":
            with self.pair.acting_as(None):
                self.assertEqual([side.by_json(path, {}).get("code") for side in self.pair.sides], [None, 3], path)

    def test_kept_difference_a_question_about_the_empty_user_name_needs_a_login(self):
        with self.pair.acting_as(None):
            ours, theirs = (side.by_grpc("auth/user/get", {"name": ""}) for side in self.pair.sides)
        self.assertEqual(ours, NO_LOGIN)
        self.assertEqual(theirs, {"code": 9, "message": "etcdserver: user name not found"})

    def test_alarms_and_a_move_of_the_leader_need_root(self):
        activate, deactivate, no_space = 1, 2, 1
        for action in activate, deactivate:
            self.both_refuse("bo", "maintenance/alarm", {"action": action, "alarm": no_space})
        for side in self.pair.sides:
            move = {"targetID": int(side.by_json("maintenance/status", {})["leader"])}
            with self.pair.acting_as("bo"):
                self.assertEqual(side.by_grpc("maintenance/transfer-leadership", move), DENIED)
            self.assertNotIn("code", side.by_grpc("maintenance/transfer-leadership", move))

    def test_kept_difference_a_hash_needs_the_right_to_read_all_keys_instead_of_root(self):
        for path in "maintenance/hash", "maintenance/hashkv":
            with self.pair.acting_as("ann"):
                self.assertEqual(self.pair.dui.by_grpc(path, {}), DENIED)
            with self.pair.acting_as("bo"):
                self.assertIn("hash", self.pair.dui.by_grpc(path, {}))
                self.assertEqual(self.pair.etcd.by_grpc(path, {}), {"code": 2, "message": "auth: permission denied"})

    def test_kept_difference_a_watch_ends_with_its_right(self):
        lent = {"key": b"lent"}
        self.pair.by_grpc("auth/role/grant", {"name": "ann", "perm": lent | {"permType": READ}})
        with self.pair.acting_as("ann"), self.pair.streams() as streams, self.pair.acting_as(ROOT):
            for stream in streams:
                refused = stream.create(key=b"other")
                stream.create(**lent, watch_id=1)
                stream.create(**OWN, watch_id=2)
            self.pair.by_grpc("auth/role/revoke", {"role": "ann", **lent})
            for key in b"lent", b"ann/1":
                revision = self.pair.by_grpc("kv/put", {"key": key})["header"]["revision"]
            for stream in streams:
                stream.catch_up(revision)
        ours, theirs = (stream.seen for stream in streams)
        [_, end], [_, [event]] = ours[1], theirs[1]
        self.assertEqual((end["canceled"], end["cancel_reason"]), (True, refused["cancel_reason"]))
        self.assertEqual(event["kv"]["key"], b"lent")
        self.assertEqual((ours[2], len(ours[2])), (theirs[2], 2))

    def test_kept_difference_a_watch_without_an_end_needs_the_right_to_its_whole_range(self):
        with self.pair.acting_as("ann"), self.pair.streams() as streams:
            refused = ["canceled" in stream.create(key=b"ann/", range_end=b"\0") for stream in streams]
        self.assertEqual(refused, [True, False])

    def test_kept_difference_the_status_of_auth_needs_no_login(self):
        status = self.pair.by_grpc("auth/status", {})
        for user, refusal in (None, NO_LOGIN), ("ann", DENIED):
            with self.pair.acting_as(user):
                self.assertEqual([side.by_grpc("auth/status", {}) for side in self.pair.sides], [status, refusal])

    def test_kept_difference_a_new_password_has_at_most_72_bytes(self):
        longest = {"name": "long", "password": "ü" * 36}
        too_long = longest | {"password": longest["password"] + "x"}
        self.assertIn("72", self.pair.dui.by_grpc("auth/user/add", too_long)["message"])
        self.both_serve(ROOT, "auth/user/add", longest)
        self.assertIn("72", self.pair.dui.by_grpc("auth/user/changepw", too_long)["message"])
        # A login ignores the rest. So a longer password from a release of etcd, which accepts one, still works.
        self.both_serve(None, "auth/authenticate", too_long)

    def test_kept_difference_a_range_has_one_permission_in_a_role(self):
        self.pair.by_grpc("auth/role/add", {"name": "twice"})
        for end, kind in (b"b", WRITE), (b"c", READ_WRITE), (b"c", WRITE):
            permission = {"key": b"a", "range_end": end, "permType": kind}
            self.pair.by_grpc("auth/role/grant", {"name": "twice", "perm": permission})
        granted = [side.by_grpc("auth/role/get", {"role": "twice"})["perm"] for side in self.pair.sides]
        self.assertEqual([[permission["permType"] for permission in each] for each in granted],
                         [[WRITE, WRITE], [WRITE, READ_WRITE, WRITE]])


class Tokens(unittest.TestCase):
    def test_kept_difference_a_token_neither_grows_old_nor_expires(self):
        """Of etcd's tokens, only a JWT does both."""
        key = self.enterContext(tempfile.NamedTemporaryFile("w", buffering=1))
        print(PASSWORD, file=key)
        jwt = ("--auth-token", f"jwt,priv-key={key.name},sign-method=HS256,ttl=3s")
        with twins.Twins(story.binary(), jwt, has_users=True) as pair, pair.acting_as(ROOT):
            add_user(pair, ROOT)
            pair.by_grpc("auth/enable", {})
            log_in(pair, ROOT)
            self.assertIn("header", pair.by_grpc("auth/role/add", {"name": "new"}))
            self.assertIn("revision of auth store is old", pair.etcd.by_grpc("kv/range", ALL)["message"])
            net.wait_for("etcd's token has expired", lambda: pair.etcd.by_grpc("kv/range", ALL) == ENDED)
            self.assertIn("header", pair.dui.by_grpc("kv/range", ALL))

    def test_kept_difference_a_token_file_counts_as_enabled_auth_and_its_admin_adds_users(self):
        stage = lab.Stage("tokens", story.binary())
        self.addCleanup(shutil.rmtree, stage.dir)
        self.addCleanup(stage.end_processes)
        file, tokens = stage.tokens()
        [place] = stores.Dui(stage, 1, stage.dir / "dui", 20_000, ("--token-file", file), key_files=True).places

        def is_ready():
            with contextlib.suppress(OSError):
                return nodes.ask(stores.health(20_000), "GET", "/readyz")[0] == 200

        def ask(path, request, token=""):
            return json.loads(nodes.ask(place, "POST", f"/v3/{path}", json.dumps(request),
                                        token and {"Authorization": token})[1])

        def token_of(name, password):
            return ask("auth/authenticate", {"name": name, "password": password})["token"]

        net.wait_for("the node is ready", is_ready)
        self.assertTrue(ask("auth/status", {})["enabled"])
        admin, writer = (token_of(role, tokens[role].read_text().strip()) for role in ("admin", "write"))
        root = {"name": ROOT, "password": PASSWORD}
        self.assertEqual(ask("auth/user/add", root, writer)["code"], DENIED["code"])
        for path, request in ("user/add", root), ("user/grant", {"user": ROOT, "role": ROOT}), ("enable", {}):
            self.assertIn("header", ask(f"auth/{path}", request, admin), path)
        for token in admin, writer, token_of(ROOT, PASSWORD):
            self.assertIn("header", ask("kv/put", {"key": "YQ=="}, token))


if __name__ == "__main__":
    unittest.main(verbosity=2)
