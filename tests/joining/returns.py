"""Returns: a host comes back by itself from a wrong clock, a missing manager and changed addresses."""

import re
import shutil

from tests.harness import joined, net
from tests.joining.base import Story

NAME = "managers.test"
NO_ANSWER = 3


class Returns(Story):
    def listed(self, node: joined.Node) -> joined.Node:
        """Waits until the roster has the id and the ports of this node. Its credentials then have them too."""
        self.town.logs(node, "leader_changed")
        file = self.town.data_dir(node.host) / "host.papers"
        self.town.until("its row is complete", lambda: node.id.encode() in file.read_bytes())
        return node

    def test_certificates_follow_clocks_that_are_set_after_the_start(self) -> None:
        manager, worker = self.restart(self.begin(), "-90d")
        for node in manager, worker:
            self.town.until("an old certificate", lambda node=node: "expired" in str(self.town.write(node.host)))
        self.set_clock(worker.host, "+0")
        self.town.until("a condition", lambda: re.search("not_renewed.*set the clock", worker.logged()))
        self.set_clock(manager.host, "+0")
        self.serve(manager, worker)

    def test_a_manager_whose_clock_is_ahead_destroys_no_token_and_no_certificate(self) -> None:
        manager, worker = self.begin()
        town = self.town
        weekly = town.new_token(manager.host, "weekly", "--ttl", "7d")
        (manager,) = self.restart([manager], "+30d")
        town.logs(manager, "leader_changed")
        town.dui(manager.host, "token", "create", "--role", "read", "--name", "other")
        # Without a leader, the worker asks again and again.
        town.until("a condition", lambda: re.search("not_renewed.*set the clock", worker.logged()))
        self.assertEqual(town.status(worker.host, weekly), 200)
        self.set_clock(manager.host, "+0")
        self.answers(200, manager, weekly)

    def test_a_join_asks_all_that_it_knows_and_waits_for_a_manager(self) -> None:
        first, second, _ = self.begin(3, 0)
        town = self.town
        town.kill(first)
        waiting = town.launch(self.host(), "join", town.for_workers)
        self.serve(town.run(self.host(), "join", town.for_workers, "--join", second.host.ip))
        done = town.attempt(self.host(), "join", town.for_workers, "--join-timeout", "1s")
        self.assertEqual(done.returncode, NO_ANSWER, done.stderr)
        self.assertRegex(done.stderr, "(?s)no manager answers.*--join-timeout")
        self.assertRegex(waiting.logged(), f"join_waiting.*no manager answers at .*{first.host.ip}")
        self.serve(town.run(first.host, *first.words), waiting)

    def test_a_worker_keeps_the_name_through_which_it_joined(self) -> None:
        (manager,) = self.begin(workers=0)
        town, host = self.town, self.host()
        names = net.NameServer(self.stage, self.host(), NAME, [manager.host.ip])
        town.kill(town.run(host, "join", town.for_workers, "--join", NAME, env=names.asked_by([])), manager)
        self.move(manager.host)
        names = net.NameServer(self.stage, self.host(), NAME, [manager.host.ip])
        # The worker moves too, so that the manager cannot find it.
        self.move(host)
        town.run(manager.host, *manager.words)
        self.serve(town.run(host, "run", "--data-dir", town.data_dir(host), env=names.asked_by([])))

    def test_the_name_of_a_forgotten_host_is_free_and_an_ambiguous_one_is_refused(self) -> None:
        (manager,) = self.begin(workers=0)
        town = self.town

        def join_as_web() -> joined.Node:
            named = ["/usr/bin/unshare", "--uts", "/bin/sh", "-c", 'hostname web && exec "$@"', "sh"]
            return self.listed(town.launch(self.host(), "join", town.for_workers, env=named))

        town.kill(dead := join_as_web())
        town.until("it is forgotten", lambda: town.attempt(manager.host, "forget", "web").returncode == 0)
        live = join_as_web()
        self.assertEqual((dead.name, live.name), ("web", "web"))
        self.fails(f"2 hosts match.*{dead.host.ip} \\(down\\)", manager.host, "expel", "web")
        self.serve(live)

    def test_a_restore_at_a_new_address_finds_a_lasting_worker_among_short_lived_ones(self) -> None:
        lost, worker = self.begin()
        town, hosts = self.town, [self.host() for _ in range(8)]
        for _ in range(9):
            brief = [town.launch(host, "join", town.for_workers) for host in hosts]
            town.kill(*map(self.listed, brief))
            for host in hosts:
                shutil.rmtree(town.data_dir(host))
        backup, secrets = self.stage.dir / "backup", self.stage.dir / "secrets"
        town.dui(lost.host, "backup", "--secrets", secrets)
        town.dui(lost.host, "backup", backup)
        town.kill(lost)
        self.serve(town.run(self.host(), "init", "--restore", backup, "--secrets", secrets), worker)
