"""Report: takes the latest results into bench/results, and writes their figures into the documents.

The text between `<!-- NAME -->` and `<!-- /NAME -->` is generated. All other text stays.
"""

import pathlib
import re
from collections.abc import Iterable, Sequence

from bench import bars
from tests.harness import lab, runner
from tests.harness.result import HOLDS, Figure, Result, Samples

RESULTS, PAGE, README = "bench/results", "docs/benchmarks.md", "README.md"
TABLES = ("members", "leader", "strain", "shared", "services", "dashboard", "memory", "start", "containers", "suites")
# These tables show their aims themselves. All other aims are in the table "aims".
OWN_AIMS = ("services",)
# These tables have a chart with this title. A figure named "ROW: COLUMN" is one of their cells.
GRIDS = {"put": "Puts", "get": "Linearizable gets", "held": "Memory of a member after the load"}
# The figures that the README repeats, with their programs.
HEADLINES = {
    "100 nodes: a node crashes (`kill -9`)": ("members", "all of 100 nodes know of a crashed process"),
    "100 nodes: a host goes silent": ("members", "all of 100 nodes know of a silent host"),
    "base case: put rate": ("etcd-speed", "consistent puts of 256 bytes, 3 members, 64 clients"),
    "base case: put CPU": ("etcd-speed", "CPU time of all members for one such put"),
    "values of 64 KiB, 16 clients: put rate": ("etcd-speed", "consistent puts of 64 KiB, 3 members, 16 clients"),
    "write to memory": ("entries-speed", "shared writes to the memory of one node"),
    "an idle worker of 100: anonymous memory": ("footprint", "anonymous memory of an idle worker"),
    "an idle manager of 3: anonymous memory": ("footprint", "anonymous memory of an idle manager"),
}
COMMIT = re.compile(r"\([0-9a-f]{7,40}\+?\)")
NOT_RUN = "**not run**"


def refusal(result: Result, is_benchmark: bool) -> str:
    """Why a result is no evidence, or nothing. A result that falls short is evidence."""
    if result.trials:
        return result.trials[0]
    # A simulation runs no binary of dui, and an upgrade also runs releases that name no commit.
    if (is_benchmark or result.versions) and not any(map(COMMIT.search, result.versions)):
        return "`dui --version` names no commit"
    return ""


def number(value: float) -> str:
    """Three significant digits. No measurement here repeats more exactly."""
    return f"{float(f'{value:.3g}'):,.10g}"


def quantity(samples: Samples, unit: str, with_range: bool) -> str:
    text = number(samples.median) + (unit if unit.startswith("/") else f" {unit}")
    if with_range and samples.count > 1:
        text += f" ({number(samples.lowest)}–{number(samples.highest)}, n={samples.count})"
    return text


def cells(figure: Figure, with_range: bool) -> list[str]:
    ours = quantity(figure.ours, figure.unit, with_range)
    if not figure.theirs:
        return [ours, "", ""]
    return [ours, f"{figure.peer}: {quantity(figure.theirs, figure.unit, with_range)}", ratio(figure)]


def ratio(figure: Figure) -> str:
    if (times := figure.ratio) is None:
        return ""
    judgement = "equal" if times == 1 else "better" if (times > 1) == figure.more_is_better else "**worse**"
    return f"{number(times)}, {judgement}"


def table(heading: Sequence[str], rows: Sequence[Sequence[str]]) -> str:
    lines = [heading, ["---"] * len(heading), *rows]
    return "\n".join("| " + " | ".join(line) + " |" for line in lines) if rows else "**Not run.**"


def figures(name: str, results: Iterable[Result]) -> str:
    has_aims = name in OWN_AIMS
    rows = [[figure.what, *cells(figure, with_range=True), *([aim(figure)] if has_aims else []),
             f"[{result.name}](#run-of-{result.name})"]
            for result in results for figure in result.figures if figure.table == name]
    return table(["what", "dui", "peer", "dui ÷ peer", *(["aim"] if has_aims else []), "run"], rows)


def aim(figure: Figure) -> str:
    if not figure.aim or figure.meets_aim is None:
        return ""
    return f"{number(figure.aim)}, {'met' if figure.meets_aim else '**missed**'}"


def aims(every: list[Figure]) -> str:
    rows = [[figure.what, *cells(figure, with_range=True), aim(figure)]
            for figure in every if aim(figure) and figure.table not in OWN_AIMS]
    return table(["what", "dui", "peer", "dui ÷ peer", "aim"], rows)


def failures(every: list[Figure]) -> str:
    cases: dict[str, list[tuple[str, Figure]]] = {}
    for figure in every:
        if figure.table == "failures":
            case, _, kind = figure.what.rpartition(": ")
            cases.setdefault(case, []).append((kind, figure))
    return table(["case", "counted", "dui", "etcd"], [
        [case, " / ".join(kind for kind, _ in counts),
         " / ".join(f"{figure.ours.median:,.0f}" for _, figure in counts),
         " / ".join(f"{figure.theirs.median:,.0f}" if figure.theirs else "–" for _, figure in counts)]
        for case, counts in cases.items()])


def columns(name: str, every: list[Figure]) -> bars.Panels:
    found: bars.Panels = {}
    for figure in every:
        if figure.table == name:
            row, _, column = figure.what.rpartition(": ")
            found.setdefault(column.removeprefix(f"{name} "), {})[row] = figure
    return found


def compared(panels: bars.Panels) -> bars.Panels:
    """The columns that have a peer. The others are floors, which only the table shows."""
    return {column: cases for column, cases in panels.items() if any(it.theirs for it in cases.values())}


