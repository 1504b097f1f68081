"""Joined: a cluster of `dui init` and `dui join`, and the commands that an operator types on its hosts.

The harness adds no flag. Variables select JSON logs, and keep each host's files in the stage's directory.
"""

import json
import os
import pathlib
import re
import socket
import ssl
import subprocess
from collections.abc import Callable, Sequence
from typing import Any

from tests.harness import lab, net, nodes

PATIENCE = 60
PORT = 7777
TICKET = re.compile(r"dui1\.[\w-]+")


def url(host: net.Host) -> str:
    return f"https://{host.ip}:{PORT}"


class Node(net.HostNode):
    """A node that remembers its line. Its output has the lines for other hosts, or the reason of its end."""

    def __init__(self, stage: lab.Stage, host: net.Host, argv: Sequence[object], words: Sequence[object]) -> None:
        self.words = words
        self.out = stage.dir / f"host{host.number}-{len(stage.processes):04}.out"
        self.out.touch()
        super().__init__(stage, host, argv, str(self.out.with_suffix(".log")), self.out)

    def logged(self) -> str:
        return pathlib.Path(self.log).read_text()

    def tickets(self) -> list[str]:
        """The tokens that `dui init` prints: for managers, and for workers."""
        net.wait_for(f"the lines of {self.log}", lambda: "Both lines" in self.out.read_text(), PATIENCE)
        return TICKET.findall(self.out.read_text())


class Joined(nodes.Cluster):
    """Requests come from the host `laptop`, which runs no node."""

    def __init__(self, stage: lab.Stage, laptop: net.Host) -> None:
        super().__init__(stage)
        self.laptop = laptop
        self.ca = stage.dir / "ca.pem"

    def data_dir(self, host: net.Host) -> pathlib.Path:
        return pathlib.Path(self.show.dir, f"state{host.number}", "dui")

    def argv(self, host: net.Host, *words: object, env: Sequence[str] = ()) -> list[str]:
        is_preloaded = any(it.startswith("LD_PRELOAD=") for it in env)
        binary = lab.dynamic(self.show.binary) if is_preloaded else self.show.binary
        return ["/usr/bin/env", f"XDG_STATE_HOME={self.data_dir(host).parent}", "DUI_LOG_FORMAT=json",
                f"XDG_CONFIG_HOME={self.show.dir}/config{host.number}", *env, binary, *map(str, words)]

    def launch(self, host: net.Host, *words: object, env: Sequence[str] = ()) -> Node:
        """Starts a node, and does not wait for it."""
        node = Node(self.show, host, self.argv(host, *words, env=env), words)
        self.all.append(node)
        self.live.append(node)
        return node

    def run(self, host: net.Host, *words: object, env: Sequence[str] = ()) -> Node:
        """Starts a node, and waits until it knows a leader."""
        node = self.launch(host, *words, env=env)
        self.logs(node, "leader_changed")
        return node

    def logs(self, node: Node, event: str) -> None:
        """Waits until a node is ready and has logged this event."""

        def has_logged() -> bool:
            if node.process.wait(0) is not None:
                raise lab.FellShort(f"{node.log} ends before {event}: {nodes.tail(node.log)}")
            node.read()
            return bool(node.ready and node.events(event))

        self.until(f"{event} in {node.log}", has_logged)

    def kill(self, *some: Node) -> None:
        for node in some:
            self.gone(node)
            node.process.kill()

    def found(self, managers: Sequence[net.Host], workers: Sequence[net.Host], *flags: object) -> list[Node]:
        """One line on each host, with `flags` on the managers. Then saves the CA, and makes a token that may write."""
        first = self.run(managers[0], "init", *flags)
        self.for_managers, self.for_workers = first.tickets()
        for host in managers[1:]:
            self.launch(host, "join", self.for_managers, *flags)
        for host in workers:
            self.launch(host, "join", self.for_workers)
        self.settle()
        self.until("all managers vote", lambda: self.voters(first.host) == len(managers))
        self.ca.write_text(self.dui(first.host, "tls", "ca"))
        self.token = self.new_token(first.host, "app")
        self.until("all nodes serve", lambda: all(self.serves(node.host) for node in self.live))
        return list(self.live)

    def settle(self) -> Node:
        """Waits until all see all and follow a live leader, and returns it."""
        self.wait_all_see_all(PATIENCE)

        def leading() -> list[Node]:
            return [node for node in self.live if node.id == (self.leader() or {}).get("id")]

        self.wait("all know the leader", leading, PATIENCE)
        return leading()[0]

    def until(self, what: str, condition: Callable[[], object]) -> None:
        net.wait_for(what, condition, PATIENCE)

    def attempt(self, host: net.Host, *words: object, env: Sequence[str] = ()) -> subprocess.CompletedProcess[str]:
        """Runs a command to its end."""
        return subprocess.run(host.inside(*self.argv(host, *words, env=env)), env={"PATH": os.environ["PATH"]},
                              stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=PATIENCE)

    def dui(self, host: net.Host, *words: object, env: Sequence[str] = ()) -> str:
        """The output of a command that must succeed."""
        done = self.attempt(host, *words, env=env)
        if done.returncode != 0:
            raise lab.FellShort(f"dui {words} on {host.ip}: {done.stdout}{done.stderr}")
        return done.stdout

    def report(self, host: net.Host, *words: object) -> dict[str, Any]:
        return dict(json.loads(self.dui(host, *words, "--json")))

    def invite(self, host: net.Host, *flags: object) -> str:
        return str(self.report(host, "invite", *flags)["token"])

    def new_token(self, host: net.Host, name: str, *flags: object) -> str:
        return self.dui(host, "token", "create", "--role", "write", "--name", name, *flags).strip()

    def voters(self, host: net.Host) -> int:
        listed = self.report(host, "managers")
        return 0 if listed["changing"] else sum(row["part"] in ("leader", "voter") for row in listed["managers"])

    def keys(self, host: net.Host) -> set[str]:
        """The fingerprints of all cluster keys that a member has."""
        return {row["key"] for row in self.report(host, "keys")["keys"]}

    def status(self, host: net.Host, token: str, method: str = "GET", path: str = "/v1/members") -> int | str:
        """The status of a request on a new, verified connection, or the error of that connection."""
        tls, headers = ssl.create_default_context(cafile=self.ca), {"Authorization": f"Bearer {token}"}
        try:
            with self.laptop.entered():
                return int(nodes.ask(f"{host.ip}:{PORT}", method, path, None, headers, tls)[0])
        except OSError as error:
            return repr(error)

    def write(self, host: net.Host) -> int | str:
        return self.status(host, self.token, "PUT", "/v1/consistent/probe")

    def serves(self, host: net.Host) -> bool:
        return self.write(host) in (200, 201)

    def certificate(self, host: net.Host) -> dict[str, Any]:
        """The certificate of a node, verified for the address of its host."""
        tls = ssl.create_default_context(cafile=self.ca)
        with (self.laptop.entered(), socket.create_connection((host.ip, PORT), PATIENCE) as plain,
              tls.wrap_socket(plain, server_hostname=host.ip) as secure):
            return dict(secure.getpeercert() or {})
