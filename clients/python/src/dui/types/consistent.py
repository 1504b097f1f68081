"""Consistent entries: their revisions, their pages, and transactions."""

from dataclasses import dataclass
from typing import Any, Literal, Optional, Union

from .fields import json_value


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


Comparison = Literal["=", "!=", ">", "<"]
"""How to compare an entry with the number or value of a condition."""


@dataclass(frozen=True)
class Compare:
    """A condition of a transaction, such as `Compare.revision("k", 7)`.

    If the key does not exist, all of its numbers are 0, and no value is equal to its value.
    """

    json: dict[str, Any]

    @classmethod
    def revision(cls, key: str, revision: int, is_: Comparison = "=") -> "Compare":
        """The last change of the key had this revision. 0: the key does not exist."""
        return cls({"key": key, "is": is_, "revision": revision})

    @classmethod
    def create_revision(cls, key: str, revision: int, is_: Comparison = "=") -> "Compare":
        """This revision created the key. 0: the key does not exist."""
        return cls({"key": key, "is": is_, "create_revision": revision})

    @classmethod
    def version(cls, key: str, version: int, is_: Comparison = "=") -> "Compare":
        """The key had this number of writes since it was created. 0: the key does not exist."""
        return cls({"key": key, "is": is_, "version": version})

    @classmethod
    def lease(cls, key: str, lease: str, is_: Comparison = "=") -> "Compare":
        """The key has this lease."""
        return cls({"key": key, "is": is_, "lease": lease})

    @classmethod
    def value(cls, key: str, value: Union[bytes, str], is_: Comparison = "=") -> "Compare":
        """The key has this value."""
        return cls({"key": key, "is": is_, **json_value(value)})


@dataclass(frozen=True)
class TxnOperation:
    """One operation of a transaction, such as `TxnOperation.put("k", "v")`."""

    json: dict[str, Any]

    @classmethod
    def put(cls, key: str, value: Union[bytes, str], *, lease: Optional[str] = None) -> "TxnOperation":
        """Sets the value of a key. The entry is deleted when this lease ends."""
        json: dict[str, Any] = {"op": "put", "key": key, **json_value(value)}
        if lease is not None:
            json["lease"] = lease
        return cls(json)

    @classmethod
    def get(cls, key: str, *, prefix: bool = False) -> "TxnOperation":
        """Reads a key. With `prefix`: all keys that begin with it."""
        return cls({"op": "get", "key": key, "prefix": prefix})

    @classmethod
    def delete(cls, key: str, *, prefix: bool = False) -> "TxnOperation":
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
