"""Clocks: a host whose wall clock was wrong by more than a day returns when the clock is right."""

from tests.harness import joined
from tests.joining.base import Story

DAY_MS = 86_400_000


class Clocks(Story):
    def value(self, node: joined.Node, key: str) -> str:
        return self.town.attempt(node.host, "get", key).stdout.strip()

    def all_have(self, key: str, value: str) -> None:
        self.town.until(f"{key} is {value}", lambda: all(self.value(node, key) == value for node in self.town.live))

    def blames_a_clock(self, node: joined.Node) -> bool:
        node.read()
        edges = [line["event"] for line in node.lines if line.get("condition") == "clocks_apart"]
        return edges[-1:] == ["condition_began"]

    def test_all_managers_return_after_one_start_with_clocks_that_were_ahead(self) -> None:
        *managers, worker = self.begin(3, 1)
        town, host = self.town, managers[0].host
        managers = self.restart(managers, "+30d")
        self.assertGreater(managers[0].ready["incarnation"], worker.ready["incarnation"] + 29 * DAY_MS)
        put = ("put", "colour", "early")
        town.until("a write", lambda: town.attempt(host, *put, env=self.set_clock(host, "+30d")).returncode == 0)
        town.logs(worker, "refused")

        managers = self.restart(managers, "+0")
        town.settle()
        self.serve(*town.live)
        self.all_have("colour", "early")
        town.until("one timestamp", lambda: len({town.report(node.host, "get", "colour")["version"]
                                                 for node in town.live}) == 1)
        town.dui(host, "put", "colour", "late")
        self.all_have("colour", "late")

        # The write with the wrong timestamp is still in the logs on the disks.
        managers = self.restart(managers, "+0")
        self.assertLess(managers[0].ready["incarnation"], worker.ready["incarnation"] + DAY_MS)
        town.settle()
        self.assertEqual([self.value(node, "colour") for node in town.live], ["late"] * 4)

    def test_a_worker_returns_when_its_clock_is_set_while_it_runs(self) -> None:
        manager, worker = self.begin()
        town = self.town
        for offset in "+3y", "-90d":
            (worker,) = self.restart([worker], offset)
            refuses = manager if offset.startswith("+") else worker
            town.until("a condition names the cause", lambda node=refuses: self.blames_a_clock(node))
            self.set_clock(worker.host, "+0")
            town.settle()
            town.until("the condition ends", lambda node=refuses: not self.blames_a_clock(node))
            self.serve(worker)
            # Until the manager reads the worker's clock again, it may think that its own is ahead.
            put = ("put", "offset", f"was {offset}")
            town.until("a write", lambda put=put: town.attempt(manager.host, *put).returncode == 0)
            self.all_have("offset", f"was {offset}")
