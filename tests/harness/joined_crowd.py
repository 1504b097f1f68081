"""Joined crowd: a cluster of `dui init` with hundreds of workers, each at a loopback address of its own.

Workers log only warnings, because a line for each pair of nodes would cost more than the nodes' own work.
"""

import collections
import json
import os
import pathlib
import ssl
import subprocess
import time

from tests.harness import crowd, joined, lab, net, nodes

MANAGERS = 3
PATIENCE_S = 300


class Hosts(crowd.Workers):
    """`processes` has the managers, and then the workers. The index of a process is its *place*."""

    def __init__(self, stage: lab.Stage) -> None:
        """Starts the managers, and waits until all vote."""
        super().__init__(stage)
        self.dir = stage.dir / f"hosts{len(stage.processes)}"
        self.dir.mkdir()
        self.expelled: set[int] = set()
        self.managers = [self.launch("init")]
        net.wait_for("the lines of init", lambda: "Both lines" in self.file(0, "out").read_text(), PATIENCE_S)
        line = joined.TICKET.findall(self.file(0, "out").read_text())[0]
        self.managers += [self.launch("join", line) for _ in range(MANAGERS - 1)]
        net.wait_for("all managers vote", self.all_vote, PATIENCE_S)
        self.tls = ssl.create_default_context(cafile=self.file(0, "data") / "ca.pem")

    def file(self, place: int, kind: str) -> pathlib.Path:
        return pathlib.Path(self.dir, f"n{place}.{kind}")

    def launch(self, *words: object) -> nodes.Node:
        place = len(self.processes)
        self.file(place, "out").touch()
        argv = [self.stage.binary, *words, "--bind", self.address(place), "--name", f"n{place}",
                "--data-dir", self.file(place, "data"), "--discovery", "none", "--log-format", "json"]
        node = nodes.Node(self.stage, argv, str(self.file(place, "log")), str(self.file(place, "out")))
        self.processes.append(node.process)
        return node

    def dui(self, *words: object) -> str:
        """The output of a command on the first manager, which must succeed."""
        data = self.file(0, "data")
        env = {"PATH": os.environ["PATH"], "DUI_ADDR": f"https://{self.address(0)}:{joined.PORT}",
               "DUI_CA_FILE": str(data / "ca.pem"), "DUI_TOKEN_FILE": str(data / "local.token")}
        done = subprocess.run([self.stage.binary, *map(str, words)], env=env, stdin=subprocess.DEVNULL,
                              capture_output=True, text=True, timeout=PATIENCE_S)
        if done.returncode != 0:
            raise lab.FellShort(f"dui {words}: {done.stdout}{done.stderr}")
        return done.stdout

    def all_vote(self) -> bool:
        listed = json.loads(self.dui("managers", "--json"))
        voters = sum(row["part"] in ("leader", "voter") for row in listed["managers"])
        return voters == MANAGERS and not listed["changing"]

    def invite(self) -> str:
        return str(json.loads(self.dui("invite", "--json"))["token"])

    def join(self, count: int, token: str) -> range:
        """Starts `dui join` on this many new hosts at once. Returns their places."""
        first = len(self.processes)
        for _ in range(count):
            self.launch("join", token, "--log-level", "warn")
        return range(first, first + count)

    def places(self) -> list[int]:
        return [place for place in range(len(self.processes)) if place not in self.expelled]

    def settle(self) -> None:
        """Waits until each node knows a leader, and sees exactly the hosts that are not expelled."""
        places, deadline = self.places(), time.monotonic() + PATIENCE_S
        for place in places:
            while (seen := self.seen(place)) != len(places) or not self.metrics(place).get("dui_leader_known"):
                if ended := [it for it in places if self.processes[it].wait(0) is not None]:
                    raise lab.FellShort(f"{len(ended)} nodes have ended: {nodes.tail(self.file(ended[0], 'log'))}")
                if time.monotonic() > deadline:
                    raise lab.FellShort(f"not within {PATIENCE_S} s: n{place} is led, and sees {len(places)}: {seen}")
                time.sleep(0.2)

    def expel(self, place: int) -> None:
        """Returns when all other nodes have dropped the old key."""
        self.expelled.add(place)
        self.dui("expel", f"n{place}")

    def keys(self) -> set[tuple[str, ...]]:
        """The different lists of keys that `dui keys` shows for live members. An unknown list is empty."""
        members = json.loads(self.dui("keys", "--json"))["members"]
        return {tuple(it["keys"] or ()) for it in members if it["state"] in ("alive", "suspect")}

    def terms(self) -> list[float]:
        """The Raft term of each manager. Every election raises it."""
        return [self.metrics(place)["dui_raft_term"] for place in range(MANAGERS)]

    def cpu_total_s(self, places: list[int]) -> float:
        return sum(time.clock_gettime(crowd.cpu_clock(self.processes[place].pid)) for place in places)


def traffic() -> collections.Counter[str]:
    """What all processes of this network namespace have sent up to now."""
    counters: dict[str, int] = {}
    for name in "snmp", "netstat":
        lines = [line.split() for line in pathlib.Path("/proc/net", name).read_text().splitlines()]
        for (group, *fields), (_, *values) in zip(lines[::2], lines[1::2], strict=True):
            counters |= {group + field: int(value) for field, value in zip(fields, values, strict=True)}
    return collections.Counter(datagrams=counters["Udp:OutDatagrams"], streams=counters["Tcp:ActiveOpens"],
                               bytes=counters["IpExt:OutOctets"])
