"""Tests of the verdict: small programs try to get a better result than they deserve."""

import os
import pathlib
import subprocess
import sys
import tempfile
import unittest

from tests.harness.lab import REPO
from tests.harness.result import Result, Samples

PROGRAM = """
from tests.harness import lab, verdict
def main(show):
    show.binary = lab.binary()
    {}
verdict.run("sample", main, [], namespace=False)
"""
PASS = "show.judge('time', [1, 2, 9], 'ms', median_max=2)"


class Verdict(unittest.TestCase):
    def setUp(self):
        self.dir = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.file = self.dir / "out/sample.json"
        (self.dir / "dui").write_text("#!/bin/sh\necho 'dui 0.2.0 (3f2a9c0d5e6b+)'\n")
        (self.dir / "dui").chmod(0o755)

    def play(self, body, code, **variables):
        env = os.environ | {"CARGO_TARGET_DIR": str(self.dir), "DUI_BIN": str(self.dir / "dui")} | variables
        # A run that fails would keep its directory.
        program = PROGRAM.format(f"show.dir.rmdir(); {body}")
        done = subprocess.run([sys.executable, "-c", program], cwd=REPO, env=env, capture_output=True, text=True)
        self.assertEqual(done.returncode, code, done.stdout + done.stderr)
        return Result.read(self.file) if self.file.exists() else None

    def test_a_result_names_what_the_binary_and_the_peer_print(self):
        result = self.play(f"verdict.peer('other', 'echo', 'Other 1.2'); {PASS}", 0)
        self.assertEqual((result.versions, result.peers), (["dui 0.2.0 (3f2a9c0d5e6b+)"], {"other": "Other 1.2"}))
        self.assertEqual(result.binary, "dui 0.2.0 (3f2a9c0d5e6b+)")
        self.assertEqual((result.verdict, result.checks, result.figures[0].ours), ("holds", 1, Samples(2, 1, 9, 3)))

    def test_an_empty_run_a_missed_limit_and_a_crash_fall_short(self):
        for body in ("pass", "show.judge('time', [3], 'ms', worst_max=2)", f"{PASS}; raise ConnectionError()",
                     "show.must(False, 'lost'); raise lab.CannotRun()"):
            with self.subTest(body):
                self.assertEqual(self.play(body, 1).verdict, "falls short")

    def test_a_missed_aim_is_recorded_and_fails_nothing(self) -> None:
        result = self.play("show.aim(True, 'small'); show.aim(False, 'slow'); "
                           "show.judge('time', [3], 'ms', worst_max=2, is_aim=True); "
                           "show.figure('rate', '/s', [1], 'etcd', [2], aim=1)", 0)
        self.assertEqual([miss.partition(":")[0] for miss in result.misses], ["slow", "time", "rate"])
        self.assertRegex(self.file.with_suffix(".txt").read_text(), "(?s)MISS slow.*holds; missed aims: 3")

    def test_a_shortened_run_is_only_a_trial(self):
        self.assertEqual(self.play(f"verdict.scaled(9); {PASS}", 1, BENCH_SCALE="0.5").verdict, "only a trial")
        self.assertEqual(self.play(f"{PASS}; raise KeyboardInterrupt()", 1).verdict, "only a trial")

    def test_a_program_that_cannot_run_leaves_no_earlier_result(self):
        self.play(PASS, 0)
        self.assertIsNone(self.play("raise lab.CannotRun()", 2))

    def test_a_repeated_run_remembers_what_has_failed_with_the_same_binary(self):
        self.play("show.must(False, 'lost')", 1)
        self.assertEqual([self.play(PASS, 0).earlier_failures for _ in range(2)], [["lost"], ["lost"]])
        (self.dir / "dui").write_text("#!/bin/sh\necho 'dui 0.2.0 (0123456789ab)'\n")
        self.assertEqual(self.play(PASS, 0).earlier_failures, [])

    def test_an_edited_verdict_is_refused(self):
        self.play("show.must(False, 'lost')", 1)
        self.file.write_text(self.file.read_text().replace("falls short", "holds"))
        self.assertRaises(ValueError, Result.read, self.file)
