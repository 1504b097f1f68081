"""Release: the files and the binary of the last release without a managers' key, for tests of upgrades."""

import unittest

from tests.compat import build
from tests.compat.releases import RELEASES
from tests.harness import containers

RELEASE = next(release for release in RELEASES if release.commit == "8f292eb4")


def files():
    """Its directory `deploy`."""
    return build.source(RELEASE.commit) / "deploy"


def binary():
    return RELEASE.binary(lambda line: None)


def image(name, at_end=unittest.addModuleCleanup):
    """Builds its image under this name. `at_end` gets the call that removes the image."""
    containers.build(binary(), name, files())
    at_end(containers.docker, "image", "rm", "--force", name)
    return name
