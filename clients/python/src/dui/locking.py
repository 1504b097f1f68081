"""Locking: the methods of a client for leases, locks and elections."""

from __future__ import annotations

from .asking import Asking, octets
from .errors import Problem
from .exchange import Call
from .keeper import Keeper
from .keeping import KeptLease
from .lock import Leadership, Lock, Observe
from .paths import duration, escape, with_query
from .process import PerProcess
from .types import ElectionList, Lease, LeaseList, LockList, LockQueue
from .waiter import Waiter
from .waiting import both


class Locking(Asking):
    """The methods for leases, locks and elections."""

    _keeper: PerProcess[Keeper]

    @both
    async def grant_lease(self, ttl: float) -> Lease:
        """Creates a lease.

        `ttl` is its time to live after each renewal: whole seconds, and at least 2.
        """
        return await self._write_once(Lease, "POST", with_query("/v1/leases", ttl=duration(ttl)))

    @both
    async def keep_lease(self, ttl: float) -> KeptLease:
        """As `grant_lease`, but renews the lease. Use the result with `with` or `async with`."""
        return KeptLease(self, await Waiter(self._keeper.get(), None, ttl).keep())

    @both
    async def keep_alive(self, lease: str) -> Lease:
        """Renews a lease. Its time to live begins again."""
        return await self._ask(Lease, Call("PUT", f"/v1/leases/{escape(lease)}", self._agreed_s_max, True))

    @both
    async def revoke_lease(self, lease: str) -> None:
        """Ends a lease, and deletes its entries."""
        await self._write_once(dict, "DELETE", f"/v1/leases/{escape(lease)}")

    @both
    async def leases(self) -> list[str]:
        """The ids of all leases. The lease that ends first comes first."""
        return (await self._read_agreed(LeaseList, "/v1/leases")).leases

    @both
    async def lock(
        self, name: str, *, ttl: float = 10.0, wait: float | None = None, who: str = "", slots: int = 1
    ) -> Lock:
        """Waits until this client has the lock.

        Clients get a lock in the order in which they asked for it. Use the result with `with`
        or `async with`. If the client vanishes, another one gets the lock after `ttl` seconds,
        which is at least 2. `wait` is the longest wait. When it is over, the error is a
        `Problem` with the code `lock_held`. `who` is a text that identifies the client for
        people. `slots` is the number of clients that can have the lock at the same time. All
        clients must use the same number.

        Once it has a lease, the wait goes on after errors that may pass. It ends at most 2 s after
        `wait`. If any exception ends it, the client gives up its place in the queue.

        If `etcdctl` or a client of etcd has a lock with the same name, this client waits, too.
        """
        return await self._lock(name, ttl, wait, who, slots)

    @both
    async def try_lock(self, name: str, *, ttl: float = 10.0, who: str = "", slots: int = 1) -> Lock | None:
        """Takes the lock if it is free. None: another client has it. See `lock` for the options."""
        try:
            return await self._lock(name, ttl, 0, who, slots)
        except Problem as problem:
            if problem.code == "lock_held":
                return None
            raise

    @both
    async def campaign(
        self, name: str, value: bytes | str, *, ttl: float = 10.0, wait: float | None = None
    ) -> Leadership:
        """Waits until this client leads the election, and then announces a value to all others.

        The value can be an address, for example. It must not be empty. See `lock` for the
        options.
        """
        path = f"/v1/elections/{escape(name)}/campaign"
        waiter = Waiter(self._keeper.get(), f"the leadership of {name!r}", ttl, wait)
        return Leadership(self, *await waiter.take(path, octets(value)))

    def observe(self, name: str, *, retry: bool = False) -> Observe:
        """Follows the leaders of an election. See `follow` for `retry`."""
        return Observe(self, name, retry)

    @both
    async def locks(self) -> list[LockQueue]:
        """All locks, each with its holders and the clients that wait for it."""
        return (await self._read_agreed(LockList, "/v1/locks")).locks

    @both
    async def elections(self) -> list[LockQueue]:
        """The elections, with their leaders and the other candidates."""
        return (await self._read_agreed(ElectionList, "/v1/elections")).elections

    async def _lock(self, name: str, ttl: float, wait: float | None, who: str, slots: int) -> Lock:
        path = with_query(f"/v1/locks/{escape(name)}/acquire", slots=None if slots == 1 else slots)
        return Lock(self, *await Waiter(self._keeper.get(), f"the lock {name!r}", ttl, wait).take(path, who.encode()))
