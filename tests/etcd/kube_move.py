"""A control plane of Kubernetes moves from etcd to three managers, and returns from a snapshot after their loss.

It moves once by `dui migrate`, and once by a snapshot of etcd. Both moves begin at the same etcd, each with a
controller manager of its own. That one is not restarted, neither for the move nor for the return. All stores have
kubeadm's certificates, and ask for those of their clients.
"""

import argparse
import base64
import dataclasses
import itertools
import json
import shutil
import signal
import subprocess
import time

from tests.deploy import kube
from tests.etcd import control_plane
from tests.harness import lab, net, nodes, peers, stores, verdict

OBJECTS = 20_000
MANAGERS = 3
# Lua's cjson writes 14 digits.
REVISION_LIMIT = 10**14
COMMAND_S = 300
# The API server renews these every few seconds, and they expire during a move.
SHORT_LIVED = "/registry/masterleases/"


def run(*argv):
    done = subprocess.run([str(arg) for arg in argv], capture_output=True, text=True, timeout=COMMAND_S)
    if done.returncode != 0:
        raise lab.FellShort(f"{' '.join(map(str, argv))}: exit code {done.returncode}: {done.stderr.strip()[-500:]}")
    return done.stdout


@dataclasses.dataclass
class Content:
    """What a store has: all fields of each key, and the seconds that are left for the lease of each."""

    revision: int
    keys: dict
    leases: dict


class Store:
    """Members on 127.0.0.1 with kubeadm's certificates for etcd."""

    def __init__(self, show, ports):
        self.show, self.ports, self.pki = show, ports, show.dir / "pki/etcd"
        self.urls = [f"https://127.0.0.1:{port}" for port in ports]
        self.endpoints = ",".join(self.urls)

    def client(self, ca, certificate, key):
        """These three flags of a client, with their files."""
        return [ca, self.pki / "ca.crt", certificate, self.pki / "healthcheck-client.crt",
                key, self.pki / "healthcheck-client.key"]

    def etcdctl(self, *argv, endpoints=None):
        return run(peers.etcdctl(), "--endpoints", endpoints or self.urls[0], "--command-timeout", f"{COMMAND_S}s",
                   *self.client("--cacert", "--cert", "--key"), *argv)

    def wait_for(self, what, command):
        """Repeats a command until it succeeds."""
        deadline = time.monotonic() + COMMAND_S
        while True:
            try:
                return command()
            except lab.FellShort as short:
                if time.monotonic() > deadline or any(member.wait(0.2) is not None for member in self.members):
                    logs = "; ".join(nodes.tail(log) for log in self.logs)
                    raise lab.FellShort(f"not so: {what}: {short}; {logs}") from None

    def wait_until_healthy(self):
        self.wait_for("all members are healthy", lambda: self.etcdctl(
            "--command-timeout", "5s", "endpoint", "health", endpoints=self.endpoints))

    def revision(self):
        return json.loads(self.etcdctl("get", "none", "--write-out", "json"))["header"]["revision"]

    def content(self):
        found = json.loads(self.etcdctl("get", "", "--prefix", "--write-out", "json"))
        keys = {base64.b64decode(entry["key"]).decode(): entry for entry in found.get("kvs", [])}
        keys = {key: entry for key, entry in keys.items() if not key.startswith(SHORT_LIVED)}
        leases = {lease: json.loads(self.etcdctl("lease", "timetolive", f"{lease:x}", "--write-out", "json"))["ttl"]
                  for lease in {entry["lease"] for entry in keys.values() if "lease" in entry}}
        return Content(found["header"]["revision"], keys, leases)


class Etcd(Store):
    def __init__(self, show):
        super().__init__(show, [2_379])
        self.logs = [show.dir / "etcd.log"]
        self.members = [show.spawn([
            peers.etcd(), "--data-dir", show.dir / "etcd", "--log-level", "error",
            "--listen-client-urls", self.endpoints, "--advertise-client-urls", self.endpoints,
            "--cert-file", self.pki / "server.crt", "--key-file", self.pki / "server.key",
            "--client-cert-auth", "--trusted-ca-file", self.pki / "ca.crt",
            "--experimental-watch-progress-notify-interval", "5s"], self.logs[0])]
        self.wait_until_healthy()


