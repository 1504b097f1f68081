"""Cases: shows that check the binary against a numbered list. Each file has one subject.

A case is a function with a `Case`
as its argument. With this object, the function starts processes, prints what it sees,
and checks the result. If the function raises an exception, the case has failed. The
next case still runs.
"""

import argparse
import traceback

from tests.harness import lab, verdict

CASES = []


def case(entry, promise, namespace=True):
    """Registers a function as a case of an entry. `entry` is the number in the list.

    With `namespace`, the case runs in a new network namespace that only has
    loopback. Without it, the case creates its own hosts (see `net.py`).
    """
    def register(function):
        CASES.append((entry, promise, namespace, function))
        return function
    return register


def run(name, about):
    """Runs all cases of a show. `--only 8,9` only runs the cases of these entries."""
    parser = argparse.ArgumentParser(description=about)
    parser.add_argument("--only", help="entries, comma-separated; the show is all of them")
    only = [int(entry) for entry in (parser.parse_args().only or "").split(",") if entry]

    def main(show):
        show.binary = lab.binary()
        chosen = [one for one in CASES if not only or one[0] in only]
        red = set()
        for entry, promise, namespace, function in chosen:
            if namespace:
                lab.enter_namespace()
            one = Case(show, entry, promise)
            one.play(function)
            if one.failures:
                red.add(entry)
        played = sorted({one[0] for one in chosen})
        kept = [str(entry) for entry in played if entry not in red]
        show.say(f"     kept: {', '.join(kept) or 'none'}; broken: {', '.join(map(str, sorted(red))) or 'none'}")

    verdict.run(name, main, namespace=False, limits=[about.splitlines()[0]])


class Case(lab.Stage):
    """The environment of one case. The show collects its output and its failures."""

    def __init__(self, show, entry, promise):
        super().__init__(f"case-{entry}")
        self.show = show
        self.binary = show.binary
        self.entry = entry
        self.promise = promise
        self.failures = 0

    def say(self, text=""):
        """Prints a line of the show."""
        self.show.say(f"     {self.entry}: {text}")

    def must(self, holds, text):
        """Records whether a condition holds."""
        self.failures += not holds
        self.show.must(holds, f"{self.entry}: {text}")

    def cluster(self, **options):
        """Creates an empty cluster (see `nodes.Cluster`)."""
        return lab.Cluster(self, **options)

    def play(self, function):
        """Runs the case. Afterwards ends everything that the case has started."""
        self.show.say(f"     {self.entry}: {self.promise}")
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
