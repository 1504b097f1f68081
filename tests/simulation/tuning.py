#!/usr/bin/env python3
"""The commands of docs/tuning.md work: `bench/tuning` draws one plot of that page, or all of them.

The script runs in a copy, so the plots in this repository do not change.
"""

import os
import pathlib
import shutil
import sys

import lab


def plots(repository):
    return sorted(path.stem for path in (repository / "docs/tuning").glob("*.svg"))


def main(show):
    script = show.dir / "bench/tuning"
    (show.dir / "docs").mkdir()
    script.parent.mkdir()
    shutil.copy(lab.REPO / "bench/tuning", script)
    (script.parent / "shows").symlink_to(lab.HERE)
    environment = dict(os.environ, DUI_BIN=str(pathlib.Path(show.binary).resolve()))
    for names, wanted in ((["suspicion-min"], ["suspicion-min"]), ([], plots(lab.REPO))):
        command = " ".join(["bench/tuning", *names])
        show.passes(f"`{command}` works", sys.executable, script, *names, env=environment)
        show.must(plots(show.dir) == wanted, f"`{command}` draws {', '.join(wanted)}")


lab.run("tuning", main, limits=["`bench/tuning` draws one plot of docs/tuning.md, or all of them"])
