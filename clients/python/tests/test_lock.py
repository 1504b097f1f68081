"""Tests of locks and elections on real nodes."""

import os
import signal
import subprocess
import sys
import threading

import pytest
from cluster import eventually
from impostor import Impostor

import dui

WAITER = """
import sys
import dui

with dui.Client(sys.argv[1]) as client:
    try:
        print(client.lock("a", ttl=2).name)
    except dui.Problem as problem:
        print(problem.code)
"""


def code_of(ask, *args, **options):
    """The code of the error with which the node refuses the request."""
    with pytest.raises(dui.Problem) as refused:
        ask(*args, **options)
    return refused.value.code


def test_clients_get_a_lock_one_after_the_other_and_late_writes_are_refused(start_led):
    _, client = start_led("ann", "bo")
    first = client.lock("a/b", who="ann")
    assert client.try_lock("a/b") is None
    assert code_of(client.lock, "a/b", wait=0.1) == "lock_held"
    [queue] = client.locks()
    assert [each.value for each in queue.holders] == [b"ann"] and queue.waiting_count == 0
    client.put_consistent("result", "1", lock=first)
    # The effect is the same as if the client had been paused for longer than its lease
    # exists.
    client.revoke_lease(first.lease)
    second = client.lock("a/b")
    assert second.token > first.token and second.is_certain
    assert code_of(client.put_consistent, "result", "2", lock=first) == "lock_lost"
    assert code_of(client.delete_consistent, "result", lock=first) == "lock_lost"
    client.put_consistent("result", "2", lock=second)
    eventually("the first client knows that it may have lost the lock", lambda: not first.is_certain)
    assert code_of(first.release) == "unknown_lease"
    second.release()
    assert client.locks() == []


def test_all_learn_what_each_leader_announces(start_led):
    _, client = start_led("ann")
    observed = client.observe("db")
    assert next(observed) is None
    leads = client.campaign("db", "ann:1")
    assert next(observed).value == b"ann:1"
    leads.proclaim("ann:2")
    assert next(observed).value == b"ann:2"
    assert [each.name for each in client.elections()] == ["db"]
    leads.resign()
    assert next(observed) is None
    assert code_of(leads.proclaim, "ann:3") == "lock_lost"


def test_a_lock_lives_as_long_as_its_block(start_led):
    nodes, _ = start_led("ann")
    with dui.Client(nodes[0].client) as client:
        with client.lock("a", slots=2), client.lock("a", slots=2):
            assert client.try_lock("a", slots=2) is None
            assert len(client.locks()[0].holders) == 2
        assert client.locks() == []


def test_a_lock_that_was_lost_while_its_client_was_stopped_is_not_returned(start_led):
    nodes, client = start_led("ann")
    first = client.lock("a")
    command = [sys.executable, "-c", WAITER, nodes[0].client]
    environment = {**os.environ, "PYTHONPATH": os.pathsep.join(sys.path)}
    with subprocess.Popen(command, env=environment, stdout=subprocess.PIPE, text=True) as waiter:
        eventually("it waits", lambda: client.locks()[0].waiting_count == 1)
        waiter.send_signal(signal.SIGSTOP)
        first.release()
        eventually("its lease is over", lambda: client.locks() == [])
        waiter.send_signal(signal.SIGCONT)
        assert waiter.communicate()[0] == "unknown_lease\n"


def test_a_renewal_counts_although_the_next_one_was_sent_before_its_answer():
    answers = [threading.Event()]

    def slowly(method, _):
        answers[-1].set()
        if method == "PUT":
            answers.append(own := threading.Event())
            own.wait(10)
        return b'{"id":"1","ttl_ms":4000}'

    with Impostor(body=slowly) as node, dui.Client(node.address) as client, client.keep_lease(4):
        # These take longer than the time to live, and a lost lease is not renewed.
        eventually("eight renewals", lambda: len(answers) > 8)
