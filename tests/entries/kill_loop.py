"""Every 5 s, one of three nodes is killed. In between, hosts are cut off. No
acknowledged write may be lost.

Each host has a writer that sends batches to its own node, and records the acknowledged
writes. At the end, every node must have all of these entries. `KILL_LOOP_S` changes the
duration of 300 seconds.
"""

import http.client
import json
import os
import random
import threading
import time

from tests.harness import lab, net, verdict

HOSTS = 3
WRITES_PER_S = 2_000
BATCH = 20
KILL_EVERY_S = 5
LASTS_S = int(verdict.amount("KILL_LOOP_S", 300))
EQUAL_S_MAX = 10


def main(show):
    chance = random.Random(11)
    hosts = net.hosts(show, HOSTS)
    cluster = net.HostCluster(show, hosts, key=show.key_file(), data=True)
    flags = ("--shared-memory", "2GiB", "--client-port", "7777")
    cluster.start_all(*flags)
    cluster.wait_all_see_all(30)
    writers = [Writer(host) for host in hosts]
    for writer in writers:
        writer.start()
    kills = cuts = 0
    end = time.monotonic() + LASTS_S
    while time.monotonic() < end:
        lab.pause(KILL_EVERY_S / 2)
        node = chance.choice(cluster.live)
        cluster.gone(node)
        node.process.kill()
        kills += 1
        cluster.start(*flags, host=node.host, slot=node.slot)
        lab.pause(KILL_EVERY_S / 2)
        if kills % 3 == 0:
            alone = chance.choice(hosts)
            net.partition([alone], [host for host in hosts if host is not alone])
            lab.pause(3)
            net.heal()
            cuts += 1
    for writer in writers:
        writer.stop = True
    for writer in writers:
        writer.join()
    stopped = time.monotonic()
    cluster.wait("every node runs again", lambda: all(node.ready for node in cluster.live), 30)
    acknowledged = {}
    for writer in writers:
        acknowledged.update(writer.acknowledged)
    rate = len(acknowledged) / LASTS_S
    show.say(f"     {len(acknowledged):,} writes acknowledged ({rate:,.0f}/s), {kills} kills, {cuts} cuts")
    show.must(rate >= WRITES_PER_S / 2, f"the load was there: {rate:,.0f}/s; at least {WRITES_PER_S // 2:,}/s")
    held = [{} for _ in cluster.live]
    while True:
        before = time.monotonic()
        held = [everything(node) for node in cluster.live]
        if all(one == held[0] for one in held):
            break
        if time.monotonic() - stopped > 120:
            raise lab.FellShort(f"not equal after 120 s: {[len(one) for one in held]} entries")
    equal_s = before - stopped
    show.must(equal_s <= EQUAL_S_MAX, f"all nodes equal {equal_s:.1f} s after the last write; at most {EQUAL_S_MAX} s")
    lost = [key for key, value in acknowledged.items() if held[0].get(key) != value]
    show.must(not lost, f"lost: {len(lost)} of {len(acknowledged):,}" + lab.listed(lost[:5]))


class Writer(threading.Thread):
    """Writes at a fixed rate on a host, even if the node does not answer."""

    def __init__(self, host):
        super().__init__(daemon=True)
        self.host, self.stop, self.acknowledged = host, False, {}

    def run(self):
        namespace = os.open(f"/proc/{self.host.keeper.pid}/ns/net", os.O_RDONLY)
        net.enter(namespace)
        os.close(namespace)
        pause = BATCH * HOSTS / WRITES_PER_S
        number, connection, due = 0, None, time.monotonic()
        while not self.stop:
            due = max(due + pause, time.monotonic() - 1)
            time.sleep(max(0, due - time.monotonic()))
            puts = []
            for _ in range(BATCH):
                number += 1
                puts.append({"op": "put", "key": f"w/{self.host.number}/{number:08}", "value": str(number)})
            try:
                connection = connection or http.client.HTTPConnection("127.0.0.1", 7777, timeout=5)
                connection.request("POST", "/v1/batch", json.dumps({"operations": puts}))
                answer = connection.getresponse()
                results = json.loads(answer.read())["results"]
            except (OSError, http.client.HTTPException, ValueError, KeyError):
                connection = None
                continue
            for put, result in zip(puts, results):
                if result["status"] in (200, 201):
                    self.acknowledged[put["key"]] = put["value"]


def everything(node):
    """All entries of a node."""
    held, cursor = {}, ""
    while True:
        page = node.get("/v1/shared?limit=1000" + cursor)
        held.update((entry["key"], entry["value"]) for entry in page["entries"])
        if not page["cursor"]:
            return held
        cursor = f"&cursor={page['cursor']}"


if __name__ == "__main__":
    verdict.run("kill-loop", main, limits=[
        f"{HOSTS} nodes, {WRITES_PER_S // 2:,} to {WRITES_PER_S:,} writes/s, kill -9 every {KILL_EVERY_S} s for {LASTS_S} s, cuts between",
        f"no acknowledged write is lost; all nodes are equal within {EQUAL_S_MAX} s of the last write",
    ])
