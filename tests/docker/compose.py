"""Docker Compose: a leader at once, workers that scale, and a roll that no client notices.

The image is the one that `make image` builds. During the roll, `load` makes requests with
the Go client through all nodes, from a container of its own. A worker outside of the
project tells when there was no leader. Such a worker also watches `down`. At the end, a
project with the files and the image of a release is upgraded, and adopts the managers' key.

DUI_COMPOSE selects the program, such as `docker compose`. The default is `docker-compose`.
"""

import contextlib
import datetime
import json
import os
import subprocess
import threading
import time

from tests.deploy import holdings, release
from tests.harness import lab, net, verdict
from tests.harness.containers import (
    COMPOSE,
    Found,
    Load,
    Project,
    cluster_led,
    docker,
    exit_codes,
    in_container,
    need_image,
    outsider,
)
from tests.harness.stops import Site, Table, Way

SAMPLES = 5
LEADER_S = 2
SCALED = 10, 2, 0
WORKERS = 5
RATE = 500
LEADERLESS_MS = 100


def main(show):
    need_image()
    project = Project(show)
    show.say(f"     Compose {net.sh(*COMPOSE, 'version', '--short').strip()}")
    try:
        starts(show, project)
        scales(show, project)
        changes_key(show, project)
        rolls(show, project)
    finally:
        project.end()
    show.must(not project.left(), "`down --volumes` leaves no container, volume or network")
    downs(show)
    upgrades(show)


def starts(show, project):
    samples = []
    for _ in range(SAMPLES):
        town = project.up(0)
        led = town.wait("all managers know the leader", lambda: known(town))
        last = max(began(container) for container in town.containers)
        samples.append(led - last)
        project.run("down", "--volumes")
    show.judge("all managers know the leader, after the last container has started", samples, "s", worst_max=LEADER_S)


def known(town):
    """When the last manager learned of the first leader."""
    first = [next((line["at"] for line in node.lines if line.get("event") == "leader_changed"), None)
             for node in town.live()]
    return max(first) if all(first) else None


def began(container):
    text = docker("inspect", "--format", "{{.State.StartedAt}}", container)
    # Python reads microseconds, not nanoseconds.
    return datetime.datetime.fromisoformat(text[:26].rstrip("Z") + "+00:00").timestamp()


def scales(show, project):
    town = project.up(0)
    town.all_see_all()
    before = town.wait("all three vote", project.voters)
    kept = True
    for workers in SCALED * 3:
        project.run("up", "--detach", "--scale", f"worker={workers}")
        running, voters = len(project.containers("worker")), project.voters()
        show.say(f"     {running} workers, {len(voters or ())} managers vote")
        kept &= running == workers and voters == before
    show.must(kept, f"the same three managers vote while workers scale to {', '.join(map(str, SCALED))}, three times")


def changes_key(show, project):
    """The three steps of docs/key-files.md. After them, the roll starts nodes with the new key alone."""
    town, file = Found(show, project.containers()), show.dir / "secrets/cluster.key"
    old, new = file.read_text(), docker("run", "--rm", "--network", "none", "dui", "keys", "generate") + "\n"
    for step, keys in enumerate([old + new, new + old, new], 1):
        file.write_text(keys)
        town.wait(f"all nodes have read the keys of step {step}",
                  lambda: all(len(node.events("keys_changed")) >= step for node in town.live()))
        project.run("exec", "-T", "m1", "/dui", "keys")
    file = show.dir / "secrets/managers.key"
    old, new = file.read_text(), docker("run", "--rm", "--network", "none", "dui", "keys", "generate", "--managers") + "\n"
    for step, keys in enumerate([old + new, new + old, new], 1):
        file.write_text(keys)
        public = net.sh("docker", "run", "--rm", "--interactive", "--network", "none", "dui", "keys", "public", stdin=keys)
        file.with_suffix(".pub").write_text(public)
        town.wait(f"all nodes have read the managers' keys of step {step}",
                  lambda: all(len(node.events("managers_keys_changed")) >= step for node in town.live()))
    failed = [line for node in town.live() for line in node.events("member_failed")]
    show.must(project.voters() and not failed, "each key is changed in three steps, and no node is seen as failed")


def rolls(show, project):
    project.up(WORKERS).all_see_all()
    secrets = show.dir / "secrets"
    network = f"{project.name}_default"
    watcher = docker("run", "--detach", "--network", network, "--volume", f"{secrets}:/secrets:ro",
                     "--env", "DUI_JOIN=m1,m2,m3", "--env", "DUI_ROLE=worker",
                     "--env", "DUI_KEY_FILE=/secrets/cluster.key",
                     "--env", "DUI_MANAGERS_KEY_FILE=/secrets/managers.pub", "dui")
    token, load = (secrets / "admin.token").read_text().strip(), None
    try:
        net.wait_for("the watcher knows the leader", lambda: cluster_led([watcher]), 20)
        gaps = Gaps(watcher)
        load = Load(network, RATE, ["m1:7777", "m2:7777", "m3:7777", "worker:7777"], token)
        began = time.monotonic()
        project.roll()
        show.say(f"     the roll of {3 + WORKERS} containers took {time.monotonic() - began:.0f} s")
        gaps.end()
        done = load.end()
    finally:
        if load:
            load.remove()
        subprocess.run(["docker", "rm", "--force", watcher], capture_output=True)
    show.must(done["requests"] > 0 and done["failed"] == 0,
              f"{done['failed']} of {done['requests']} requests failed {done['first']}")
    # The roll replaces the leader. So if the watch works, it has seen several leaders.
    show.must(gaps.leaders > 1, f"{gaps.leaders} leaders one after the other")
    show.judge("without a leader", gaps.found or [0], "ms", worst_max=LEADERLESS_MS)


