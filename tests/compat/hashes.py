"""Hashes: managers of different builds make the same versions from the same records."""

import json

from tests.robustness.fleet import Fleet, eventually, require

# So many keys are deleted in one pass: see `crates/kv/src/versions/delete.rs`.
BATCHES, BATCH = 4, 100


def differences(fleet: Fleet) -> list[str]:
    """Deletes many keys at once. Then each manager tells the hash of its own copy."""

    def txn(*operations: dict[str, object]) -> None:
        body = json.dumps({"success": operations})
        eventually("a transaction", lambda: fleet.node(fleet.leader()).post("/v1/consistent:txn", body))

    def hashes() -> list[int]:
        body = json.dumps({"revision": fleet.put(fleet.leader(), "hashed", b"")})
        said = [fleet.node(host).post("/v3/maintenance/hashkv", body) for host in fleet.voters]
        require(len({it.get("compact_revision") for it in said}) == 1, "the history was compacted meanwhile")
        return [it["hash"] for it in said]

    for batch in range(BATCHES):
        txn(*({"op": "put", "key": f"hashed/{batch}/{it}", "value": "x"} for it in range(BATCH)))
    txn({"op": "delete", "key": "hashed/", "prefix": True})
    require(not fleet.entries(fleet.leader(), "consistent", "hashed/"), "the keys are still there")
    found = eventually("each manager tells its hash", hashes)
    return [f"the managers have the hashes {found}"] * (len(set(found)) > 1)
