"""Tests of locks and elections on real nodes."""

import asyncio
import json
import logging
import os
import signal
import subprocess
import sys
import threading
import traceback
from concurrent.futures import ThreadPoolExecutor

import pytest
from cluster import eventually
from impostor import Impostor, as_node, problem

import dui
from dui.paths import duration
from dui.signals import now
from dui.waiting import finish

WAITER = """
import sys
import dui

with dui.Client(sys.argv[1]) as client:
    try:
        print(client.lock("a", ttl=2).lease)
    except dui.Problem as problem:
        print(problem.code)
"""
FORKS = """
import os
import sys
import threading
import dui

client = dui.Client(sys.argv[1])
lock, lease, follow = client.lock("a"), client.keep_lease(10), client.follow_consistent("k")
next(follow)
if sys.argv[2] == "gevent":
    import gevent
    waiter = gevent.spawn(client.lock, "a")
    while not client.locks()[0].waiting_count:
        pass
step = threading.Barrier(2)

def hold_mutexes():
    with client._keeper.get()._mutex, client._exchange._pool.get().batches._mutex:
        step.wait()
        step.wait()

threading.Thread(target=hold_mutexes).start()
step.wait()
child = os.fork()
if child == 0:
    assert not lock.is_certain and lock.lost() and lease.ending()
    with lock, lease:
        lock.release()
        lease.release()
    with client, follow, client.lock("b") as own:
        client.put_consistent("k1", "")
        assert next(follow).item.key == "k1" and own.is_certain
    os._exit(0)
step.wait()
assert os.waitpid(child, 0)[1] == 0
assert [queue.name for queue in client.locks()] == ["a"] and lease.id in client.leases() and lock.is_certain
assert next(follow).item.key == "k1"
if sys.argv[2] == "gevent":
    lock.release()
    assert waiter.get().is_certain
"""
TIMES_OUT = """
import sys
import dui

client = dui.Client(sys.argv[1])
from gevent import Timeout, monkey
monkey.patch_all()
with client.lock("a"):
    with Timeout(0.5, False):
        client.lock("a")
    while client.locks()[0].waiting_count:
        pass
"""


def run(program, *arguments):
    environment = {**os.environ, "PYTHONPATH": os.pathsep.join(sys.path)}
    subprocess.run([sys.executable, "-c", program, *arguments], env=environment, check=True, timeout=30)


def warnings(caplog):
    return [it.getMessage() for it in caplog.records if it.name == "dui" and it.levelno == logging.WARNING]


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
    assert first.lost() and not first.is_certain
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
        lapsed = client.locks()[0].waiting[0].lease
        waiter.send_signal(signal.SIGSTOP)
        first.release()
        eventually("its lease is over", lambda: client.locks() == [])
        waiter.send_signal(signal.SIGCONT)
        assert int(waiter.communicate()[0], 16) != int(lapsed, 16), "it has queued again with a new lease"


def test_a_renewal_counts_although_the_next_one_was_sent_before_its_answer():
    answers = [threading.Event()]

    def slowly(_, path):
        answers[-1].set()
        if path.endswith(":renew"):
            answers.append(own := threading.Event())
            own.wait(10)
        return b'{"id":"1","ttl_ms":4000,"failed":[]}'

    with Impostor(body=slowly) as node, dui.Client(node.address) as client, client.keep_lease(4):
        # These take longer than the time to live, and a lost lease is not renewed.
        eventually("eight renewals", lambda: len(answers) > 8)


def test_a_child_that_leaves_the_block_does_not_release_the_lock(start_led):
    nodes, _ = start_led("ann")
    program = """
import os, sys, dui
with dui.Client(sys.argv[1]) as client, client.lock("a"):
    if os.fork() == 0:
        sys.exit()
    os.wait()
    assert client.locks()
"""
    run(program, nodes[0].client)


@pytest.mark.parametrize("kind", ["threads", "gevent"])
def test_a_forked_child_ends_nothing_of_its_parent_and_has_its_own(start, kind):
    node = start(f"py-fork-{os.getpid()}", "ann")
    with dui.Client(node.client) as client:
        eventually("a leader", lambda: client.leader().state == "led")
    patch = "from gevent import monkey; monkey.patch_all()" if kind == "gevent" else ""
    run(patch + FORKS, node.client, kind)


