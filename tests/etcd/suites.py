"""Suites: runs the tests of a foreign client on etcd and on dui, and compares the results."""

import os
import re
import subprocess

from tests.harness import lab, stores

SUITE_S = 1_800
ETCD_PORT = 2_379
ETCD3GW = "etcd3gw==2.7.0"
PYTEST = ["-m", "pytest", "-rA", "--tb=no", "-p", "no:cacheprovider"]
# Matches a line of the summary. The folder of the file is omitted.
PASSED = r"^PASSED (?:\S*/)?(\S+)"


class Suite:
    """The tests of a client. It connects to localhost:2379. `passed` finds the
    names of passed tests. `count` of them must pass on dui: a suite that skips its tests exits with 0, too.
    `without` has the known differences.
    """

    def __init__(self, name, count, argv, passed, cwd, without=frozenset(), **environment):
        self.name, self.argv, self.passed, self.cwd = name, argv, passed, cwd
        self.count, self.without = count, without
        self.environment = os.environ | environment

    def passing(self):
        said = output(self.argv, SUITE_S, cwd=self.cwd, env=self.environment)
        return set(re.findall(self.passed, said, re.M))


def compare(show, suite):
    """Runs the tests of a client on etcd, and then on dui."""
    etcd = stores.Etcd(show, 3, show.dir / "etcd", ETCD_PORT)
    etcd.leader()
    expected = suite.passing()
    etcd.end()
    # The suites know neither TLS nor tokens, and their counts are published.
    dui = stores.Dui(show, 3, show.dir / "dui", 20_000, key_files=True)
    dui.leader()
    worker = dui.worker(21_000, "--etcd-port", ETCD_PORT)
    passing = suite.passing()
    worker.kill()
    dui.end()
    for test in sorted(expected | passing):
        show.say(f"     {suite.name}: {test}: etcd {'passes' if test in expected else 'fails'}, "
                 f"dui {'passes' if test in passing else 'FAILS'}")
    missing = sorted(expected - passing - suite.without)
    show.figure(suite.name.replace("==", " "), "tests", [len(passing)], "etcd", [len(expected)])
    show.must(len(passing) == suite.count, f"{suite.name}: {len(passing)} tests pass on dui; expected {suite.count}")
    show.must(expected and not missing, f"{suite.name}: of {len(expected)} tests that pass on etcd, {len(missing)} "
              "fail on dui and are no known difference" + lab.listed(missing))


def output(argv, timeout_s, **options):
    """The output of a program until it ends. After this time the program is killed."""
    try:
        said = subprocess.run([str(argument) for argument in argv], stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                              stderr=subprocess.STDOUT, timeout=timeout_s, **options).stdout
    except subprocess.TimeoutExpired as late:
        said = late.stdout or b""
    return said.decode(errors="replace")
