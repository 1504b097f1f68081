"""Stories of clusters of `dui init` and `dui join`. This module runs those of its neighbours too.

    python3 -m tests.joining.stories [TEST…]
"""

import re
import shlex
import shutil
import ssl
import unittest

from tests.harness import joined, lab, nodes
from tests.harness.joined import PATIENCE
from tests.joining.bad_input import BadInput  # noqa: F401
from tests.joining.base import Story
from tests.joining.boots import Boots  # noqa: F401
from tests.joining.clocks import Clocks  # noqa: F401
from tests.joining.costs import Costs  # noqa: F401
from tests.joining.credentials import Credentials  # noqa: F401
from tests.joining.detours import Detours  # noqa: F401
from tests.joining.jobs import Jobs  # noqa: F401
from tests.joining.offsite import Offsite  # noqa: F401
from tests.joining.platforms import Addresses, Lives, Volumes  # noqa: F401
from tests.joining.prepared import Prepared  # noqa: F401
from tests.joining.restores import Restores  # noqa: F401
from tests.joining.returns import Returns  # noqa: F401
from tests.joining.tokens import Tokens  # noqa: F401

PYTHON_WRITER = """
import dui, os, sys, time
with dui.Client(*sys.argv[2:], token=os.environ["DUI_TOKEN"], ca_file=os.environ["DUI_CA_FILE"]) as client:
    for count in range(int(sys.argv[1]) * 20):
        client.put("failover/python", str(count), ack=2)
        time.sleep(0.05)
"""
PYTHON_HEIR = "import dui, sys; dui.Client.from_env().put(sys.argv[1], 'yes')"
COMMAND_WRITER = 'for n in $(seq 6000); do "$0" put failover/command $n --consistent || exit; sleep 0.1; done'


