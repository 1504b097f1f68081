"""Locking: the methods of a client for leases, locks and elections."""

from __future__ import annotations

from collections.abc import Callable

from .asking import Asking, octets
from .calling import check_function
from .errors import Problem
from .exchange import Call
from .job import Job
from .keeper import Keeper
from .keeping import KeptLease
from .leading import Leading
from .lock import Leadership, Lock, Observe
from .paths import duration, escape, with_query
from .process import PerProcess
from .types import ElectionList, Lease, LeaseList, LockList, LockQueue
from .waiter import Waiter
from .waiting import both
from .work import Event, Stop, identity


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

    @both
    async def lead(
        self,
        name: str,
        work: Callable[[Leadership], object],
        *,
        ttl: float = 10.0,
        value: bytes | str | None = None,
        stop: Event | None = None,
    ) -> None:
        """Runs `work` whenever this client leads the election, so that it runs on one replica at a time.

        The work gets the leadership, and has to return when that `is_ending`. An `AsyncClient` also
        cancels the work's task, or gives a plain function a thread. After the work, the client
        releases, and stands again. An exception of the work is logged, and the pause grows up to 30 s.
        `value` is what the leader announces, by default `HOSTNAME:PID`.

        It returns when the event `stop` is set, as by a signal handler, or the client is closed.
        `stop` and a cancellation ask the work to stop, and keep the leadership until it has returned.
        It outlasts all errors that may pass, and raises the others.
        """
        check_function(self._runtime, work)
        keeper, announced = self._keeper.get(), octets(identity() if value is None else value)
        await Leading(self, keeper, name, announced, ttl, Stop(keeper.process, stop)).lead(work)

    @both
    async def once(
        self,
        name: str,
        cooldown: float,
        work: Callable[[Lock], object],
        *,
        ttl: float = 10.0,
        wait: float | None = None,
        stop: Event | None = None,
    ) -> bool:
        """Runs `work` under the lock `name`, unless a run has begun in the last `cooldown` seconds.

        Returns whether it ran. The run is recorded as one of `dui lock --cooldown`. An exception of
        the work makes it a failed run, and is raised again. `stop` and a cancellation make it a failed
        run, too, and `stop` raises `Closed`. If the lock was ending when the work returned, the error is a
        `Problem` with the code `lock_lost`. See `lead` for the work and `stop`, and `lock` for `ttl` and `wait`.
        """
        check_function(self._runtime, work)
        if cooldown < 0:
            raise ValueError(f"the cooldown is {cooldown} s: give 0 or more")
        keeper = self._keeper.get()
        return await Job(self, keeper, name, cooldown, Stop(keeper.process, stop)).once(work, ttl, wait)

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
        options = {"slots": None if slots == 1 else slots}
        path = with_query(f"/v1/locks/{escape(name)}/acquire", **options)
        entrance = with_query(f"/v1/locks/{escape(name)}/enter", **options)
        waiter = Waiter(self._keeper.get(), f"the lock {name!r}", ttl, wait)
        return Lock(self, *await waiter.take(path, who.encode(), entrance))
