"""Plumbing: the client reads the environment, follows state, and keeps leases and instances."""

from __future__ import annotations

import asyncio
import json
import math
import os
import pathlib
import socket
import sys
import threading
import time
from collections import deque
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress
from types import SimpleNamespace
from typing import Any

import dui
import pytest
from cluster import eventually
from dui.exchange import Body, Call
from dui.lock import may_pass
from dui.signals import Signal
from dui.turns import Turns
from dui.waiting import finish, now
from impostor import Impostor, as_node


def served(request: Callable[[], Any]) -> Any:
    """Repeats a request until it succeeds."""
    answers = []

    def succeeds() -> bool:
        try:
            answers.append(request())
        except dui.Error as error:
            assert may_pass(error), error
        return bool(answers)

    eventually("an answer", succeeds)
    return answers[0]


def expect(follow: Any, words: str) -> None:
    """The next updates must be these, each as `+NAME`, `-NAME` or `complete`."""
    for word in words.split():
        update, told = served(lambda: next(follow)), "complete"
        if update != dui.Complete():
            name = update.item.id if isinstance(update.item, dui.Instance) else update.item.key
            told = {dui.Put: "+", dui.Deleted: "-"}[type(update)] + name
        assert told == word


def write(client: Any, words: str) -> int:
    """Puts each `+KEY` and deletes each `-KEY`, in one revision, which it returns."""
    put, delete = dui.TxnOperation.put, dui.TxnOperation.delete
    return served(
        lambda: client.txn(put(it[1:], "v") if it[0] == "+" else delete(it[1:]) for it in words.split())
    ).revision


def new_cluster() -> str:
    return f"py-{os.getpid()}-{time.monotonic_ns()}"


def test_a_follower_gets_the_differences_after_a_compaction_a_restore_and_in_a_new_cluster(
    start: Any, connect: Any
) -> None:
    cluster = new_cluster()
    ann = start(cluster, "ann")
    client, port = connect(ann.client), ann.client.rpartition(":")[2]
    puts = [f"+k{number:04}" for number in range(1_001)]
    for first in range(0, len(puts), 100):
        write(client, " ".join(puts[first : first + 100]))
    listing, follow = client.consistent_entries("k"), client.follow_consistent("k")
    next(listing)
    expect(follow, "+k0000")
    revision = write(client, "-k0000 +ka +other")
    assert [f"+{entry.key}" for entry in listing] == puts[1:]
    client.compact(revision)
    expect(follow, " ".join(puts[1:]) + " +ka -k0000 complete")

    backup = client.backup()
    write(client, "+k0001 -ka +kb")
    expect(follow, "+k0001 -ka +kb")
    ann.kill()
    bo = start(cluster, "bo", "--client-port", port, "--expect", 3)
    connect(bo.client).restore(backup)
    expect(follow, "+k0001 +ka -kb complete")
    follow.close()
    assert list(follow) == []

    follow = client.follow_consistent("ka")
    expect(follow, "+ka complete")
    bo.kill()
    start(new_cluster(), "cy", "--client-port", port)
    expect(follow, "-ka complete")
    write(client, "+ka")
    expect(follow, "+ka")
    follow.close()


def test_a_change_that_the_listing_has_is_not_told_again(connect: Any) -> None:
    def entry(key: str, revision: int) -> dict[str, object]:
        return {"key": key, "value": "", "revision": revision, "create_revision": 2, "version": 1, "lease": None}

    changes = [("deleted", entry("a", 3)), ("put", entry("a", 4)), ("put", entry("b", 5))]
    events = [("progress", {"revision": 2})] + [
        ("consistent_changed", {"change": kind, "entry": it}) for kind, it in changes
    ]
    stream = "".join(f"event: {kind}\ndata: {json.dumps(data)}\n\n" for kind, data in events)
    page = json.dumps({"entries": [entry("a", 4)], "revision": 4, "cursor": None})
    with Impostor(body=lambda _, path: (stream if "watch" in path else page).encode()) as node:
        follow = connect(node.address).follow_consistent()
        expect(follow, "+a complete +b")
        follow.close()


def test_a_client_with_other_nodes_soon_gives_up_a_silent_one(start: Any, connect: Any) -> None:
    ann = start(new_cluster(), "ann")
    watch = connect(ann.client, ann.client).watch()
    ann.pause()
    with pytest.raises(dui.Timeout, match=" 6 s"):
        list(watch)


