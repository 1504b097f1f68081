"""Instances: registers services at a node, so that its file `services` has every kind of field."""

import json
from typing import Any

from tests.harness import nodes

HTTP = {"http": "/health", "method": "HEAD", "headers": {"X-Probe": "1"}, "interval": "1h", "timeout": "2s"}
CHECKS = [HTTP, {"tcp": "", "id": "port"}, {"ttl": "90s", "deregister_after": "24h"}]
DEFINITIONS = [
    {"name": "plain"},
    {"name": "web", "port": 8080, "tags": ["v2", "grün"], "meta": {"rack": "a1"}, "weight": 3, "checks": CHECKS},
    {"name": "db", "id": "db-main", "address": "db.example", "port": 5432, "warning_weight": 2},
]


def write(node: nodes.Node) -> None:
    for definition in DEFINITIONS:
        node.post("/v1/services", json.dumps(definition))
    node.put("/v1/agent/service/maintenance/db-main?enable=true&reason=new%20disk", b"")


def read(node: nodes.Node) -> dict[str, Any]:
    """What is registered at this node. The statuses of checks are left out, because they depend on the host."""
    checks = node.get("/v1/agent/checks")
    return {
        "instances": node.get("/v1/agent/services"),
        "checks": {name: [check[field] for field in ("ServiceID", "Name", "Notes")] for name, check in checks.items()},
    }
