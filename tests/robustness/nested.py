"""Nested: a gRPC transaction of etcd's API that has one put inside many other transactions."""

import re
import subprocess
import urllib.parse

from tests.harness import faults
from tests.robustness.fleet import require

# The deepest nesting that a leader admits.
LEVELS_MAX = 48
# A request with this nesting can be decoded, but its log record exceeds the default limit of the decoder.
LEVELS_UNREADABLE = 49
OK, INVALID_ARGUMENT = 0, 3


def send(host, levels, key):
    """Puts `key` inside this number of `request_txn`. Returns the gRPC status and its message."""
    success, request_put, request_txn = 2, 2, 4
    txn = field(success, field(request_put, field(1, key.encode()) + field(2, b"v")))
    for _ in range(levels):
        txn = field(success, field(request_txn, txn))
    curl = ["curl", "-sS", "--noproxy", "*", "--max-time", 20, "--data-binary", "@-"]
    curl += ["--http2" if host.access.tls else "--http2-prior-knowledge"]
    curl += ["-H", "content-type: application/grpc", "-H", "te: trailers", "-D", "-", "-o", "/dev/null"]
    curl += host.access.flags("--cacert", "--oauth2-bearer")
    command = host.inside(*curl, host.access.url(f"127.0.0.1:{faults.PORT}/etcdserverpb.KV/Txn"))
    done = subprocess.run(command, input=b"\0" + len(txn).to_bytes(4, "big") + txn, capture_output=True, check=False)
    said = dict(re.findall(r"^grpc-(\w+): (.*?)\r?$", done.stdout.decode(), re.MULTILINE))
    require("status" in said, f"no answer to {levels} nested transactions: {done.stderr.decode().strip()}")
    return int(said["status"]), urllib.parse.unquote(said.get("message", ""))


def require_refusal(host):
    """The request must be refused with etcd's error for a transaction that is too large."""
    status, message = send(host, LEVELS_UNREADABLE, "too-deep")
    is_refused = status == INVALID_ARGUMENT and "too many operations" in message
    require(is_refused, f"{LEVELS_UNREADABLE} nested transactions get the gRPC status {status} {message!r}")


def field(number, content):
    """A protobuf field that has a length."""
    head, length = [number << 3 | 2], len(content)
    while length > 0x7F:
        head.append(length & 0x7F | 0x80)
        length >>= 7
    return bytes([*head, length]) + content
