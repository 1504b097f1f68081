"""A cluster of the build before is upgraded: all nodes at once, and one after the other.

The build before is the commit `BEFORE`, or the binary that `DUI_OLD` names.
First three managers with data directories end, and start again with this build
on the same directories. Then three managers and two workers of the old build are
replaced one by one. After each replacement every node must name the same
members, the same leader and the same entries. While both builds have managers,
a manager of each build leads for a while.

Both times the nodes then go back to the old build, on the directories that the
new one has written. Nothing promises that. So the show prints what holds then,
and does not fail.
"""

import functools
import os
import shutil
import subprocess
import time

from tests.harness import lab, net, verdict

# The last commit in which a task of the node did the work of `Manager`.
BEFORE = "ceb9ee2a"
MANAGERS, WORKERS = 3, 2
ENTRIES = 300
AGREED_S_MAX = 30


def main(show):
    builds = {"old": lab.old_binary(show, BEFORE), "new": lab.binary()}
    # Only now, because a build may need the network.
    lab.enter_namespace()
    for name, binary in builds.items():
        version = subprocess.run([binary, "--version"], capture_output=True, text=True, check=True).stdout.strip()
        show.say(f"     {name}: {version}, {os.path.getsize(binary) / 2**20:.1f} MiB")
    at_once(show, builds)
    one_by_one(show, builds)


def at_once(show, builds):
    """Three managers end together, and start again with the other build."""
    fleet = Fleet(show, builds, "-at-once", workers=0)
    fleet.fill()

    def restart(build):
        fleet.end_all()
        for slot in fleet.nodes:
            fleet.start(slot, build)
        return f"all {MANAGERS} managers start again with the {build} build"
    fleet.agree(restart("new"), show.must)
    fleet.write(0)
    fleet.agree("an entry is written there", show.must)
    go_back(show, lambda: fleet.agree(restart("old"), functools.partial(state, show)))
    fleet.end()


def one_by_one(show, builds):
    """Three managers and two workers are replaced one after the other, and back."""
    fleet = Fleet(show, builds, "-one-by-one", workers=WORKERS)
    fleet.fill()

    def replace(build, verdict):
        for slot in fleet.nodes:
            fleet.end_one(slot)
            fleet.start(slot, build)
            what = f"n{slot:03} runs the {build} build"
            fleet.agree(what, verdict)
            for other in fleet.each_build_leads():
                fleet.agree(f"{what}, a manager of the {other} build leads", verdict)
            # Entries come from both builds.
            fleet.write(slot)
            fleet.write((slot + 1) % len(fleet.nodes))
            fleet.agree(f"{what}, entries are written there and at the next node", verdict)
    replace("new", show.must)
    go_back(show, lambda: replace("old", functools.partial(state, show)))
    fleet.end()


def go_back(show, steps):
    """The way back to the old build, as far as it goes."""
    try:
        steps()
    except lab.FellShort as short:
        state(show, False, f"the way back to the old build ends here: {short}")


def state(show, holds, text):
    """Prints whether something holds that nothing promises."""
    show.say(f"     back: {'holds' if holds else 'DOES NOT HOLD'}: {text}")


