"""Charts: renders our chart with Helm."""

import json
import os
import pathlib
import re
import shutil
import subprocess
from collections.abc import Mapping

REPO = pathlib.Path(__file__).resolve().parent.parent
CHART = REPO / "deploy/helm/dui"


class Refused(Exception):
    """Helm has not rendered the chart. The text is its message."""


def installed_helm() -> str:
    """The Helm on PATH, or the one that xtask/tools has installed."""
    target = pathlib.Path(os.environ.get("CARGO_TARGET_DIR", REPO / "target"))
    found = shutil.which("helm") or shutil.which(target / "helm/bin/helm")
    if not found:
        raise FileNotFoundError("helm is missing: run `make tools`")
    return str(found)


def rendered(values: Mapping[str, object], *flags: str, release: str = "dui", helm: str = "",
             chart: pathlib.Path = CHART) -> dict[str, str]:
    """The rendered text of each template, by its name. Empty results are omitted."""
    command = [helm or installed_helm(), "template", release, str(chart), "--values", "-", *flags]
    # The user's own cluster must have no part in the result.
    command += ["--kubeconfig", os.devnull, "--namespace", "default"]
    done = subprocess.run(command, input=json.dumps(values), capture_output=True, text=True)
    if done.returncode != 0:
        raise Refused(done.stderr.strip())
    documents: dict[str, list[str]] = {}
    # Helm writes the name of the template before each document.
    parts = re.split(r"^---\n# Source: dui/templates/(.*)\n", done.stdout, flags=re.MULTILINE)
    for name, text in zip(parts[1::2], parts[2::2], strict=True):
        documents.setdefault(name, []).append(text.strip() + "\n")
    return {name: "---\n".join(texts) for name, texts in documents.items()}
