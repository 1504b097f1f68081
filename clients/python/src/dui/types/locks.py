"""Locks: the queues of locks and elections, and leases."""

from dataclasses import dataclass
from datetime import datetime


@dataclass(frozen=True)
class LockPlace:
    """A client that has a lock, or waits for it.

    `key` is the key of the consistent entry that exists as long as the client has this place.
    `token` is the fencing token of the client. If the client is waiting, it will have this
    token later. `value` identifies the client for people. For an election, it is the value that
    the candidate announces. `revision` is the revision of the last change of `value`. `since`
    is the time when the lease was granted. Most clients begin to wait at that time.
    """

    key: str
    token: int
    revision: int
    lease: str
    value: bytes
    since: datetime


@dataclass(frozen=True)
class LockQueue:
    """The clients that have a lock, and the clients that wait for it.

    For an election, the holder is the leader. There are several `holders` only if the lock has
    several slots. `waiting` has the first clients in the queue. `waiting_count` is the number
    of all waiting clients.
    """

    name: str
    holders: list[LockPlace]
    waiting: list[LockPlace]
    waiting_count: int


@dataclass(frozen=True)
class LockList:
    """The locks that clients have."""

    locks: list[LockQueue]


@dataclass(frozen=True)
class ElectionList:
    """The elections with a candidate."""

    elections: list[LockQueue]


@dataclass(frozen=True)
class Lease:
    """A lease of consistent entries. When it ends, the managers delete all entries that have it."""

    id: str
    ttl_ms: int


@dataclass(frozen=True)
class LeaseList:
    """The ids of all leases. The lease that ends first comes first."""

    leases: list[str]
