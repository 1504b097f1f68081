"""Sweeps the constants of the protocol in the simulator: the tables and plots of docs/internals/tuning.md.

    python3 -m bench.tuning          all sweeps, some minutes
    python3 -m bench.tuning NAME...  only these

Prints a table of each, and writes docs/internals/tuning/NAME.svg. `DUI_BIN` names
another binary than the release build.
"""

import math
import pathlib
import sys

from bench import sim
from tests.harness import lab

HERE = pathlib.Path(__file__).resolve().parent
OUT = HERE.parent / "docs" / "internals" / "tuning"
NODES = 200
QUIET = dict(nodes=NODES, acquainted=True, events=0, kill=0, leave=0, join=0, idle="0s")
SILENT = dict(QUIET, loss=5, no_evidence=True)


class Bench:
    """What `sim.run` needs of a show."""

    binary = None

    def say(self, _text):
        pass


BENCH = Bench()


def simulate(constant, value, **flags):
    return sim.run(BENCH, **flags, **({"set": [f"{constant}={value}"]} if constant else {}))


def detect(figures):
    return figures["detect_ms"]["p99"] / 1_000


def probe_interval(value):
    figures = simulate("probe-interval", value, **dict(SILENT, kill=6, idle="30s"))
    return {"known to 99 %, s": detect(figures), "bytes/s and node": figures["bytes_per_node_s"]}


def suspicion_min(value):
    killed = simulate("suspicion-min", value, **dict(SILENT, kill=6))
    sick = simulate("suspicion-min", value, **dict(SILENT, stalled=NODES // 20, idle="3m"))
    return {"known to 99 %, s": detect(killed),
            "overloaded called failed, each hour and node": sick["stalled_failed"] * 20 / (NODES // 20),
            "healthy called failed": sick["false_failed"]}


def accusers(value):
    figures = simulate("accusers", value, **dict(SILENT, kill=6))
    return {"known to 99 %, s": detect(figures)}


def full_rings(value):
    lossy = simulate("full-rings", value, **dict(QUIET, events=100, loss=25))
    return {"last node, 99 % of events, ms": lossy["spread_last_ms"]["p99"],
            "full sends of a node": lossy["sends_per_node"]}


def repair_first(value):
    lossy = simulate("repair-first", value, **dict(QUIET, events=100, loss=25))
    return {"last node, 99 % of events, ms": lossy["spread_last_ms"]["p99"],
            "ids sent by a node": lossy["ids_per_node"]}


def storm_batch(value):
    figures = simulate("storm-batch", value, nodes=300, events=0, idle="0s", kill=0, leave=0, join=0)
    return {"300 at once, the last sees all, ms": figures["join_ms"]["last"]}


def witnesses(value):
    figures = simulate("witnesses", value, **dict(QUIET, kill=10))
    return {"known to 99 %, ms": figures["detect_ms"]["p99"]}


def awareness_max(value):
    sick = dict(SILENT, stalled=NODES // 20, idle="3m", set=[f"awareness-max={value}", "suspicion-min=1s"])
    figures = sim.run(BENCH, **sick)
    return {"healthy called failed (suspicion 1 s)": figures["false_failed"],
            "overloaded called failed (suspicion 1 s)": figures["stalled_failed"]}


SWEEPS = {
    "probe-interval": (probe_interval, ["200ms", "500ms", "1s", "2s", "5s"], "1s"),
    "suspicion-min": (suspicion_min, ["800ms", "1600ms", "2400ms", "3200ms", "4800ms", "6400ms"], "3200ms"),
    "accusers": (accusers, [0, 1, 3, 6], 3),
    "full-rings": (full_rings, [2, 3, 4, 5], 3),
    "repair-first": (repair_first, ["5ms", "10ms", "20ms", "40ms", "80ms"], "10ms"),
    "storm-batch": (storm_batch, ["0ms", "5ms", "20ms", "50ms", "100ms"], "20ms"),
    "witnesses": (witnesses, [0, 1, 2, 3], 2),
    "awareness-max": (awareness_max, [0, 2, 8], 8),
}


def main():
    BENCH.binary = lab.binary()
    OUT.mkdir(exist_ok=True)
    for name in sys.argv[1:] or SWEEPS:
        measure, values, ours = SWEEPS[name]
        rows = [(value, measure(value)) for value in values]
        heading = [name, *rows[0][1]]
        print("| " + " | ".join(heading) + " |\n|" + "---|" * len(heading))
        for value, figures in rows:
            shown = f"**{value}**" if value == ours else str(value)
            print("| " + " | ".join([shown, *(f"{figure:.4g}" for figure in figures.values())]) + " |")
        print(flush=True)
        (OUT / f"{name}.svg").write_text(plot(name, rows, ours))


def plot(name, rows, ours):
    """A curve for each figure, each with a scale of its own, side by side."""
    figures = list(rows[0][1])
    width, height, gap = 300, 220, 60
    total = gap + len(figures) * (width + gap)
    svg = [f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {total} {height + 90}" '
           f'font-family="sans-serif" font-size="12" fill="#333">',
           '<rect width="100%" height="100%" fill="#fff"/>']
    for column, figure in enumerate(figures):
        left, top = gap + column * (width + gap), 40
        values = [row[1][figure] for row in rows]
        highest = nice(max(values) or 1)
        svg.append(f'<text x="{left}" y="24" font-size="13">{figure}</text>')
        for part in (0, 0.5, 1):
            y = top + height * (1 - part)
            svg.append(f'<path d="M{left} {y:.1f}h{width}" stroke="#ddd"/>'
                       f'<text x="{left - 6}" y="{y + 4:.1f}" text-anchor="end">{highest * part:g}</text>')
        points = []
        for place, (value, measured) in enumerate(rows):
            x = left + width * (place + 0.5) / len(rows)
            y = top + height * (1 - measured[figure] / highest)
            points.append((x, y))
            svg.append(f'<text x="{x:.1f}" y="{top + height + 18}" text-anchor="middle">{value}</text>')
            if value == ours:
                svg.append(f'<circle cx="{x:.1f}" cy="{y:.1f}" r="6" fill="#d55e00"/>')
        path = "L".join(f"{x:.1f} {y:.1f}" for x, y in points)
        svg.append(f'<path d="M{path}" fill="none" stroke="#0072b2" stroke-width="2"/>')
        svg.append(f'<text x="{left + width / 2}" y="{top + height + 38}" text-anchor="middle">{name}</text>')
    return "\n".join(svg) + "\n</svg>\n"


def nice(value):
    """The next of 1, 2, 5 times a power of ten."""
    power = 10 ** math.floor(math.log10(value))
    return next(step * power for step in (1, 2, 5, 10) if step * power >= value)


if __name__ == "__main__":
    main()