def test_a_timeout_of_gevent_gives_up_the_place_although_it_patches_late(start_led):
    nodes, _ = start_led("ann")
    run(TIMES_OUT, nodes[0].client)


def test_a_wait_that_a_signal_ends_gives_up_its_place(start_led):
    nodes, _ = start_led("ann")
    before = signal.signal(signal.SIGUSR1, lambda *_: sys.exit())

    def interrupt():
        eventually("it waits", lambda: client.locks()[0].waiting_count)
        signal.pthread_kill(threading.main_thread().ident, signal.SIGUSR1)

    with dui.Client(nodes[0].client) as client, client.lock("a") as first, ThreadPoolExecutor() as threads:
        threads.submit(interrupt)
        with pytest.raises(SystemExit):
            client.lock("a", ttl=3_600)
        signal.signal(signal.SIGUSR1, before)
        eventually("its lease has ended", lambda: client.leases() == [first.lease])


def test_a_second_cancellation_does_not_stop_the_revocation(start_led):
    nodes, _ = start_led("ann")

    async def story():
        async with dui.AsyncClient(nodes[0].client) as client, await client.lock("a") as first:
            waiter = asyncio.create_task(client.lock("a", ttl=3_600))
            while not (await client.locks())[0].waiting_count:
                pass
            while waiter.cancel():
                await asyncio.sleep(0)
            while await client.leases() != [first.lease]:
                pass

    asyncio.run(asyncio.wait_for(story(), 20))


def test_a_holder_learns_that_its_key_is_deleted_long_before_a_renewal(start_led, caplog):
    _, client = start_led("ann")
    lock = client.lock("jobs/a", ttl=3_600)
    assert not lock.ending(0) and not lock.lost(0.01) and not lock.is_ending
    client.delete_consistent(lock.key)
    assert lock.lost(20) and lock.is_ending and not lock.is_certain
    eventually(
        "a warning",
        lambda: warnings(caplog) == ["the lock 'jobs/a' is lost: its key was deleted, or its lease has ended"],
    )
    lock.release()
    lock.release()
    assert client.leases() == []


def test_a_holder_is_asked_to_stop_before_its_loss_and_both_are_logged(connect, caplog):
    def refusing(method, path, body):
        return problem(503, "no_leader") if path.endswith(":renew") else as_node(method, path, body, ttl_s=3)

    with Impostor(respond=refusing) as node:
        lock = connect(node.address).lock("a")
        assert lock.ending() and lock.is_certain
        assert lock.lost()
        eventually("two warnings", lambda: len(warnings(caplog)) == 2)
        ending, lost = warnings(caplog)
        assert "'a' is ending" in ending and "no_leader" in ending and "'a' is lost" in lost


def test_a_grant_that_takes_longer_than_its_ttl_is_renewed_once(connect):
    def slow(method, path, body):
        if path.startswith("/v1/leases?"):
            threading.Event().wait(1.1)
        return as_node(method, path, body, ttl_s=1)

    with Impostor(respond=slow) as node:
        lease = connect(node.address).keep_lease(1)
        assert lease.is_certain
        lease.release()


def test_an_older_node_is_asked_once_for_the_new_routes_and_then_for_each_lease(connect):
    def older(method, path, body):
        return problem(404, "unknown_path") if path.startswith("/v1/leases:") else as_node(method, path, body)

    with Impostor(respond=older) as node:
        lock = connect(node.address).lock("a")
        eventually("five renewals", lambda: lock.lost(0.01) or [it[0] for it in node.requests].count("PUT") >= 5)
        assert lock.is_certain
        assert len([it for it in node.requests if it[1].startswith("/v1/leases:")]) == 1
        lock.release()


def test_a_node_at_its_limit_still_grants_and_an_older_one_still_renews(connect):
    refusals = [problem(429, "too_many_requests")] * 2

    def limited(method, path, body):
        if path.startswith("/v1/leases:"):
            return problem(429, "too_many_requests")
        return refusals.pop() if refusals else as_node(method, path, body)

    with Impostor(respond=limited) as node:
        lock = connect(node.address).lock("a")
        eventually("five renewals", lambda: lock.lost(0.01) or [it[0] for it in node.requests].count("PUT") >= 5)
        assert lock.is_certain
        lock.release()


