"""Managers: the leader, the voters, and the views on which they have agreed."""

from dataclasses import dataclass
from typing import Literal, Optional

from .members import MemberState, Role

LeaderState = Literal["led", "electing", "unformed"]
"""Whether there is a leader.

`electing`: the cluster is formed, but has no leader now. `unformed`: there is no formed cluster
yet.
"""
Part = Literal["leader", "voter", "learner", "standby"]
"""The part of a manager. Only members of the managers' group know which managers are learners."""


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
