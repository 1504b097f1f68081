"""dui from `cargo install --git` names its commit, runs the README's example, and forms a cluster with a lock.

There is no `--locked`, so cargo takes the newest libraries that the manifests allow.
PACKAGES_PROFILE=dev shortens the build.
"""

import os

from tests.harness import lab, verdict
from tests.packages import user

PROFILE = os.environ.get("PACKAGES_PROFILE", "release")


def main(show):
    if PROFILE != "release":
        verdict.trial(f"PACKAGES_PROFILE={PROFILE}")
    commit = user.succeed("git", "rev-parse", "HEAD", cwd=lab.REPO)[:12]
    with user.empty_directory() as root:
        show.say(f"     building with the profile {PROFILE}")
        user.cargo("install", "--git", user.GIT_URL, "--profile", PROFILE, "--root", root, "dui-cli")
        version = user.succeed(root / "bin/dui", "--version").strip()
        show.must(version.endswith(f"({commit})"), f"{version} names the commit {commit}")
        user.readme_example(show, "`cargo install`", root / "bin/dui")
        user.three_with_a_lock(show, root / "bin/dui")


if __name__ == "__main__":
    verdict.run("cargo-install", main, namespace=False, limits=[__doc__.splitlines()[0]])