def downs(show):
    """Ends the project with `down`, idle and under load."""
    # The clients and the watcher stay in the network. So `down` could not remove it.
    network = f"dui-down-{os.getpid()}"
    project = Project(show, network=network)
    site = Services(show, project, network)
    docker("network", "create", network)
    try:
        site.outsiders.append(outsider(show, "dui", network, "watcher", {"DUI_ROLE": "worker", "DUI_JOIN": "m1,m2,m3"}))
        way = Way("compose down", lambda nodes: exit_codes(nodes, lambda: project.run("down")))
        table = Table(show.say)
        for loaded in False, True:
            site.fill()
            table.stop_all(site, way, loaded)
        show.must(not table.wrong, table.summary())
    finally:
        project.end()
        for node in site.outsiders:
            subprocess.run(["docker", "rm", "--force", node.container], capture_output=True)
        subprocess.run(["docker", "network", "rm", network], capture_output=True)


def upgrades(show):
    """The steps of "Adopt the managers' key" in docs/upgrade.md, under load."""
    def is_refused(step, remedy):
        before = project.containers()
        try:
            step()
        except lab.CannotRun as refusal:
            return remedy in str(refusal) and project.containers() == before
        return False

    with contextlib.ExitStack() as ends:
        ends.callback(setattr, show, "dir", show.dir)
        show.dir /= "upgrade"
        show.dir.mkdir()
        project = Project(show, release.image(f"dui-release-{os.getpid()}", ends.callback), files=release.files())
        ends.callback(project.end)
        town = project.up(2)
        led = town.wait("all know the leader", lambda: cluster_led(town.containers))
        voters = town.wait("all three vote", project.voters)
        project.run("exec", "-T", "m1", "/dui", "put", "--consistent", "colour", "blue")
        load = Load(f"{project.name}_default", RATE, Services.addresses, project.token)
        ends.callback(load.remove)

        project.use("dui")
        show.must(is_refused(project.roll, "create-secrets.sh"), "without the new secrets, roll.sh stops no node")
        project.create_secrets()
        show.must(is_refused(project.demand_proof, "not safe"), "before the roll, the proof is not demanded")
        project.roll()
        [manager], workers = project.containers("m1"), project.containers("worker")
        net.wait_for("all nodes have the key, and none demands the proof", lambda: holdings.proof(manager) == "optional")
        project.demand_proof()
        show.must(holdings.proof(manager) == "demanded", "after the upgrade, all nodes demand the proof")
        done = load.end()
        show.must(done["requests"] > 0 and done["failed"] == 0,
                  f"{done['failed']} of {done['requests']} requests failed {done['first']}")
        show.must([holdings.of(one, project.token) for one in (manager, *workers)] == [holdings.BOTH, set(), set()],
                  "only managers hold the admin token and the private half")
        colour = net.sh(*in_container(workers[0], project.token), "get", "--consistent", "colour").strip()
        show.must((cluster_led(project.containers(), project.token), project.voters(), colour) == (led, voters, "blue"),
                  "it is the same cluster, with the same voters and entries")


class Services(Site):
    """Three managers and two workers of a project. They always start together."""

    image, addresses = "dui", ["m1:7777", "m2:7777", "m3:7777", "worker:7777"]

    def __init__(self, show, project, network):
        super().__init__(range(5))
        self.project, self.network = project, network
        self.token = (show.dir / "secrets/admin.token").read_text().strip()

    def start_all(self, places):
        return self.project.up(2).live()


class Gaps:
    """The number of leaders, and the times without a leader in ms, as a node sees them."""

    def __init__(self, container):
        self.found, self.leaders, self._since = [], 0, None
        watch = ["docker", "exec", container, "/dui", "leader", "--watch", "--json"]
        self._process = subprocess.Popen(watch, stdout=subprocess.PIPE, text=True)
        self._thread = threading.Thread(target=self._read)
        self._thread.start()
        net.wait_for("the watch shows the leader", lambda: self.leaders, 10)

    def _read(self):
        for line in self._process.stdout:
            now, led = time.monotonic(), json.loads(line)["state"] == "led"
            self.leaders += led
            if led and self._since:
                self.found.append(lab.ms(now - self._since))
            self._since = None if led else self._since or now

    def end(self):
        self._process.terminate()
        self._thread.join()


if __name__ == "__main__":
    verdict.run("compose", main, namespace=False, limits=[
        f"{SAMPLES} starts: all managers know the leader <= {LEADER_S} s after the last container has started",
        f"workers scale to {', '.join(map(str, SCALED))}, three times: the same managers vote",
        f"roll of 3 managers and {WORKERS} workers at {RATE} requests/s: none fails; no leader for <= {LEADERLESS_MS} ms",
        "both keys are changed without a restart; `down`, idle and loaded: exit code 0, only `left`, only connections fail",
        "a project of 8f292eb4 is upgraded and adopts the managers' key: no request fails",
    ])
