"""All stories of the dashboard pass behind nginx, under a path and with the block of the manual."""

import unittest

from tests.harness import verdict
from tests.ui import stories


def main(show: verdict.Show) -> None:
    stories.Story.binary, stories.Story.is_proxied = show.binary, True
    result = unittest.TextTestRunner(verbosity=2).run(unittest.defaultTestLoader.loadTestsFromModule(stories))
    show.must(result.wasSuccessful() and result.testsRun > 0, f"{result.testsRun} stories pass behind nginx")


if __name__ == "__main__":
    verdict.run("behind-nginx", main, ["every story of the dashboard passes"])
