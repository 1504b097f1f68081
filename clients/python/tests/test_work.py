"""Work: `lead` and `once` run a function, ask it to stop, and say what became of it."""

from __future__ import annotations

import asyncio
import json
import queue
import threading
from typing import Any

import dui
import pytest
from cluster import eventually
from either import Either
from impostor import Impostor, as_node, problem
from test_lock import code_of, warnings

pytestmark = pytest.mark.usefixtures("built")


def until_ending(lock: dui.Lock) -> None:
    eventually("the request to stop", lambda: lock.is_ending)


def runs(client: dui.Client, name: str) -> list[tuple[str, int | None]]:
    return [(it["state"], it["exit_code"]) for it in json.loads(client.get_consistent(f"{name}.runs").value)["runs"]]


def test_the_leader_keeps_its_place_until_its_work_has_returned(either: Either, dui_node: Any, dui_client: Any) -> None:
    client, events = either.connect(dui_node.address), queue.Queue()

    def work(lock: dui.Leadership) -> None:
        events.put(lock.token)
        until_ending(lock)
        events.put(dui_client.put_consistent("last", "words", lock=lock).key)

    stops = threading.Event(), threading.Event()
    first = either.spawn(client.lead, "a", work, value="first", stop=stops[0])
    token = events.get()
    second = either.spawn(client.lead, "a", work=work, stop=stops[1])
    eventually("the second waits", lambda: dui_client.elections()[0].waiting_count)
    assert dui_client.elections()[0].holders[0].value == b"first" and events.empty()
    stops[0].set()
    assert first.result() is None and events.get() == "last" and events.get() > token
    either.close(client)
    assert second.result() is None and dui_client.leases() == []


def test_a_candidate_that_is_stopped_gives_up_its_place(either: Either, dui_node: Any, dui_client: Any) -> None:
    leader, stop, ran = dui_client.campaign("a", "x"), threading.Event(), []
    led = either.spawn(either.connect(dui_node.address).lead, "a", ran.append, stop=stop)
    eventually("it waits", lambda: dui_client.elections()[0].waiting_count)
    stop.set()
    assert led.result() is None and dui_client.leases() == [leader.lease] and not ran


def test_lead_stands_again_after_a_failure_a_return_and_a_loss(
    either: Either, dui_node: Any, dui_client: Any, caplog: Any
) -> None:
    stop, tokens = threading.Event(), []

    def work(lock: dui.Leadership) -> None:
        tokens.append(lock.token)
        if len(tokens) == 1:
            raise ValueError("no disk")
        if len(tokens) == 3:
            dui_client.revoke_lease(lock.lease)
            until_ending(lock)
            raise ValueError("no failure")
        if len(tokens) == 4:
            stop.set()

    either.wait(either.connect(dui_node.address).lead("a", work, stop=stop))
    assert tokens == sorted(set(tokens)) and len(tokens) == 4
    assert ["no disk" in it for it in warnings(caplog) if "has failed" in it] == [True]


def test_deaf_work_is_reported_and_fenced(either: Either, dui_node: Any, dui_client: Any, caplog: Any) -> None:
    stop, codes = threading.Event(), []

    def work(lock: dui.Leadership) -> None:
        codes.append("begun")
        dui_client.revoke_lease(lock.lease)
        eventually("the report", lambda: any("'a' ignores the request to stop" in it for it in warnings(caplog)))
        codes.append(code_of(dui_client.put_consistent, "late", "", lock=lock))
        stop.set()

    either.wait(either.connect(dui_node.address).lead("a", work, ttl=2, stop=stop))
    assert codes == ["begun", "lock_lost"]


def test_lead_outlasts_an_outage_with_one_warning_and_raises_a_refusal(either: Either, caplog: Any) -> None:
    answers = [problem(503, "no_leader"), (502, "a proxy"), problem(507, "entries_full"), problem(403, "role_too_low")]
    with Impostor(respond=lambda *_: answers.pop(0)) as node:
        client = either.connect(node.address)
        assert code_of(lambda: either.wait(client.lead("a", print))) == "role_too_low"
    assert len(warnings(caplog)) == 1 and not answers


