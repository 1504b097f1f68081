"""Tests of the client that need no node."""

import asyncio
import inspect
import json
import os
import pathlib
import pickle
import re
import socket
import threading
import time
import typing
from contextlib import ExitStack
from types import SimpleNamespace

import pytest
from cluster import eventually
from impostor import Impostor

import dui
from dui import exchange, nodes, sse
from dui.waiting import now

REPO = pathlib.Path(__file__).parents[3]
EVENT = b'{"timestamp":1,"at":"2026-11-25T00:00:00Z","origin":"o","name":"n","payload":""}'


def test_addresses_are_those_that_a_node_serves():
    for given, base in {
        "127.0.0.1:7777": "http://127.0.0.1:7777",
        "http://localhost:1/": "http://127.0.0.1:1",
        "[::1]:7777": "http://[::1]:7777",
        "https://localhost:1": "https://localhost:1",
        "https://dui.default.svc:7777/": "https://dui.default.svc:7777",
        "tasks.STACK_dui:1": "http://tasks.STACK_dui:1",
    }.items():
        assert dui.Client(given).address == base
    for given in [
        "", "127.0.0.1", "exämple.org:7777", "ftp://127.0.0.1:1", "http://127.0.0.1:1/v1", "127.0.0.1:0",
        "127.0.0.1:65536", "user@127.0.0.1:1", ":7777", "[example.org]:1", "[1::2::3]:1",
    ]:  # fmt: skip
        with pytest.raises(dui.BadAddress, match="http://127.0.0.1:7777"):
            dui.Client(given)
    with pytest.raises(dui.BadAddress):
        dui.Client()


def test_a_token_is_sent_and_one_that_cannot_be_is_refused(connect):
    with Impostor(body=b'{"events":[]}') as node:
        connect(node.address, token=" c2VjcmV0\r\n").events()
        assert node.requests[0][3]["authorization"] == "Bearer c2VjcmV0"
    for token in ["", "two words", "two\nlines", "grün"]:
        with pytest.raises(dui.BadToken):
            connect("127.0.0.1:1", token=token)


def test_a_forked_process_uses_neither_the_ids_nor_the_connections_of_its_parent(monkeypatch):
    with Impostor(body=b'{"key":"a","revision":1}') as node, dui.Client(node.address) as client:
        client.put_consistent("a", "1")
        process = client._exchange.process
        # For the client, this is the same as a fork.
        monkeypatch.setattr(os, "getpid", lambda: 0)
        client.put_consistent("a", "2")
        assert client._exchange.process is not process
        monkeypatch.undo()
        series = {headers["dui-request-id"].split("-")[0] for _, _, _, headers in node.requests}
        assert len(series) == 2


def test_a_lock_that_was_released_leaves_no_thread():
    answer = b'{"id":"1","ttl_ms":3600000,"name":"a","key":"a/1","token":7,"lease":"1"}'
    with Impostor(body=answer) as node, dui.Client(node.address) as client:
        before = threading.active_count()
        client.lock("a").release()
        eventually("its thread ends", lambda: threading.active_count() <= before)


def test_a_client_gets_its_lock_if_the_lease_has_outlived_the_silence_of_all_nodes():
    ttl_s, answered = 1, threading.Event()

    def answer(method, path):
        if "/acquire" in path:
            if not answered.is_set():
                # The client can no longer know whether its lease exists.
                time.sleep(2 * ttl_s)
                answered.set()
            return b'{"name":"a","key":"a/1","token":7,"lease":"1"}'
        if path.endswith(":renew") and not answered.is_set():
            return b""
        return b'{"id":"1","ttl_ms":%d,"failed":[]}' % (1_000 * ttl_s)

    with Impostor(body=answer) as node, dui.Client(node.address) as client:
        with client.lock("a") as lock:
            assert lock.is_certain


