"""Containers: runs nodes in containers of a Docker Engine, on a separate network.

    town = containers.Town(show, image)
    town.start(); town.start(); town.all_see_all()
    asked = time.time(); docker("kill", town.live()[0].container)
    town.last("member_failed", town.live()[0], asked)
    town.end()

The log of each container is copied to a file. So it can be read like the log of any
other node. `Town.end` removes all remaining containers and the network, each by its id.
"""

import concurrent.futures
import contextlib
import functools
import json
import os
import pathlib
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import time
import unittest

from tests.harness import lab, verdict
from tests.harness.nodes import FellShort, Node

# The user of the image. Only this user may read the key.
USER = 65532
DEPLOY = lab.REPO / "deploy"
# This label marks the Swarm of a run. So if the run is killed, the next run can end its Swarm.
SWARM_LABEL = "dui.test"
# With this option, Docker itself answers if the name of a removed container is looked up.
OWN_NAMES = "--dns-option", "ndots:1"
# The command of Compose, such as `docker compose`. roll.sh reads the same variable.
COMPOSE = (os.environ.get("DUI_COMPOSE") or "docker-compose").split()


class ContainerNode(Node):
    """The node in a container. If the container ran before, only the log from `since` on is read.
    """

    def __init__(self, show, container, since=None):
        log = show.dir / f"{container[:12]}-{len(show.processes)}.log"
        follow = ["/usr/bin/env", "docker", "logs", "--follow"]
        if since:
            follow += ["--since", f"{since:.6f}"]
        super().__init__(show, [*follow, container], str(log))
        self.container = container


class Town:
    """Containers with their own network. Each runs `dui run` as PID 1, with a read-only root."""

    def __init__(self, show, image="dui", subnet=None):
        self.show, self.image, self.containers, self.nodes = show, image, [], {}
        self.key = show.key_file()
        os.chown(self.key, USER, USER)
        # Docker only allows fixed addresses if the network has a requested subnet.
        fixed = ["--subnet", subnet] if subnet else []
        self.network = docker("network", "create", *fixed, f"dui-town-{os.getpid()}-{time.monotonic_ns()}")

    def flags(self, number):
        """The flags of `docker run` for a node of this town."""
        return ["--read-only", "--cap-drop", "ALL", "--network", self.network,
                "--env", f"DUI_NAME=c{number}", "--env", "DUI_LOG_FORMAT=json",
                "--volume", f"{self.key}:/key:ro", "--env", "DUI_KEY_FILE=/key"]

    def start(self, *flags, command=()):
        """Starts a node with further flags of `docker run`. `command` replaces the command of the
        image.
        """
        container = docker("run", "--detach", *self.flags(len(self.nodes)), *flags, self.image, *command)
        return self.follow(container)

    def follow(self, container, since=None):
        """Reads the log of a new container, or of a container that runs again."""
        if container not in self.containers:
            self.containers.append(container)
        self.nodes[container] = ContainerNode(self.show, container, since)
        return self.nodes[container]

    def live(self):
        return [self.nodes[container] for container in self.containers]

    def wait(self, what, condition, timeout_s=30):
        deadline = time.monotonic() + timeout_s
        while time.monotonic() < deadline:
            for node in self.live():
                node.read()
            value = condition()
            if value:
                return value
            time.sleep(0.02)
        raise FellShort(f"not within {timeout_s} s: {what}")

    def all_see_all(self):
        def seen():
            ids = {node.id for node in self.live() if node.ready}
            return len(ids) == len(self.containers) and all(
                node.view.get(peer, (None,))[0] == "alive" for node in self.live() for peer in ids - {node.id})
        self.wait("all containers see all", seen)

    def last(self, event, gone, since):
        """When the last of the other nodes logged this event about `gone`."""
        def when():
            times = [next((line["at"] for line in reversed(node.lines) if line["at"] >= since
                           and line.get("event") == event and line.get("id") == gone.id), None)
                     for node in self.live() if node is not gone]
            return max(times) if all(times) else None
        return self.wait(f"{event} of {gone.name}", when)

    def remove(self, node):
        self.containers.remove(node.container)
        docker("rm", "--force", "--volumes", node.container)

    def end(self):
        for container in self.containers:
            subprocess.run(["docker", "rm", "--force", "--volumes", container], capture_output=True)
        subprocess.run(["docker", "network", "rm", self.network], capture_output=True)


