"""Rolling hosts: a cluster of `dui init` is upgraded under load, while hosts join and are expelled.

Three managers and a worker have the load. *Guests* are further workers. They join while the managers run
different builds, and each build leads an expulsion that the hosts of the other one must follow.
"""

import json

from tests.compat.releases import Release
from tests.compat.rolling import Rolling, wait_newest_version
from tests.harness import joined, net, nodes
from tests.robustness import clients
from tests.robustness.fleet import DEADLINE_S, Fleet, eventually, name, require
from tests.robustness.load import Load

REFUSED = 78


class RollingHosts(Rolling):
    def __init__(self, fleet: Fleet, release: Release, old: str, new: str) -> None:
        super().__init__(fleet, release, old, new)
        self.guests: list[net.Host] = []

    def play(self) -> None:
        fleet, old, new, (first, second, third, worker) = self.fleet, self.old, self.new, self.fleet.hosts
        writers = [clients.Writer(host, "shared") for host in fleet.hosts]
        for writer in writers:
            writer.start()
        load = Load(fleet)
        self.write()
        old_lines = [self.invite(third) for _ in range(2)]

        fleet.restart(first, new)
        fleet.lead(third)
        old_guest = self.join(old, old_lines[0], "the release", at=first)
        new_guest = self.join(new, self.invite(first), "this build", at=third)
        fleet.lead(first)
        last_guest = self.join(new, old_lines[1], "the release", at=third)
        sleeper = self.join(old, self.invite(first), "this build", at=first)
        self.compare("one manager runs this build")
        self.expel(old_guest, leader=first, asked=second)
        self.token_comes_and_goes(asked=second)

        fleet.restart(second, new)
        fleet.stop(sleeper)
        self.expel(new_guest, leader=third, asked=second)
        self.token_comes_and_goes(asked=second)
        fleet.start(sleeper, new)
        self.keys_are_true("a worker has missed that change of the key, and starts with this build")
        for host in first, sleeper:
            fleet.restart(host, old)
        self.compare("a manager and a worker have returned to the release")

        for host in first, third:
            fleet.restart(host, new)
        wait_newest_version(fleet)
        self.keys_are_true("all managers run this build")
        for host in worker, sleeper:
            fleet.restart(host, new)
        self.expel(last_guest, leader=third, asked=first)
        self.compare("all nodes run this build")
        load.judge(self.show)
        self.judge_shared(writers)

    def build(self, host: net.Host) -> str:
        return "the release" if self.fleet.binaries[host] == self.old else "this build"

    def invite(self, manager: net.Host) -> str:
        """A line that names all managers."""
        body = json.dumps({"role": "worker"})
        return str(eventually("an invitation", lambda: self.fleet.node(manager).post("/v1/invitations", body))["token"])

    def join(self, program: str, line: str, maker: str, at: net.Host) -> net.Host:
        """A new guest, which reaches the client port of only one manager until it has joined."""
        fleet = self.fleet
        guest = net.Host(self.show, len(fleet.hosts) + len(self.guests) + 1)
        self.guests.append(guest)
        guest.access, fleet.founding.tickets["worker"] = at.access, line
        guest.nft(("output", f"oifname eth0 ip daddr != {at.ip} tcp dport {joined.PORT} reject with tcp reset"))
        fleet.start(guest, program)
        guest.nft()
        fleet.wait_ready(guest)
        self.show.must(
            fleet.wait_event(at, "host_joined")["member"] == name(guest),
            f"a host of {self.build(guest)} joins by a line of {maker}, at a manager of {self.build(at)}",
        )
        return guest

    def expel(self, guest: net.Host, leader: net.Host, asked: net.Host) -> None:
        fleet, node = self.fleet, self.fleet.node(guest)
        fleet.lead(leader)
        known = self.own_keys(node)
        fleet.succeed(asked, "expel", name(guest))
        fleet.cluster.gone(node)
        require(node.process.wait(DEADLINE_S) == REFUSED, f"the expelled node has not ended as refused: {node.log}")
        what = f"a leader of {self.build(leader)} has expelled a host of {self.build(guest)}"
        now = self.keys_are_true(f"{what}, at the command of {self.build(asked)}")
        self.show.must(now not in known, "no member has a key of the expelled host")

        again = fleet.launch(guest, self.new if fleet.binaries[guest] == self.old else self.old)
        fleet.cluster.gone(again)
        is_refused = again.process.wait(DEADLINE_S) == REFUSED and "expelled" in nodes.tail(again.log)
        self.show.must(is_refused, f"it stays out with {self.build(guest)}")

    def own_keys(self, node: net.HostNode) -> list[str]:
        return list(next(row for row in node.get("/v1/keys")["members"] if row["id"] == node.id)["keys"])

    def keys_are_true(self, when: str) -> str:
        """Waits until all have the same single key, and `dui keys` says so at each node. Returns its fingerprint."""
        fleet = self.fleet

        def agreed() -> str:
            own = {node.name: self.own_keys(node) for node in fleet.cluster.live}
            key = own[name(fleet.hosts[0])][0]
            require(all(keys == [key] for keys in own.values()), f"the nodes have the keys {own}")
            for node in fleet.cluster.live:
                done = fleet.dui(node.host, "keys", "--json")
                require(done.returncode == 0, f"dui keys at {node.name}: {done.stderr}")
                rows = json.loads(done.stdout)["members"]
                said = {row["name"]: row["keys"] for row in rows if row["state"] == "alive"}
                due = own
                if self.build(node.host) == "the release" and not self.release.has_stamps:
                    # 0.3.0 reads shared entries, which later hosts do not write. So it must not name their keys.
                    older = {it.name for it in fleet.cluster.live if self.build(it.host) == "the release"}
                    due = {member: keys if member in older else None for member, keys in own.items()}
                require(said == due, f"dui keys of {self.build(node.host)} at {node.name} says {said}, not {due}")
            return key

        key = str(eventually(f"{when}: dui keys is true", agreed))
        self.show.say(f"     {when}: all {len(fleet.cluster.live)} nodes have one key, and dui keys is true at each")
        return key

    def token_comes_and_goes(self, asked: net.Host) -> None:
        fleet = self.fleet
        made = fleet.dui(asked, "token", "create", "--role", "read", "--name", "brief")
        require(made.returncode == 0, f"dui token create: {made.stderr}")

        def statuses() -> set[int]:
            found, headers = set(), {"Authorization": f"Bearer {made.stdout.strip()}"}
            for node in fleet.cluster.live:
                with node.host.entered():
                    found.add(nodes.ask(node.client, "GET", "/v1/members", None, headers, node.tls)[0])
            return found

        eventually("all nodes take the new token", lambda: statuses() == {200})
        fleet.succeed(asked, "token", "revoke", "brief")
        self.show.must(statuses() == {401}, f"a leader of {self.build(fleet.leader())} spreads a token, and its end")
