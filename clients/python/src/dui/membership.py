"""Membership: the methods of a client that show the members, the managers and the leader."""

from __future__ import annotations

from .asking import MARGIN_S, TIMEOUT_S, Asking
from .exchange import Call
from .paths import escape
from .types import (
    ClusterStatus,
    Discovery,
    KeyList,
    Leader,
    ManagerList,
    Member,
    MemberList,
    MemberState,
    NodeStatus,
    Rights,
    SelfInfo,
    ViewList,
    Why,
)
from .waiting import both


class Membership(Asking):
    """The methods that show the members, the managers and the leader."""

    @both
    async def this(self) -> SelfInfo:
        """The state of the node that answers."""
        return await self._get(SelfInfo, "/v1/self")

    @both
    async def status(self) -> NodeStatus:
        """The state of the node, and its view of the cluster."""
        return await self._get(NodeStatus, "/v1/status")

    @both
    async def rights(self) -> Rights:
        """What this client may do at the node."""
        return await self._get(Rights, "/v1/rights")

    @both
    async def cluster(self) -> ClusterStatus:
        """The status of each live node, as the node itself reports it."""
        return await self._ask(ClusterStatus, Call("GET", "/v1/cluster", TIMEOUT_S + MARGIN_S, True))

    @both
    async def members(self, *states: MemberState) -> list[Member]:
        """The members in these states, sorted by name. If no state is given: all members."""
        return (await self._get(MemberList, "/v1/members", state=",".join(states) or None)).members

    @both
    async def member(self, id_or_name: str) -> Member:
        """One member. If several members have this name, the one that is alive."""
        return await self._get(Member, f"/v1/members/{escape(id_or_name)}")

    @both
    async def why(self, id_or_name: str) -> Why:
        """The reasons for the state of a member, as the node knows them.

        If several members have this name, the answer is about the one that is alive, and the
        others are its `namesakes`.
        """
        return await self._get(Why, f"/v1/members/{escape(id_or_name)}/why")

    @both
    async def discovery(self) -> Discovery:
        """The results of each discovery provider."""
        return await self._get(Discovery, "/v1/discovery")

    @both
    async def keys(self) -> KeyList:
        """The fingerprints of the members' cluster keys, and which steps of a change are safe."""
        return await self._get(KeyList, "/v1/keys")

    @both
    async def leader(self) -> Leader:
        """The leader, as the node knows it."""
        return await self._get(Leader, "/v1/leader")

    @both
    async def views(self, after: int | None = None) -> ViewList:
        """The numbered views that the node still has, the oldest first.

        `after`: only views with a higher number.
        """
        return await self._get(ViewList, "/v1/views", after=after)

    @both
    async def managers(self) -> ManagerList:
        """The managers, with the part of each one, and how much of the log each has."""
        return await self._get(ManagerList, "/v1/managers")
