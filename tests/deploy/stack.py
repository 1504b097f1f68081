"""Stories of the Swarm stack, on a Swarm of this one host.

    python3 -m tests.deploy.stack BINARY [TEST…]

The scripts in deploy/swarm do the work. A node outside of the stack watches: whatever
happens to the others, it must see them leave, and never fail. The Swarm is made for the
run, and left afterwards. If this host is in another Swarm, the tests fail and change
nothing.

Without a TEST, only the class `Stack` runs, as in `make test-all`. The class `Operations` takes
some minutes, and needs Go. `make deploy-test` runs both classes.
"""

import json
import os
import pathlib
import shutil
import subprocess
import time
import unittest

from tests.deploy import holdings, release
from tests.harness import containers, lab, net, stops
from tests.harness.containers import docker

REPO = pathlib.Path(__file__).resolve().parents[2]
NAME = f"dui-stack-{os.getpid()}"
SCRIPTS = REPO / "deploy/swarm"
BINARY = None


def setUpModule():
    containers.build(BINARY, NAME)
    unittest.addModuleCleanup(docker, "image", "rm", "--force", NAME)
    unittest.enterModuleContext(containers.swarm())


class Story(unittest.TestCase):
    """Prepares the variables and the secrets of a stack."""

    SECRETS = {"key": "cluster.key", "tokens": "tokens", "admin": "admin.token",
               "private": "managers.key", "public": "managers.pub"}

    def setUp(self):
        self.stage = lab.Stage("stack", BINARY)
        self.addCleanup(shutil.rmtree, self.stage.dir, ignore_errors=True)
        self.addCleanup(self.stage.end_processes)
        self.subnet = f"{containers.free_subnet()}.0/24"
        variables = {
            "DUI_IMAGE": NAME, "DUI_STACK": NAME, "DUI_NETWORK": NAME, "DUI_SUBNET": self.subnet,
            "DUI_KEY_SECRET": f"{NAME}-key", "DUI_TOKENS_SECRET": f"{NAME}-tokens",
            "DUI_ADMIN_SECRET": f"{NAME}-admin", "DUI_LOG_FORMAT": "json",
            "DUI_MANAGERS_KEY_SECRET": f"{NAME}-private", "DUI_MANAGERS_PUB_SECRET": f"{NAME}-public",
        }
        os.environ.update(variables)
        for name in variables:
            self.addCleanup(os.environ.pop, name, None)
        self.addCleanup(lambda: subprocess.run([SCRIPTS / "remove-docker-stack.sh", "--all"], capture_output=True))
        # The watcher needs the secrets, too, so they are made here and not by the script.
        net.sh(REPO / "deploy/create-secrets.sh", self.stage.dir / "secrets")
        for name, file in self.SECRETS.items():
            docker("secret", "create", f"{NAME}-{name}", self.stage.dir / "secrets" / file)
        self.token = (self.stage.dir / "secrets/admin.token").read_text().strip()

    def tasks(self, service):
        """The running containers of a service."""
        return docker("ps", "--quiet", "--no-trunc", "--filter",
                      f"label=com.docker.swarm.service.name={NAME}_{service}").split()

    def only_the_manager_has_its_secrets(self):
        [manager], [worker] = self.tasks("manager"), self.tasks("worker")
        self.assertEqual([holdings.of(one, self.token) for one in (manager, worker)], [holdings.BOTH, set()])
        net.wait_for("all demand the proof", lambda: holdings.proof(manager) == "demanded", 30)


