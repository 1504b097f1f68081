"""Types: the answers of a node. The fields have the same names as in JSON.

Each answer is the view of the asked node. For a moment, two nodes may have different views.
Names that end in `_ms` are in milliseconds. Times are in UTC.
"""

from __future__ import annotations

from base64 import b64encode
from dataclasses import dataclass, field
from datetime import datetime
from typing import Any, Literal, Optional, Union

from .errors import Problem

__all__ = [
    "AskedQuery", "BatchResult", "Check", "CheckStatus", "ClusterStatus", "Compare", "Comparison", "ConsistentEntry",
    "ConsistentList", "ConsistentWritten", "Diagnosis", "Discovery", "DiskUse", "Entry", "Finding", "GivenUp",
    "Instance", "InstanceCheck", "InstanceList", "KeyList", "KeyRange", "KeyUse", "Leader", "LeaderState", "Lease",
    "LeaveOutcome", "LockPlace", "LockQueue", "Manager", "ManagerList", "Member", "MemberCounts", "MemberKeys",
    "MemberState", "NodeStatus", "Operation", "Page", "Part", "ProviderInfo", "QueryAnswer", "QueryResult", "Recovered",
    "RecoveredCluster", "Rights", "Role", "SelfInfo", "SharedChoice", "SharedUse", "SilentMember", "TxnOperation",
    "TxnOperationResult", "TxnResult", "UserEvent", "View", "ViewList", "ViewMember", "Why", "WhyEntry", "Written",
]  # fmt: skip

Role = Literal["manager", "worker"]
"""Managers vote and may lead. Workers do everything else that managers do."""
MemberState = Literal["alive", "suspect", "failed", "left"]
"""A member leaves by choice. Others observe that it has failed."""
LeaderState = Literal["led", "electing", "unformed"]
"""Whether there is a leader.

`electing`: the cluster is formed, but has no leader now. `unformed`: there is no formed cluster
yet.
"""
Part = Literal["leader", "voter", "learner", "standby"]
"""The part of a manager. Only members of the managers' group know which managers are learners."""
CheckStatus = Literal["passing", "warning", "critical"]
"""The result of a check, or the status of an instance. With `warning`, it is still healthy."""
SharedChoice = Literal["keep", "discard"]
"""Which shared entries stay, if two sides had no contact for longer than tombstones are kept.

`keep`: the entries of both sides stay. An entry that only one side has deleted comes back.
Request this on one node. `discard`: the entries of the other side stay, and the asked node
drops its own. Request this on every node of the side that drops its entries.
"""


@dataclass(frozen=True)
class Member:
    """A node as others see it.

    If the states of a member differ between nodes, the one with the higher `incarnation` is
    newer. `rtt_ms` is None if there is no measurement yet. `since` is the time when the present
    state began, by the asked node's clock.
    """

    id: str
    name: str
    role: Role
    address: str
    state: MemberState
    incarnation: int
    messages: int
    version: str
    tags: dict[str, str]
    rtt_ms: Optional[float]
    since: datetime


@dataclass(frozen=True)
class MemberList:
    """Members, sorted by name."""

    members: list[Member]


@dataclass(frozen=True)
class SelfInfo(Member):
    """The state of the asked node.

    `key` is the fingerprint of its cluster key, or None if it has no key. `awareness` is the
    node's own health: 0 is healthy, and 8 is the worst. `view` is equal on two nodes that see
    the same members alive. `insecure` says whether the node has no cluster key. `api_insecure`
    says whether every host that reaches the API can use it without a token.
    """

    cluster: str
    run: str
    message_counter: int
    revision: int
    key: Optional[str]
    awareness: int
    view: str
    leaving: bool
    client_address: str
    health_address: str
    insecure: bool = False
    api_insecure: bool = False


@dataclass(frozen=True)
class WhyEntry:
    """One event in the history of a member.

    `by` is the id of the node that reported the event. It is None if the asked node has
    observed it itself.
    """

    at: datetime
    what: str
    by: Optional[str]
    detail: str


@dataclass(frozen=True)
class Why:
    """The state of a member, and its history, as one node knows them.

    `namesakes` are the other members with the same name, if the request has a name. To ask for
    one of them, use its id.
    """

    member: Member
    awareness: int
    story: list[WhyEntry]
    namesakes: list[Member] = field(default_factory=list)