def test_names_cannot_break_out_of_their_place(connect):
    with Impostor(body=EVENT) as node:
        client = connect(node.address)
        for name in ["a/b?c=d&e f%ü", "..", "."]:
            client.publish(name, "p")
        with pytest.raises(dui.NotUnderstood):
            client.entry("a/b c")
        with pytest.raises(dui.NotUnderstood):
            client.put("a/../b", b"\xff", ack="all", timeout=7, ttl=0.00001, content_type="x/y")
        *published, get, put = node.requests
    paths = [path for _, path, _, _ in published]
    assert paths == ["/v1/events/a%2Fb%3Fc%3Dd%26e%20f%25%C3%BC", "/v1/events/%2E%2E", "/v1/events/%2E"]
    assert get[:2] == ("GET", "/v1/shared/a%2Fb%20c")
    assert put[:3] == ("PUT", "/v1/shared?key=a%2F..%2Fb&ack=all&timeout=7000ms&ttl=1ms", b"\xff")
    assert put[3]["content-type"] == "x/y"


def test_what_may_have_been_done_is_not_done_again_unless_that_is_harmless(connect):
    def problem(code):
        return json.dumps({"type": "", "title": "", "status": 503, "code": code, "detail": "no"}).encode()

    with ExitStack() as servers:
        stalled = servers.enter_context(Impostor(503, problem("stalled")))
        leaving = servers.enter_context(Impostor(503, problem("leaving")))
        good = servers.enter_context(Impostor(200, EVENT))
        listing = servers.enter_context(Impostor(200, b'{"events":[]}'))

        def both(first, second):
            client = connect(first, second)
            while not client.address.endswith(first):
                client = connect(first, second)
            return client

        with pytest.raises(dui.Problem) as refused:
            both(stalled.address, good.address).publish("n")
        assert refused.value.code == "stalled"
        assert not good.requests, "the event may have been published, and was sent again"
        assert both(stalled.address, listing.address).events() == []
        assert both(leaving.address, good.address).publish("n").name == "n"
        assert both("127.0.0.1:1", good.address).publish("n").name == "n"

        before = len(leaving.requests)
        with pytest.raises(dui.Problem):
            connect(leaving.address).this()
        assert len(leaving.requests) == before + 1, "a client of one node raises the error at once"


def test_a_change_that_may_be_done_is_not_repeated_after_a_long_pause(connect, monkeypatch):
    lost = b'{"type":"","title":"","status":504,"code":"outcome_unknown","detail":"no"}'
    with Impostor(504, lost) as first, Impostor(body=b'{"key":"a","revision":1}') as second:
        client = connect(first.address, second.address)
        while not client.address.endswith(first.address):
            client = connect(first.address, second.address)
        monkeypatch.setattr(exchange, "now", lambda: now() + 3_600 * len(first.requests))
        with pytest.raises(dui.Problem):
            client.put_consistent("a", "1")
        assert not second.requests


def test_every_node_is_asked_in_each_round_and_then_the_error_is_raised(connect, monkeypatch):
    asked, pauses = [], []
    original = nodes.Nodes.pause_before_next

    def noted(self, errors, address, repeatable):
        asked.append(address)
        pauses.append(original(self, errors, address, repeatable))
        return pauses[-1] and 0

    monkeypatch.setattr(nodes.Nodes, "pause_before_next", noted)
    with pytest.raises(dui.Unreachable, match="Connection refused.*dui run"):
        connect("127.0.0.1:1", "127.0.0.1:2", "127.0.0.1:3").this()
    assert len(asked) == 12
    assert all(len(set(asked[at : at + 3])) == 3 for at in range(0, 12, 3))
    assert [pause for pause in pauses if pause != 0] == [pauses[2], pauses[5], pauses[8], None]


def test_waits_grow_have_an_end_and_are_not_all_alike():
    assert all(0.025 <= nodes.pause(1) <= 0.05 for _ in range(20))
    assert all(1 <= nodes.pause(rounds) <= 2 for rounds in range(7, 2_000))
    assert len({nodes.pause(3) for _ in range(20)}) > 10