class Found(Town):
    """Containers that another program has started."""

    def __init__(self, show, ids):
        self.show, self.containers, self.nodes = show, [], {}
        for container in ids:
            self.follow(container)


class Project:
    """The project of deploy/docker/compose.yaml, with new secrets. If `network` is the name of a
    network, the project uses it, and does not create one. `files` can be those of a release.
    """

    def __init__(self, show, image="dui", network=None, files=DEPLOY):
        lab.need(COMPOSE[0], "install docker-compose, or set DUI_COMPOSE")
        self.show, self.name = show, f"dui-{os.getpid()}-{time.monotonic_ns()}"
        json_logs = {"environment": {"DUI_LOG_FORMAT": "json"}}
        changes = {"services": dict.fromkeys(["m1", "m2", "m3", "worker"], json_logs)}
        if network:
            changes["networks"] = {"default": {"external": True, "name": network}}
        (show.dir / f"{self.name}.yaml").write_text(json.dumps(changes))
        self.use(image, files)
        self.create_secrets()
        self.token = (show.dir / "secrets/admin.token").read_text().strip()

    def use(self, image, files=DEPLOY):
        """Selects the image and the files for all later commands."""
        self.files, self.environment = files, {**os.environ, "DUI_IMAGE": image}
        self.arguments = ["--project-directory", self.show.dir, "--project-name", self.name,
                          "--file", files / "docker/compose.yaml", "--file", self.show.dir / f"{self.name}.yaml"]

    def create_secrets(self, *clients):
        return self._call(self.files / "create-secrets.sh", self.show.dir / "secrets", *clients)

    def demand_proof(self):
        return self._call(self.files / "demand-proof.sh", self.show.dir / "secrets", *self.containers("m1"))

    def run(self, *arguments):
        """Runs Compose, and returns its output. An error is an exception."""
        return self._call(*COMPOSE, *self.arguments, *arguments)

    def roll(self):
        return self._call(self.files / "docker/roll.sh", *self.arguments)

    def up(self, workers):
        """Starts the managers and this number of workers. Returns all containers."""
        self.run("up", "--detach", "--scale", f"worker={workers}")
        return Found(self.show, self.containers())

    def containers(self, *services):
        return self.run("ps", "--quiet", *services).split()

    def voters(self):
        """The ids of the managers by their names. Empty until m1 sees three
        managers alive and voting.
        """
        listed = json.loads(self.run("exec", "-T", "m1", "/dui", "managers", "--json"))["managers"]
        votes = {one["name"]: one["id"] for one in listed
                 if one["state"] == "alive" and one["part"] in ("leader", "voter")}
        return votes if len(votes) == 3 else None

    def left(self):
        """All objects of this project that the engine still has."""
        label = f"label=com.docker.compose.project={self.name}"
        found = []
        for kind, *every in ("container", "--all"), ("volume",), ("network",):
            found += docker(kind, "ls", "--quiet", *every, "--filter", label).split()
        return found

    def end(self):
        subprocess.run([*COMPOSE, *map(str, self.arguments), "down", "--volumes"],
                       env=self.environment, capture_output=True)

    def _call(self, *argv):
        done = subprocess.run([str(arg) for arg in argv], env=self.environment, capture_output=True, text=True)
        if done.returncode != 0:
            raise lab.CannotRun(f"{' '.join(map(str, argv))}: {done.stderr.strip()}")
        return done.stdout


def begin_stories() -> str:
    """Prepares this process for tests with containers. Takes the static binary from its arguments."""
    binary = sys.argv.pop(1) if len(sys.argv) > 1 else ""
    if not os.access(binary, os.X_OK):
        sys.exit(f"'{binary}' is no executable: run `make docker` or `make deploy-test`, which build it")
    if os.getuid() != 0:
        sys.exit("these tests chown keys and make namespaces: run them as root")
    # After an interrupt, let the running test finish, so that it removes its containers.
    unittest.installHandler()
    signal.signal(signal.SIGTERM, signal.getsignal(signal.SIGINT))
    return binary


