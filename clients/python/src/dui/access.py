"""Access: the tokens, the invitations and the hosts of a cluster of "dui init"."""

# The types of fields are evaluated when an answer is read, and Python 3.9 has no `X | None`.
# ruff: noqa: UP045

from __future__ import annotations

import json
from dataclasses import dataclass, field
from datetime import datetime
from typing import Literal, Optional

from .asking import OPERATE_S_MAX, Asking, T
from .exchange import Call
from .paths import duration, escape
from .types import Role
from .waiting import both

__all__ = [
    "ApiToken",
    "Expulsion",
    "HostList",
    "Invitation",
    "InvitationList",
    "JoinedHost",
    "Protection",
    "Rollout",
    "TokenList",
]


@dataclass(frozen=True)
class Protection:
    """How a node and its cluster are protected."""

    cluster_key: bool
    """Whether the traffic between nodes is encrypted."""
    managers_key: bool
    """Whether the node demands that managers prove their role."""
    tokens: bool
    """Whether each request needs a token."""
    tls: bool
    """Whether the client port has TLS."""
    ca: Optional[str]
    """The certificate of the cluster's own authority, as PEM. None without `dui init`."""
    dashboard: str
    """The URL of this node's dashboard."""
    voters: int
    """How many managers vote."""
    survives: Optional[int]
    """How many more voters may fail. None if no majority is alive."""


@dataclass(frozen=True)
class ApiToken:
    """A token that the cluster keeps."""

    name: str
    role: str
    """`read`, `write` or `admin`."""
    prefixes: list[str]
    """The prefixes of keys to which it is limited."""
    services: list[str]
    """The services to which it is limited."""
    created_at: datetime
    """When it was made."""
    expires_at: Optional[datetime]
    """When it ends. None if it lasts until it is revoked."""
    token: Optional[str] = None
    """Only when it is made: the secret."""
    context: Optional[str] = None
    """Only when it is made: the secret with the way to the cluster, for `dui context add`."""
    read_prefixes: list[str] = field(default_factory=list)
    """The prefixes that it may only read. An empty one stands for all keys."""
    read_services: list[str] = field(default_factory=list)
    """The services that it may only look up. `*` stands for all."""
    quota_bytes: Optional[int] = None
    """The limit for the consistent entries with its prefixes."""


@dataclass(frozen=True)
class TokenList:
    """The tokens that the cluster keeps."""

    tokens: list[ApiToken]
    """The tokens that have not expired, sorted by name."""


@dataclass(frozen=True)
class Invitation:
    """The right to join a cluster."""

    id: str
    role: str
    """`manager` or `worker`."""
    created_at: datetime
    """When it was made."""
    expires_at: datetime
    """When it ends."""
    used: int
    """How many hosts have joined with it."""
    uses: Optional[int]
    """How many can. None for any number."""
    tls_names: list[str]
    """More names for their certificates."""
    token: Optional[str] = None
    """Only when it is made: the secret argument of `dui join`."""


@dataclass(frozen=True)
class InvitationList:
    """The invitations with which a host can still join."""

    invitations: list[Invitation]
    """The oldest comes first."""
    ended: int
    """How many others have expired, are used up or were revoked."""


@dataclass(frozen=True)
class JoinedHost:
    """A host that has joined a cluster."""

    id: str
    name: str
    role: str
    """`manager` or `worker`."""
    ip: str
    """Its last address."""
    joined_at: datetime
    """When it joined."""
    invitation: Optional[str]
    """The id of its invitation. None for the host of `dui init`."""


@dataclass(frozen=True)
class HostList:
    """The hosts that can get the cluster key, whether their nodes run or not."""

    hosts: list[JoinedHost]
    """In the order in which they joined."""


@dataclass(frozen=True)
class Expulsion:
    """The result of expelling a host."""

    expelled: list[JoinedHost]
    """The host, once for each time that it has joined. Its invitations are revoked."""
    same_invitation: list[JoinedHost]
    """The other hosts that have joined with those invitations, the latest first."""