def grid(name: str, panels: bars.Panels) -> str:
    def cell(figure: Figure) -> str:
        medians = " ÷ ".join(number(samples.median) for samples in (figure.ours, figure.theirs) if samples)
        return f"{medians} = {ratio(figure).removesuffix(', better')}" if figure.theirs else medians

    heading = [f"{column} ({next(iter(cases.values())).unit})" for column, cases in panels.items()]
    rows = [[row, *(cell(cases[row]) for cases in panels.values())] for row in next(iter(panels.values()), {})]
    picture = f"![{GRIDS[name]}: the next table as bars](benchmarks/{name}.svg)\n\n" if rows else ""
    return picture + table(["dui ÷ etcd", *heading], rows)


def headlines(results: dict[str, Result]) -> str:
    rows = []
    for what, (program, label) in HEADLINES.items():
        result = results.get(program)
        figure = next((figure for figure in result.figures if figure.what == what), None) if result else None
        if result and result.verdict == HOLDS and not figure:
            raise ValueError(f"{program} has no figure '{what}': change HEADLINES")
        rows.append([label, *(cells(figure, with_range=False) if figure else [NOT_RUN, "", ""])])
    return table(["what", "dui", "peer", "dui ÷ peer"], rows)


def code(text: str) -> str:
    return "`" + text.replace("`", "'") + "`"


def run(result: Result) -> str:
    lines = [
        f"**{result.verdict.capitalize()}**: {result.checks - len(result.failures)} of {result.checks} checks pass.",
        f"{code(result.command)} on {result.date}, in a checkout of {code(result.checkout)}.",
        f"Machine: {result.hardware}.",
    ]
    if versions := [*result.versions, *result.peers.values()]:
        names = [""] * len(result.versions) + [f"{name}: " for name in result.peers]
        lines.append(", ".join(name + code(version) for name, version in zip(names, versions, strict=True)) + ".")
    lines.append(f"Conditions and goals: {'; '.join(it.removesuffix('.') for it in result.conditions)}.")
    lines += [f"Failed: {code(failure)}" for failure in result.failures]
    lines += [f"**Missed aim**: {code(miss)}" for miss in result.misses]
    return f"### Run of {result.name}\n\n" + "\n".join(f"- {line}" for line in lines)


def runs(programs: list[str], results: dict[str, Result]) -> str:
    missing = [code(name) for name in programs if name not in results]
    parts = [f"**Not run** ({len(missing)} of {len(programs)}): {', '.join(missing)}."] if missing else []
    return "\n\n".join(parts + [run(results[name]) for name in programs if name in results])


def filled(path: pathlib.Path, blocks: dict[str, str]) -> str:
    text = path.read_text(encoding="utf-8")
    for name, block in blocks.items():
        before, begin, rest = text.partition(f"<!-- {name} -->")
        _, end, after = rest.partition(f"<!-- /{name} -->")
        if not end:
            raise ValueError(f"{path} lacks the block <!-- {name} -->")
        text = f"{before}{begin}\n\n{block}\n\n{end}{after}"
    return text


class Report:
    """The programs, results and documents of the repository at `root`."""

    def __init__(self, root: pathlib.Path) -> None:
        self.root = root
        self.benchmarks, self.tests = ([program.name for program in runner.discover(root, runner.FOLDERS[kind])]
                                       for kind in ("bench", "soak"))

    def take(self, directory: pathlib.Path) -> list[str]:
        """Moves the results of full runs from this directory into the repository. Says what became of each."""
        told = []
        for name in self.benchmarks + self.tests:
            if (path := directory / f"{name}.json").exists():
                result = Result.read(path)
                if why := refusal(result, name in self.benchmarks):
                    told.append(f"{name}: not taken: {why}")
                    continue
                (self.root / RESULTS).mkdir(exist_ok=True)
                result.write(self.root / RESULTS)
                # Otherwise it would later replace a newer result from another checkout.
                path.unlink()
                told.append(f"{name}: {result.verdict}")
        return told

    def documents(self) -> dict[pathlib.Path, str]:
        """What each document and chart must contain."""
        results = {path.stem: Result.read(path) for path in sorted((self.root / RESULTS).glob("*.json"))}
        for name, result in results.items():
            if name not in self.benchmarks + self.tests:
                raise ValueError(f"there is no program {name}: delete its file in {RESULTS}")
            if why := refusal(result, name in self.benchmarks):
                raise ValueError(f"the result of {name} does not count: {why}")
            if unknown := {figure.table for figure in result.figures} - {"", "failures", *TABLES, *GRIDS}:
                raise ValueError(f"{name} has figures for tables that {PAGE} lacks: {unknown}")
        page = {name: figures(name, results.values()) for name in TABLES}
        every = [figure for result in results.values() for figure in result.figures]
        grids = {name: columns(name, every) for name in GRIDS}
        page |= {name: grid(name, panels) for name, panels in grids.items()}
        page |= {"aims": aims(every), "failures": failures(every)}
        page |= {"benchmarks": runs(self.benchmarks, results), "long tests": runs(self.tests, results)}
        blocks = {self.root / PAGE: page, self.root / README: {"figures": headlines(results)}}
        charts = {self.root / f"docs/benchmarks/{name}.svg": bars.chart(GRIDS[name], "etcd", compared(panels), number)
                  for name, panels in grids.items() if panels}
        return {path: filled(path, each) for path, each in blocks.items()} | charts


if __name__ == "__main__":
    report = Report(lab.REPO)
    for line in report.take(lab.out()):
        print(line)
    for document, content in report.documents().items():
        document.parent.mkdir(exist_ok=True)
        document.write_text(content, encoding="utf-8")
