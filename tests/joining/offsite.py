"""Stories of `--backup-command`, with the recipe of the manual."""

import os
import pathlib
import re
import shlex
import shutil
import subprocess

from tests.harness import joined, lab
from tests.joining.base import Story

PAGE = pathlib.Path(__file__).parents[2] / "docs/recovery.md"


class Offsite(Story):
    def shell(self, script: str) -> None:
        script = f'dui() {{ {shlex.quote(os.path.abspath(self.stage.binary))} "$@"; }}\n{script}'
        done = subprocess.run(["bash", "-eo", "pipefail", "-c", script], cwd=self.stage.dir, text=True,
                              capture_output=True, timeout=joined.PATIENCE)
        self.assertEqual(done.returncode, 0, done.stderr)

    def files(self, node: joined.Node, event: str) -> list[str]:
        node.read()
        return [line["file"] for line in node.events(event)]

    def test_after_all_disks_are_lost_the_cluster_returns_from_the_copy_of_the_recipe(self) -> None:
        for program in "age", "rclone":
            lab.need(program, f"install {program}")
        self.network()
        town, here = self.town, self.stage.dir
        remote, backups, secrets = here / "remote", here / "backups", here / "secrets"
        *steps, line, fetch = re.findall(r"(?s)```sh,norun tests/joining/offsite.py.*?\n(.*?)```", PAGE.read_text())
        self.shell("".join(steps).replace("/mnt/offsite", str(remote)))
        flags = shlex.split(line.replace("$PWD", str(here)).replace(" backups ", f" {backups} "))[2:]

        # A file is in the way of the first uploads. A hold must not keep a new cluster from admitting hosts.
        remote.touch()
        lost, worker = town.found([self.host()], [self.host()], *flags, "--backup-interval", "1s", "--hold-version")
        town.dui(lost.host, "backup", "--secrets", secrets)
        town.dui(lost.host, "put", "kept", "confidential", "--consistent")
        town.dui(lost.host, "put", "shared", "too")
        town.until("the failure shows", lambda: "backup_command_failing" in town.dui(lost.host, "status"))
        self.assertRegex(lost.logged(), "backup_command_failed.*not a directory")
        self.assertNotRegex(town.dui(lost.host, "status"), "not a directory|version_held")
        begun = len(self.files(lost, "backup_saved")) + 1
        remote.unlink()
        town.until("a later backup is uploaded",
                   lambda: set(self.files(lost, "backup_saved")[begun:]) & set(self.files(lost, "backup_command_done")))
        town.until("the condition ends", lambda: "backup_command" not in town.dui(lost.host, "status"))

        # An upload that is under way would outlive the node.
        (here / "offsite/upload").unlink()
        failures = len(self.files(lost, "backup_command_failed"))
        town.until("the uploads have ended", lambda: self.files(lost, "backup_command_failed")[failures:])
        town.kill(lost, worker)
        for disk in town.data_dir(lost.host), town.data_dir(worker.host), backups:
            shutil.rmtree(disk)
        self.shell(fetch)
        self.assertIn(b"confidential", (here / "dui.backup").read_bytes())
        self.assertFalse(any(b"confidential" in file.read_bytes() for file in remote.glob("dui/*.age")))
        manager = town.run(self.host(), "init", "--restore", here / "dui.backup", "--secrets", secrets)
        self.serve(manager, town.run(worker.host, "join", manager.tickets()[1]))
        self.assertEqual(town.dui(manager.host, "get", "kept", "--consistent").strip(), "confidential")
        self.assertEqual(town.dui(manager.host, "get", "shared").strip(), "too")

    def test_a_command_that_hangs_delays_no_backup_and_a_restart_makes_up_for_it(self) -> None:
        self.network()
        town, host, line = self.town, self.host(), ["init", "--backup-dir", self.stage.dir / "backups"]
        self.fails("needs --backup-dir", host, "init", "--backup-command", "true")
        node = town.run(host, *line, "--backup-interval", "1s", "--backup-command", "exec sleep 600")
        town.until("backups go on", lambda: len(self.files(node, "backup_saved")) > 1)
        town.kill(node)
        node = town.run(host, *line, "--backup-command", 'test -s "$DUI_BACKUP_FILE"')
        town.logs(node, "backup_command_done")
        self.assertEqual(self.files(node, "backup_command_done"), [str(max(self.stage.dir.glob("backups/*.backup")))])
        self.assertEqual(self.files(node, "backup_saved"), [])