def test_a_release_is_repeated_and_finds_that_it_was_done(connect):
    answers = [problem(429, "too_many_requests"), problem(504, "outcome_unknown"), problem(404, "unknown_lease")]
    with Impostor(
        respond=lambda method, *rest: answers.pop(0) if method == "DELETE" else as_node(method, *rest)
    ) as node:
        connect(node.address).lock("a").release()
        assert not answers


def test_a_second_release_repeats_a_failed_one(connect):
    answers = [problem(403, "role_too_low"), (200, {})]
    with Impostor(
        respond=lambda method, *rest: answers.pop(0) if method == "DELETE" else as_node(method, *rest)
    ) as node:
        lock = connect(node.address).lock("a")
        with pytest.raises(dui.Problem):
            lock.release()
        lock.release()
        lock.release()
        assert not answers


def test_a_release_waits_for_the_thread_that_closes_the_client():
    arrived, answered = threading.Event(), threading.Event()

    def slow(method, *rest):
        if method == "DELETE":
            arrived.set()
            threading.Event().wait(0.3)
            answered.set()
        return as_node(method, *rest)

    with Impostor(respond=slow) as node, dui.Client(node.address) as client:
        with client.lock("a"):
            threading.Thread(target=client.close, daemon=True).start()
            assert arrived.wait(20)
        assert answered.is_set()


def test_a_slow_log_handler_delays_no_renewal(caplog):
    leases, over = iter("12"), threading.Event()

    def renews_only_the_second(method, path, body):
        status, answer = as_node(method, path, body)
        lease = next(leases) if path.startswith("/v1/leases?") else "2"
        return status, {**answer, "id": lease, "failed": [{"id": "1", "code": "role_too_low"}]} if status == 200 else {}

    def renewals():
        return [it[1] for it in node.requests].count("/v1/leases:renew")

    caplog.handler.addFilter(slow := lambda _: over.wait(60))
    with Impostor(respond=renews_only_the_second) as node, dui.Client(node.address) as client:
        try:
            first, second = client.keep_lease(2), client.keep_lease(2)
            # Not `is_ending`, which would give the signal itself, before the keeper does.
            eventually("it ends", lambda: first._kept.ending.is_set)
            before = renewals()
            eventually("more renewals", lambda: renewals() > before + 3)
            assert second.is_certain
        finally:
            over.set()
            caplog.handler.removeFilter(slow)


def test_a_key_that_blocks_a_wait_is_reported_once(connect, caplog):
    answers = [problem(409, "lock_held", ids=["a/last"], detail="delete 'a/last'")] * 3

    def blocked(method, path, body):
        return answers.pop() if answers and "/acquire" in path else as_node(method, path, body)

    with Impostor(respond=blocked) as node:
        connect(node.address).lock("a").release()
    assert warnings(caplog) == ["the lock 'a' is blocked: delete 'a/last'"]


@pytest.mark.parametrize(("rate", "seconds"), [(250, 3), (0.1, 10), (0.01, 20)])
def test_waits_ask_less_often_if_they_are_too_many(connect, monkeypatch, rate, seconds):
    monkeypatch.setattr("dui.waiter.ROUNDS_PER_S_MAX", rate)

    def held(method, path, body):
        return problem(409, "lock_held") if path.endswith(f"wait={duration(0)}") else as_node(method, path, body)

    with Impostor(respond=held) as node:
        client = connect(node.address, node.address.replace("127.0.0.1", "localhost"))
        # A wait that has ended does not count.
        for _ in range(2):
            client.lock("a").release()
    waits = [path.partition("wait=")[2] for _, path, _, _ in node.requests if "/acquire" in path]
    assert waits == [duration(0), duration(seconds)] * 2


