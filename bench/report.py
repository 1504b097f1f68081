"""Report: takes the latest results into bench/results, and writes their figures into the documents.

The text between `<!-- NAME -->` and `<!-- /NAME -->` is generated. All other text stays.
"""

import pathlib
import re
from collections.abc import Iterable, Sequence

from bench import tables, tuning
from tests.compat.releases import RELEASES
from tests.harness import lab, plan, runner
from tests.harness.result import HOLDS, RESULTS, Figure, Result, Samples, release

PAGE, README, TUNING, INSTALL = "docs/benchmarks.md", "README.md", "docs/internals/tuning.md", "docs/install.md"
COMMIT = re.compile("[0-9a-f]{7,40}")
RELEASE = re.compile("|".join(f"{release.commit}[0-9a-f]*" for release in RELEASES))
VERSION = re.compile(r"\d+(\.\d+)+")
NOT_RUN = "**not run**"


def refusal(result: Result) -> str:
    """Why a result is no evidence, or nothing. A result that falls short is evidence."""
    if result.trials:
        return result.trials[0]
    if not COMMIT.fullmatch(result.commit):
        return "its binary is not made from a commit"
    if result.release != release():
        return f"it is of version {result.release}"
    return ""


def number(value: float) -> str:
    """Three significant digits. No measurement here repeats more exactly."""
    return f"{float(f'{value:.3g}'):,.10g}"


def quantity(samples: Samples, unit: str) -> str:
    text = number(samples.median) + (unit if unit.startswith("/") else f" {unit}")
    return f"{text} ({number(samples.lowest)}–{number(samples.highest)})" if samples.count > 1 else text


def ratio(figure: Figure) -> str:
    if (times := figure.ratio) is None:
        return ""
    judgement = "better" if (times > 1) == figure.more_is_better else "**worse**"
    return f"{number(times)}, {'equal' if figure.is_within_noise else judgement}"


def aim(figure: Figure) -> str:
    if not figure.aim or figure.meets_aim is None:
        return ""
    return f"; aim {number(figure.aim)} {'met' if figure.meets_aim else '**missed**'}"


def shown(row: tables.Row, results: dict[str, Result]) -> list[Figure]:
    if not (result := results.get(row.program)):
        return []
    found = [figure for figure in result.figures if figure.what == row.what]
    if result.verdict == HOLDS and not found:
        raise ValueError(f"{row.program} has no figure '{row.what}': change bench/tables.py")
    return found[:row.peers]


def table(rows: Sequence[tables.Row], results: dict[str, Result], with_aims: bool) -> str:
    lines = [["what", "dui", "peer", "dui ÷ peer"]]
    for row in rows:
        figures = shown(row, results)
        ours = [row.label or row.what, quantity(figures[0].ours, figures[0].unit) if figures else NOT_RUN]
        peers = [[f"{it.peer}: {quantity(it.theirs, it.unit)}", ratio(it) + (aim(it) if with_aims else "")]
                 for it in figures if it.theirs]
        first, *others = peers or [["", ""]]
        lines += [[*ours, *first], *(["", "", *it] for it in others)]
    return markdown(lines)


def sweeps(result: Result | None) -> dict[str, str]:
    """The tables of the page about tuning."""
    blocks = {}
    for name, sweep in tuning.SWEEPS.items():
        rows = {value: {it.what.partition(": ")[2]: number(it.ours.median) for it in (result.figures if result else [])
                        if it.what.startswith(f"{name}={value}: ")} for value in sweep.values}
        blocks[name] = markdown([[name, *rows[sweep.ours]], *(
            [f"**{value}**" if value == sweep.ours else value, *cells.values()] for value, cells in rows.items())])
    return blocks


def markdown(lines: list[list[str]]) -> str:
    heading, *rows = lines
    return "\n".join("| " + " | ".join(line) + " |" for line in (heading, ["---"] * len(heading), *rows))


def code(text: str) -> str:
    return "`" + text.replace("`", "'") + "`"


def link(result: Result) -> str:
    return f"[{result.name}](../{RESULTS}/{result.name}.json)"


def sources(rows: Sequence[tables.Row], results: dict[str, Result]) -> str:
    """What follows a table: its result files, with one line for each binary and machine."""
    setups: dict[str, list[str]] = {}
    for result in filter(None, map(results.get, dict.fromkeys(row.program for row in rows))):
        notes = [f"{peer.split()[0]} {version[0] if (version := VERSION.search(said)) else said}"
                 for peer, said in result.peers.items()]
        if result.verdict != HOLDS:
            notes.append(f"[**{result.verdict}**](#failures)")
        setup = f"{result.binary}; {result.hardware}"
        setups.setdefault(setup, []).append(link(result) + (f" ({', '.join(notes)})" if notes else ""))
    return "".join(f"\n\nFrom {', '.join(runs)}: {setup}." for setup, runs in setups.items())