class Fleet:
    """Nodes with data directories, by slot: managers first, then workers. Each runs one of the builds."""

    def __init__(self, show, builds, tag, workers):
        self.show, self.builds = show, builds
        self.cluster = show.cluster(key=show.key_file(), data=True, tag=tag)
        self.nodes, self.ran = {}, {}
        self.expected = {}    # key -> value of every acknowledged entry
        self.ids, self.id, self.token = {}, None, 0
        for slot in range(MANAGERS + workers):
            self.start(slot, "old")

    def start(self, slot, build):
        """Starts the node of this slot with a build, at its address and on its directory."""
        manager = slot < MANAGERS
        join = [flag for node in self.cluster.live[:2] for flag in ("--join", node.peer)]
        self.show.binary = self.builds[build]
        node = self.cluster.start(*(("--expect", str(MANAGERS)) if manager else ()), *join, slot=slot,
                                  bind=f"127.0.1.{slot + 1}", role="manager" if manager else "worker")
        self.nodes[slot], self.ran[slot] = node, build
        self.cluster.wait(f"{node.log} is ready or ends",
                          lambda: node.ready or node.process.wait(0) is not None, AGREED_S_MAX)
        if not node.ready:
            raise lab.FellShort(f"n{slot:03} does not start with the {build} build, exit code {node.process.exit}: "
                                f"{node.lines[-1:]}")

    def end_one(self, slot):
        """SIGTERM; the node has to leave."""
        self.end_all([slot])

    def end_all(self, slots=None):
        """Ends these nodes together: the first of several by kill -9, the others by SIGTERM."""
        ending = [self.nodes[slot] for slot in (self.nodes if slots is None else slots)]
        for number, node in enumerate(ending):
            self.cluster.gone(node)
            if number == 0 and len(ending) > 1:
                node.process.kill()
            else:
                node.process.signal(15)
        for number, node in enumerate(ending):
            code = node.process.wait(15)
            if code != 0 and not (number == 0 and len(ending) > 1):
                raise lab.FellShort(f"{node.name} ended with {code}")

    def fill(self):
        """The first entries, some of them overwritten and some deleted; then the state to compare with."""
        self.agree("the old build alone", self.show.must)
        for number in range(ENTRIES):
            self.write(number % len(self.nodes), f"first/{number:03}")
        for number in range(0, ENTRIES, 3):
            self.write((number + 1) % len(self.nodes), f"first/{number:03}")
        for number in range(0, ENTRIES, 10):
            status, answer = self.nodes[0].answer("DELETE", f"/v1/shared/first/{number:03}?ack=all")
            if status != 200:
                raise lab.FellShort(f"DELETE answers {status} {answer[:200]!r}")
            del self.expected[f"first/{number:03}"]
        self.agree("the old build alone, with entries", self.show.must)

    def write(self, slot, key=None):
        """An entry that every node has acknowledged."""
        key = key or f"later/{len(self.expected):04}"
        value = f"{key} of {self.ran[slot]} {time.time()}"
        self.nodes[slot].put(f"/v1/shared/{key}?ack=all", value.encode())
        self.expected[key] = value

    def each_build_leads(self):
        """If managers of both builds run: makes one of each the leader, and yields its build."""
        builds = {self.ran[slot] for slot in range(MANAGERS)}
        for build in sorted(builds) if len(builds) > 1 else ():
            node = next(self.nodes[slot] for slot in range(MANAGERS) if self.ran[slot] == build)
            net.wait_for(f"{node.name} leads", functools.partial(self.lead, node), AGREED_S_MAX)
            yield build

    def lead(self, node):
        """Whether a node leads; asks for that if it does not."""
        if node.get("/v1/leader")["id"] == node.id:
            return True
        # A manager that has just started may still have to read the log of the leader.
        self.nodes[MANAGERS - 1].answer("POST", f"/v1/leader?to={node.id}")
        return False

    def agree(self, what, verdict):
        """Waits until all nodes say the same, and compares that with what was before."""
        deadline = time.monotonic() + AGREED_S_MAX
        while differences := self.differences():
            if time.monotonic() > deadline:
                raise lab.FellShort(f"{what}: not within {AGREED_S_MAX} s: {'; '.join(differences)[:600]}")
            time.sleep(0.05)
        leader = self.nodes[0].get("/v1/leader")
        ids = {slot: node.id for slot, node in self.nodes.items()}
        self.id, self.ids = self.id or leader["cluster_id"], self.ids or ids
        wrong = []
        if ids != self.ids:
            wrong.append("other node ids")
        if leader["cluster_id"] != self.id:
            wrong.append(f"cluster {leader['cluster_id'][:8]} instead of {self.id[:8]}")
        if leader["revision"] < self.token:
            wrong.append(f"token {leader['revision']} after {self.token}")
        verdict(not wrong, f"{what}: {', '.join(wrong) or 'the same nodes and cluster'}; all name {len(ids)} members, "
                           f"{len(self.expected)} entries, leader {leader['name']}, token {leader['revision']}")
        self.token = max(self.token, leader["revision"])

    def differences(self):
        """How the answers of the nodes differ from one another, or from what was written."""
        ids = {node.id for node in self.nodes.values()}
        wrong, leaders = [], set()
        for node in self.nodes.values():
            alive = {member["id"] for member in node.get("/v1/members")["members"] if member["state"] == "alive"}
            if alive != ids:
                wrong.append(f"{node.name} lacks {len(ids - alive)} members, has {len(alive - ids)} too many")
            leader = node.get("/v1/leader")
            leaders.add((leader["state"], leader["id"], leader["revision"], leader["cluster_id"]))
            if leader["state"] != "led" or leader["id"] not in ids:
                wrong.append(f"{node.name} is {leader['state']}: {leader.get('why')}")
            entries = {entry["key"]: entry["value"] for entry in node.get("/v1/shared?limit=1000")["entries"]}
            if entries != self.expected:
                other = [key for key in entries.keys() | self.expected.keys() if entries.get(key) != self.expected.get(key)]
                wrong.append(f"{node.name} has {len(other)} other entries, such as {min(other)}")
        if len(leaders) > 1:
            wrong.append(f"{len(leaders)} answers about the leader: {sorted(map(str, leaders))}")
        return wrong

    def end(self):
        """Ends all nodes, and removes their directories: the next fleet has its own."""
        self.cluster.end()
        for slot in self.nodes:
            shutil.rmtree(self.show.dir / f"data-{slot}")


if __name__ == "__main__":
    verdict.run("upgrade", main, namespace=False, limits=[
        f"{MANAGERS} managers start with this build on the directories of the build before: "
        "the same nodes and cluster, every entry, no lower token",
        f"{MANAGERS} managers and {WORKERS} workers are replaced one by one: both builds agree on members, leader and entries",
    ])
