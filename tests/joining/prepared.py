"""Stories of a cluster whose secrets were made beforehand."""

import shutil

from tests.harness import joined
from tests.joining.base import Story


class Prepared(Story):
    def wipe(self, *some):
        self.town.kill(*some)
        for node in some:
            shutil.rmtree(self.town.data_dir(node.host))

    def test_all_start_with_one_command_a_wiped_manager_joins_and_a_backup_returns(self):
        self.network()
        town, files, backup = self.town, self.stage.dir / "secrets", self.stage.dir / "backup"
        ann, bo, cy = hosts = [self.host() for _ in range(3)]
        join = ["--join", ",".join(it.ip for it in hosts)]
        self.fails("must name the managers", self.laptop, "init", "--prepare", files)
        made = []
        for _ in range(2):
            town.dui(self.laptop, "init", "--prepare", files, *join)
            made.append({it.name: it.read_text() for it in files.iterdir()})
        self.assertEqual(*made)
        shutil.copy(files / "ca.pem", town.ca)
        line = ["init", "--secrets", files / "dui.secrets", *join, "--tls-name", "dui.example"]
        self.fails("could make two clusters", ann, *line, "--expect", 1)

        worker = town.launch(self.host(), "join", "--join-token-file", files / "worker.join")
        managers = [town.launch(ann, *line)]
        town.logs(managers[0], "ready")
        first = town.keys(ann)
        managers += [town.launch(it, *line) for it in (bo, cy)]
        town.settle()
        self.assertFalse(first & town.keys(worker.host), "a manager without a disk would hear this host for ever")
        town.token, cluster = town.new_token(ann, "app"), town.report(ann, "leader")["cluster_id"]
        self.serve(*town.live)
        self.assertIn(("DNS", "dui.example"), town.certificate(worker.host)["subjectAltName"])
        self.assertNotRegex(managers[0].out.read_text(), joined.TICKET)
        keys = town.keys(ann)
        self.assertIn("the cluster key is changed", town.dui(bo, "keys", "rotate"))
        self.assertFalse(keys & town.keys(ann))

        self.wipe(managers.pop())
        managers.append(town.run(cy, *line))
        self.serve(*town.live)
        self.assertEqual(town.report(cy, "leader")["cluster_id"], cluster)
        self.assertNotIn("keys_changed", managers[-1].logged(), "it has never used the first key")
        town.dui(ann, "put", "--consistent", "colour", "blue")
        town.dui(ann, "backup", backup)
        self.fails("belongs to cluster", ann, "restore", backup)

        self.wipe(*managers)
        town.logs(town.launch(ann, *line), "ready")
        town.dui(ann, "restore", backup)
        for host in bo, cy:
            town.launch(host, *line)
        self.serve(*town.live)
        town.until("all vote", lambda: town.voters(ann) == 3)
        self.assertEqual(town.dui(cy, "get", "--consistent", "colour").strip(), "blue")
        self.fails("was revoked", self.host(), *worker.words)
