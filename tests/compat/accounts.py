"""Accounts: gives a cluster users and roles, and checks them in a later build."""

import base64
import json
from typing import Any

from tests.harness import nodes
from tests.robustness.fleet import require

PASSWORD = "größe:1"


def write(node: nodes.Node, part: str) -> None:
    """Adds the user `part`, who may read the keys below `part/`, and write one of them."""
    read = {"permType": "READ", "key": coded(f"{part}/"), "range_end": coded(f"{part}0")}
    both = {"permType": "READWRITE", "key": coded(f"{part}/own")}
    for name in (part, f"{part}-deleted"):
        call(node, "role/add", name=name)
        call(node, "user/add", name=name, password="replaced")
        call(node, "user/grant", user=part, role=name)
    for permission in (read, both):
        call(node, "role/grant", name=part, perm=permission)
    call(node, "user/changepw", name=part, password=PASSWORD)
    call(node, "user/add", name=f"{part}-certificate", options={"no_password": True})
    call(node, "user/delete", name=f"{part}-deleted")
    call(node, "role/delete", role=f"{part}-deleted")


def enable(node: nodes.Node) -> None:
    """From now on, the node is used as root."""
    call(node, "user/add", name="root", password=PASSWORD)
    call(node, "user/grant", user="root", role="root")
    call(node, "enable")
    log_in(node, "root")


def disable(node: nodes.Node) -> None:
    """From now on, the node is used without a login."""
    log_in(node, "root")
    call(node, "disable")
    node.headers = {}


def log_in(node: nodes.Node, name: str) -> None:
    """The following requests to this node are made as this user."""
    node.headers = {}
    node.headers = {"Authorization": "Bearer " + call(node, "authenticate", name=name, password=PASSWORD)["token"]}


def read(node: nodes.Node) -> dict[str, Any]:
    """All users with their roles, and all roles with their permissions."""
    return {
        "users": {name: call(node, "user/get", name=name) for name in call(node, "user/list")["users"]},
        "roles": {name: call(node, "role/get", role=name) for name in call(node, "role/list")["roles"]},
    }


def require_rights(node: nodes.Node, part: str) -> None:
    """The user that `write` has added can log in, and has no more rights than it was given."""
    log_in(node, part)
    for method, key, expected in (("GET", f"{part}/text", 200), ("PUT", f"{part}/text", 403), ("GET", "other", 403)):
        status, text = node.answer(method, f"/v1/consistent/{key}")
        require(status == expected, f"{method} {key} as {part}: {status} {text!r}")


def call(node: nodes.Node, method: str, **request: Any) -> dict[str, Any]:
    answer = node.post(f"/v3/auth/{method}", json.dumps(request))
    return {name: part for name, part in answer.items() if name != "header"}


def coded(text: str) -> str:
    return base64.b64encode(text.encode()).decode()