def test_followers_go_on_at_another_node_and_a_kept_instance_returns_with_its_own(start: Any, connect: Any) -> None:
    cluster = new_cluster()
    ann, bo = start(cluster, "ann"), start(cluster, "bo", "--role", "worker")
    at_ann, at_bo, both = connect(ann.client), connect(bo.client), connect(bo.client, ann.client)
    served(at_bo.leases)
    served(at_bo.services)
    both._exchange.nodes.begin_with_first()
    keys, webs = both.follow_consistent(), both.follow_services("web", healthy=True)
    expect(keys, "complete")
    expect(webs, "complete")
    kept = at_bo.keep_instance(dui.Registration("db", 81))
    web = at_ann.keep_instance(dui.Registration("web", 80))
    expect(webs, "+web-80 complete")

    bo.kill()
    write(at_ann, "+a")
    write(at_ann, "-a")
    expect(keys, "+a -a")
    keys.close()
    web.close()
    expect(webs, "-web-80 complete")
    # The tasks of an AsyncClient run only during a request.
    eventually("an attempt fails", lambda: at_ann.this() and kept.error)
    start(cluster, "bo", "--role", "worker", "--client-port", bo.client.rpartition(":")[2])
    eventually("the error is over", lambda: at_ann.this() and not kept.error)
    # A node refuses this unless it has the instance.
    at_bo.end_maintenance("db-81")


def test_a_kept_lease_outlives_a_plain_one_and_notices_its_end(start_led: Any) -> None:
    _, client = start_led("ann")
    follow = client.follow_consistent()
    expect(follow, "complete")
    kept, revoked, plain = client.keep_lease(3), client.keep_lease(3), client.grant_lease(3)
    client.revoke_lease(revoked.id)
    client.put_consistent("kept", "", lease=kept.id)
    client.put_consistent("plain", "", lease=plain.id)
    expect(follow, "+kept +plain -plain")
    kept.release()
    expect(follow, "-kept")
    follow.close()
    revoked.lost()
    with pytest.raises(dui.Problem) as refused:
        revoked.release()
    assert refused.value.code == "unknown_lease"


def test_addresses_are_completed_and_tried_in_their_order(from_env: Any) -> None:
    for addresses, port, first in [
        ("", "", "http://127.0.0.1:7777"),
        (" , ", "9", "http://127.0.0.1:9"),
        ("https://a.example/, b:1,", "x", "https://a.example:7777"),
        ("fd00::7,http://[::1],c", "9", "http://[fd00::7]:9"),
    ]:
        with from_env(DUI_ADDR=addresses, DUI_CLIENT_PORT=port) as client:
            assert client.address == first


def test_the_token_is_found_in_a_file_unless_a_variable_has_it(from_env: Any, tmp_path: pathlib.Path) -> None:
    text, file = "# ours\r\nread:ann:00\r\n secret # new\r\n", tmp_path / "token"
    for saved, token, sent in [
        (text.encode("utf-8-sig"), "", "Bearer secret"),
        (text.encode("utf-16"), "", "Bearer secret"),
        (text.encode(), "other", "Bearer other"),
        (b"read:ann:00\n", "", None),
    ]:
        file.write_bytes(saved)
        with (
            Impostor(body=b"{}") as node,
            from_env(DUI_ADDR=node.address, DUI_TOKEN=token, DUI_TOKEN_FILE=file) as client,
        ):
            client.probe()
            assert node.requests[0][3]["authorization"] == sent


def test_an_error_names_its_variable(from_env: Any) -> None:
    for name, value in [
        ("DUI_ADDR", "7778"),
        ("DUI_TOKEN", "two words"),
        ("DUI_TOKEN_FILE", "/nonexistent/token"),
        ("DUI_TOKEN_FILE", "/dev/zero"),
        ("DUI_CA_FILE", "/dev/null"),
        ("DUI_CLIENT_CERT", "/dev/null"),
    ]:
        with pytest.raises(dui.BadEnvironment, match=rf"^{name}\b"):
            from_env(**{name: value})


