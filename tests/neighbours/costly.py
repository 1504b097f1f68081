"""Costly: for each route and method that a token for `batch/` may call, the request that costs most.

The lists come from the tables in the code. A route that is not named here gets a plain request.
"""

import json
import re

from tests.harness import busy, lab
from tests.harness.busy import COUNTER, PREFIX, Request

LARGE, PAYLOAD = b"v" * 200_000, b"v" * 8_000


def message(**fields):
    """Protobuf. The name of an argument is `f` and its number."""
    def varint(number):
        return bytes([number]) if number < 128 else bytes([number % 128 + 128]) + varint(number >> 7)

    def field(tag, value):
        value = value.encode() if isinstance(value, str) else value
        if isinstance(value, int):
            return varint(tag << 3) + varint(value)
        return varint(tag << 3 | 2) + varint(len(value)) + value

    return b"".join(field(int(name[1:]), value) for name, value in fields.items())


def of_http(lease):
    """What follows the path, and the body."""
    everything, instance = f"?prefix={PREFIX}", {"name": "batch", "id": f"b{COUNTER}", "port": 80}
    put, tree = {"op": "put", "key": "batch/done", "value": "v"}, {"Verb": "get-tree", "Key": PREFIX}
    locks = {"leases": [{"id": lease, "key": f"{PREFIX}{number:08}", "token": 2} for number in range(10_000)]}
    return {
        "PUT /v1/shared": ("?key=batch/large", LARGE),
        "PUT /v1/shared/{*key}": ("", LARGE),
        "GET /v1/shared": ("?prefix=batch/", b""),
        "GET /v1/shared:keys": ("?prefix=batch/", b""),
        "GET /v1/shared:count": ("?prefix=batch/", b""),
        "DELETE /v1/shared": (f"?key=batch/{COUNTER}", b""),
        "POST /v1/batch": ("", {"operations": [put | {"key": f"batch/{number}"} for number in range(1_000)]}),
        "GET /v1/consistent": (f"{everything}&limit=1000", b""),
        "GET /v1/consistent:keys": (f"{everything}&limit=1000", b""),
        "GET /v1/consistent:count": (f"{everything}&newest=true", b""),
        "GET /v1/consistent:history": ("?prefix=batch/&at=1ms&limit=1000", b""),
        "GET /v1/consistent:versions": ("?key=batch/done&limit=100", b""),
        "PUT /v1/consistent": ("?key=batch/large", LARGE),
        "PUT /v1/consistent/{*key}": ("", LARGE),
        "DELETE /v1/consistent": (f"?key={PREFIX}{COUNTER}", b""),
        "POST /v1/consistent:txn": ("", {"success": [put, {"op": "get", "key": PREFIX, "prefix": True}]}),
        "POST /v1/consistent:compact": ("?rev=2", b""),
        "POST /v1/leases": ("?ttl=60s", b""),
        "POST /v1/leases:renew": ("", locks),
        "POST /v1/leases:watch": ("", locks),
        **{f"POST /v1/{path}": (f"?lease={lease}", PAYLOAD) for path in (
            "locks/{name}/acquire", "locks/{name}/release", "elections/{name}/campaign",
            "elections/{name}/proclaim", "elections/{name}/resign")},
        "POST /v1/jobs/{name}/begin": (f"?lease={lease}&cooldown=0s", PAYLOAD),
        "POST /v1/jobs/{name}/end": ("?token=2&cooldown=0s&exit_code=0&duration=1s", b""),
        "POST /v1/services": ("", instance),
        "POST /v1/services:hold": ("", instance),
        "POST /v1/events/{name}": ("", PAYLOAD),
        "POST /v1/queries/{name}": ("", PAYLOAD),
        "GET /v1/watch": (f"?consistent={PREFIX}", b""),
        "PUT /v1/agent/service/register": ("", {"Name": "batch", "ID": f"b{COUNTER}"}),
        "PUT /v1/agent/check/register": ("", {"Name": f"c{COUNTER}", "ServiceID": "batch", "TTL": "1h"}),
        "PUT /v1/agent/check/update/{*id}": ("", {"Status": "passing", "Output": COUNTER * 500}),
        "PUT /v1/agent/service/maintenance/{*id}": (f"?enable=true&reason={COUNTER}", b""),
        "PUT /v1/agent/maintenance": ("?enable=true", b""),
        "GET /v1/kv/{*key}": ("?recurse", b""),
        "PUT /v1/kv/{*key}": ("", LARGE),
        "DELETE /v1/kv/{*key}": ("?recurse", b""),
        "PUT /v1/txn": ("", [{"KV": {"Verb": "set", "Key": "batch/done"}}, {"KV": tree}]),
        "PUT /v1/session/create": ("", {"TTL": "30s"}),
    }


