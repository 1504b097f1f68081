"""Mirrors: whole revisions in memory, their age, their limit, callbacks and forks."""

from __future__ import annotations

import queue
import random
import socket
import threading
from typing import Any

import dui
import pytest
from cluster import eventually
from dui import entries_feed, feed
from dui.signals import now
from either import Either, running
from test_lock import warnings

pytestmark = pytest.mark.usefixtures("built")

FORKS = """
import asyncio, os, sys
import dui

address, kind = sys.argv[1:]
writer, told = dui.Client(address), []
writer.put_consistent("k", "old")
if kind == "AsyncClient":
    mirror = asyncio.run(dui.AsyncClient(address).mirror())
else:
    mirror = dui.Client(address).mirror()
if not os.fork():
    if kind == "gevent":
        from gevent import monkey
        monkey.patch_all()
    for value in b"new", b"newer":
        revision = writer.put_consistent("k", value).revision
        if kind == "AsyncClient":
            asyncio.run(mirror.wait_for(revision))
        elif value == b"newer":
            mirror.wait_for(revision)
        assert mirror["k"] == value
    mirror.close()
    os._exit(0)
assert os.wait()[1] == 0
waited = mirror.wait_for(writer.put_consistent("k", "last").revision)
assert (asyncio.run(waited) if kind == "AsyncClient" else waited) and mirror["k"] == b"last"
"""


def test_a_mirror_shows_only_states_that_the_store_has_had(either: Either, dui_node: Any, dui_client: Any) -> None:
    state, chance, seen = {"s/first": b"1"}, random.Random(1), []
    states = {dui_client.put_consistent("s/first", "1").revision: dict(state)}
    mirror = either.wait(either.connect(dui_node.address).mirror("s/", on_change=seen.append))
    assert mirror == state and mirror["s/first"] == b"1" and mirror.get("s/none") is None and "first" not in mirror
    snapshots = [mirror.snapshot()]
    for step in range(100):
        put, deleted = (f"s/{number}" for number in chance.sample(range(30), 2))
        state[put] = b"%d" % step
        state.pop(deleted, None)
        revision = dui_client.txn([dui.TxnOperation.put(put, state[put]), dui.TxnOperation.delete(deleted)]).revision
        states[revision] = dict(state)
        snapshots.append(mirror.snapshot())
    eventually("the last callback", lambda: seen and seen[-1].revision == revision)
    for each in snapshots, seen:
        assert [it.revision for it in each] == sorted(it.revision for it in each)
        assert all(list(it.items()) == sorted(states[it.revision].items()) for it in each)
        assert all(len(it) == len(states[it.revision]) for it in each)


def test_a_write_outside_the_prefix_can_be_awaited(either: Either, dui_node: Any, dui_client: Any) -> None:
    dui_client.put_consistent("s/a", "1")
    seen: list[dui.Snapshot] = []
    mirror = either.wait(either.connect(dui_node.address).mirror("s/", on_change=seen.append))
    before, revision = now(), dui_client.put_consistent("other", "").revision
    assert either.wait(mirror.wait_for(revision)) and mirror.revision == revision and not seen
    eventually(
        "the age is proven", lambda: either.wait(mirror.wait_for(revision + 1, 0.15)) or mirror.age < now() - before
    )
    assert not either.wait(mirror.wait_for(revision + 1, timeout=0))
    either.close(mirror)
    assert mirror == {"s/a": b"1"} and isinstance(mirror.error, dui.Closed)
    with pytest.raises(dui.Closed):
        either.wait(mirror.wait_for(revision + 1))


