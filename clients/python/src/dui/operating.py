"""Operating: the methods of a client with which an operator checks, changes and repairs a cluster."""

from __future__ import annotations

from typing import Literal

from .asking import OCTETS, OPERATE_S_MAX, Asking
from .exchange import Body, Call
from .paths import escape
from .types import Diagnosis, GivenUp, Leader, LeaveOutcome, Manager, Member, Recovered, RecoveredCluster, SharedChoice
from .waiting import both

# Longest wait for a leave. The node itself limits this time by its --drain and its
# --leave-timeout.
LEAVE_S_MAX = 120.0
# Longest wait for an examination. It takes three seconds. It takes longer if the node has to
# look up names or examine other clusters, too.
DOCTOR_S_MAX = 60.0


class Operating(Asking):
    """The methods with which an operator checks, changes and repairs a cluster."""

    @both
    async def probe(self, probe: Literal["live", "started", "ready"] = "ready") -> None:
        """Asks the health port. The client must have the address of that port.

        If the answer is no, it raises a `Problem` with the reason. `live` asks whether the main
        loop runs. `started` asks whether the sockets are bound. `ready` asks whether the node
        is ready. A node is not ready while it is leaving. It first has to meet a peer, or end
        its first search for other nodes. If it bootstraps with other managers, it also has to
        know a leader.
        """
        await self._get(dict, {"live": "/healthz", "started": "/startupz", "ready": "/readyz"}[probe])

    @both
    async def doctor(self, *join: str) -> Diagnosis:
        """Finds out why nodes do not find each other.

        The node examines the peers that it knows, and the addresses in `join` (`HOST[:PORT]`).
        This takes some seconds.
        """
        return await self._post(Diagnosis, "/v1/doctor", DOCTOR_S_MAX, join=",".join(join) or None)

    @both
    async def promote(self, id_or_name: str) -> Manager:
        """Allows a demoted manager to vote again.

        Returns its new part: voter if a vote is free, and stand-by otherwise. If several
        members have this name, the one that is alive is meant. The same is true for the two
        methods below.
        """
        return await self._operate(Manager, f"/v1/managers/{escape(id_or_name)}/promote")

    @both
    async def demote(self, id_or_name: str) -> Manager:
        """Makes a manager a stand-by.

        Returns its new part. If no other manager gets its vote within 3 s, it is still a voter.
        """
        return await self._operate(Manager, f"/v1/managers/{escape(id_or_name)}/demote")

    @both
    async def move_leader(self, to: str) -> Leader:
        """Makes a voter the leader, and waits until it leads."""
        return await self._operate(Leader, "/v1/leader", to=to)

    @both
    async def leave(self) -> LeaveOutcome:
        """Makes the node leave its cluster, and waits until it has left.

        The process continues in state `left` until somebody stops it.
        """
        return await self._post(LeaveOutcome, "/v1/leave", LEAVE_S_MAX)

    @both
    async def forget(self, id_or_name: str, *, force: bool = False) -> Member:
        """Removes a member for good, and returns its last known state.

        A member that is alive or suspect is removed only with `force`. If several members have
        this name, the one that failed or left is meant.
        """
        path = f"/v1/members/{escape(id_or_name)}/forget"
        return await self._post(Member, path, self._timeout, force="true" if force else None)

    @both
    async def recover_shared(self, choice: SharedChoice) -> Recovered:
        """Decides which shared entries stay, after two sides had no contact for a long time.

        This is needed if the time was longer than tombstones are kept.
        """
        return await self._post(Recovered, "/v1/recover", self._timeout, shared=choice)

    @both
    async def recover_quorum(self, *, force: bool = False) -> RecoveredCluster:
        """Makes the node create a new cluster alone.

        Use this if a majority of the voters is lost for good. The node must be a manager that
        has the agreed state. If a majority is alive, `force` is needed.
        """
        options = {"force": "true"} if force else {}
        return await self._post(RecoveredCluster, "/v1/recover", OPERATE_S_MAX, quorum="true", **options)

    @both
    async def recover_reset(self) -> GivenUp:
        """Makes the node give up its part as a manager.

        Then restart the node. After that it is a new node.
        """
        return await self._post(GivenUp, "/v1/recover", OPERATE_S_MAX, reset="true")

    @both
    async def abandon_bootstrap(self) -> None:
        """Makes the node drop its proposal to create a cluster, at once."""
        await self._post(dict, "/v1/recover", OPERATE_S_MAX, abandon_bootstrap="true")

    @both
    async def backup(self) -> bytes:
        """A backup of the managers' state and of the shared entries, for `restore`.

        Any node can make it. A majority of the managers confirms that it is up to date.
        It can have any size that fits into memory. It must begin within 20 s, and never pause for 60 s.
        """
        return await self._exchange.ask(Call("GET", "/v1/backup", OPERATE_S_MAX, True), Body.download)

    @both
    async def restore(self, backup: bytes) -> RecoveredCluster:
        """Makes the node create a cluster alone, from a backup.

        The node must be a manager that belongs to no cluster. It gets 20 s, and 1 s for each MiB.
        """
        timeout = OPERATE_S_MAX + len(backup) // 2**20
        return await self._ask(RecoveredCluster, Call("PUT", "/v1/restore", timeout, False, backup, OCTETS))
