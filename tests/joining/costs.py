"""Costs: what a change of the cluster key costs each host must not grow with the cluster."""

import re

from tests.harness import joined
from tests.joining.base import Story

WORKERS = 5


class Costs(Story):
    def rumors(self, some: list[joined.Node]) -> int:
        """How often these nodes have told all others something."""
        pages = [node.host.sh("curl", "-sSf", "--noproxy", "*", "http://127.0.0.1:8888/metrics") for node in some]
        return sum(int(re.findall(r"^dui_rumors_originated_total (\d+)", page, re.MULTILINE)[0]) for page in pages)

    def keys(self, node: joined.Node) -> dict[str, list[str] | None]:
        return {it["id"]: it["keys"] for it in self.town.report(node.host, "keys")["members"]}

    def test_no_worker_tells_all_others_of_its_new_key_but_each_answers_who_asks(self) -> None:
        manager, stolen, away, *workers = self.begin(workers=WORKERS + 2)
        town, (old,) = self.town, self.town.keys(manager.host)
        town.kill(away)
        town.until("it has failed", lambda: "failed" in town.dui(manager.host, "members"))
        before = self.rumors(workers)
        town.dui(manager.host, "expel", stolen.name)
        # An entry for each step would be three rumors of each worker. A busy machine can cause a few suspicions.
        self.assertLess(self.rumors(workers) - before, WORKERS)

        (new,) = town.keys(manager.host) - {old}
        expected = {node.id: [new] for node in town.live if node is not stolen} | {away.id: None}
        for node in manager, workers[0]:
            town.until(f"the keys at {node.name}", lambda node=node: self.keys(node) == expected)
        self.assertEqual(town.dui(manager.host, "list", "dui/keys/", "--keys-only"), "")

    def test_a_host_removes_the_fingerprints_that_an_earlier_release_has_published(self) -> None:
        """A node of that release would believe them after the next change of the key."""
        manager, stolen = self.begin()
        town, entry = self.town, f"dui/keys/{manager.id}"

        def is_removed() -> bool:
            return entry not in town.dui(manager.host, "list", "dui/keys/", "--keys-only")

        town.dui(manager.host, "put", entry, '{"keys":["01020304"]}')
        self.assertNotIn("01020304", town.keys(manager.host))
        town.dui(manager.host, "expel", stolen.name)
        town.until("the entry is removed", is_removed)
