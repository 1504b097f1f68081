"""Cases: a program that consists of independent tests of one subject.

A case is a function with a `Case` as its argument.
With this object, the function starts processes, prints what it sees,
and checks the result. If the function raises an exception, the case has failed. The
next case still runs.
"""

import argparse
import shutil
import traceback

from tests.harness import lab, verdict

CASES = []


def case(promise, namespace=True):
    """Registers a function as a case.

    With `namespace`, the case runs in a new network namespace that only has
    loopback. Without it, the case creates its own hosts (see `net.py`).
    """
    def register(function):
        CASES.append((promise, namespace, function))
        return function
    return register


def run(name, about, install=lambda: None):
    """Runs the cases of a program, or only those that its arguments name. `install` still has the network."""
    parser = argparse.ArgumentParser(description=about)
    parser.add_argument("--only", nargs="+", choices=[function.__name__ for _, _, function in CASES])
    only = parser.parse_args().only
    if only:
        verdict.trial("--only leaves out cases")

    def main(show):
        install()
        show.binary = lab.binary()
        for promise, namespace, function in CASES:
            if only and function.__name__ not in only:
                continue
            if namespace:
                lab.enter_namespace()
            Case(show, function.__name__, promise).play(function)

    verdict.run(name, main, namespace=False, limits=[about.splitlines()[0]])


class Case(lab.Stage):
    """The environment of one case. The show collects its output and its failures."""

    def __init__(self, show, name, promise):
        super().__init__("case")
        self.show = show
        self.binary = show.binary
        self.name = name
        self.promise = promise
        self.failures = 0

    def say(self, text=""):
        """Prints a line of the show."""
        self.show.say(f"     {self.name}: {text}")

    def must(self, holds, text):
        """Records whether a condition holds."""
        self.failures += not holds
        self.show.must(holds, f"{self.name}: {text}")

    def cluster(self, **options):
        """Creates an empty cluster (see `nodes.Cluster`)."""
        return lab.Cluster(self, **options)

    def play(self, function):
        """Runs the case. Afterwards ends everything that the case has started."""
        self.show.say(f"     {self.name}: {self.promise}")
        try:
            function(self)
        except lab.FellShort as short:
            self.must(False, str(short))
        except lab.CannotRun:
            raise
        except Exception:
            self.must(False, traceback.format_exc(limit=4).strip())
        finally:
            self.end_processes()
            if self.failures:
                self.say(f"logs are kept in {self.dir}")
            else:
                shutil.rmtree(self.dir, ignore_errors=True)