@dataclass(frozen=True)
class LeaveOutcome:
    """The result of a leave.

    `wanted` peers should confirm it, and `acked` peers have done so.
    """

    state: MemberState
    acked: int
    wanted: int


@dataclass(frozen=True)
class Leader:
    """The leader, as one node knows it.

    If there is no leader now, `id`, `name` and `address` are None, and `why` has the reason.
    `revision` is the fencing token: the revision at which the latest leader was elected. It
    never goes back, even if the cluster is recovered.
    """

    id: Optional[str]
    name: Optional[str]
    address: Optional[str]
    term: Optional[int]
    cluster_id: Optional[str]
    revision: Optional[int]
    state: LeaderState
    why: Optional[str] = None


@dataclass(frozen=True)
class ViewMember:
    """A member of a view."""

    id: str
    name: str
    address: str
    role: Role


@dataclass(frozen=True)
class View:
    """A numbered change of the member list on which the managers have agreed.

    Every node has the same views in the same order. The first view has the `number` 1, and
    there are no gaps. `left` and `failed` are ids.
    """

    cluster_id: str
    number: int
    revision: int
    joined: list[ViewMember]
    left: list[str]
    failed: list[str]


@dataclass(frozen=True)
class ViewList:
    """The views that a node still has, the oldest first, and all members of the newest one."""

    cluster_id: Optional[str]
    views: list[View]
    members: list[ViewMember]


@dataclass(frozen=True)
class Manager:
    """A member that may vote.

    `durable` says whether it stores the managers' log on a disk. `matched` is the last record
    up to which it has the whole log. Both are None if the asked node does not know them. Only
    the leader knows `matched` of other managers.
    """

    id: str
    name: str
    address: str
    state: MemberState
    part: Part
    durable: Optional[bool]
    matched: Optional[int]


@dataclass(frozen=True)
class ManagerList:
    """The managers in all states, sorted by name.

    `changing` says whether the set of voters is changing now.
    """

    managers: list[Manager]
    cluster_id: Optional[str]
    changing: bool


@dataclass(frozen=True)
class MemberKeys:
    """The fingerprints of a member's cluster keys.

    The first key encrypts, and every key decrypts. `keys` is None if they are not known.
    """

    id: str
    name: str
    state: MemberState
    keys: Optional[list[str]]


@dataclass(frozen=True)
class KeyUse:
    """How the live members use one key.

    `first_on` has the ids of those that encrypt with the key. `missing_on` has the ids of those
    that do not have it. If the keys of a member are not known, it is in both lists.
    """

    key: str
    first_on: list[str]
    missing_on: list[str]
    may_be_first: bool
    may_be_removed: bool


@dataclass(frozen=True)
class KeyList:
    """The cluster keys of all members, and all keys of the live ones."""

    members: list[MemberKeys]
    keys: list[KeyUse]


@dataclass(frozen=True)
class ProviderInfo:
    """A way to find nodes, and its results since the node started."""

    name: str
    detail: str
    state: Literal["working", "waiting", "failing"]
    error: Optional[str]
    found: int
    heard: int
    last: Optional[datetime]


@dataclass(frozen=True)
class Discovery:
    """The results of each provider, and the addresses at which no node answers any more."""

    providers: list[ProviderInfo]
    lost: list[str]


@dataclass(frozen=True)
class Finding:
    """A problem and its remedy; see docs/health.md."""

    code: str
    subject: str
    detail: str
    remedy: str


@dataclass(frozen=True)
class Check:
    """One test of an examination."""

    name: str
    subject: str
    state: Literal["ok", "wrong", "skipped"]
    detail: str


@dataclass(frozen=True)
class Diagnosis:
    """The result of an examination. `findings` are problems, and `notes` are not."""

    healthy: bool
    findings: list[Finding]
    checks: list[Check]
    notes: list[Finding] = field(default_factory=list)


@dataclass(frozen=True)
class UserEvent:
    """An event that a client has published.

    All nodes list events in the same order: by `timestamp`, and then by `origin`. `replayed`
    says whether the event was published before the asked node started. An earlier run of the
    node may already have sent it. `version` is `timestamp` and `origin` as one text. It sorts
    in the order of the events.
    """

    timestamp: int
    at: datetime
    origin: str
    name: str
    payload: bytes
    replayed: bool = False
    version: str = ""


