"""Following: how followers end, what they do after errors, and where their revisions end."""

from __future__ import annotations

import asyncio
import json
import select
import socket
import ssl
import subprocess
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import dui
import pytest
from cluster import binary, eventually
from impostor import Impostor, problem
from test_lock import warnings

FOLLOWERS = {
    "follow": lambda client, **options: client.follow(shared="", **options),
    "follow_consistent": lambda client, **options: client.follow_consistent(**options),
    "follow_services": lambda client, **options: client.follow_services(**options),
    "observe": lambda client, **options: client.observe("e", **options),
}


def test_a_closed_follower_takes_nothing_from_the_next_socket(tmp_path: Path) -> None:
    subprocess.run([binary(), "tls", "self-signed", "--name", "dui.example", "--out", tmp_path], check=True)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(tmp_path / "server.pem", tmp_path / "server.key")
    with socket.create_server(("127.0.0.1", 0)) as listener:
        client = dui.Client(f"https://localhost:{listener.getsockname()[1]}", ca_file=str(tmp_path / "ca.pem"))
        follow, events = client.follow(), []
        reader = threading.Thread(target=lambda: events.extend(follow), daemon=True)
        reader.start()
        with client, context.wrap_socket(listener.accept()[0], server_side=True) as node:
            node.recv(4_096)
            node.sendall(b"HTTP/1.1 200 OK\r\n\r\nevent: complete\ndata: {}\n\n")
            eventually("the first event", lambda: events)
            follow.close()
            # One of these gets the number of the follower's descriptor, if that is free.
            left, right = socket.socketpair()
            with left, right:
                for end in left, right:
                    end.sendall(b"0123456789")
                # This wakes a reader that still waits for the old socket.
                socket.socket.shutdown(node, socket.SHUT_RDWR)
                reader.join(20)
                assert [left.recv(99), right.recv(99)] == [b"0123456789"] * 2
                assert not reader.is_alive()


@pytest.mark.parametrize("closed", ["follower", "client"])
@pytest.mark.parametrize("kind", FOLLOWERS)
def test_a_close_ends_a_follower_that_waits_for_the_head_of_its_answer(kind: str, closed: str) -> None:
    async def story() -> None:
        client = dui.AsyncClient(address, timeout=3_600)
        follower = FOLLOWERS[kind](client)

        async def read() -> list[object]:
            return [item async for item in follower]

        items = asyncio.create_task(read())
        with (await asyncio.to_thread(silent.accept))[0] as node:
            await asyncio.to_thread(node.recv, 4_096)
            await (follower if closed == "follower" else client).aclose()
            assert await asyncio.wait_for(items, 20) == []

    with socket.create_server(("127.0.0.1", 0)) as silent, ThreadPoolExecutor() as threads:
        address = f"127.0.0.1:{silent.getsockname()[1]}"
        client = dui.Client(address, timeout=3_600)
        follower = FOLLOWERS[kind](client)
        items = threads.submit(list, follower)
        with silent.accept()[0] as node:
            node.recv(4_096)
            (follower if closed == "follower" else client).close()
            assert items.result(20) == []
        asyncio.run(story())


def test_a_stream_that_is_dropped_closes_its_connection() -> None:
    with socket.create_server(("127.0.0.1", 0)) as listener, ThreadPoolExecutor() as threads:
        client = dui.Client(f"127.0.0.1:{listener.getsockname()[1]}")
        threads.submit(lambda: client.watch() and None)
        with client, listener.accept()[0] as node:
            node.recv(4_096)
            node.sendall(b"HTTP/1.1 200 OK\r\n\r\n")
            assert select.select([node], [], [], 20)[0] and node.recv(1) == b""


def test_a_listing_does_not_look_complete_after_its_client_is_closed(connect: Any) -> None:
    client = connect("127.0.0.1:1")
    client.close()
    with pytest.raises(dui.Closed):
        list(client.consistent_entries())


@pytest.mark.parametrize("kind", FOLLOWERS)
def test_a_follower_with_retry_raises_only_what_cannot_pass(kind: str, connect: Any, caplog: Any) -> None:
    answers = [problem(503, "no_leader")] * 3 + [problem(401, "wrong_token")]
    with Impostor(respond=lambda *_: answers.pop(0)) as node:
        client = connect(node.address)
        with pytest.raises(dui.Problem) as raised:
            next(FOLLOWERS[kind](client))
        assert raised.value.may_pass
        follower = FOLLOWERS[kind](client, retry=True)
        with pytest.raises(dui.Problem) as raised:
            next(follower)
        assert not raised.value.may_pass and follower.error.code == "no_leader"
    assert len(warnings(caplog)) == 1


def test_a_revision_comes_whole_although_its_stream_breaks(connect: Any) -> None:
    def event(place: str, key: str, revision: int) -> str:
        entry = {"key": key, "value": "", "revision": revision, "create_revision": 2, "version": 1, "lease": None}
        return f"id: ~1@{place}\nevent: consistent_changed\ndata: {json.dumps({'change': 'put', 'entry': entry})}\n\n"

    streams = [
        'event: progress\ndata: {"revision":2}\n\n' + event("3.1", "user", 3),
        event("4.0", "password", 3) + event("5.0", "other", 4),
    ]
    page = json.dumps({"entries": [], "revision": 2, "cursor": None})
    with Impostor(body=lambda _, path: (streams.pop(0) if "watch" in path else page).encode()) as node:
        follow = connect(node.address).follow_revisions()
        assert [[it.item.key for it in next(follow)] for _ in range(3)] == [[], ["user", "password"], ["other"]]


def test_a_loop_that_cannot_wait_for_sockets_works_too() -> None:
    class AsOnWindows(asyncio.SelectorEventLoop):
        def add_reader(self, *_: Any) -> None:
            raise NotImplementedError

        add_writer = add_reader

    loop = AsOnWindows()
    with Impostor(body=b'{"events":[]}') as node:
        assert loop.run_until_complete(dui.AsyncClient(node.address).events()) == []
    loop.close()
