"""Ties: a lease ends with its process, and never before."""

from __future__ import annotations

import socket
import subprocess
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any

import dui
import httpx
import pytest
from cluster import binary, eventually
from dui import tie
from either import Either, running
from test_lock import warnings

pytestmark = pytest.mark.usefixtures("built")

# The lease lasts for an hour, so only its tie can end it during a test.
HOLDS = """
import asyncio, sys, threading
if sys.argv[1] == "gevent":
    from gevent import monkey
    monkey.patch_all()
import dui

def work(lock):
    print(lock.is_tied, flush=True)
    threading.Event().wait()

if sys.argv[1] == "AsyncClient":
    asyncio.run(dui.AsyncClient.from_env().lead("victim", work, ttl=3600))
else:
    dui.Client.from_env().lead("victim", work, ttl=3600)
"""
LIVES = """
import asyncio, gc, os, sys
import dui

async def take():
    lock = await dui.AsyncClient.from_env().lock("a", ttl=3600)
    assert lock.is_tied
    return lock

async def cancel_the_rest():
    lock = await take()
    others = asyncio.all_tasks() - {asyncio.current_task()}
    for task in others:
        task.cancel()
    await asyncio.wait(others)
    assert not lock.is_tied

if sys.argv[1] == "cancellation":
    asyncio.run(cancel_the_rest())
elif sys.argv[1] == "closed loop":
    loop = asyncio.new_event_loop()
    loop.set_exception_handler(lambda *_: None)
    loop.run_until_complete(take())
    loop.close()
    del loop
else:
    client = dui.Client.from_env()
    lock = client.lock("a", ttl=3600)
    assert lock.is_tied
    if sys.argv[1] == "fork" and not os.fork():
        assert not lock.is_tied
        with client, lock:
            sys.exit()
    assert sys.argv[1] != "fork" or os.wait()[1] == 0
    del client, lock
gc.collect()
print("done", flush=True)
sys.stdin.read()
"""


def tied(address: str) -> list[str]:
    return httpx.get(f"http://{address}/v1/leases:tied", trust_env=False).json()["leases"]


def kill_a_leader(client: dui.Client, kind: str, variables: dict[str, str]) -> None:
    """Returns when the node has noticed the death."""
    with running("-c", HOLDS, kind, **variables) as holder:
        assert holder.stdout.readline() == "True\n"
        assert [it.name for it in client.elections()] == ["victim"]
    client.campaign("victim", "next", wait=30).resign()


@contextmanager
def proxy(address: str) -> Iterator[str]:
    host, _, port = address.rpartition(":")

    def pump(source: socket.socket, target: socket.socket) -> None:
        with source, suppress(OSError):
            while data := source.recv(65_536):
                target.sendall(data)
            target.shutdown(socket.SHUT_RDWR)

    def serve() -> None:
        with suppress(OSError):
            while True:
                ends = listener.accept()[0], socket.create_connection((host, int(port)))
                for pair in ends, ends[::-1]:
                    threading.Thread(target=pump, args=pair, daemon=True).start()

    with socket.create_server(("127.0.0.1", 0)) as listener:
        threading.Thread(target=serve, daemon=True).start()
        yield f"127.0.0.1:{listener.getsockname()[1]}"
        listener.shutdown(socket.SHUT_RDWR)


@pytest.mark.parametrize("kind", ["Client", "AsyncClient", "gevent"])
def test_a_killed_leader_has_a_successor_long_before_its_ttl(dui_node: Any, dui_client: Any, kind: str) -> None:
    kill_a_leader(dui_client, kind, dui_node.env)


def test_a_tie_works_over_tls(start: Any, tmp_path: Path) -> None:
    subprocess.run([binary(), "tls", "self-signed", "--name", "dui.example", "--out", tmp_path], check=True)
    files = "--tls-cert", tmp_path / "server.pem", "--tls-key", tmp_path / "server.key"
    port = start(f"py-tie-{tmp_path.parent.name}", "ann", "--discovery", "none", *files).client.rpartition(":")[2]
    address, ca_file = f"https://localhost:{port}", str(tmp_path / "ca.pem")
    with dui.Client(address, ca_file=ca_file) as client:
        kill_a_leader(client, "Client", {"DUI_ADDR": address, "DUI_CA_FILE": ca_file})


