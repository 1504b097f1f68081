"""Tests of consistent entries on real nodes."""

import asyncio
import http.client
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing

import pytest
from cluster import eventually
from impostor import Impostor

import dui


def code_of(ask, *args, **options):
    """The code of the error with which the node refuses the request."""
    with pytest.raises(dui.Problem) as refused:
        ask(*args, **options)
    return refused.value.code


def test_a_write_depends_on_what_its_client_has_seen(start_led):
    _, client = start_led("ann")
    first = client.put_consistent("job/a b", b"\xff", if_absent=True)
    assert code_of(client.put_consistent, "job/a b", "bo", if_absent=True) == "condition_failed"
    entry = client.get_consistent("job/a b")
    assert (entry.value, entry.revision, entry.version) == (b"\xff", first.revision, 1)
    second = client.put_consistent("job/a b", "cy", if_revision=entry.revision, previous=True)
    assert second.previous == entry
    assert client.get_consistent("job/a b", revision=first.revision, stale=True) == entry
    page = client.list_consistent("job/", limit=1)
    assert [each.value for each in page.entries] == [b"cy"] and page.cursor is None
    assert page.revision == second.revision
    assert client.delete_consistent("job/a b").revision > second.revision
    assert client.delete_consistent("job/a b") is None
    assert client.get_consistent("job/a b") is None
    client.compact(second.revision)
    assert code_of(client.get_consistent, "job/a b", revision=first.revision) == "compacted"


def test_a_transaction_and_a_lease_do_what_they_say(start_led):
    _, client = start_led("ann")
    lease = client.grant_lease(2)
    assert lease.ttl_ms == 2_000 and client.leases() == [lease.id]

    def take():
        return client.txn(
            [dui.TxnOperation.put("lock", "ann", lease=lease.id), dui.TxnOperation.put("locks/1", "")],
            compare=[dui.Compare.version("lock", 0)],
            failure=[dui.TxnOperation.get("lock"), dui.TxnOperation.delete("locks/", prefix=True)],
        )

    assert take().succeeded
    late = take()
    assert not late.succeeded
    assert late.results[0].entries[0].value == b"ann" and late.results[1].deleted == 1
    assert client.keep_alive(lease.id) == lease
    eventually("the entry ends with its lease", lambda: client.get_consistent("lock") is None)
    assert code_of(client.revoke_lease, lease.id) == "unknown_lease"


def test_a_watch_has_no_gap_and_no_repetition_when_its_node_dies(start_led):
    nodes, client = start_led("ann", "bo", "cy")
    follow = client.follow(consistent="n/")
    assert next(follow).event.revision > 0
    for number in range(60):
        if number == 30:
            next(node for node in nodes if f"http://{node.client}" == client.address).kill()
        client.put_consistent("n/1", str(number))
        event = next(follow).event
        assert isinstance(event, dui.ConsistentChanged)
        assert (event.change, event.entry.value) == ("put", str(number).encode())
    assert client.get_consistent("n/1").version == 60, "a write was done twice, or not at all"


def test_a_watch_leaves_a_node_that_has_lost_its_majority(start_led, connect):
    (stale, *majority), _ = start_led("ann", "bo", "cy")
    (other,), _ = start_led("di")
    # A client begins with a random node.
    while (client := connect(stale.client, other.client)).address != f"http://{stale.client}":
        pass
    follow = client.follow(consistent="n/")
    assert isinstance(next(follow).event, dui.Progress)
    for node in majority:
        node.pause()
    assert isinstance(next(follow).event, dui.Compacted), "the other node has another history"


def relay(node, method, path, body, headers):
    with closing(http.client.HTTPConnection(node.client)) as connection:
        connection.request(method, path, body, {it: headers[it] for it in headers if it.lower() != "host"})
        answer = connection.getresponse()
        return answer.status, answer.read()


@pytest.mark.parametrize("mishap", [None, "older", "cut"])
@pytest.mark.parametrize("kind", ["Client", "AsyncClient"])
def test_calls_travel_together_and_each_is_done_once(start_led, kind, mishap):
    (node,), direct = start_led("ann")
    batched = threading.Event()

    def forward(method, path, body, headers):
        if not path.endswith(":batch"):
            # So the others must be batched, however the calls are scheduled.
            batched.wait(60)
            return relay(node, method, path, body, headers)
        is_first = not batched.is_set()
        batched.set()
        status, answer = relay(node, method, path + "-of-the-future" * (mishap == "older"), body, headers)
        return status, answer[:-5] if mishap == "cut" and is_first else answer

    def put(client, number):
        lease = "00000000000000aa" if number % 7 == 6 else None
        return client.put_consistent(f"key/{number}", b"\xff\n%d" % number, if_absent=True, lease=lease)

    async def as_tasks(addresses):
        async with dui.AsyncClient(*addresses, timeout=60) as client:
            return await asyncio.gather(*(put(client, it) for it in range(40)), return_exceptions=True)

    with Impostor(forward=forward) as front:
        # With two addresses, the client repeats a call.
        addresses = [front.address] * 2
        if kind == "Client":
            with dui.Client(*addresses, timeout=60) as client, ThreadPoolExecutor(40) as threads:
                ends = [it.exception() or it.result() for it in [threads.submit(put, client, it) for it in range(40)]]
        else:
            ends = asyncio.run(as_tasks(addresses))
    assert batched.is_set()
    for number, end in enumerate(ends):
        entry = direct.get_consistent(f"key/{number}")
        if number % 7 == 6:
            assert (end.code, entry) == ("unknown_lease", None)
        else:
            assert (entry.revision, entry.version, entry.value) == (end.revision, 1, b"\xff\n%d" % number)


def test_a_lock_whose_first_answer_is_not_heard_is_given_up(start_led):
    (node,), direct = start_led("ann")
    taken, is_over = threading.Event(), threading.Event()

    def forward(method, path, body, headers):
        answer = relay(node, method, path, body, headers)
        if "/enter?" in path:
            taken.set()
            is_over.wait(60)
        return answer

    async def cancelled(address):
        async with dui.AsyncClient(address, timeout=60) as client:
            locking = asyncio.ensure_future(client.lock("a", ttl=3_600))
            await asyncio.to_thread(taken.wait, 60)
            locking.cancel()
            await asyncio.gather(locking, return_exceptions=True)

    with Impostor(forward=forward) as front:
        asyncio.run(cancelled(front.address))
        is_over.set()
    assert (taken.is_set(), direct.locks(), direct.leases()) == (True, [], [])
