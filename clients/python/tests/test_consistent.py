"""Tests of consistent entries on real nodes."""

import pytest
from cluster import eventually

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