@pytest.mark.parametrize("event", ["collection", "closed loop", "cancellation", "fork"])
def test_a_living_holder_keeps_its_lock(dui_node: Any, dui_client: Any, event: str) -> None:
    with running("-c", LIVES, event, **{**dui_node.env, "DUI_TIED_LEASES": "true"}) as holder:
        assert holder.stdout.readline() == "done\n"
        # The node would have acted on a false proof before it acts on this later one.
        kill_a_leader(dui_client, "Client", dui_node.env)
        [queue] = dui_client.locks()
        keeps_tie = event in ("collection", "fork")
        eventually("the ties are known", lambda: (queue.holders[0].lease in tied(dui_node.address)) == keeps_tie)


@pytest.mark.parametrize("setting, of_lock, of_once", [(None, False, True), (True, True, True), (False, False, False)])
def test_one_setting_says_which_leases_are_tied(
    either: Either, dui_node: Any, setting: bool | None, of_lock: bool, of_once: bool
) -> None:
    client, seen = either.connect(dui_node.address, tied_leases=setting), []
    kept = [either.wait(it) for it in (client.lock("a"), client.campaign("b", "x"), client.keep_lease(10))]
    either.wait(client.once("c", 0, lambda lock: seen.append(lock.is_tied)))
    assert [it.is_tied for it in kept] == [of_lock] * 3 and seen == [of_once]
    either.wait(kept[0].release())
    assert not kept[0].is_tied


def test_the_variable_is_checked(from_env: Any) -> None:
    with pytest.raises(dui.BadEnvironment, match="DUI_TIED_LEASES"):
        from_env(DUI_TIED_LEASES="maybe")


def test_behind_a_proxy_the_lock_has_no_tie(either: Either, dui_node: Any, caplog: Any) -> None:
    with proxy(dui_node.address) as address:
        client, seen = either.connect(address), []
        assert either.wait(client.once("a", 0, lambda lock: seen.append(lock.is_tied))) and seen == [False]
        either.close(client)
        assert not warnings(caplog)
        client = either.connect(address, tied_leases=True)
        lock = either.wait(client.lock("b"))
        assert lock.is_certain and not lock.is_tied
        either.close(client)
        assert ["'b' is not tied" in it for it in warnings(caplog)] == [True]


def test_a_lease_beyond_the_limit_gets_the_next_free_place(either: Either, dui_node: Any, monkeypatch: Any) -> None:
    monkeypatch.setattr(tie, "TIES_MAX", 1)
    client = either.connect(dui_node.address, tied_leases=True)
    first, second = (either.wait(client.lock(name)) for name in "ab")
    assert first.is_tied and not second.is_tied
    either.wait(first.release())
    eventually("the second is tied", lambda: second.is_tied and tied(dui_node.address) == [second.lease])


def test_a_loss_does_not_wait_for_threads_that_tie_other_leases(dui_node: Any, monkeypatch: Any) -> None:
    """The loop that begins all renewals also declares the losses."""
    monkeypatch.setattr(tie, "TIES_MAX", 1)
    with dui.Client(dui_node.address, tied_leases=True) as client, ThreadPoolExecutor() as threads:
        first, second, third = (client.lock(name) for name in "abc")
        with client._keeper.get().ties._mutex:
            for lock in second, first:
                threads.submit(lock._kept.lose, "a test").result(10)
            assert not client.lock("d").is_tied
        eventually("the third is tied", lambda: third.is_tied)


def test_a_lease_is_tied_again_at_another_node(start: Any) -> None:
    cluster = f"py-tie-{threading.get_native_id()}"
    ann, bo = start(cluster, "ann"), start(cluster, "bo", "--role", "worker")
    with dui.Client(bo.client, ann.client, tied_leases=True) as client:
        client._exchange.nodes.begin_with_first()
        with dui.Client(bo.client) as at_bo:
            eventually("the worker knows the leader", lambda: len(at_bo.members("alive")) == 2)
        lock = client.lock("a", ttl=3600)
        assert lock.is_tied and bo.client in client.address
        bo.kill()
        eventually("the tie is gone", lambda: not lock.is_tied)
        assert client.leases() == [lock.lease]
        eventually("it is tied again", lambda: lock.is_tied)
