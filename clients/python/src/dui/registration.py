"""Registration: how a program describes an instance and its checks to its node.

An instance is one process that serves a port under the name of its service. docs/api.md has
the limits of each field.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Literal

from .paths import duration
from .types import CheckStatus

__all__ = ["Registration", "ServiceCheck"]


@dataclass(frozen=True)
class ServiceCheck:
    """How a node checks an instance. Give exactly one of `http`, `tcp`, `grpc` and `ttl`.

    `http` is a URL, or a path at the instance. The check passes if the status is 2xx, and warns
    if it is 429. It can have a `method`, `headers` and a `body`. `tcp` is `HOST:PORT`, or
    `""` for the instance. The check passes if the port accepts. `ttl` is the longest time between
    two calls of `heartbeat`.

    Times are in seconds. `interval` is the time between two runs (default 10, at least 0.5), and
    `timeout` the longest time for one run (default 5, at most 60). `status` is the status before
    the first result (default `critical`). `deregister_after` removes the instance after the check
    was critical for so long. docs/api.md describes `grpc`, TLS, redirects and the counts.
    """

    http: str | None = None
    tcp: str | None = None
    ttl: float | None = None
    id: str | None = None
    interval: float | None = None
    timeout: float | None = None
    method: Literal["GET", "HEAD", "POST", "OPTIONS"] | None = None
    headers: Mapping[str, str] | None = None
    status: CheckStatus | None = None
    deregister_after: float | None = None
    grpc: str | None = None
    body: str | None = None
    disable_redirects: bool | None = None
    tls: bool | None = None
    tls_server_name: str | None = None
    tls_verify: bool | None = None
    failures_before_warning: int | None = None
    failures_before_critical: int | None = None
    successes_before_passing: int | None = None

    @property
    def json(self) -> dict[str, Any]:
        """The check in the form of the API."""
        times = {name: duration(getattr(self, name)) for name in ("ttl", "interval", "timeout", "deregister_after")}
        return given_fields(self, **times, headers=dict(self.headers) if self.headers else None)


@dataclass(frozen=True)
class Registration:
    """An instance to register, such as `Registration("web", 8080)`.

    `name` is the name of the service: up to 255 letters, digits and `-_.:`. `id` is unique on
    the node (default `NAME-PORT`). `address` is an IP address or a host name (default: the
    address of the node). `weight` is the weight in SRV records, and `warning_weight` replaces it
    while a check warns. Both are 1 by default.
    """

    name: str
    port: int | None = None
    id: str | None = None
    address: str | None = None
    tags: Sequence[str] = ()
    meta: Mapping[str, str] | None = None
    weight: int | None = None
    warning_weight: int | None = None
    checks: Sequence[ServiceCheck] = ()

    @property
    def json(self) -> dict[str, Any]:
        """The registration in the form of the API."""
        return given_fields(self, meta=dict(self.meta or {}), checks=[check.json for check in self.checks])


def given_fields(of: object, **converted: object) -> dict[str, Any]:
    """The fields that are not None, because a node refuses `null`. `converted` replaces fields."""
    return {name: value for name, value in {**vars(of), **converted}.items() if value is not None}
