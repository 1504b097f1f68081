"""Status: the state of a node, how it finds others, and what an examination has found."""

from dataclasses import dataclass, field
from datetime import datetime
from typing import Literal, Optional

from .events import SilentMember
from .managers import Leader
from .members import MemberState, Role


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