def test_answers_that_are_no_nodes_are_named(connect):
    for status, body in [(200, b"<html>"), (200, b"[]"), (200, b"{}"), (404, b"<html>"), (302, b""), (500, b"{}")]:
        with Impostor(status, body) as server:
            with pytest.raises(dui.NotUnderstood, match=server.address):
                connect(server.address).this()
            if status != 200:
                with pytest.raises(dui.NotUnderstood):
                    connect(server.address).watch()


def test_a_node_that_does_not_answer_is_given_up(connect):
    with socket.create_server(("127.0.0.1", 0)) as silent:
        client = connect(f"127.0.0.1:{silent.getsockname()[1]}", timeout=0.05)
        for ask in (client.this, client.watch):
            with pytest.raises(dui.Timeout, match="within 0.05 s"):
                ask()


def test_an_answer_that_never_ends_is_given_up(connect):
    def drip(to):
        while True:
            to.write(b" ")
            to.flush()
            time.sleep(0.01)

    with Impostor(answer=drip) as node, pytest.raises(dui.Timeout):
        connect(node.address, timeout=0.1).this()


STREAM = (
    "\ufeff: hi\n\nid: r-1\r\nevent: leaving\r\ndata: {\r\ndata:}\r\n\r\nevent: no data\n\n"
    "event: x\rdata: ü\u2028y\r\rid\ndata\n\ndata: unfinished"
).encode()
MESSAGES = [("leaving", "{\n}", "r-1"), ("x", "ü\u2028y", "r-1"), ("", "", "")]


def test_messages_are_read_wherever_they_are_cut():
    for cut in range(len(STREAM)):
        parser = sse.Parser()
        assert [*parser.push(STREAM[:cut]), *parser.push(STREAM[cut:])] == MESSAGES
    parser = sse.Parser()
    assert [message for byte in STREAM for message in parser.push(bytes([byte]))] == MESSAGES


def test_a_message_without_end_is_refused():
    mebibyte = b"x" * 1024 * 1024
    for chunk in (mebibyte, b"data:" + mebibyte + b"\n"):
        parser = sse.Parser()
        with pytest.raises(ValueError, match="larger than"):
            for _ in range(17):
                list(parser.push(chunk))


def test_a_watch_passes_over_events_of_the_future_and_ends_with_the_last(connect):
    stream = b'event: sun_rose\ndata: {}\n\nid: r-2\nevent: reset\ndata: {"members":[]}\n\nevent: leaving\ndata: {}\n\n'
    with Impostor(body=stream) as node:
        watch = connect(node.address).watch(members=True, events="a b", shared="")
        assert list(watch) == [dui.Watched("r-2", dui.Reset([])), dui.Watched("r-2", dui.Leaving())]
        assert next(watch, None) is None
        assert node.requests[0][1] == "/v1/watch?members=&events=a%20b&shared="


def test_a_watch_that_breaks_off_or_cannot_be_read_says_so(connect):
    for stream, error in [
        (b"", dui.Broken),
        (b"data: \xff\n\n", dui.Broken),
        (b"event: shared_changed\ndata: {}\n\n", dui.NotUnderstood),
        (b"event: leader_changed\ndata: {}\n\n", dui.NotUnderstood),
    ]:
        with Impostor(body=stream) as node:
            watch = connect(node.address).watch()
            with pytest.raises(error):
                next(watch)
            assert next(watch, None) is None


def test_a_quiet_watch_lasts_longer_than_the_timeout_of_an_answer(connect):
    def late(to):
        time.sleep(0.3)
        to.write(b"event: complete\ndata: {}\n\n")

    with Impostor(answer=late) as node:
        assert next(connect(node.address, timeout=0.1).watch()).event == dui.Complete()


