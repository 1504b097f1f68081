"""Clients: the HTTP API of a node as methods, with and without asyncio."""

from __future__ import annotations

import json
import os
from collections import deque
from collections.abc import Iterable, Mapping
from functools import partial
from typing import TYPE_CHECKING, Literal, Optional, Union

from . import environment, tls
from .access import Access
from .asking import MARGIN_S, OPERATE_S_MAX, octets, unless_unknown
from .browsing import Browsing
from .errors import BadAddress, BadCertificate, BadEnvironment, BadToken, Problem
from .exchange import JSON, Body, Call, Exchange
from .held_instance import HeldInstance, hold
from .keeper import Keeper
from .keeping import KeptInstance
from .lock import Lock
from .locking import Locking
from .monitoring import Monitoring
from .nodes import Nodes
from .paths import duration, escape, path_of, with_query, write_options
from .process import PerProcess
from .registration import Registration
from .types import (
    AskedQuery, BatchResult, BatchResults, CheckStatus, ClusterStatus, Compare, ConsistentEntry, ConsistentList,
    ConsistentWritten, Diagnosis, Discovery, Entry, EventList, GivenUp, Instance, InstanceList, KeyList, Leader,
    LeaveOutcome, Manager, ManagerList, Member, MemberList, MemberState, NextQuery, NodeStatus, Operation, Page,
    QueryResult, Recovered, RecoveredCluster, Rights, SelfInfo, SharedChoice, TxnOperation, TxnResult, UserEvent,
    ViewList, Why, Written,
)  # fmt: skip
from .updates import ConsistentEntries, ConsistentFollow, RevisionsFollow, ServicesFollow, services_path
from .waiting import Blocking, Runtime, Stream, Suspending, both, finish
from .watch import Follow, Watch, watch

__all__ = ["AsyncClient", "Client", "Entries", "TIMEOUT_S"]

if TYPE_CHECKING:
    from typing_extensions import Self

TIMEOUT_S = 5.0
"""The longest wait for an answer, if a client has no other `timeout`."""
# Longest wait for a leave. The node itself limits this time by its --drain and its
# --leave-timeout.
LEAVE_S_MAX = 120.0
# Longest wait for an examination. It takes three seconds. It takes longer if the node has to
# look up names or examine other clusters, too.
DOCTOR_S_MAX = 60.0
OCTETS = {"content-type": "application/octet-stream"}
CONSISTENT = "/v1/consistent"


