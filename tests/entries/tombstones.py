"""Tombstones: deleted and expired entries need little memory, and do not take space from values."""

import http.client
import json
import pathlib
import time

from tests.harness import cases
from tests.harness.cases import case

ALONE = ("--discovery", "none")


def key(number):
    return f"gone/{number:011}"


def batch(node, operations):
    """Runs a batch. Returns the status of each operation, and the codes of the refused ones."""
    results = node.post("/v1/batch", json.dumps({"operations": operations}))["results"]
    statuses = [one["status"] for one in results]
    refused = [one["problem"]["code"] for one in results if one.get("problem")]
    return statuses, refused


def put_and_delete(node, keys, ttl_ms=None):
    """Writes these keys once, and deletes them or lets them expire. Returns the
    codes of refused writes.
    """
    refused = []
    for first in range(0, len(keys), 1_000):
        some = keys[first:first + 1_000]
        left = {} if ttl_ms is None else {"ttl_ms": ttl_ms}
        puts = [{"op": "put", "key": one, "value": "v" * 16, **left} for one in some]
        refused += batch(node, puts)[1]
        if ttl_ms is None:
            refused += batch(node, [{"op": "delete", "key": one} for one in some])[1]
        else:
            time.sleep(ttl_ms / 1_000 + 0.05)
    return len(refused), sorted(set(refused))


def answer(node, method, path, body=None):
    """Status and body of a response, also if it is an error."""
    connection = http.client.HTTPConnection(node.client, timeout=10)
    connection.request(method, path, body)
    response = connection.getresponse()
    status, text = response.status, response.read()
    connection.close()
    return status, json.loads(text) if text else None


def metrics(node):
    """The metrics of shared entries, by their names."""
    connection = http.client.HTTPConnection(node.ready["health"], timeout=10)
    connection.request("GET", "/metrics")
    lines = connection.getresponse().read().decode().splitlines()
    connection.close()
    shared = [line.removeprefix("dui_shared_").split() for line in lines if line.startswith("dui_shared_")]
    return {name: int(count) for name, count in shared}


def rss_anon(node):
    """The memory of the process itself, in bytes."""
    status = pathlib.Path(f"/proc/{node.process.pid}/status").read_text()
    line = next(line for line in status.splitlines() if line.startswith("RssAnon"))
    return int(line.split()[1]) * 1_024


def started(stage, cluster, *flags, **where):
    node = cluster.start(*flags, **where)
    cluster.wait("the node is ready", lambda: node.ready, 10)
    return node


@case("a million bytes for values are not used up by what was deleted, or has run out")
def values_go_on(stage):
    cluster = stage.cluster(own_addresses=False)
    ann = started(stage, cluster, *ALONE, "--shared-memory", "1MiB")
    for what, ttl_ms in (("deleted", None), ("run out", 100)):
        keys = [key(number) + what[0] for number in range(10_000)]
        count, codes = put_and_delete(ann, keys, ttl_ms)
        stage.must(count == 0, f"10,000 keys put once and {what}: {count} writes refused {codes or ''}")
    status, _ = answer(ann, "PUT", "/v1/shared/value", b"v" * 500_000)
    stage.must(status == 201, f"a value of 500,000 bytes after that: {status}")


@case("a tombstone takes at most 120 bytes of the process's own memory")
def cost(stage):
    """The memory for each of the second 200,000 tombstones. By then, all buffers
    have their final size.
    """
    count = 200_000
    cluster = stage.cluster()
    ann = started(stage, cluster, *ALONE)
    # The keys have 32 bytes.
    put_and_delete(ann, [f"gone/{number:027}" for number in range(count)])
    before, counted_before = rss_anon(ann), metrics(ann)
    put_and_delete(ann, [f"gone/{number:027}" for number in range(count, 2 * count)])
    counted = metrics(ann)
    total = lambda one: one["bytes"] + one.get("tombstone_bytes", 0)
    each = (rss_anon(ann) - before) / count
    counted_each = (total(counted) - total(counted_before)) / count
    stage.must(each <= 120 and counted_each <= 120,
               f"{count:,} keys of 32 bytes put once and deleted: {each:.0f} bytes each, counted {counted_each:.0f}; at most 120")


@case("a full budget says what is full and what helps, and values go on")
def full(stage):
    cluster = stage.cluster(own_addresses=False, data=True)
    small = (*ALONE, "--tombstone-memory", "1MiB")
    ann = started(stage, cluster, *small)
    bo = started(stage, cluster, *ALONE, "--join", ann.peer)
    count, codes = put_and_delete(ann, [key(number) for number in range(14_000)])
    held = metrics(ann)
    stage.say(f"{held['tombstones']:,} tombstones in {held['tombstone_bytes']:,} of {held['tombstone_bytes_max']:,} bytes")
    stage.must(count > 0 and codes == ["tombstones_full"], f"{count} deletes refused: {codes}")
    last = f"/v1/shared/{key(13_999)}"
    status, body = answer(ann, "DELETE", last)
    stage.say(f"{status} {body['code']}: {body['detail']}")
    remedies = all(flag in body["detail"] for flag in ("--tombstone-memory", "--tombstone-life"))
    stage.must(status == 507 and remedies, "the refusal names what is full and what helps")
    stage.must(answer(ann, "GET", last)[0] == 200, "what was not deleted is still there")
    status, _ = answer(ann, "PUT", "/v1/shared/new", b"v")
    stage.must(status == 201, f"a new value: {status}")
    status, _ = answer(ann, "PUT", "/v1/shared/new-for-a-while?ttl=60s", b"v")
    stage.must(status == 507, f"a new value with a ttl, which leaves a tombstone: {status}")
    cluster.wait("the log says so", lambda: ann.events("tombstones_full"), 5)
    # A peer with more space continues to delete entries. "ann" must accept that.
    status, _ = answer(bo, "DELETE", last)
    deadline = time.monotonic() + 5
    while answer(ann, "GET", last)[0] != 404 and time.monotonic() < deadline:
        time.sleep(0.05)
    stage.must(status == 200 and answer(ann, "GET", last)[0] == 404,
               "deleted on a node with more room, it is gone on this one, too")
    cluster.gone(ann)
    ann.process.kill()
    again = started(stage, cluster, *ALONE, "--tombstone-memory", "2MiB", slot=ann.slot)
    status, _ = answer(again, "DELETE", f"/v1/shared/{key(13_998)}")
    stage.must(status == 200, f"with more room a delete is taken again: {status}")
    stage.must(metrics(again)["tombstones"] == held["tombstones"] + 2, "and nothing was forgotten")


if __name__ == "__main__":
    cases.run("tombstones", __doc__)
