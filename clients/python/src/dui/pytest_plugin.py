"""Pytest plugin: a real node of its own for each test. pytest finds this module by itself.

    def test_the_limit_is_read(dui_client):
        dui_client.put_consistent("shop/limit", "80")
        assert dui_client.mirror("shop/")["shop/limit"] == b"80"

The program comes from `DUI_BIN`, or from the package `dui-bin`, or else from `PATH`.
"""

from __future__ import annotations

import ctypes
import json
import os
import shutil
import signal
import subprocess
import sys
import sysconfig
import time
import uuid
from collections.abc import Callable, Iterator
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

import pytest

from .client import Client
from .errors import Error

__all__ = ["Node", "dui_client", "dui_node"]

FLAGS = "--bind 127.0.0.1 --discovery none --client-port 0 --peer-port 0 --health-port 0 --log-format json"
READY_S_MAX, POLL_S = 30.0, 0.005
PR_SET_PDEATHSIG = 1


@dataclass(frozen=True)
class Node:
    """A running node. Give `address` to a client, or add `env` to the variables of a program.

    `env` has `DUI_ADDR`. It also empties the user's other `DUI_` variables, which are for another cluster.
    """

    address: str
    env: dict[str, str]


@pytest.fixture
def dui_node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Node]:
    """A private, empty cluster of one manager on loopback, which is ready for every request."""
    home = tmp_path_factory.mktemp("dui")
    log = home / "node.log"
    with log.open("wb") as output:
        process = subprocess.Popen(
            [binary(), "run", "--cluster", f"test-{uuid.uuid4().hex[:16]}", *FLAGS.split()],
            cwd=home,
            env={"HOME": str(home), "PATH": os.environ.get("PATH", os.defpath)},
            stdin=subprocess.DEVNULL,
            stdout=output,
            stderr=output,
            preexec_fn=dying_with_parent(),
        )
    try:
        address = wait_until_ready(process, log)
        others = {name: "" for name in os.environ if name.startswith("DUI_") and name != "DUI_BIN"}
        yield Node(address, {**others, "DUI_ADDR": address})
    finally:
        process.kill()
        process.wait()


@pytest.fixture
def dui_client(dui_node: Node) -> Iterator[Client]:
    """A `Client` of `dui_node`, which is closed after the test."""
    with Client(dui_node.address) as client:
        yield client


def binary() -> str:
    if given := os.environ.get("DUI_BIN"):
        found, why = shutil.which(given), f"DUI_BIN is {given}, which is no program"
    else:
        found = shutil.which("dui", path=sysconfig.get_path("scripts")) or shutil.which("dui")
        why = "the program dui is missing: install the package dui-bin, put dui on PATH, or set DUI_BIN"
    if not found:
        pytest.fail(why, pytrace=False)
    return os.path.abspath(found)


def dying_with_parent() -> Callable[[], object] | None:
    """Makes Linux kill the node if the tests are killed."""
    if sys.platform != "linux":
        return None
    prctl = ctypes.CDLL(None).prctl
    return lambda: prctl(PR_SET_PDEATHSIG, signal.SIGKILL)


def wait_until_ready(process: subprocess.Popen[bytes], log: Path) -> str:
    """Returns the address of the node once it leads, and answers lookups."""
    deadline = time.monotonic() + READY_S_MAX
    while process.poll() is None and time.monotonic() < deadline:
        if address := address_in(log):
            with suppress(Error), Client(address) as client:
                client.leases()
                client.services()
                return address
        time.sleep(POLL_S)
    why = f"is not ready after {READY_S_MAX:g} s" if process.poll() is None else f"has ended with {process.returncode}"
    pytest.fail(f"the dui node {why}:\n{log.read_text(errors='replace')[-2_000:]}", pytrace=False)


def address_in(log: Path) -> str | None:
    for line in log.read_bytes().splitlines():
        # The last line may be incomplete.
        with suppress(ValueError):
            if line.startswith(b"{") and (record := json.loads(line)).get("event") == "ready":
                return str(record["client"])
    return None