def test_a_follow_resumes_after_the_last_event_and_goes_on_after_an_error(connect):
    with Impostor(body=b"id: r-7\nevent: complete\ndata: {}\n\n") as node:
        follow = connect(node.address).follow(shared="")
        assert [next(follow).id for _ in range(3)] == ["r-7"] * 3
        assert [headers["last-event-id"] for _, _, _, headers in node.requests] == [None, "r-7", "r-7"]
    for _ in range(2):
        with pytest.raises(dui.Unreachable):
            next(follow)
    follow.close()
    assert next(follow, None) is None


def test_a_follow_goes_on_after_a_wait_that_was_cancelled():
    def first_and_silence(to):
        to.write(b"id: r-7\nevent: complete\ndata: {}\n\n")
        to.flush()
        time.sleep(0.3)

    async def impatient(address):
        async with dui.AsyncClient(address) as client, client.follow(shared="") as follow:
            first = await follow.__anext__()
            with pytest.raises(asyncio.TimeoutError):
                await asyncio.wait_for(follow.__anext__(), 0.05)
            return first, await follow.__anext__()

    with Impostor(answer=first_and_silence) as node:
        assert asyncio.run(impatient(node.address)) == (dui.Watched("r-7", dui.Complete()),) * 2
        assert node.requests[1][3]["last-event-id"] == "r-7"


def test_a_write_that_is_sent_again_has_the_same_id_and_the_next_one_another(connect):
    lost = json.dumps({"type": "", "title": "", "status": 504, "code": "outcome_unknown", "detail": "no"}).encode()
    with Impostor(504, lost) as first, Impostor(body=b'{"key":"k","revision":7}') as second:
        client = connect(first.address, second.address)
        while not client.address.endswith(first.address):
            client = connect(first.address, second.address)
        for _ in range(2):
            assert client.put_consistent("k", "v", if_revision=6).revision == 7
        assert first.requests[0][3]["if-match"] == '"6"'
        ids = [headers["dui-request-id"] for _, _, _, headers in [*first.requests, *second.requests]]
    assert len(ids) == 3 and ids[0] == ids[1] and ids[2] == ids[0][:-1] + "2"


def test_a_write_that_may_be_done_is_not_reported_as_undone(connect):
    codes = ("outcome_unknown", "no_leader")
    lost, nobody = (
        json.dumps({"type": "", "title": "", "status": 503, "code": code, "detail": "no"}).encode() for code in codes
    )
    with Impostor(503, lost) as first, Impostor(503, nobody) as second:
        client = connect(first.address, second.address)
        while not client.address.endswith(first.address):
            client = connect(first.address, second.address)
        with pytest.raises(dui.Problem) as raised:
            client.put_consistent("k", "v")
        assert raised.value.code == "outcome_unknown"


def test_nodes_that_have_waited_for_a_leader_are_asked_once(connect):
    nobody = json.dumps({"type": "", "title": "", "status": 503, "code": "no_leader", "detail": "no"}).encode()
    with Impostor(503, nobody) as first, Impostor(503, nobody) as second:
        with pytest.raises(dui.Problem):
            connect(first.address, second.address).get_consistent("k")
        assert len(first.requests) == len(second.requests) == 1


@pytest.mark.parametrize("first", range(3))
def test_the_answer_of_the_only_live_node_is_raised_whichever_node_is_asked_last(connect, first: int) -> None:
    nobody = json.dumps({"type": "", "title": "", "status": 503, "code": "no_leader", "detail": "no"}).encode()
    with Impostor(503, nobody) as alone:
        addresses = [alone.address, "127.0.0.1:1", "127.0.0.1:2"]
        client = connect(*addresses)
        while not client.address.endswith(addresses[first]):
            client = connect(*addresses)
        for ask in (lambda: client.put_consistent("k", "v"), lambda: client.get_consistent("k")):
            with pytest.raises(dui.Problem) as raised:
                ask()
            assert (raised.value.code, len(alone.requests)) == ("no_leader", 1)
            alone.requests.clear()


