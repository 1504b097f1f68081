"""Tests of services on real nodes."""

import asyncio
import os
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor

import dui
import pytest
from cluster import eventually
from impostor import Impostor
from test_lock import code_of

WEB = dui.Registration("web", 80)
FORKS = """
import os
import sys
import dui

with dui.Client(sys.argv[1]) as client, client.hold(dui.Registration("web", 80)):
    if os.fork() == 0:
        sys.exit()
    os.wait()
    print("held", flush=True)
    input()
"""


def is_ready(client):
    try:
        return client.services()
    except dui.Problem as problem:
        assert problem.code == "not_ready"
        return False


def await_statuses(client, statuses, **query):
    """Waits by index until the selected instances have these statuses."""
    eventually("the node lists instances", lambda: is_ready(client))
    index = None
    while True:
        found = client.services(**query, after=index)
        if [instance.status for instance in found.instances] == statuses:
            return found
        index = found.index


def test_an_instance_is_registered_at_one_node_and_listed_by_all(start_cluster, connect):
    nodes, both = start_cluster("ann", "bo")
    ann, bo = (connect(node.client) for node in nodes)
    fields = {"id": "web/a b?", "address": "127.0.0.2", "tags": ["v2"], "meta": {"rack": "a1"}, "weight": 7}
    web = ann.register(dui.Registration("web", 80, warning_weight=0, **fields))
    state = {"status": "passing", "why": None, "maintenance": None, "checks": []}
    assert web == dui.Instance(name="web", port=80, node="ann", node_id=ann.this().id, **fields, **state)
    assert bo.register(dui.Registration("db", 5432)).id == "db-5432"
    await_statuses(both, ["passing"] * 2)
    assert await_statuses(bo, ["passing"], name="web").instances == [web]
    assert await_statuses(bo, ["passing"], tag="v2").instances == [web]

    assert ann.begin_maintenance(web.id, "new disk").maintenance == "new disk"
    await_statuses(bo, [], name="web", healthy=True)
    assert ann.end_maintenance(web.id) == web
    await_statuses(bo, ["passing"], name="web", healthy=True)

    assert code_of(bo.deregister, web.id) == "unknown_instance"
    assert ann.deregister(web.id).id == web.id
    await_statuses(bo, [], name="web")
    assert code_of(ann.register, dui.Registration("no label")) == "bad_service"


def test_a_wait_for_instances_outlasts_the_timeout_of_the_client(start_cluster, connect):
    [node], client = start_cluster("ann")
    before, began = await_statuses(client, []), time.monotonic()
    assert connect(node.client, timeout=1).services(after=before.index, wait=1.2) == before
    assert time.monotonic() - began >= 1.2


def test_checks_and_heartbeats_set_the_status(start_cluster):
    _, client = start_cluster("ann")
    with Impostor() as server:
        host, port = server.address.split(":")
        checks = [
            dui.ServiceCheck(ttl=3600, id="beat", status="passing", deregister_after=3600),
            dui.ServiceCheck(http="/health", method="GET", headers={"x-probe": "dui"}, interval=1, timeout=1),
            dui.ServiceCheck(tcp=""),
        ]
        web = client.register(dui.Registration("web", int(port), address=host, checks=checks))
        assert [check.kind for check in web.checks] == ["ttl", "http", "tcp"]
        await_statuses(client, ["passing"])
        _, path, _, headers = server.requests[0]
        assert (path, headers["x-probe"]) == ("/health", "dui")
        warned = client.heartbeat(web.id, "warning", "slow disk")
        assert warned.checks[0] == dui.InstanceCheck("beat", "ttl", "warning", "slow disk")
        assert client.heartbeat(web.id).status == "passing"


def test_an_instance_is_held_until_it_is_closed_or_its_node_ends(start_cluster, connect):
    [node], client = start_cluster("ann")
    held = client.hold(WEB)
    assert await_statuses(client, ["passing"]).instances == [held.instance] and held.is_held
    assert code_of(client.deregister, "web-80") == "instance_taken"
    assert code_of(client.hold, dui.Registration("")) == "bad_service"
    held.close()
    held.close()
    assert held.ended() is None and not held.is_held
    await_statuses(client, [])

    other = connect(node.client)
    held = other.hold(WEB)
    other.close()
    assert not held.is_held
    await_statuses(client, [])

    held = client.hold(WEB)
    node.kill()
    assert isinstance(held.ended(), dui.Broken) and not held.is_held


def test_an_instance_lives_as_long_as_its_block_while_another_waits_for_its_end(start):
    node = start(f"py-{os.getpid()}-{time.monotonic_ns()}", "ann")

    async def serve():
        async with dui.AsyncClient(node.client) as client:
            async with await client.hold(WEB) as held:
                with pytest.raises(asyncio.TimeoutError):
                    await asyncio.wait_for(held.ended(), 0.01)
                assert held.is_held
                ended = asyncio.create_task(held.ended())
            assert await ended is None

    with dui.Client(node.client) as client, ThreadPoolExecutor() as threads:
        with client.hold(WEB) as held:
            ended = threads.submit(held.ended)
            await_statuses(client, ["passing"])
        assert ended.result() is None
        await_statuses(client, [])
        asyncio.run(serve())
        await_statuses(client, [])


def test_an_instance_ends_with_its_process_and_not_with_a_fork(start):
    node = start(f"py-{os.getpid()}-{time.monotonic_ns()}", "ann")
    command = [sys.executable, "-c", FORKS, node.client]
    environment = {**os.environ, "PYTHONPATH": os.pathsep.join(sys.path)}
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    with dui.Client(node.client) as client, subprocess.Popen(command, env=environment, **pipes) as holder:
        assert holder.stdout.readline() == b"held\n"
        await_statuses(client, ["passing"])
        holder.kill()
        await_statuses(client, [])


def test_a_hold_fails_without_an_instance_in_its_answer(connect):
    for body, error in [(b"<html>\n", dui.NotUnderstood), (b"{}\n", dui.NotUnderstood), (b"", dui.Broken)]:
        with Impostor(body=body) as node, pytest.raises(error):
            connect(node.address).hold(WEB)


def test_a_client_of_several_nodes_changes_no_instance(connect):
    with Impostor() as ann, Impostor() as bo:
        client = connect(ann.address, bo.address)
        by_id = [client.deregister, client.begin_maintenance, client.end_maintenance, client.heartbeat]
        for change, argument in [(client.register, WEB), (client.hold, WEB), *((each, "web-80") for each in by_id)]:
            with pytest.raises(dui.BadAddress, match="one node"):
                change(argument)
        assert ann.requests == bo.requests == []
