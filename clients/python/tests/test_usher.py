"""Usher: waits that find no seat end as all others do. The long test `many-locks` has the real crowd."""

import math
import os
import socket
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

import dui
import pytest
from cluster import eventually
from dui import usher
from dui.signals import Signal, now
from dui.waiting import Blocking, finish
from impostor import Impostor, as_node
from test_lock import run

NO_SEATS = """
import os, resource, sys, threading
from concurrent.futures import ThreadPoolExecutor
import dui

dui.usher.SEATS, dui.usher.LATE_S_MAX = 0, 60
client = dui.Client(sys.argv[1])

def locks_in_a_thread(name):
    with ThreadPoolExecutor() as threads:
        threads.submit(lambda: client.lock(name).release()).result()

def has_usher():
    return any(it.name == "dui-usher" for it in threading.enumerate())
"""
STORIES = {
    "fork": """
locks_in_a_thread("a")
assert has_usher()
if not (child := os.fork()):
    locks_in_a_thread("b")
    os._exit(0 if has_usher() else 1)
assert os.waitpid(child, 0)[1] == 0
locks_in_a_thread("a")
""",
    "no descriptors": """
usual = resource.getrlimit(resource.RLIMIT_NOFILE)
resource.setrlimit(resource.RLIMIT_NOFILE, (0, usual[1]))
with ThreadPoolExecutor() as threads:
    threads.submit(lambda: dui.waiting.finish(client._exchange.process.scope().sleep(0.01))).result()
assert not has_usher()
resource.setrlimit(resource.RLIMIT_NOFILE, usual)
locks_in_a_thread("a")
assert has_usher()
""",
    "gevent": """
import gevent.monkey
gevent.monkey.patch_all(aggressive=False)
gevent.spawn(lambda: client.lock("a").release()).get()
assert not has_usher()
""",
}


@pytest.fixture
def ours(monkeypatch):
    """The usher of this process, with no seats, and with more patience than the tests."""
    for name, value in {"SEATS": 0, "ANSWER_S_MAX": 60, "LATE_S_MAX": 60}.items():
        monkeypatch.setattr(usher, name, value)
    it = usher.usher_of(os.getpid())
    assert it._runs()
    return it


def test_a_signal_a_socket_and_the_time_each_end_their_waits_and_no_others(ours):
    count, signal, runtime = 3 * usher.AT_ONCE, Signal(), Blocking()
    pairs = [socket.socketpair() for _ in range(count)]

    def ready(sock, to_write, until):
        return finish(runtime.ready(sock, to_write, (), until))

    def sleeps():
        until = now() + 0.05
        return not ready(pairs[0][1], False, until) and now() >= until

    with ThreadPoolExecutor(3 * count) as threads:
        signalled = [threads.submit(finish, runtime.wait([signal], math.inf)) for _ in range(count)]
        readers = [threads.submit(ready, near, False, math.inf) for near, _ in pairs]
        try:
            eventually("all wait", lambda: len(ours._waiting) >= 2 * count)
            assert threads.submit(sleeps).result(30)
            assert threads.submit(ready, pairs[0][1], True, math.inf).result(30)
            assert not any(it.done() for it in signalled + readers)
            for _, far in pairs[::2]:
                far.send(b".")
            assert all(it.result(30) for it in readers[::2])
            assert not any(it.done() for it in signalled + readers[1::2])
        finally:
            signal.set()
            for near, _ in pairs:
                near.shutdown(socket.SHUT_RDWR)
        assert all(it.result(30) for it in readers)
    for near, far in pairs:
        assert near.fileno() not in ours._descriptors
        near.close()
        far.close()


@contextmanager
def blocked(ours):
    """The usher waits for a thread that does not run."""
    slow = called(ours)
    try:
        assert slow.asleep.acquire(timeout=30)
        yield
    finally:
        slow.unheard.release()


def called(ours):
    guest = usher.Guest()
    for _ in range(2):
        ours._call(guest, usher.Rank.USUAL)
    return guest


def test_a_holder_passes_a_crowd_of_which_only_a_few_wake_at_a_time(ours):
    with ThreadPoolExecutor() as threads, Impostor(respond=as_node) as node, dui.Client(node.address) as client:
        lock = client.lock("a")
        holder = threads.submit(lock.ending)
        eventually("the holder waits", lambda: any(it.rank for it in ours._waiting.copy()))
        with blocked(ours):
            with usher.ranked(usher.Rank.FIRST):
                crowd = [usher.Guest() for _ in range(2 * usher.AT_ONCE)]
            # The time of all is over, and that of the holder last.
            holders = ours._waiting.copy()
            ours._waiting.clear()
            ours._waiting.update(dict.fromkeys([*crowd, *holders], 0))
            ours._sweep()
            lock._kept.ask_to_stop()
        try:
            assert holder.result(30)
            assert not crowd[0].asleep.locked() and crowd[-1].asleep.locked()
        finally:
            for guest in crowd:
                guest.unheard.release()
        assert crowd[-1].asleep.acquire(timeout=30)


def test_renewals_and_the_main_thread_need_no_usher(ours):
    def renewals():
        return sum(path.endswith(":renew") for _, path, _, _ in list(node.requests))

    with ThreadPoolExecutor() as threads, Impostor(respond=as_node) as node, dui.Client(node.address) as client:
        with blocked(ours):
            lock = client.lock("a")
            behind = threads.submit(lock.lost, 0.01)
            eventually("renewals for more than the ttl", lambda: renewals() > 4)
            assert lock.is_certain and not behind.done()
        assert behind.result(30) is False


def test_a_release_has_the_first_rank_and_the_next_call_has_not(ours, monkeypatch):
    def wait(*arguments):
        ranks.add(usher.RANK.get())
        usual(*arguments)

    usual, ranks = ours.wait, set()
    with ThreadPoolExecutor(1) as threads, Impostor(respond=as_node) as node, dui.Client(node.address) as client:
        lock = client.lock("a")
        monkeypatch.setattr(ours, "wait", wait)
        for call, rank in (lock.release, usher.Rank.FIRST), (lambda: client.grant_lease(2), usher.Rank.USUAL):
            ranks.clear()
            threads.submit(call).result(30)
            assert ranks == {rank}


def test_a_wait_ends_although_the_usher_is_blocked(ours, monkeypatch):
    monkeypatch.setattr(usher, "LATE_S_MAX", 0.01)
    with ThreadPoolExecutor() as threads, blocked(ours):
        threads.submit(finish, Blocking().wait([], now())).result(30)


def test_a_socket_is_noticed_although_the_system_refuses_to_watch_it(ours):
    """It refuses a second watch of a socket."""
    near, far = socket.socketpair()

    def reads():
        while not finish(Blocking().ready(near, False, (), math.inf)):
            has_looked.set()

    has_looked = threading.Event()
    with near, far, ThreadPoolExecutor() as threads:
        ours._epoll.register(near, 0)
        reader = threads.submit(reads)
        try:
            assert has_looked.wait(30)
        finally:
            far.send(b".")
        reader.result(30)


@pytest.mark.parametrize("story", STORIES)
def test_threads_without_a_seat_get_their_locks(story):
    with Impostor(respond=as_node) as node:
        run(NO_SEATS + STORIES[story], node.address)
