"""Charts: renders our Helm chart. It needs neither Helm nor a cluster."""

import pathlib

import yaml

from xtask import gotemplate

REPO = pathlib.Path(__file__).resolve().parent.parent
CHART = REPO / "deploy/helm/dui"
RELEASE = "dui"


def rendered(values, release=RELEASE, running=None):
    """The rendered text of each template, by its name. Empty results are omitted.

    `running` has the objects that are in the cluster already, by their kind and name.
    """
    chart = yaml.safe_load((CHART / "Chart.yaml").read_text())
    dot = {
        "Values": merged(yaml.safe_load((CHART / "values.yaml").read_text()), values),
        "Release": {"Name": release, "Namespace": "default"},
        "Chart": {"AppVersion": chart["appVersion"]},
    }
    # There is no cluster, so these functions return fixed values. `helm template` does the same.
    made = {
        "lookup": lambda _version, kind, _namespace, name: (running or {}).get((kind, name), {}),
        "randAlphaNum": lambda length: "a" * length,
        "randBytes": lambda _: "a2V5", "sha256sum": lambda _: "0" * 64,
    }
    templates = gotemplate.Templates(made)
    templates.load((CHART / "templates/_helpers.tpl").read_text())
    found = {}
    for path in sorted((CHART / "templates").rglob("*.yaml")):
        text = templates.render(templates.load(path.read_text()), dot)
        if text.strip():
            found[str(path.relative_to(CHART / "templates"))] = text.strip() + "\n"
    return found


def merged(base, over):
    """Returns `base`, changed by the values in `over`."""
    both = {key: merged(base[key], value) if isinstance(value, dict) and isinstance(base.get(key), dict) else value
            for key, value in over.items()}
    return {**base, **both}
