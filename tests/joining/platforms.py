"""Stories of a platform: it loses volumes, changes modes and addresses, and has no shell."""

import json
import os
import pathlib
import re
import shutil
import sys

from tests.harness import joined, net
from tests.joining.base import Story


class Lives(Story):
    """A cluster with prepared secrets never begins anew in silence."""

    def prepare(self, managers, *flags):
        self.network()
        self.files, self.places = self.stage.dir / "secrets", [self.host() for _ in range(managers)]
        join = ["--join", ",".join(it.ip for it in self.places)]
        self.town.dui(self.laptop, "init", "--prepare", self.files, *join)
        shutil.copy(self.files / "ca.pem", self.town.ca)
        self.line = ["init", "--secrets", self.files / "dui.secrets", *join, "--expect", managers, *flags]
        self.workers_line = ["join", "--join-token-file", self.files / "worker.join"]

    def start(self, hosts, *flags):
        started = [self.town.launch(it, *self.line, *flags) for it in hosts]
        for node in started:
            self.town.logs(node, "ready")
        return started

    def wipe(self, *some):
        self.town.kill(*some)
        for node in some:
            shutil.rmtree(self.town.data_dir(node.host))

    def says(self, host, words, *command):
        def has_said():
            done = self.town.attempt(host, *command)
            return re.search(words, " ".join((done.stdout + done.stderr).split()))

        self.town.until(f"{command} says {words}", has_said)

    def test_backups_stop_a_founding_and_their_directory_is_restored(self):
        backups, copy = self.stage.dir / "backups", self.stage.dir / "copy"
        self.prepare(1, "--backup-dir", backups, "--backup-interval", "1s")
        town, (host,) = self.town, self.places
        manager = town.run(host, *self.line)
        town.dui(host, "put", "--consistent", "colour", "blue")
        manager.read()
        before = len(manager.events("backup_saved"))
        town.until("a later backup", lambda: (manager.read(), manager.events("backup_saved")[before + 1:])[1])
        self.wipe(manager)
        saved = sorted(map(str, backups.glob("*.backup")))
        self.start([host])
        self.says(host, f"earlier_life.*dui restore {backups}", "status")
        (backups / "torn.backup").write_bytes(pathlib.Path(saved[-1]).read_bytes()[:-9])
        listed = town.attempt(self.laptop, "backup", "--list", backups)
        self.assertEqual([line.split()[0] for line in listed.stdout.splitlines()[1:]], saved)
        self.assertIn("torn.backup is left out", listed.stderr)
        town.dui(self.laptop, "backup", "--from", backups, copy)
        self.assertIn(copy.read_bytes(), [pathlib.Path(it).read_bytes() for it in saved[before + 1:]])
        town.dui(host, "restore", backups)
        self.assertEqual(town.dui(host, "get", "--consistent", "colour").strip(), "blue")
        self.says(host, "healthy", "status", "--check")

    def test_a_directory_does_not_stand_for_a_cluster_that_began_empty(self):
        self.prepare(1)
        town, (host,), backups = self.town, self.places, self.stage.dir / "backups"
        backups.mkdir()
        for life in "lost", "empty":
            manager = town.run(host, *self.line)
            town.dui(host, "put", "--consistent", "life", life)
            town.dui(host, "backup", backups / f"{life}.backup")
            self.wipe(manager)
        self.fails("empty.backup for that one.*lost.backup", host, "backup", "--verify", backups)

    def test_an_expulsion_outlives_all_volumes(self):
        self.prepare(1)
        town, (host,), backup = self.town, self.places, self.stage.dir / "backup"
        manager = town.run(host, *self.line)
        honest, thief = (town.run(self.host(), *self.workers_line) for _ in range(2))
        town.dui(host, "expel", thief.name)
        town.dui(host, "backup", backup)
        town.kill(honest)
        self.wipe(manager, thief)

        # Nobody knows better, so the line works. Only the backup knows, and later only the worker.
        for restores in True, False:
            manager = town.run(host, *self.line)
            thief = town.run(thief.host, *self.workers_line)
            if restores:
                self.wipe(manager)
                town.logs(manager := town.launch(host, *self.line[:-1], 2), "ready")
                town.dui(host, "restore", backup)
            else:
                town.run(honest.host, *self.workers_line)
                self.says(host, "earlier_life.*dui restore", "status")
            self.assertEqual(thief.process.wait(joined.PATIENCE), 78)
            self.wipe(thief)
            self.fails("was revoked", thief.host, *self.workers_line)
            self.wipe(manager)

    def test_emptied_managers_vote_after_a_recovery_and_added_ones_only_join(self):
        self.prepare(3)
        town, (ann, *others) = self.town, self.places
        _, *lost = self.start(self.places)
        town.until("all vote", lambda: town.attempt(ann, "leader").returncode == 0 and town.voters(ann) == 3)
        self.wipe(*lost)
        lost = self.start(others)
        town.wait_all_see_all(joined.PATIENCE)
        town.until("it recovers", lambda: town.attempt(ann, "recover", "--quorum", "--yes").returncode == 0)
        town.until("all vote again", lambda: town.voters(ann) == 3)
        cluster, added = town.report(ann, "leader")["cluster_id"], [self.host() for _ in range(3)]

        for host in added:
            host.nft(("output", f"ip daddr {{ {', '.join(it.ip for it in self.places)} }} drop"))
        self.start(added, "--discovery", "static:" + ",".join(it.ip for it in added))
        self.says(added[0], "(alive.*){3}", "members")
        for host in added:
            self.says(host, "not among the managers", "leader")
        for host in added:
            host.nft()
        for host in added:
            self.says(host, cluster, "leader", "--json")

    def test_other_secrets_are_named(self):
        self.prepare(1)
        town, (host,), other, backup = self.town, self.places, self.stage.dir / "other", self.stage.dir / "backup"
        town.dui(self.laptop, "init", "--prepare", other, "--join", host.ip)
        manager = town.run(host, *self.line)
        town.dui(host, "backup", backup)
        town.kill(manager)
        self.fails("has other secrets", host, "init", "--secrets", other / "dui.secrets", "--join", host.ip)
        restore, heir = ["init", "--restore", backup, "--secrets"], self.host()
        town.kill(town.run(heir, *restore, self.files / "dui.secrets"))
        self.fails("has other secrets", heir, *restore, other / "dui.secrets")
        (self.files / "dui.secrets").chmod(0o666)
        self.assertRegex(town.run(host, *self.line).logged(), r"key_file_open.*can write.*dui\.secrets")