@dataclass(frozen=True)
class EventList:
    """User events, the oldest first."""

    events: list[UserEvent]


@dataclass(frozen=True)
class QueryAnswer:
    """The answer of one member, and the time until it came."""

    id: str
    name: str
    after_ms: float
    payload: bytes


@dataclass(frozen=True)
class SilentMember:
    """A member that was asked and has not answered. `why` has the reason, as text for people."""

    id: str
    name: str
    why: str


@dataclass(frozen=True)
class QueryResult:
    """The answers to a query, in the order in which they came.

    `silent` has the members that have not answered.
    """

    answers: list[QueryAnswer]
    silent: list[SilentMember]


@dataclass(frozen=True)
class AskedQuery:
    """A query that a program has to answer.

    `id` identifies the query on the node that was asked. `from_` is the id of the node that
    asks. `time_ms` says how long that node still waits for the answer.
    """

    id: str
    name: str
    from_: str
    time_ms: int
    payload: bytes


@dataclass(frozen=True)
class NextQuery:
    """The next query. None: there is none."""

    query: Optional[AskedQuery]


@dataclass(frozen=True)
class MemberCounts:
    """The number of members in each state, as a node sees them. It includes the node itself."""

    alive: int
    suspect: int
    failed: int
    left: int


@dataclass(frozen=True)
class SharedUse:
    """The number of a node's shared entries, the memory in use, and the maximum memory."""

    entries: int
    bytes: int
    bytes_max: int


@dataclass(frozen=True)
class DiskUse:
    """The data directory of a node. `free_bytes` is None if the system does not report it."""

    path: str
    free_bytes: Optional[int]


@dataclass(frozen=True)
class NodeStatus:
    """The state of a node, and its view of the cluster.

    `ready` says whether the node is ready, as on its health port. `awareness` is the node's own
    health: 0 is healthy, and 8 is the worst. `build` is the version of the program, with the
    commit if that is known. `key` is the fingerprint of the cluster key, or None if there is no
    key. `disk` is None if all data is only in memory.
    """

    id: str
    name: str
    role: Role
    address: str
    state: MemberState
    ready: bool
    awareness: int
    build: str
    cluster: str
    leader: Leader
    members: MemberCounts
    key: Optional[str]
    providers: list[ProviderInfo]
    shared: SharedUse
    disk: Optional[DiskUse]


@dataclass(frozen=True)
class ClusterStatus:
    """The status of each node, and the members that have not answered.

    Both lists are sorted by name. `providers` is empty here.
    """

    nodes: list[NodeStatus]
    silent: list[SilentMember]


@dataclass(frozen=True)
class KeyRange:
    """The keys from `from_` up to `to`, without `to` itself. `to` is None if the range has no end.

    `prefix` is None unless the range is exactly the keys with one prefix. It is "" for all keys.
    """

    from_: str
    to: Optional[str]
    prefix: Optional[str] = None


@dataclass(frozen=True)
class Rights:
    """What a client may do: its role, and the keys that it may read and write.

    `name` is the name of its token, its certificate or its user. It is None if the client has none.
    `services` are those that its token names, and it may only look up `read_services`. `read_shared`
    and `write_shared` are the shared entries that this node allows, if they differ from `read` and `write`.
    """

    name: Optional[str]
    role: Literal["none", "read", "write", "admin"]
    read: list[KeyRange]
    write: list[KeyRange]
    services: list[str] = field(default_factory=list)
    read_services: list[str] = field(default_factory=list)
    read_shared: list[KeyRange] = field(default_factory=list)
    write_shared: list[KeyRange] = field(default_factory=list)


@dataclass(frozen=True)
class Entry:
    """A shared entry, as the asked node has stored it.

    `version` identifies this write. If a key has several writes, the one with the highest
    version stays. Compare versions as text. `ttl_ms` is the time until the entry expires, or
    None if it never expires.
    """

    key: str
    value: bytes
    version: str
    timestamp: int
    at: datetime
    updated_by: str
    ttl_ms: Optional[int]
    content_type: Optional[str] = None


