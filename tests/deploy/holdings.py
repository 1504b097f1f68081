"""Holdings: which secrets a node in a container can reach, and whether its cluster demands the proof."""

import json
import os
import pathlib
import re

from tests.harness import containers

BOTH = {"admin token", "private half"}


def of(container, admin_token):
    """The secrets of managers that are in the variables, the arguments or the mounts of a container."""
    [settings] = json.loads(containers.docker("inspect", container))
    texts = [json.dumps(settings["Config"]).encode()]
    root = pathlib.Path(f"/proc/{settings['State']['Pid']}/root")
    # Docker does not list the secrets of a Swarm among the mounts.
    for mount in {"/run/secrets", *(mount["Destination"] for mount in settings["Mounts"])}:
        top = root / mount.lstrip("/")
        paths = [top, *(pathlib.Path(folder, name) for folder, _, names in os.walk(top) for name in names)]
        texts += [path.read_bytes() for path in paths if path.is_file() and mount != "/data"]
    return among(b"\n".join(texts).decode(errors="replace"), admin_token)


def among(text, admin_token):
    """The secrets of managers that this text has."""
    found = {"admin token": admin_token in text, "private half": re.search(r"^private \S{48}", text, re.MULTILINE)}
    return {name for name, is_there in found.items() if is_there}


def proof(manager):
    """`demanded` or `optional`, if this is true of all live members of a manager's cluster. Otherwise None."""
    return proof_in(containers.docker("exec", manager, "/dui", "keys", "--json"))


def proof_in(answer):
    """The same, for the output of `dui keys --json`."""
    members = json.loads(answer).get("managers", {"members": []})["members"]
    live = [member for member in members if member["state"] == "alive"]
    said = {member["demands"] if member["keys"] else None for member in live}
    return {True: "demanded", False: "optional"}.get(said.pop()) if len(said) == 1 else None
