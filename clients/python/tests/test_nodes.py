"""Tests of the client with real nodes."""

import asyncio
import hashlib
import os
import threading
from base64 import b64encode
from contextlib import suppress

import httpx
import pytest
from cluster import eventually

import dui


def code_of(ask, *args, **options):
    """The code of the error with which the node refuses the request."""
    with pytest.raises(dui.Problem) as refused:
        ask(*args, **options)
    return refused.value.code


def test_a_node_tells_who_is_there_and_what_it_knows(start_cluster, connect):
    nodes, client = start_cluster("ann", "bo", "cy")
    this = client.this()
    assert not this.leaving and this.role == "manager" and this.since.tzinfo
    members = client.members()
    assert [member.name for member in members] == ["ann", "bo", "cy"]
    assert client.members("failed", "left") == []
    assert client.member("bo").id == members[1].id
    assert client.why(members[1].id).member.name == "bo"
    assert len(client.keys().members) == 3
    assert client.discovery().providers
    assert code_of(client.member, "no/one?") == "unknown_member"
    assert code_of(client.forget, "bo") in ("member_alive", "forget_self")
    assert code_of(client.recover_shared, "keep") == "not_parted"
    assert code_of(client.recover_reset) == "no_data_dir"
    assert code_of(client.abandon_bootstrap) == "not_founding"
    assert code_of(client.restore, b"no backup") == "bad_backup"
    eventually("there is a leader", lambda: client.leader().state == "led")
    assert client.backup()
    diagnosis = client.doctor()
    assert diagnosis.healthy and diagnosis.checks

    health = connect(nodes[0].health)
    health.probe("live")
    health.probe("started")
    assert connect(nodes[2].client).leave().state == "left"
    assert code_of(connect(nodes[2].health).probe) == "not_ready"


def test_any_bytes_come_back_as_they_went_in(start_cluster):
    _, client = start_cluster("ann", "bo")
    for key in ["plain", "a/b", "a/../b", ".", "/", "ü ?&=+%", "a//b", "a.b"]:
        for value in [bytes(range(256)), "grüß dich".encode(), b""]:
            written = client.put(key, value, ack="all", ttl=3_600, content_type="image/x", timeout=10)
            assert (written.key, written.acked) == (key, 2)
            entry = client.entry(key)
            assert (entry.value, entry.content_type, entry.version) == (value, "image/x", written.version)
            assert 0 < entry.ttl_ms <= 3_600_000
        assert client.delete(key, ack=2).key == key
        assert client.delete(key) is None
        assert client.entry(key) is None
    assert code_of(client.put, "k" * 1_025, "") == "bad_key"
    with pytest.raises(dui.Problem) as late:
        client.put("k", "", ack=3, timeout=0.05)
    assert (late.value.code, late.value.status) == ("ack_timeout", 504) and late.value.acked


def test_many_entries_are_listed_and_batched(start_cluster):
    _, client = start_cluster("ann")
    results = client.batch(dui.Operation.put(f"many/{i:04}", bytes([i % 256, 0xFF])) for i in range(1_000))
    assert len(results) == 1_000 and all(result.written for result in results)
    client.put("many/1000", "x")
    keys = [entry.key for entry in client.entries("many/")]
    assert keys == [f"many/{i:04}" for i in range(1_001)]
    page = client.page("many/", limit=2)
    assert len(page.entries) == 2
    assert client.page("many/", limit=2, cursor=page.cursor).entries[0].key == "many/0002"
    operations = [dui.Operation.get("many/0007"), dui.Operation.delete("many/0008"), dui.Operation.get("nothing")]
    found, deleted, nothing = client.batch(operations, ack=1)
    assert found.entry.value == b"\7\xff" and deleted.written
    assert (nothing.status, nothing.problem.code) == (404, "unknown_key")