def test_keys_are_browsed_and_the_cluster_is_monitored(start_led: Any) -> None:
    (ann,), client = start_led("ann")
    lease = client.grant_lease(60)
    for key in ["a/b/c", "a/d", "a/d", "e"]:
        client.put(key, "")
        client.put_consistent(key, "", lease=lease.id)
    for keys in [client.shared_keys, client.consistent_keys]:
        assert keys("a/", separator="/") == dui.KeyPage(["a/d"], ["a/b/"], None)
        assert keys("a/", contains="C").keys == ["a/b/c"]
        assert keys("a/", cursor=keys("a/", limit=1).cursor).keys == ["a/d"]
    assert client.count_shared("a/").count == client.count_consistent("a/", stale=True).count == 2
    (newest,) = client.versions("a/d", limit=1).versions
    assert [it.version for it in client.versions("a/d", before=newest.revision).versions] == [1]
    assert client.versions("none") is None
    (change,) = client.history("a/d", limit=1).versions
    assert (change.value, change.revision, change.cause) == (newest.value, newest.revision, "write")
    assert client.lease(lease.id).keys == ["a/b/c", "a/d", "e"]
    eventually("the size is known", lambda: client.health_report().store)
    eventually("the leader is noted", lambda: "leader" in [it.kind for it in client.timeline().events])
    assert [it.name for it in client.lag().managers] == ["ann"]
    assert client.top().prefixes[0].prefix == "a/"
    assert [it.url for it in client.endpoints("ann").endpoints] == [f"http://{ann.client}"]
    assert client.endpoints(role="worker").endpoints == []


def test_tokens_and_hosts_of_a_protected_cluster_come_and_go(start: Any, from_env: Any, tmp_path: pathlib.Path) -> None:
    cluster, home, flags = new_cluster(), tmp_path / "ann", ["--bind", "127.0.0.1", "--discovery", "none", "--data-dir"]
    ann = start(cluster, "ann", *flags, home, command="init")
    with from_env(
        DUI_ADDR=f"https://{ann.client}", DUI_CA_FILE=home / "ca.pem", DUI_TOKEN_FILE=home / "local.token"
    ) as client:
        eventually("the first host is listed", lambda: served(client.hosts).hosts)
        assert client.protection().tls
        token = client.create_token("app", "read", prefixes=["a/"], services=["web"], ttl=60)
        assert token.token and token.expires_at and (token.prefixes, token.services) == (["a/"], ["web"])
        assert "app" in [it.name for it in client.tokens().tokens]
        assert client.revoke_token("app").steps_left == client.rollout().steps_left == 0
        assert "app" not in [it.name for it in client.tokens().tokens]
        invitation = client.invite(ttl=60, uses=2, tls_names=["bo.example"])
        assert (invitation.uses, invitation.tls_names) == (2, ["bo.example"])
        assert invitation.id in [it.id for it in client.invitations().invitations]
        start(cluster, "bo", *flags, tmp_path / "bo", invitation.token, command="join")
        assert client.revoke_invitation(invitation.id).used == 1
        assert [it.invitation for it in client.expel("bo").expelled] == [invitation.id]


@pytest.fixture
def protected(start: Any, from_env: Any, tmp_path: pathlib.Path) -> Any:
    """An admin's client of a cluster of `dui init`."""
    home = tmp_path / "ann"
    ann = start(new_cluster(), "ann", "--bind", "127.0.0.1", "--discovery", "none", "--data-dir", home, command="init")
    with from_env(
        DUI_ADDR=f"https://{ann.client}", DUI_CA_FILE=home / "ca.pem", DUI_TOKEN_FILE=home / "local.token"
    ) as admin:
        eventually("the first host is listed", lambda: served(admin.hosts).hosts)
        yield admin


def test_a_token_only_reads_some_things_and_the_cluster_key_changes(protected: Any, tmp_path: pathlib.Path) -> None:
    token = protected.create_token(
        "app", "write", prefixes=["a/"], read_prefixes=["b/"], read_services=["*"], quota_bytes=1 << 20
    )
    assert (token.read_prefixes, token.read_services, token.quota_bytes) == (["b/"], ["*"], 1 << 20)
    with dui.Client(protected.address, token=token.token, ca_file=str(tmp_path / "ann/ca.pem")) as app:
        rights = app.rights()
    assert (rights.read_services, rights.read_shared, rights.write_shared) == (["*"], [], [])
    with pytest.raises(dui.Problem, match="certificate: expected"):
        protected.create_token("other", "read", certificate="none")
    assert protected.rotate_key().steps_left > 0


def test_a_write_that_may_be_done_is_not_repeated_with_another_token(from_env: Any, tmp_path: pathlib.Path) -> None:
    file = tmp_path / "token"
    file.write_text("a")
    with (
        Impostor(503, b'{"type":"","title":"","detail":"","status":503,"code":"outcome_unknown"}') as ann,
        Impostor(401, b'{"type":"","title":"","detail":"","status":401,"code":"wrong_token"}') as bo,
        from_env(DUI_ADDR=f"{ann.address},{bo.address}", DUI_TOKEN_FILE=file) as client,
    ):
        file.write_text("b")
        for code in "outcome_unknown", "wrong_token":
            with pytest.raises(dui.Problem) as raised:
                client.put_consistent("k", "v")
            assert raised.value.code == code
        assert [it[3]["authorization"] for it in bo.requests] == ["Bearer a", "Bearer a", "Bearer b"]


