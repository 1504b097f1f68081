"""Stories of a cluster that loses all its managers, and comes back from a backup."""

import shutil
import sys

from tests.harness import joined, net
from tests.joining.base import Story


class Restores(Story):
    def save(self, manager: joined.Node) -> None:
        self.backup, self.secrets = self.stage.dir / "backup", self.stage.dir / "secrets"
        self.town.dui(manager.host, "put", "kept", "yes", "--consistent")
        self.town.dui(manager.host, "put", "shared", "too", "--ack", "all")
        self.town.dui(manager.host, "backup", "--secrets", self.secrets)
        self.town.dui(manager.host, "backup", self.backup)

    def restore(self, lost: list[joined.Node], host: net.Host, *flags: object) -> joined.Node:
        self.town.kill(*lost)
        for node in lost:
            shutil.rmtree(self.town.data_dir(node.host))
        manager = self.town.run(host, "init", "--restore", self.backup, *flags)
        self.assertEqual(len(manager.tickets()), 2)
        self.assertEqual(self.town.dui(host, "get", "kept", "--consistent").strip(), "yes")
        # Without the secrets, no worker can have brought it back.
        self.assertEqual(self.town.dui(host, "get", "shared").strip(), "too")
        return manager

    def test_with_the_secrets_workers_and_tokens_go_on_at_another_address(self) -> None:
        *managers, worker, off = self.begin(3, 2)
        self.save(managers[1])
        self.town.kill(off)
        manager = self.restore(managers, self.host(), "--secrets", self.secrets)
        self.serve(manager, worker, self.town.run(off.host, *off.words))
        for lost in managers[1:]:
            self.town.run(lost.host, "join", manager.tickets()[0])
        self.town.until("three managers vote", lambda: self.town.voters(manager.host) == 3)
        self.answers(200, worker, self.town.new_token(manager.host, "new"))

    def test_a_service_that_outlives_the_loss_of_all_disks_is_listed_again(self) -> None:
        lost, worker = self.begin()
        town = self.town
        serve = ["service", "run", "web", "--port", 8080, "--", sys.executable, "-m", "http.server", 8080]
        self.background(worker.host, town.argv(worker.host, *serve))
        town.until("it is listed", lambda: ":8080" in town.dui(lost.host, "services"))
        self.save(lost)
        town.kill(worker)
        shutil.rmtree(town.data_dir(worker.host))
        manager = self.restore([lost], lost.host, "--secrets", self.secrets)
        town.run(worker.host, "join", manager.tickets()[1])
        town.until("it is listed again", lambda: ":8080" in town.dui(manager.host, "services"))

    def test_a_backup_from_before_an_expulsion_lets_neither_host_nor_key_back_in(self) -> None:
        lost, worker, stolen = self.begin(workers=2)
        town, old_keys = self.town, self.town.keys(lost.host)
        self.save(lost)
        shutil.copytree(town.data_dir(stolen.host), self.stage.dir / "loot")
        town.dui(lost.host, "expel", stolen.name)
        town.kill(stolen)
        manager = self.restore([lost], lost.host, "--secrets", self.secrets)
        self.serve(manager, worker)
        town.until("no member has the old key", lambda: town.keys(manager.host).isdisjoint(old_keys))
        # The backup lacks the expulsion, but the worker has brought it back.
        self.fails("expelled", stolen.host, "run", "--data-dir", self.stage.dir / "loot")
        self.serve(manager, worker)

    def test_without_the_secrets_the_data_returns_and_hosts_join_again(self) -> None:
        lost, worker = self.begin()
        town = self.town
        self.save(lost)
        manager = self.restore([lost], lost.host)
        self.assertRegex(manager.out.read_text(), f"(?s)shut out.*remove {town.data_dir(lost.host)}, .* --secrets FILE")
        self.assertIn("CERTIFICATE_VERIFY_FAILED", str(town.write(manager.host)))
        town.kill(worker)
        self.fails("another cluster.*remove", worker.host, "join", manager.tickets()[1])
        shutil.rmtree(town.data_dir(worker.host))
        town.ca.write_text(town.dui(manager.host, "tls", "ca"))
        town.token = town.new_token(manager.host, "new")
        self.serve(manager, town.run(worker.host, "join", manager.tickets()[1]))
