"""Surface: this build has the commands, flags, variables, routes, JSON fields and metrics of each release.

Each binary is described by facts, one line each, such as `flag dui put --ttl=VALUE`. A later binary may
only add facts. `DUI_BIN` selects the binary to check.
"""

import collections

from tests.compat import answers, command_line, known, openapi
from tests.compat.releases import RELEASES
from tests.harness import lab, net, nodes, verdict
from tests.robustness.fleet import binary

KINDS = "command flag variable route input output exit status field metric series".split()


def describe(show: verdict.Show, name: str, path: str) -> tuple[set[str], openapi.Document]:
    show.binary = path
    home = show.dir / name
    home.mkdir()
    cluster = show.cluster(own_addresses=False, key=show.key_file())
    node = cluster.start("--name", "ann", "--tag", "rack=a1", "--discovery", "none", "--data-dir", home / "data")
    cluster.wait("the manager has a view", lambda: node.events("view_changed"), 60)
    net.wait_for("the manager is ready", lambda: nodes.ask(node.ready["health"], "GET", "/readyz")[0] == 200, 60)
    document = openapi.Document(node.get("/openapi.json"))
    facts = {*command_line.facts(path), *document.facts(), *answers.facts(path, cluster, home)}
    cluster.end()
    (lab.out() / f"surface-{name}.txt").write_text("\n".join(sorted(facts)) + "\n")
    counts = collections.Counter(fact.split()[0] for fact in facts)
    summary = ", ".join(f"{kind} {counts[kind]}" for kind in KINDS)
    show.must(all(counts[kind] for kind in KINDS), f"{name} has facts of each kind: {summary}")
    return facts, document


def main(show: verdict.Show) -> None:
    paths = {release.commit: release.binary(show.say) for release in RELEASES}
    lab.enter_namespace()
    olds = {commit: describe(show, commit, path) for commit, path in paths.items()}
    facts, document = describe(show, "today", binary())
    for commit, (old_facts, old_document) in olds.items():
        lost = {fact for fact in old_facts - facts if not command_line.is_alias(binary(), fact)}
        known.judge(show, "surface", commit, lost | document.demands_beyond(old_document))


if __name__ == "__main__":
    verdict.run("surface", main, ["no fact of a release is lost, except the known differences"], namespace=False)
