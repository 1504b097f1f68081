"""Two control planes of Kubernetes share three managers under two users, and neither reaches the other's keys.

The set-up is that of Kamaji. Each API server has a prefix of its own, and a client certificate whose common name is a
user with the right to this prefix. No API server compacts. Then etcdctl uses each certificate at each manager.
"""

import argparse
import base64
import json
import subprocess

from tests.deploy import kube
from tests.etcd import control_plane, kube_move
from tests.harness import lab, net, peers, verdict

# The users, with the number of their objects. The prefix of one is nearly that of the other.
TENANTS = {"shop": 500, "shop2": 300}
# The common name in the certificate that `kube_move.Store` uses.
OPERATOR = "kube-etcd-healthcheck-client"
DENIED = "permission denied"
COMMAND_S = 60


class Tenant:
    def __init__(self, show, name, port):
        self.name, self.prefix, self.plane = name, f"/{name}/", control_plane.ControlPlane(show, port)
        self.secret = f"{self.prefix}secrets/{control_plane.MANY}/object-3"
        self.authority = show.dir / "pki/etcd/ca.crt"
        self.certificate, self.key = show.dir / f"{name}.crt", show.dir / f"{name}.key"
        net.sh("openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-noenc",
               "-subj", f"/CN={name}", "-addext", "basicConstraints=CA:FALSE", "-addext", "extendedKeyUsage=clientAuth",
               "-CA", self.authority, "-CAkey", self.authority.with_suffix(".key"),
               "-keyout", self.key, "-out", self.certificate)

    def register(self, store):
        store.etcdctl("user", "add", self.name, "--no-password")
        store.etcdctl("role", "add", self.name)
        store.etcdctl("role", "grant-permission", self.name, "readwrite", self.prefix, "--prefix")
        store.etcdctl("user", "grant-role", self.name, self.name)

    def start(self, store):
        self.plane.start_api_server(store.endpoints, f"--etcd-prefix=/{self.name}", "--etcd-compaction-interval=0",
                                    f"--etcd-certfile={self.certificate}", f"--etcd-keyfile={self.key}")
        self.plane.create(TENANTS[self.name])
        self.plane.start_controller()

    def etcdctl(self, url, argv, stdin=""):
        """All that the command prints."""
        flags = ["--endpoints", url, "--cacert", self.authority, "--cert", self.certificate, "--key", self.key,
                 f"--dial-timeout={COMMAND_S}s", f"--command-timeout={COMMAND_S}s"]
        return subprocess.run([peers.etcdctl(), *flags, *argv], input=stdin, stdout=subprocess.PIPE,
                              stderr=subprocess.STDOUT, text=True, errors="replace", timeout=2 * COMMAND_S).stdout


def reads(owner, lease):
    """Commands that print the name of one of the owner's keys, with their input."""
    # The failing command ends a watch at its first event.
    watch = ["--rev", "1", "--", "false"]
    return {
        "get a key": (["get", owner.secret], ""),
        "get the prefix": (["get", owner.prefix, "--prefix", "--keys-only"], ""),
        "get a key without the leader": (["get", owner.secret, "--consistency", "s"], ""),
        "get a key in a transaction": (["txn"], f"\nget {owner.secret}\n\n\n"),
        "watch a key": (["watch", owner.secret, *watch], ""),
        "watch the prefix": (["watch", owner.prefix, "--prefix", *watch], ""),
        "list the keys of a lease": (["lease", "timetolive", lease, "--keys"], ""),
    }


def trespasses(owner, lease, intruder, revision, file):
    return reads(owner, lease) | {
        "get all keys": (["get", "", "--prefix"], ""),
        "get from its own prefix on": (["get", intruder.prefix, "--from-key"], ""),
        "watch all keys": (["watch", "", "--prefix", "--rev", "1", "--", "false"], ""),
        "watch from its own prefix on": (["watch", intruder.prefix, "\x7f", "--rev", "1", "--", "false"], ""),
        "compare a key": (["txn"], f'version("{owner.secret}") > "0"\n\n\n\n'),
        "put a key": (["put", owner.secret, "forged"], ""),
        "delete a key": (["del", owner.secret], ""),
        "delete a key in a transaction": (["txn"], f"\ndel {owner.secret}\n\n\n"),
        "delete the prefix": (["del", owner.prefix, "--prefix"], ""),
        "delete all keys": (["del", "", "--prefix"], ""),
        "revoke a lease": (["lease", "revoke", lease], ""),
        "compact": (["compaction", str(revision)], ""),
        "save a snapshot": (["snapshot", "save", file], ""),
        "take the role": (["user", "grant-role", intruder.name, owner.name], ""),
        "disable auth": (["auth", "disable"], ""),
    }


