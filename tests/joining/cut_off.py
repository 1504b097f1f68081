"""The stories of joining, tokens, keys, services and locks pass on hosts that are cut from the leader.

    python3 -m tests.joining.cut_off [--only WORD…]

Each story gets three managers. In the place `worker`, every worker is cut from the leader before it joins. In the
place `voter`, the manager at which the story types its commands is cut. A story of one node plays on the cut host.
Then the news must reach a cut worker beside the last release, and a crowd of cut workers.
"""

import argparse
import os
import re
import time
import unittest
import unittest.mock

from tests.compat.releases import RELEASES
from tests.harness import faults, joined, joined_crowd, lab, net, nodes, peers, story, verdict
from tests.joining import bad_input, base, costs, credentials, detours, jobs, stories, tokens
from tests.services import key_stories, programs
from tests.services import stories as services

CROWD = 150
OWN_CLUSTER = "it founds a cluster of its own"
# The stories that cannot be played in a place, by a pattern for their titles.
LEFT_OUT = {
    "on_any_loopback_address": OWN_CLUSTER,
    "host_that_has_its_own_certificate": OWN_CLUSTER,
    "certificate_of_its_operator": OWN_CLUSTER,
    "keeps_tokens_beside_its_token_file": OWN_CLUSTER,
    "certificate_stands_for_one_token": OWN_CLUSTER,
    "no_secret_is_in_a_log": OWN_CLUSTER,
    "directory_of_another_cluster": "it replaces the only manager by that of another cluster",
    "answers_are_those_of_consul": "it compares the catalog with that of a Consul of one node",
    "has_the_fields_of_consul": "it compares its answers with those of a Consul of one node",
    "show_managers_as_servers": "it asks all nodes on one host",
    "voter.*service_that_is_down": "it needs a ready node, and a voter without the log is unready",
    "voter.*init_twice": "its manager must be the one of `dui init`, which leads",
}


class Town(joined.Joined):
    def __init__(self, story):
        super().__init__(story.stage, story.laptop)
        self.cuts_joiners, self.cut_hosts, self.variables = False, set(), {}

    def cut(self, host):
        if host not in self.cut_hosts:
            self.cut_hosts.add(host)
            both = net.ports([self.all[0].host, host])
            net.drop(self.table, f"iifname {both} oifname {both} drop")

    def launch(self, host, *words, env=()):
        if self.cuts_joiners and words[0] == "join" and all(it.host is not host for it in self.all[:3]):
            self.cut(host)
        return super().launch(host, *words, env=env)

    def argv(self, host, *words, env=()):
        return super().argv(host, *words, env=[*self.variables.get(host, ()), *env])


class Placed(base.Story):
    place = ""

    def three_managers(self):
        """The first one leads."""
        self.network()
        town = self.town = Town(self)
        town.table = f"cut{self.bridge}"
        managers = town.found([self.host() for _ in range(3)], [])
        self.assertIs(town.settle(), managers[0])
        # The line of `dui init` has only the leader's address.
        town.for_workers = town.invite(managers[0].host)
        town.cuts_joiners = self.place == "worker"
        return managers

    def begin(self, managers=1, workers=1):
        leader, second, third = self.three_managers()
        town = self.town
        joiners = [town.launch(self.host(), "join", town.for_workers) for _ in range(workers)]
        if self.place == "voter":
            town.cut(second.host)
        town.settle()
        self.serve(*town.live)
        return ([second, leader, third] if self.place == "voter" else [leader, second, third])[:managers] + joiners

    def one_node(self, *flags):
        """Starts the cut node with these flags. Programs on its host are administrators."""
        leader, second, _ = self.three_managers()
        town, file = self.town, self.stage.dir / "own.token"
        town.dui(leader.host, "token", "create", "--role", "admin", "--name", "own", "--out", file)
        host, words = self.host(), ("join", town.for_workers)
        if self.place == "voter":
            host, words = second.host, second.words
            town.kill(second)
        node = town.run(host, *words, "--default-token-file", file, *flags)
        town.until("all vote", lambda: town.voters(leader.host) == 3)
        town.cut(host)
        town.variables[host] = [f"DUI_TOKEN={file.read_text().strip()}"]
        self.serve(node)
        self.assertIs(town.settle(), leader)
        return node


class Jobs(Placed, jobs.Jobs):
    def begin(self, managers=1, workers=1):
        return [self.one_node()]

    def successes(self):
        """Only a node that follows the log has this metric."""
        with unittest.mock.patch.object(self, "ann", self.town.all[0].host):
            return super().successes()


class Services(Placed, services.Services):
    def setUp(self):
        super().setUp()
        # A story may start other programs before its node, so it moves to the node's host at once.
        self.placed = self.one_node()
        self.enterContext(self.placed.host.entered())

    def node(self, *flags, token=""):
        town = self.town
        town.kill(self.placed)
        # A story with a token of its own expects that requests without one are refused.
        words = self.placed.words[:-2] if token else self.placed.words
        node = town.launch(self.placed.host, *words, *flags)
        self.serve(node)
        town.logs(node, "leader_changed")
        self.cluster, node.bind, node.headers = self.town, node.host.ip, {"X-Consul-Token": token}
        # The story's commands take locks, which the local token of a worker does not allow.
        spawn, variables = self.stage.spawn, town.variables[node.host]
        self.stage.spawn = lambda argv, *files: spawn(["/usr/bin/env", *variables, *argv], *files)
        return node


