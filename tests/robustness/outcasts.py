"""Outcasts: hosts that were expelled, and tokens that were revoked. No later fault may let them back in."""

import itertools
import json
import pathlib
import shutil
import typing

from tests.harness import histories, lab, net, nodes, verdict
from tests.harness.access import Access
from tests.robustness import clients, repair
from tests.robustness.fleet import DEADLINE_S, Fleet, eventually, name, require

CONFIG_ERROR = 78
PREFIX = "guests/"


class Guest(typing.NamedTuple):
    """A worker and the token of its client, which have the same name."""

    node: net.HostNode
    token: str
    # A copy of its data directory from before the expulsion.
    copy: pathlib.Path
    # The fingerprint of the cluster key that it knows.
    key: str


class Caller(clients.Client):
    """Tries the revoked tokens in turn, also while its node restarts or is cut off."""

    pause_s = 0.3

    def __init__(self, host: net.Host, guests: list[Guest]) -> None:
        super().__init__(host)
        self.guests, self.refusals = guests, 0

    def step(self) -> None:
        if self.guests:
            guest = self.guests[self.refusals % len(self.guests)]
            status, _ = self.send("GET", "/v1/members", headers={"Authorization": f"Bearer {guest.token}"})
            self.refusals += status == 401
            if status == 200:
                self.wrong.append(f"the revoked token {guest.node.name} is accepted")


class Outcasts:
    """One guest after another runs on `host`, which is none of the fleet's."""

    def __init__(self, fleet: Fleet, host: net.Host) -> None:
        self.fleet, self.host, self._slots = fleet, host, itertools.count(11)
        host.access = fleet.founding.access
        self.guests: list[Guest] = []
        self.callers = [Caller(each, self.guests) for each in fleet.hosts]
        for caller in self.callers:
            caller.start()

    def admit(self) -> Guest:
        """A worker joins. Its client gets a token, which all nodes accept, and writes an entry of each kind."""
        fleet = self.fleet
        node = self._launch(next(self._slots), ["join", fleet.invite("worker")])
        eventually(f"a guest joins ({node.log})", lambda: node.read() or node.ready)
        new = json.dumps({"name": node.name, "role": "write"})
        token = fleet.node(fleet.leader()).post("/v1/tokens", new)["token"]
        self._wait_status(token, 200)
        node.headers = Access(token=token).headers
        for path in (f"consistent/{PREFIX}{node.name}", f"shared/{PREFIX}{node.name}?ack=3"):
            eventually("the guest writes", lambda path=path: node.put(f"/v1/{path}", node.id))
        with repair.paused(fleet, self.host):
            copy = shutil.copytree(self._directory(node), fleet.show.dir / f"copy-{node.slot}")
        return Guest(node, token, copy, node.get("/v1/self")["key"])

    def shut_out(self, guest: Guest, at: net.Host) -> None:
        """Returns when a manager has acknowledged both commands. The cluster key has not changed yet."""
        manager = self.fleet.node(at)
        # If an answer is lost, the next request finds no token.
        path = f"/v1/tokens/{guest.node.name}"
        eventually("the token is revoked", lambda: manager.answer("DELETE", path)[0] in (200, 204, 404))
        eventually("the guest is expelled", lambda: manager.post(f"/v1/members/{guest.node.name}/expel"))

    def wait_new_key(self, guest: Guest, hosts: list[net.Host]) -> None:
        """The managers must change the key by themselves."""

        def is_changed() -> bool:
            some = [self.fleet.node(host) for host in hosts]
            has_new_key = all(node.get("/v1/self")["key"] != guest.key for node in some)
            return has_new_key and not some[0].get("/v1/rollout")["steps_left"]

        eventually(f"the key {guest.key} is out of use", is_changed)

    def confirm(self, guest: Guest) -> None:
        """After the fault, all nodes must learn of both commands. From then on, `check` demands that they hold."""
        self.wait_new_key(guest, self.fleet.hosts)
        self._wait_status(guest.token, 401)
        self._require_refusal(guest.node)
        eventually(f"{guest.node.name} is not alive", lambda: guest.node.id not in self._alive())
        self.guests.append(guest)

    def check(self) -> None:
        """The cluster is whole. One guest tries to return."""
        if not self.guests:
            return
        fleet = self.fleet
        self._return(fleet.chance.choice(self.guests))
        listed = {row["name"] for row in fleet.get(fleet.leader(), "/v1/hosts")["hosts"]}
        require(listed == set(map(name, fleet.hosts)), f"these hosts can get the cluster key: {sorted(listed)}")
        alive, keys = self._alive(), {fleet.get(host, "/v1/self")["key"] for host in fleet.hosts}
        for guest in self.guests:
            require(guest.node.id not in alive, f"{guest.node.name} is alive again")
            require(guest.key not in keys, f"the key of {guest.node.name} is in use again")
        for caller in self.callers:
            require(caller.is_alive() or caller.stop, "a client has ended by a mistake of its own: see stderr")
            require(not caller.wrong, f"at {name(caller.host)}" + lab.listed(caller.wrong))

    def judge(self, show: verdict.Show) -> None:
        histories.end(self.callers)
        if not self.guests:
            return
        for guest in self.guests:
            self._return(guest)
        self.check()
        refusals = [caller.refusals for caller in self.callers]
        show.must(all(refusals), f"{len(self.guests)} hosts stay out, and their tokens got {sum(refusals):,} refusals")
        written = {PREFIX + guest.node.name: guest.node.id for guest in self.guests}
        for kind in ("consistent", "shared"):
            found = {
                key: entry["value"] for key, entry in self.fleet.entries(self.fleet.leader(), kind, PREFIX).items()
            }
            show.must(found == written, f"{len(found)} of their {len(written)} {kind} entries are kept")

    def _return(self, guest: Guest) -> None:
        directory = self._directory(guest.node)
        shutil.rmtree(directory)
        shutil.copytree(guest.copy, directory)
        self._require_refusal(self._launch(guest.node.slot, ["run"]))

    def _require_refusal(self, node: net.HostNode) -> None:
        code = node.process.wait(DEADLINE_S)
        node.read()
        require(code == CONFIG_ERROR and node.events("expelled"), f"{node.log}: exit {code}: {nodes.tail(node.log)}")

    def _launch(self, slot: int, line: list[str]) -> net.HostNode:
        node = self.fleet.cluster.start(host=self.host, slot=slot, line=line)
        self.fleet.cluster.gone(node)
        return node

    def _directory(self, node: net.HostNode) -> pathlib.Path:
        return self.fleet.show.dir / f"data-{node.slot}"

    def _alive(self) -> set[str]:
        """The members that any node of the fleet shows as alive."""
        rows = [row for host in self.fleet.hosts for row in self.fleet.get(host, "/v1/members")["members"]]
        return {row["id"] for row in rows if row["state"] == "alive"}

    def _wait_status(self, token: str, status: int) -> None:
        def has_status(node: net.HostNode) -> bool:
            with node.host.entered():
                return (
                    nodes.ask(node.client, "GET", "/v1/members", None, Access(token=token).headers, node.tls)[0]
                    == status
                )

        for host in self.fleet.hosts:
            eventually(f"a token gets {status} at {name(host)}", lambda host=host: has_status(self.fleet.node(host)))
