"""Monitoring: the conditions, the recent changes, the lag and the URLs of a cluster."""

# The types of fields are evaluated when an answer is read, and Python 3.9 has no `X | None`.
# ruff: noqa: UP045

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime
from typing import Optional

from .asking import Asking
from .types import Role
from .waiting import both

__all__ = [
    "ClientUse",
    "Endpoint",
    "EndpointList",
    "HealthCondition",
    "HealthReport",
    "LagList",
    "ManagerLag",
    "PrefixUse",
    "StoreUse",
    "Timeline",
    "TimelineEvent",
    "Top",
]


@dataclass(frozen=True)
class HealthReport:
    """What is wrong with a cluster, as one node finds it."""

    ready: bool
    """Whether this node is ready, as in `/readyz`."""
    conditions: list[HealthCondition]
    """The conditions, the most severe one first."""
    store: Optional[StoreUse]
    """The size of the consistent entries. None: no voter has reported it."""
    cluster_version: Optional[int]
    """The cluster version. None: no voter has reported it."""
    verdict: Optional[str] = None
    """`healthy`, `warning` or `critical`. None: the node is of an earlier release."""
    backup_age_ms: Optional[int] = None
    """The age of the newest scheduled backup. None: the node and the voters have none."""


@dataclass(frozen=True)
class HealthCondition:
    """One thing that is wrong."""

    name: str
    node: str
    """The name of the node that reports the condition."""
    severity: str
    """`info`, `warning` or `critical`."""
    unready: bool
    """Whether the condition makes that node unready."""
    cause: str
    """What the node has observed."""
    remedy: str
    """What an operator can do."""
    for_ms: int
    """For how long the node has observed the condition, in milliseconds."""


@dataclass(frozen=True)
class StoreUse:
    """The size of the consistent entries."""

    bytes: int
    """The size of the entries with their history, in bytes."""
    quota_bytes: int
    """The quota that is in force, in bytes."""


@dataclass(frozen=True)
class Timeline:
    """The latest changes that a node has seen since its start."""

    events: list[TimelineEvent]
    """The changes, oldest first."""


@dataclass(frozen=True)
class TimelineEvent:
    """A change of a member, of the leader or of an instance."""

    sequence: int
    """The number of the event on this node. After each start of the node, the numbers begin at 1."""
    at: datetime
    """When the node saw the change."""
    kind: str
    """`joined`, `alive`, `suspect`, `failed`, `left`, `forgotten`, `leader` or `no_leader`; or `instance_` with
    `passing`, `warning`, `critical` or `removed`."""
    id: Optional[str]
    """The id of the member, or of the new leader. None for `no_leader`."""
    name: Optional[str]
    """The name of the member, or of the new leader. None for `no_leader`."""
    detail: str
    """More about the change, for people."""
    service: Optional[str] = None
    """The service, if the change is that of an instance. The member is then its node."""


@dataclass(frozen=True)
class Top:
    """The busiest clients of a cluster, and its largest prefixes."""

    clients: list[ClientUse]
    """At most 100 clients, the costliest first."""
    prefixes: list[PrefixUse]
    """At most 10 prefixes of the consistent entries, the largest first."""
    silent: int
    """How many live members have not answered. Their requests are missing."""


@dataclass(frozen=True)
class ClientUse:
    """What one client uses at all nodes. Rates are means over the last 5 to 10 s."""

    kind: str
    """`token`, `user`, `address`, or `node` for the clients without a token on a node's own host."""
    name: str
    """Its name or address."""
    requests: float
    """Requests a second."""
    bytes: int
    """Bytes of requests and answers a second."""
    cost_ms: float
    """The estimated work, in milliseconds a second."""
    refusals: float
    """Requests a second that lacked a right, met a limit, or failed in the cluster."""
    watches: int
    """Its watches, or its open streams and blocking queries if those are more."""
    leases: int
    """Its leases and sessions. An estimate if the cluster has more than 512."""
    stored_bytes: Optional[int] = None
    """For a token that writes some prefixes: the size of their entries, without history."""
    quota_bytes: Optional[int] = None
    """The limit for that size, if the token has one."""


@dataclass(frozen=True)
class PrefixUse:
    """The consistent entries with one prefix."""

    prefix: str
    """`%`, control characters and bytes that are not UTF-8 are percent-encoded."""
    keys: int
    """The number of keys."""
    bytes: int
    """Their size, without history."""


@dataclass(frozen=True)
class LagList:
    """How far the voters and learners are behind the leader."""

    managers: list[ManagerLag]
    """The voters and learners, sorted by name."""


@dataclass(frozen=True)
class ManagerLag:
    """How far a manager is behind the leader."""

    id: str
    name: str
    matched: Optional[int]
    """The last log record that the manager has confirmed to the leader. None: unknown."""
    lag: Optional[int]
    """How many log records of the leader the manager lacks. None: unknown."""


@dataclass(frozen=True)
class EndpointList:
    """The client URLs of members."""

    endpoints: list[Endpoint]
    """The live members that have answered, sorted by name."""


@dataclass(frozen=True)
class Endpoint:
    """Where clients reach a member."""

    id: str
    name: str
    url: str
    """The member's `--advertise-client-url`, or else its IP address with its client port."""


class Monitoring(Asking):
    """A part of the methods of both clients."""

    @both
    async def health_report(self) -> HealthReport:
        """What is wrong with the node, and with the voters of its cluster."""
        return await self._get(HealthReport, "/v1/health")

    @both
    async def timeline(self) -> Timeline:
        """The latest changes of members, leaders and instances that the node has seen."""
        return await self._get(Timeline, "/v1/timeline")

    @both
    async def top(self) -> Top:
        """Who is busy, and what is large. Only the role `admin` sees other clients."""
        return await self._get(Top, "/v1/top")

    @both
    async def lag(self) -> LagList:
        """How far each voter and learner is behind the leader."""
        return await self._get(LagList, "/v1/managers:lag")

    @both
    async def endpoints(self, member: Optional[str] = None, *, role: Optional[Role] = None) -> EndpointList:
        """The client URLs of the live members that answer. A member or a role, if given, selects some."""
        return await self._get(EndpointList, "/v1/endpoints", member=member, role=role)