class Managers(Store):
    """A cluster of dui, which is empty or begins with a snapshot."""

    def __init__(self, show, snapshot=None):
        super().__init__(show, [20_000 + stores.PORTS_EACH * number for number in range(MANAGERS)])
        self.home, self.members, self.logs = show.dir / "dui", [], []
        self.flags = ["--addr", self.urls[0], *self.client("--ca-file", "--client-cert", "--client-key")]
        self.home.mkdir()
        (self.home / "tokens").write_text("admin:*:cert\n")
        (self.home / "tokens").chmod(0o600)
        self.start(self.ports[0])
        if snapshot:
            self.wait_for("the first manager answers", lambda: run(show.binary, "members", *self.flags))
            for line in run(show.binary, "restore", snapshot, *self.flags).splitlines():
                show.say(f"     dui restore: {line}")
        for port in self.ports[1:]:
            self.start(port)
        self.wait_until_healthy()
        for port in self.ports:
            net.wait_for("each manager is ready",
                         lambda port=port: nodes.ask(stores.health(port), "GET", "/readyz")[0] == 200, COMMAND_S)

    def start(self, port):
        self.logs.append(self.show.dir / f"dui-{len(self.show.processes)}.log")
        self.members.append(self.show.spawn([
            self.show.binary, "run", "--name", f"m{port}", "--expect", MANAGERS, "--data-dir", self.home / str(port),
            "--client-port", port, "--peer-port", port + 1, "--health-port", port + 2, "--discovery", "none",
            "--join", ",".join(f"127.0.0.1:{other + 1}" for other in self.ports if other != port),
            "--tls-cert", self.pki / "server.crt", "--tls-key", self.pki / "server.key",
            "--client-ca", self.pki / "ca.crt", "--token-file", self.home / "tokens",
            "--advertise-client-url", f"https://localhost:{port}", "--watch-progress-interval", "5s",
            "--compaction", "off"], self.logs[-1]))

    def preflight(self):
        """What kubeadm says about these managers as an external etcd. It also finds fault with this machine."""
        files = {"caFile": "ca.crt", "certFile": "healthcheck-client.crt", "keyFile": "healthcheck-client.key"}
        external = {"endpoints": self.urls} | {field: str(self.pki / name) for field, name in files.items()}
        kubeadm, config = kube.programs() / "kubeadm", self.home / "kubeadm.json"
        head = {"apiVersion": "kubeadm.k8s.io/v1beta4"}
        config.write_text("\n---\n".join(map(json.dumps, [
            head | {"kind": "InitConfiguration", "localAPIEndpoint": {"advertiseAddress": control_plane.ADVERTISED}},
            head | {"kind": "ClusterConfiguration", "etcd": {"external": external},
                    "kubernetesVersion": run(kubeadm, "version", "--output", "short").strip()}])))
        done = subprocess.run([kubeadm, "init", "phase", "preflight", "--config", config, "--v=1"], text=True,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=COMMAND_S)
        faults = [line for line in done.stdout.splitlines() if "ExternalEtcd" in line]
        self.show.must("validating the external etcd version" in done.stdout and not faults,
                       f"kubeadm's preflight checks etcd, and reports nothing about it{lab.listed(faults)}")

    def lose(self):
        for member in self.members:
            member.kill()
        shutil.rmtree(self.home)


