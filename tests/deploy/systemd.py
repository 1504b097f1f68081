"""Stories of the service: systemd as PID 1 of a container, and our unit.

    python3 -m tests.deploy.systemd BINARY [TEST…]

A node in another container watches what becomes of the service. `Stops` and `Keys` stop and
upgrade the services of several machines, and need Go for their clients. `Joining` installs the
Debian package, and runs `dui init` and `dui join`. `Boots` reboots such machines with a late
network or a wrong clock. Only the service sees that clock, through libfaketime.
"""

import datetime
import json
import os
import pathlib
import re
import shutil
import subprocess
import tempfile
import time
import unittest

from tests.deploy import holdings, machines, release
from tests.harness import containers, lab, managers_key, net, stops
from tests.harness.containers import docker
from tests.harness.nodes import Node

IMAGE = f"dui-systemd-{os.getpid()}"
MACHINE = f"{IMAGE}-machine"
SYSTEMD = ["--tmpfs", "/run", "--tmpfs", "/run/lock", "--tmpfs", "/tmp", "--env", "container=docker",
           "--stop-signal", "SIGRTMIN+3"]
BINARY = None


def setUpModule():
    containers.build(BINARY, IMAGE)
    unittest.addModuleCleanup(docker, "image", "rm", "--force", IMAGE)
    # Later releases cannot run with the first version of control groups.
    machines.image(MACHINE, "bookworm", ["systemd", "systemd-sysv", "dbus", "iproute2", "libfaketime"])
    unittest.addModuleCleanup(docker, "image", "rm", "--force", MACHINE)


def installed(test, town, *flags, binary=None, deploy=containers.DEPLOY):
    """Starts a machine in the network of a town. Does what the Debian package does, and what an
    administrator does with the key.
    """
    machine = machines.Machine(MACHINE, "/lib/systemd/systemd", flags=[*SYSTEMD, "--network", town.network, *flags])
    test.addCleanup(machine.end)
    wait_for_boot(machine)
    files = {
        binary or BINARY: "/usr/bin/dui", deploy / "systemd/dui.service": "/etc/systemd/system/dui.service",
        deploy / "systemd/dui.sysusers": "/usr/lib/sysusers.d/dui.conf", town.key: "/etc/dui/cluster.key",
    }
    machine.sh("mkdir", "-p", "/etc/dui", "/usr/lib/sysusers.d")
    for source, target in files.items():
        machine.copy(source, target)
    machine.sh("chmod", "755", "/usr/bin/dui")
    machine.sh("systemd-sysusers")
    machine.sh("chown", "root:dui", "/etc/dui/cluster.key")
    machine.sh("chmod", "640", "/etc/dui/cluster.key")
    machine.sh("systemctl", "daemon-reload")
    return machine


def wait_for_boot(machine):
    state = ["systemctl", "is-system-running"]
    net.wait_for("systemd runs", lambda: machine.tries(*state)[1] in ("running", "degraded"), 60)


def configure(stage, machine, text, path="/etc/dui/dui.toml"):
    file = stage.dir / f"{machine.container}.txt"
    file.write_text(text)
    file.chmod(0o644)
    machine.copy(file, path)


class Story(unittest.TestCase):
    def setUp(self):
        self.stage = lab.Stage("systemd", BINARY)
        self.addCleanup(shutil.rmtree, self.stage.dir, ignore_errors=True)
        self.addCleanup(self.stage.end_processes)
        self.town = containers.Town(self.stage, IMAGE)
        self.addCleanup(self.town.end)


