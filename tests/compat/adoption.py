"""Adoption: a cluster of 8f292eb4 gets the managers' key and rotates it, and no client notices.

Three managers and one worker have a token file. The other worker has none. Each step changes one node after another,
and the next step follows only when `dui keys` says that it is safe. Meanwhile `steady` uses the workers and the
managers with the Go client. `DUI_BIN` selects the binary to upgrade to.
"""

import json
import os
import pathlib
import signal
import subprocess

from tests.compat.releases import RELEASES
from tests.harness import lab, managers_key, nodes, stores, verdict
from tests.robustness.fleet import DEADLINE_S, binary, eventually, require

RELEASE = next(release for release in RELEASES if release.commit == "8f292eb4")
MANAGERS, GUARDED, OPEN = (0, 1, 2), 3, 4
# Each kind of node is once before and once after another kind.
ORDER = OPEN, 0, 1, GUARDED, 2
# How many rounds each writer makes after each change of a node.
ROUNDS = 10


class Adoption:
    def __init__(self, show, old, new):
        self.show, self.new, self.nodes = show, new, {}
        show.binary = old
        self.tokens, self.clients = show.tokens()
        self.cluster = lab.Cluster(show, key=show.key_file(), data=True)
        for slot in sorted(ORDER):
            self.start(slot)
        for slot in ORDER:
            self.wait_ready(slot)
        self.cluster.wait("all know the leader", self.cluster.leader, DEADLINE_S)
        show.binary = new

    def play(self, steady, is_stepwise):
        show, first, second = self.show, managers_key.generate(self.new), managers_key.generate(self.new)
        lists = [",".join(self.nodes[slot].client for slot in slots) for slots in (MANAGERS, (GUARDED, OPEN))]
        self.load = stores.Running(show, [steady, self.clients["write"], *lists])
        self.load.result(DEADLINE_S)
        if is_stepwise:
            for slot in ORDER:
                self.restart(slot)
            self.check_clients("all nodes run this build")

        for slot in ORDER:
            self.give(slot, first + managers_key.OPTIONAL)
            self.restart(slot)
            if slot != ORDER[-1]:
                require(not self.keys(slot)["may_demand"], "dui keys allows the demand while a manager cannot sign")
        eventually("it is safe to demand the proof", lambda: "it is safe to demand the proof" in self.dui(0, "keys"))
        self.check_clients("all managers sign")
        show.must(self.read_without_token() == 200, "without the demand, the open worker serves as before")

        leader = self.cluster.wait("all know the leader", self.cluster.leader, DEADLINE_S)
        self.hand_out("every member demands the proof", first, lambda keys: keys["demanded"])
        show.must(self.read_without_token() == 401, "now the open worker gets nothing without a token")

        [old] = self.keys(0)["keys"]

        def allows(step, is_old):
            return lambda keys: any(key[step] for key in keys["keys"] if (key["key"] == old["key"]) == is_old)

        self.hand_out("the new key may sign", first + second, allows("may_sign", is_old=False))
        self.hand_out("the old key may be removed", second + first, allows("may_be_removed", is_old=True))
        self.hand_out("the old key is gone", second, lambda keys: old["key"] not in json.dumps(keys))
        now = self.cluster.wait("all know the leader", self.cluster.leader, DEADLINE_S)
        show.must(now["revision"] == leader["revision"], "the demand and the rotation have caused no election")

        for slot in ORDER:
            self.restart(slot)
        self.load.end()
        self.judge("all nodes have restarted with the new key alone", self.load.result())
        failed = self.cluster.false_failures()
        show.must(not failed, "no member has failed" + lab.listed(failed))

    def key_file(self, slot):
        return self.show.dir / f"managers-{slot}"

    def give(self, slot, private):
        text = private if slot in MANAGERS else managers_key.public(self.new, private)
        managers_key.write(self.key_file(slot), text)

    def start(self, slot):
        flags = ["--discovery", "none", "--join", ",".join(f"127.0.1.{1 + other}" for other in MANAGERS)]
        flags += ["--expect", len(MANAGERS)] * (slot in MANAGERS)
        flags += ["--token-file", self.tokens] * (slot != OPEN)
        flags += [managers_key.FLAG, self.key_file(slot)] * self.key_file(slot).exists()
        role = "manager" if slot in MANAGERS else "worker"
        self.nodes[slot] = self.cluster.start(*flags, slot=slot, bind=f"127.0.1.{1 + slot}", role=role)

    def wait_ready(self, slot):
        node = self.nodes[slot]
        self.cluster.wait(f"{node.log} has the event ready", lambda: node.ready, DEADLINE_S)
        eventually(f"{node.name} is ready", lambda: nodes.ask(node.ready["health"], "GET", "/readyz")[0] == 200)

    def restart(self, slot):
        node = self.nodes[slot]
        self.cluster.gone(node)
        node.process.signal(signal.SIGTERM)
        require(node.process.wait(DEADLINE_S) == 0, f"{node.name} has not ended cleanly: {node.log}")
        self.start(slot)
        self.wait_ready(slot)
        self.cluster.wait_all_see_all(DEADLINE_S)
        self.progress()

    def hand_out(self, what, private, is_done):
        """Gives the running nodes another file. Waits until `dui keys` confirms the step."""
        for slot in ORDER:
            node = self.nodes[slot]
            node.read()
            before = len(node.events("managers_keys_changed"))
            self.give(slot, private)
            node.process.signal(signal.SIGHUP)

            def has_read(node=node, before=before):
                return len(node.events("managers_keys_changed")) > before

            self.cluster.wait(f"{node.name} has read its file", has_read, DEADLINE_S)
            self.progress()
        eventually(what, lambda: is_done(self.keys(0)))
        self.check_clients(what)

    def dui(self, slot, *words):
        where = ["--addr", self.nodes[slot].client, "--token-file", self.clients["admin"]]
        done = subprocess.run([self.new, *words, *where], capture_output=True, text=True, timeout=DEADLINE_S)
        require(done.returncode == 0, f"dui {words[0]}: {done.stderr.strip()}")
        return done.stdout

    def keys(self, slot):
        return json.loads(self.dui(slot, "keys", "--json"))["managers"]

    def read_without_token(self):
        return self.nodes[OPEN].answer("GET", "/v1/consistent/steady/0")[0]

    def progress(self):
        """Waits until each writer has made some more rounds. Returns the tally."""
        before = self.load.report()["rounds"]

        def further():
            tally = self.load.report()
            return all(now >= then + ROUNDS for now, then in zip(tally["rounds"], before, strict=True)) and tally

        return eventually("all clients go on", further)

    def check_clients(self, what):
        self.judge(what, self.progress())

    def judge(self, what, tally):
        failed, lost = tally["failed"], tally["lost"]
        counts = f"{len(failed)} of {2 * sum(tally['rounds']):,} requests failed, {len(lost)} of {tally['locks']} locks"
        self.show.must(not failed and not lost, f"{what}: {counts} are lost" + lab.listed(failed + lost))


def build_steady():
    lab.need("go", "apt-get install golang-go")
    program, environment = lab.out() / "steady", os.environ | {"GOPROXY": "off", "GOFLAGS": "-mod=mod"}
    source = pathlib.Path(__file__).with_name("steady")
    subprocess.run(["go", "build", "-o", program, "."], cwd=source, env=environment, check=True)
    return program


def main(show):
    # A build can need the network, so it comes before the namespace.
    old, new, steady, top = RELEASE.binary(show.say), binary(), build_steady(), show.dir
    lab.enter_namespace()
    for way, is_stepwise in ("binaries-first", True), ("binary-and-key-together", False):
        show.say(f"     {way}:")
        show.dir = top / way
        show.dir.mkdir()
        try:
            Adoption(show, old, new).play(steady, is_stepwise)
        finally:
            show.end_processes()
            show.dir = top


if __name__ == "__main__":
    limits = ["8f292eb4 adopts and rotates the managers' key under load: no request fails, no lock is lost"]
    verdict.run("adoption", main, limits, namespace=False)
