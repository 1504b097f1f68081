"""Consul's keys: puts and consistent gets beside Consul, and the cost of a put beside many blocking queries.

Both clusters have three servers with their data on the disk of the repository. wrk asks the leader, and the CPU time is
that of all three servers. Each put has a new value, because one of the same value would change nothing.
"""

import base64
import contextlib
import functools
import json
import os
import pathlib
import re
import resource
import select
import socket
import tempfile
import time
from collections.abc import Callable

from bench import catalogs, loads
from bench.catalogs import NODES, Catalog
from tests.harness import crowd, lab, net, nodes, peers, verdict

CLIENTS, VALUE_BYTES, TXN_KEYS = 64, 256, 50
KEYS = TXN_KEYS * verdict.scaled(200)
ROUNDS, LOAD_S = verdict.scaled(5), verdict.scaled(2)
FEW, MANY = 100, 10_000
AIMS = {"rate": 2.0, "CPU": 0.5}
# The same cost, but for the noise of a measurement.
BESIDE_AIMS = {"CPU": 1.2, "p50": 1.2}
# An idle cluster uses less than this part of a core.
QUIET_CORES, QUIET_S = 0.1, 0.25

SCRIPT = f"""
local turn, is_put, head = 0
function init(args)
  is_put = args[1] == "put"
  head = " HTTP/1.1\\r\\nHost: " .. wrk.headers["Host"] .. "\\r\\n"
  if is_put then head = head .. "Content-Length: {VALUE_BYTES}\\r\\n\\r\\n" .. args[2] end
end
function request()
  turn = turn + 1
  local key = turn * 7919 % {KEYS}
  if is_put then return string.format("PUT /v1/kv/bench/%d%s%010d", key, head, turn) end
  return string.format("GET /v1/kv/bench/%d?consistent%s\\r\\n", key, head)
end
function done(summary, latency)
  local errors = 0
  for _, count in pairs(summary.errors) do errors = errors + count end
  print(summary.requests, errors, summary.duration, latency:percentile(50), latency:percentile(99))
end
"""


def leader(store: Catalog) -> str:
    [number] = set(range(NODES)).difference(store.followers())
    return store.nodes[number].client if isinstance(store, catalogs.Dui) else f"{store.address(number)}:8500"


def cpu_s(store: Catalog) -> float:
    return sum(time.clock_gettime(crowd.cpu_clock(it.pid)) for it in store.processes.values())


def wait_quiet(store: Catalog) -> None:
    def is_quiet() -> bool:
        before = cpu_s(store)
        lab.pause(QUIET_S)
        return cpu_s(store) - before < QUIET_CORES * QUIET_S
    net.wait_for(f"{store.name} is idle", is_quiet, 30)


def fill(store: Catalog, prefix: str, count: int) -> int:
    """Creates keys, and returns the index of the last one."""
    place = leader(store)
    net.wait_for(f"{store.name} takes writes", lambda: nodes.ask(place, "DELETE", "/v1/kv/none")[0] == 200, 30)
    value = base64.b64encode(bytes(VALUE_BYTES)).decode()
    for first in range(0, count, TXN_KEYS):
        puts = [{"KV": {"Verb": "set", "Key": f"{prefix}/{first + it}", "Value": value}} for it in range(TXN_KEYS)]
        status, text = nodes.ask(place, "PUT", "/v1/txn", json.dumps(puts))
        if status != 200:
            raise lab.FellShort(f"a transaction at {store.name}: {status} {text[:300]!r}")
    return int(json.loads(text)["Results"][-1]["KV"]["ModifyIndex"])