class Service(Story):
    def setUp(self):
        super().setUp()
        self.watcher = self.town.start()
        self.machine = installed(self, self.town)
        self.configure('name = "desk"\nbind = "auto"\nkey-file = "/etc/dui/cluster.key"\n')
        self.machine.sh("systemctl", "enable", "--now", "dui")
        self.id = self.sees("alive")

    def configure(self, text):
        configure(self.stage, self.machine, text)

    def sees(self, state, timeout_s=30):
        """Waits until the watcher lists the service in this state; returns its id."""
        def listed():
            members = json.loads(docker("exec", self.watcher.container, "/dui", "members", "--json"))["members"]
            return next((one["id"] for one in members if (one["name"], one["state"]) == ("desk", state)), None)
        return self.town.wait(f"the service is {state}", listed, timeout_s)

    def shown(self, name):
        return self.machine.sh("systemctl", "show", "--value", "--property", name, "dui")

    def events(self, name):
        """When the watcher logged this event."""
        self.watcher.read()
        return [line["at"] for line in self.watcher.events(name)]

    def test_it_is_started_when_it_accepts_connections_and_leaves_when_it_is_stopped(self):
        self.machine.sh("dui", "health", "--live")
        self.machine.sh("systemctl", "stop", "dui")
        self.sees("left")
        self.assertEqual((self.shown("Result"), self.shown("ExecMainStatus")), ("success", "0"))
        self.machine.sh("systemctl", "start", "dui")
        self.machine.sh("dui", "health", "--live")
        self.assertEqual(self.sees("alive"), self.id, "the same member")
        self.assertEqual(self.events("member_failed"), [])

    def test_a_crashed_node_is_started_again(self):
        asked = time.time()
        self.machine.sh("systemctl", "kill", "--signal", "KILL", "dui")
        self.town.wait("the watcher sees it fail", lambda: self.events("member_failed"))
        self.assertEqual(self.sees("alive"), self.id)
        self.assertLess(self.events("member_alive")[-1] - asked, 2)

    def test_a_node_that_hangs_is_ended_and_started_again(self):
        self.machine.sh("systemctl", "kill", "--signal", "STOP", "dui")
        net.wait_for("the watchdog has started it again", lambda: self.shown("NRestarts") == "1", 30)
        self.assertEqual(self.sees("alive"), self.id)

    def test_a_reload_reads_the_settings_again_and_wrong_ones_are_not_tried_twice(self):
        self.machine.sh("systemctl", "reload", "dui")
        net.wait_for("it has read them", lambda: "reloaded" in self.log(), 10)
        self.configure('role = "boss"\n')
        self.assertNotEqual(self.machine.tries("systemctl", "restart", "dui")[0], 0)
        # Longer than the pause before another start.
        time.sleep(2)
        self.assertEqual((self.shown("ExecMainStatus"), self.shown("NRestarts")), ("78", "0"))
        self.assertIn("expected manager or worker", self.log())

    def test_the_unit_is_valid_and_gives_few_rights(self):
        self.machine.sh("systemd-analyze", "verify", "--man=no", "--recursive-errors=no", "dui.service")
        rated = self.machine.sh("systemd-analyze", "security", "dui").splitlines()[-1]
        level = float(rated.split(":")[1].split()[0])
        self.assertLessEqual(level, 2.0, rated)

    def log(self):
        return self.machine.sh("journalctl", "--unit", "dui", "--output", "cat")


