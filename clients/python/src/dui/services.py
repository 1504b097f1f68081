"""Services: the methods of a client that find and register instances of services."""

from __future__ import annotations

import json
from collections.abc import Callable

from .asking import Asking
from .exchange import JSON, Call
from .feed import InstancesFeed
from .held_instance import HeldInstance, hold
from .keeping import KeptInstance
from .mirror import ServiceMirror
from .paths import duration, escape, with_query
from .registration import Registration
from .types import CheckStatus, Instance, InstanceList
from .updates import ServicesFollow, services_path
from .waiting import both


class Services(Asking):
    """The methods that find and register instances of services."""

    @both
    async def services(
        self,
        name: str | None = None,
        *,
        tag: str | None = None,
        healthy: bool = False,
        after: int | None = None,
        wait: float = 60.0,
    ) -> InstanceList:
        """The instances of the whole cluster, or those of the service `name`.

        `tag` selects the instances with this tag, and `healthy` the healthy ones. `after` is the
        `index` of an earlier answer to the same query. With it, the node waits until its answer
        differs. If `wait` (at most 600 s) is over first, the answer has the same `index`.
        """
        path, timeout = services_path(name, tag, healthy), self._timeout
        if after is not None:
            path, timeout = with_query(path, index=after, wait=duration(wait)), timeout + wait
        return await self._ask(InstanceList, Call("GET", path, timeout, True, waits=after is not None))

    def follow_services(
        self, name: str | None = None, *, tag: str | None = None, healthy: bool = False, retry: bool = False
    ) -> ServicesFollow:
        """The instances that `services` selects, and then each change, also if a node is lost.

        The items are `Put` and `Deleted`. `Complete` follows the present state, and each group of
        changes. `node_id` and `id` together identify an instance. One that is no longer selected
        counts as deleted. Changes in quick succession can arrive as one. See `follow` for `retry`.
        """
        return ServicesFollow(self, name, tag, healthy, retry)

    @both
    async def mirror_service(
        self, name: str, *, tag: str | None = None, on_change: Callable[[tuple[Instance, ...]], object] | None = None
    ) -> ServiceMirror:
        """A live copy of the healthy instances of a service, which can `pick` one. See `mirror`.

        Its `age` is the time since the node's last answer.
        """
        return await ServiceMirror(self, lambda: InstancesFeed(self, name, tag), on_change)._open()

    @both
    async def register(self, registration: Registration) -> Instance:
        """Registers an instance at the node, or replaces the instance with the same id.

        An instance belongs to one node. So if the client has several addresses, it sends
        nothing, and raises `BadAddress`. The same is true for the six methods below.
        """
        self._exchange.nodes.require_one()
        body = json.dumps(registration.json).encode()
        return await self._ask(Instance, Call("POST", "/v1/services", self._timeout, False, body, JSON))

    @both
    async def hold(self, registration: Registration) -> HeldInstance:
        """Registers an instance at the node for as long as a request stays open.

        Use the result with `with` or `async with`.
        """
        return await hold(self, registration)

    @both
    async def keep_instance(self, registration: Registration) -> KeptInstance:
        """As `hold`, but registers the instance again whenever the node has lost it.

        It raises an error if the first registration fails. After that, the client never gives up.
        """
        return KeptInstance(self, registration, await hold(self, registration))

    @both
    async def deregister(self, id: str) -> Instance:
        """Removes an instance of the node, and returns its last state."""
        return await self._change_instance("DELETE", id)

    @both
    async def begin_maintenance(self, id: str, reason: str = "") -> Instance:
        """Makes an instance of the node unhealthy until `end_maintenance`."""
        return await self._change_instance("PUT", id, "/maintenance", reason=reason or None)

    @both
    async def end_maintenance(self, id: str) -> Instance:
        """Ends the maintenance of an instance of the node."""
        return await self._change_instance("DELETE", id, "/maintenance")

    @both
    async def heartbeat(self, id: str, status: CheckStatus = "passing", note: str = "") -> Instance:
        """Renews the TTL checks of an instance of the node, and gives them this status.

        `note` is text for people.
        """
        return await self._change_instance("POST", id, "/heartbeat", status=status, note=note or None)

    async def _change_instance(self, method: str, id: str, rest: str = "", **parameters: object) -> Instance:
        self._exchange.nodes.require_one()
        path = with_query(f"/v1/instances/{escape(id)}{rest}", **parameters)
        return await self._ask(Instance, Call(method, path, self._timeout, False))
