"""dui and etcd 3.5 get the same requests, random and fixed ones, and must give the same answers.

`make soak SOAK=many-answers` sends more of them.
"""

import unittest
import unittest.mock

from tests.etcd import random_requests, twins
from tests.harness import net, peers, story

SEED, STEPS = 1, 1_200
ALL = {"key": b"\0", "range_end": b"\0"}
COMPACTED = {"code": 11, "message": "etcdserver: mvcc: required revision has been compacted"}
TOO_MANY = {"code": 3, "message": "etcdserver: too many operations in txn request"}


def setUpModule():
    peers.etcd()
    story.setUpModule()


def put(key):
    return {"request_put": {"key": key}}


def nested(txns, puts):
    return {"success": [{"request_txn": {"success": [put(b"%d/%d" % (txn, number)) for number in range(puts)]}}
                        for txn in range(txns)]}


class Random(unittest.TestCase):
    def test_requests_of_all_kinds(self):
        with twins.Twins(story.binary()) as pair:
            client = random_requests.Client(pair, SEED)
            client.run(STEPS)
        self.assertEqual(random_requests.lacking(client.outcomes), [])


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

    def test_kept_difference_no_progress_while_a_watch_starts_in_the_future(self):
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
            self.assertEqual([now in stream.progress for stream in streams], [False, True])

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


if __name__ == "__main__":
    unittest.main(verbosity=2)