def measured(programs: Iterable[str], results: dict[str, Result], page: str) -> str:
    """What follows a table outside the page of benchmarks, which is at `page`."""
    runs = [results[name] for name in dict.fromkeys(programs) if name in results]
    if not runs:
        return ""
    short = "".join(f" `{run.name}` [**{run.verdict}**]({page}#failures)." for run in runs if run.verdict != HOLDS)
    return f"\n\nMeasured with {' and '.join(dict.fromkeys(run.binary for run in runs))}.{short}"


def build_times(result: Result | None) -> str:
    rows = [[it.what, number(it.ours.median)] for it in result.figures] if result else [[NOT_RUN, ""]]
    return markdown([["first call of", f"minutes on {result.hardware}" if result else "minutes"], *rows])


def quoted(finding: str) -> str:
    """Only the page about upgrades names the commits of releases."""
    text, releases = RELEASE.subn("an earlier release", finding)
    return code(text) + (" (see [Upgrade](upgrade.md))" if releases else "")


def shortfalls(result: Result) -> list[str]:
    if result.verdict == HOLDS:
        return []
    passed = result.checks - len(result.failures)
    return [f"- {link(result)} **{result.verdict}**: {passed} of {result.checks} checks pass.",
            *(f"  - Failed: {quoted(failure)}" for failure in result.failures)]


def verdicts(command: str, programs: list[str], results: dict[str, Result]) -> str:
    runs = [results[name] for name in programs if name in results]
    sentences = [f"{command} has {len(programs)} programs."]
    for binary in dict.fromkeys(run.binary for run in runs):
        own = [run for run in runs if run.binary == binary]
        sentences.append(f"With {binary}, {len(own)} ran, and {sum(run.verdict == HOLDS for run in own)} held.")
    if missing := [code(name) for name in programs if name not in results]:
        sentences.append(f"**Not run:** {', '.join(missing)}.")
    if repeated := [link(run) for run in runs if run.earlier_failures and run.verdict == HOLDS]:
        sentences.append(f"**Held only when repeated:** {', '.join(repeated)}.")
    if misses := [f"{link(run)} {len(run.misses)}" for run in runs if run.misses]:
        sentences.append(f"Missed aims: {', '.join(misses)}.")
    return "\n".join([" ".join(sentences), "", *(line for run in runs for line in shortfalls(run))]).rstrip()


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
        """Moves the results of full runs from this directory into the repository. Says what became of each.

        Results of an earlier version leave the repository.
        """
        told = []
        (self.root / RESULTS).mkdir(exist_ok=True)
        for name in self.benchmarks + self.tests:
            if (old := self.root / RESULTS / f"{name}.json").exists() and Result.read(old).release != release():
                old.unlink()
                told.append(f"{name}: removed the result of an earlier version")
            if (path := directory / f"{name}.json").exists():
                result = Result.read(path)
                if why := refusal(result):
                    told.append(f"{name}: not taken: {why}")
                    continue
                result.write(self.root / RESULTS)
                # Otherwise it would later replace a newer result from another checkout.
                path.unlink()
                told.append(f"{name}: {result.verdict}")
        return told

    def documents(self) -> dict[pathlib.Path, str]:
        """What each document must contain."""
        results = {path.stem: Result.read(path) for path in sorted((self.root / RESULTS).glob("*.json"))}
        for name, result in results.items():
            if name not in self.benchmarks + self.tests:
                raise ValueError(f"there is no program {name}: delete its file in {RESULTS}")
            if why := refusal(result):
                raise ValueError(f"the result of {name} does not count, since {why}: run `make results`")
        page = {name: table(rows, results, True) + sources(rows, results) for name, rows in tables.PAGE.items()}
        commands = {"`make bench`": self.benchmarks,
                    "`make release-check`": [it for it in self.tests if it not in plan.SOAK_ONLY],
                    "The rest of `make soak`": [it for it in self.tests if it in plan.SOAK_ONLY]}
        page["verdicts"] = "\n\n".join(verdicts(command, programs, results) for command, programs in commands.items())
        headlines = table(tables.README, results, False) + measured((it.program for it in tables.README), results, PAGE)
        source = measured(["tuning"], results, "../benchmarks.md").lstrip() or NOT_RUN
        builds = build_times(results.get("make-run")) + measured(["make-run"], results, "benchmarks.md")
        blocks = {PAGE: page, README: {"figures": headlines},
                  TUNING: {"source": source, **sweeps(results.get("tuning"))}, INSTALL: {"builds": builds}}
        return {self.root / name: filled(self.root / name, each) for name, each in blocks.items()}


if __name__ == "__main__":
    report = Report(lab.REPO)
    for line in report.take(lab.out()):
        print(line)
    for document, content in report.documents().items():
        document.write_text(content, encoding="utf-8")
