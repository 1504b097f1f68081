"""The time from the start of a process to its first answer, beside Serf and etcd, and until a cluster is whole.

A failed request is repeated after 0.5 ms. A new member of etcd waits for an election timeout before its first put.
"""

import contextlib
import http.client
import json
import pathlib
import signal
import tempfile
import time
from collections.abc import Callable

from tests.harness import crowd, lab, nodes, peers, stores, verdict

SAMPLES = verdict.scaled(9)
TERMINALS, WORKERS = 10, verdict.scaled(100)
UP_MS_MAX, TERMINALS_MS_MAX, STORM_MS_MAX = 500, 300, 600
POLL_S, WITHIN_S = 0.0005, 30


def main(show: verdict.Show) -> None:
    peers.installed("serf")
    peers.etcd()
    show.binary = lab.binary()
    lab.enter_namespace()
    ours, theirs = zip(*((worker(show), agent(show)) for _ in range(SAMPLES)), strict=True)
    show.figure("a worker answers its first request", "ms", ours, "Serf", theirs)
    ours, theirs = zip(*((store(show, stores.DuiWithKeyFiles), store(show, stores.Etcd)) for _ in range(SAMPLES)),
                       strict=True)
    show.figure("a new manager commits its first put to disk", "ms", ours, "etcd", theirs)
    show.judge("`dui up`: all 3 nodes name the leader", [up(show) for _ in range(SAMPLES)], "ms",
               worst_max=UP_MS_MAX)
    show.judge(f"{TERMINALS} nodes without flags: all see all, after the last start",
               [terminals(show) for _ in range(SAMPLES)], "ms", median_max=TERMINALS_MS_MAX)
    show.judge(f"{WORKERS} workers join one node: all see all, after the last start",
               [storm(show) for _ in range(SAMPLES)], "ms", median_max=STORM_MS_MAX)


def first_answer_ms(process: nodes.Process, answers: Callable[[], object]) -> float:
    while time.time() < process.spawned + WITHIN_S:
        with contextlib.suppress(OSError, http.client.HTTPException, lab.FellShort):
            if answers():
                return lab.ms(time.time() - process.spawned)
        time.sleep(POLL_S)
    raise lab.FellShort(f"no answer within {WITHIN_S} s of the start")


def worker(show: verdict.Show) -> float:
    process = show.spawn([show.binary, "run", "--role", "worker"])
    took = first_answer_ms(process, lambda: nodes.ask("127.0.0.1:7777", "GET", "/v1/members")[0] == 200)
    process.kill()
    return took


def agent(show: verdict.Show) -> float:
    agents = crowd.Serfs(show)
    process = show.spawn(agents.command(0))
    took = first_answer_ms(process, lambda: agents.seen(0))
    process.kill()
    return took


def store(show: verdict.Show, kind: type[stores.Store]) -> float:
    with tempfile.TemporaryDirectory(dir=lab.out()) as disk:
        one = kind(show, 1, pathlib.Path(disk) / "store", 20_000)
        took = first_answer_ms(one.members[0], lambda: stores.call(one.places[0], "kv/put", {"key": "YQ=="}))
        one.end()
    return took


def up(show: verdict.Show) -> float:
    def agree() -> bool:
        told = [json.loads(nodes.ask(f"127.0.0.1:{port}", "GET", "/v1/leader")[1]) for port in (7777, 7778, 7779)]
        return all(leader.get("state") == "led" and leader["id"] == told[0]["id"] for leader in told)

    process = show.spawn([show.binary, "up", "--nodes", 3])
    try:
        took = first_answer_ms(process, agree)
    finally:
        process.signal(signal.SIGTERM)
        process.wait(15)
    if process.exit != 0:
        raise lab.FellShort(f"dui up ended with {process.exit}")
    return took


def terminals(show: verdict.Show) -> float:
    cluster = show.cluster(own_addresses=False)
    for _ in range(TERMINALS):
        cluster.start()
    return whole_ms(show, cluster)


def storm(show: verdict.Show) -> float:
    return whole_ms(show, show.grown(1 + WORKERS))


def whole_ms(show: verdict.Show, cluster: nodes.Cluster) -> float:
    took = lab.ms(cluster.wait_all_see_all(WITHIN_S) - cluster.all[-1].process.spawned)
    cluster.confirm(show)
    cluster.end()
    return took


if __name__ == "__main__":
    verdict.run("start", main, namespace=False, limits=[
        f"a request that fails is repeated after {lab.ms(POLL_S)} ms",
        f"`dui up`: slowest <= {UP_MS_MAX} ms; {TERMINALS} nodes: median <= {TERMINALS_MS_MAX} ms; "
        f"{WORKERS} workers: median <= {STORM_MS_MAX} ms",
    ])
