"""Tests of the runner, and of what can be known about the long programs without running them."""

import ast
import contextlib
import dataclasses
import importlib
import inspect
import io
import os
import pathlib
import re
import signal
import tempfile
import unittest
from unittest import mock

from tests.harness import plan, runner, verdict
from tests.harness.lab import REPO, out
from tests.harness.result import RESULTS, Result
from tests.security import fuzz
from tests.simulation import bootstrap, towns

PROGRAMS = [program for folder in runner.FOLDERS.values() for program in runner.discover(REPO, folder)]
SOURCES = {path: path.read_text() for folder in runner.FOLDERS.values() for path in (REPO / folder).rglob("*.py")}
MAKEFILE = (REPO / "Makefile").read_text()


class Programs(unittest.TestCase):
    def test_each_imports_and_uses_only_what_its_modules_have(self):
        self.assertLessEqual({"members", "store", "groups", "repeat"}, {program.name for program in PROGRAMS})
        for program in PROGRAMS:
            with self.subTest(program.module):
                modules = dict(inspect.getmembers(importlib.import_module(program.module), inspect.ismodule))
                nodes = list(ast.walk(ast.parse(SOURCES[REPO / program.path])))
                variables = {node.arg for node in nodes if isinstance(node, ast.arg)}
                variables |= {node.id for node in nodes if isinstance(node, ast.Name) and type(node.ctx) is ast.Store}
                for node in nodes:
                    if isinstance(node, ast.Attribute) and ast.unparse(node.value) in modules.keys() - variables:
                        self.assertTrue(hasattr(modules[node.value.id], node.attr), ast.unparse(node))

    def test_each_writes_its_result_under_its_own_name(self):
        for program in PROGRAMS:
            names = re.findall(r'(?:verdict|cases)\.run\(\s*"(.+?)"', SOURCES[REPO / program.path])
            self.assertEqual(names, [program.name])

    def test_the_plan_names_only_programs(self):
        self.assertEqual((plan.ALONE | plan.DOCKER | plan.BUILDS) - {program.name for program in PROGRAMS}, set())

    def test_the_readme_has_each_program_once_and_in_its_part(self):
        tests = (REPO / "tests/README.md").read_text()
        release, _, soak = tests.partition("### Only in `make soak`")
        names = {kind: {it.name for it in runner.discover(REPO, folder)} for kind, folder in runner.FOLDERS.items()}
        for part, wanted in (release, names["soak"] - plan.SOAK_ONLY), (soak, plan.SOAK_ONLY):
            self.assertCountEqual(re.findall(r"(?m)^\| \[\w+/\*\*(.+?)\*\*", part), wanted)
        cells = "".join(re.findall(r"(?m)^\| `[a-z].*?\|", (REPO / "bench/README.md").read_text()))
        self.assertCountEqual(re.findall("`(.+?)`", cells), names["bench"])

    def test_no_two_have_one_name(self):
        names = [program.name for program in PROGRAMS]
        self.assertCountEqual(names, set(names))

    def test_the_files_and_modules_that_they_name_exist(self):
        for path, source in {**SOURCES, REPO / "Makefile": MAKEFILE}.items():
            named = [path.with_name(name) for name in re.findall(r'__file__\)\.with_name\("(.+?)"', source)]
            bases = {"REPO": REPO, "lab.REPO": REPO, "lab.HERE": REPO / "tests/harness"}
            for base, parts in re.findall(r'(lab\.HERE|lab\.REPO|\bREPO)((?: / "[^"]+")+)', source):
                named.append(bases[base].joinpath(*re.findall('"(.+?)"', parts)))
            for module in re.findall(r'(?:module\("|python3 -m )((?:tests|bench|xtask)(?:\.[a-z0-9_]+)+)\b', source):
                named.append(REPO / f"{module.replace('.', '/')}.py")
            missing = [file for file in named if not file.exists() and not self.is_generated(file)]
            self.assertEqual(missing, [], path)

    def test_the_rust_tests_that_they_name_exist(self):
        rust = "".join(path.read_text() for path in (REPO / "crates/managers/src").rglob("*.rs"))
        tests = re.findall(r"#\[test\]\nfn (\w+)", rust)
        named = [*bootstrap.RULES, *bootstrap.COUNTEREXAMPLES, *towns.KINDS, towns.MISTAKES]
        self.assertEqual([name for name in named if not any(test.startswith(name) for test in tests)], [])

    def test_the_fuzzer_of_http_continues_in_long_runs_and_for_an_hour_at_most(self):
        for spent, answered, further in [(600, 200_000, 2400), (600, 999_999, 600), (600, 0, 3600), (4000, 1, 200)]:
            self.assertEqual(fuzz.further_s(spent, answered), further)

    def is_generated(self, file):
        ignored = [line[1:] for line in (REPO / ".gitignore").read_text().split() if line.startswith("/")]
        return any(file.is_relative_to(REPO / place) for place in ignored)


