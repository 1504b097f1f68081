"""Report: takes the latest results into bench/results, and writes their figures into the documents.

The text between `<!-- NAME -->` and `<!-- /NAME -->` is generated. All other text stays.
"""

import pathlib
import re
from collections.abc import Iterable, Sequence

from bench import bars
from tests.compat.releases import RELEASES
from tests.harness import lab, runner
from tests.harness.result import HOLDS, Figure, Result, Samples, release

RESULTS, PAGE, README = "bench/results", "docs/benchmarks.md", "README.md"
TABLES = ("members", "leader", "aims", "strain", "shared", "services", "dashboard", "memory", "start", "containers",
          "suites", "natives", "callers", "ways", "successor")
# These tables have a chart with this title. A figure named "ROW: COLUMN" is one of their cells.
GRIDS = {"put": "Puts", "get": "Linearizable gets", "held": "Memory of a member after the load"}
# The figures that the README repeats, with their programs.
HEADLINES = {
    "100 nodes: a node crashes (`kill -9`)": ("members", "all of 100 nodes know of a crashed process"),
    "100 nodes: a host goes silent": ("members", "all of 100 nodes know of a silent host"),
    "`kill -9` of the holder: until the successor works": ("successor", "a successor takes a crashed program's lock"),
    "64 clients: put rate": ("native-speed", "consistent puts of 256 bytes, 3 members, 64 clients"),
    "64 clients: put CPU": ("native-speed", "CPU time of all members for one such put"),
    "1 client: put rate": ("native-speed", "the same puts from one client"),
    "write to disk, on a host of `dui init`": ("entries-speed", "shared writes to the disk of one node"),
    "an idle worker of 100: anonymous memory": ("footprint", "anonymous memory of an idle worker"),
    "an idle manager of 3: anonymous memory": ("footprint", "anonymous memory of an idle manager"),
}
COMMIT = re.compile(r"\([0-9a-f]{7,40}\+?\)")
RELEASE = re.compile("|".join(f"{release.commit}[0-9a-f]*" for release in RELEASES))
VERSION = re.compile(r"\d+(\.\d+)+")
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
    if figure.is_within_noise:
        return f"{number(times)}, equal"
    judgement = "better" if (times > 1) == figure.more_is_better else "**worse**"
    return f"{number(times)}, {judgement}"


def table(heading: Sequence[str], rows: Sequence[Sequence[str]]) -> str:
    lines = [heading, ["---"] * len(heading), *rows]
    return "\n".join("| " + " | ".join(line) + " |" for line in lines) if rows else "**Not run.**"


def place(figure: Figure) -> str:
    """The one table that shows a figure, or nothing. A figure with an aim is always shown."""
    return figure.table or ("aims" if aim(figure) else "")


def figures(name: str, results: Iterable[Result]) -> str:
    shown = [(result.name, figure) for result in results for figure in result.figures if place(figure) == name]
    has_several_runs = len({run for run, _ in shown}) > 1
    heading = ["what", "dui", "peer", "dui ÷ peer", "aim", "run"]
    rows = [[figure.what, *cells(figure, with_range=True), aim(figure), run if has_several_runs else ""]
            for run, figure in shown]
    used = [column for column in range(len(heading)) if any(row[column] for row in rows)]
    return table([heading[column] for column in used], [[row[column] for column in used] for row in rows])


def aim(figure: Figure) -> str:
    if not figure.aim or figure.meets_aim is None:
        return ""
    return f"{number(figure.aim)}, {'met' if figure.meets_aim else '**missed**'}"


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
        text = f"{medians} = {ratio(figure).removesuffix(', better')}" if figure.theirs else medians
        return f"{text}; aim {aim(figure)}" if aim(figure) else text

    heading = [f"{column} ({next(iter(cases.values())).unit})" for column, cases in panels.items()]
    rows = [[row, *(cell(cases[row]) for cases in panels.values())] for row in next(iter(panels.values()), {})]
    picture = f"![{GRIDS[name]}: the next table as bars](benchmarks/{name}.svg)\n\n" if rows else ""
    return picture + table(["dui ÷ etcd", *heading], rows)


def headlines(results: dict[str, Result]) -> str:
    rows = []
    for what, (program, label) in HEADLINES.items():
        result = results.get(program)
        found = [cells(it, with_range=False) for it in result.figures if it.what == what] if result else []
        if result and result.verdict == HOLDS and not found:
            raise ValueError(f"{program} has no figure '{what}': change HEADLINES")
        first, *other_peers = found or [[NOT_RUN, "", ""]]
        rows += [[label, *first], *(["", "", *it[1:]] for it in other_peers)]
    return table(["what", "dui", "peer", "dui ÷ peer"], rows)


def code(text: str) -> str:
    return "`" + text.replace("`", "'") + "`"


def link(result: Result) -> str:
    return f"[{result.name}](../{RESULTS}/{result.name}.json)"


def sources(name: str, results: Iterable[Result]) -> str:
    """What follows a table: its result files, with one line for each machine and binary."""
    setups: dict[str, list[str]] = {}
    for result in results:
        if name in map(place, result.figures):
            notes = [f"{peer.split()[0]} {version[0] if (version := VERSION.search(said)) else said}"
                     for peer, said in result.peers.items()]
            if result.verdict != HOLDS:
                notes.append(f"[**{result.verdict}**](#failures)")
            setup = "; ".join([*result.versions, result.hardware])
            setups.setdefault(setup, []).append(link(result) + (f" ({', '.join(notes)})" if notes else ""))
    return "".join(f"\n\nFrom {', '.join(runs)}: {setup}." for setup, runs in setups.items())


def quoted(finding: str) -> str:
    """Only the page about upgrades names the commits of releases."""
    text, releases = RELEASE.subn("an earlier release", finding)
    return code(text) + (" (see [Upgrade](upgrade.md))" if releases else "")


def shortfalls(result: Result) -> list[str]:
    if result.verdict == HOLDS:
        return []
    passed = result.checks - len(result.failures)
    when = "" if result.is_of(release()) else ", in a run on an earlier or unknown version"
    return [f"- {link(result)} **{result.verdict}**: {passed} of {result.checks} checks pass{when}.",
            *(f"  - Failed: {quoted(failure)}" for failure in result.failures)]


def misses(result: Result) -> list[str]:
    """The missed aims that no table shows."""
    shown = tuple(f"{figure.what}: {figure.ratio:g} times" for figure in result.figures if figure.meets_aim is False)
    return [f"- {link(result)}: {quoted(miss)}" for miss in result.misses if not miss.startswith(shown)]


def verdicts(kind: str, programs: list[str], results: dict[str, Result]) -> str:
    runs = [results[name] for name in programs if name in results]
    current = [run for run in runs if run.is_of(release())]
    summary = (f"{len(current)} of {len(programs)} {kind} ran on a build of {release()}, "
               f"and {sum(run.verdict == HOLDS for run in current)} of those held.")
    if earlier := len(runs) - len(current):
        summary += f" {earlier} have only a result of an earlier or unknown version."
    if missing := [code(name) for name in programs if name not in results]:
        summary += f" **Not run** ({len(missing)} of {len(programs)}): {', '.join(missing)}."
    return "\n".join([summary, "", *(line for run in runs for line in shortfalls(run))]).rstrip()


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
        page["failures"] = failures(every)
        page = {name: block + sources(name, results.values()) for name, block in page.items()}
        for kind, programs in ("benchmarks", self.benchmarks), ("long tests", self.tests):
            page[kind] = verdicts(kind, programs, results)
        page["misses"] = "\n".join(line for result in results.values() for line in misses(result)) or "None."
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
