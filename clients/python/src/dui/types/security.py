"""Security: the cluster keys of the members, and the rights of a client."""

from dataclasses import dataclass, field
from typing import Literal, Optional

from .members import MemberState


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
