"""OpenAPI: the Rust, Go and Python clients have a method for each operation of a node, or a reason.

This test reads their sources. The tests of each client show that the methods work.
"""

from __future__ import annotations

import os
import pathlib
import re
from typing import Any

import httpx
import pytest

REPO = pathlib.Path(__file__).parents[3]
# The sources of each client, and how they declare a public method.
CLIENTS = {
    "Rust": ("crates/client/src/*.rs", r"    pub (?:async )?fn (\w+)"),
    "Go": ("clients/go/*.go", r"func \(\w+ \*(?:Client|Leadership)\) ([A-Z]\w*)"),
    "Python": ("clients/python/src/dui/*.py", r"    (?:async )?def ([a-z]\w*)"),
}
LEFT_OUT = {
    "getIndex": "it greets people",
    "getOpenapi": "it is for generators of clients",
    "getMetrics": "it is for Prometheus",
    "listPrometheusTargets": "it is for Prometheus; `services` has the same instances",
    "getLock": "`locks` has the queue of each lock",
    "getRoom": "it is for `dui import` and `dui revert`",
    "listTiedLeases": "a holder asks its own lock",
    "releaseLock": "each lock has a lease of its own, which `release` revokes",
    "resignFromElection": "each candidate has a lease of its own, which `resign` revokes",
}
# A client calls these by itself, for the locks and leases that it keeps, and for calls that wait.
OWN_CALLS = {"renewLeases", "watchLeases", "tieLease", "enterLock", "runConsistentBatch"}
# The command needs these, so the Rust client has hidden methods for them.
HIDDEN = {("Rust", "getLock"), ("Rust", "listTiedLeases"), ("Rust", "getRoom")}
# A method has the name of its operation, with or without `get` or `list`, except for these.
METHODS = {
    "beginJob": "once", "endJob": "once",
    "acquireLock": "lock", "askMembers": "query", "campaignInElection": "campaign", "compactConsistent": "compact",
    "createInvitation": "invite", "deleteConsistentByQuery": "delete_consistent", "deleteShared": "delete",
    "deleteSharedByQuery": "delete", "demoteManager": "demote", "deregisterInstance": "deregister",
    "expelMember": "expel", "explainMember": "why", "forgetMember": "forget", "getElection": "observe",
    "getHealth": "health_report", "getLiveness": "probe", "getReadiness": "probe", "getSelf": "this",
    "getService": "services", "getShared": "entry", "getStartup": "probe", "holdInstance": "hold",
    "keepLeaseAlive": "keep_alive", "leaveCluster": "leave", "listClusterKeys": "keys", "listEventsByName": "events",
    "listShared": "page", "proclaimInElection": "proclaim", "promoteManager": "promote", "publishEvent": "publish",
    "putConsistentByQuery": "put_consistent", "putShared": "put", "putSharedByQuery": "put",
    "recoverCluster": "recover_quorum", "registerInstance": "register", "restoreBackup": "restore",
    "runBatch": "batch", "runDoctor": "doctor", "runTxn": "txn", "sendHeartbeat": "heartbeat",
    "takeQuery": "next_query", "watchCluster": "watch",
}  # fmt: skip


def plain(name: str) -> str:
    """The same for `moveLeader`, `MoveLeader` and `move_leader`. Only Go can name a method `self`."""
    return "this" if name == "Self" else name.replace("_", "").lower()


def source(pattern: str) -> str:
    """The code without its tests. Each variable part of a path becomes `{}`."""
    files = (file for file in REPO.glob(pattern) if not file.name.endswith("_test.go"))
    text = "".join(file.read_text(encoding="utf-8").partition("#[cfg(test)]")[0] for file in files)
    text = re.sub(r'" ?\+ ?escape\([\w.]+\)( ?\+ ?")?', lambda found: "{}" if found[1] else '{}"', text)
    return re.sub(r"\{[\w.()]*\}", "{}", text.replace("{CONSISTENT}", "/v1/consistent"))


@pytest.mark.parametrize("language", CLIENTS)
def test_each_operation_has_a_method_or_a_reason(start: Any, language: str) -> None:
    node = start(f"py-openapi-{os.getpid()}", "ann")
    document = httpx.get(f"http://{node.client}/openapi.json", trust_env=False).json()
    paths = {
        it["operationId"]: re.sub(r"\{\w+\}", "{}", path)
        for path, item in document["paths"].items()
        for it in item.values()
    }
    files, declaration = CLIENTS[language]
    text = source(files)
    methods = {plain(name) for name in re.findall(declaration, text)}
    listed = [*METHODS, *LEFT_OUT, *OWN_CALLS]
    wrong = [f"{name} is listed here, but the node lacks it" for name in listed if name not in paths]
    for name, path in paths.items():
        names = [METHODS[name]] if name in METHODS else [name, re.sub("^(get|list)", "", name)]
        has_method = name in OWN_CALLS or any(plain(it) in methods for it in names)
        # Helpers put some paths together from their parts.
        has_path = all(re.search(re.escape(part.rstrip("/")) + '(/?"|/{})', text) for part in path.split("{}"))
        if name not in LEFT_OUT:
            if not (has_method and has_path):
                wrong.append(f"{name} ({path}) has no method: add one, or a reason to LEFT_OUT")
        elif (language, name) in HIDDEN:
            continue
        elif name in METHODS or (has_method if path == "/" else f'"{path}"' in text):
            wrong.append(f"{name} ({path}) has a method: take it out of LEFT_OUT")
    assert not wrong, "\n".join(wrong)
