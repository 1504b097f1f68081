"""The cluster key of ten nodes changes during writes. One node is cut off, and another
one does not run.

The show follows docs/key-files.md. It adds the new key to each key file, makes it the
first one, and removes the old key. Before each of the last two steps, it waits until
every node reports that the step is safe. The nodes get their files one after another,
in random order. Every second node also gets SIGHUP. The others notice the new file by
themselves.

Eight nodes take part, and all of them must acknowledge each write. The other two nodes
keep the old key file. When they return, their logs must name the missing key and the
remedy. Then they get the present file, without a restart.
"""

import random
import signal
import statistics
import threading
import time

from tests.harness import lab, net, verdict

NODES, MANAGERS, AWAY = 10, 3, 2
STAY = NODES - AWAY
WRITE_EVERY_S = 0.2
WRITES_PER_S_MIN = 1
APART_S = 0.5
QUIET_S = 5
REMEDY_S_MAX = BACK_S_MAX = 30


def main(show):
    hosts = net.hosts(show, NODES)
    old, new = (show.key_file(name).read_text() for name in ("old", "new"))
    cluster = net.HostCluster(show, hosts, data=True)
    for host in hosts:
        write(file_of(show, host), old)
        start(show, cluster, host)
    cluster.wait_all_see_all(60)
    cluster.wait("all name one leader", cluster.leader, 30)
    *stay, cut, stopped = cluster.live
    leave(show, cluster, stay, cut, stopped)

    began = time.time()
    writers = [Writer(node) for node in stay]
    for writer in writers:
        writer.start()
    lab.pause(QUIET_S)
    old_key, new_key = change(show, cluster, "the new key is added", old + new)
    safe(show, stay, new_key, "may_be_first")
    swapped = change(show, cluster, "the new key is first", new + old)
    safe(show, stay, old_key, "may_be_removed")
    removed = change(show, cluster, "the old key is removed", new)
    show.must((swapped, removed) == ([new_key, old_key], [new_key]),
              f"keys of the {STAY} nodes: {old_key}, then {new_key}")
    lab.pause(QUIET_S)
    told = [f"{node.name}: {line['members']}" for node in stay for line in node.events("keys_out_of_step")]
    show.must(not told, "no node was out of step" + lab.listed(told))

    back_at = come_back(show, cluster, cut, stopped, new, new_key)
    lab.pause(QUIET_S)
    judge_writes(show, writers, time.time() - began)
    cluster.read()
    # The node that was cut off saw all others fail. That was correct, so ignore it.
    failed = [f"{node.name} says {line['member']} failed" for node in cluster.live
              for line in node.events("member_failed") if line["at"] >= (began if node in stay else back_at)]
    show.must(not failed, f"no false failure{lab.listed(failed)}")
    elections = sum(line["at"] >= began for line in stay[0].events("leader_changed"))
    show.say(f"     the leader changed {elections} times meanwhile")
    cluster.confirm(show)


def file_of(show, host):
    """The key file of a host."""
    return show.dir / f"key-{host.number}"


def write(path, text):
    """Replaces a key file as a whole, so that a node never reads half of it."""
    beside = path.with_suffix(".next")
    beside.write_text(text)
    beside.chmod(0o600)
    beside.rename(path)


def start(show, cluster, host):
    manager = host.number <= MANAGERS
    cluster.key = file_of(show, host)
    flags = ("--expect", str(MANAGERS)) if manager else ()
    return cluster.start(*flags, host=host, role="manager" if manager else "worker")


def leave(show, cluster, stay, cut, stopped):
    """Stops one node and cuts another one off. Waits until the others know that."""
    for node in (cut, stopped):
        cluster.gone(node)
    began = time.time()
    stopped.process.signal(signal.SIGTERM)
    show.must(stopped.process.wait(15) == 0, f"{stopped.name} has left, and {cut.name} is cut off")
    cut.host.unplug()
    cluster.wait("the others know of both", lambda: (
        cluster.last("member_failed", stay, began, id=cut.id)
        and cluster.last("member_left", stay, began, id=stopped.id)), 30)