class Stack(Story):
    def watch(self):
        """A worker that is not in the stack."""
        container = docker(
            "run", "--detach", "--network", NAME, "--env", f"DUI_BIND={self.subnet}", "--env", "DUI_NAME=watcher",
            "--env", "DUI_ROLE=worker", "--env", "DUI_DISCOVERY=dns:tasks.dui", "--env", "DUI_LOG_FORMAT=json",
            "--env", "DUI_MANAGERS_KEY_FILE=/secrets/managers.pub",
            "--env", "DUI_KEY_FILE=/secrets/cluster.key", "--volume", f"{self.stage.dir}/secrets:/secrets:ro", NAME)
        self.addCleanup(lambda: subprocess.run(["docker", "rm", "--force", container], capture_output=True))
        return containers.Found(self.stage, [container])

    def members(self, town):
        """The others by name, as the watcher sees them: ids and states."""
        listed = json.loads(docker("exec", town.containers[0], "/dui", "members", "--json"))["members"]
        # Each start of the worker is a new member of the same name: the live one counts.
        listed.sort(key=lambda one: one["state"] == "alive")
        return {one["name"]: (one["id"], one["state"]) for one in listed if one["name"] != "watcher"}

    def test_nodes_are_updated_removed_and_come_back_and_none_fails(self):
        # This file gets the exit codes of all containers of the stack, because Docker remembers
        # only the last 256 events.
        exits = self.stage.dir / "exits"
        exits.touch()
        self.stage.spawn(["/usr/bin/env", "docker", "events", "--filter", "event=die", "--filter",
                          f"label=com.docker.stack.namespace={NAME}", "--format", "{{.Actor.Attributes.exitCode}}"],
                         out=exits)
        net.sh(SCRIPTS / "create-docker-stack.sh", containers.swarm_node())
        town = self.watch()
        town.wait("the watcher is ready", lambda: town.live()[0].ready)
        host = docker("info", "--format", "{{.Name}}")
        manager, worker = host, f"{host}-worker"

        def alive():
            seen = self.members(town)
            return seen if [seen.get(name, ("", ""))[1] for name in (manager, worker)] == ["alive"] * 2 else None

        def cluster_led():
            return town.wait("the manager leads", lambda: containers.cluster_led(self.tasks("manager")))
        before = town.wait("the watcher sees both", alive)
        led = cluster_led()
        self.only_the_manager_has_its_secrets()

        # The manager's volume is in use until it has stopped.
        for change in ["update", "--force"], ["rollback"]:
            old = self.tasks("manager") + self.tasks("worker")
            for service in "manager", "worker":
                docker("service", *change, "--quiet", f"{NAME}_{service}")
            self.assertFalse(set(old) & set(self.tasks("manager") + self.tasks("worker")))
            after = town.wait("the watcher sees both again", alive)
            self.assertEqual(after[manager], before[manager], "the manager is the same member")

        net.sh(SCRIPTS / "remove-docker-stack.sh")
        town.wait("the watcher sees them leave",
                  lambda: {state for _, state in self.members(town).values()} == {"left"})
        net.sh(SCRIPTS / "create-docker-stack.sh")
        again = town.wait("the watcher sees both once more", alive)
        self.assertEqual(again[manager], before[manager])
        self.assertEqual(cluster_led(), led, "the same cluster")
        self.assertRegex(docker("exec", *self.tasks("worker"), "/dui", "leave", "--wait"), "^left")
        town.wait("the watcher sees the worker leave", lambda: self.members(town)[worker][1] == "left")

        net.sh(SCRIPTS / "remove-docker-stack.sh")
        town.wait("the watcher sees them leave again",
                  lambda: {state for _, state in self.members(town).values()} == {"left"})
        [watcher] = town.live()
        failed = [line for line in watcher.lines if line.get("event") == "member_failed"]
        self.assertEqual(failed, [])
        self.assertEqual(set(exits.read_text().split()), {"0"})
        docker("rm", "--force", town.containers[0])
        net.sh(SCRIPTS / "remove-docker-stack.sh", "--all")
        for kind in "network", "volume", "secret":
            net.wait_for(f"no {kind} is left", lambda: not docker(kind, "ls", "--quiet", "--filter", f"name={NAME}"), 30)


class Tasks(stops.Site):
    """The manager and the worker of the stack. They always start together."""

    network = image = NAME

    def __init__(self, story):
        super().__init__(["manager", "worker"])
        self.story, self.voters, self.addresses = story, 1, ["dui:7777"]
        self.token = story.token

    def start_all(self, places):
        net.sh(SCRIPTS / "create-docker-stack.sh", containers.swarm_node())
        return [containers.ContainerNode(self.story.stage, *net.wait_for(
            f"the {place} runs", lambda: self.story.tasks(place), 30)) for place in places]

    def add(self, name, **settings):
        """Starts a node outside of the stack, in place of a node on another host."""
        node = containers.outsider(self.story.stage, NAME, NAME, name,
                                   {"DUI_BIND": self.story.subnet, "DUI_JOIN": "dui", **settings})
        self.story.addCleanup(subprocess.run, ["docker", "rm", "--force", node.container], capture_output=True)
        self.outsiders.append(node)

    def add_managers(self, *names):
        """Starts an even number of managers outside of the stack, and waits until they vote."""
        for name in names:
            # With this number, the new managers cannot create a cluster of their own.
            self.add(name, DUI_EXPECT=5, DUI_DATA_DIR="/data")
        self.voters += len(names)
        self.fill()


