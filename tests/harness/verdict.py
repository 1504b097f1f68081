"""Verdict: runs a benchmark or a long test, records its checks, and says whether it holds.

The exit code is 0 if the program passes, 1 if it fails, and 2 if it cannot run. Its
whole output is stored in `target/out/NAME.txt`, and its result in `target/out/NAME.json`.
"""

import datetime
import functools
import os
import pathlib
import shlex
import shutil
import signal
import statistics
import subprocess
import sys
import time
import traceback
from collections.abc import Sequence

from tests.harness.lab import REPO, CannotRun, Stage, binary, enter_namespace, out
from tests.harness.nodes import Cluster, FellShort
from tests.harness.result import HOLDS, RESULTS, Figure, Result, Samples, hardware, latest, release

FAILURE_CHARS_MAX = 240
# The reasons why this run is only a trial. See `amount`.
_trials: list[str] = []
_versions: list[str] = []
_peers: dict[str, str] = {}
# The variables that have changed the size of this run.
_variables: dict[str, str] = {}


class Show(Stage):
    """One run of a show: its output, its processes and its result."""

    def __init__(self, name, limits):
        super().__init__(name)
        self.name = name
        self.limits = list(limits)
        self.checks = 0
        self.failures = []
        self.misses = []
        self.figures = []
        self.checkout = checkout()
        self.release, self.commit = under_test()
        earlier = latest(name, out(), REPO / RESULTS)
        is_repeated = earlier and earlier.commit == self.commit
        self.earlier_failures = earlier.earlier_failures + earlier.failures if earlier and is_repeated else []
        self.began = time.monotonic()
        # If this run is killed, the result of an earlier run must not pass for its own.
        (out() / f"{name}.json").unlink(missing_ok=True)
        self._file = open(out() / f"{name}.txt", "w", encoding="utf-8")
        now = datetime.datetime.now(datetime.timezone.utc)
        self.say(f"# {name} · {now:%Y-%m-%d %H:%M:%S} UTC · {hardware()}")
        for limit in limits:
            self.say(f"# limit: {limit}")

    @property
    def binary(self) -> str:
        """The dui under test. The result names every binary that is assigned here."""
        return self._binary

    @binary.setter
    def binary(self, path: str) -> None:
        self._binary = path
        if path:
            tested(str(path))

    def say(self, text=""):
        """Prints a line, and stores it."""
        print(text, flush=True)
        self._file.write(text + "\n")
        self._file.flush()

    def must(self, holds, text):
        """Records whether a condition holds."""
        self.say(f"{'ok  ' if holds else 'SHORT'} {text}")
        self.checks += 1
        if not holds:
            self.failures.append(text)

    def aim(self, holds: bool, text: str) -> None:
        """Records whether a figure reaches a goal for speed or size. A miss is reported, and fails nothing."""
        self.say(f"{'met ' if holds else 'MISS'} {text}")
        if not holds:
            self.misses.append(text)

    def passes(self, what, *argv, **options):
        """Runs tests, which must pass. Prints each line of their output at once."""
        tests = subprocess.Popen([str(arg) for arg in argv], stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                                 stderr=subprocess.STDOUT, text=True, **options)
        try:
            for line in tests.stdout:
                self.say(f"     {line.rstrip()}")
        except KeyboardInterrupt:
            # The tests then end the processes that they have started.
            tests.terminate()
            raise
        finally:
            tests.wait()
        self.must(tests.returncode == 0, what)

    def figure(self, what: str, unit: str, ours: Sequence[float],
               peer: str = "", theirs: Sequence[float] = (), aim: float | None = None) -> None:
        """Prints the samples of dui and of a peer, and records them. bench/tables.py selects those for the manual."""
        for label, samples in ((what, ours), (f"{what}: {peer}", theirs)):
            if samples:
                self.say(f"     {label}: " + " ".join(f"{sample:,.2f}" for sample in samples) + f" {unit}")
        figure = Figure(what, unit, Samples.of(ours), peer, Samples.of(theirs) if peer else None, aim)
        self.figures.append(figure)
        if figure.meets_aim is not None:
            self.aim(figure.meets_aim, f"{what}: {figure.ratio:g} times that of {peer}; aim {aim:g}")

    def judge(self, what, samples, unit, median_max=None, worst_max=None, peer="", theirs=(), is_aim=False):
        """Records a figure. Checks that the median and the largest sample
        are within their limits. With `is_aim`, these are aims.
        """
        self.figure(what, unit, samples, peer, theirs)
        median, worst = statistics.median(samples), max(samples)
        summary = f"{what}: median {median:.1f}, worst {worst:.1f} {unit} of {len(samples)}"
        check, bound = (self.aim, "aim") if is_aim else (self.must, "limit")
        if median_max is not None:
            check(median <= median_max, f"{summary}; {bound} of the median {median_max} {unit}")
        if worst_max is not None:
            check(worst <= worst_max, f"{summary}; {bound} of the worst {worst_max} {unit}")

    def cluster(self, **options):
        """Creates an empty cluster (see `Cluster`)."""
        return Cluster(self, **options)

    def grown(self, workers, cluster=None):
        """Starts an encrypted cluster with this number of workers. Waits until all see one another.
        """
        cluster = cluster or self.cluster(key=self.key_file())
        seed = cluster.start()
        cluster.wait("the seed is ready", lambda: seed.ready, 10)
        for _ in range(workers - 1):
            cluster.start("--join", seed.peer)
        cluster.wait_all_see_all(60)
        return cluster

    def result(self) -> Result:
        is_benchmark = pathlib.Path(sys.argv[0]).parent.name == "bench"
        command = ["make", *(("bench", f"BENCH={self.name}") if is_benchmark else ("soak", f"SOAK={self.name}"))]
        if sys.argv[1:] and (module := sys.modules["__main__"].__spec__):
            command = ["python3", "-m", module.name, *sys.argv[1:]]
        failures = [" ".join(text.replace(f"{self.dir}/", "").replace(f"{REPO}/", "").split())[:FAILURE_CHARS_MAX]
                    for text in self.failures]
        return Result(
            name=self.name, command=shlex.join([*map("=".join, _variables.items()), *command]),
            date=datetime.date.today().isoformat(), hardware=hardware(), versions=list(dict.fromkeys(_versions)),
            checkout=self.checkout, peers=_peers, conditions=self.limits, checks=self.checks, failures=failures,
            trials=_trials, figures=self.figures, misses=self.misses, release=self.release, commit=self.commit,
            seconds=round(time.monotonic() - self.began), earlier_failures=self.earlier_failures)

    def end(self):
        """Ends every process of the show. Keeps the logs only if the show has failed."""
        self.end_processes()
        if self.failures:
            self.say(f"     logs are kept in {self.dir}")
        else:
            shutil.rmtree(self.dir, ignore_errors=True)


