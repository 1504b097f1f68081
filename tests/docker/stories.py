"""Tests of containers, with the real Docker Engine, the real Dockerfile and separate networks.

    python3 -m tests.docker.stories BINARY [TEST…]

`make docker` builds the static binary and runs these tests. They build an image for the
run. At the end they remove the image, the containers and the networks, each by its id
or by a unique name. Without Docker, the tests fail and say what is missing. They never
skip themselves.

DUI_COMPOSE selects the program for Compose, such as `docker compose`. The default is
`docker-compose`.
"""

import json
import os
import pathlib
import pty
import select
import shutil
import signal
import subprocess
import time
import unittest

from tests.deploy import holdings
from tests.harness import containers, lab, net
from tests.harness.containers import docker, state

REPO = pathlib.Path(__file__).resolve().parents[2]
IMAGE = f"dui-stories-{os.getpid()}"
BINARY = None


def setUpModule():
    containers.build(BINARY, IMAGE)
    unittest.addModuleCleanup(docker, "image", "rm", IMAGE)


class Story(unittest.TestCase):
    """Starts three containers, or the number that a test sets."""

    def setUp(self):
        self.stage = lab.Stage("docker", BINARY)
        self.addCleanup(shutil.rmtree, self.stage.dir, ignore_errors=True)
        self.addCleanup(self.stage.end_processes)

    def town(self, count=3, **options):
        town = containers.Town(self.stage, IMAGE, **options)
        self.addCleanup(town.end)
        for _ in range(count):
            town.start()
        town.all_see_all()
        return town

    def ended(self, container):
        """Waits until the container has ended. Returns its exit code."""
        net.wait_for("it has ended", lambda: state(container)[0] == "exited", 15)
        return state(container)[1]

    # --- stops ---

    def test_who_is_stopped_says_goodbye(self):
        town = self.town()
        node = town.live()[0]
        docker("exec", node.container, "/dui", "health", "--live")
        asked = time.time()
        docker("stop", node.container)
        self.assertLess(time.time() - asked, 8, "Docker did not have to kill it")
        town.last("member_left", node, asked)
        self.assertEqual(self.ended(node.container), 0)

    def test_pid_1_takes_sigint_and_buries_orphans(self):
        town = self.town()
        node = town.live()[0]
        pid = state(node.container)[2]
        # The parent of these processes ends before them. So they become children of PID 1.
        net.sh("nsenter", f"--target={pid}", "--pid", "sh", "-c", "(sleep 600 & sleep 600 & sleep 600 &) >&- 2>&-")
        children = pathlib.Path(f"/proc/{pid}/task/{pid}/children")
        net.wait_for("PID 1 has three children", lambda: len(children.read_text().split()) == 3, 10)
        for child in children.read_text().split():
            os.kill(int(child), signal.SIGKILL)
        net.wait_for("none is left, not even a zombie", lambda: not children.read_text().split(), 10)
        asked = time.time()
        docker("kill", "--signal", "INT", node.container)
        town.last("member_left", node, asked)
        self.assertEqual(self.ended(node.container), 0)

    def test_pid_1_learns_how_its_backup_command_ends(self):
        for program, event in ("backup --verify $DUI_BACKUP_FILE", "done"), ("backup --verify /dui", "failed"):
            town = self.town(0)
            node = town.start("--volume", "/data", "--volume", "/backups", command=[
                "run", "--data-dir=/data", "--expect=1", "--backup-dir=/backups", f"--backup-command=/dui {program}"])
            town.wait(event, lambda node=node, event=event: node.events(f"backup_command_{event}"))
        self.assertIn("code 1", node.events("backup_command_failed")[0]["reason"])

    def test_control_c_at_a_terminal_with_init_is_a_goodbye(self):
        town = self.town(2)
        asked = time.time()
        master, slave = pty.openpty()
        self.addCleanup(os.close, master)
        cid = self.stage.dir / "cid"
        run = subprocess.Popen(
            ["docker", "run", "--rm", "-ti", "--init", "--cidfile", cid, *town.flags(9), IMAGE],
            stdin=slave, stdout=slave, stderr=slave, start_new_session=True)
        os.close(slave)
        self.addCleanup(lambda: subprocess.run(
            ["docker", "rm", "--force", cid.read_text()], capture_output=True) if cid.exists() else None)
        self.addCleanup(run.wait)
        self.addCleanup(run.kill)

        def seen(event):
            screen(master)
            return all(any(line.get("event") == event and line.get("member") == "c9" and line["at"] >= asked
                           for line in node.lines) for node in town.live())

        town.wait("it is seen", lambda: seen("member_alive"))
        os.write(master, b"\x03")
        town.wait("it said goodbye", lambda: seen("member_left"))
        net.wait_for("the command has ended", lambda: (screen(master), run.poll() is not None)[1], 15)
        self.assertEqual(run.returncode, 0)
        inspect = ["docker", "inspect", cid.read_text()]
        net.wait_for("--rm has removed it", lambda: subprocess.run(inspect, capture_output=True).returncode, 15)

    def test_who_is_killed_failed(self):
        town = self.town()
        node = town.live()[0]
        asked = time.time()
        docker("kill", node.container)
        town.last("member_failed", node, asked)
        self.assertEqual(self.ended(node.container), 137)

    # --- networks and addresses ---

    def test_who_is_disconnected_failed_and_connected_again_is_alive(self):
        town = self.town()
        node = town.live()[2]
        asked = time.time()
        docker("network", "disconnect", town.network, node.container)
        town.last("member_failed", node, asked)
        asked = time.time()
        docker("network", "connect", town.network, node.container)
        town.last("member_alive", node, asked)
        town.all_see_all()

    def test_who_starts_again_at_another_address_with_its_data_is_the_same_member(self):
        subnet = containers.free_subnet()
        town = self.town(2, subnet=f"{subnet}.0/24")
        data = self.stage.dir / "data"
        data.mkdir()
        os.chown(data, containers.USER, containers.USER)
        node = town.start("--ip", f"{subnet}.100", "--volume", f"{data}:/data", "--env", "DUI_DATA_DIR=/data")
        town.all_see_all()
        asked = time.time()
        docker("stop", node.container)
        town.last("member_left", node, asked)
        docker("network", "disconnect", town.network, node.container)
        docker("network", "connect", "--ip", f"{subnet}.200", town.network, node.container)
        asked = time.time()
        docker("start", node.container)
        again = town.follow(node.container, since=asked)
        town.wait("it is ready", lambda: again.ready)
        self.assertEqual(again.id, node.id)
        town.last("member_alive", again, asked)
        for other in town.live()[:2]:
            state_now, _, line = other.view[again.id]
            self.assertEqual((state_now, line["address"]), ("alive", f"{subnet}.200:7781"))
        town.all_see_all()

    def test_a_new_volume_at_data_is_the_users_own_and_keeps_the_member(self):
        town = self.town(1)
        volume = docker("volume", "create")
        self.addCleanup(docker, "volume", "rm", volume)
        keeps = ["--volume", f"{volume}:/data", "--env", "DUI_DATA_DIR=/data"]
        first = town.start(*keeps)
        town.all_see_all()
        docker("stop", first.container)
        town.remove(first)
        again = town.start(*keeps)
        town.all_see_all()
        self.assertEqual(again.id, first.id)
        town.remove(again)

    def test_who_is_connected_again_at_another_address_is_the_same_member(self):
        subnet = containers.free_subnet()
        town = self.town(2, subnet=f"{subnet}.0/24")
        node = town.start("--ip", f"{subnet}.100")
        town.all_see_all()
        asked = time.time()
        docker("network", "disconnect", town.network, node.container)
        town.last("member_failed", node, asked)
        asked = time.time()
        docker("network", "connect", "--ip", f"{subnet}.200", town.network, node.container)
        town.last("member_alive", node, asked)
        town.all_see_all()
        for other in town.live()[:2]:
            self.assertEqual(other.view[node.id][2]["address"], f"{subnet}.200:7781")
            members = json.loads(docker("exec", other.container, "/dui", "members", "--json"))["members"]
            self.assertEqual([member["id"] for member in members if member["name"] == "c2"], [node.id])

    # --- a minimal container ---

    def test_a_root_with_nothing_but_the_binary_is_enough(self):
        home = os.open("/proc/self/ns/net", os.O_RDONLY)
        lab.enter_namespace()
        self.addCleanup(os.close, home)
        self.addCleanup(net.enter, home)
        root = self.stage.dir / "root"
        root.mkdir()
        shutil.copy(BINARY, root / "dui")
        shutil.copy(self.stage.key_file(), root / "key")
        cluster = net.HostCluster(
            self.stage, net.hosts(self.stage, 2), key="/key",
            wrap=lambda argv: ["/usr/sbin/chroot", root, "/dui", *argv[1:]])
        cluster.start_all("--discovery", "multicast,dns:nobody.town")
        cluster.wait_all_see_all(20)
        self.assertEqual(sorted(os.listdir(root)), ["dui", "key"])

        def error():
            lines = cluster.live[0].get("/v1/discovery")["providers"]
            return next(line["error"] for line in lines if line["name"] == "dns")

        self.assertIn("/etc/resolv.conf cannot be read", net.wait_for("the lookup fails", error, 30))
        for node in cluster.live:
            node.process.signal(signal.SIGTERM)
        self.assertEqual([node.process.wait(10) for node in cluster.live], [0, 0])

    # --- starts ---

    def test_a_container_without_a_key_is_told_which_variables_to_pass(self):
        for flags in [], ["--init"]:
            done = subprocess.run(["docker", "run", "--rm", *flags, IMAGE], capture_output=True, text=True)
            self.assertEqual(done.returncode, 78, done.stderr)
            self.assertIn("-e DUI_KEY_FILE=FILE or -e DUI_INSECURE=true", done.stderr)

    def test_a_node_without_a_name_has_that_of_its_container(self):
        town = self.town(1)
        unnamed = ["--env", "DUI_NAME="]
        named, other = town.start("--hostname", "desk", *unnamed), town.start(*unnamed)
        town.wait("both are ready", lambda: named.ready and other.ready)
        self.assertEqual((named.name, other.name), ("desk", other.container[:12]))

    # --- compose ---

    def compose(self, workers):
        """Starts the project of compose.yaml. Waits until all nodes see one another."""
        project = containers.Project(self.stage, IMAGE)
        self.addCleanup(project.end)
        town = project.up(workers)
        self.assertEqual(len(town.containers), 3 + workers)
        town.all_see_all()
        return project, town

    def test_compose_stops_and_starts_the_same_cluster(self):
        project, town = self.compose(workers=1)
        led = town.wait("all know the leader", lambda: containers.cluster_led(town.containers, project.token))
        project.run("stop")
        self.assertEqual([self.ended(container) for container in town.containers], [0] * 4)
        project.run("start")
        again = town.wait("all know it again", lambda: containers.cluster_led(town.containers, project.token))
        self.assertEqual(again, led)
        project.run("down", "--volumes")
        self.assertEqual(project.left(), [])

    def test_a_worker_has_no_secret_of_the_managers_and_leaves_without_a_token(self):
        project, town = self.compose(workers=1)
        [manager], [worker] = project.containers("m1"), project.containers("worker")
        self.assertEqual([holdings.of(one, project.token) for one in (manager, worker)], [holdings.BOTH, set()])
        town.wait("all demand the proof", lambda: holdings.proof(manager) == "demanded")
        with self.assertRaisesRegex(lab.CannotRun, "token"):
            docker("exec", worker, "/dui", "members")
        asked = time.time()
        self.assertRegex(docker("exec", worker, "/dui", "leave", "--wait"), "^left")
        town.last("member_left", town.nodes[worker], asked)

    def test_workers_are_scaled_and_the_managers_keep_their_votes(self):
        project, town = self.compose(workers=0)
        before = town.wait("all three vote", project.voters)
        for workers in 4, 1:
            project.run("up", "--detach", "--scale", f"worker={workers}")
            self.assertEqual(len(project.containers("worker")), workers)
            self.assertEqual(net.wait_for("all three vote", project.voters, 30), before)

    def test_managers_that_lose_their_volumes_are_replaced(self):
        project, town = self.compose(workers=0)
        before = town.wait("all three vote", project.voters)

        def lose(*managers):
            project.run("rm", "--stop", "--force", *managers)
            docker("volume", "rm", *(f"{project.name}_{name}" for name in managers))

        def m1(*command):
            return project.run("exec", "-T", "m1", "/dui", *command)

        lose("m3")
        m1("forget", "m3")
        project.run("up", "--detach", "m3")
        after = town.wait("the new manager votes", project.voters)
        self.assertEqual([after[name] == before[name] for name in ("m1", "m2", "m3")], [True, True, False])

        m1("put", "--consistent", "colour", "blue")
        # After this answer, m1 has the entry.
        self.assertEqual(m1("get", "--consistent", "colour").strip(), "blue")
        lose("m2", "m3")
        m1("recover", "--quorum", "--yes")
        project.run("up", "--detach", "m2", "m3")
        self.assertEqual(town.wait("the new managers vote", project.voters)["m1"], before["m1"])
        self.assertEqual(m1("get", "--consistent", "colour").strip(), "blue")

    def test_a_program_runs_in_one_container_and_after_that_in_the_next(self):
        project, town = self.compose(workers=0)
        town.wait("all know the leader", lambda: containers.cluster_led(town.containers, project.token))
        project.create_secrets("programs")
        token = (self.stage.dir / "secrets/programs.token").read_text().strip()
        for container in town.containers:
            town.wait("the node knows the new token", lambda one=container: containers.cluster_led([one], token))
        # The same command as in deploy/example. The image has no program except dui itself.
        program = ["elect", "web", "--", "/dui", "run", "--bind", "127.0.0.1", "--log-format", "json"]
        started = []
        for _ in range(2):
            started.append(docker(
                "run", "--detach", "--read-only", "--cap-drop", "ALL", "--network", f"{project.name}_default",
                "--env", "DUI_ADDR=m1:7777,m2:7777,m3:7777", "--env", f"DUI_TOKEN={token}", IMAGE, *program))
            self.addCleanup(subprocess.run, ["docker", "rm", "--force", started[-1]], capture_output=True)

        def runs(container):
            said = subprocess.run(["docker", "logs", container], capture_output=True, text=True)
            return '"event":"ready"' in said.stderr

        net.wait_for("the program runs", lambda: any(map(runs, started)), 30)
        first, second = sorted(started, key=runs, reverse=True)
        self.assertFalse(runs(second))
        docker("kill", first)
        net.wait_for("the next container runs it", lambda: runs(second), 30)

    def test_roll_replaces_every_container_and_keeps_the_managers(self):
        project, town = self.compose(workers=2)
        led = town.wait("all know the leader", lambda: containers.cluster_led(town.containers, project.token))
        before = town.wait("all three vote", project.voters)
        project.roll()
        now = project.containers()
        self.assertEqual(len(now), 5)
        self.assertFalse(set(now) & set(town.containers), "each container is a new one")
        self.assertEqual(net.wait_for("all three vote", project.voters, 30), before)
        net.wait_for("all know the leader of the same cluster",
                     lambda: containers.cluster_led(now, project.token) == led, 15)


def screen(master):
    """The present content of a terminal. The program would wait if nobody read its output."""
    seen = b""
    while select.select([master], [], [], 0)[0]:
        try:
            seen += os.read(master, 65_536)
        except OSError:  # nobody has the terminal open any more
            break
    return seen


if __name__ == "__main__":
    BINARY = containers.begin_stories()
    unittest.main(verbosity=2)
