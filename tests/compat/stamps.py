"""Stamps: who has made each change of a consistent entry, and when. Reads them in the same form from any build."""

import json
from collections.abc import Iterable
from typing import Any

from tests.compat import accounts
from tests.harness import nodes
from tests.robustness.fleet import eventually

HISTORY = "/v1/consistent:history?prefix=&limit=1000"
# The same list, from a command.
COMMAND = ("history", "--prefix", "", "--limit", "1000", "--json")


def write(node: nodes.Node, part: str) -> None:
    """Adds the callers that other data lacks: a lease that expires, and the user of `accounts.write`."""
    lease = node.post("/v1/leases?ttl=2s")["id"]
    node.put(f"/v1/consistent/{part}/expired?lease={lease}", b"1")
    eventually("the lease expires", lambda: node.answer("GET", f"/v1/consistent/{part}/expired")[0] == 404)
    accounts.enable(node)
    accounts.log_in(node, part)
    node.put(f"/v1/consistent/{part}/own", b"1")
    accounts.disable(node)
    accounts.call(node, "user/delete", name="root")


def read(node: nodes.Node) -> dict[str, dict[str, str]]:
    """The stamps of all changes, and those of the present entries. A restore keeps only the latter."""
    revision = node.get("/v1/consistent")["revision"]
    paths = {"changes": HISTORY, "present": f"{HISTORY}&at={revision}"}
    return {kind: by_change(node.get(path)["versions"]) for kind, path in paths.items()}


def printed(output: str) -> dict[str, str]:
    """The stamps in the output of `COMMAND`."""
    return by_change(map(json.loads, output.splitlines()))


def by_change(versions: Iterable[dict[str, Any]]) -> dict[str, str]:
    line = "{at} by {by}: {cause}, flags {flags}, held {held}"
    return {f"{version['revision']} {version['key']}": line.format_map(version) for version in versions}
