"""Enrolled: the fixture of a cluster of `dui init`, and how this build takes it over.

Its nodes have a clock of their own: two years after the release has written the files, whatever today's date is.
So their certificates have always expired, and what lasts ten years is always valid.
"""

import ctypes
import datetime
import json
import pathlib
import socket
import ssl
import tarfile
import time
from collections.abc import Sequence
from typing import Any

from tests.compat import contents, instances, jobs, sessions, stamps
from tests.compat.releases import Release
from tests.harness import faults, joined, lab, net
from tests.robustness import damage
from tests.robustness.fleet import eventually, require

AGE_S = 2 * 365 * 86_400
LONGEST = "3650d"
# The numbers of the hosts, which give them their addresses. Stories use those from `FREE` on for other addresses.
MANAGER, WORKER, EXPELLED, LAPTOP, FREE = range(1, 6)
# More than the file `services` takes at each change.
INSTANCES = 70
# What each token gets for a read of `PROBE`.
STATUSES = {"admin": 200, "snapshot": 200, "log": 200, "elsewhere": 403, "revoked": 401, "expired": 401}
PROBE = "/v1/consistent/kept"
# The quota of a token, and the size of a value that fits into it once.
QUOTA_BYTES, VALUE_BYTES = 4096, 2500
# A record of 1 MiB that changes nothing.
LARGE = json.dumps({"failure": [{"op": "put", "key": "never", "value": "x" * 2**20}]})
# OpenSSL's X509_V_FLAG_NO_CHECK_TIME, and Linux's CLONE_NEWUTS.
ANY_TIME, NEW_HOST_NAME = 0x200000, 0x04000000


class Town(joined.Joined):
    """Hosts whose clocks begin at the Unix time `now`."""

    def __init__(self, stage: lab.Stage, now: float) -> None:
        net.network()
        super().__init__(stage, net.Host(stage, LAPTOP))
        self.offset_s = round(now - time.time())

    def argv(self, host: net.Host, *words: object, env: Sequence[str] = ()) -> list[str]:
        clock = [f"LD_PRELOAD={faults.faketime()}", f"FAKETIME={self.offset_s:+}", "FAKETIME_DONT_FAKE_MONOTONIC=1"]
        return super().argv(host, *words, env=[*clock, *env])

    def use(self, node: joined.Node, token: str) -> joined.Node:
        """The following requests to this node have this token. They verify all of its certificate but the dates."""
        node.tls = ssl.create_default_context(cafile=self.ca)
        node.tls.verify_flags |= ANY_TIME  # type: ignore[arg-type]
        node.headers = {"Authorization": f"Bearer {token}"}
        return node

    def statuses(self, node: joined.Node, tokens: dict[str, str]) -> dict[str, int]:
        """What a node answers to each token. Ends with the administrator's."""
        found = {name: self.use(node, token).answer("GET", PROBE)[0] for name, token in tokens.items()}
        self.use(node, tokens["admin"])
        return found

    def at(self, node: joined.Node, token: str) -> list[str]:
        """The variables with which a command asks this node."""
        return [f"DUI_ADDR={joined.url(node.host)}", f"DUI_CA_FILE={self.ca}", f"DUI_TOKEN={token}"]

    def wait_serves(self, node: joined.Node, token: str) -> None:
        """Waits until a command on the laptop reads at this node. It also verifies the dates of the certificate."""
        env = self.at(node, token)
        eventually(f"{node.log} serves", lambda: self.dui(self.laptop, "get", "kept", "--consistent", env=env))

    def unpack(self, fixture: pathlib.Path, member: str, host: net.Host) -> net.Host:
        self.data_dir(host).parent.mkdir()
        net.sh("tar", "--extract", "--file", fixture / f"{member}.tar.xz", "--directory", self.data_dir(host).parent)
        return host


def town_in_the_past(stage: lab.Stage) -> tuple[Town, int]:
    """The hosts that make a fixture, and the Unix time at which their clocks begin."""
    # Names and certificates have the name of the host.
    require(ctypes.CDLL(None).unshare(NEW_HOST_NAME) == 0, "no namespace for the host's name: run this as root")
    socket.sethostname("fixture")
    made = int(time.time()) - AGE_S
    return Town(stage, made), made


def pack(directory: pathlib.Path, file: pathlib.Path) -> None:
    with tarfile.open(file, "w:xz") as archive:
        archive.add(directory, directory.name)