class Services(stops.Site):
    """Three managers and a worker, each the service of its own machine. `old` selects the files of a release."""

    # The log and the exit code must outlive the machine, so they go to a directory of the host.
    OUTPUT = """
        [Unit]
        RequiresMountsFor=/out
        [Service]
        StandardError=append:/out/log
        ExecStopPost=+/bin/sh -c 'echo "$$EXIT_STATUS" >/out/exit'
    """
    image = IMAGE

    def __init__(self, story, **old):
        super().__init__(["ann", "bo", "cy", "worker"])
        self.story, self.stage, self.network = story, story.stage, story.town.network
        self.tokens, clients = self.stage.tokens()
        self.token = clients["admin"].read_text().strip()
        self.addresses = [f"{place}:7777" for place in self.places]
        self.old, self.private = old, managers_key.generate(BINARY)
        self.machines = dict(zip(self.places, containers.together(self.install, self.places)))
        if not old:
            public = managers_key.write(self.stage.dir / "managers.pub", managers_key.public(BINARY, self.private))
            public.chmod(0o644)
            self.outsiders.append(story.town.start("--env", "DUI_ROLE=worker", "--volume", f"{public}:/managers.pub:ro",
                                                   "--env", "DUI_MANAGERS_KEY_FILE=/managers.pub"))

    def install(self, place):
        (self.stage.dir / place).mkdir()
        machine = installed(self.story, self.story.town, "--network-alias", place,
                            "--volume", f"{self.stage.dir / place}:/out", **self.old)
        role = 'role = "worker"' if place == "worker" else "expect = 3"
        configure(self.stage, machine, f'name = "{place}"\n{role}\nbind = "auto"\nlog-format = "json"\n'
                                       'key-file = "/etc/dui/cluster.key"\ntoken-file = "/etc/dui/tokens"\n')
        configure(self.stage, machine, self.tokens.read_text(), "/etc/dui/tokens")
        machine.sh("mkdir", "/etc/systemd/system/dui.service.d")
        configure(self.stage, machine, self.OUTPUT, "/etc/systemd/system/dui.service.d/output.conf")
        if not self.old:
            self.add_key(place, machine, self.private)
        machine.sh("systemctl", "enable", "dui")
        return machine

    def add_key(self, place, machine, private):
        """Installs the half of the managers' key that this machine may have."""
        path = "/etc/dui/managers.pub" if place == "worker" else "/etc/dui/managers.key"
        configure(self.stage, machine, managers_key.public(BINARY, private) if place == "worker" else private, path)
        machine.sh("sh", "-c", f"chown root:dui {path}; chmod 640 {path}")
        machine.sh("sh", "-c", f"echo 'managers-key-file = \"{path}\"' >>/etc/dui/dui.toml")

    def proof_is(self, state):
        self.wait(f"the proof is {state}",
                  lambda: holdings.proof_in(json.dumps(self.ask(self.running["ann"], "keys"))) == state)

    def start(self, place):
        machine, out = self.machines[place], self.stage.dir / place
        for file in out.iterdir():
            file.unlink()
        if containers.state(machine.container)[0] == "running":
            machine.sh("systemctl", "start", "dui")
        else:
            docker("start", machine.container)
            wait_for_boot(machine)
        # systemd writes the log, so no process has to copy it.
        node = Node(self.stage, ["/bin/true"], str(out / "log"))
        node.container, node.exit_file = machine.container, out / "exit"
        return node

    def command(self, node):
        if node in self.outsiders:
            return containers.in_container(node.container)
        return ["docker", "exec", "--env", f"DUI_TOKEN={self.token}", node.container, "dui"]


class Stops(Story):
    def test_every_part_leaves_when_its_service_or_its_machine_stops(self):
        def way(name, stop):
            def stop_all(nodes):
                containers.together(lambda node: stop(node.container), nodes)
                return [int(node.exit_file.read_text()) for node in nodes]
            return stops.Way(name, stop_all)

        site = Services(self)
        print()
        table = stops.Table(lambda line: print(line, flush=True))
        table.play(site, way("systemctl stop", lambda machine: docker("exec", machine, "systemctl", "stop", "dui")))
        table.play(site, way("machine shutdown", lambda machine: docker("stop", "-t", 30, machine)))
        self.assertEqual(table.wrong, [])


