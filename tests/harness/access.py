"""Access: what a client needs to use a cluster, in the form that each kind of client takes."""

import os
import pathlib
import ssl

# The name of the token that the harness makes.
NAME = "harness"


class Access:
    """The CA and a token of a cluster of `dui init`. Without them: a cluster that trusts its own hosts."""

    def __init__(self, ca: pathlib.Path | None = None, token: str = "") -> None:
        self.ca, self.token = ca, token
        self.tls = ssl.create_default_context(cafile=ca) if ca else None
        self.headers = {"Authorization": f"Bearer {token}"} if token else {}

    def url(self, place: str) -> str:
        return f"{'https' if self.ca else 'http'}://{place}"

    def command(self, *argv: str | os.PathLike[str]) -> list[str]:
        """A command that runs `argv` with the variables of dui's commands and clients, and of etcdctl."""
        variables = {"DUI_CA_FILE": self.ca, "DUI_TOKEN": self.token,
                     "ETCDCTL_CACERT": self.ca, "ETCDCTL_USER": self.token and f"{NAME}:{self.token}"}
        return ["/usr/bin/env", *(f"{name}={value}" for name, value in variables.items() if value), *map(str, argv)]

    def flags(self, ca: str, token: str, form: str = "{}") -> list[str]:
        """The arguments for a program whose flags have these names. `form` surrounds the token."""
        return [ca, str(self.ca), token, form.format(self.token)] if self.ca else []

    def etcdctl(self, prefix: str = "--") -> list[str]:
        return self.flags(f"{prefix}cacert", f"{prefix}user", NAME + ":{}")


OPEN = Access()