def make(stage: lab.Stage, release: Release) -> pathlib.Path:
    """Lets the stage's binary found a cluster. Returns the directory with the files of the fixture."""
    (town, made), out = town_in_the_past(stage), stage.dir / "fixture"
    out.mkdir()
    hosts = {"manager": MANAGER, "worker": WORKER, "expelled": EXPELLED}
    home, *others = (net.Host(stage, number) for number in hosts.values())
    manager = town.run(home, "init")
    worker = town.run(others[0], "join", manager.tickets()[1])
    expelled = town.run(others[1], "join", town.invite(home, "--ttl", LONGEST))
    town.ca.write_text(town.dui(home, "tls", "ca"))
    tokens = {"admin": town.dui(home, "token", "create", "--role", "admin", "--name", "admin").strip()}
    town.use(manager, tokens["admin"]).put(PROBE, b"yes")
    manager.put("/v1/shared/kept?ack=all", b"too")

    tokens["snapshot"] = town.new_token(home, "snapshot", "--ttl", LONGEST)
    tokens["revoked"] = town.new_token(home, "revoked")
    tokens["elsewhere"] = town.new_token(home, "elsewhere", "--prefix", "elsewhere/")
    lines = {"worker": town.invite(home, "--ttl", LONGEST, "--uses", 5, "--tls-name", "web.example")}
    town.dui(home, "expel", expelled.name)
    require(expelled.process.wait(joined.PATIENCE) == 78, "the expelled node has not ended")
    town.gone(expelled)
    if release.has_stamps:
        jobs.write(town, home, "jobs/snapshot")
        limited = {"snapshot": write_limited(town, manager, "snapshot")}
    eventually("a snapshot", lambda: manager.post("/v1/consistent:txn", LARGE) and damage.snapshot(town.data_dir(home)))

    lines |= {"manager": town.invite(home, "--ttl", LONGEST, "--role", "manager"), "revoked": str(expelled.words[1])}
    lines["expired"] = manager.tickets()[1]
    created = town.report(home, "token", "create", "--role", "read", "--name", "log")
    tokens["log"], lines["client"] = created["token"], created["context"]
    tokens["expired"] = town.new_token(home, "expired", "--ttl", "1d")
    town.dui(home, "token", "revoke", "revoked")
    sessions.write(manager, "log")
    if release.has_stamps:
        jobs.write(town, home, "jobs/log")
        limited["log"] = write_limited(town, manager, "log")
    town.use(worker, tokens["admin"])
    for port in range(1, INSTANCES + 1):
        worker.post("/v1/services", json.dumps({"name": "web", "port": port}))
    contents.delete(worker, "/v1/instances/web-1")

    answers: dict[str, Any] = {"made": made, "ca": town.ca.read_text(), "tokens": tokens, "lines": lines}
    answers |= {"roster": roster(manager, made + AGE_S), "keys": sorted(town.keys(home))}
    answers |= {"sessions": sessions.read(manager), "services": instances.read(worker)}
    answers["nodes"] = [[node.id, node.name] for node in (manager, worker)]
    if release.has_stamps:
        answers |= {"limited": limited, "jobs": jobs.read(town, home), "stamps": stamps.read(manager)}
    (out / "answers.json").write_text(json.dumps(answers, indent=1) + "\n")
    town.dui(home, "backup", "--secrets", out / "secrets")
    town.dui(home, "backup", out / "backup")
    town.kill(manager, worker)
    for file in "services.recent", "bulletin", "followed":
        require((town.data_dir(worker.host) / file).exists(), f"the worker has no file {file}")
    for member, node in zip(hosts, (manager, worker, expelled), strict=True):
        pack(town.data_dir(node.host), out / f"{member}.tar.xz")
    return out


def write_limited(town: Town, manager: joined.Node, part: str) -> dict[str, str]:
    """Adds two tokens for the keys below `part/`. Returns the one with a quota, and the certificate of the other."""
    files, prefix = town.show.dir / f"certificate-{part}", ("--prefix", f"{part}/")
    town.new_token(manager.host, f"certificate-{part}", *prefix, "--certificate", files)
    token = town.new_token(manager.host, f"quota-{part}", *prefix, "--quota", QUOTA_BYTES)
    # From a host without a node, so that the stamp has an address.
    put = ("put", f"{part}/first", "v" * VALUE_BYTES, "--consistent")
    eventually("the token writes", lambda: not town.attempt(town.laptop, *put, env=town.at(manager, token)).returncode)
    return {"quota": token, "certificate": (files / "client.pem").read_text() + (files / "client.key").read_text()}