class Api(Access, Browsing, Locking, Monitoring):
    """The requests of both clients.

    A member can be given by its id, its name, or the first digits of its id. At least 4 digits
    are needed, and no other id may begin with them. Times are in seconds. Every method raises
    `Error`. It is a `Problem` if the node has refused the request, and a `NoAnswer` otherwise.
    """

    _kind: type[Runtime]

    def __init__(
        self,
        *addresses: str,
        token: Optional[str] = None,
        ca_file: Optional[str] = None,
        certificate_files: Optional[tuple[str, str]] = None,
        timeout: float = TIMEOUT_S,
    ) -> None:
        """A client of the nodes at these addresses.

        An address is `IP:PORT` or `NAME:PORT`, and may begin with `http://` or `https://`. The
        constructor sends nothing. `token` is for nodes with a token file. Spaces and line ends
        around the token are removed, so the text of a file can be used without changes. With
        `ca_file`, the client accepts a node at an `https://` address only if one of the
        authorities in this PEM file has signed its certificate. `certificate_files` are a
        certificate and its key, for nodes that accept a certificate instead of a token.
        With `ca_file`, an address without a scheme uses TLS, unless it is on loopback. With
        `certificate_files`, it always does, and an `http://` address is a `BadAddress`.
        """
        nodes = Nodes(addresses, has_ca=ca_file is not None, has_certificate=bool(certificate_files))
        if token is not None:
            token = token.strip()
            if not environment.is_token(token):
                raise BadToken
        self._timeout = timeout
        self._runtime = self._kind()
        context = tls.context(ca_file, certificate_files, needed=nodes.have_tls)
        self._exchange = Exchange(self._runtime, nodes, token, context)
        self._keeper = PerProcess(partial(Keeper, self._exchange, self._agreed_s_max))

    @classmethod
    def from_env(cls, *, timeout: float = TIMEOUT_S) -> Self:
        """A client from the variables that the `dui` command reads, too. An empty one counts as not set.

        `DUI_ADDR` has addresses, separated by commas and tried in this order. The default is
        127.0.0.1. An address without a port has `DUI_CLIENT_PORT`, or 7777. The token comes from
        `DUI_TOKEN`, or else `DUI_TOKEN_FILE`. `DUI_CA_FILE`, `DUI_CLIENT_CERT` and `DUI_CLIENT_KEY`
        name the files for TLS. It sends nothing, and raises `BadEnvironment`, which names the variable.
        If a node refuses the token of the file, the client reads the file again. With
        `DUI_SERVER_NAME`, certificates must have that name instead of the address.
        """
        token, ca_file, pair = environment.token(), environment.variable("DUI_CA_FILE"), environment.certificate_files()
        try:
            client = cls(
                *environment.addresses(), token=token, ca_file=ca_file, certificate_files=pair, timeout=timeout
            )
        except BadAddress as why:
            raise BadEnvironment(f"DUI_ADDR: {why}") from why
        except BadToken as why:
            name = "DUI_TOKEN" if environment.variable("DUI_TOKEN") else "DUI_TOKEN_FILE"
            raise BadEnvironment(f"{name}: {why}") from why
        except BadCertificate as why:
            names = [name for name, files in (("DUI_CA_FILE", ca_file), (environment.PAIR, pair)) if files]
            raise BadEnvironment(f"{', or '.join(names)}: {why}") from why
        client._exchange.nodes.begin_with_first()
        client._exchange.server_name = environment.variable("DUI_SERVER_NAME")
        if path := environment.token_file():
            client._exchange.token_file = os.path.abspath(path)
        return client

    @property
    def address(self) -> str:
        """The base URL of the node that the client uses now, such as `http://HOST:PORT`."""
        return self._exchange.nodes.current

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
    async def doctor(self, *join: str) -> Diagnosis:
        """Finds out why nodes do not find each other.

        The node examines the peers that it knows, and the addresses in `join` (`HOST[:PORT]`).
        This takes some seconds.
        """
        return await self._post(Diagnosis, "/v1/doctor", DOCTOR_S_MAX, join=",".join(join) or None)

    @both
    async def leader(self) -> Leader:
        """The leader, as the node knows it."""
        return await self._get(Leader, "/v1/leader")

    @both
    async def views(self, after: Optional[int] = None) -> ViewList:
        """The numbered views that the node still has, the oldest first.

        `after`: only views with a higher number.
        """
        return await self._get(ViewList, "/v1/views", after=after)

    @both
    async def managers(self) -> ManagerList:
        """The managers, with the part of each one, and how much of the log each has."""
        return await self._get(ManagerList, "/v1/managers")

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
    async def publish(self, name: str, payload: Union[bytes, str] = b"") -> UserEvent:
        """Sends an event to every node.

        The name has 1 to 128 bytes without control characters, and the payload has at most 8
        KiB. The client never sends an event twice. If it does not know the result, the error
        says so.
        """
        call = Call("POST", f"/v1/events/{escape(name)}", self._timeout, False, octets(payload), OCTETS)
        return await self._ask(UserEvent, call)

    @both
    async def events(self, name: Optional[str] = None) -> list[UserEvent]:
        """The events that the node still has, the oldest first.

        `name`: only events with this name.
        """
        path = "/v1/events" if name is None else f"/v1/events/{escape(name)}"
        return (await self._get(EventList, path)).events

    @both
    async def query(
        self,
        name: str,
        payload: Union[bytes, str] = b"",
        *,
        tags: Optional[Mapping[str, str]] = None,
        timeout: float = TIMEOUT_S,
    ) -> QueryResult:
        """Asks all members that are alive, and waits for their answers.

        `timeout` is at most 60 s. The name has 1 to 128 bytes without control characters, and
        the payload has at most 8 KiB. With `tags`, only members that have all of these tags are
        asked. On each node, a program answers. The client never repeats a query.
        """
        tag = ",".join(f"{key}={value}" for key, value in tags.items()) if tags else None
        path = with_query(f"/v1/queries/{escape(name)}", tag=tag, timeout=duration(timeout))
        call = Call("POST", path, timeout + MARGIN_S, False, octets(payload), OCTETS, waits=True)
        return await self._ask(QueryResult, call)

    @both
    async def next_query(self, name: str, wait: float) -> Optional[AskedQuery]:
        """Takes the next query with this name from the node, so that this program can answer it.

        Returns None if no query comes within `wait`, which is at most 60 s. Call it again soon,
        because the node keeps queries for this program only for half a minute. Use a client of
        a single node, because the program answers for the node that it asks.
        """
        path = with_query(f"/v1/queries/{escape(name)}/next", timeout=duration(wait))
        return (await self._ask(NextQuery, Call("POST", path, wait + MARGIN_S, False, waits=True))).query

    @both
    async def answer_query(self, id: str, payload: Union[bytes, str]) -> None:
        """Answers the query with this id. The answer has at most 8 KiB."""
        call = Call("POST", f"/v1/answers/{escape(id)}", self._timeout, False, octets(payload), OCTETS)
        await self._exchange.ask(call, Body.whole)

    @both
    async def watch(
        self,
        *,
        members: bool = False,
        leader: bool = False,
        events: Union[bool, str] = False,
        shared: Optional[str] = None,
        consistent: Optional[str] = None,
        revision: Optional[int] = None,
        last_event_id: Optional[str] = None,
    ) -> Watch:
        """The events of one node from now on.

        `members` selects changes of members. `leader` selects changes of the leader, and the
        numbered views. `events` selects all user events, or those with this name. `shared`
        selects changes of shared entries whose keys begin with this text. `consistent` does the
        same for consistent entries. `revision` is the first revision of consistent entries to
        report. By default, it is the next one. If nothing is selected, the watch has members,
        the leader and all user events.

        `last_event_id` is the id of an earlier event. With it, the watch begins with the next
        event after that one, if the same process still has all later events. Otherwise it
        begins with `Reset`. Changes of consistent entries continue at any node.
        """
        call = self._watching(members, leader, events, shared, consistent, revision)
        return await watch(self._exchange, call, last_event_id)

    def follow(
        self,
        *,
        members: bool = False,
        leader: bool = False,
        events: Union[bool, str] = False,
        shared: Optional[str] = None,
        consistent: Optional[str] = None,
        revision: Optional[int] = None,
        retry: bool = False,
    ) -> Follow:
        """The same events as in `watch`. If the watched node is gone, another one is watched.

        The watch begins when the first item is read. It continues after the last event that it
        has received. If it reaches the same process again, no event is missing. With another
        process, it begins with `Reset`.

        If no node can be watched, the loop raises the error. With `retry`, it raises only errors
        that cannot pass. It logs the others and tries again, and the follower's `error` has the
        latest one until a node serves it again.
        """
        call = self._watching(members, leader, events, shared, consistent, revision)
        return Follow(self._exchange, call, "events", retry)

    @both
    async def entry(self, key: str) -> Optional[Entry]:
        """The shared entry of a key, as the asked node has stored it. None: there is none."""
        return await unless_unknown(self._ask(Entry, Call("GET", path_of(key), self._timeout, True)))

    @both
    async def put(
        self,
        key: str,
        value: Union[bytes, str],
        *,
        ack: Union[int, Literal["all"]] = 1,
        timeout: Optional[float] = None,
        ttl: Optional[float] = None,
        content_type: Optional[str] = None,
    ) -> Written:
        """Sets the value of a key. If a key is written twice, the later write stays, on every node.

        `ack` is the number of members that have to store the write durably before the node
        answers, including the asked node. `"all"` means all members that are alive. `timeout`
        is the longest wait for these members (default 5 s, at most 60 s). The entry expires
        after `ttl` seconds. `content_type` is stored with the value, and returned with it.

        If the client has several nodes and the first does not answer, it sends the request to
        another one. Then there may be two writes, with the same value and different versions.
        """
        path = with_query(path_of(key), **write_options(ack, timeout), ttl=duration(ttl))
        headers = {"content-type": content_type} if content_type else {}
        call = Call("PUT", path, self._write_s_max(timeout), True, octets(value), headers, waits=ack != 1)
        return await self._ask(Written, call)

    @both
    async def delete(
        self, key: str, *, ack: Union[int, Literal["all"]] = 1, timeout: Optional[float] = None
    ) -> Optional[Written]:
        """Deletes a key. Returns None if the key had no value. See `put` for the options."""
        path = with_query(path_of(key), **write_options(ack, timeout))
        call = Call("DELETE", path, self._write_s_max(timeout), True, waits=ack != 1)
        return await unless_unknown(self._ask(Written, call))

    @both
    async def page(self, prefix: str = "", *, limit: Optional[int] = None, cursor: Optional[str] = None) -> Page:
        """Entries whose keys begin with `prefix`, at most 1,000. `cursor` comes from the page before."""
        return await self._page(prefix, limit, cursor)

    def entries(self, prefix: str = "") -> Entries:
        """All entries whose keys begin with `prefix`, in the order of their keys.

        They are fetched one page at a time.
        """
        return Entries(self, prefix)

    @both
    async def batch(
        self,
        operations: Iterable[Operation],
        *,
        ack: Union[int, Literal["all"]] = 1,
        timeout: Optional[float] = None,
    ) -> list[BatchResult]:
        """Does up to 1,000 operations in one request.

        All writes are done first, and then all reads. The results are in the order of the
        operations. See `put` for the options.
        """
        body = json.dumps({"operations": [operation.json for operation in operations]}).encode()
        path = with_query("/v1/batch", **write_options(ack, timeout))
        call = Call("POST", path, self._write_s_max(timeout), True, body, JSON, waits=ack != 1)
        return (await self._ask(BatchResults, call)).results

    @both
    async def get_consistent(
        self, key: str, *, stale: bool = False, revision: Optional[int] = None
    ) -> Optional[ConsistentEntry]:
        """The consistent entry of a key. None: there is none.

        The answer includes every write that was complete before the request. With `stale`, any
        manager answers from its own copy, which may be old. This also works without a leader.
        `revision` reads the state at an earlier revision. Nodes keep the revisions of the last
        hour.
        """
        path = with_query(path_of(key, CONSISTENT), stale="true" if stale else None, rev=revision)
        return await unless_unknown(self._read_agreed(ConsistentEntry, path))

    @both
    async def put_consistent(
        self,
        key: str,
        value: Union[bytes, str],
        *,
        if_revision: Optional[int] = None,
        if_absent: bool = False,
        lease: Optional[str] = None,
        previous: bool = False,
        lock: Optional[Lock] = None,
    ) -> ConsistentWritten:
        """Sets the value of a key. Returns when a majority of the managers has stored it.

        `if_revision` writes only if this revision was the last to change the entry. `if_absent`
        writes only if the entry does not exist. `lease` deletes the entry when this lease ends.
        With `previous`, the answer has the entry as it was before the write. `lock` writes only
        while the client has this lock, or leads this election.

        If the client has several nodes and the first does not answer, it sends the request to
        another one. Even then, the managers write the value only once.
        """
        path = with_query(path_of(key, CONSISTENT), lease=lease, prev="true" if previous else None, **guard(lock))
        headers = conditions(if_revision, if_absent)
        return await self._write_once(ConsistentWritten, "PUT", path, octets(value), headers)

    @both
    async def delete_consistent(
        self,
        key: str,
        *,
        if_revision: Optional[int] = None,
        previous: bool = False,
        lock: Optional[Lock] = None,
    ) -> Optional[ConsistentWritten]:
        """Deletes a key. Returns None if the key had no value.

        See `put_consistent` for the options.
        """
        path = with_query(path_of(key, CONSISTENT), prev="true" if previous else None, **guard(lock))
        headers = conditions(if_revision, False)
        return await unless_unknown(self._write_once(ConsistentWritten, "DELETE", path, headers=headers))

    @both
    async def list_consistent(
        self,
        prefix: str = "",
        *,
        limit: Optional[int] = None,
        cursor: Optional[str] = None,
        stale: bool = False,
        revision: Optional[int] = None,
    ) -> ConsistentList:
        """A page of the consistent entries whose keys begin with `prefix`, at most 1,000.

        `cursor` comes from the page before. All pages show the state at the same revision. See
        `get_consistent` for the other options.
        """
        options = {"stale": "true" if stale else None, "rev": revision}
        path = with_query(CONSISTENT, prefix=prefix or None, limit=limit, cursor=cursor, **options)
        return await self._read_agreed(ConsistentList, path)

    def consistent_entries(
        self, prefix: str = "", *, stale: bool = False, revision: Optional[int] = None
    ) -> ConsistentEntries:
        """All consistent entries whose keys begin with `prefix`, at one revision, fetched one page at a time."""
        return ConsistentEntries(self, prefix, stale, revision)

    def follow_consistent(self, prefix: str = "", *, retry: bool = False) -> ConsistentFollow:
        """The consistent entries whose keys begin with `prefix`, then `Complete`, and then each change.

        Each change comes once and in order, as `Put` or `Deleted`, also if a node is lost. If changes
        are no longer kept, as after a compaction or a restore, you get the differences from the new
        state, and `Complete` again. A deleted entry has only its key and a revision. See `follow`
        for `retry`.
        """
        return ConsistentFollow(self, prefix, retry)

    def follow_revisions(self, prefix: str = "") -> RevisionsFollow:
        """The updates of `follow_consistent` in lists, without `Complete`.

        If you apply a whole list in its order, you have a state that the store has had. The first
        list has the present entries, and can be empty. Then there is one list for each revision,
        and after a gap one with all differences. It always retries, as `follow` with `retry`.
        """
        return RevisionsFollow(self, prefix)

    @both
    async def txn(
        self,
        success: Iterable[TxnOperation],
        *,
        compare: Iterable[Compare] = (),
        failure: Iterable[TxnOperation] = (),
    ) -> TxnResult:
        """Does several operations in one revision.

        If all conditions in `compare` hold, the operations in `success` are done, and otherwise
        those in `failure`.
        """
        body = {
            "compare": [condition.json for condition in compare],
            "success": [operation.json for operation in success],
            "failure": [operation.json for operation in failure],
        }
        return await self._write_once(TxnResult, "POST", f"{CONSISTENT}:txn", json.dumps(body).encode(), JSON)

    @both
    async def compact(self, revision: int) -> None:
        """Drops the history of all revisions before this one, to free memory.

        Nodes also do this by themselves.
        """
        await self._write_once(dict, "POST", with_query(f"{CONSISTENT}:compact", rev=revision))

    @both
    async def services(
        self,
        name: Optional[str] = None,
        *,
        tag: Optional[str] = None,
        healthy: bool = False,
        after: Optional[int] = None,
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
        self, name: Optional[str] = None, *, tag: Optional[str] = None, healthy: bool = False, retry: bool = False
    ) -> ServicesFollow:
        """The instances that `services` selects, and then each change, also if a node is lost.

        The items are `Put` and `Deleted`. `Complete` follows the present state, and each group of
        changes. `node_id` and `id` together identify an instance. One that is no longer selected
        counts as deleted. Changes in quick succession can arrive as one. See `follow` for `retry`.
        """
        return ServicesFollow(self, name, tag, healthy, retry)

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

    async def _change_instance(self, method: str, id: str, rest: str = "", **parameters: object) -> Instance:
        self._exchange.nodes.require_one()
        path = with_query(f"/v1/instances/{escape(id)}{rest}", **parameters)
        return await self._ask(Instance, Call(method, path, self._timeout, False))

    async def _page(self, prefix: str, limit: Optional[int], cursor: Optional[str]) -> Page:
        return await self._get(Page, "/v1/shared", prefix=prefix or None, limit=limit, cursor=cursor)

    def _watching(
        self,
        members: bool,
        leader: bool,
        events: Union[bool, str],
        shared: Optional[str],
        consistent: Optional[str],
        revision: Optional[int],
    ) -> Call:
        name = events if isinstance(events, str) else "" if events else None
        path = with_query(
            "/v1/watch",
            members="" if members else None,
            leader="" if leader else None,
            events=name,
            shared=shared,
            consistent=consistent,
            rev=revision,
        )
        return Call("GET", path, self._timeout, True)

    def _write_s_max(self, timeout: Optional[float]) -> float:
        return (timeout or self._timeout) + MARGIN_S


