"""Shared entries: their versions, their pages, and batches of operations."""

from dataclasses import dataclass
from datetime import datetime
from typing import Any, Optional, Union

from ..errors import Problem
from .fields import json_value, milliseconds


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
    ) -> "Operation":
        """Sets the value of a key. The entry expires after `ttl` seconds."""
        json: dict[str, Any] = {"op": "put", "key": key, **json_value(value)}
        if ttl is not None:
            json["ttl_ms"] = milliseconds(ttl)
        if content_type is not None:
            json["content_type"] = content_type
        return cls(json)

    @classmethod
    def get(cls, key: str) -> "Operation":
        """Reads a key."""
        return cls({"op": "get", "key": key})

    @classmethod
    def delete(cls, key: str) -> "Operation":
        """Deletes a key."""
        return cls({"op": "delete", "key": key})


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