class Heir:
    """This build, with the files of a fixture."""

    def __init__(self, stage: lab.Stage, fixture: pathlib.Path) -> None:
        self.stage, self.fixture, self.old = stage, fixture, json.loads((fixture / "answers.json").read_text())
        self.town = Town(stage, self.old["made"] + AGE_S)
        self.town.ca.write_text(self.old["ca"])
        self.tokens, self.lines = self.old["tokens"], self.old["lines"]
        self.free = iter(range(FREE, 100))

    def host(self, number: int | None = None) -> net.Host:
        return net.Host(self.stage, number or next(self.free))

    def open(self) -> None:
        """Each node starts by its first line. The manager has the address in the lines, and the worker another one."""
        town, old = self.town, self.old
        worker = town.launch(town.unpack(self.fixture, "worker", self.host()), "join", self.lines["expired"])
        town.logs(worker, "ready")
        alone = {name: town.use(worker, it).answer("GET", "/v1/self")[0] for name, it in self.tokens.items()}
        same("the tokens at a worker without a manager", STATUSES | {"elsewhere": 200}, alone)

        manager = town.run(town.unpack(self.fixture, "manager", self.host(MANAGER)), "init")
        self.continue_at(manager, worker)
        if "stamps" in old:
            same("the stamps", old["stamps"], stamps.read(worker))
            same("dui history", old["stamps"]["changes"], stamps.printed(town.dui(manager.host, *stamps.COMMAND)))
        same("the nodes", old["nodes"], [[node.id, node.name] for node in (manager, worker)])
        same("the keys", old["keys"], sorted(town.keys(manager.host)))
        next(row for row in old["roster"]["hosts"].values() if row["name"] == worker.name)["ip"] = worker.host.ip
        same("the roster", old["roster"], roster(manager, old["made"] + AGE_S))

        town.dui(town.laptop, "context", "add", "old", self.lines["client"])
        same("a read", "yes", town.dui(town.laptop, "get", "kept", "--consistent", "--context", "old").strip())
        self.refuses("expelled", town.unpack(self.fixture, "expelled", self.host()), "join", self.lines["revoked"])
        for flaw in "revoked", "expired":
            self.refuses(flaw, self.host(), "join", self.lines[flaw])
        for role in "worker", "manager":
            new = town.run(self.host(), "join", self.lines[role])
            town.wait_serves(new, self.tokens["log"])
            same("the role of an invitation", role, town.use(new, self.tokens["admin"]).get("/v1/self")["role"])
        sessions.require_locks(manager, old["sessions"])
        jobs.require_marks(town, manager.host, old.get("jobs", {}))

    def restore(self) -> None:
        """The manager is lost. A new one at another address finds the worker, which has its old address."""
        town = self.town
        worker = town.launch(town.unpack(self.fixture, "worker", self.host(WORKER)), "join", self.lines["expired"])
        flags = ["--restore", self.fixture / "backup", "--secrets", self.fixture / "secrets"]
        manager = town.run(self.host(), "init", *flags)
        manager.tickets()
        self.continue_at(manager, worker)
        if "stamps" in self.old:
            same("the stamps", self.old["stamps"]["present"], stamps.read(worker)["present"])
        self.refuses("expelled", town.unpack(self.fixture, "expelled", self.host()), "join", manager.tickets()[1])
        sessions.require_locks(manager, self.old["sessions"])
        jobs.require_marks(town, manager.host, self.old.get("jobs", {}))

    def continue_at(self, manager: joined.Node, worker: joined.Node) -> None:
        town, old = self.town, self.old
        town.logs(worker, "leader_changed")
        same("the CA", old["ca"], town.dui(manager.host, "tls", "ca"))
        for node in manager, worker:
            town.wait_serves(node, self.tokens["log"])
            for part, limited in old.get("limited", {}).items():
                self.keeps_limits(node, part, limited)
            same("the tokens", STATUSES, town.statuses(node, self.tokens))
            same("the shared entry", "too", node.get("/v1/shared/kept")["value"])
            same("Consul's keys and sessions", old["sessions"], sessions.read(node))
        services = eventually("the worker lists its instances", lambda: instances.read(worker))
        same("the instances", sorted(old["services"]["instances"]), sorted(services["instances"]))
        same("the instances", old["services"], services)
        same("the jobs", old.get("jobs", {}), jobs.read(town, manager.host))

    def keeps_limits(self, node: joined.Node, part: str, limited: dict[str, str]) -> None:
        """The tokens of `write_limited` have their rights, and no more. The quota counts what the release stored."""
        path, file = f"/v1/consistent/{part}/second", self.stage.dir / "client.pem"
        self.town.use(node, limited["quota"]).put(path, b"small")
        status, text = node.answer("PUT", path, b"v" * VALUE_BYTES)
        require(status == 507 and f"--quota is {QUOTA_BYTES}".encode() in text, f"over the quota: {status} {text!r}")
        file.write_text(limited["certificate"])
        node.headers = {}
        node.tls.load_cert_chain(file)
        same("the certificate's rights", [200, 403], [node.answer("GET", it)[0] for it in (path, PROBE)])

    def refuses(self, word: str, host: net.Host, *words: object) -> None:
        done = self.town.attempt(host, *words)
        require(done.returncode > 0 and word in done.stderr, f"not refused as {word}: {done.returncode} {done.stderr}")


def roster(node: joined.Node, when: int) -> dict[str, dict[str, Any]]:
    """The tokens, invitations and hosts that have not expired at this Unix time."""

    def lasts(row: dict[str, Any]) -> bool:
        return not row.get("expires_at") or datetime.datetime.fromisoformat(row["expires_at"]).timestamp() > when

    keys = {"tokens": "name", "invitations": "id", "hosts": "id"}
    return {kind: {row[key]: row for row in node.get(f"/v1/{kind}")[kind] if lasts(row)} for kind, key in keys.items()}


def same(what: str, old: object, new: object) -> None:
    wrong = contents.differences(old, new)
    require(not wrong, f"{what}: {wrong}")
