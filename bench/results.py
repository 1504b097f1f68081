"""Results: updates the table in RESULTS.md with the outputs of the latest runs.

Each show stores its whole output in `out/NAME.txt`. Its row in the table has the
result, the first figures with a limit, these limits, and the commit of the run. If
there is no output of a show, its row stays as it is.
"""

import pathlib
import re

from tests.harness import lab

HERE = pathlib.Path(__file__).resolve().parent
TABLE = HERE / "RESULTS.md"
FIGURES_MAX = 4
TEXT_MAX = 160
FIGURE = re.compile(r"median|max \d|lost: |(?<!alive): \d[\d,.]* |\d+ of \d+ |given up")


def row(path):
    """The table row for one output. `None` if the show did not finish."""
    lines = path.read_text(encoding="utf-8").splitlines()
    name = path.stem
    verdict = re.fullmatch(re.escape(name) + r": (holds|FALLS SHORT)", lines[-1]) if lines else None
    if not verdict:
        return None
    commit = re.search(r"commit ([0-9a-f]+)", lines[0])
    limits = [line.removeprefix("# limit: ") for line in lines if line.startswith("# limit: ")]
    judged = [line for line in lines if line.startswith(("ok   ", "SHORT "))]
    short = [line[6:] for line in judged if line.startswith("SHORT")]
    figures = [line[5:].split("; limit")[0] for line in judged 
               if FIGURE.search(line) and "GET /v1/members" not in line]
    told = list(dict.fromkeys(short or figures))[:FIGURES_MAX] + [f"{len(judged)} checks, {len(short)} short"]
    cells = [f"`{name}`", verdict[1].lower(), " · ".join(map(cut, told)), " · ".join(map(cut, limits)),
             commit[1] if commit else "unknown"]
    return "| " + " | ".join(cell.replace("|", "/") for cell in cells) + " |"


def cut(text):
    """Shortens a text that is too long for the table."""
    return text if len(text) <= TEXT_MAX else text[:TEXT_MAX - 1] + "…"


def main():
    """Replaces or adds the row of each output."""
    text = TABLE.read_text(encoding="utf-8")
    for path in sorted(lab.out().glob("*.txt")):
        new = row(path)
        if new is None:
            continue
        old = re.search(rf"^\| `{re.escape(path.stem)}` \|.*$", text, re.MULTILINE)
        text = text.replace(old[0], new) if old else text.rstrip("\n") + "\n" + new + "\n"
    TABLE.write_text(text, encoding="utf-8")


if __name__ == "__main__":
    main()
