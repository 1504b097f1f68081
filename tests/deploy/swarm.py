"""Stories of a Swarm of three hosts, each a container with a Docker Engine of its own.

    python3 -m tests.deploy.swarm BINARY [TEST…]

The scripts of deploy/swarm run on the first host, as an administrator runs them.
"""

import datetime
import json
import os
import pathlib
import shutil
import subprocess
import time
import unittest

from tests.deploy import holdings, machines, release
from tests.harness import containers, lab, net
from tests.harness.containers import docker

REPO = pathlib.Path(__file__).resolve().parents[2]
IMAGE = f"dui-swarm-{os.getpid()}"
HOST = f"{IMAGE}-host"
HOSTS = 3
PACKAGES = ["docker.io", "docker-cli", "containerd", "runc", "iptables", "iproute2", "procps", "kmod",
            "ca-certificates"]
BINARY = None


def setUpModule():
    containers.build(BINARY, IMAGE)
    unittest.addModuleCleanup(docker, "image", "rm", "--force", IMAGE)
    machines.image(HOST, "sid", PACKAGES)
    unittest.addModuleCleanup(docker, "image", "rm", "--force", HOST)


def load(host, image):
    with subprocess.Popen(["docker", "save", image], stdout=subprocess.PIPE) as saved:
        subprocess.run(["docker", "exec", "--interactive", host.container, "docker", "load"],
                       stdin=saved.stdout, check=True, capture_output=True)


class Hosts(unittest.TestCase):
    def setUp(self):
        self.stage = lab.Stage("swarm", BINARY)
        self.addCleanup(shutil.rmtree, self.stage.dir, ignore_errors=True)
        self.lan = containers.free_subnet()
        network = docker("network", "create", "--subnet", f"{self.lan}.0/24", f"{IMAGE}-{time.monotonic_ns()}")
        self.addCleanup(docker, "network", "rm", network)
        self.token = None
        self.hosts = [self.host(number, network) for number in range(1, HOSTS + 1)]
        first, *others = self.hosts
        first.sh("docker", "swarm", "init", "--advertise-addr", f"{self.lan}.11")
        token = first.sh("docker", "swarm", "join-token", "--quiet", "worker")
        for host in others:
            host.sh("docker", "swarm", "join", "--token", token, f"{self.lan}.11:2377")

    def host(self, number, network):
        """A host with a Docker Engine, and our image in it."""
        volume = docker("volume", "create")
        self.addCleanup(docker, "volume", "rm", "--force", volume)
        flags = ["--hostname", f"s{number}", "--network", network, "--ip", f"{self.lan}.{10 + number}",
                 "--volume", f"{volume}:/var/lib/docker"]
        engine = ["dockerd", "--storage-driver=overlay2", f"--cgroup-parent=/{IMAGE}-{number}"]
        host = machines.Machine(HOST, *engine, flags=flags)
        self.addCleanup(host.end)
        net.wait_for(f"the engine of s{number} answers", lambda: host.tries("docker", "info")[0] == 0, 60)
        load(host, IMAGE)
        host.copy(REPO / "deploy", "/deploy")
        return host

    def deploy(self, *hosts, **variables):
        """Runs create-docker-stack.sh on the first host."""
        given = [f"{name}={value}" for name, value in {"DUI_IMAGE": IMAGE, **variables}.items()]
        return self.hosts[0].sh("env", *given, "/deploy/swarm/create-docker-stack.sh", *hosts)