class Client(Api):
    """A client of one node, or of several nodes that can replace one another.

    Several threads can use it at the same time. So can a forked child: it gets its own connections,
    and ends nothing of its parent's. `close` or `with` ends the client.
    """

    _kind = Blocking

    def close(self) -> None:
        """Releases the client's locks and leases, ends its instances, and closes its connections.

        Followers end without an error. Waits and other calls raise `Closed`, now and later. If
        no node answers, this takes at most `timeout` and 5 s.
        """
        finish(self._keeper.get().close())

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


class AsyncClient(Api):
    """The same as `Client`, for asyncio. Its methods have to be awaited.

    `aclose` or `async with` ends the client.
    """

    _kind = Suspending

    async def aclose(self) -> None:
        """See `Client.close`."""
        await self._keeper.get().close()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.aclose()


class Entries(Stream[Entry]):
    """Entries in the order of their keys. After an error, the next call repeats the failed page."""

    def __init__(self, api: Api, prefix: str) -> None:
        self._api = api
        self._prefix = prefix
        self._page: deque[Entry] = deque()
        self._cursor: Optional[str] = None
        self._whole = False

    async def _next(self) -> Entry:
        while not self._page:
            if self._whole:
                raise StopAsyncIteration
            page = await self._api._page(self._prefix, 1_000, self._cursor)
            self._page.extend(page.entries)
            self._cursor = page.cursor
            self._whole = page.cursor is None
        return self._page.popleft()


def conditions(if_revision: Optional[int], if_absent: bool) -> dict[str, str]:
    """The headers of a write that depends on the entry."""
    headers = {}
    if if_revision is not None:
        headers["if-match"] = f'"{if_revision}"'
    if if_absent:
        headers["if-none-match"] = "*"
    return headers


def guard(lock: Optional[Lock]) -> dict[str, object]:
    """The parameters of a write that depends on a lock."""
    return {"lock": lock.key, "token": lock.token} if lock else {}