class Moves:
    def __init__(self, show, count):
        self.show, self.plane, self.etcd = show, control_plane.ControlPlane(show), Etcd(show)
        # Each change of the ReplicaSet asks for more pods than any before it.
        self.replicas = itertools.count(2, 2)
        self.plane.start_api_server(self.etcd.endpoints)
        self.plane.create(count)
        self.objects = self.plane.objects()
        self.events = sum(kind == "events" for kind, _ in self.objects)
        show.must(len(self.objects) == count and self.events > 0,
                  f"etcd has {len(self.objects):,} objects, of which {self.events:,} are Events")

    def work(self):
        self.plane.scale(next(self.replicas))

    def by_migrate(self):
        dui = Managers(self.show)
        dui.preflight()
        moving = stores.Running(self.show, [
            self.show.binary, "migrate", "etcd", self.etcd.endpoints, *dui.flags, "--json",
            *self.etcd.client("--etcd-ca-file", "--etcd-cert", "--etcd-key")])
        reach(moving, "follows")
        self.work()
        self.plane.stop_api_server()
        before = self.etcd.content()
        moving.process.signal(signal.SIGTERM)
        reach(moving, "equal")
        code = moving.process.wait(COMMAND_S)
        self.show.must(code == 0, f"migrate: the command finds both sides equal, and exits with {code}")
        after = self.arrive("migrate", dui, before)
        self.show.must(all(after.leases.get(lease, 0) <= left + 1 for lease, left in before.leases.items()),
                       "migrate: no lease has more time left than it had in etcd")
        return dui

    def by_snapshot(self):
        self.plane.stop_api_server()
        before, file = self.etcd.content(), self.show.dir / "etcd.db"
        self.etcd.etcdctl("snapshot", "save", file)
        self.etcd.members[0].kill()
        dui = Managers(self.show, file)
        self.arrive("snapshot", dui, before)
        return dui

    def after_a_loss(self, dui):
        """The controller has seen pods and revisions that the snapshot does not have."""
        earlier, file = dui.content(), self.show.dir / "dui.db"
        dui.etcdctl("snapshot", "save", file)
        later = dui.content()
        self.work()
        kept = {key: entry for key, entry in earlier.keys.items() if later.keys.get(key) == entry}
        self.plane.stop_api_server()
        before = Content(dui.revision(), kept, earlier.leases)
        dui.lose()
        self.arrive("loss", Managers(self.show, file), before)

    def arrive(self, way, dui, before):
        """Checks the new store, and then the control plane on it. Returns what the store had at first."""
        show, after = self.show, dui.content()
        wrong = [key for key, entry in before.keys.items() if after.keys.get(key) != entry]
        show.must(len(before.keys) > len(self.objects) and not wrong,
                  f"{way}: {len(before.keys) - len(wrong):,} of {len(before.keys):,} keys have their values, "
                  f"revisions, versions and leases{lab.listed(wrong)}")
        lost = [f"{lease:x}" for lease in before.leases if after.leases.get(lease, 0) <= 0]
        show.must(before.leases and not lost,
                  f"{way}: {len(before.leases) - len(lost)} of {len(before.leases)} leases live under their ids")
        show.must(before.revision <= after.revision < REVISION_LIMIT,
                  f"{way}: the revision was {before.revision:,} and is {after.revision:,}; below {REVISION_LIMIT:,}")
        self.plane.start_api_server(dui.endpoints)
        began, objects = time.monotonic(), self.plane.objects()
        changed = ["/".join(name) for name in self.objects | objects if objects.get(name) != self.objects.get(name)]
        show.must(not changed, f"{way}: the API server has all {len(self.objects):,} objects, with {self.events:,} "
                               f"Events, and with their uids and resourceVersions{lab.listed(changed)}")
        self.work()
        show.must(self.plane.controller.wait(0) is None, f"{way}: the same controller makes the pods of a changed "
                  f"ReplicaSet, {time.monotonic() - began:.0f} s after the API server is ready")
        return after


def reach(moving, phase):
    """Waits until `dui migrate` reports this phase."""
    while moving.result(COMMAND_S)["phase"] != phase:
        pass


def main(show, count):
    kube.programs()
    peers.etcdctl()
    show.binary = lab.binary()
    lab.enter_namespace()
    moves = Moves(show, count)
    plane = moves.plane
    plane.start_controller()
    moves.work()
    dui = moves.by_migrate()

    # This controller knows revisions that etcd has not reached, so it cannot go back.
    plane.controller.kill()
    plane.api_server.kill()
    dui.lose()
    plane.start_api_server(moves.etcd.endpoints)
    plane.free_leadership()
    plane.start_controller()
    moves.work()
    moves.after_a_loss(moves.by_snapshot())


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--objects", type=int, default=OBJECTS, help="fewer make a trial (default: %(default)s)")
    objects = parser.parse_args().objects
    if objects < OBJECTS:
        verdict.trial(f"--objects {objects} makes this a trial: {OBJECTS} count")
    verdict.run("kube-move", lambda show: main(show, objects), namespace=False, limits=[
        f"{OBJECTS:,} objects keep their resourceVersions, and leases their ids, in both moves and after the loss",
        f"the revision never goes back, and stays below {REVISION_LIMIT:,}",
        f"the controller is not restarted, and makes the pods of a changed ReplicaSet within {control_plane.PODS_S} s",
    ])