class Operations(Story):
    def test_stack_rm_makes_every_part_leave(self):
        site = Tasks(self)
        site.fill()
        site.add("watcher", DUI_ROLE="worker")
        print()
        table = stops.Table(lambda line: print(line, flush=True))
        way = stops.Way("stack rm", lambda nodes: containers.exit_codes(
            nodes, lambda: net.sh(SCRIPTS / "remove-docker-stack.sh")))
        for loaded in False, True:
            site.fill()
            table.stop_all(site, way, loaded)
        site.fill()
        site.add_managers("bo", "cy")
        site.addresses += ["bo:7777", "cy:7777"]
        for loaded in False, True:
            with table.clients(site, way, loaded):
                for part in "leader", "follower":
                    manager = site.running["manager"]
                    if part == "leader" and site.votes()[manager.id] != "leader":
                        net.sh(*site.command(manager), "leader", "move", manager.id)
                    site.wait(f"the manager is the {part}",
                              lambda: (site.votes().get(manager.id) == "leader") == (part == "leader"))
                    table.stop(site, way, f"{part}, worker", loaded, list(site.running.values()))
        self.assertEqual(table.wrong, [])

    def test_managers_are_scaled_down_and_up_again(self):
        site = Tasks(self)
        site.fill()
        site.add_managers("bo", "cy", "di", "ed")
        manager, before, dui = site.running["manager"], set(site.votes()), site.command(site.outsiders[0])
        for name in "ed", manager.name:
            net.sh(*dui, "managers", "demote", name)
        site.voters = 3
        site.fill()

        asked = time.time()
        unlabel = ["node", "update", "--label-rm", "dui.manager", containers.swarm_node()]
        self.assertEqual(containers.exit_codes([manager], lambda: docker(*unlabel)), [0])
        site.clear([manager])
        site.wait("the others know it", lambda: all(stops.verdicts(node, manager, asked) for node in site.members()))
        docker("node", "update", "--label-add", "dui.manager=true", containers.swarm_node())
        [task] = net.wait_for("the manager runs again", lambda: self.tasks("manager"), 30)
        site.running["manager"] = containers.ContainerNode(self.stage, task)
        site.fill()
        self.assertNotIn(manager.id, site.votes(), "a demoted manager stands by")

        for name in manager.name, "ed":
            net.sh(*dui, "managers", "promote", name)
        site.voters = 5
        site.fill()
        self.assertEqual(set(site.votes()), before)
        self.assertEqual([line for node in site.members() for line in node.events("member_failed")], [])

    def test_a_new_key_survives_an_upgrade_and_a_broken_upgrade_fails(self):
        site = Tasks(self)
        site.fill()
        cluster = containers.cluster_led(self.tasks("manager"))
        # This node has the key file itself. It is cut off if the stack gets any other key.
        site.add("watcher", DUI_ROLE="worker")
        site.fill()
        [watcher], file = site.outsiders, self.stage.dir / "secrets/cluster.key"
        pid = containers.state(site.running["manager"].container)[2]
        old = pathlib.Path(f"/proc/{pid}/root/run/secrets/cluster_key").read_text()
        new = docker("run", "--rm", "--network", "none", NAME, "keys", "generate") + "\n"
        second, third, broken = self.image(2), self.image(3), self.image(4, 'ENTRYPOINT ["/dui", "no"]')
        # From now on, the scripts must read these names from the stack.
        for name in "DUI_IMAGE", "DUI_KEY_SECRET", "DUI_TOKENS_SECRET", "DUI_ADMIN_SECRET", \
                    "DUI_MANAGERS_KEY_SECRET", "DUI_MANAGERS_PUB_SECRET":
            del os.environ[name]

        def deploy(image, *variables):
            net.sh("env", *variables, SCRIPTS / "create-docker-stack.sh")
            site.running = {place: containers.ContainerNode(self.stage, *self.tasks(place)) for place in site.places}
            for node in site.running.values():
                self.assertEqual(docker("inspect", "--format", "{{.Config.Image}}", node.container), image)
            site.fill()

        for step, keys in enumerate([old + new, new + old, new], 2):
            file.write_text(keys)
            docker("kill", "--signal", "HUP", watcher.container)
            docker("secret", "create", f"{NAME}-key-{step}", file)
            deploy(second, f"DUI_KEY_SECRET={NAME}-key-{step}", *([f"DUI_IMAGE={second}"] if step == 2 else []))
            net.sh(*site.command(site.running["manager"]), "keys")
        docker("secret", "rm", f"{NAME}-key", f"{NAME}-key-2", f"{NAME}-key-3")
        deploy(third, f"DUI_IMAGE={third}")
        self.assertEqual(containers.cluster_led([node.container for node in site.members()], self.token), cluster)
        self.assertEqual(watcher.events("member_failed"), [])

        for variables, remedy in (["DUI_KEY_SECRET=missing"], "there is no secret 'missing'"), \
                                 (["DUI_MANAGERS_KEY_SECRET=missing"], "there is no secret 'missing'"), \
                                 ([f"DUI_IMAGE={broken}"], "docker service rollback"), ([], "docker service rollback"):
            with self.assertRaisesRegex(lab.CannotRun, remedy):
                net.sh("env", *variables, SCRIPTS / "create-docker-stack.sh")
        docker("rm", "--force", watcher.container)
        net.sh(SCRIPTS / "remove-docker-stack.sh", "--all")
        self.assertEqual(docker("secret", "ls", "--quiet"), "")

    def test_a_stack_of_the_release_adopts_the_managers_key_and_demands_it_only_when_told(self):
        def deploy(*arguments, **variables):
            given = [f"{name}={value}" for name, value in variables.items()]
            net.sh("env", *given, SCRIPTS / "create-docker-stack.sh", *arguments)
            return self.tasks("manager")[0]

        def proof_is(state):
            net.wait_for(f"the proof is {state}", lambda: holdings.proof(*self.tasks("manager")) == state, 30)
            ask = containers.in_container(*self.tasks("worker"), self.token)
            self.assertEqual(net.sh(*ask, "get", "--consistent", "colour").strip(), "blue")

        old = release.image(f"{NAME}:release")
        net.sh("env", f"DUI_IMAGE={old}", release.files() / "swarm/create-docker-stack.sh", containers.swarm_node())
        running = net.wait_for("the manager runs", lambda: self.tasks("manager"), 30)
        docker("exec", *running, "/dui", "put", "--consistent", "colour", "blue")
        cluster = containers.cluster_led(running)
        with self.assertRaisesRegex(lab.CannotRun, "could cut off running nodes"):
            deploy()
        docker("secret", "rm", f"{NAME}-private", f"{NAME}-public")
        del os.environ["DUI_MANAGERS_KEY_SECRET"], os.environ["DUI_MANAGERS_PUB_SECRET"]
        with self.assertRaisesRegex(lab.CannotRun, "cannot make a managers' key"):
            deploy(DUI_IMAGE=old)
        with self.assertRaisesRegex(lab.CannotRun, "not safe"):
            deploy("--demand-proof")
        self.assertEqual(self.tasks("manager"), running)

        adopting = deploy()
        proof_is("optional")
        self.assertEqual(deploy(), adopting, "another run changes nothing")
        demanding = deploy("--demand-proof")
        proof_is("demanded")
        self.assertEqual(deploy(), demanding, "another run keeps the demand")
        self.only_the_manager_has_its_secrets()
        self.assertEqual(containers.cluster_led([demanding]), cluster)
        self.assertNotIn("_optional", docker("secret", "ls"))
        net.sh(SCRIPTS / "remove-docker-stack.sh", "--all")
        self.assertEqual(docker("secret", "ls", "--quiet"), "")

    def image(self, version, lines=""):
        """Builds another version of the image."""
        name = f"{NAME}:{version}"
        net.sh("docker", "build", "--tag", name, "-", stdin=f"FROM {NAME}\nLABEL version={version}\n{lines}\n")
        unittest.addModuleCleanup(docker, "image", "rm", "--force", name)
        return name


if __name__ == "__main__":
    BINARY = containers.begin_stories()
    unittest.main(defaultTest="Stack", verbosity=2)
