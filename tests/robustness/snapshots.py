"""Snapshots: makes managers write and send snapshots, with log records that leave the state small.

The sizes follow from `crates/raft/src/group/compaction.rs`.
"""

import concurrent.futures
import json

from tests.robustness import damage
from tests.robustness.fleet import eventually, name

# After a snapshot, the log keeps 1,000 records or 16 MiB. This many batches exceed that.
BATCHES_KEPT = 17
DEADLINE_S = 600


def large_records(fleet):
    """A batch of 1 MiB: a transaction whose condition is false."""
    put = {"op": "put", "key": "never", "value": "x" * 2**20}
    txn = json.dumps({"compare": [{"key": "never", "version": 1}], "success": [put]})
    return fleet.node(fleet.leader()).post("/v1/consistent:txn", txn)


def many_records(fleet):
    """A batch of 64 records that needs no consistent entries: a voter is allowed to vote."""
    leader = fleet.leader()
    with concurrent.futures.ThreadPoolExecutor(4) as pool:
        return list(pool.map(fleet.node(leader).post, [f"/v1/managers/{name(leader)}/promote"] * 64))


def identity(directory):
    """A value that changes with each snapshot. None if there is no snapshot."""
    path = damage.snapshot(directory)
    return path and path.stat().st_mtime_ns


def force(fleet, batch=large_records):
    """Appends records until each running manager has written a new snapshot."""
    directories = [fleet.directory(node.host) for node in fleet.managers()]
    before = {directory: identity(directory) for directory in directories}

    def are_new():
        batch(fleet)
        return all(identity(directory) != old for directory, old in before.items())

    eventually("each manager writes a snapshot", are_new, DEADLINE_S)


def outrun(fleet, batch=large_records):
    """Appends so many records that a stopped manager needs a snapshot to catch up."""
    for _ in range(BATCHES_KEPT):
        eventually("records are appended", lambda: batch(fleet))
    force(fleet, batch)
