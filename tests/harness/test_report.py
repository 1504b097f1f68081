"""The results, docs/benchmarks.md and the README say the same, and hide nothing."""

import dataclasses
import pathlib
import shutil
import tempfile
import unittest

from bench import tables
from bench.report import INSTALL, PAGE, README, TUNING, Report
from tests.compat.releases import RELEASES
from tests.harness.lab import REPO
from tests.harness.result import RESULTS, Figure, Result, Samples, release

RATE = Figure("write to disk, on a host of `dui init`", "/s", Samples.of([57_554, 50_000, 60_000]),
              "Redis", Samples.of([80_000]))
OTHERS = [Figure(what, "/s", Samples.of([1])) for what in ("write to memory", "read")]
RESULT = Result("entries-speed", "make bench BENCH=entries-speed", "2026-01-02", "7 cores", [], "0123456789ab",
                {"redis-server": "v=7.0.15"}, [], 2, [], [], [RATE, *OTHERS], release=release(), commit="3f2a9c0d5e6b")
BINARY = f"dui {release()} (3f2a9c0d5e6b)"


class Repository(unittest.TestCase):
    def test_the_documents_have_the_figures_of_the_results(self):
        for path, text in Report(REPO).documents().items():
            self.assertEqual(path.read_text(encoding="utf-8"), text, f"{path} is outdated: run `make results`")


class Generator(unittest.TestCase):
    def setUp(self):
        self.root = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        for name in PAGE, README, TUNING, INSTALL, "bench/entries_speed.py", "bench/members.py", "bench/tuning.py":
            (self.root / name).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(REPO / name, self.root / name)
        self.report = Report(self.root)

    def publish(self, **changes):
        dataclasses.replace(RESULT, **changes).write(self.root)
        self.report.take(self.root)
        return list(self.report.documents().values())

    def with_rate(self, **changes):
        return self.publish(figures=[dataclasses.replace(RATE, **changes), *OTHERS])

    def test_both_documents_show_a_loss_its_range_and_what_was_not_run(self):
        page, readme, *_ = self.publish()
        for text in page, readme:
            self.assertIn("| 57,600/s (50,000–60,000) | Redis: 80,000/s | 0.719, **worse** |", text)
            self.assertIn("crashed process | **not run**", text)
        self.assertIn("**Not run:** `members`", page)

    def test_each_table_names_its_binary(self):
        page, readme, *_ = self.publish()
        self.assertIn("[entries-speed](../bench/results/entries-speed.json) (redis-server 7.0.15): "
                      f"{BINARY}; 7 cores.\n\n<!-- /shared -->", page)
        self.assertIn(f"Measured with {BINARY}.\n\n<!-- /figures -->", readme)

    def test_no_figure_stands_twice_on_the_page(self):
        rows = [(row.program, row.what) for rows in tables.PAGE.values() for row in rows]
        self.assertCountEqual(rows, set(rows))

    def test_a_failure_names_no_commit_of_a_release(self) -> None:
        page = self.publish(failures=[f"{release.commit} lost a key" for release in RELEASES])[0]
        self.assertIn("`an earlier release lost a key` (see [Upgrade](upgrade.md))", page)
        for earlier in RELEASES:
            self.assertNotIn(earlier.commit, page)

    def test_less_of_a_cost_is_better(self):
        self.assertIn("0.719, better", self.with_rate(unit="bytes/s")[0])

    def test_an_aim_is_a_floor_for_a_rate_and_a_ceiling_for_a_cost(self):
        for unit, said in ("/s", "; aim 0.8 **missed** |"), ("ms", "; aim 0.8 met |"):
            self.assertIn(said, self.with_rate(unit=unit, aim=0.8)[0])

    def test_a_failure_replaces_a_success(self):
        self.assertIn(f"With {BINARY}, 1 ran, and 1 held", self.publish()[0])
        page, readme, *_ = self.publish(failures=["too slow"])
        self.assertIn("`entries-speed` [**falls short**](docs/benchmarks.md#failures)", readme)
        self.assertRegex(page, r"(?s)1 ran, and 0 held.*falls short\*\*: 1 of 2.*too slow")
        self.assertIn("7.0.15, [**falls short**](#failures)", page)

    def test_a_run_that_held_only_when_repeated_is_named(self):
        self.assertIn("**Held only when repeated:** [entries-speed]", self.publish(earlier_failures=["lost"])[0])

    def test_a_run_that_holds_counts_its_missed_aims(self):
        self.assertRegex(self.publish(misses=["too slow", "too large"])[0], r"Missed aims: .entries-speed.*\) 2\.")

    def test_a_ratio_within_the_noise_is_equal(self):
        self.assertIn("0.975, equal", self.with_rate(theirs=Samples.of([59_000]))[1])

    def test_a_trial_an_unknown_binary_and_another_version_are_no_evidence(self):
        for changes in {"trials": ["short"]}, {"commit": ""}, {"commit": "3f2a9c0d5e6b+"}, {"release": "0.2.0"}:
            self.assertIn("**Not run:** `entries-speed`, `members`", self.publish(**changes)[0])
        for changes in {"trials": ["short"]}, {"release": "0.2.0"}:
            dataclasses.replace(RESULT, **changes).write(self.root / RESULTS)
            self.assertRaisesRegex(ValueError, "does not count", self.report.documents)

    def test_the_results_of_an_earlier_version_leave(self):
        (self.root / RESULTS).mkdir()
        dataclasses.replace(RESULT, release="0.2.0").write(self.root / RESULTS)
        self.report.take(self.root)
        self.assertEqual(list((self.root / RESULTS).iterdir()), [])

    def test_a_sweep_is_a_table_with_our_value_in_bold(self):
        figures = [Figure(f"witnesses={count}: time", "", Samples.of([7 + count])) for count in range(4)]
        page = self.publish(name="tuning", figures=figures)[2]
        self.assertIn("| witnesses | time |\n| --- | --- |\n| 0 | 7 |\n| 1 | 8 |\n| **2** | 9 |\n| 3 | 10 |", page)
        self.assertIn(BINARY, page)

    def test_no_figure_vanishes_by_a_wrong_name(self):
        self.assertRaises(ValueError, self.with_rate, what="other")