def of_grpc(lease):
    """The message of each method."""
    end, queue = PREFIX[:-1] + "0", PREFIX[:-1]
    txn = message(f1=message(f1=1, f3=PREFIX, f4=0, f64=end), f2=message(f2=message(f1="batch/done")))
    leader = message(f1=queue, f2=f"{PREFIX}{1:08}", f3=2, f4=lease)
    return {
        "KV/Range": message(f1=PREFIX, f2=end, f5=2, f6=4),
        "KV/RangeStream": message(f1=PREFIX, f2=end),
        "KV/Put": message(f1="batch/large", f2=LARGE, f4=1),
        "KV/Txn": txn,
        "KV/Once": message(f1=b"\x09" + COUNTER.encode() + message(f2=1), f4=txn),
        "KV/DeleteRange": message(f1=PREFIX, f2=end, f3=1),
        "Lease/LeaseGrant": message(f1=60),
        "Lease/LeaseKeepAlive": message(f1=lease),
        "Lease/LeaseRevoke": message(f1=lease),
        "Lease/LeaseTimeToLive": message(f1=lease, f2=1),
        "Watch/Watch": message(f1=message(f1=PREFIX, f2=end, f3=1)),
        "Lock/Lock": message(f1=queue),
        "Lock/Unlock": message(f1=f"batch/{COUNTER}"),
        "Lock/Wait": message(f1=queue, f2=lease),
        "Lock/Look": message(f1=queue),
        "Election/Campaign": message(f1=queue, f3=PAYLOAD),
        "Election/Proclaim": message(f1=leader, f2=LARGE),
        "Election/Resign": message(f1=leader),
        "Election/Leader": message(f1=queue),
        "Election/Observe": message(f1=queue),
        "Auth/Authenticate": message(f1="batch", f2="wrong"),
    }


def variable(route, lease, session):
    """The value for the variable part of a path. The name of a queue covers all keys of the token."""
    values = {
        "GET /v1/kv/": PREFIX, "DELETE /v1/kv/": PREFIX, "key}": "batch/large", "/leases/": lease, "member}": "m0",
        "/jobs/": "batch%2Fjob",
        "/session/node/": "m0", "/session/": session, "/check/": "service:batch", "state}": "any",
        **dict.fromkeys(("/locks/", "/elections/", "/events/", "/queries/"), "batch%2Fk"),
    }
    return next((value for part, value in values.items() if part in route), "batch")


def requests(lease="1", session=""):
    """By the name of the route or method. The lease and the session must be the token's own."""
    found, table = {"POST /v3/kv/txn": busy.COMPARING}, (lab.REPO / "crates/api/src/routes.rs").read_text()
    special = of_http(lease)
    for method, path in re.findall(r'^ +(get|put|post|delete) "(\S+)" (?:Read|Write)', table, re.MULTILINE):
        name = f"{method.upper()} {path}"
        query, body = special.pop(name, ("", b""))
        found[name] = Request(method.upper(), re.sub(r"{.*}", variable(name, lease, session), path) + query,
                              body if isinstance(body, bytes) else json.dumps(body).encode())
    special |= of_grpc(int(lease, 16))
    table = (lab.REPO / "crates/etcd/src/methods.rs").read_text()
    for path in re.findall(r'^ +"(/\S+)", "\S*", (?:Read|Write|Anyone),', table, re.MULTILINE):
        body = special.pop(path.rpartition(".")[2], b"")
        times = 10_000 if path.endswith("KeepAlive") else 1
        found[f"GRPC {path}"] = Request("GRPC", path, (len(body).to_bytes(5, "big") + body) * times)
    if special:
        raise lab.CannotRun(f"the tables lack {list(special)}")
    return found