class Volumes(Story):
    def test_a_node_takes_back_what_the_kubelet_has_opened_to_the_group(self):
        manager, worker = self.begin()
        town = self.town
        town.kill(manager, worker)
        for node in manager, worker:
            directory = town.data_dir(node.host)
            net.sh("chmod", "-R", "g+rwX", directory)
            self.serve(town.run(node.host, *node.words))
            self.assertEqual([(directory / it).stat().st_mode & 0o77 for it in ("host.papers", "local.token")], [0, 0])
        town.kill(town.live[0])
        papers = town.data_dir(manager.host) / "host.papers"
        papers.chmod(0o660)
        os.chown(papers, 0, 4242)
        self.fails("other users can write", manager.host, *manager.words)

    def test_a_node_waits_for_space(self):
        self.network()
        town, host, disk = self.town, self.host(), self.stage.dir / "disk"
        disk.mkdir()
        net.sh("mount", "-t", "tmpfs", "-o", "size=1g,nr_inodes=200", "none", disk)
        self.addCleanup(net.sh, "umount", "--lazy", disk)
        line, fillers = ["init", "--data-dir", disk / "dui"], [disk / str(it) for it in range(200)]
        for _ in "new", "used":
            with self.assertRaisesRegex(OSError, "No space"):
                for file in fillers:
                    file.touch()
            node = town.launch(host, *line)
            town.until("it waits", lambda node=node: "space_awaited" in node.logged() or node.process.wait(0))
            for file in fillers:
                file.unlink(missing_ok=True)
            town.logs(node, "leader_changed")
            town.kill(node)

    def test_the_backup_command_needs_no_shell_and_its_children_end_with_the_node(self):
        self.network()
        town, host, copy, pid = self.town, self.host(), self.stage.dir / "copy", self.stage.dir / "pid"
        line = ["init", "--backup-dir", self.stage.dir / "backups", "--backup-command"]
        command = f'{os.path.abspath(self.stage.binary)} backup --from "$DUI_BACKUP_FILE" {copy}'
        node = town.run(host, *line, command, env=["PATH=/none", "DUI_DNS_PORT=udp://10.96.0.7:8600"])
        town.logs(node, "backup_command_done")
        town.dui(host, "backup", "--verify", copy)
        town.kill(node)
        node = town.run(host, *line, f"setsid sleep 600 & echo $! >{pid}; wait")
        town.until("the child runs", lambda: pid.exists() and pid.read_text())
        child = pathlib.Path("/proc", pid.read_text().strip(), "cwd")
        self.assertTrue(child.exists())
        os.kill(node.process.pid, 9)
        town.until("the child has ended", lambda: not child.exists())


