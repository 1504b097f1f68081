"""Story: the base of short tests with a fleet. Each test has its own network, and keeps its logs if it fails."""

import shutil
import signal
import sys
import unittest

from tests.harness import lab, net
from tests.robustness.fleet import Fleet, binary


class Story(unittest.TestCase):
    def run(self, result):
        # After SIGTERM, the nodes must end too.
        signal.signal(signal.SIGTERM, signal.default_int_handler)
        before = len(result.errors + result.failures)
        self.stages = []
        try:
            return super().run(result)
        finally:
            for stage in self.stages:
                stage.end_processes()
                if len(result.errors + result.failures) > before:
                    print(f"the logs of {self.id()} are in {stage.dir}", file=sys.stderr)
                else:
                    shutil.rmtree(stage.dir)

    def fleet(self, managers, **options):
        """Managers on a new network. They do not run yet."""
        lab.enter_namespace()
        self.stages.append(lab.Stage("story", binary()))
        return Fleet(self.stages[-1], net.hosts(self.stages[-1], managers), managers, **options)
