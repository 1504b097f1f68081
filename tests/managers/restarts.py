"""The nodes of a cluster end and start again, one after another. There must always be a leader.

Four clusters run side by side, each in its own network namespace. Two of them, with
three and five nodes, have no flags. The other two have data directories and `--expect`.
In each round, a random node is killed or gets SIGTERM, and starts again a second later.
The next round begins a second after that. The sample is the time from the end of the
node until all remaining nodes report the same live leader. Fencing tokens must never
decrease. At the end, all nodes must see one another.
"""

import multiprocessing
import pathlib
import random
import tempfile
import time

from tests.harness import lab, verdict

ROUNDS = 200
APART_S = 1.0
LEADER_S = 2.0
CLUSTERS = [("default, 3 nodes", 3, False), ("default, 5 nodes", 5, False),
            ("data directories, --expect 3", 3, True), ("data directories, --expect 5", 5, True)]


def main(show):
    """Runs all clusters side by side, each in its own process."""
    parts = []
    for cluster in CLUSTERS:
        near, far = multiprocessing.Pipe(duplex=False)
        process = multiprocessing.get_context("fork").Process(target=play_alone, args=(show, cluster, far))
        process.start()
        parts.append((process, near))
    for process, near in parts:
        lines, checks, failures, figures = near.recv()
        process.join()
        for line in lines:
            show.say(line)
        show.checks += checks
        show.failures += failures
        show.figures += figures


def play_alone(show, cluster, far):
    """Runs one cluster in its own namespace. Sends its output and its failures to the main process.
    """
    lines = []
    show.say = lambda text="": lines.append(text)
    show.dir = pathlib.Path(tempfile.mkdtemp(dir=show.dir))
    try:
        lab.enter_namespace()
        play(show, *cluster)
    except (lab.FellShort, lab.CannotRun, OSError) as short:
        show.must(False, str(short))
    finally:
        show.end_processes()
        far.send((lines, show.checks, show.failures, show.figures))


def play(show, what, size, durable):
    chance = random.Random(f"{what}")
    cluster = show.cluster(own_addresses=durable, data=durable, tag=f"restarts-{size}-{durable}")
    flags = ("--expect", str(size)) if durable else ()
    for _ in range(size):
        start(cluster, flags)
    cluster.wait_all_see_all(30)
    token = wait_for_leader(cluster, 0, 30)["revision"]
    took, late, back = [], [], []
    for number in range(1, ROUNDS + 1):
        node = chance.choice(cluster.live)
        kill = chance.random() < 0.5
        led = leader_of(cluster)
        was_leader = led is not None and led["id"] == node.id
        cluster.gone(node)
        began = time.time()
        if kill:
            node.process.kill()
        else:
            node.process.signal(15)
            if node.process.wait(15) != 0:
                raise lab.FellShort(f"{node.name} ended with {node.process.exit}")
            began = time.time()
        revision, seconds = first_named(cluster, began)
        took.append(lab.ms(seconds))
        if revision < token:
            back.append(f"round {number}: {revision} after {token}")
        token = max(token, revision)
        if seconds > LEADER_S:
            late.append(f"round {number}: {seconds:.1f} s")
        show.say(f"     {what}, {number}: {'kill -9' if kill else 'SIGTERM'} of {node.name}"
                 f"{', which led' if was_leader else ''}: leader named after {took[-1]:.0f} ms, token {token}")
        lab.pause(max(0.0, APART_S - (time.time() - began)))
        start(cluster, flags, node)
        lab.pause(APART_S)
    show.judge(f"{what}: until all that are left name one leader that lives", took, "ms",
               worst_max=lab.ms(LEADER_S))
    show.must(not back, f"{what}: tokens never go back{': ' + ', '.join(back[:5]) if back else ''}")
    cluster.wait_all_see_all(30)
    wait_for_leader(cluster, token, 10)
    show.say(f"     {what}: after {ROUNDS} rounds all {size} see all and name one leader")
    cluster.end()


def start(cluster, flags, before=None):
    """Starts a node. With `before`, it replaces a node that has ended."""
    others = [node for node in cluster.live if node.ready]
    join = ("--join", others[0].peer) if flags and others else ()
    place = {"slot": before.slot, "bind": before.bind} if before else {}
    node = cluster.start(*flags, *join, role="manager", **place)
    cluster.wait("it is ready", lambda: node.ready, 15)
    return node


def leader_of(cluster):
    """The log line with the leader that all live nodes have reported last. None if
    this leader is not alive.
    """
    cluster.read()
    line = cluster.leader()
    return line if line and line["id"] in {node.id for node in cluster.live} else None


def first_named(cluster, began):
    """Waits until all remaining nodes report the same leader, and this node leads.
    Returns this leader and the time.
    """
    while True:
        said = []
        for node in cluster.live:
            leader = node.get("/v1/leader")
            said.append((leader["state"], leader["id"], leader["revision"]))
        state, leader, revision = said[0]
        if len(set(said)) == 1 and state == "led" and leader in {node.id for node in cluster.live}:
            return revision, time.time() - began
        if time.time() - began > 30:
            why = [node.get("/v1/leader").get("why") for node in cluster.live]
            raise lab.FellShort(f"nobody is named within 30 s: {said}, {why}")
        time.sleep(0.005)


def wait_for_leader(cluster, token, timeout_s):
    def named():
        line = cluster.leader()
        alive = line and line["id"] in {node.id for node in cluster.live}
        return line if alive and line["revision"] >= token else None
    return cluster.wait("all name one leader that lives", named, timeout_s)


if __name__ == "__main__":
    verdict.run("restarts", main, limits=[
        f"{len(CLUSTERS)} clusters, {ROUNDS} rounds each, nodes end and come back {APART_S:.0f} s apart: "
        f"all that are left name a leader that lives, worst <= {lab.ms(LEADER_S):.0f} ms",
        "fencing tokens never go back",
    ])
