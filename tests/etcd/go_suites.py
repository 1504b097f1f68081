"""Go suites: builds foreign Go tests from the sources in Debian 13, and runs them on etcd or on dui."""

import concurrent.futures
import dataclasses
import os
import pathlib
import re
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterable, Mapping

from tests.etcd.suites import output
from tests.harness import lab, peers, verdict

PACKAGES = ("golang-1.24-go", "golang-1.24-src", "golang-etcd-server-dev", "golang-k8s-apiserver-dev",
            "golang-k8s-component-base-dev", "golang-github-coreos-pkg-dev")
SHIM = lab.REPO / "tests/etcd/etcd-shim/etcd"
TEST_S = 180
# The tests mostly wait.
AT_ONCE = 4
PASSED, FAILED, SKIPPED = "PASS", "FAIL", "SKIP"
WORDS = {PASSED: "passed", FAILED: "failed", SKIPPED: "skipped"}


def root() -> pathlib.Path:
    return peers.unpacked("go", *PACKAGES, libraries=True)


def sources(package: str) -> pathlib.Path:
    return root() / "usr/share/gocode/src" / package


def edit(package: str, replacements: Mapping[str, str]) -> None:
    """Replaces texts in the unpacked copy of a package."""
    for file in sources(package).glob("*.go"):
        before = after = file.read_text(encoding="utf-8")
        for old, new in replacements.items():
            after = after.replace(old, new)
        if after != before:
            file.write_text(after, encoding="utf-8")


def program(package: str) -> pathlib.Path:
    return root() / f"{pathlib.Path(package).name}.test"


def build(package: str) -> None:
    """Builds the program with the tests of a package. Go compiles only what has changed."""
    go = root() / "usr/lib/go-1.24"
    environment = os.environ | {"GOROOT": str(go), "GOPATH": str(root() / "usr/share/gocode"), "GO111MODULE": "off",
                                "GOCACHE": str(root() / "cache"), "GOFLAGS": "", "CGO_ENABLED": "0"}
    subprocess.run([go / "bin/go", "test", "-c", "-vet=off", "-o", program(package), package], cwd=root(),
                   env=environment, check=True)


@dataclasses.dataclass(frozen=True)
class Run:
    """One test on one store. A case is a test or a subtest that has no subtests."""

    cases: dict[str, str]
    said: str


def cases(test: str, said: str) -> dict[str, str]:
    """The outcome of each case in the output of a test."""
    told = {name: outcome for outcome, name in re.findall(r"^ *--- (PASS|FAIL|SKIP): (\S+) \(", said, re.M)}
    found = {name: outcome for name, outcome in told.items() if not any(other.startswith(f"{name}/") for other in told)}
    # A test can also crash, hang, or fail outside its subtests.
    if test not in told or (FAILED not in found.values() and not re.search(r"^PASS$", said, re.M)):
        found[test] = FAILED
    return found


class Program:
    """A built program of Go tests. Its environment leads it to one store."""

    def __init__(self, show: verdict.Show, path: pathlib.Path, cwd: pathlib.Path, store: str,
                 environment: dict[str, str]) -> None:
        self.show, self.program, self.cwd, self.store, self.environment = show, path, cwd, store, environment
        (show.dir / store).mkdir(exist_ok=True)

    def tests(self) -> list[str]:
        return subprocess.check_output([self.program, "-test.list", "^Test"], cwd=self.cwd, text=True).split()

    def run(self, tests: Iterable[str], *flags: object, at_once: int = AT_ONCE) -> dict[str, Run]:
        """The caller must have entered a namespace: without root, a thread cannot make the first one."""
        pool = concurrent.futures.ThreadPoolExecutor(at_once)
        try:
            running = {test: pool.submit(self._run, test, flags) for test in tests}
            return {test: run.result() for test, run in running.items()}
        finally:
            pool.shutdown(cancel_futures=True)

    def _run(self, test: str, flags: Iterable[object]) -> Run:
        """The test gets a network, processes and a directory of its own, which end with it."""
        # This moves only the calling thread.
        lab.enter_namespace()
        began = time.monotonic()
        with tempfile.TemporaryDirectory(dir=self.show.dir, ignore_cleanup_errors=True) as directory:
            said = output(["unshare", "--pid", "--fork", "--kill-child", self.program, "-test.v", "-test.run",
                           f"^{test}$", f"-test.timeout={TEST_S}s", *flags],
                          TEST_S + 10, cwd=self.cwd, env=self.environment | {"TMPDIR": directory})
        (self.show.dir / self.store / f"{test}.log").write_text(said, encoding="utf-8")
        run = Run(cases(test, said), said)
        self.show.say(f"     {self.store}: {test}, {time.monotonic() - began:.1f} s: {summary(run.cases)}")
        return run


class Runner(Program):
    """Runs the tests of a program on "etcd" or on "dui". They find the programs in `ETCD_BIN_DIR`."""

    def __init__(self, show: verdict.Show, package: str, store: str) -> None:
        self.binaries = show.dir / store / "bin"
        self.binaries.mkdir(parents=True)
        etcd = pathlib.Path(peers.etcd(peers.ETCD_SUITE))
        (self.binaries / "etcd").symlink_to(SHIM if store == "dui" else etcd)
        for tool in ("etcdctl", "etcdutl"):
            (self.binaries / tool).symlink_to(etcd.with_name(tool))
        super().__init__(show, program(package), sources(package), store, {
            # The shim starts hundreds of times, so it gets this Python without a launcher in between.
            "PATH": f"{pathlib.Path(sys.executable).parent}:{os.environ['PATH']}",
            "DUI_BIN": str(pathlib.Path(show.binary).resolve()), "REAL_ETCD": str(etcd),
            "ETCD_BIN_DIR": str(self.binaries),
        })


def outcomes(runs: Mapping[str, Run]) -> dict[str, str]:
    return {case: outcome for run in runs.values() for case, outcome in run.cases.items()}


def having(outcome: str, found: Mapping[str, str]) -> set[str]:
    return {case for case in found if found[case] == outcome}


def summary(found: Mapping[str, str]) -> str:
    return ", ".join(f"{len(having(outcome, found))} {word}" for outcome, word in WORDS.items())