def build(binary, image, files=DEPLOY):
    """Builds the image from the real Dockerfile. A dynamic binary, such as that of a release, gets its libraries."""
    lab.need("docker", "install docker.io, or Docker Engine from https://docs.docker.com/engine/install/")
    engine = subprocess.run(["docker", "info"], capture_output=True, text=True)
    if engine.returncode != 0:
        raise lab.CannotRun(f"no Docker Engine answers: start dockerd ({engine.stderr.strip()})")
    with tempfile.TemporaryDirectory() as context:
        shutil.copy(binary, pathlib.Path(context) / "dui")
        for directory in "data", "licenses":
            (pathlib.Path(context) / directory).mkdir()
        docker("build", "--quiet", "--tag", image, "--file", files / "docker/Dockerfile", context)
    linked = subprocess.run(["ldd", binary], capture_output=True, text=True).stdout
    if libraries := re.findall(r"\s(/\S+) \(0x", linked):
        with tempfile.TemporaryDirectory() as context:
            for library in libraries:
                shutil.copy(library, context)
            copies = "".join(f"COPY {pathlib.Path(library).name} {library}\n" for library in libraries)
            pathlib.Path(context, "Dockerfile").write_text(f"FROM {image}\n{copies}")
            docker("build", "--quiet", "--tag", image, context)


def need_image():
    """Builds the image `dui`. With `DUI_BIN`, nothing is built, and the image must exist."""
    lab.need("docker", "install Docker Engine")
    if not os.environ.get("DUI_BIN"):
        subprocess.run(["make", "--silent", "image"], cwd=lab.REPO, check=True)
    if subprocess.run(["docker", "image", "inspect", "dui"], capture_output=True).returncode != 0:
        raise lab.CannotRun("there is no image `dui`, or no Docker Engine answers: run `make image`")
    verdict.tested("docker", "run", "--rm", "--network", "none", "--entrypoint", "/dui", "dui")


class Load:
    """Sends requests with the Go client until `end` is called. It runs in a
    container on the same network. See load/main.go.
    """

    def __init__(self, network, rate, addresses, token, image="dui"):
        self.container = docker("run", "--detach", "--network", network, *OWN_NAMES, "--no-healthcheck",
                                "--volume", f"{load_program()}:/load:ro", "--env", f"DUI_TOKEN={token}",
                                "--entrypoint", "/load", image, rate, *addresses)
        # Let the first requests arrive before a node stops.
        time.sleep(0.2)

    def end(self):
        """Stops the requests. Returns what `load` has counted."""
        # The last requests may wait for a connection to a node that is gone.
        docker("stop", "-t", 120, self.container)
        done = json.loads(docker("logs", self.container))
        self.remove()
        return done

    def remove(self):
        subprocess.run(["docker", "rm", "--force", self.container], capture_output=True)


@functools.cache
def load_program():
    lab.need("go", "apt-get install golang-go")
    # Do not put the program into the directory of the show. This directory
    # is in memory, where programs are often not allowed to run.
    program = lab.out() / "load"
    environment = {**os.environ, "CGO_ENABLED": "0", "GOPROXY": "off", "GOFLAGS": "-mod=mod"}
    subprocess.run(["go", "build", "-o", program, "."], cwd=lab.HERE / "load", env=environment, check=True)
    return program


def outsider(stage, image, network, name, settings):
    """Starts a node that belongs to no project or stack, but has the secrets of the stage.
    `settings` has its variables. The caller removes the container.
    """
    half = "pub" if settings.get("DUI_ROLE") == "worker" else "key"
    settings = {"DUI_NAME": name, "DUI_LOG_FORMAT": "json", "DUI_KEY_FILE": "/secrets/cluster.key",
                "DUI_MANAGERS_KEY_FILE": f"/secrets/managers.{half}",
                "DUI_TOKEN_FILE": "/secrets/admin.token", **settings}
    variables = [flag for variable, value in settings.items() for flag in ("--env", f"{variable}={value}")]
    return ContainerNode(stage, docker(
        "run", "--detach", "--network", network, "--network-alias", name, *OWN_NAMES, "--no-healthcheck",
        "--volume", f"{stage.dir}/secrets:/secrets:ro", *variables, image, "run", "--token-file", "/secrets/tokens"))


