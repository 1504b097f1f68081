"""Busy: a careless client, which sends one request in a loop on many connections."""

import base64
import functools
import json
import subprocess
import typing
from collections.abc import Callable, Sequence

from tests.harness import lab, stores
from tests.harness.access import Access

# In a path or a small body, this becomes the number of the request.
COUNTER = "NNNNNNNN"
PREFIX = "batch/k/"


class Request(typing.NamedTuple):
    """The method is one of HTTP, or GRPC."""

    method: str
    path: str
    body: bytes = b""


def encoded(text: str) -> str:
    return base64.b64encode(text.encode()).decode()


def put(key: str, size: int) -> dict[str, str]:
    return {"key": encoded(key), "value": encoded("v" * size)}


# Each voter compares all keys of `fill` for this transaction.
COMPARING = Request("POST", "/v3/kv/txn", json.dumps({
    "compare": [{"key": encoded(PREFIX), "range_end": encoded(PREFIX[:-1] + "0"), "target": "VERSION",
                 "result": "GREATER", "version": 0}],
    "success": [{"request_put": put("batch/done", 1)}],
}).encode())
LARGE_PUT = Request("POST", "/v3/kv/put", json.dumps(put("batch/large", 200_000)).encode())


def fill(call: Callable[[str, dict[str, object]], object], count: int, size: int = 8, prefix: str = PREFIX) -> None:
    """Writes keys by `call`, which takes a method of etcd's JSON gateway and its request."""
    for first in range(0, count, 125):
        keys = (f"{prefix}{number:08}" for number in range(first, min(count, first + 125)))
        call("kv/txn", {"success": [{"request_put": put(key, size)} for key in keys]})


@functools.cache
def program() -> str:
    lab.need("go", "apt-get install golang-go")
    path = str(lab.target().resolve() / "go-flood")
    subprocess.run(["go", "build", "-o", path, lab.HERE / "flood/main.go"], check=True)
    return path


def flood(stage: lab.Stage, access: Access, places: Sequence[str], request: Request, connections: int,
          seconds: int = 300) -> stores.Running:
    """Its `report` has the `answers` by status, and `slowest_s`."""
    plan = stage.dir / f"flood-{len(stage.processes)}.json"
    plan.write_text(json.dumps({
        "urls": [access.url(place) for place in places], "ca": access.ca.read_text() if access.ca else "",
        "token": access.token, "method": request.method, "path": request.path,
        "body": base64.b64encode(request.body).decode(), "connections": connections, "seconds": seconds,
    }))
    running = stores.Running(stage, [program(), plan])
    running.result()
    return running