def run(name, main, limits, namespace=True):
    """Runs a show, prints its result, and exits.

    With `namespace`, the show gets the release binary and its own network.
    """
    # Treat SIGTERM like Ctrl-C. So the nodes of the show always end with it.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    show = Show(name, limits)
    try:
        if namespace:
            show.binary = binary()
            enter_namespace()
        main(show)
        if not (show.checks or show.figures):
            show.must(False, "nothing was checked or measured")
    except FellShort as short:
        show.must(False, str(short))
    except KeyboardInterrupt:
        trial("interrupted before the end")
    except Exception as error:
        # After the preparation, an error of the system is a finding: a dead node refuses connections.
        is_preparing = not (show.processes or show.checks or show.figures)
        is_missing = is_preparing and isinstance(error, OSError | subprocess.CalledProcessError)
        if (is_missing or isinstance(error, CannotRun)) and not show.failures:
            show.say(f"cannot run: {error}")
            sys.exit(2)
        show.say(traceback.format_exc())
        show.must(False, f"ended early: {error!r}")
    finally:
        show.end()
    result = show.result()
    result.write(out())
    for line in (*result.versions, *result.peers.values(), *result.trials):
        show.say(f"# {line}")
    show.say(f"{name}: {result.verdict}" + (f"; missed aims: {len(result.misses)}" if result.misses else ""))
    sys.exit(0 if result.verdict == HOLDS else 1)


def trial(reason: str) -> None:
    """Marks this run as less than a full one. It cannot hold, and its result is not published."""
    if reason not in _trials:
        _trials.append(reason)


def amount(variable, full):
    """How much a show does: `full`, or the value of this variable. If the value is lower than
    `full`, the run is only a trial, and the show does not hold.
    """
    value = float(os.environ.get(variable, full))
    if value != full:
        _variables[variable] = f"{value:g}"
    if value < full:
        trial(f"{variable}={value:g} makes this a trial: {full:g} count")
    return value


def scaled(full: int, least: int = 1) -> int:
    """A count or a duration of a benchmark. `BENCH_SCALE=0.1` makes it a tenth, for a trial."""
    return max(least, round(full * amount("BENCH_SCALE", 1)))


@functools.cache
def tested(*command: str) -> None:
    """Records the version of the dui that this command starts."""
    _versions.append(subprocess.check_output([*command, "--version"], text=True).strip())


@functools.cache
def peer(name: str, *command: str) -> None:
    """Records the first line that this command prints as the version of another program."""
    # wrk prints its version, and exits with 1.
    said = subprocess.run(command, stdout=subprocess.PIPE, text=True).stdout.partition("\n")[0]
    if not said:
        raise CannotRun(f"`{shlex.join(command)}` prints no version")
    _peers[name] = said


def checkout() -> str:
    """The commit of this repository, with a + if files differ from it."""
    describe = ["git", "describe", "--always", "--abbrev=12", "--exclude=*", "--dirty=+"]
    return subprocess.run(describe, cwd=REPO, capture_output=True, text=True).stdout.strip() or "unknown"


def under_test() -> tuple[str, str]:
    """The version of the binary under test and its commit, also if it is not built yet. The commit may be empty."""
    if shutil.which(given := os.environ.get("DUI_BIN", "")):
        _, version, *commit = subprocess.check_output([given, "--version"], text=True).split()
        return version, "".join(commit).strip("()")
    return release(), subprocess.check_output([REPO / "xtask/commit"], text=True).strip()
