"""Jobs: lets `dui lock --cooldown` leave a record and a mark, and checks them in a later build."""

import re
from typing import Any

from tests.harness import joined, net, nodes
from tests.robustness.fleet import HEALTH, eventually, require

COOLDOWN, NO_COOLDOWN = ("--cooldown", "30d", "--"), ("--cooldown", "0s", "--")
SUCCESS = re.compile(r'^dui_job_last_success_timestamp_seconds\{name="(.*)"\} (\d+)$', re.MULTILINE)


def write(town: joined.Joined, manager: net.Host, name: str) -> None:
    """A run succeeds. A second one fails, and its mark stays."""
    town.dui(manager, "lock", name, *NO_COOLDOWN, "true")
    eventually("a second run", lambda: town.attempt(manager, "lock", name, *COOLDOWN, "sh", "-c", "exit 7").returncode)


def read(town: joined.Joined, manager: net.Host) -> dict[str, Any]:
    """Each job in the metrics, with its value there and with what `dui locks` says."""
    with manager.entered():
        page = nodes.ask(HEALTH, "GET", "/metrics")[1].decode()
    return {name: town.report(manager, "locks", name) | {"metric": value} for name, value in SUCCESS.findall(page)}


def require_marks(town: joined.Joined, manager: net.Host, old: dict[str, Any]) -> None:
    """The mark of each job that `read` has found skips a start. A run in spite of it continues the record."""
    for name, job in old.items():
        require(not town.dui(manager, "lock", name, *COOLDOWN, "echo", "ran"), f"{name} runs during its cooldown")
        town.dui(manager, "lock", name, *NO_COOLDOWN, "true")
        tokens = [run["token"] for run in town.report(manager, "locks", name)["runs"]]
        require(tokens[1:] == [run["token"] for run in job["runs"]], f"the runs of {name} have the tokens {tokens}")
