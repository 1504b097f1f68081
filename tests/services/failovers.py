"""Vault and Patroni fail over once if the holder of their lock is killed, and not if dui loses its leader or restarts.

Two servers of each ask one worker in a cluster of `dui init`, with the token that the manual gives them. After each
fault, the holder must take writes for longer than a session lasts without a renewal. So a session that the fault has
harmed ends before the count.
"""

import json
import shutil
import signal
import time

from tests.etcd import databases
from tests.etcd.patroni import NEW, kill_primary
from tests.harness import cases, lab, net, verdict
from tests.services import programs, protected
from tests.services.vault_nomad import PATIENCE_S, call

PATRONI = lab.out() / f"patroni-{NEW}-consul"
# A session lasts twice its TTL. Patroni knows this, and asks for half of its own.
TTL_S = databases.TTL_S // 2
SERVES_S = 2 * TTL_S + 5


class Vaults:
    """Two servers of Vault on one storage."""

    LOCK = "vault/core/lock"

    def __init__(self, case, consul, token):
        self.case, self.servers, self.written = case, {}, set()
        self.storage = {"consul": {"address": consul, "token": token, "session_ttl": f"{TTL_S}s"}}
        self.keys = None
        for ip in "127.0.2.1", "127.0.2.2":
            self.start(f"{ip}:8200")
        self.ask("POST", "sys/mounts/secret", {"type": "kv"})

    def start(self, place):
        settings = {"storage": self.storage, "disable_mlock": True, "api_addr": f"http://{place}",
                    "listener": {"tcp": {"address": place, "tls_disable": True}}}
        file = programs.configuration(self.case, f"{place}.json", json.dumps(settings))
        self.servers[place] = self.case.spawn([programs.path("vault"), "server", "-config", file],
                                              self.case.dir / "vault.log")
        net.wait_for("Vault listens", lambda: call(place, "GET", "sys/init"), PATIENCE_S)
        self.keys = self.keys or call(place, "PUT", "sys/init", {"secret_shares": 1, "secret_threshold": 1})
        call(place, "PUT", "sys/unseal", {"key": self.keys["keys"][0]})
        self.active()

    def active(self):
        return net.wait_for("a Vault is active",
                            lambda: [it for it in self.servers if call(it, "GET", "sys/health")], PATIENCE_S)[0]

    def ask(self, *request):
        return call(self.active(), *request, token=self.keys["root_token"])

    def terms(self):
        return (self.case.dir / "vault.log").read_text().count("acquired lock, enabling active operation")

    def written_at(self):
        now = time.monotonic()
        if not self.ask("PUT", f"secret/{now}", {"at": now}):
            return 0
        self.written.add(str(now))
        return now

    def kill_holder(self):
        place = self.active()
        self.servers[place].kill()
        self.active()
        self.start(place)


class Loopback:
    """A host for a database that is only an address of this namespace."""

    def __init__(self, number):
        self.number, self.ip = number, f"127.0.2.{number}"

    def inside(self, *argv):
        return argv


class Patronis(databases.Databases):
    LOCK = "service/show/leader"

    def terms(self):
        self.primary()
        return self.timeline()

    def written_at(self):
        return max((beat.at for database in self.all for beat in database.beats()[-1:]), default=0) / 1e9

    def kill_holder(self):
        kill_primary(self, None)


def restart(cluster, node, number=signal.SIGTERM):
    """A killed leader stays down until the others have elected the next."""
    cluster.gone(node)
    node.process.signal(number)
    if node.process.wait(PATIENCE_S) is None:
        raise lab.FellShort(f"{node.name} still runs {PATIENCE_S} s after {number.name}")
    if number == signal.SIGKILL:
        cluster.wait("another leads", lambda: (cluster.leader() or node.ready)["id"] != node.id, PATIENCE_S)
    cluster.start_again(node)
    cluster.wait_all_see_all(PATIENCE_S)
    cluster.wait("all know the leader", cluster.leader, PATIENCE_S)


def failovers(program, fault):
    """How often a server of the program takes over because of this fault."""
    before = program.terms()
    fault()
    until = time.monotonic() + SERVES_S
    net.wait_for("the holder takes writes", lambda: program.written_at() > until, SERVES_S + PATIENCE_S)
    return program.terms() - before


def play(case, cluster, program):
    def kill_leader():
        leader = cluster.wait("all know the leader", cluster.leader, PATIENCE_S)
        restart(cluster, next(node for node in cluster.live if node.id == leader["id"]), signal.SIGKILL)

    def roll_managers():
        for host in cluster.hosts[:-1]:
            restart(cluster, cluster.on(host))

    def holder():
        status, text = cluster.front.answer("GET", f"/v1/kv/{program.LOCK}")
        return status == 200 and json.loads(text)[0].get("Session")

    net.wait_for("the first write", program.written_at, PATIENCE_S)
    for what, fault, expected in (("kill -9 of dui's leader", kill_leader, 0),
                                  ("a restart of each manager", roll_managers, 0),
                                  ("a restart of the worker", lambda: restart(cluster, cluster.front), 0),
                                  ("kill -9 of the holder", program.kill_holder, 1)):
        session = net.wait_for("the lock is held", holder, PATIENCE_S)
        count = failovers(program, fault)
        is_kept = holder() == session
        case.must(count == expected and is_kept == (not expected),
                  f"{what}: {count} failovers, expected {expected}; {'the same' if is_kept else 'another'} session")


@cases.case("two servers of Vault keep their secrets and their lock in dui")
def vault(case):
    cluster = protected.Cluster(case)
    vaults = Vaults(case, protected.CONSUL, cluster.grant("Vault"))
    play(case, cluster, vaults)
    lost = vaults.written - set(vaults.ask("LIST", "secret")["data"]["keys"])
    case.must(not lost, f"{len(lost)} of {len(vaults.written)} secrets are lost")
    first = min(map(float, vaults.written))
    case.must(vaults.ask("GET", f"secret/{first}")["data"] == {"at": first}, "the new server reads the first secret")
    found = cluster.front.get("/v1/health/service/vault?tag=active&passing")
    case.must([f"{it['Service']['Address']}:8200" for it in found] == [vaults.active()], "the catalog has that server")


@cases.case("Patroni keeps one primary in its mode for Consul")
def patroni(case):
    cluster = protected.Cluster(case)
    # The user of PostgreSQL may not be able to reach the checkout.
    case.dir.chmod(0o711)
    packages = shutil.copytree(PATRONI, case.dir / "packages")
    store = {"consul": {"host": protected.CONSUL, "token": cluster.grant("Patroni"), "register_service": True}}
    with Patronis(case, [Loopback(1), Loopback(2)], case.dir, packages, store) as town:
        play(case, cluster, town)
        case.must(not town.late(), "no old primary took writes" + lab.listed(town.late()))
        found = cluster.front.get("/v1/health/service/show?tag=primary&passing")
        case.must([it["Service"]["Address"] for it in found] == [town.primary().host.ip], "the catalog has the primary")


def install():
    programs.install("vault")
    lab.need("patroni", "apt-get install patroni (its daemon need not run)")
    lab.need(str(databases.PROGRAMS / "postgres"), "apt-get install postgresql-15")
    lab.debian_modules("psycopg2", "requests", remedy="apt-get install python3-psycopg2 python3-requests")
    if not PATRONI.exists():
        lab.pip("install", "--no-deps", "--target", PATRONI, f"patroni=={NEW}", programs.PY_CONSUL)
    verdict.peer("Patroni", "echo", "Patroni", NEW)


if __name__ == "__main__":
    cases.run("failovers", __doc__, install)