def change(show, cluster, what, text):
    """Gives each live node another key file. Returns the fingerprints of the keys
    that all of them have afterwards.
    """
    began = time.time()
    for number, node in enumerate(random.Random(what).sample(cluster.live, len(cluster.live))):
        write(file_of(show, node.host), text)
        if number % 2:
            node.process.signal(signal.SIGHUP)
        lab.pause(APART_S)
    last = cluster.wait(what, lambda: cluster.last("keys_changed", cluster.live, began), 30)
    show.say(f"     {what}: on the last node {last - began:.1f} s after the first file")
    for line in cluster.live[0].host.sh(show.binary, "keys").splitlines():
        show.say(f"     | {line}")
    keys = {node.events("keys_changed")[-1]["keys"] for node in cluster.live}
    if len(keys) != 1:
        raise lab.FellShort(f"{what}: the nodes have different keys: {keys}")
    return keys.pop().split(", ")


def safe(show, nodes, key, what):
    """Waits until each node reports that the next step is safe."""
    def is_safe(node):
        return any(use["key"] == key and use[what] for use in node.get("/v1/keys")["keys"])
    began = time.monotonic()
    for node in nodes:
        net.wait_for(f"{node.name} says that {key} {what}", lambda: is_safe(node), 30)
    show.say(f"     every node says {what} of {key} after {time.monotonic() - began:.1f} s")


def come_back(show, cluster, cut, stopped, text, key):
    """Brings both nodes back with the old key, and then gives them the new key.
    Returns when all nodes saw one another.
    """
    began = time.time()
    cut.host.plug()
    both = [cut, start(show, cluster, stopped.host)]
    cluster.live.append(cut)

    def remedy(node):
        return next((line for line in node.events("refused") if line["at"] >= began
                     and f"key {key}" in line["reason"] and "dui doctor" in line["reason"]), None)

    # A node can refuse a packet before it logs its name.
    cluster.wait("both name the key that they lack", lambda: all(it.ready and remedy(it) for it in both),
                 REMEDY_S_MAX + 10)
    for node in both:
        show.say(f"     {node.name}: {remedy(node)['reason']}")
    show.judge("back with the old key: the remedy is logged after", [remedy(node)["at"] - began for node in both], "s",
               worst_max=REMEDY_S_MAX)
    given = time.time()
    for node in both:
        write(file_of(show, node.host), text)
    back_at = cluster.wait_all_see_all(BACK_S_MAX + 10)
    show.judge("with the present key file: all see all after", [back_at - given], "s", worst_max=BACK_S_MAX)
    return back_at


class Writer(threading.Thread):
    """Writes at one node until `stop` is set. Stores the writes that were not acknowledged."""

    def __init__(self, node):
        super().__init__(daemon=True)
        self.node, self.stop, self.took, self.refused = node, False, [], []

    def run(self):
        while not self.stop:
            path = f"/v1/shared/rotate/{self.node.slot}/{len(self.took) % 100}?ack={STAY}"
            before = time.monotonic()
            try:
                status, text = self.node.answer("PUT", path, b"value")
            except lab.FellShort as short:
                status, text = None, str(short)
            self.took.append(time.monotonic() - before)
            if status not in (200, 201):
                self.refused.append(f"{self.node.name}: {status} {text[:200]!r}")
            time.sleep(WRITE_EVERY_S)


def judge_writes(show, writers, lasted_s):
    for writer in writers:
        writer.stop = True
    for writer in writers:
        writer.join()
        took = [lab.ms(seconds) for seconds in writer.took]
        show.judge(f"writes at {writer.node.name}", took, "ms")
        show.say(f"     median {statistics.median(took):.1f}, worst {max(took):.1f} ms of {len(took)}")
    count = sum(len(writer.took) for writer in writers)
    refused = [one for writer in writers for one in writer.refused]
    show.must(not refused, f"{len(refused)} of {count} writes refused; {STAY} nodes had to acknowledge each"
              + lab.listed(refused))
    least = min(len(writer.took) for writer in writers) / lasted_s
    show.must(least >= WRITES_PER_S_MIN, f"each node had at least {least:.1f} writes a second for {lasted_s:.0f} s; "
              f"at least {WRITES_PER_S_MIN}")


if __name__ == "__main__":
    verdict.run("rotate", main, limits=[
        f"{NODES} nodes change their key online, one of them cut off and one stopped: no false failure, no refused write",
        f"the two that missed it log the remedy within {REMEDY_S_MAX} s, and are members again {BACK_S_MAX} s after "
        "they got the key file",
    ])
