"""Detours: the leader's news and questions reach a host that the leader cannot call."""

import contextlib
import time
from collections.abc import Callable

from tests.harness import faults, joined, net, story
from tests.joining import base

# Without news, a host asks for the token list after ten minutes. A step of a rotation ends after 30 s.
SOON_S = 20


class Story(base.Story):
    def soon(self, what: str, condition: Callable[[], object]) -> None:
        began = time.monotonic()
        net.wait_for(what, condition, SOON_S)
        print(f"{what}: {time.monotonic() - began:.1f} s; ", end="", flush=True)

    def get_the_news(self, leader: joined.Node, *some: joined.Node) -> None:
        """These hosts take a new token, refuse a revoked one, and confirm both."""
        town, old = self.town, self.town.token
        town.token = town.new_token(leader.host, f"after-{time.monotonic_ns()}")
        self.soon("a new token", lambda: all(town.status(it.host, town.token) == 200 for it in some))
        town.dui(leader.host, "token", "revoke", old)
        self.soon("a revocation", lambda: all(town.status(it.host, old) == 401 for it in some))
        self.soon("the confirmations", lambda: "on all nodes" in self.spread(leader))

    def spread(self, leader: joined.Node) -> str:
        name = f"probe-{time.monotonic_ns()}"
        self.town.new_token(leader.host, name)
        return self.town.dui(leader.host, "token", "revoke", name)

    def get_a_new_key(self, leader: joined.Node, stolen: joined.Node) -> None:
        town = self.town
        expel, said = self.background(leader.host, town.argv(leader.host, "expel", stolen.name))
        self.soon("an expulsion", lambda: expel.wait(0) is not None and stolen.process.wait(0) is not None)
        self.assertEqual((expel.wait(0), stolen.process.wait(0)), (0, 78), said.read_text())
        town.gone(stolen)
        self.serve(*town.live)


class Detours(Story):
    def test_a_worker_and_a_voter_that_are_cut_from_the_leader_are_full_members(self) -> None:
        *managers, worker, stolen = self.begin(3, 2)
        town, leader, late = self.town, self.town.settle(), self.host()
        voter, relay = (it for it in managers if it is not leader)
        cuts = self.enterContext(contextlib.ExitStack())
        for host in voter.host, worker.host, stolen.host, late:
            cuts.enter_context(faults.severed(leader.host, host))
        joiner = town.run(late, "join", town.invite(relay.host), "--handler", "printenv DUI_QUERY_FROM")
        file = self.stage.dir / "job.token"
        town.dui(leader.host, "token", "create", "--role", "write", "--name", "old", "--out", file)
        self.get_the_news(leader, voter, worker, joiner)

        # The manual's change of a token: write a new one into the file, and revoke the old one.
        job = ["--token-file", file, "--ttl", "6s", "--", "sh", "-c", "echo works; exec sleep 600"]
        lock, said = self.background(self.laptop, town.argv(self.laptop, "lock", "job", *job, env=self.at(worker)))
        town.until("the job works", lambda: "works" in said.read_text())
        file.write_text(town.new_token(leader.host, "new"))
        town.dui(leader.host, "token", "revoke", "old")
        lease = town.report(leader.host, "lease", "grant", "7s")["id"]

        old_keys = town.keys(leader.host)
        self.get_a_new_key(leader, stolen)
        for node in leader, voter, worker:
            keys = [it["keys"] for it in town.report(node.host, "keys")["members"]]
            self.assertEqual(keys, [keys[0]] * len(town.live), node.name)
            self.assertTrue(keys[0] and old_keys.isdisjoint(keys[0]), keys)
        self.assertIn(leader.id, town.attempt(leader.host, "query", "who").stdout)

        # Only the worker knows that it cannot write the token list.
        (town.data_dir(worker.host) / "bulletin").unlink()
        (town.data_dir(worker.host) / "bulletin").mkdir()
        town.new_token(leader.host, "unstored")
        town.until("the leader shows it", lambda: "file_not_in_use" in town.attempt(leader.host, "status").stdout)
        town.until("a ttl has passed", lambda: str(lease) not in town.dui(leader.host, "lease", "list", "--json"))
        self.assertIsNone(lock.wait(0), said.read_text())
        self.assertIs(town.settle(), leader)

        # After a restart, the voter's own log names no leader, and its copy has no new entry.
        town.kill(voter)
        self.serve(town.run(voter.host, *voter.words))
        _, seen = self.background(voter.host, town.argv(voter.host, "watch", "--consistent", "news", "--initial"))
        for value in "first", "second":
            town.dui(leader.host, "put", "--consistent", "news", value)
            town.until(f"the watch has the {value} value", lambda value=value: value in seen.read_text())
        self.assertIn("not_following", town.attempt(voter.host, "status").stdout)

        cuts.close()
        town.dui(leader.host, "put", "--consistent", "news", "third")
        town.until("the watch goes on", lambda: "third" in seen.read_text())
        town.until("the voter uses its copy again", lambda: "\netcd_debugging_mvcc_keys_total " in voter.host.sh(
            "curl", "-sSf", "--noproxy", "*", "http://127.0.0.1:8888/metrics"))
        self.assertIs(town.settle(), leader)

    def test_a_worker_that_no_manager_can_call_gets_the_news(self) -> None:
        leader, worker, stolen = self.begin(workers=2)
        worker.host.nft(("input", f"tcp dport {story.PEER_PORT} drop"))
        self.get_the_news(leader, worker)
        self.get_a_new_key(leader, stolen)
