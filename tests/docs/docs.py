"""The documents: the commands of the README and the pages in docs work, and every link leads somewhere.

This show runs each block of commands, unless another test or show runs the same
commands. Such a block names that test or show. This show lists these blocks, and
checks that the named tests exist. It does not run them.

`make test` runs the same tests with the binary of its profile.
"""

import os
import pathlib

from tests.harness import lab, verdict

COMMANDS = lab.module("tests.docs.commands")
LINKS = ["cargo", "test", "--quiet", "--workspace", "--test", "tidy", "links_in_documents_lead_somewhere"]


def main(show):
    lab.need("go", "apt-get install golang-go")
    lab.need("cargo", "install Rust from https://rustup.rs")
    for program in ("jq", "openssl", "etcdctl"):
        lab.need(program, "make tools")
    environment = dict(os.environ, DUI_BIN=str(pathlib.Path(show.binary).resolve()))
    show.passes("the commands work", *COMMANDS, env=environment)
    show.passes("the blocks that did not run are listed", *COMMANDS, "--list")
    show.passes("every link leads somewhere", *LINKS, cwd=lab.REPO)


if __name__ == "__main__":
    verdict.run("docs", main, limits=[
        "every block of commands in README.md and docs works here, or names another test or show that runs its commands",
        "every link in a document leads somewhere",
    ])
