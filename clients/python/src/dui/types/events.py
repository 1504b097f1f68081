"""Events: user events, and queries with their answers."""

from dataclasses import dataclass
from datetime import datetime
from typing import Optional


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
