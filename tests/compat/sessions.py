"""Sessions: gives a cluster Consul's keys, sessions and locks, and checks them in a later build."""

import json
from typing import Any

from tests.harness import nodes
from tests.robustness.fleet import require

# Without checks, a session outlives its node.
KINDS = {"release": {"LockDelay": "30s"}, "delete": {"TTL": "24h"}}


def write(node: nodes.Node, part: str) -> None:
    """Adds a session of each behaviour, with a key that it holds, and a key whose session has ended."""
    node.put(f"/v1/kv/consul/{part}/plain?flags={2**64 - 1}", "grün".encode())
    for name, fields in (*KINDS.items(), ("ended", {"LockDelay": "1ms"})):
        wanted = {"Name": f"{part}-{name}", "Behavior": name if name in KINDS else "release", "Checks": []}
        session = node.put("/v1/session/create", json.dumps(wanted | {"NodeChecks": []} | fields))["ID"]
        require(node.put(f"/v1/kv/consul/{part}/{name}?flags=7&acquire={session}", b"1"), f"{name} is not acquired")
    node.put(f"/v1/session/destroy/{session}", b"")


def read(node: nodes.Node) -> dict[str, Any]:
    return {
        "keys": {entry["Key"]: entry for entry in node.get("/v1/kv/consul/?recurse")},
        "sessions": {session["ID"]: session for session in node.get("/v1/session/list")},
    }


def require_locks(node: nodes.Node, old: dict[str, Any]) -> None:
    """Each session that `read` has found keeps others from its key, and its end acts on the key. Ends them all."""
    rival = node.put("/v1/session/create", json.dumps({"Checks": [], "NodeChecks": []}))["ID"]
    held = {key: entry["Session"] for key, entry in old["keys"].items() if entry.get("Session")}
    require(sorted(held.values()) == sorted(old["sessions"]), f"each session must hold one key: {held}")
    for key, session in held.items():
        require(node.put(f"/v1/kv/{key}?acquire={rival}", b"2") is False, f"{key} is acquired twice")
        node.put(f"/v1/session/renew/{session}", b"")
        node.put(f"/v1/session/destroy/{session}", b"")
        status, text = node.answer("GET", f"/v1/kv/{key}")
        expected = 404 if old["sessions"][session]["Behavior"] == "delete" else 200
        require(status == expected and session.encode() not in text, f"{key} after its session: {status} {text!r}")