def test_a_mirror_outlasts_its_cluster_and_says_so(either: Either, start: Any, caplog: Any) -> None:
    with socket.create_server(("127.0.0.1", 0)) as free:
        flags = "--discovery", "none", "--client-port", free.getsockname()[1]
    client = either.connect(f"127.0.0.1:{flags[-1]}")
    with pytest.raises(dui.Unreachable):
        either.wait(client.mirror())
    node = start("py-mirror", "ann", *flags)
    for value in "123":
        either.wait(client.put_consistent("old", value))
    mirror = either.wait(client.mirror())
    node.kill()
    killed = now()
    eventually("the error", lambda: mirror.error)
    assert mirror == {"old": b"3"} and now() - killed <= mirror.age
    start("py-mirror", "ann", *flags)
    revision = either.wait(client.put_consistent("new", "1")).revision
    eventually("the new cluster", lambda: mirror == {"new": b"1"} and not mirror.error and mirror.age < now() - killed)
    assert mirror.revision == revision and len(warnings(caplog)) == 1


@pytest.mark.parametrize("limit, most", [("ENTRIES_MAX", 2), ("BYTES_MAX", 4)])
def test_beyond_its_limit_a_mirror_keeps_its_last_state(
    either: Either, dui_node: Any, dui_client: Any, monkeypatch: Any, limit: str, most: int
) -> None:
    monkeypatch.setattr(entries_feed, limit, most)
    monkeypatch.setattr(feed, "TOO_LARGE_S", 0.05)
    client = either.connect(dui_node.address)
    mirror = either.wait(client.mirror())
    for key in "abc":
        dui_client.put_consistent(key, "1")
    eventually("the error", lambda: isinstance(mirror.error, dui.TooLarge))
    assert list(mirror) == ["a", "b"]
    with pytest.raises(dui.TooLarge, match="longer prefix"):
        either.wait(client.mirror())
    dui_client.delete_consistent("a")
    eventually("it is loaded anew", lambda: list(mirror) == ["b", "c"] and not mirror.error)


def test_a_callback_that_blocks_or_raises_stops_nothing(
    either: Either, dui_node: Any, dui_client: Any, caplog: Any
) -> None:
    calls, go_on = queue.Queue(), threading.Event()

    def changed(snapshot: dui.Snapshot) -> None:
        calls.put(snapshot["k"])
        go_on.wait()
        raise ValueError("bad settings")

    client = either.connect(dui_node.address)
    lock, mirror = either.wait(client.lock("a", ttl=2)), either.wait(client.mirror("k", on_change=changed))
    dui_client.put_consistent("k", "1")
    assert calls.get() == b"1"
    ends = lock._kept.ends
    for value in "23":
        either.wait(mirror.wait_for(dui_client.put_consistent("k", value).revision))
    eventually("a renewal", lambda: lock._kept.ends > ends)
    go_on.set()
    assert calls.get() == b"3" and "bad settings" in caplog.text


@pytest.mark.parametrize("kind", ["Client", "AsyncClient", "gevent"])
def test_a_forked_child_has_a_fresh_mirror_of_its_own(dui_node: Any, kind: str) -> None:
    with running("-c", FORKS, dui_node.address, kind) as program:
        assert program.wait() == 0


def test_a_service_mirror_picks_healthy_instances_by_weight(either: Either, dui_node: Any, dui_client: Any) -> None:
    seen: list[tuple[dui.Instance, ...]] = []
    mirror = either.wait(either.connect(dui_node.address).mirror_service("web", tag="v2", on_change=seen.append))
    assert mirror.pick() is None and mirror.instances == () and mirror.error is None
    before = now()
    for port, weight, tag in (1, 0, "v2"), (2, 1, "v1"), (3, 1, "v2"):
        dui_client.register(dui.Registration("web", port, id=f"w{port}", weight=weight, tags=[tag]))
    eventually("the callback", lambda: seen and len(seen[-1]) == 2 and mirror.age < now() - before)
    assert {mirror.pick().port for _ in range(50)} == {3}
    dui_client.begin_maintenance("w3")
    eventually("only the spare is left", lambda: len(mirror.instances) == 1)
    assert mirror.pick().port == 1