class Keys(Story):
    def test_a_worker_has_no_secret_of_the_managers_and_leaves_without_a_token(self):
        site = Services(self)
        site.fill()
        site.proof_is("demanded")
        held = [holdings.among(site.machines[place].sh("sh", "-c", "cat /etc/dui/*"), site.token)
                for place in ("ann", "worker")]
        self.assertEqual(held, [{"private half"}, set()])
        machine, worker, asked = site.machines["worker"], site.running["worker"], time.time()
        self.assertNotEqual(machine.tries("runuser", "--user", "nobody", "dui", "leave")[0], 0)
        self.assertEqual(stops.verdicts(site.running["ann"], worker, asked), [])
        self.assertRegex(machine.sh("dui", "leave", "--wait"), "^left")
        site.wait("a manager sees it leave", lambda: stops.verdicts(site.running["ann"], worker, asked))

    def test_services_of_the_release_adopt_the_managers_key_and_no_request_fails(self):
        def upgrade(nodes):
            [place] = (place for place, node in site.running.items() if node in nodes)
            machine = site.machines[place]
            site.add_key(place, machine, site.private + managers_key.OPTIONAL)
            machine.sh("systemctl", "stop", "dui")
            machine.copy(BINARY, "/usr/bin/dui")
            machine.copy(containers.DEPLOY / "systemd/dui.service", "/etc/systemd/system/dui.service")
            machine.sh("systemctl", "daemon-reload")
            return [int(nodes[0].exit_file.read_text())]

        site = Services(self, binary=release.binary(), deploy=release.files())
        site.fill()
        print()
        voters, table = set(site.votes()), stops.Table(lambda line: print(line, flush=True))
        way = stops.Way("upgrade", upgrade)
        with table.clients(site, way, loaded=True):
            for place in site.places:
                table.stop(site, way, place, True, [site.running[place]])
            site.proof_is("optional")
            for machine in site.machines.values():
                machine.sh("sh", "-c", "sed --in-place '/^proof optional$/d' /etc/dui/managers.*")
            site.proof_is("demanded")
            net.sh(*site.command(site.running["worker"]), "put", "--consistent", "colour", "blue")
        self.assertEqual((table.wrong, set(site.votes())), ([], voters))


class Host(machines.Machine):
    """A machine that has just got the Debian package, or that starts from an `image` with it."""

    def __init__(self, story, name, image=None):
        flags = [*SYSTEMD, "--network", story.network, "--hostname", name]
        super().__init__(image or MACHINE, "/lib/systemd/systemd", flags=flags)
        story.addCleanup(self.end)
        wait_for_boot(self)
        if not image:
            self.copy(story.package, "/dui.deb")
            self.install()

    def install(self):
        self.sh("dpkg", "--force-unsafe-io", "--install", "/dui.deb")

    def ask(self, *words):
        return json.loads(self.sh("dui", *words, "--json"))

    def init(self, *flags):
        """Returns the words of the printed lines: for a manager, and for a worker."""
        return [line.split() for line in re.findall("dui join .*", self.sh("dui", "init", "--systemd", *flags))]

    def refusal(self, *argv):
        code, text = self.tries("sh", "-c", '"$@" 2>&1', "sh", *argv)
        assert code != 0, text
        return text

    def shown(self, name):
        return self.sh("systemctl", "show", "--value", "--property", name, "dui")

    def alive(self):
        return {it["name"]: it["id"] for it in self.ask("members")["members"] if it["state"] == "alive"}

    def exposed_files(self):
        """The files of the node that are not the service's alone."""
        return self.sh("find", "/var/lib/dui", "!", "-user", "dui", "-o", "!", "-group", "dui", "-o", "-perm", "/077")

    def write(self, path, text):
        self.sh("sh", "-c", 'mkdir -p "${0%/*}" && printf "%s" "$1" >"$0.new" && mv "$0.new" "$0"', path, text)

    def reboot(self):
        docker("restart", "-t", 30, self.container)
        net.wait_for("systemd answers", lambda: self.tries("systemctl", "show", "dui")[0] == 0, 60)

    def has_logged(self, event):
        """Whether the current process of the service has logged this."""
        return event in self.sh("journalctl", "--output", "cat", f"_SYSTEMD_INVOCATION_ID={self.shown('InvocationID')}")

    def boots_without_address(self, *commands):
        """Each boot takes the address away, and runs `commands`. Returns the address with its prefix."""
        steps = "".join(f"ExecStart={it}\n" for it in ("ip -4 address flush dev eth0", *commands))
        self.write("/etc/systemd/system/late.service",
                   f"[Unit]\nBefore=dui.service\n[Service]\nType=oneshot\nRemainAfterExit=yes\n{steps}"
                   "[Install]\nWantedBy=multi-user.target\n")
        self.sh("systemctl", "enable", "late")
        return self.address()

    def address(self):
        return self.sh("ip", "-4", "-brief", "address", "show", "eth0").split()[2]

    def allow_false_clock(self):
        """From its next start on, the service has the clock of `set_clock`. That needs a dynamic binary."""
        if "libc.so" not in self.tries("ldd", "/usr/bin/dui")[1]:
            self.copy(lab.test_binary(), "/usr/local/bin/dui")
            self.sh("mv", "/usr/local/bin/dui", "/usr/bin/dui")
        library = self.sh("find", "/usr/lib", "-name", "libfaketime.so.1")
        self.write("/etc/systemd/system/dui.service.d/clock.conf",
                   f"[Service]\nEnvironment=LD_PRELOAD={library} FAKETIME_TIMESTAMP_FILE=/etc/dui/clock "
                   "FAKETIME_CACHE_DURATION=1 FAKETIME_DONT_FAKE_MONOTONIC=1\n")

    def set_clock(self, days):
        self.write("/etc/dui/clock", f"{days:+}d\n")

    def days_off(self):
        """How wrong the clock was in the service's latest line `ready`."""
        lines = self.sh("journalctl", "--unit", "dui", "--output", "cat").splitlines()
        latest = [json.loads(it) for it in lines if '"event":"ready"' in it][-1]
        return round((datetime.datetime.fromisoformat(latest["ts"]).timestamp() - time.time()) / 86_400)


