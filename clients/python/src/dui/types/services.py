"""Services: registered instances, and the results of their checks."""

from dataclasses import dataclass
from typing import Literal, Optional

CheckStatus = Literal["passing", "warning", "critical"]
"""The result of a check, or the status of an instance. With `warning`, it is still healthy."""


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
