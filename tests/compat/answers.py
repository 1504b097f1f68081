"""What a running manager really answers: exit codes, statuses, JSON fields, events and metrics.

This covers what no help and no OpenAPI document describes, such as aliases and etcd's JSON gateway.
"""

import contextlib
import json
import pathlib
import re
import signal
import time
from collections.abc import Iterator

from tests.compat import command_line
from tests.harness import nodes

COMMANDS = """
put a 1 --ttl 1h --json; set b 2 --json; get a --json; list --json; ls --json; export; del b --json
put c 3; delete c --json; get missing; event deploy v1 --json; events --json
status --json; status --cluster --json; members --json; members -o jsonl; why ann --json; why nobody
leader --json; managers --json; views --json; keys --json; health; health --ready; backup backup
put k 1 --consistent --json; put k 2 --consistent --if-absent; get k --consistent --json; list --consistent --json
lease grant 1h --json; lease list --json; lock job -- false; locks --json; elections --json
rights --json; backup --verify backup
service register web --port 80 --tag v2 --ttl 1h; service heartbeat web-80; services --json; services web --json
context add lab --addr 127.0.0.1:7777; context ls --json; context rm lab
sim --nodes 5 --json; members --addr 127.0.0.1:1; health --addr 127.0.0.1:1; run --key-file missing
"""
REQUESTS = """
GET /v1/self; GET /v1/discovery; GET /v1/members/ann; GET /v1/members/nobody; GET /v1/shared; PUT /v1/shared/d 4
POST /v1/batch {"operations":[{"op":"put","key":"e","value":"5"},{"op":"get","key":"a"}]}
POST /v1/recover?abandon_founding=true; GET /version; GET /health
POST /v3/kv/put {"key":"eA==","value":"eQ=="}; POST /v3/kv/range {"key":"eA=="}; POST /v3beta/kv/range {"key":"eA=="}
POST /v3/lease/grant {"TTL":60}; POST /v3/cluster/member/list {}; POST /v3/maintenance/status {}
"""
# Consul's routes and etcd's Auth API. A release that refuses one of them does not know it yet.
LATER_REQUESTS = """
GET /v1/catalog/services; GET /v1/catalog/service/web; GET /v1/catalog/nodes; GET /v1/catalog/datacenters
GET /v1/health/service/web; GET /v1/health/checks/web; GET /v1/health/state/any; GET /v1/status/leader
GET /v1/agent/self; GET /v1/agent/members; GET /v1/agent/services; GET /v1/agent/checks
POST /v3/auth/status {}; POST /v3/auth/role/add {"name":"shop"}; POST /v3/auth/role/list {}
"""
WRONG_USAGE = 2


def facts(binary: str, cluster: nodes.Cluster, home: pathlib.Path) -> Iterator[str]:
    """Uses the manager `ann`. What its release does not know yet gives no fact."""
    node = cluster.live[0]
    for typed in re.split("; |\n", COMMANDS.strip()):
        done = command_line.run(binary, *typed.split(), HOME=str(home))
        if done.returncode != WRONG_USAGE:
            yield f"exit dui {typed}: {done.returncode}"
            yield from fields(f"dui {typed} ", done.stdout)
    later = re.split("; |\n", LATER_REQUESTS.strip())
    for request in re.split("; |\n", REQUESTS.strip()) + later:
        method, path, *body = request.split()
        status, text = nodes.ask(node.client, method, path, "".join(body), {"Content-Type": "application/json"})
        if status == 200 or request not in later and (status != 404 or path.startswith("/v1/")):
            yield f"status {method} {path}: {status}"
            yield from fields(f"{method} {path} ", text.decode())
    yield from events(cluster, node)
    yield from metrics(nodes.ask(node.ready["health"], "GET", "/metrics")[1].decode())


def fields(place: str, text: str) -> Iterator[str]:
    """The fields of all JSON values in a text."""
    while text.startswith(("{", "[")):
        value, end = json.JSONDecoder().raw_decode(text)
        yield from shape(place, value)
        text = text[end:].lstrip()


def shape(place: str, value: object) -> Iterator[str]:
    if isinstance(value, dict):
        for name, inner in value.items():
            yield f"field {place}.{name}"
            yield from shape(f"{place}.{name}", inner)
    elif isinstance(value, list):
        for inner in value:
            yield from shape(f"{place}[]", inner)
    elif value is not None:
        yield f"field {place}: {'number' if type(value) in (int, float) else type(value).__name__}"


def events(cluster: nodes.Cluster, node: nodes.Node) -> Iterator[str]:
    """The events of a watch, while an event is published, and a worker joins and leaves."""
    awaited = {"user_event", "member_alive", "view_changed", "member_left"}
    deadline, worker = time.monotonic() + 60, None
    with contextlib.closing(nodes.connection_to(node.client, 30)) as connection:
        connection.request("GET", "/v1/watch?members&leader&shared=&events=last")
        stream = connection.getresponse()
        kind = ""
        for line in stream:
            key, _, value = line.decode().strip().partition(": ")
            if key == "event":
                kind = value
            elif key == "data":
                # A member has a round-trip time only if it happens to have been probed.
                yield from (fact for fact in fields(f"event {kind} ", value) if ".rtt_ms" not in fact)
                if kind == "complete":
                    node.post("/v1/events/last", b"v2")
                    worker = cluster.start("--role", "worker", "--discovery", "none", "--join", node.peer)
                elif worker and kind in awaited:
                    awaited.remove(kind)
                    if awaited == {"member_left"}:
                        worker.process.signal(signal.SIGTERM)
            if not awaited or time.monotonic() > deadline:
                break
    if awaited:
        raise nodes.FellShort(f"a watch with status {stream.status} lacks the events {sorted(awaited)}")


def metrics(page: str) -> Iterator[str]:
    """Each family with its type, and each series with its labels."""
    for line in page.splitlines():
        if line.startswith("# TYPE "):
            yield f"metric {line.removeprefix('# TYPE ')}"
        elif not line.startswith("#"):
            yield "series " + re.sub(r'\bversion="[^"]*"', "version", line.rpartition(" ")[0])