@pytest.mark.parametrize(("status", "told"), [(400, 504), (503, 504), (507, 504), (404, 404), (412, 412)])
def test_only_the_store_ends_the_doubt_about_a_write(from_env: Any, status: int, told: int) -> None:
    with (
        Impostor(504, b'{"type":"","title":"","detail":"","status":504,"code":"outcome_unknown"}') as ann,
        Impostor(status, b'{"type":"","title":"","detail":"","status":%d,"code":"no"}' % status) as bo,
        from_env(DUI_ADDR=f"{ann.address},{bo.address}") as client,
        pytest.raises(dui.Problem) as raised,
    ):
        client.put_consistent("k", "v")
    assert raised.value.status == told


def test_a_refused_request_is_repeated_once_if_the_file_has_another_token(
    from_env: Any, tmp_path: pathlib.Path
) -> None:
    def sent(client: dui.Client) -> list[str]:
        node.requests.clear()
        with pytest.raises(dui.Problem):
            client.publish("e")
        return [it[3]["authorization"].removeprefix("Bearer ") for it in node.requests]

    file = tmp_path / "token"
    file.write_text("a")
    with (
        Impostor(401, b'{"type":"","title":"","detail":"","status":401,"code":"wrong_token"}') as node,
        from_env(DUI_ADDR=node.address, DUI_TOKEN_FILE=file) as client,
        from_env(DUI_ADDR=node.address, DUI_TOKEN_FILE=file, DUI_TOKEN="own") as fixed,
    ):
        assert sent(fixed) == ["own"]
        for saved, tokens in [("a", ["a"]), ("b", ["a", "b"]), ("", ["b"]), ("two words", ["b"])]:
            file.write_text(saved)
            assert sent(client) == tokens
        file.unlink()
        assert sent(client) == ["b"]
        os.mkfifo(file)
        assert sent(client) == ["b"]


@pytest.mark.parametrize("kind", [dui.Client, dui.AsyncClient])
def test_all_work_goes_on_with_another_token(kind: Any, protected: Any, from_env: Any, tmp_path: pathlib.Path) -> None:
    admin, file, clients = protected, tmp_path / "token", []

    def own() -> Any:
        """Each has its own client, so each must notice the change itself."""
        clients.append(from_env(kind, DUI_ADDR=admin.address, DUI_CA_FILE=tmp_path / "ann/ca.pem", DUI_TOKEN_FILE=file))
        return clients[-1]

    def begin(method: Any, *args: Any, **options: Any) -> Any:
        is_blocking = kind is dui.Client
        return asyncio.ensure_future(
            asyncio.to_thread(method, *args, **options) if is_blocking else method(*args, **options)
        )

    def step(stream: Any) -> Any:
        return begin(stream.__next__ if kind is dui.Client else stream.__anext__)

    async def story() -> None:
        asyncio.get_running_loop().set_default_executor(ThreadPoolExecutor(16))
        file.write_text(admin.create_token("old", "write").token)
        answerer = own()
        query = begin(answerer.next_query, "q", 60)
        held, leads = await begin(own().lock, "l", ttl=4), await begin(own().campaign, "e", "1")
        streams = own().observe("e"), own().follow_consistent("k"), own().follow_services("db")
        await asyncio.gather(*map(step, streams))
        leader, key, instance = map(step, streams)
        await begin(own().keep_instance, dui.Registration("web", 1))
        waiter = begin(own().lock, "l")
        await asyncio.to_thread(eventually, "it waits", lambda: admin.locks()[0].waiting_count)

        file.write_text(admin.create_token("new", "write").token)
        admin.revoke_token("old")
        revoked = now()
        write(admin, "+k")
        admin.register(dui.Registration("db", 1))
        await begin(leads.proclaim, "2")
        assert ((await leader).value, (await key).item.key, (await instance).item.id) == (b"2", "k", "db-1")
        result = asyncio.ensure_future(asyncio.to_thread(admin.query, "q"))
        await begin(answerer.answer_query, (await query).id, "")
        assert (await result).answers
        await asyncio.to_thread(eventually, "the lock is renewed", lambda: held._kept.ends > revoked + 4)
        await asyncio.to_thread(eventually, "the instance is back", lambda: admin.services("web").instances)
        assert held.is_certain and not waiter.done()
        await begin(held.release)
        await begin((await waiter).release)
        await begin(leads.resign)
        for each in [*streams, *clients]:
            await begin(each.close if kind is dui.Client else each.aclose)

    served(admin.services)
    asyncio.run(story())


