"""Environment: the settings of a client, from the variables that the `dui` command reads, too."""

from __future__ import annotations

import os
import re
from contextlib import suppress
from ipaddress import IPv6Address

from .errors import BadEnvironment

FILE_BYTES_MAX = 4 << 20
PAIR = "DUI_CLIENT_CERT and DUI_CLIENT_KEY"


def variable(name: str) -> str | None:
    """An empty variable counts as not set."""
    return os.environ.get(name) or None


def addresses() -> list[str]:
    port = variable("DUI_CLIENT_PORT") or ""
    if not re.fullmatch("[0-9]{1,5}", port) or int(port) > 65_535:
        port = "7777"
    given = [it.strip() for it in (variable("DUI_ADDR") or "").split(",") if it.strip()]
    return [with_port(it, port) for it in given or ["127.0.0.1"]]


def with_port(given: str, port: str) -> str:
    """Appends the port if the address is only a host, with or without a scheme."""
    scheme, mark, host = given.rpartition("://")
    host = host.rstrip("/")
    with suppress(ValueError):
        host = f"[{IPv6Address(host)}]"
    # A number is a port whose host is missing.
    is_name = not re.search("[:/]|^[0-9]*$", host)
    return f"{scheme}{mark}{host}:{port}" if is_name or host.endswith("]") else given


def token() -> str | None:
    path = token_file()
    return token_of_file(path) if path else variable("DUI_TOKEN")


def token_file() -> str | None:
    return None if variable("DUI_TOKEN") else variable("DUI_TOKEN_FILE")


def is_token(text: str) -> bool:
    return bool(re.fullmatch("[!-~]+", text))


def token_again(path: str) -> str | None:
    """The token that the file has now. None if it has no usable one."""
    with suppress(BadEnvironment):
        # A pipe would wait for another writer.
        if os.path.isfile(path) and (found := token_of_file(path)) and is_token(found):
            return found
    return None


def token_of_file(path: str) -> str | None:
    try:
        with open(path, "rb") as file:
            saved = file.read(FILE_BYTES_MAX + 1)
    except OSError as why:
        raise BadEnvironment(f"DUI_TOKEN_FILE: cannot read {path}: {why.strerror}") from why
    if len(saved) > FILE_BYTES_MAX:
        raise BadEnvironment(f"DUI_TOKEN_FILE: cannot read {path}: it is larger than 4 MiB")
    # Tokens are ASCII, so UTF-16, which PowerShell writes, only adds bytes that no text in UTF-8 has.
    text = saved.translate(None, b"\0\xfe\xff").decode(errors="replace").replace("\ufeff", "")
    lines = (line.partition("#")[0].strip() for line in re.split("[\r\n]", text))
    # Lines with a colon are for nodes. In a node's container, the file may have only those.
    return next((line for line in lines if line and ":" not in line), None)


def tied_leases() -> bool | None:
    given = variable("DUI_TIED_LEASES")
    if given not in (None, "true", "1", "false", "0"):
        raise BadEnvironment(f"DUI_TIED_LEASES: {given!r} is neither true nor false")
    return None if given is None else given in ("true", "1")


def certificate_files() -> tuple[str, str] | None:
    certificate, key = variable("DUI_CLIENT_CERT"), variable("DUI_CLIENT_KEY")
    if certificate and key:
        return certificate, key
    if certificate or key:
        raise BadEnvironment(f"{PAIR}: set both or neither")
    return None