def test_an_interrupt_releases_and_a_coroutine_is_refused(dui_client: Any) -> None:
    def interrupted(_: dui.Lock) -> None:
        raise KeyboardInterrupt

    with pytest.raises(KeyboardInterrupt):
        dui_client.lead("a", interrupted)
    with pytest.raises(KeyboardInterrupt):
        dui_client.once("b", 60, interrupted)
    assert dui_client.locks() == dui_client.elections() == [] and runs(dui_client, "b") == [("exited", 1)]
    with pytest.raises(TypeError, match="AsyncClient"):
        dui_client.lead("a", asyncio.sleep)
    with pytest.raises(TypeError, match="not a function"):
        dui_client.once("a", 1, None)


@pytest.mark.parametrize("method", ["lead", "once"])
def test_a_cancellation_cancels_the_work_and_waits_for_it(dui_node: Any, dui_client: Any, method: str) -> None:
    async def story() -> None:
        begun, cleaning, go_on = asyncio.Event(), asyncio.Event(), asyncio.Event()

        async def work(lock: dui.Lock) -> None:
            try:
                begun.set()
                await asyncio.Event().wait()
            finally:
                cleaning.set()
                await go_on.wait()
                await client.put_consistent("ending", str(lock.is_ending), lock=lock)

        async with dui.AsyncClient(dui_node.address) as client:
            task = asyncio.create_task(client.lead("a", work) if method == "lead" else client.once("a", 60, work))
            await begun.wait()
            task.cancel()
            await cleaning.wait()
            task.cancel()
            go_on.set()
            with pytest.raises(asyncio.CancelledError):
                await task
            assert await client.locks() == await client.elections() == []

    asyncio.run(story())
    assert dui_client.get_consistent("ending").value == b"True"
    assert method == "lead" or runs(dui_client, "a") == [("exited", 1)]


def test_a_job_runs_once_in_its_cooldown(either: Either, dui_node: Any, dui_client: Any, caplog: Any) -> None:
    client, locks = either.connect(dui_node.address), []
    calls = [either.spawn(client.once, "a/b", cooldown=3600, work=locks.append) for _ in range(4)]
    assert sorted(it.result() for it in calls) == [False, False, False, True] and len(locks) == 1
    assert runs(dui_client, "a/b") == [("exited", 0)] and dui_client.locks() == [] and not warnings(caplog)
    assert [either.wait(client.once("c", 0, locks.append)) for _ in range(2)] == [True, True]


def test_a_failed_job_is_recorded_and_a_lost_one_is_not(either: Either, dui_node: Any, dui_client: Any) -> None:
    client = either.connect(dui_node.address)
    with pytest.raises(ZeroDivisionError):
        either.wait(client.once("a", 3600, lambda _: 1 / 0))
    assert runs(dui_client, "a") == [("exited", 1)] and dui_client.locks() == []

    def loses(lock: dui.Lock) -> None:
        dui_client.revoke_lease(lock.lease)
        until_ending(lock)

    assert code_of(lambda: either.wait(client.once("b", 3600, loses))) == "lock_lost"
    assert runs(dui_client, "b") == [("running", None)]

    with pytest.raises(TypeError, match="one argument"):
        either.wait(client.once("c", 3600, lambda: None))
    stop = threading.Event()
    with pytest.raises(dui.Closed, match="before its end"):
        either.wait(client.once("c", 3600, lambda lock: (stop.set(), until_ending(lock)), stop=stop))
    assert runs(dui_client, "c") == [("exited", 1)]


def test_once_asks_for_an_upgrade_of_an_older_node(either: Either) -> None:
    def older(method: str, path: str, body: bytes) -> Any:
        return problem(404, "unknown_path") if "/jobs/" in path or "/tie" in path else as_node(method, path, body)

    with Impostor(respond=older) as node, pytest.raises(dui.Problem, match="upgrade"):
        either.wait(either.connect(node.address).once("a", 1, print))


def test_a_cancellation_during_the_release_waits_for_it() -> None:
    asked, go_on = threading.Event(), threading.Event()

    def respond(method, path, body):
        if method == "DELETE":
            asked.set()
            go_on.wait(30)
        return as_node(method, path, body, ttl_s=60)

    async def story(address) -> None:
        async with dui.AsyncClient(address, tied_leases=False) as client:
            task = asyncio.create_task(client.lead("a", lambda _: None))
            await asyncio.to_thread(asked.wait)
            task.cancel()
            for _ in range(100):
                await asyncio.sleep(0)
            has_returned = task.done()
            go_on.set()
            with pytest.raises(asyncio.CancelledError):
                await task
            assert not has_returned

    with Impostor(respond=respond) as node:
        asyncio.run(story(node.address))
