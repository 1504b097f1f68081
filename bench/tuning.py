"""Sweeps the constants of the protocol in the simulator, for the tables of docs/internals/tuning.md."""

import typing
from collections.abc import Callable, Sequence

from bench import sim
from tests.harness import verdict

NODES = 200
QUIET = dict(nodes=NODES, acquainted=True, events=0, kill=0, leave=0, join=0, idle="0s")
SILENT = dict(QUIET, loss=5, no_evidence=True)
OVERLOADED = dict(SILENT, stalled=NODES // 20, idle="3m")
DETECTED = "time until 99 % of the nodes detect the failure (s)"
SPREAD = "time until all nodes have an event (99th percentile, ms)"
HEALTHY = "how often healthy members are declared failed"

#: The figures of one row, by the headings of their columns.
Columns = dict[str, float]


def simulate(show: verdict.Show, setting: str, flags: dict[str, typing.Any], **more: object) -> sim.Result:
    result: sim.Result = sim.run(show, **flags | {"set": [setting]} | more)
    return result


def probe_interval(show: verdict.Show, value: str) -> Columns:
    figures = simulate(show, f"probe-interval={value}", SILENT, kill=6, idle="30s")
    return {DETECTED: figures["detect_ms"]["p99"] / 1_000, "traffic per node (bytes/s)": figures["bytes_per_node_s"]}


def suspicion_min(show: verdict.Show, value: str) -> Columns:
    killed = simulate(show, f"suspicion-min={value}", SILENT, kill=6)
    sick = simulate(show, f"suspicion-min={value}", OVERLOADED)
    return {DETECTED: killed["detect_ms"]["p99"] / 1_000,
            "how often one overloaded member is declared failed (per hour)":
                sick["stalled_failed"] * 20 / (NODES // 20),
            HEALTHY: sick["false_failed"]}


def accusers(show: verdict.Show, value: str) -> Columns:
    return {DETECTED: simulate(show, f"accusers={value}", SILENT, kill=6)["detect_ms"]["p99"] / 1_000}


def scheme(show: verdict.Show, value: str) -> Columns:
    detected = sim.run(show, **SILENT | {"scheme": value, "nodes": 1_000, "kill": 20})["detect_ms"]
    return {"time until half of the nodes detect the failure (s)": detected["p50"] / 1_000,
            DETECTED: detected["p99"] / 1_000}


def witnesses(show: verdict.Show, value: str) -> Columns:
    figures = simulate(show, f"witnesses={value}", QUIET, kill=10)
    return {"time until 99 % of the nodes detect the crash (ms)": figures["detect_ms"]["p99"]}


def awareness_max(show: verdict.Show, value: str) -> Columns:
    figures = sim.run(show, **OVERLOADED, set=[f"awareness-max={value}", "suspicion-min=1s"])
    return {HEALTHY: figures["false_failed"],
            "how often overloaded members are declared failed": figures["stalled_failed"]}


def storm_batch(show: verdict.Show, value: str) -> Columns:
    figures = simulate(show, f"storm-batch={value}", QUIET, nodes=300, acquainted=[])
    return {"time until 300 nodes that start at once know one another (ms)": figures["join_ms"]["last"]}


def full_rings(show: verdict.Show, value: str) -> Columns:
    lossy = simulate(show, f"full-rings={value}", QUIET, events=100, loss=25)
    return {SPREAD: lossy["spread_last_ms"]["p99"], "copies that a node sends per event": lossy["sends_per_node"]}


def repair_first(show: verdict.Show, value: str) -> Columns:
    lossy = simulate(show, f"repair-first={value}", QUIET, events=100, loss=25)
    return {SPREAD: lossy["spread_last_ms"]["p99"], "event ids sent per node": lossy["ids_per_node"]}


class Sweep(typing.NamedTuple):
    measure: Callable[[verdict.Show, str], Columns]
    values: Sequence[str]
    ours: str


SWEEPS = {
    "probe-interval": Sweep(probe_interval, ["200ms", "500ms", "1s", "2s", "5s"], "1s"),
    "suspicion-min": Sweep(suspicion_min, ["800ms", "1600ms", "2400ms", "3200ms", "4800ms", "6400ms"], "3200ms"),
    "accusers": Sweep(accusers, ["0", "1", "3", "6"], "3"),
    "scheme": Sweep(scheme, ["dui", "memberlist"], "dui"),
    "witnesses": Sweep(witnesses, ["0", "1", "2", "3"], "2"),
    "awareness-max": Sweep(awareness_max, ["0", "2", "8"], "8"),
    "storm-batch": Sweep(storm_batch, ["0ms", "5ms", "20ms", "50ms", "100ms"], "20ms"),
    "full-rings": Sweep(full_rings, ["2", "3", "4", "5"], "3"),
    "repair-first": Sweep(repair_first, ["5ms", "10ms", "20ms", "40ms", "80ms"], "10ms"),
}


def main(show: verdict.Show) -> None:
    for name, sweep in SWEEPS.items():
        for value in sweep.values:
            for column, figure in sweep.measure(show, value).items():
                show.figure(f"{name}={value}: {column}", "", [figure])


if __name__ == "__main__":
    verdict.run("tuning", main, limits=["each simulation ends"])