class Hosts(Story):
    def start_writers(self, ca: object, *some: joined.Node) -> None:
        """Each client counts up in an entry of its own, and ends at its first error."""
        programs = {"rust": [lab.target() / "debug/examples/failover"], "go": [lab.go_example("failover")],
                    "python": [*lab.python_client(), "-c", PYTHON_WRITER]}
        env = ["/usr/bin/env", f"DUI_TOKEN={self.town.token}", f"DUI_CA_FILE={ca}"]
        urls = [joined.url(node.host) for node in some]
        self.writers = {name: self.background(self.laptop, [*env, *argv, 600, *urls])
                        for name, argv in programs.items()}

    def writers_go_on(self, manager: joined.Node) -> None:
        counts: dict[str, set[str]] = {name: set() for name in self.writers}

        def have_counted() -> bool:
            for name, (process, out) in self.writers.items():
                self.assertIsNone(process.wait(0), f"{name}: {nodes.tail(out)}")
                flags = ["--consistent"] if name == "command" else []
                counts[name].add(self.town.attempt(manager.host, "get", f"failover/{name}", *flags).stdout)
            return all(len(seen) >= 3 for seen in counts.values())

        self.town.until("all clients write", have_counted)

    def unreadable(self, node: joined.Node) -> int:
        """How many packets a node has dropped, because it has no key for them."""
        page = node.host.sh("curl", "-sSf", "--noproxy", "*", "http://127.0.0.1:8888/metrics")
        return sum(map(int, re.findall(r'^dui_packets_dropped_total\{reason="\w*key\w*"\} (\d+)', page, re.MULTILINE)))

    def test_five_lines_make_a_protected_cluster_and_a_sixth_host_needs_one_more(self) -> None:
        five = self.begin(3, 2)
        town, manager, worker = self.town, five[1], five[4]
        status = town.dui(manager.host, "status")
        for line in "5 alive", "1 failure among 3", "cluster key, managers' key, tokens, TLS", ":7777/ui/":
            self.assertIn(line, status)
        self.assertEqual(town.dui(worker.host, "tls", "ca"), town.ca.read_text())
        for node in five:
            self.assertEqual(town.status(node.host, "wrong"), 401)
            self.laptop.sh("curl", "-sSf", "--noproxy", "*", "--cacert", town.ca, "--oauth2-bearer", town.token,
                           "-X", "PUT", "-d", node.id, f"{joined.url(node.host)}/v1/consistent/curl")
            self.assertIn(node.id, self.etcdctl(node, f"app:{town.token}", "get", "curl"))
        self.start_writers(self.stage.certificates(worker.host.ip)[1] / "ca.pem", worker)
        for name, (process, out) in self.writers.items():
            self.assertEqual(process.wait(PATIENCE), 1, f"{name} with another CA")
            self.assertRegex(out.read_text(), "(?i)tls|certificate")
        self.start_writers(town.ca, worker)
        self.writers_go_on(manager)

        self.serve(town.run(self.host(), "join", town.for_workers))
        town.settle()
        self.assertEqual([line for node in five for line in node.events("keys_changed")], [])
        members = town.report(worker.host, "members")["members"]
        self.assertCountEqual([member["role"] for member in members], ["manager", "worker"] * 3)
        self.assertEqual(len({member["name"] for member in members}), 6)

    def test_commands_need_no_flag_and_do_less_on_a_worker(self) -> None:
        manager, worker = self.begin()
        self.assertRegex(self.town.dui(manager.host, "rights"), "role +admin")
        self.town.dui(manager.host, "put", "secret", "1", "--consistent")
        for command in "status", "members", "leader", "managers":
            self.assertIn(self.town.settle().name, self.town.dui(worker.host, command))
        self.town.dui(worker.host, "service", "register", "db", "--port", 5432)
        for node in manager, worker:
            self.town.until("the service", lambda node=node: "db" in self.town.dui(node.host, "services"))
        self.fails("may not write", worker.host, "put", "a", "b")
        self.fails("has no token", manager.host, "rights", env=["DUI_TOKEN_FILE=/dev/null"])
        self.fails("token|may not", worker.host, "get", "secret", "--consistent")
        for command in ("invite",), ("token", "list"), ("expel", manager.name):
            self.fails("on a manager", worker.host, *command)
        self.fails("only managers", worker.host, "backup", "--secrets", self.stage.dir / "secrets")

    def test_commands_find_a_node_on_any_loopback_address(self) -> None:
        self.network()
        host = self.town.run(self.host(), "init", "--bind", "127.0.1.1").host
        for words in ["members"], ["health"], ["lock", "job", "--", self.stage.binary, "rights"], ["leave"]:
            self.town.dui(host, *words)

    def test_a_wrapped_command_verifies_a_host_that_has_its_own_certificate(self) -> None:
        self.network()
        town, own = self.town, self.stage.dir / "own"
        town.dui(self.laptop, "tls", "self-signed", "--name", "dui.example", "--out", own)
        host = town.run(self.host(), "init", "--tls-cert", own / "server.pem", "--tls-key", own / "server.key").host
        for key, between in ("outer", []), ("inner", [self.stage.binary, "lock", "inner", "--"]):
            town.dui(host, "lock", "job", "--", *between, *lab.python_client(), "-c", PYTHON_HEIR, key)
            self.assertEqual(town.dui(host, "get", key).strip(), "yes")

    def test_a_wrapped_command_reaches_the_same_cluster_with_the_same_rights(self) -> None:
        (manager,) = self.begin(workers=0)
        town = self.town
        made = town.attempt(manager.host, "token", "create", "--role", "write", "--name", "jobs", "--prefix", "job")
        town.dui(self.laptop, "context", "add", "prod", joined.TICKET.findall(made.stdout + made.stderr)[0])
        town.dui(self.laptop, "context", "use")
        dui = shlex.quote(str(self.stage.binary))
        python = shlex.join(map(str, [*lab.python_client(), "-c", PYTHON_HEIR]))
        wrappers = {"lock": ["job", "--", "sh", "-c"], "elect": ["job", "--", "sh", "-c"],
                    "watch": ["--consistent", "job.none/", "--initial", "--exec"]}
        for host, flags, role in (manager.host, [], "admin"), (self.laptop, ["--context", "prod"], "write"):
            for wrapper, words in wrappers.items():
                with self.subTest(wrapper=wrapper, role=role):
                    key = f"job.{wrapper}.{role}"
                    script = f"({dui} put {key}/dui yes; {python} {key}/python; {dui} rights) 2>&1; echo finished"
                    _, out = self.background(host, town.argv(host, wrapper, *flags, *words, script))
                    town.until(f"the end of {out}", lambda out=out: "finished" in out.read_text())
                    self.assertRegex(out.read_text(), f"role +{role}")
                    self.assertEqual(town.dui(manager.host, "list", key, "--keys-only").split(),
                                     [f"{key}/dui", f"{key}/python"], out.read_text())
        other = self.stage.dir / "other.token"
        other.write_text(town.new_token(manager.host, "other", "--prefix", "elsewhere"))
        words = ["elsewhere", "--context", "prod", "--token-file", other, "--", self.stage.binary, "rights"]
        self.assertIn("elsewhere", town.dui(self.laptop, "lock", *words))

    def test_a_worker_is_expelled_under_load_while_a_node_is_down_and_the_leader_is_killed(self) -> None:
        *managers, down, stolen = self.begin(3, 2)
        town, leader = self.town, self.town.settle()
        asked, third = (node for node in managers if node is not leader)
        old_keys = town.keys(asked.host)
        self.start_writers(town.ca, stolen, down, leader, asked, third)
        token = f"DUI_TOKEN={town.token}"
        self.writers["command"] = self.background(
            self.laptop, ["/usr/bin/env", token, *self.at(third), "sh", "-c", COMMAND_WRITER, self.stage.binary])
        lock, said = self.background(self.laptop, town.argv(
            self.laptop, "lock", "held", env=[token, *self.at(stolen, leader, asked, third)]))
        town.until("the lock", lambda: "held" in town.dui(asked.host, "locks"))
        holder = self.etcdctl(asked, f"app:{town.token}", "get", "--prefix", "--keys-only", "held/")
        self.assertIn("held/", holder)
        self.writers_go_on(asked)
        shutil.copytree(town.data_dir(stolen.host), self.stage.dir / "loot")

        town.kill(down)
        expel, progress = self.background(asked.host, town.argv(asked.host, "expel", stolen.name))
        town.logs(leader, "keys_changed")
        town.kill(leader)
        self.assertEqual(expel.wait(PATIENCE), 0, progress.read_text())
        self.assertIn("may still know", progress.read_text())
        self.assertEqual(stolen.process.wait(PATIENCE), 78)
        town.gone(stolen)
        self.serve(*[town.run(node.host, *node.words) for node in (down, leader)])
        town.settle()
        town.until("no member has the old key", lambda: town.keys(asked.host).isdisjoint(old_keys))

        self.stays_out(stolen, asked)
        self.writers_go_on(asked)
        self.assertIsNone(lock.wait(0), said.read_text())
        self.assertEqual(self.etcdctl(asked, f"app:{town.token}", "get", "--prefix", "--keys-only", "held/"), holder)
        self.assertIn("expelled", stolen.logged().splitlines()[-1])

    def stays_out(self, stolen: joined.Node, manager: joined.Node) -> None:
        town, host, loot = self.town, stolen.host, self.stage.dir / "loot"
        for node in town.live:
            self.assertEqual(town.status(node.host, (loot / "local.token").read_text().strip()), 401)
        # Without an answer from a client port, the node with the old files keeps running.
        host.nft(("output", f"oifname eth0 tcp dport {joined.PORT} drop"))
        before = self.unreadable(manager)
        ghost = town.launch(host, "run", "--data-dir", loot)
        town.gone(ghost)
        town.logs(ghost, "ready")
        town.until("its packets are dropped", lambda: self.unreadable(manager) > before)
        town.run(self.host(), "join", town.invite(manager.host), "--join", host.ip)
        town.until("it cannot read the packets of a member", lambda: self.unreadable(ghost))
        ghost.process.kill()
        ghost.read()
        self.assertEqual(ghost.events("member_alive"), [])
        host.nft()
        self.fails("expelled.*new invitation", host, "run", "--data-dir", loot)
        shutil.rmtree(town.data_dir(host))
        self.fails("revoked.*dui invite", host, *stolen.words)
        self.assertNotIn(f"{host.ip}:", town.dui(manager.host, "members"))

    def test_hosts_join_a_manager_that_has_the_certificate_of_its_operator(self) -> None:
        self.network()
        town, host = self.town, self.host()
        flags, files = self.stage.certificates(host.ip)
        worker = town.run(self.host(), "join", town.run(host, "init", *flags).tickets()[1])
        town.token = town.new_token(host, "app")
        town.ca.write_text(town.dui(host, "tls", "ca"))
        self.serve(worker)
        self.assertRaises(ssl.SSLCertVerificationError, town.certificate, host)
        town.ca = files / "ca.pem"
        self.assertTrue(town.serves(host))

    def test_a_certificate_follows_a_changed_address(self) -> None:
        _, running_manager, manager, running_worker, worker = self.begin(3, 2)
        for node in running_worker, worker, running_manager, manager:
            old = ("IP Address", node.host.ip)
            self.assertIn(old, self.town.certificate(node.host)["subjectAltName"])
            self.move(node.host)
            if node in (manager, worker):
                self.town.kill(node)
                self.town.run(node.host, *node.words)
            self.serve(node)
            self.assertNotIn(old, self.town.certificate(node.host)["subjectAltName"])

    def test_a_node_restarts_by_its_expired_line_and_by_its_directory(self) -> None:
        (manager,) = self.begin(workers=0)
        town, host = self.town, self.host()
        invitation = town.report(manager.host, "invite", "--ttl", "5s")
        worker = town.run(host, "join", invitation["token"])
        town.until("it expires", lambda: invitation["id"] not in town.dui(manager.host, "invite", "list"))
        self.fails("expired.*dui invite", self.host(), *worker.words)
        for first in worker, manager:
            node = first
            for words in first.words, ("run", "--data-dir", town.data_dir(first.host)):
                town.kill(node)
                node = town.run(first.host, *words)
                self.assertEqual((node.id, node.name, node.peer), (first.id, first.name, first.peer))
                self.serve(node)

    def test_the_token_comes_from_a_file_or_a_variable(self) -> None:
        self.begin(workers=0)
        town, file = self.town, self.stage.dir / "line"
        file.write_text(f"# for workers\ndui join {town.for_workers}\n")
        town.run(self.host(), "join", "--join-token-file", file)
        for variable in f"DUI_JOIN_TOKEN={town.for_workers}", f"DUI_JOIN_TOKEN_FILE={file}":
            town.run(self.host(), "join", env=[variable])
        self.serve(*town.live)


if __name__ == "__main__":
    unittest.main(verbosity=2)