def stored(store, tenant):
    """The tenant's many objects, as the operator reads them."""
    found = json.loads(store.etcdctl("get", tenant.prefix, "--prefix", "--write-out", "json"))["kvs"]
    return [entry for entry in found if f"/{control_plane.MANY}/object-".encode() in base64.b64decode(entry["key"])]


def intrude(show, store, intruder, owner):
    before = stored(store, owner)
    lease = f"{next(entry['lease'] for entry in before if 'lease' in entry):x}"
    own = reads(owner, lease)
    foreign = trespasses(owner, lease, intruder, store.revision(), show.dir / "stolen.db")
    for url in store.urls:
        said = {what: owner.etcdctl(url, *command) for what, command in own.items()}
        failed = [f"{what}: {text[-200:]!r}" for what, text in said.items()
                  if DENIED in text or owner.prefix not in text]
        show.must(not failed, f"{url}: {owner.name} reads its own keys in {len(own)} ways{lab.listed(failed)}")
        said = {what: intruder.etcdctl(url, *command) for what, command in foreign.items()}
        served = [f"{what}: {text[-200:]!r}" for what, text in said.items()
                  if DENIED not in text or owner.prefix in text]
        show.must(not served, f"{url}: {intruder.name} is refused in {len(foreign) - len(served)} of {len(foreign)} "
                              f"attempts on the keys of {owner.name}{lab.listed(served)}")
    show.must(len(before) == TENANTS[owner.name] and stored(store, owner) == before,
              f"the {len(before)} objects of {owner.name} are unchanged")


def work(show, tenants, replicas, when):
    """The tenants ask for different numbers of pods, under the same names."""
    for more, tenant in enumerate(tenants):
        tenant.plane.scale(replicas + more)
    for more, tenant in enumerate(tenants):
        objects, pods = len(tenant.plane.objects()), len(tenant.plane.items("/api/v1/namespaces/default/pods"))
        show.must((objects, pods) == (TENANTS[tenant.name], replicas + more),
                  f"{when}: the API server of {tenant.name} has {objects} objects, and {pods} pods of its controller")


def restart(store):
    """Kills all managers, and starts them again. They read the users from their disks."""
    for member in store.members:
        member.kill()
    store.members.clear()
    for port in store.ports:
        store.start(port)
    store.wait_until_healthy()


def main(show):
    kube.programs()
    peers.etcdctl()
    lab.need("openssl", "apt-get install openssl")
    show.binary = lab.binary()
    lab.enter_namespace()
    tenants = [Tenant(show, name, control_plane.PORT + number) for number, name in enumerate(TENANTS)]
    store = kube_move.Managers(show)
    for name in "root", OPERATOR:
        store.etcdctl("user", "add", name, "--no-password")
        store.etcdctl("user", "grant-role", name, "root")
    store.etcdctl("auth", "enable")
    for tenant in tenants:
        tenant.register(store)
        tenant.start(store)
    work(show, tenants, 2, "at first")
    restart(store)
    for intruder, owner in tenants, reversed(tenants):
        intrude(show, store, intruder, owner)
    work(show, tenants, 5, "after a restart of all managers")
    for tenant in tenants:
        refusals = [line for line in tenant.plane.log.read_text().splitlines() if DENIED in line]
        show.must(not refusals, f"the API server of {tenant.name} logs no refusal{lab.listed(refusals[:1])}")


if __name__ == "__main__":
    argparse.ArgumentParser(description=__doc__).parse_args()
    verdict.run("kube-tenants", main, namespace=False, limits=[
        "both API servers and their controllers work, also after a restart of all managers",
        "each manager refuses each attempt of one user to read, watch, change or delete the keys of the other",
    ])