@dataclass(frozen=True)
class Rollout:
    """How far the latest change of the tokens or of the cluster key has come."""

    steps_left: int
    """How many steps remain until no expelled host has a cluster key. A change of the key has three."""
    waiting: list[str]
    """The names of the live members that have not confirmed the change yet."""
    absent: list[str]
    """The same for members that have failed or left. They get it when they return."""


class Access(Asking):
    """A part of the methods of both clients."""

    @both
    async def protection(self) -> Protection:
        """How the node and its cluster are protected."""
        return await self._get(Protection, "/v1/protection")

    @both
    async def create_token(
        self,
        name: str,
        role: Literal["read", "write", "admin"],
        *,
        prefixes: Optional[list[str]] = None,
        services: Optional[list[str]] = None,
        ttl: Optional[float] = None,
        read_prefixes: Optional[list[str]] = None,
        read_services: Optional[list[str]] = None,
        certificate: Optional[str] = None,
        quota_bytes: Optional[int] = None,
    ) -> ApiToken:
        """Makes a token that all nodes accept.

        The request is never repeated. `prefixes` and `services` limit the token to these keys and these
        services. Without `ttl`, it lasts until it is revoked.

        See `ApiToken` for `read_prefixes`, `read_services` and `quota_bytes`. `certificate` is a client
        certificate whose issuer has the common name `dui token`, as PEM. It stands for the token, which
        then has no secret.
        """
        return await self._create(
            ApiToken, "/v1/tokens", name=name, role=role, prefixes=prefixes, services=services, ttl=duration(ttl),
            read_prefixes=read_prefixes, read_services=read_services, certificate=certificate, quota_bytes=quota_bytes,
        )  # fmt: skip

    @both
    async def tokens(self) -> TokenList:
        """The tokens that the cluster keeps."""
        return await self._ask(TokenList, Call("GET", "/v1/tokens", OPERATE_S_MAX, True))

    @both
    async def revoke_token(self, name: str) -> Rollout:
        """Ends a token, and its open requests."""
        return await self._ask(Rollout, Call("DELETE", f"/v1/tokens/{escape(name)}", OPERATE_S_MAX, True))

    @both
    async def invite(
        self,
        role: Role = "worker",
        *,
        ttl: Optional[float] = None,
        uses: Optional[int] = None,
        tls_names: Optional[list[str]] = None,
    ) -> Invitation:
        """Makes an invitation.

        The node must be a manager. The request is never repeated. By default, any number of hosts can join
        for 24 h. `tls_names` are up to 8 more host names or IP addresses for their certificates.
        """
        return await self._create(
            Invitation, "/v1/invitations", role=role, ttl=duration(ttl), uses=uses, tls_names=tls_names
        )

    @both
    async def invitations(self) -> InvitationList:
        """The invitations with which a host can still join."""
        return await self._ask(InvitationList, Call("GET", "/v1/invitations", OPERATE_S_MAX, True))

    @both
    async def revoke_invitation(self, id: str) -> Invitation:
        """Ends an invitation. The hosts that have joined with it stay."""
        return await self._ask(Invitation, Call("DELETE", f"/v1/invitations/{escape(id)}", OPERATE_S_MAX, True))

    @both
    async def hosts(self) -> HostList:
        """The hosts that have joined, and are not expelled."""
        return await self._ask(HostList, Call("GET", "/v1/hosts", OPERATE_S_MAX, True))

    @both
    async def expel(self, id_or_name: str) -> Expulsion:
        """Shuts a host out, and begins a change of the cluster key."""
        return await self._operate(Expulsion, f"/v1/members/{escape(id_or_name)}/expel")

    @both
    async def rotate_key(self) -> Rollout:
        """Begins a change of the cluster key. `rollout` shows when it is done."""
        return await self._operate(Rollout, "/v1/keys/rotate")

    @both
    async def rollout(self) -> Rollout:
        """How far the latest change of the tokens or of the cluster key has come."""
        return await self._ask(Rollout, Call("GET", "/v1/rollout", OPERATE_S_MAX, True))

    async def _create(self, kind: type[T], path: str, **fields: object) -> T:
        body = json.dumps({name: value for name, value in fields.items() if value is not None}).encode()
        return await self._ask(
            kind, Call("POST", path, OPERATE_S_MAX, False, body, {"content-type": "application/json"})
        )