def exit_codes(nodes, stop):
    """Calls `stop`, and waits until the containers of these nodes have ended. Returns their exit
    codes. `stop` may also remove the containers.
    """
    waits = [subprocess.Popen(["docker", "wait", node.container], stdout=subprocess.PIPE, text=True) for node in nodes]
    try:
        stop()
        return [int(wait.communicate(timeout=60)[0]) for wait in waits]
    except subprocess.TimeoutExpired:
        raise FellShort("not within 60 s: the containers have ended") from None
    finally:
        for wait in waits:
            wait.kill()


def together(function, items):
    """Calls the function for all items at the same time. Returns the results in the same order."""
    with concurrent.futures.ThreadPoolExecutor(len(items)) as threads:
        return list(threads.map(function, items))


def in_container(container, token=None):
    """The beginning of a command that runs `dui` in a container. A worker has no token of its own."""
    return ["docker", "exec", *(["--env", f"DUI_TOKEN={token}"] if token else []), container, "/dui"]


def cluster_led(containers, token=None):
    """The id of the cluster, if all these containers report the same leader."""
    told = []
    for container in containers:
        command = [*in_container(container, token), "leader", "--json"]
        asked = subprocess.run(command, capture_output=True, text=True)
        told.append(json.loads(asked.stdout) if asked.returncode == 0 else {})
    clusters = {leader.get("cluster_id") for leader in told}
    return clusters.pop() if len(clusters) == 1 and len({leader.get("id") for leader in told}) == 1 else None


@contextlib.contextmanager
def swarm():
    """A Swarm that has only this host. If the host is already in another Swarm, this fails and
    changes nothing.
    """
    if docker("info", "--format", "{{.Swarm.LocalNodeState}}") != "inactive":
        labels = subprocess.run(["docker", "node", "inspect", "self", "--format", "{{json .Spec.Labels}}"],
                                capture_output=True, text=True)
        if SWARM_LABEL not in labels.stdout:
            raise lab.CannotRun("this host is in a Swarm that is not ours: use another host")
        docker("swarm", "leave", "--force")
    bridge = subprocess.run(["docker", "network", "inspect", "docker_gwbridge"], capture_output=True)
    docker("swarm", "init", "--advertise-addr", "127.0.0.1")
    try:
        docker("node", "update", "--label-add", f"{SWARM_LABEL}=true", swarm_node())
        yield
    finally:
        docker("swarm", "leave", "--force")
        if bridge.returncode != 0:
            docker("network", "rm", "docker_gwbridge")


def swarm_node():
    """The id of this host in its Swarm."""
    return docker("info", "--format", "{{.Swarm.NodeID}}")


def free_subnet():
    """The first three numbers of an unused subnet. No network of the engine and no route uses it.
    """
    ids = docker("network", "ls", "--quiet", "--no-trunc").split()
    routes = subprocess.run(["ip", "route"], capture_output=True, text=True, check=True).stdout
    taken = docker("network", "inspect", "--format", "{{json .IPAM.Config}}", *ids) + routes
    return next(f"10.213.{n}" for n in range(os.getpid() % 200, 256) if f"10.213.{n}." not in taken)


def docker(*argv):
    """Runs a Docker command, and returns its output. An error is an exception."""
    done = subprocess.run(["docker", *map(str, argv)], capture_output=True, text=True)
    if done.returncode != 0:
        raise lab.CannotRun(f"docker {argv[0]}: {done.stderr.strip()}")
    return done.stdout.strip()


def state(container):
    """The state of a container, such as `running` or `exited`, its exit code, and its process id.
    """
    status, code, pid = docker(
        "inspect", "--format", "{{.State.Status}} {{.State.ExitCode}} {{.State.Pid}}", container).split()
    return status, int(code), int(pid)
