"""The commands of docs/internals/tuning.md work: `bench.tuning` draws one plot of that page, or all of them.

The script runs in a copy, so the plots in this repository do not change.
"""

import os
import pathlib
import shutil
import sys

from tests.harness import lab, verdict


def plots(repository):
    return sorted(path.stem for path in (repository / "docs/internals/tuning").glob("*.svg"))


def main(show):
    script = show.dir / "bench/tuning.py"
    (show.dir / "docs/internals").mkdir(parents=True)
    script.parent.mkdir()
    shutil.copy(lab.REPO / "bench/tuning.py", script)
    environment = dict(os.environ, PYTHONPATH=str(lab.REPO), DUI_BIN=str(pathlib.Path(show.binary).resolve()))
    for names, wanted in ((["suspicion-min"], ["suspicion-min"]), ([], plots(lab.REPO))):
        command = " ".join(["python3 -m bench.tuning", *names])
        show.passes(f"`{command}` works", sys.executable, script, *names, env=environment)
        show.must(plots(show.dir) == wanted, f"`{command}` draws {', '.join(wanted)}")


if __name__ == "__main__":
    verdict.run("tuning", main, limits=["`bench.tuning` draws one plot of docs/internals/tuning.md, or all of them"])
