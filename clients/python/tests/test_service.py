"""Service: the example, tested as its author would, with the fixtures of the plugin."""

from __future__ import annotations

import os
import pathlib
from contextlib import ExitStack
from typing import Any

import dui
import pytest
from cluster import eventually
from dui.pytest_plugin import Node, binary
from either import running
from impostor import Impostor

pytestmark = pytest.mark.usefixtures("built")

SERVICE = pathlib.Path(__file__).parents[1] / "examples" / "service.py"
# Starts a node, says its address, and hangs.
HANGS = """
import sys

def test_it(dui_client):
    print(dui_client.address, flush=True)
    sys.stdin.read()
"""


def test_two_replicas_index_in_turn_report_once_and_end_in_order(dui_node: Node, dui_client: dui.Client) -> None:
    dui_client.put_consistent("shop/title", "Hats")
    written = dui_client.mirror()
    with Impostor(body=b"7 hats") as stock, ExitStack() as stack:
        dui_client.register(dui.Registration("stock", int(stock.address.partition(":")[2])))
        started = [stack.enter_context(running(SERVICE, **dui_node.env)) for _ in range(2)]
        eventually("the work", lambda: (written.get("index"), written.get("report")) == (b"7 hats", b"Hats"))
        eventually("a candidate waits", lambda: dui_client.elections()[0].waiting_count)
        leader = dui_client.elections()[0].holders[0].value
        first, second = sorted(started, key=lambda it: not leader.endswith(b":%d" % it.pid))
        first.terminate()
        assert first.wait() == 0
        assert dui_client.elections()[0].holders[0].value.endswith(b":%d" % second.pid)
        second.terminate()
        assert second.wait() == 0
    assert dui_client.locks() == dui_client.elections() == [] and dui_client.get_consistent("report").version == 1


def test_a_node_ignores_the_users_variables_and_dies_with_the_tests(tmp_path: pathlib.Path) -> None:
    (tmp_path / "test_hangs.py").write_text(HANGS)
    with running("-m", "pytest", "-qs", tmp_path, DUI_ROLE="worker", DUI_CONFIG="/missing.toml") as tests:
        client = dui.Client(tests.stdout.readline().strip())
        assert client.put_consistent("k", "v").revision and len(client.members()) == 1

    def is_gone() -> bool:
        try:
            return not client.members()
        except dui.NoAnswer:
            return True

    with client:
        eventually("the node has ended", is_gone)


def test_a_missing_program_is_named(monkeypatch: Any) -> None:
    monkeypatch.setenv("DUI_BIN", os.devnull)
    with pytest.raises(pytest.fail.Exception, match="DUI_BIN is /dev/null"):
        binary()


def test_the_client_does_not_import_pytest() -> None:
    with running("-c", "import dui, sys; sys.exit('pytest' in sys.modules)") as program:
        assert program.wait() == 0
