"""The results, docs/benchmarks.md and the README say the same, and hide nothing."""

import dataclasses
import pathlib
import shutil
import tempfile
import unittest
from xml.etree import ElementTree

from bench import bars
from bench.report import PAGE, README, RESULTS, Report
from tests.compat.releases import RELEASES
from tests.harness.lab import REPO
from tests.harness.result import Figure, Result, Samples, release

RATE = Figure("shared", "write to disk, on a host of `dui init`", "/s", Samples.of([57_554, 50_000, 60_000]),
              "Redis", Samples.of([80_000]))
RESULT = Result("entries-speed", "make bench BENCH=entries-speed", "2026-01-02", "7 cores",
                ["dui 0.2.0 (3f2a9c0d5e6b)"], "0123456789ab", {"redis-server": "v=7.0.15"}, [], 2, [], [], [RATE])


class Repository(unittest.TestCase):
    def test_the_documents_have_the_figures_of_the_results(self):
        for path, text in Report(REPO).documents().items():
            self.assertEqual(path.read_text(encoding="utf-8"), text, f"{path} is outdated: run `make results`")


class Generator(unittest.TestCase):
    def setUp(self):
        self.root = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        for name in PAGE, README, "bench/entries_speed.py", "bench/members.py":
            (self.root / name).parent.mkdir(exist_ok=True)
            shutil.copy(REPO / name, self.root / name)
        self.report = Report(self.root)

    def publish(self, **changes):
        dataclasses.replace(RESULT, **changes).write(self.root)
        self.report.take(self.root)
        return list(self.report.documents().values())

    def test_both_documents_show_a_loss_and_what_was_not_run(self):
        page, readme = self.publish()
        self.assertIn("| 57,600/s (50,000–60,000, n=3) | Redis: 80,000/s | 0.719, **worse** |", page)
        self.assertIn("| 57,600/s | Redis: 80,000/s | 0.719, **worse** |", readme)
        self.assertIn("crashed process | **not run**", readme)
        self.assertIn("**Not run** (1 of 2): `members`", page)

    def test_a_table_names_its_result_file_its_versions_and_its_machine(self) -> None:
        page = self.publish()[0]
        self.assertIn("[entries-speed](../bench/results/entries-speed.json) (redis-server 7.0.15): "
                      "dui 0.2.0 (3f2a9c0d5e6b); 7 cores.\n\n<!-- /shared -->", page)
        self.assertEqual(page.count("entries-speed.json"), 1)

    def test_a_figure_and_its_missed_aim_stand_once(self) -> None:
        for table in "", "shared", "put":
            figure = Figure(table, "base: rate", "/s", Samples.of([777]), "etcd", Samples.of([1000]), aim=2)
            page = self.publish(figures=[RATE, figure], misses=["base: rate: 0.777 times that of etcd; aim 2"])[0]
            self.assertEqual((page.count("0.777"), page.count("2, **missed**")), (1, 1), table)

    def test_a_failure_names_no_commit_of_a_release(self) -> None:
        page = self.publish(failures=[f"{release.commit} lost a key" for release in RELEASES])[0]
        self.assertIn("`an earlier release lost a key` (see [Upgrade](upgrade.md))", page)
        for earlier in RELEASES:
            self.assertNotIn(earlier.commit, page)

    def test_less_of_a_cost_is_better(self):
        self.assertIn("0.719, better", self.publish(figures=[dataclasses.replace(RATE, unit="bytes/s")])[0])

    def test_an_aim_is_a_floor_for_a_rate_and_a_ceiling_for_a_cost(self):
        for unit, said in ("/s", "| 0.8, **missed** |"), ("ms", "| 0.8, met |"):
            self.assertIn(said, self.publish(figures=[dataclasses.replace(RATE, unit=unit, aim=0.8)])[0])

    def test_a_grid_and_its_chart_show_the_same_ratio(self):
        page, _, chart = self.publish(figures=[RATE, dataclasses.replace(RATE, table="put", what="a < b: put rate")])
        self.assertIn("| a < b | 57,600 ÷ 80,000 = 0.719, **worse** |", page)
        widths = {shape.get("fill"): shape.get("width") for shape in ElementTree.fromstring(chart)}
        self.assertAlmostEqual(float(widths[bars.OURS]) / float(widths[bars.THEIRS]), 0.719, places=2)

    def test_a_floor_stands_beside_its_rate_but_not_in_the_chart(self) -> None:
        rate = dataclasses.replace(RATE, table="put", what="base: put rate")
        page, _, chart = self.publish(figures=[RATE, rate, Figure("put", "base: one sync", "ms", Samples.of([0.25]))])
        self.assertIn("| base | 57,600 ÷ 80,000 = 0.719, **worse** | 0.25 |", page)
        self.assertNotIn("one sync", chart)

    def test_a_failure_replaces_a_success(self):
        self.publish()
        page = self.publish(failures=["too slow"])[0]
        self.assertRegex(page, r"(?s)and 0 of those held.*falls short\*\*: 1 of 2.*too slow")
        self.assertIn("7.0.15, [**falls short**](#failures)", page)

    def test_a_run_that_holds_shows_its_missed_aims(self) -> None:
        self.assertRegex(self.publish(misses=["too slow"])[0], r"<!-- misses -->\s+- .entries-speed.*: `too slow`")

    def test_only_a_run_on_this_version_counts(self) -> None:
        for count, version in enumerate(["0.2.0", release()]):
            page = self.publish(versions=[f"dui {version} (3f2a9c0d5e6b)"], release=release())[0]
            self.assertIn(f"{count} of 2 benchmarks ran on a build of {release()}, and {count} of those held", page)

    def test_a_ratio_within_the_noise_is_equal(self) -> None:
        self.assertIn("0.975, equal", self.publish(figures=[dataclasses.replace(RATE, theirs=Samples.of([59_000]))])[1])

    def test_a_trial_and_an_unknown_binary_are_no_evidence(self):
        for changes in {"trials": ["short"]}, {"versions": ["dui 0.2.0"]}, {"versions": []}:
            self.assertIn("**Not run** (2 of 2)", self.publish(**changes)[0])
        (self.root / RESULTS).mkdir()
        dataclasses.replace(RESULT, trials=["short"]).write(self.root / RESULTS)
        self.assertRaisesRegex(ValueError, "does not count", self.report.documents)

    def test_no_figure_vanishes_by_a_wrong_name(self):
        for changes in {"table": "other"}, {"what": "other"}:
            self.assertRaises(ValueError, self.publish, figures=[dataclasses.replace(RATE, **changes)])
