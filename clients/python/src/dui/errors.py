"""Errors: why a request has failed, and what it may have changed."""

from __future__ import annotations

from dataclasses import astuple, dataclass, field
from typing import Any, Literal, Optional

__all__ = [
    "BadAddress", "BadCertificate", "BadEnvironment", "BadToken", "Broken", "Closed", "Code", "Error",
    "NoAnswer", "NotUnderstood", "Problem", "Timeout", "TooLarge", "Unreachable", "Untrusted",
]  # fmt: skip


class Error(Exception):
    """A request has failed.

    The error is a `Problem` if a node has refused the request, and a `NoAnswer` otherwise.
    `BadToken`, `BadCertificate` and `BadEnvironment` come from a constructor of a client, and
    `Closed` from a client that is closed. `TooLarge` comes from a mirror.
    """

    @property
    def may_pass(self) -> bool:
        """Whether the same request may succeed later, without a change."""
        if isinstance(self, Problem):
            # The status 507 is an exception. It means that there is no memory for entries.
            return self.status == 429 or 500 <= self.status <= 504
        return isinstance(self, (Unreachable, Timeout, Broken))


class Closed(Error, RuntimeError):
    """The client is closed. If the request was already sent, a node may have carried it out."""

    def __str__(self) -> str:
        return super().__str__() or "the client is closed"


class BadToken(Error):
    """The token is not valid."""

    def __str__(self) -> str:
        return 'the token is empty, or has characters that no token has: use one that "dui token generate" has made'


class BadCertificate(Error):
    """A file with a certificate or a key is not valid."""


class BadEnvironment(Error):
    """A variable, or the file that it names, is not valid."""


class TooLarge(Error):
    """A prefix has more entries or bytes than a mirror holds."""


class NoAnswer(Error):
    """A request got no answer from a node.

    `address` is the base URL of the node, or the invalid address.
    """

    text = ""

    def __init__(self, address: str, why: str) -> None:
        super().__init__(address, why)
        self.address = address
        self.why = why

    def __str__(self) -> str:
        return self.text.format(address=self.address, why=self.why)


class BadAddress(NoAnswer):
    """The address is not valid, or the client has several and the request concerns one node.

    The client has sent nothing.
    """

    text = "'{address}' is not an address of a node: {why}, for example http://127.0.0.1:7777"


class Unreachable(NoAnswer):
    """No node answers at this address. Nothing has changed."""

    text = 'no node answers at {address} ({why}): start one with "dui run", or give the address of a running node'


class Untrusted(NoAnswer):
    """The TLS handshake with the node has failed. Nothing has changed."""

    text = "no TLS connection to {address}: {why}"


class Timeout(NoAnswer):
    """There was no answer in time. The node may have carried out the request or not."""

    text = (
        "the node at {address} did not answer within {why}: it may be overloaded or stopped; "
        "try again, or ask another node"
    )


class Broken(NoAnswer):
    """The connection has broken. The node may have carried out the request or not."""

    text = "the connection to {address} broke off ({why}): try again, and check that this is a client port"


class NotUnderstood(NoAnswer):
    """The answer does not come from a node, or comes from a version that is not supported."""

    text = "{address} answers, but not like a dui node ({why}): check the address and the port"


@dataclass(eq=False)
class Problem(Error):
    """A node has refused the request (RFC 9457, problem details).

    `code` is the stable word for this kind of error. docs/errors.md explains each code.
    `detail` says what is wrong with this request, and what to do. `ids` is set with
    `ambiguous_name`: it has the ids of the members with this name. With `lock_held`, it has the
    key that blocks the lock, if that key is no client's place. `acked` is set with
    `ack_timeout`: it says how many members have stored the write durably so far.
    """

    type: str
    title: str
    status: int
    detail: str
    code: Code
    ids: list[str] = field(default_factory=list)
    acked: Optional[int] = None

    def __str__(self) -> str:
        return self.detail

    def __reduce__(self) -> tuple[Any, ...]:
        return Problem, astuple(self)


Code = Literal[
    "bad_parameter",
    "bad_event_name",
    "bad_key",
    "bad_content_type",
    "bad_cursor",
    "conditional_write",
    "bad_backup",
    "bad_request",
    "tls_needed",
    "no_token",
    "wrong_token",
    "unknown_certificate",
    "forbidden_host",
    "forbidden_origin",
    "remote_forbidden",
    "role_too_low",
    "not_owner",
    "unknown_path",
    "unknown_query",
    "unknown_member",
    "unknown_key",
    "unknown_lease",
    "wrong_method",
    "ambiguous_name",
    "lock_held",
    "member_alive",
    "forget_self",
    "not_parted",
    "not_a_manager",
    "not_a_voter",
    "no_quorum",
    "has_quorum",
    "has_cluster",
    "no_copy",
    "no_data_dir",
    "not_founding",
    "busy",
    "compacted",
    "condition_failed",
    "lock_lost",
    "body_too_large",
    "too_many_requests",
    "head_too_large",
    "internal",
    "clock_ahead",
    "storage_failed",
    "leaving",
    "log_stopped",
    "no_answer",
    "no_leader",
    "not_done",
    "not_leader",
    "not_moved",
    "not_ready",
    "other_cluster",
    "overloaded",
    "stalled",
    "stopped",
    "tokens_not_read",
    "too_many_watchers",
    "too_many_writes",
    "outcome_unknown",
    "ack_timeout",
    "entries_full",
    "tombstones_full",
    "forgotten_full",
    "not_stored",
    "serves_no_api",
    "bad_service",
    "unknown_instance",
    "instance_taken",
    "too_many_instances",
    "instance_not_stored",
    "bad_invitation",
    "expelled",
    "unknown_invitation",
    "unknown_token",
    "token_exists",
    "own_files",
    "roster_full",
    "job_skipped",
    "not_direct",
]
"""The codes of this version. A newer node may have more."""