def load(store: Catalog, operation: str, clients: int) -> loads.Sample:
    place = leader(store)
    wait_quiet(store)
    before = cpu_s(store)
    # The script completes each value with ten digits.
    report = net.sh("wrk", "-t1", f"-c{clients}", f"-d{LOAD_S}s", "--timeout", "10s", "-s", store.show.dir / "keys.lua",
                    f"http://{place}", "--", operation, os.urandom((VALUE_BYTES - 10) // 2).hex())
    used_s = cpu_s(store) - before
    calls, errors, took_us, p50_us, p99_us = map(float, report.split()[-5:])
    if errors or not calls:
        raise lab.FellShort(f"wrk had failures at {store.name}: {report}")
    return {"rate": 1e6 * calls / took_us, "CPU": 1e6 * used_s / calls, "p50": p50_us / 1e3, "p99": p99_us / 1e3}


def wait_blocked(dui: catalogs.Dui, count: int) -> None:
    def blocked() -> int:
        metrics = b"".join(node.answer("GET", "/metrics")[1] for node in dui.nodes.values())
        return sum(map(int, re.findall(rb"^dui_watchers (\d+)", metrics, re.MULTILINE)))
    net.wait_for(f"{count:,} queries block", lambda: blocked() == count, 30)


def puts_beside(dui: catalogs.Dui, count: int) -> loads.Sample:
    """The puts of one client, while each of `count` queries waits for a key of its own. The servers share them."""
    index = fill(dui, "idle", MANY)
    with contextlib.ExitStack() as queries:
        answers = select.poll()
        for number in range(count):
            place = dui.nodes[number % NODES].client
            host, port = place.split(":")
            query = queries.enter_context(socket.create_connection((host, int(port)), 10))
            query.sendall(f"GET /v1/kv/idle/{number}?index={index}&wait=5m HTTP/1.1\r\nHost: {place}\r\n\r\n".encode())
            answers.register(query, select.POLLIN)
        wait_blocked(dui, count)
        sample = load(dui, "put", 1)
        dui.show.must(not answers.poll(0), f"all {count:,} queries still block after the puts")
        nodes.ask(leader(dui), "DELETE", "/v1/kv/idle/?recurse")
        wait_blocked(dui, 0)
    return sample


def compare(show: verdict.Show, what: str, peer: str, aims: dict[str, float],
            *measures: Callable[[], loads.Sample]) -> None:
    """Records the first measure beside the second. The order turns in each round, so a drift meets both alike."""
    ours: list[loads.Sample] = []
    theirs: list[loads.Sample] = []
    for number in range(ROUNDS):
        for samples, measure in list(zip((ours, theirs), measures, strict=True))[::-1 if number % 2 else 1]:
            samples.append(measure())
    for quantity in ours[0]:
        show.figure(f"{what}: {quantity}", loads.UNITS[quantity], [it[quantity] for it in ours],
                    peer, [it[quantity] for it in theirs], aims.get(quantity))


def main(show: verdict.Show) -> None:
    files_max = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    if files_max < 1.5 * MANY:
        raise lab.CannotRun(f"too few open files: set `ulimit -n {2 * MANY}`")
    resource.setrlimit(resource.RLIMIT_NOFILE, (files_max, files_max))
    peers.installed("wrk")
    program, show.binary = catalogs.consul(), lab.binary()
    lab.enter_namespace()
    # The usual directory is in memory.
    show.dir.rmdir()
    show.dir = pathlib.Path(tempfile.mkdtemp(prefix="consul-keys-", dir=lab.out()))
    (show.dir / "keys.lua").write_text(SCRIPT)
    dui, consul = catalogs.Dui(show, 1), catalogs.Consul(show, 2, program)
    for store in dui, consul:
        for number in range(NODES):
            store.start(number)
        fill(store, "bench", KEYS)
    for operation in "put", "consistent get":
        compare(show, f"{operation} of a key, {CLIENTS} clients", consul.name, AIMS,
                *(functools.partial(load, store, operation, CLIENTS) for store in (dui, consul)))
    consul.end()
    compare(show, f"put of a key beside {MANY:,} blocking queries", f"{FEW} blocking queries", BESIDE_AIMS,
            *(functools.partial(puts_beside, dui, count) for count in (MANY, FEW)))


if __name__ == "__main__":
    os.environ["CHECKPOINT_DISABLE"] = "1"
    verdict.run("consul-keys", main, namespace=False, limits=[
        f"{NODES} servers on disks, {KEYS:,} keys of {VALUE_BYTES} bytes: no measured request fails",
        "a put ends no blocking query for another key",
    ])