def test_entries_come_a_page_at_a_time(connect):
    entry = {"key": "k", "value_base64": "/wA=", "version": "1", "timestamp": 1, "at": "2026-11-25T00:00:00.123Z",
             "updated_by": "o", "ttl_ms": None, "weather": "fine"}  # fmt: skip
    pages = iter([([entry], "c"), ([], "d"), ([entry] * 2, None)])

    def page(to):
        entries, cursor = next(pages)
        to.write(json.dumps({"entries": entries, "cursor": cursor}).encode())

    with Impostor(answer=page) as node:
        found = list(connect(node.address).entries("k"))
        assert [path for _, path, _, _ in node.requests][1] == "/v1/shared?prefix=k&limit=1000&cursor=c"
    assert [each.value for each in found] == [b"\xff\0"] * 3
    assert found[0].at.microsecond == 123_000 and found[0].at.utcoffset().total_seconds() == 0


def test_a_query_names_the_node_that_asks(connect):
    query = b'{"query":{"id":"7","name":"load","from":"b0","time_ms":1900,"payload_base64":"/wA="}}'
    with Impostor(body=query) as node:
        asked = connect(node.address).next_query("load", 2)
        assert asked == dui.AskedQuery("7", "load", "b0", 1900, b"\xff\0")
        assert node.requests[0][:2] == ("POST", "/v1/queries/load/next?timeout=2000ms")


def test_a_stream_of_the_other_client_is_refused():
    async def mistaken():
        for _ in dui.AsyncClient("127.0.0.1:1").entries():
            pass

    with pytest.raises(TypeError, match="async for"):
        asyncio.run(mistaken())


def test_errors_can_be_sent_to_another_process():
    problem = dui.Problem("t", "t", 504, "d", "ack_timeout", acked=1)
    assert pickle.loads(pickle.dumps(problem)).acked == 1
    assert str(pickle.loads(pickle.dumps(dui.Broken("a", "w")))) == str(dui.Broken("a", "w"))


def test_every_code_has_its_paragraph_in_the_documentation_and_back():
    lines = (REPO / "docs" / "errors.md").read_text(encoding="utf-8").splitlines()
    assert [line[4:] for line in lines if line.startswith("### ")] == list(typing.get_args(dui.Code))


def test_the_package_has_the_version_of_dui():
    def version(path):
        return re.search(r'^version = "(.+)"', (REPO / path).read_text(encoding="utf-8"), re.MULTILINE)[1]

    assert version("clients/python/pyproject.toml") == version("Cargo.toml")


def test_every_call_in_the_documentation_fits_its_method():
    class Signatures:
        """Has the methods of a class. They only check their arguments."""

        def __init__(self, kind, **fields):
            vars(self).update(fields, kind=kind)

        def __getattr__(self, name):
            method = inspect.signature(getattr(self.kind, name))
            return lambda *args, **options: method.bind(self, *args, **options)

    class Names(dict):
        """Returns a value for any name. It can also stand for a lock."""

        def __missing__(self, name):
            return Signatures(dui.Leadership, value=name, id=name)

    signature = inspect.signature(dui.Client)
    operations = {"Operation": dui.Operation, "TxnOperation": dui.TxnOperation, "Compare": dui.Compare}
    operations |= {"Registration": dui.Registration, "ServiceCheck": dui.ServiceCheck}
    names = Names(client=Signatures(dui.Client), dui=SimpleNamespace(Client=signature.bind, **operations))
    rows = [line.split(" | ") for line in (REPO / "docs" / "api.md").read_text(encoding="utf-8").splitlines()]
    calls = [call for row in rows if len(row) == 5 for call in re.findall("`(.+?)`", row[3]) if "(" in call]
    assert len(calls) > 35
    for call in calls:
        eval(call, {}, names)