class Swarm(Hosts):
    def task(self, service, number=0):
        """The container of a service on the first host, or on another one."""
        label = f"label=com.docker.swarm.service.name=dui_{service}"
        return self.hosts[number].sh("docker", "ps", "--quiet", "--filter", label).split()[0]

    def worker(self):
        return self.task("worker")

    def secrets(self, service, number=0, files="*"):
        """The text of the secrets that a container has."""
        host = self.hosts[number]
        pid = host.sh("docker", "inspect", "--format", "{{.State.Pid}}", self.task(service, number))
        return host.sh("sh", "-c", f"cat /proc/{pid}/root/run/secrets/{files}")

    def admin_token(self):
        self.token = self.token or self.secrets("manager", files="admin_token")
        return self.token

    def proof_is(self, state):
        net.wait_for(f"the proof is {state}", lambda: holdings.proof_in(json.dumps(self.ask("keys"))) == state, 60)
        for number in range(HOSTS):
            held = [holdings.among(self.secrets(role, number), self.admin_token()) for role in ("manager", "worker")]
            self.assertEqual(held, [holdings.BOTH, set()])

    def ask(self, *command):
        """Asks the worker of the first host. Returns its answer from JSON. The worker also answers
        when there is no leader, with exit code 1.
        """
        dui = containers.in_container(self.worker(), self.admin_token())
        return json.loads(self.hosts[0].tries(*dui, *command, "--json")[1])

    def failed(self, name):
        """When the worker of the first host learned that this member failed."""
        log = self.hosts[0].sh("sh", "-c", f"docker logs {self.worker()} 2>&1")
        [line] = [line for line in map(json.loads, log.splitlines())
                  if (line.get("event"), line.get("member")) == ("member_failed", name)]
        return datetime.datetime.fromisoformat(line["ts"]).timestamp()

    def managers(self):
        """The managers by name: their ids and states."""
        return {one["name"]: (one["id"], one["state"]) for one in self.ask("managers")["managers"]}

    def wait_whole(self):
        def whole():
            seen = self.managers()
            return seen if [state for _, state in seen.values()] == ["alive"] * HOSTS else None
        return net.wait_for("three managers are alive", whole, 60)

    def test_hosts_are_drained_updated_and_lost_and_the_quorum_stays(self):
        self.deploy("s1", "s2", "s3", DUI_LOG_FORMAT="json")
        before = self.wait_whole()
        cluster = self.ask("leader")["cluster_id"]
        self.proof_is("demanded")

        self.hosts[0].sh("docker", "node", "update", "--availability", "drain", "s2")
        net.wait_for("the manager of s2 has left", lambda: self.managers()["s2"][1] == "left", 60)
        self.assertEqual(self.ask("leader")["state"], "led")
        self.hosts[0].sh("docker", "node", "update", "--availability", "active", "s2")
        self.assertEqual(self.wait_whole(), before, "the same members")

        # The new workers have no data, so they can only find the other hosts by DNS.
        self.deploy(DUI_LOG_FORMAT="json", DUI_DISCOVERY="dns:tasks.dui")
        for service in "dui_manager", "dui_worker":
            state = self.hosts[0].sh("docker", "service", "inspect", "--format", "{{.UpdateStatus.State}}", service)
            self.assertEqual(state, "completed", "the script has waited for the update")
        self.assertEqual(self.wait_whole(), before, "the same members")

        asked = time.time()
        docker("kill", self.hosts[2].container)
        net.wait_for("the manager of s3 has failed", lambda: self.managers()["s3"][1] == "failed", 20)
        self.assertLess(self.failed("s3") - asked, 2)
        led = net.wait_for("there is a leader", lambda: self.ask("leader")["state"] == "led" and self.ask("leader"), 10)
        self.assertEqual(led["cluster_id"], cluster)

    def test_a_stack_of_the_release_adopts_the_managers_key_and_no_request_fails(self):
        first, old = self.hosts[0], release.image(f"{IMAGE}:release")
        for host in self.hosts:
            load(host, old)
        first.copy(release.files(), "/release")
        first.sh("env", f"DUI_IMAGE={old}", "/release/swarm/create-docker-stack.sh", "s1", "s2", "s3")
        before, cluster = self.wait_whole(), self.ask("leader")["cluster_id"]
        first.copy(containers.load_program(), "/load")
        clients = first.sh("docker", "run", "--detach", "--network", "dui", *containers.OWN_NAMES, "--no-healthcheck",
                           "--volume", "/load:/load:ro", "--env", f"DUI_TOKEN={self.admin_token()}",
                           "--entrypoint", "/load", IMAGE, "50", "dui:7777")

        self.deploy()
        self.proof_is("optional")
        self.deploy("--demand-proof")
        self.proof_is("demanded")
        first.sh("docker", "stop", "-t", "120", clients)
        done = json.loads(first.sh("docker", "logs", clients))
        self.assertEqual((done["failed"], done["requests"] > 0), (0, True), done)
        self.assertEqual((self.wait_whole(), self.ask("leader")["cluster_id"]), (before, cluster))
        self.assertIn("revision", self.ask("put", "--consistent", "colour", "blue"))

    def test_the_script_also_runs_on_a_host_without_a_manager_of_dui(self):
        self.assertIn("leader_changed", self.deploy("s2"))
        with self.assertRaisesRegex(lab.CannotRun, "set DUI_TOKEN"):
            self.deploy("--demand-proof")
        self.deploy("--demand-proof", DUI_TOKEN=self.secrets("manager", 1, "admin_token"))

    def test_in_a_macvlan_network_the_nodes_find_each_other_by_multicast(self):
        subnet = f"{self.lan}.0/24"
        # The managers of the Swarm come last: one of them makes the network for all hosts.
        for number, host in reversed(list(enumerate(self.hosts, 1))):
            host.sh("env", f"DUI_SUBNET={subnet}", "/deploy/swarm/create-docker-network.sh", "macvlan", "eth0",
                    f"{self.lan}.{48 + 16 * number}/28")
        self.deploy("s1", "s2", "s3", DUI_SUBNET=subnet, DUI_DISCOVERY="multicast")
        settings = self.hosts[0].sh("docker", "inspect", "--format", "{{json .Config.Env}}", self.worker())
        self.assertIn("DUI_DISCOVERY=multicast", json.loads(settings))
        self.wait_whole()


if __name__ == "__main__":
    BINARY = containers.begin_stories()
    unittest.main(verbosity=2)