def test_a_wait_ends_after_its_deadline_although_its_node_is_silent(connect):
    is_over = threading.Event()

    def silent(method, path, body):
        if not path.startswith("/v1/leases?") and "/enter?" not in path:
            is_over.wait()
        return as_node(method, path, body)

    with Impostor(respond=silent) as node:
        with pytest.raises(dui.Timeout):
            connect(node.address, timeout=3_600).lock("a", wait=0.1)
        is_over.set()


def test_closing_a_client_releases_its_locks_and_ends_its_waits(start_led):
    nodes, other = start_led("ann")
    with ThreadPoolExecutor() as threads:
        client = dui.Client(nodes[0].client)
        lock, lease = client.lock("a", ttl=3_600), client.keep_lease(3_600)
        taken = other.lock("b")
        waiter, lost = threads.submit(client.lock, "b", ttl=3_600), threads.submit(lock.lost)
        eventually("it waits", lambda: other.locks()[1].waiting_count)
        client.close()
        assert lost.result() and not lease.is_certain
        with pytest.raises(dui.Closed, match="the client is closed"):
            waiter.result()
    eventually("its leases have ended", lambda: other.leases() == [taken.lease])
    with pytest.raises(RuntimeError):
        client.this()


def test_many_locks_share_their_renewals_and_their_warnings(caplog):
    count, granted, is_lost = 600, iter(range(10**6)), threading.Event()

    def node_of_many(method, path, body):
        if path.endswith(":renew") and is_lost.is_set():
            return 200, {"failed": [{"id": it["id"], "code": "lock_lost"} for it in json.loads(body)["leases"]]}
        status, answer = as_node(method, path, body, ttl_s=8)
        return status, {**answer, "id": f"{next(granted):016x}"}

    async def story():
        async with dui.AsyncClient(node.address) as client:
            locks = await asyncio.gather(*(client.lock(f"a{number}") for number in range(count)))
            assert all(lock.is_certain for lock in locks)
            is_lost.set()
            await asyncio.gather(*(lock.lost() for lock in locks))

    with Impostor(respond=node_of_many) as node:
        asyncio.run(story())
    renewals = [body for _, path, body, _ in node.requests if path.endswith(":renew")]
    assert len(renewals) < count / 10 and max(map(len, renewals)) <= 16 * 1024
    assert 0 < len(warnings(caplog)) <= 20


def test_a_lease_that_is_added_during_a_look_at_all_leases_causes_no_further_one():
    def renewals():
        return sum(path.endswith(":renew") for _, path, _, _ in list(node.requests))

    def tend():
        passes.append(None)
        keeper._wake_by(now() + 60)
        return usual()

    with Impostor(respond=as_node) as node, dui.Client(node.address) as client:
        keeper, passes = client._keeper.get(), []
        usual, keeper._tend = keeper._tend, tend
        with client.keep_lease(2):
            eventually("two renewals", lambda: renewals() >= 2)
        assert len(passes) < 10 * renewals()


def test_a_loop_whose_start_was_interrupted_leaves_the_next_one_alone(monkeypatch):
    late = []

    def interrupted(coroutine, _done):
        del keeper.process.start
        late.append(coroutine)
        raise KeyboardInterrupt

    def renewals():
        return sum(path.endswith(":renew") for _, path, _, _ in list(node.requests))

    monkeypatch.setattr(dui.keeper, "SLEEP_S_MAX", 3_600)
    with Impostor(respond=lambda *request: as_node(*request, ttl_s=3_600)) as node, dui.Client(node.address) as client:
        keeper, passes = client._keeper.get(), []
        usual, keeper._tend = keeper._tend, lambda: passes.append(due := usual()) or due
        keeper.process.start = interrupted
        with pytest.raises(KeyboardInterrupt):
            client.keep_lease(3_600)
        with client.keep_lease(3_600) as lease:
            eventually("the new loop sleeps", lambda: passes and is_asleep("keeper.py"))
            finish(late[0])
            lease._kept.due = now()
            keeper._wake_by(lease._kept.due)
            eventually("a renewal", renewals)


def is_asleep(file):
    """Whether a thread waits in a call from this file."""
    stacks = map(traceback.extract_stack, sys._current_frames().values())
    return any(stack[-1].name == "wait" and any(it.filename.endswith(file) for it in stack) for stack in stacks)