def test_events_are_published_listed_and_watched(start_cluster):
    _, client = start_cluster("ann", "bo")
    watch = client.watch(events="deploy")
    for payload in ["v1", b"\xff\0"]:
        published = client.publish("deploy", payload)
        assert next(watch).event == published
    assert [event.payload for event in client.events("deploy")] == [b"v1", b"\xff\0"]
    assert code_of(client.publish, "a\nb") == "bad_event_name"


def answers(node, name):
    """Answers the queries with this name on a node, until the node has ended.

    Each answer has the name of the node and the payload.
    """

    def answer():
        with suppress(dui.Error), dui.Client(node.client) as client:
            while True:
                if query := client.next_query(name, 30):
                    client.answer_query(query.id, f"{node.name}: ".encode() + query.payload)

    threading.Thread(target=answer, daemon=True).start()


def test_programs_answer_a_query_and_a_node_without_one_is_named(start_cluster):
    (ann, bo, _), client = start_cluster("ann", "bo", "cy")
    answers(ann, "load")
    answers(bo, "load")
    told = []

    def both_answer():
        told.append(client.query("load", b"cpu\xff", timeout=20))
        return len(told[-1].answers) == 2

    eventually("both programs answer", both_answer)
    assert {answer.payload for answer in told[-1].answers} == {b"ann: cpu\xff", b"bo: cpu\xff"}
    assert [member.name for member in told[-1].silent] == ["cy"]
    assert client.query("load", tags={"rack": "a1"}) == dui.QueryResult([], [])
    assert client.next_query("mood", 0.001) is None
    assert code_of(client.answer_query, "99", "") == "unknown_query"
    assert code_of(client.query, "dui/status") == "bad_parameter"


def test_each_node_tells_its_own_status(start_cluster, connect):
    (ann, _), client = start_cluster("ann", "bo")
    status = connect(ann.client).status()
    assert (status.name, status.members.alive, status.disk) == ("ann", 2, None)
    assert status.providers
    eventually("both tell their status", lambda: len(client.cluster().nodes) == 2)
    assert client.cluster().nodes[0].id == status.id


def test_a_watch_resumes_exactly_on_the_same_run_and_says_when_it_cannot(start_cluster, connect):
    nodes, _ = start_cluster("ann", "bo")
    ann, bo = (connect(node.client) for node in nodes)
    watch = ann.watch(shared="w/")
    assert isinstance(next(watch).event, dui.Reset)
    complete = next(watch)
    assert complete.event == dui.Complete()
    watch.close()
    ann.put("w/k", "1")
    ann.put("w/k", "2")
    watch = ann.watch(shared="w/", last_event_id=complete.id)
    changes = [next(watch), next(watch)]
    assert [(each.event.change, each.event.entry.value) for each in changes] == [("put", b"1"), ("put", b"2")]

    watch = bo.watch(shared="w/", last_event_id=changes[-1].id)
    assert isinstance(next(watch).event, dui.Reset)
    bo.leave()
    assert list(watch)[-1].event == dui.Leaving()


def test_requests_and_watches_go_on_with_another_node(start_cluster):
    nodes, client = start_cluster("ann", "bo", "cy")
    follow = client.follow(shared="k/")
    state, resets = {}, 0

    def put_and_see(numbers):
        nonlocal resets
        for number in numbers:
            client.put(f"k/{number}", str(number), ack=2)
        while len(state) <= numbers[-1]:
            event = next(follow).event
            if isinstance(event, dui.Reset):
                state.clear()
                resets += 1
            elif isinstance(event, dui.SharedChanged):
                state[event.entry.key] = event.entry.value

    put_and_see(range(50))
    # Read the address before, because the client changes it when this node is gone.
    answers = client.address
    for node in nodes:
        if f"http://{node.client}" == answers:
            node.kill()
    put_and_see(range(50, 100))
    assert client.address != answers
    assert resets == 2, "one at the start and one on another node"
    assert state == {f"k/{number}": str(number).encode() for number in range(100)}