class Keys(Placed, key_stories.Keys):
    def setUp(self):
        super().setUp()
        front, town = self.one_node("--consul-port", 8500), self.town
        self.cluster, town.front, town.login = town, front, ["--token-file", self.stage.dir / "own.token"]
        town.entry = lambda key: programs.Cluster.entry(town, key)
        town.dui(town.all[0].host, "token", "create", "--role", "read", "--name", "read",
                 "--out", self.stage.dir / "read.token")
        self.answers(200, front, (self.stage.dir / "read.token").read_text().strip())
        front.headers = {"X-Consul-Token": town.token}
        self.enterContext(unittest.mock.patch.dict(os.environ, CONSUL_HTTP_TOKEN=town.token, CHECKPOINT_DISABLE="1"))
        self.enterContext(front.host.entered())


class Older(detours.Story):
    """The last release plays beside this build."""

    def start(self, *is_older):
        """Three managers, of which the first leads, and then workers."""
        self.network()
        town, new, old = self.town, self.stage.binary, RELEASES[-1].binary(print)
        self.stage.binary = old
        some = town.found([self.host() for _ in range(3)], [self.host() for _ in is_older[3:]], "--hold-version")
        self.stage.binary = new
        for node, stays in zip(some, is_older, strict=True):
            if not stays:
                town.kill(node)
                town.run(node.host, *node.words)
        some = sorted(town.live, key=lambda it: it.host.number)
        town.until("the first leads", lambda: town.settle() is some[0] or not town.attempt(
            some[0].host, "leader", "move", some[0].name))
        return some

    def test_an_older_worker_gets_the_news_through_a_voter(self):
        leader, *_, worker, stolen = self.start(False, True, False, True, True)
        self.enterContext(faults.severed(leader.host, worker.host))
        self.get_the_news(leader, worker)
        self.get_a_new_key(leader, stolen)

    def test_older_voters_pass_nothing_on_and_suspect_nobody_and_gossip_brings_the_news(self):
        leader, *voters, worker = self.start(False, True, True, False)
        town = self.town
        self.enterContext(faults.severed(leader.host, worker.host))
        town.dui(leader.host, "token", "revoke", "app")
        self.soon("a revocation", lambda: town.status(worker.host, town.token) == 401)
        for voter in voters:
            page = voter.host.sh("curl", "-sSf", "--noproxy", "*", "http://127.0.0.1:8888/metrics")
            self.assertEqual(set(re.findall(r"^dui_proofs_refused_total\S* (\d+)", page, re.MULTILINE)), {"0"})


def crowd(show):
    """More workers are cut from the leader than the relays have places."""
    lab.enter_namespace()
    show.binary = story.binary()
    town = joined_crowd.Hosts(show)
    workers = town.join(CROWD, town.invite())
    town.settle()
    token = town.dui("token", "create", "--role", "read", "--name", "app").strip()

    def all_answer(status):
        for place in workers:
            request = (f"{town.address(place)}:{joined.PORT}", "GET", "/v1/members", None,
                       {"Authorization": f"Bearer {token}"}, town.tls)
            net.wait_for(f"{status} at n{place}", lambda it=request: nodes.ask(*it)[0] == status, joined.PATIENCE)

    all_answer(200)
    (old,) = town.keys()
    leader, others = town.address(0), "{ " + ", ".join(map(town.address, workers)) + " }"
    net.sh("nft", "-f", "-", stdin="table ip cut {\nchain input {\ntype filter hook input priority 0;\n"
           f"ip saddr {leader} ip daddr {others} drop\nip daddr {leader} ip saddr {others} drop\n}}\n}}\n")
    began = time.monotonic()
    town.dui("token", "revoke", "app")
    all_answer(401)
    took = time.monotonic() - began
    show.must(took < detours.SOON_S, f"{CROWD} cut workers refuse a revoked token in {took:.1f} s")
    began = time.monotonic()
    town.expel(workers[-1])
    show.say(f"     an expulsion takes {time.monotonic() - began:.1f} s")

    def have_one_new_key():
        # On a busy machine, some answers come too late for one `dui keys`.
        lists = town.keys()
        return len(lists) == 1 and lists.isdisjoint({old, ()})

    show.must(net.wait_for("all have the new key", have_one_new_key, joined.PATIENCE), "all have the new key")
    show.end_processes()


SUBJECTS = [type(it.__name__, (Placed, it), {}) for it in (
    stories.Hosts, bad_input.BadInput, tokens.Tokens, credentials.Credentials, costs.Costs)] + [Jobs, Services, Keys]


def play(show, label, subject):
    for name in unittest.defaultTestLoader.getTestCaseNames(subject):
        title = f"{label}: {subject.__name__}.{name}"
        if not any(word in title for word in ARGS.only):
            continue
        if why := next((why for pattern, why in LEFT_OUT.items() if re.search(pattern, title)), None):
            show.say(f"     {title} is left out: {why}")
            continue
        result, began = unittest.TestResult(), time.monotonic()
        unittest.TestSuite([subject(name)]).run(result)
        details = "".join(f"\n{text}" for _, text in result.errors + result.failures)
        show.must(result.wasSuccessful(), f"{title} ({time.monotonic() - began:.0f} s){details}")


def main(show):
    programs.install("consul")
    peers.unpacked_etcd()
    RELEASES[-1].binary(show.say)
    for place in "worker", "voter":
        for subject in SUBJECTS:
            play(show, place, type(subject.__name__, (subject,), {"place": place}))
    play(show, "mixed", Older)
    if any(word in "crowd" for word in ARGS.only):
        crowd(show)


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--only", nargs="+", default=[""], help="such as worker:, voter:, mixed:, crowd, or Tokens")
    ARGS = parser.parse_args()
    if ARGS.only != [""]:
        verdict.trial("--only leaves out stories")
    verdict.run("cut-off", main, namespace=False, limits=["each story passes in both places"])