class Runner(unittest.TestCase):
    def setUp(self):
        self.root = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        (self.root / "verdict.py").write_text("from sys import exit as run")
        for name, code in {"tests/a/bad": 1, "tests/a/good_one": 0, "tests/b/unable": 2, "bench/quick": 0}.items():
            path = self.root / f"{name}.py"
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_text(f'import verdict\nif __name__ == "__main__":\n    verdict.run({code})\n')
        (self.root / "tests/__init__.py").touch()
        self.enterContext(mock.patch.dict("os.environ", CARGO_TARGET_DIR=str(self.root)))

    def says(self, command, code, pattern):
        output = io.StringIO()
        with contextlib.redirect_stdout(output), contextlib.redirect_stderr(output):
            self.assertEqual(runner.main(self.root, command.split()), code)
        self.assertRegex(output.getvalue(), f"(?s){pattern}")

    def test_it_goes_on_after_a_failure_and_sums_up(self):
        self.says("soak", 1, "bad +FALLS SHORT.*good-one +holds.*unable +CANNOT RUN.*1 of 3 hold")

    def test_the_summary_has_the_missed_aims(self) -> None:
        Result("quick", "", "", "", [], "", {}, [], 1, [], [], [], misses=["too slow"]).write(out())
        self.says("bench", 0, "quick +holds.*missed aim: too slow.*1 of 1 hold")

    def test_a_name_selects_a_program_or_a_subject(self):
        self.says("soak good-one quick", 0, "2 of 2 hold")
        self.says("soak b/", 1, "unable.*0 of 1 hold")
        self.says("bench", 0, "quick.*1 of 1 hold")

    def test_a_release_runs_each_test_that_is_not_kept_for_soak(self):
        with mock.patch.object(plan, "SOAK_ONLY", {"bad"}):
            self.says("release", 1, "good-one +holds.*unable +CANNOT RUN.*1 of 2 hold")

    def test_it_leaves_out_only_what_has_held_with_this_binary(self):
        (self.root / RESULTS).mkdir()
        held = Result("bad", "", "", "", [], "", {}, [], 1, [], [], [], commit="abc", seconds=7)
        held.write(self.root / RESULTS)
        for commit, command, outcome in [("abc", "soak", "held before +7 s"), ("abc", "soak bad", "FALLS SHORT"),
                                         ("def", "soak", "FALLS SHORT")]:
            with mock.patch.object(verdict, "under_test", return_value=("", commit)):
                self.says(command, 1, f"bad +{outcome}")
        for change in {"failures": ["lost"]}, {"trials": ["short"]}, {"commit": "abc+"}, {"commit": ""}:
            later = dataclasses.replace(held, **change)
            later.write(out())
            with mock.patch.object(verdict, "under_test", return_value=("", later.commit)):
                self.says("soak", 1, "bad +FALLS SHORT")

    def test_programs_share_the_machine_only_as_the_plan_allows(self):
        def fits(*names):
            first, *others = (next(it for it in PROGRAMS if it.name == name) for name in names)
            return runner.fits(first, others)

        self.assertTrue(fits("members") and fits("busy-cpus") and fits("deb", "news", "clocks"))
        for names in [("members", "news"), ("news", "busy-cpus"), ("deb", "matrix"), ("embed", "cargo-install"),
                      ("news", *["clocks"] * plan.AT_ONCE)]:
            self.assertFalse(fits(*names), names)

    def test_a_build_gives_way_to_the_other_programs(self):
        (self.root / "tests/a/embed.py").write_text("import signal\nsignal.pause()\n")
        process = runner.start(self.root, runner.Program(pathlib.Path("tests/a/embed.py"), ""), is_quiet=True)
        self.addCleanup(process.wait)
        self.addCleanup(process.kill)
        self.assertEqual(os.getpriority(os.PRIO_PROCESS, process.pid), 19)

    def test_an_interrupt_ends_each_program_that_runs(self):
        os.mkfifo(pipe := self.root / "started")
        program = ('import os, pathlib, signal, verdict\nif __name__ == "__main__":\n'
                   f'    pipe = pathlib.Path("{pipe}")\n    {{}}\n    verdict.run(signal.pause())\n')
        (self.root / "tests/a/bad.py").write_text(program.format("pipe.write_text('')"))
        (self.root / "tests/a/good_one.py").write_text(
            program.format("pipe.read_text(); os.kill(os.getppid(), signal.SIGUSR1)"))
        self.addCleanup(signal.signal, signal.SIGUSR1, signal.signal(signal.SIGUSR1, signal.default_int_handler))
        self.says("soak a/", 1, "interrupted.*0 of 2 hold")
        self.assertRaises(ChildProcessError, os.wait)

    def test_an_unknown_name_gives_the_list_before_anything_runs(self):
        self.says("soak good-one nonsense", 2, "^a/ +bad.*unable.*no program 'nonsense'")
