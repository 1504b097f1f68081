"""Contents: fills a cluster with every kind of stored data, and compares what it answers before and after."""

import json

from tests.robustness.fleet import require


def write(fleet, release, part):
    """Writes data whose keys contain `part`. Returns the paths that read it, by the kind of data."""
    node = fleet.node(fleet.leader())
    for key, value in (("text", "old"), ("text", "grün".encode()), ("bytes", bytes(range(256))), ("deleted", "1")):
        node.put(f"/v1/shared/{part}/{key}?ack=all", value)
    delete(node, f"/v1/shared/{part}/deleted?ack=all")
    paths = {"shared": [f"/v1/shared?prefix={part}/"], "consistent": [], "history": []}
    if not release.has_consistent_entries:
        return paths
    listing = f"/v1/consistent?prefix={part}/"
    lease, revoked = (node.post("/v1/leases?ttl=30d")["id"] for _ in range(2))
    puts = [("text", "old"), ("deleted", "1"), ("text", "grün".encode()), ("empty", "")]
    puts += [(f"leased?lease={lease}", "1"), (f"revoked?lease={revoked}", "1"), ("bytes", bytes(range(256)))]
    revisions = [node.put(f"/v1/consistent/{part}/{key}", value)["revision"] for key, value in puts]
    delete(node, f"/v1/consistent/{part}/deleted")
    delete(node, f"/v1/leases/{revoked}")
    both = [{"op": "put", "key": f"{part}/txn-{number}", "value": "1"} for number in (1, 2)]
    node.post("/v1/consistent:txn", json.dumps({"compare": [{"key": f"{part}/text", "version": 2}], "success": both}))
    node.post(f"/v1/locks/lock-{part}/acquire?lease={lease}", b"ann")
    node.post(f"/v1/elections/election-{part}/campaign?lease={lease}", b"bo")
    paths["consistent"] = [listing, f"/v1/locks/lock-{part}", f"/v1/elections/election-{part}"]
    paths["history"] = [f"{listing}&rev={revision}" for revision in (revisions[1], revisions[-1])]
    return paths


def delete(node, path):
    status, text = node.answer("DELETE", path)
    require(status in (200, 204), f"DELETE {path}: {status} {text}")


def read(fleet, host, paths):
    """The answer to each path."""
    return {path: lasting(fleet.get(host, path)) for path in paths}


def lasting(answer):
    """Removes what changes by itself: the present revision, and what a node calculates from the timers of leases."""
    answer.pop("revision", None)
    answer.get("leases", []).sort()
    for holder in answer.get("holders", []):
        del holder["since"]
    return answer


def differences(old, new, place=""):
    """Where the new answers differ from the old ones. Added fields are no difference."""
    if isinstance(old, dict) and isinstance(new, dict):
        return [one for key in old for one in differences(old[key], new.get(key, "(missing)"), f"{place} {key}")]
    if isinstance(old, list) and isinstance(new, list) and len(old) == len(new):
        return [one for index, item in enumerate(old) for one in differences(item, new[index], f"{place}[{index}]")]
    return [] if old == new else [f"{place.strip()}: {old!r:.200} became {new!r:.200}"]
