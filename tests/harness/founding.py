"""Founding: the lines with which the nodes of one cluster start, as an operator would type them.

The first manager runs `dui init`, and the other nodes paste what it prints. A restart is `dui run`.
"""

import json
import pathlib
import shutil
import tempfile

from tests.harness import joined, lab, net, nodes
from tests.harness.access import NAME, OPEN, Access

ROLES = ("manager", "worker")


class Founding:
    def __init__(self, stage: lab.Stage) -> None:
        self._files = pathlib.Path(tempfile.mkdtemp(prefix="founding-", dir=stage.dir))
        # The first manager must print to this file.
        self.out = self._files / "init.out"
        self.out.touch()
        self.tickets: dict[str, str] = {}
        self.access = OPEN

    def line(self, directory: pathlib.Path, role: str) -> list[str]:
        """The words after `dui` for the node with this data directory."""
        # A host writes its own token last, so a join that was interrupted begins again.
        if (directory / "local.token").exists():
            return ["run"]
        return ["join", self.tickets[role]] if self.tickets else ["init"]

    def finish(self, process: nodes.Process, log: object, directory: pathlib.Path, place: str) -> None:
        """Waits for the lines of `dui init`. Then saves the CA, and makes a token with the role `admin`."""

        def has_printed() -> bool:
            if process.wait(0) is not None:
                raise lab.FellShort(f"dui init ends with {process.exit}: {nodes.tail(log)}")
            return "Both lines" in self.out.read_text()

        net.wait_for(f"dui init prints its lines ({log})", has_printed, joined.PATIENCE)
        self.tickets = dict(zip(ROLES, joined.TICKET.findall(self.out.read_text()), strict=True))
        ca = self._files / "ca.pem"
        shutil.copy(directory / "ca.pem", ca)
        local = Access(ca, (directory / "local.token").read_text().strip())
        new = json.dumps({"name": NAME, "role": "admin"})
        status, text = nodes.ask(place, "POST", "/v1/tokens", new, local.headers, local.tls)
        if status not in (200, 201):
            raise lab.FellShort(f"no token at {place}: {status} {text!r}")
        self.access = Access(ca, json.loads(text)["token"])