def test_a_backup_can_be_larger_than_any_other_answer(connect: Callable[..., Any]) -> None:
    size = 65 * 2**20
    with Impostor(body=bytes(size)) as node:
        assert len(connect(node.address).backup()) == size


def test_a_silent_node_gets_no_more_calls_than_the_limit_and_releases_pass_them() -> None:
    go_on = threading.Event()

    def respond(method, path, body):
        if path.startswith("/v1/members"):
            go_on.wait(30)
        return as_node(method, path, body, ttl_s=60)

    def asked(node):
        return sum(path.startswith("/v1/members") for _, path, _, _ in list(node.requests))

    async def timeouts(node) -> None:
        async with dui.AsyncClient(node.address, timeout=1) as client:
            ends = await asyncio.gather(*(client.members() for _ in range(400)), return_exceptions=True)
        assert all(isinstance(it, dui.Error) and it.may_pass for it in ends)
        # The first calls may have passed their turns on.
        assert asked(node) <= 2 * 64

    async def release(node) -> None:
        async with dui.AsyncClient(node.address, timeout=60) as client:
            lock = await client.lock("a")
            calls = asyncio.gather(*(client.members() for _ in range(100)), return_exceptions=True)
            await asyncio.to_thread(eventually, "all turns are taken", lambda: asked(node) >= 64)
            await lock.release()
            assert asked(node) == 64
            go_on.set()
            await calls

    try:
        for story in timeouts, release:
            with Impostor(respond=respond) as node:
                asyncio.run(story(node))
    finally:
        go_on.set()


@pytest.mark.parametrize(("scheme", "expected"), [("https", 64), ("http", 100)])
def test_waits_take_turns_only_until_they_have_a_connection(scheme, expected) -> None:
    """The node never answers, so no handshake ends."""
    with socket.create_server(("127.0.0.1", 0), backlog=128) as node, ExitStack() as stack:
        node.setblocking(False)
        accepted = []

        def connections():
            with suppress(BlockingIOError):
                while True:
                    accepted.append(stack.enter_context(node.accept()[0]))
            return len(accepted)

        async def story() -> None:
            async with dui.AsyncClient(f"{scheme}://127.0.0.1:{node.getsockname()[1]}") as client:
                call = Call("POST", "/", 60, True, waits=True, is_single=True)
                rounds = (client._exchange.ask(call, Body.whole) for _ in range(100))
                waits = asyncio.gather(*rounds, return_exceptions=True)
                await asyncio.to_thread(eventually, "they connect", lambda: connections() >= expected)
                assert connections() == expected
            await waits

        asyncio.run(story())


def test_a_thread_that_stalls_in_the_pool_holds_up_no_other() -> None:
    stalls, go_on = threading.Event(), threading.Event()

    def stall():
        stalls.set()
        go_on.wait(60)

    with dui.Client("127.0.0.1:1") as client, ThreadPoolExecutor() as threads:
        pool = client._exchange._pool.get()
        pool._idle["a"] = deque([(0, SimpleNamespace(close=stall))])
        try:
            threads.submit(pool.take, "a", pool.process.scope())
            assert stalls.wait(30)
            assert threads.submit(pool.take, "a", pool.process.scope()).result(30).address == "a"
        finally:
            go_on.set()


def test_threads_that_take_turns_or_give_up_leave_no_turn_behind() -> None:
    with dui.Client("127.0.0.1:1") as client, ThreadPoolExecutor(16) as threads:
        process = client._exchange.process
        turns = Turns(process, 2)

        def take(number):
            ticket, is_patient = Signal(), number % 2
            is_admitted = finish(turns.admit(ticket, process.scope(), 30 if is_patient else 0, math.inf))
            assert is_admitted or not is_patient
            os.sched_yield()
            turns.leave(ticket)

        usual = sys.getswitchinterval()
        sys.setswitchinterval(1e-6)
        try:
            list(threads.map(take, range(5_000)))
        finally:
            sys.setswitchinterval(usual)
        assert not turns.queued and not turns._admitted
