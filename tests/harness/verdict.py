"""Verdict: runs a benchmark or a long test, records its checks, and says whether it holds.

The exit code is 0 if the program passes, 1 if it fails, and 2 if it cannot run. Its
whole output is stored in `target/out/NAME.txt`.
"""

import datetime
import os
import platform
import shutil
import signal
import statistics
import subprocess
import sys

from tests.harness.lab import REPO, CannotRun, Stage, binary, enter_namespace, out
from tests.harness.nodes import Cluster, FellShort

# The reasons why this run is only a trial. See `amount`.
_trials = []


class Show(Stage):
    """One run of a show: its output, its processes and its result."""

    def __init__(self, name, limits):
        super().__init__(name)
        self.name = name
        self.failures = []
        self._file = open(out() / f"{name}.txt", "w", encoding="utf-8")
        now = datetime.datetime.now(datetime.timezone.utc)
        self.say(f"# {name} · {now:%Y-%m-%d %H:%M:%S} UTC · commit {commit()}")
        self.say(f"# {platform.system()} {platform.release()} {platform.machine()} · "
                 f"{len(os.sched_getaffinity(0))} cores")
        for limit in limits:
            self.say(f"# limit: {limit}")

    def say(self, text=""):
        """Prints a line, and stores it."""
        print(text, flush=True)
        self._file.write(text + "\n")
        self._file.flush()

    def must(self, holds, text):
        """Records whether a condition holds."""
        self.say(f"{'ok  ' if holds else 'SHORT'} {text}")
        if not holds:
            self.failures.append(text)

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

    def judge(self, what, samples, unit, median_max=None, worst_max=None):
        """Prints every sample. Checks that the median and the largest sample
        are within their limits.
        """
        self.say(f"     {what}: " + " ".join(f"{sample:.1f}" for sample in samples) + f" {unit}")
        median, worst = statistics.median(samples), max(samples)
        summary = f"{what}: median {median:.1f}, worst {worst:.1f} {unit} of {len(samples)}"
        if median_max is not None:
            self.must(median <= median_max, f"{summary}; limit of the median {median_max} {unit}")
        if worst_max is not None:
            self.must(worst <= worst_max, f"{summary}; limit of the worst {worst_max} {unit}")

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
        for trial in _trials:
            show.must(False, trial)
    except FellShort as short:
        show.must(False, str(short))
    except KeyboardInterrupt:
        show.must(False, "interrupted before the end")
    except (CannotRun, OSError, subprocess.CalledProcessError) as missing:
        show.say(f"cannot run: {missing}")
        sys.exit(2)
    finally:
        show.end()
    show.say(f"{name}: " + ("FALLS SHORT" if show.failures else "holds"))
    sys.exit(1 if show.failures else 0)


def amount(variable, full):
    """How much a show does: `full`, or the value of this variable. If the value is lower than
    `full`, the run is only a trial, and the show does not hold.
    """
    value = float(os.environ.get(variable, full))
    if value < full:
        _trials.append(f"{variable}={value:g} makes this a trial: {full:g} count")
    return value


def commit():
    """The current commit. Also says whether files differ from it."""
    def git(*args):
        return subprocess.run(["git", *args], cwd=REPO, capture_output=True, text=True).stdout.strip()
    changed = git("status", "--porcelain", "--untracked-files=no")
    return (git("rev-parse", "--short=12", "HEAD") or "unknown") + (" with changes" if changed else "")
