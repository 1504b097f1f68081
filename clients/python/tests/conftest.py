"""Fixtures: a test with `connect` runs twice, with `Client` and with `AsyncClient`."""

import asyncio
import inspect
import os
import signal
import time

import pytest
from cluster import Node, binary, eventually
from either import Either

import dui
from dui.keeping import Keeping
from dui.waiting import Stream

TEST_S_MAX = 120


class Driven:
    """Makes an AsyncClient behave as a Client. It does the same for its streams, locks and held instances."""

    def __init__(self, inner, loop):
        self._inner = inner
        self._loop = loop

    def __getattr__(self, name):
        found = getattr(self._inner, "aclose" if name == "close" else name)
        return self._driven(found) if callable(found) else found

    def _driven(self, method):
        def call(*args, **options):
            answer = method(*args, **options)
            if inspect.iscoroutine(answer):
                answer = self._loop.run_until_complete(answer)
            return (
                Driven(answer, self._loop)
                if isinstance(answer, (Stream, dui.Lock, dui.HeldInstance, Keeping))
                else answer
            )

        return call

    def __iter__(self):
        return self

    def __next__(self):
        try:
            return self._loop.run_until_complete(self._inner.__anext__())
        except StopAsyncIteration:
            raise StopIteration from None


@pytest.fixture(autouse=True)
def limit():
    """Ends a test that hangs."""

    def late(*_):
        raise AssertionError(f"not done after {TEST_S_MAX} s")

    signal.signal(signal.SIGALRM, late)
    signal.alarm(TEST_S_MAX)
    yield
    signal.alarm(0)


@pytest.fixture(params=["Client", "AsyncClient"])
def connect(request):
    """Makes clients, and closes them after the test."""
    loop = asyncio.new_event_loop()
    clients = []

    def make(*addresses, **options):
        if request.param == "Client":
            client = dui.Client(*addresses, **options)
        else:
            client = Driven(dui.AsyncClient(*addresses, **options), loop)
        clients.append(client)
        return client

    yield make
    for client in clients:
        client.close()
    loop.close()


@pytest.fixture(params=["Client", "AsyncClient"])
def either(request, dui_node):
    """Runs a test with each client, and closes the clients before `dui_node` ends."""
    made = Either(request.param)
    yield made
    made.end()


@pytest.fixture
def built(monkeypatch):
    """Makes the fixtures of the package's plugin start the program that is tested."""
    monkeypatch.setenv("DUI_BIN", binary())


@pytest.fixture
def from_env(monkeypatch):
    """Makes a client from only these variables."""

    def make(kind=dui.Client, **variables):
        with monkeypatch.context() as patch:
            patch.setattr(os, "environ", {name: str(value) for name, value in variables.items()})
            return kind.from_env()

    return make


@pytest.fixture
def start():
    """Starts nodes, and ends them after the test."""
    nodes = []

    def make(cluster, name, *flags, **options):
        nodes.append(Node(cluster, name, *flags, **options))
        return nodes[-1]

    yield make
    for node in nodes:
        node.kill()


@pytest.fixture
def start_cluster(start, connect):
    """Starts nodes, waits until all of them see one another, and makes a client of them."""

    def make(*names):
        cluster = f"py-{os.getpid()}-{time.monotonic_ns()}"
        nodes = [start(cluster, name) for name in names]
        for node in nodes:
            one = connect(node.client)
            eventually("all see all", lambda one=one: len(one.members("alive")) == len(names))
        return nodes, connect(*(node.client for node in nodes))

    return make


@pytest.fixture
def start_led(start_cluster):
    """Starts a cluster, and waits until it has a leader and all of its voters."""

    def make(*names):
        nodes, client = start_cluster(*names)

        def all_vote():
            parts = [manager.part for manager in client.managers().managers]
            # The number of voters is odd.
            voters = len(names) - (len(names) + 1) % 2
            return sum(part in ("leader", "voter") for part in parts) == voters

        eventually("the managers vote", all_vote)
        return nodes, client

    return make