@dataclass(frozen=True)
class Written:
    """A completed write.

    `acked` is the number of members that have stored the write durably, including the asked
    node. The node stops counting at the requested number.
    """

    key: str
    version: str
    timestamp: int
    at: datetime
    updated_by: str
    acked: int


@dataclass(frozen=True)
class Page:
    """A page of entries, sorted by the bytes of their keys.

    `cursor` is for the request of the next page. It is None on the last page.
    """

    entries: list[Entry]
    cursor: Optional[str]


@dataclass(frozen=True)
class Operation:
    """One operation of a batch: `Operation.put("k", "v")`, `Operation.get("k")` or `Operation.delete("k")`."""

    json: dict[str, Any]

    @classmethod
    def put(
        cls, key: str, value: Union[bytes, str], *, ttl: Optional[float] = None, content_type: Optional[str] = None
    ) -> Operation:
        """Sets the value of a key. The entry expires after `ttl` seconds."""
        json: dict[str, Any] = {"op": "put", "key": key, **json_value(value)}
        if ttl is not None:
            json["ttl_ms"] = milliseconds(ttl)
        if content_type is not None:
            json["content_type"] = content_type
        return cls(json)

    @classmethod
    def get(cls, key: str) -> Operation:
        """Reads a key."""
        return cls({"op": "get", "key": key})

    @classmethod
    def delete(cls, key: str) -> Operation:
        """Deletes a key."""
        return cls({"op": "delete", "key": key})


def json_value(value: Union[bytes, str]) -> dict[str, str]:
    """The JSON field for a value: text, or base64 if it is not UTF-8."""
    data = value.encode() if isinstance(value, str) else value
    try:
        return {"value": data.decode()}
    except UnicodeDecodeError:
        return {"value_base64": b64encode(data).decode()}


def milliseconds(seconds: float) -> int:
    """Converts seconds to milliseconds. At least 1, because 0 has another meaning."""
    return max(1, round(seconds * 1000))


@dataclass(frozen=True)
class BatchResult:
    """The result of one operation.

    `status` is the HTTP status for this operation. A get has an `entry`. A put or delete has
    `written`. If the operation has failed, `problem` has the reason.
    """

    status: int
    entry: Optional[Entry] = None
    written: Optional[Written] = None
    problem: Optional[Problem] = None


@dataclass(frozen=True)
class BatchResults:
    """The results, in the order of the operations."""

    results: list[BatchResult]


@dataclass(frozen=True)
class ConsistentEntry:
    """An entry on which a majority of the managers has agreed.

    `revision` is the revision of the last change. `create_revision` is the revision that
    created the entry. If the entry is a lock, it is the fencing token. `version` is the number
    of writes since the entry was created. When the `lease` ends, the entry is deleted. `lease`
    is None if the entry has no lease.
    """

    key: str
    value: bytes
    revision: int
    create_revision: int
    version: int
    lease: Optional[str]


@dataclass(frozen=True)
class ConsistentWritten:
    """A completed write of a consistent entry.

    `previous` is the entry before the write, if the request asked for it and the entry existed.
    """

    key: str
    revision: int
    previous: Optional[ConsistentEntry] = None


@dataclass(frozen=True)
class ConsistentList:
    """A page of consistent entries, sorted by the bytes of their keys.

    `cursor` is for the request of the next page. It is None on the last page. All pages show
    the entries at `revision`. To miss no change, begin a watch with the next revision.
    """

    entries: list[ConsistentEntry]
    revision: int
    cursor: Optional[str]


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


Comparison = Literal["=", "!=", ">", "<"]
"""How to compare an entry with the number or value of a condition."""


