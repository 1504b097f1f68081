"""Managers: voters that end, and interrupted changes of the voters."""

import time

from tests.harness import cases, lab, net
from tests.harness.cases import case


def leader(node):
    """The leader that a node reports."""
    return node.get("/v1/leader")


def led(nodes, timeout_s, voters=None):
    """Waits until all of these nodes report one of them as the leader. Returns their answers."""
    def one():
        said = [leader(node) for node in nodes]
        ids = {node.id for node in nodes}
        same = len({(one["id"], one["revision"]) for one in said}) == 1
        if not same or said[0]["state"] != "led" or said[0]["id"] not in ids:
            return None
        votes = sum(one["part"] in ("leader", "voter") for one in nodes[0].get("/v1/managers")["managers"])
        return said[0] if voters in (None, votes) else None
    return net.wait_for(f"all {len(nodes)} name one of them that leads ({voters or 'some'} vote)", one, timeout_s)


def three(case, **options):
    """Starts three nodes without flags, and waits until all of them vote."""
    cluster = case.cluster(own_addresses=False, **options)
    for _ in range(3):
        node = cluster.start(role="manager")
        cluster.wait("it is ready", lambda node=node: node.ready, 15)
    return cluster, led(cluster.live, 20, voters=3)


@case("of three without a flag one is killed and started again, and the leader is stopped within a minute")
def a_newcomer(case):
    cluster, before = three(case)
    killed = next(node for node in cluster.live if node.id != before["id"])
    cluster.gone(killed)
    killed.process.kill()
    lab.pause(1)
    cluster.start(role="manager")
    lab.pause(1)
    first = next(node for node in cluster.live if node.id == before["id"])
    cluster.gone(first)
    first.process.signal(15)
    first.process.wait(15)
    ended = time.time()
    cluster.wait("all are ready", lambda: all(node.ready for node in cluster.live), 10)
    after = led(cluster.live, 10)
    case.must(after["revision"] > before["revision"],
              f"{lab.ms(time.time() - ended):.0f} ms later another one leads: token {before['revision']} -> {after['revision']}")
    case.must(after["cluster_id"] == before["cluster_id"], "of the same cluster")
    cluster.start(role="manager")
    cluster.wait("all are ready", lambda: all(node.ready for node in cluster.live), 10)
    led(cluster.live, 20, voters=3)
    case.say("with a third one, three vote again")


@case("of three without a flag two are killed at once: the last one goes on alone, as a new cluster")
def the_last_one(case):
    cluster, before = three(case)
    last = cluster.live[-1]
    for node in list(cluster.live[:-1]):
        cluster.gone(node)
        node.process.kill()
    ended = time.time()
    after = led([last], 20)
    case.must(after["revision"] > before["revision"],
              f"{lab.ms(time.time() - ended):.0f} ms later it leads: token {before['revision']} -> {after['revision']}")
    case.must(after["cluster_id"] != before["cluster_id"], "a new cluster")
    last.read()
    told = last.events("cluster_recovered")
    case.must(bool(told), f"it says so: {told and told[0].get('reason')}")
    for _ in range(2):
        cluster.start(role="manager")
    cluster.wait("all are ready", lambda: all(node.ready for node in cluster.live), 10)
    led(cluster.live, 20, voters=3)
    case.say("two more join it, and vote")


@case("nothing of this for voters with disks: two of three that are killed are waited for")
def disks_are_waited_for(case):
    cluster = case.cluster(data=True)
    flags = ("--expect", "3")
    first = cluster.start(*flags, role="manager")
    cluster.wait("it is ready", lambda: first.ready, 15)
    for _ in range(2):
        cluster.start(*flags, "--join", first.peer, role="manager")
    cluster.wait("all are ready", lambda: all(node.ready for node in cluster.live), 15)
    before = led(cluster.live, 20, voters=3)
    dead = list(cluster.live[1:])
    for node in dead:
        cluster.gone(node)
        node.process.kill()
    net.wait_for("the last one has no quorum", lambda: "no_quorum" in (leader(first).get("why") or ""), 20)
    lab.pause(5)
    said = leader(first)
    case.must(said["state"] == "electing" and said["cluster_id"] == before["cluster_id"],
              f"5 s later it still waits: {said['state']}, {said.get('why')}")
    for node in dead:
        cluster.start(*flags, "--join", first.peer, slot=node.slot, bind=node.bind, role="manager")
    cluster.wait("all are ready", lambda: all(node.ready for node in cluster.live), 15)
    after = led(cluster.live, 20, voters=3)
    case.must(after["cluster_id"] == before["cluster_id"], "they come back to the same cluster")


@case("a leader that is killed between the two records of a change leaves no change half done")
def half_changed(case):
    lab.need("strace", "apt-get install strace")
    cluster = case.cluster(data=True)
    flags = ("--expect", "3")
    first = cluster.start(*flags, role="manager")
    cluster.wait("it is ready", lambda: first.ready, 15)
    for _ in range(3):
        cluster.start(*flags, "--join", first.peer, role="manager")
    cluster.wait("all are ready", lambda: all(node.ready for node in cluster.live), 15)
    led(cluster.live, 20, voters=3)
    stuck = []
    for tries in range(1, 7):
        chief = next(node for node in cluster.live if node.id == led(cluster.live, 20)["id"])
        others = [node for node in cluster.live if node is not chief]
        victim = next(one for one in chief.get("/v1/managers")["managers"] if one["part"] == "voter")
        # The other disks have the record long before it is acknowledged.
        slow = [slowed(case, node) for node in others]
        chief.answer("POST", f"/v1/managers/{victim['id']}/demote")
        seen = net.wait_for("a follower has the first record",
                            lambda: any(node.get("/v1/managers")["changing"] for node in others), 20)
        cluster.gone(chief)
        chief.process.kill()
        for tracer in slow:
            tracer.signal(15)
            tracer.wait(5)
        now = led(others, 20)
        next_one = next(node for node in others if node.id == now["id"])
        try:
            net.wait_for("the change is over", lambda: not next_one.get("/v1/managers")["changing"], 10)
            case.say(f"try {tries}: the next leader finished it ({seen})")
        except lab.FellShort as short:
            stuck.append(tries)
            case.say(f"try {tries}: {short}")
        cluster.start(*flags, "--join", others[0].peer, slot=chief.slot, bind=chief.bind, role="manager")
        cluster.wait("it is ready", lambda: all(node.ready for node in cluster.live), 15)
        if stuck:
            break
        led(cluster.live, 20)
        cluster.live[0].answer("POST", f"/v1/managers/{victim['id']}/promote")
        led(cluster.live, 20, voters=3)
    case.must(not stuck, f"no change is left half done{f': try {stuck}' if stuck else ''}")


def slowed(case, node):
    """Starts a tracer that delays every sync of a node by 60 ms."""
    tracer = case.spawn(["/usr/bin/env", "strace", "-f", "-qq", "-o", "/dev/null", "-p", node.process.pid,
                         "-e", "trace=fsync,fdatasync", "-e", "inject=fsync,fdatasync:delay_exit=60000"])
    status = f"/proc/{node.process.pid}/status"
    with_tracer = lambda: "TracerPid:\t0" not in open(status, encoding="ascii").read()
    net.wait_for("it is traced", with_tracer, 10)
    return tracer


if __name__ == "__main__":
    cases.run("voters", __doc__)