class Addresses(Story):
    def test_replicas_on_other_hosts_have_their_own_addresses_and_outlive_a_node(self):
        nodes = self.begin(1, 2)
        town, manager, replicas = self.town, nodes[0], [self.host() for _ in range(3)]
        env = [*self.at(*nodes[1:]), f"DUI_TOKEN={town.token}"]
        for host in replicas:
            self.background(host, town.argv(host, "service", "run", "web", "--port", 8080, "--", sys.executable,
                                            "-m", "http.server", "-d", self.stage.dir / "none", 8080, env=env))

        def listed(at):
            found = town.attempt(manager.host, "services", "web", "--json").stdout
            healthy = [it for it in json.loads(found or "{}").get("instances", []) if it["node"] in at]
            return sorted((it["id"], it["address"]) for it in healthy) == right and healthy

        right = sorted((f"web-8080-{it.ip}", it.ip) for it in replicas)
        town.until("all are listed", lambda: listed([it.name for it in nodes]))
        holder = listed([it.name for it in nodes])[0]["node"]
        town.kill(next(it for it in nodes if it.name == holder))
        town.until("all are at the other node", lambda: listed([it.name for it in town.live]))

    def test_old_addresses_and_a_replaced_worker_are_no_faults(self):
        manager, moved, killed = self.begin(1, 2)
        town = self.town
        town.kill(moved, killed)
        self.move(moved.host)
        town.run(moved.host, *moved.words)
        town.until("the failure shows", lambda: killed.name in town.attempt(manager.host, "status", "--check").stdout)
        self.assertNotEqual(town.attempt(manager.host, "status", "--check").returncode, 0)
        town.run(self.host(), "join", town.for_workers)
        town.until("all is well", lambda: town.attempt(manager.host, "status", "--check").returncode == 0)
        town.kill(manager)
        self.move(manager.host)
        town.run(manager.host, *manager.words)
        town.until("all have returned", lambda: town.dui(manager.host, "members").count(" alive ") == 3)
        for node in town.live:
            self.assertNotIn("unreachable", town.attempt(node.host, "doctor").stdout)

    def test_a_worker_is_certified_behind_a_sidecar_and_only_managers_have_their_name(self):
        self.network()
        town, host = self.town, self.host()
        # As Istio does, this passes each connection on from 127.0.0.6.
        self.background(host, [sys.executable, "-c", SIDECAR, host.ip])
        (manager,) = town.found([host], [], "--join", "dui-managers.example")
        host.sh("nft", "table ip sidecar { chain in { type nat hook prerouting priority -100; "
                "tcp dport 7777 redirect to :15006; }; }")
        worker = town.run(self.host(), "join", town.for_workers)
        self.serve(worker)
        names = [town.certificate(it.host)["subjectAltName"] for it in (manager, worker)]
        self.assertEqual([("DNS", "dui-managers.example") in it for it in names], [True, False])


SIDECAR = """
import socket, sys, threading
def copy(source, target):
    while data := source.recv(65536):
        target.sendall(data)
    target.shutdown(socket.SHUT_WR)
listener = socket.create_server((sys.argv[1], 15006))
while True:
    ends = listener.accept()[0], socket.create_connection((sys.argv[1], 7777), source_address=("127.0.0.6", 0))
    for pair in ends, ends[::-1]:
        threading.Thread(target=copy, args=pair).start()
"""