def test_many_tasks_share_a_client_while_a_node_is_killed(start_cluster):
    nodes, _ = start_cluster("ann", "bo", "cy")

    async def put_all():
        async with dui.AsyncClient(*(node.client for node in nodes)) as client:
            puts = [asyncio.create_task(client.put(f"k/{number:03}", "v", ack=2)) for number in range(100)]
            await puts[10]
            next(node for node in nodes if f"http://{node.client}" == client.address).kill()
            await asyncio.gather(*puts)
            return [entry.key async for entry in client.entries("k/")]

    assert asyncio.run(put_all()) == [f"k/{number:03}" for number in range(100)]


def test_a_token_opens_a_node_that_wants_one(start, connect, tmp_path):
    secret = "c2VjcmV0"
    tokens = tmp_path / "tokens"
    tokens.write_text(f"write:py:{hashlib.sha256(secret.encode()).hexdigest()}\n")
    tokens.chmod(0o600)
    ann = start(f"py-token-{os.getpid()}", "ann", "--token-file", tokens)
    assert code_of(connect(ann.client).this) == "no_token"
    assert code_of(connect(ann.client, token="guess").this) == "wrong_token"
    writer = connect(ann.client, token=secret + "\n")
    writer.put("k", "v")
    assert isinstance(next(writer.watch(shared="")).event, dui.Reset)
    assert code_of(writer.leave) == "role_too_low"


def test_a_client_learns_its_rights(start_led, connect):
    [ann], nobody = start_led("ann")
    everything = [dui.KeyRange("", None, "")]
    assert nobody.rights() == dui.Rights(None, "admin", everything, everything)

    def auth(path, **request):
        return httpx.post(f"http://{ann.client}/v3/auth/{path}", json=request).raise_for_status().json()

    for name in "root", "app":
        auth("user/add", name=name, password="secret")
        auth("role/add", name=name)
        auth("user/grant", user=name, role=name)
    for kind, *span in ("READWRITE", b"app/", b"app0"), ("READ", b"m", b"\0"):
        key, end = (b64encode(part).decode() for part in span)
        auth("role/grant", name="app", perm={"permType": kind, "key": key, "range_end": end})
    auth("enable")
    app = connect(ann.client, token=auth("authenticate", name="app", password="secret")["token"])
    own = dui.KeyRange("app/", "app0", "app/")
    # The roles of etcd do not limit shared entries.
    assert app.rights() == dui.Rights(
        "app", "write", [own, dui.KeyRange("m", None)], [own], read_shared=everything, write_shared=everything
    )


def test_the_leader_is_known_everywhere_and_moves(start_cluster, connect):
    nodes, client = start_cluster("ann", "bo", "cy")
    eventually("all vote", lambda: [m.part in ("leader", "voter") for m in client.managers().managers] == [True] * 3)
    before = client.leader()
    assert before.state == "led" and before.why is None
    heir, third = (node.name for node in nodes if node.name != before.name)
    after = client.move_leader(heir)
    assert after.name == heir and after.revision > before.revision and after.cluster_id == before.cluster_id
    for node in nodes:
        asked = connect(node.client)
        eventually(f"{node.name} knows", lambda asked=asked: asked.leader().name == heir)
    assert code_of(client.move_leader, "no/one?") == "unknown_member"
    assert client.demote(third).name == third
    assert client.promote(third).name == third


def test_views_are_told_by_number_and_in_their_order(start_cluster, connect):
    nodes, client = start_cluster("ann", "bo")
    watch = client.watch(leader=True)
    assert isinstance(next(watch).event, dui.Reset)
    assert isinstance(next(watch).event, dui.LeaderChanged)
    eventually("both are in a view", lambda: len(client.views().members) == 2)
    last = client.views().views[-1]
    later = client.views(last.number)
    assert later.views == [] and len(later.members) == 2
    gone = next(node for node in nodes if f"http://{node.client}" != client.address)
    left = connect(gone.client).this().id
    connect(gone.client).leave()
    view = next(each.event for each in watch if isinstance(each.event, dui.ViewChanged) and each.event.left)
    assert view.number > last.number and (view.left, view.failed) == ([left], [])
