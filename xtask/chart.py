"""Chart: renders the Helm chart into deploy/kubernetes, for people who do not use Helm.

    python3 -m xtask.chart                  writes the files
    python3 -m xtask.chart --check          fails if the files differ from the chart
    python3 -m xtask.chart --check --helm P the same, but renders the chart with the program P

The files do not contain the secrets. docs/key-files.md shows how to create them.
"""

import argparse
import difflib
import sys

from xtask.charts import REPO, rendered

OUT = REPO / "deploy/kubernetes"
# The values for these files. If the chart got no existing secret, it would create keys.
VALUES = {"secrets": {"existing": "dui", "workers": "dui-workers"}}
HEAD = "# Rendered from deploy/helm/dui by xtask/chart.py: change the chart.\n"


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--check", action="store_true")
    parser.add_argument("--helm", metavar="PROGRAM", default="")
    args = parser.parse_args()
    files = rendered(VALUES, helm=args.helm)
    # Omit the tests of the chart. They are not a part of the cluster.
    files = {name: HEAD + text for name, text in files.items() if "/" not in name}
    if not args.check:
        for path in OUT.glob("*.yaml"):
            path.unlink()
        for name, text in files.items():
            (OUT / name).write_text(text)
        return
    here = {path.name: path.read_text() for path in OUT.glob("*.yaml")}
    wrong = sorted(name for name in here.keys() | files.keys() if here.get(name) != files.get(name))
    if wrong:
        first = [side.get(wrong[0], "").splitlines() for side in (here, files)]
        lines = list(difflib.unified_diff(*first, f"deploy/kubernetes/{wrong[0]}", "the chart", n=1, lineterm=""))
        print(*lines[:20], sep="\n", file=sys.stderr)
        sys.exit(f"deploy/kubernetes differs from the chart ({', '.join(wrong)}): run python3 -m xtask.chart")


if __name__ == "__main__":
    main()
