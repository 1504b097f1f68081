"""Members: the nodes of a cluster, and the reasons for their states."""

from dataclasses import dataclass, field
from datetime import datetime
from typing import Literal, Optional

Role = Literal["manager", "worker"]
"""Managers vote and may lead. Workers do everything else that managers do."""
MemberState = Literal["alive", "suspect", "failed", "left"]
"""A member leaves by choice. Others observe that it has failed."""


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