class Packaged(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        target = cls.enterClassContext(tempfile.TemporaryDirectory(dir=lab.out()))
        machines.run("env", f"CARGO_TARGET_DIR={target}", "DPKG_DEB_COMPRESSOR_LEVEL=0",
                     lab.REPO / "xtask/dist", BINARY, "deb")
        [cls.package] = pathlib.Path(target).glob("dist/*.deb")
        cls.network = docker("network", "create", "--internal", IMAGE)
        cls.addClassCleanup(docker, "network", "rm", cls.network)

    def hosts(self, *names):
        return containers.together(lambda name: Host(self, name), names)


class Joining(Packaged):
    def test_three_lines_make_a_cluster_that_outlives_restarts_and_the_same_lines(self):
        ann, bo, cy, di = hosts = self.hosts("ann", "bo", "cy", "di")
        manager, worker = ann.init()
        for host, line in (bo, manager), (cy, manager), (di, worker):
            host.sh(*line)
            self.assertIn("https://", host.sh("dui", "status"))
        net.wait_for("three managers vote", lambda: sorted(
            it["part"] for it in ann.ask("managers")["managers"]) == ["leader", "voter", "voter"], 60)
        net.wait_for("the worker sees all", lambda: set(di.alive()) == {"ann", "bo", "cy", "di"}, 60)
        members = di.alive()
        bo.sh("dui", "put", "--consistent", "colour", "blue")
        self.assertRegex(cy.sh("dui", "invite"), r"dui join dui1\.")
        self.assertIn("on a manager", di.refusal("dui", "invite"))
        self.assertIn("sudo", ann.refusal("runuser", "--user", "nobody", "dui", "invite"))

        self.assertEqual(ann.init(), [])
        for invitation in cy.ask("invite", "list")["invitations"]:
            cy.sh("dui", "invite", "revoke", invitation["id"])
        bo.sh(*manager)
        di.sh(*worker)
        cy.sh("systemctl", "restart", "dui")
        for host in hosts:
            written = host.sh("sh", "-c", "journalctl --output export | tr -cd '[:print:]'; systemctl cat dui")
            self.assertIn("ready", written)
            for secret in manager[2], worker[2], host.sh("cat", "/var/lib/dui/local.token"):
                self.assertFalse(secret in written, "a secret is in the journal or in the unit")
            self.assertEqual((host.exposed_files(), host.shown("NRestarts")), ("", "0"))
        docker("restart", "-t", 30, bo.container)
        wait_for_boot(bo)
        net.wait_for("the same members are back", lambda: all(host.alive() == members for host in hosts), 60)
        self.assertEqual(bo.sh("dui", "get", "--consistent", "colour"), "blue")

        ann.sh("dui", "expel", "di")
        net.wait_for("the expelled service stays down", lambda: di.shown("ActiveState") == "failed", 60)
        self.assertIn("expelled", di.sh("journalctl", "--unit", "dui"))

    def test_a_refused_line_changes_nothing_flags_reach_the_service_and_a_purge_removes_them(self):
        def state():
            files = bo.sh("sh", "-c", "systemctl cat dui; ls /var/lib/dui /srv")
            return bo.shown("ActiveState"), bo.alive(), files, bo.exposed_files()

        ann, bo = self.hosts("ann", "bo")
        revoked, line = ann.init("--client-port", "7700", "--cluster", "shop")
        [invitation] = (it for it in ann.ask("invite", "list")["invitations"] if it["role"] == "manager")
        ann.sh("dui", "invite", "revoke", invitation["id"])
        before = state()
        for why, wrong in {"cut off": ["dui", "join", line[2][:40], "--systemd"], "revoked": revoked,
                           "needs root": ["runuser", "--user", "nobody", "--", *line],
                           "--data-dir": [*line, "--data-dir", "/srv/dui"],
                           "--config": [*line, "--config", "/etc/dui/dui.toml"]}.items():
            self.assertIn(why, bo.refusal(*wrong))
            self.assertEqual(state(), before, why)

        bo.sh("dui", "tls", "self-signed", "--name", "bo", "--out", "/root/tls")
        hidden = "--tls-cert", "/root/tls/server.pem", "--tls-key", "/root/tls/server.key"
        self.assertIn("run the line again", bo.refusal(*line, *hidden))
        note = '100%h "$HOME" \\é'
        bo.sh(*line, "--name", "desk", "--tag", "zone=a", "--tag", f"note={note}")
        net.wait_for("the worker has joined", lambda: "desk" in ann.alive(), 60)
        [tags] = (it["tags"] for it in ann.ask("members")["members"] if it["name"] == "desk")
        self.assertEqual(tags, {"zone": "a", "note": note})
        self.assertIn(":7700/ui/", ann.sh("dui", "status"))
        self.assertIn("has joined", bo.refusal("dui", "init", "--systemd"))
        bo.install()
        net.wait_for("the worker is back", lambda: set(bo.alive()) == {"ann", "desk"}, 60)

        bo.sh("dpkg", "--purge", "dui")
        self.assertEqual(bo.sh("find", "/etc", "/var/lib", "-name", "dui*"), "")

    def test_the_service_may_do_what_its_flags_need(self):
        ann = Host(self, "ann")
        for place in "/srv/my 100% backups", "/home/backups":
            ann.init("--backup-dir", place, "--dns-port", "53")
            net.wait_for("a backup is saved", lambda at=place: ann.sh("find", at, "-name", "*.backup"), 60)
            self.assertIn("0100007F:0035", ann.sh("cat", "/proc/net/udp"))
            ann.sh("dui", "status", "--check")

    def test_a_bare_binary_installs_its_service_and_prepared_secrets_make_one_cluster(self):
        hosts = containers.together(lambda name: Host(self, name, MACHINE), ["ann", "bo", "cy"])
        join = ["--join", ",".join(it.address().split("/")[0] for it in hosts)]
        files = self.enterContext(tempfile.TemporaryDirectory())
        machines.run(BINARY, "init", "--prepare", files, *join)
        for host in hosts * 2:
            host.copy(BINARY, "/root/dui")
            host.copy(f"{files}/dui.secrets", "/root/dui.secrets")
            host.sh("/root/dui", "init", "--systemd", "--secrets", "/root/dui.secrets", *join)
            host.sh("rm", "/root/dui", "/root/dui.secrets")
        hosts[0].reboot()
        net.wait_for("all vote", lambda: "among 3 voting" in hosts[0].tries("dui", "status")[1], 60)
        self.assertEqual(hosts[0].exposed_files(), "")

    def test_a_backup_becomes_a_service_again_after_a_purge(self):
        ann = Host(self, "ann")
        ann.init()
        ann.sh("dui", "put", "--consistent", "colour", "blue")
        ann.sh("dui", "backup", "--secrets", "/root/secrets")
        ann.sh("dui", "backup", "/root/backup")
        ann.sh("dpkg", "--purge", "dui")
        ann.install()
        self.assertEqual(len(ann.init("--restore", "/root/backup", "--secrets", "/root/secrets")), 2)
        self.assertEqual(ann.sh("dui", "get", "--consistent", "colour"), "blue")


class Boots(Packaged):
    def cluster(self, *names):
        """Machines that are all managers, and log JSON."""
        first, *others = hosts = self.hosts(*names)
        line, _ = first.init("--log-format", "json")
        for host in others:
            host.sh(*line, "--log-format", "json")
        self.are_whole(*hosts)
        return hosts

    def are_whole(self, *hosts):
        """Waits until each host sees all, and takes a write at its network address, with a valid certificate."""
        def new_token():
            code, token = hosts[0].tries("dui", "token", "create", "--role", "write", "--name", f"t{time.time_ns()}")
            return code == 0 and token

        def is_whole(host):
            at = "--addr", f"https://{host.address().split('/')[0]}:7777", "--ca-file", "/var/lib/dui/ca.pem"
            write = "env", f"DUI_TOKEN={token}", "dui", "put", "--consistent", "colour", "blue", *at
            return host.tries(*write)[0] == 0 and len(host.alive()) == len(hosts)

        token = net.wait_for("the first host makes a token", new_token, 90)
        for host in hosts:
            try:
                net.wait_for("the host is a whole member", lambda host=host: is_whole(host), 90)
            except lab.FellShort as late:
                self.fail(f"{late}\n{host.sh('journalctl', '--unit', 'dui', '--output', 'cat', '--lines', 30)}")

    def test_a_late_address_is_awaited_beyond_the_time_out_of_the_start(self):
        ann, bo = self.hosts("ann", "bo")
        bo.sh(*ann.init()[1])
        members, address = bo.alive(), bo.boots_without_address()
        bo.write("/etc/systemd/system/dui.service.d/hurry.conf", "[Service]\nTimeoutStartSec=5s\n")
        bo.reboot()
        net.wait_for("the status says why", lambda: "no IPv4 address" in bo.shown("StatusText"), 60)
        wait_for_boot(bo)
        net.wait_for("systemd tries again", lambda: bo.shown("NRestarts") != "0", 60)
        self.assertIn("journalctl -u dui", bo.refusal("dui", "status"))
        bo.sh("rm", "/etc/systemd/system/dui.service.d/hurry.conf")
        bo.sh("systemctl", "daemon-reload")
        bo.sh("systemctl", "stop", "dui")
        bo.sh("systemctl", "start", "--no-block", "dui")
        net.wait_for("it waits again", lambda: bo.has_logged("address_awaited"), 60)
        process = bo.shown("MainPID")
        bo.sh("ip", "address", "add", address, "dev", "eth0")
        self.are_whole(ann, bo)
        self.assertEqual([bo.shown(it) for it in ("ActiveState", "StatusText", "MainPID")], ["active", "", process])
        self.assertEqual(bo.alive()["bo"], members["bo"])

    def test_a_host_moves_to_a_private_interface_that_comes_after_the_public_one(self):
        ann, bo = self.hosts("ann", "bo")
        bo.sh(*ann.init()[1])
        self.are_whole(ann, bo)
        # This network ends in the machine itself.
        address = bo.boots_without_address(
            "ip link add public up type veth peer name nowhere", "ip link set nowhere up",
            "ip address add 10.78.0.2/24 dev public", "ip route add default via 10.78.0.254")
        bo.reboot()
        net.wait_for("it has started at the public address", lambda: bo.has_logged("10.78.0.2:7781"), 60)
        bo.sh("ip", "address", "add", address, "dev", "eth0")
        self.are_whole(ann, bo)
        self.assertEqual(bo.shown("NRestarts"), "0")

    def boot_with_clock(self, days, *hosts):
        def boot(host):
            host.set_clock(days)
            host.reboot()
            net.wait_for("the service has started", lambda: host.has_logged('"ready"'), 60)
            self.assertEqual(host.days_off(), days)

        containers.together(boot, hosts)

    def test_managers_return_after_one_boot_with_a_clock_30_days_ahead(self):
        hosts = self.cluster("ann", "bo", "cy")
        for host in hosts:
            host.allow_false_clock()
        for some in hosts[:1], hosts:
            self.boot_with_clock(30, *some)
            self.boot_with_clock(0, *some)
            self.are_whole(*hosts)

    def test_a_manager_that_boots_90_days_behind_serves_when_its_clock_is_set(self):
        [ann] = self.cluster("ann")
        ann.allow_false_clock()
        self.boot_with_clock(-90, ann)
        net.wait_for("it leads", lambda: ann.has_logged("leader_changed"), 60)
        # How long NTP takes. Meanwhile the node renews its certificate.
        time.sleep(5)
        ann.set_clock(0)
        self.are_whole(ann)
        self.assertEqual(ann.shown("NRestarts"), "0")

    def test_a_join_outlasts_a_manager_that_is_down_for_20_seconds(self):
        ann, bo = self.hosts("ann", "bo")
        _, line = ann.init()
        ann.sh("systemctl", "stop", "dui")
        joining = subprocess.Popen(["docker", "exec", bo.container, *line], stdout=subprocess.PIPE,
                                   stderr=subprocess.STDOUT, text=True)
        self.addCleanup(joining.kill)
        time.sleep(20)
        ann.sh("systemctl", "start", "dui")
        said, _ = joining.communicate(timeout=120)
        self.assertEqual(joining.returncode, 0, said)
        self.are_whole(ann, bo)

    def test_machines_from_one_image_with_the_package_all_join(self):
        model, image = Host(self, "model"), f"{IMAGE}-copied"
        [copied] = model.alive().values()
        docker("stop", "-t", 30, model.container)
        docker("commit", model.container, image)
        self.addCleanup(docker, "image", "rm", "--force", image)
        ann, *others = hosts = containers.together(lambda name: Host(self, name, image), ["ann", "bo", "cy"])
        self.assertEqual({one for host in hosts for one in host.alive().values()}, {copied})
        _, line = ann.init()
        for host in others:
            host.sh(*line)
        self.are_whole(*hosts)
        self.assertEqual(len({copied, *ann.alive().values()}), 4)

    def test_the_advice_for_a_stopped_service_names_it_to_every_user_and_a_bare_run_warns(self):
        [ann] = self.cluster("ann")
        ann.sh("systemctl", "stop", "dui")
        for user in "root", "nobody":
            advice = ann.refusal("runuser", "--user", user, "dui", "status")
            self.assertRegex(advice, "/var/lib/dui.*systemctl start dui")
        ann.sh("systemd-run", "--unit", "bare", "dui", "run")
        net.wait_for("it warns", lambda: "systemctl start dui" in ann.sh("journalctl", "--unit", "bare"), 60)


if __name__ == "__main__":
    BINARY = containers.begin_stories()
    unittest.main(verbosity=2)