@dataclass(frozen=True)
class Compare:
    """A condition of a transaction, such as `Compare.revision("k", 7)`.

    If the key does not exist, all of its numbers are 0, and no value is equal to its value.
    """

    json: dict[str, Any]

    @classmethod
    def revision(cls, key: str, revision: int, is_: Comparison = "=") -> Compare:
        """The last change of the key had this revision. 0: the key does not exist."""
        return cls({"key": key, "is": is_, "revision": revision})

    @classmethod
    def create_revision(cls, key: str, revision: int, is_: Comparison = "=") -> Compare:
        """This revision created the key. 0: the key does not exist."""
        return cls({"key": key, "is": is_, "create_revision": revision})

    @classmethod
    def version(cls, key: str, version: int, is_: Comparison = "=") -> Compare:
        """The key had this number of writes since it was created. 0: the key does not exist."""
        return cls({"key": key, "is": is_, "version": version})

    @classmethod
    def lease(cls, key: str, lease: str, is_: Comparison = "=") -> Compare:
        """The key has this lease."""
        return cls({"key": key, "is": is_, "lease": lease})

    @classmethod
    def value(cls, key: str, value: Union[bytes, str], is_: Comparison = "=") -> Compare:
        """The key has this value."""
        return cls({"key": key, "is": is_, **json_value(value)})


@dataclass(frozen=True)
class TxnOperation:
    """One operation of a transaction, such as `TxnOperation.put("k", "v")`."""

    json: dict[str, Any]

    @classmethod
    def put(cls, key: str, value: Union[bytes, str], *, lease: Optional[str] = None) -> TxnOperation:
        """Sets the value of a key. The entry is deleted when this lease ends."""
        json: dict[str, Any] = {"op": "put", "key": key, **json_value(value)}
        if lease is not None:
            json["lease"] = lease
        return cls(json)

    @classmethod
    def get(cls, key: str, *, prefix: bool = False) -> TxnOperation:
        """Reads a key. With `prefix`: all keys that begin with it."""
        return cls({"op": "get", "key": key, "prefix": prefix})

    @classmethod
    def delete(cls, key: str, *, prefix: bool = False) -> TxnOperation:
        """Deletes a key. With `prefix`: all keys that begin with it."""
        return cls({"op": "delete", "key": key, "prefix": prefix})


@dataclass(frozen=True)
class TxnOperationResult:
    """The result of one operation in a transaction.

    A get has `entries`, at most 1,000. `more` says whether there are others. A delete has
    `deleted`, the number of deleted entries.
    """

    entries: Optional[list[ConsistentEntry]] = None
    more: bool = False
    deleted: Optional[int] = None


@dataclass(frozen=True)
class TxnResult:
    """The result of a transaction.

    `succeeded` says whether all conditions held. `revision` is the revision of the entries
    after the transaction. `results` has the results of the operations that were done, in their
    order.
    """

    succeeded: bool
    revision: int
    results: list[TxnOperationResult]


@dataclass(frozen=True)
class Recovered:
    """The effect on the node's shared entries: how many it has kept or dropped."""

    shared: SharedChoice
    entries: int


@dataclass(frozen=True)
class RecoveredCluster:
    """A new cluster that one manager has created alone, from the state of an earlier cluster.

    `recovered_from` is the id of the earlier cluster, and `revision_before` the revision of its
    state. `revision` is the fencing token of the first leader. It is higher than all earlier ones.
    `records_unknown` is the number of log records that were perhaps not committed before. It is
    0 for a backup.
    """

    cluster_id: str
    recovered_from: str
    revision_before: int
    revision: int
    records_unknown: int = 0


@dataclass(frozen=True)
class GivenUp:
    """The node has given up its id. After a restart it is a new node.

    `restart` says whether the node must be restarted now. It is always True.
    """

    id: str
    restart: bool


@dataclass(frozen=True)
class InstanceCheck:
    """The last result of one check. `reason` explains the status, as text for people."""

    id: str
    kind: Literal["http", "tcp", "grpc", "ttl", "command"]
    status: CheckStatus
    reason: str


@dataclass(frozen=True)
class Instance:
    """A registered instance, as the asked node knows it.

    `name` is the name of the service. `node` and `node_id` name the node that has registered the
    instance. `why` explains the status, as text for people, and is None if nothing is wrong.
    `maintenance` is the reason for the maintenance, and None outside of maintenance.
    """

    name: str
    id: str
    node: str
    node_id: str
    address: str
    port: int
    tags: list[str]
    meta: dict[str, str]
    weight: int
    status: CheckStatus
    why: Optional[str]
    maintenance: Optional[str]
    checks: list[InstanceCheck]


@dataclass(frozen=True)
class InstanceList:
    """The instances that a query selects. `index` identifies this answer. It does not rise."""

    instances: list[Instance]
    index: int
