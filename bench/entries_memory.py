"""A million shared entries: memory for each entry, time to load them, and time to join.

An entry has a key of 32 bytes and a value of 64 bytes. The memory is that of the
process itself (RssAnon), without the memory of a node without entries.
"""

import json
import time

from bench.redis import Redis
from tests.harness import lab, net, scales, verdict

COUNT = 1_000 * verdict.scaled(1_000)
BYTES_MAX = 350
START_S_MAX = 3.0
JOIN_S_MAX = 10.0


def main(show):
    theirs = with_redis(show)
    cluster = show.cluster(data=True)
    memory = ("--shared-memory", "1GiB")
    ann = cluster.start("--discovery", "none", *memory)
    cluster.wait("the first node is ready", lambda: ann.ready, 10)
    empty = rss_anon(ann)
    began = time.monotonic()
    for first in range(0, COUNT, 1_000):
        ann.post("/v1/batch", json.dumps({"operations": [
            {"op": "put", "key": f"user/{number:027x}", "value": f"{number:064}"}
            for number in range(first, first + 1_000)]}))
    took = time.monotonic() - began
    show.say(f"     {COUNT:,} entries written in {took:.1f} s, in batches of 1,000, durable")
    bytes_each = (rss_anon(ann) - empty) / COUNT
    show.judge("a shared entry of 96 bytes: anonymous memory", [bytes_each], "bytes", worst_max=BYTES_MAX,
               peer="Redis", theirs=[theirs])

    ann.process.kill()
    cluster.gone(ann)
    last = f"/v1/shared/user/{COUNT - 1:027x}"
    again = cluster.start("--discovery", "none", *memory, slot=ann.slot, bind=ann.bind)
    net.wait_for("the node is ready again", lambda: again.read() or again.ready, 60)
    again.get(last)
    show.judge(f"a node answers from its {COUNT:,} shared entries after kill -9",
               [time.time() - again.process.spawned], "s", worst_max=START_S_MAX)
    bytes_each = (rss_anon(again) - empty) / COUNT
    show.judge("a shared entry of 96 bytes: anonymous memory after a restart", [bytes_each], "bytes",
               worst_max=BYTES_MAX)

    began = time.time()
    bo = cluster.start("--discovery", "none", "--join", again.peer, *memory)
    cluster.wait("the second node is ready", lambda: bo.ready, 10)
    while not all_there(bo):
        if time.time() - began > 60:
            raise lab.FellShort("not all entries joined within 60 s")
        time.sleep(0.05)
    join_s = time.time() - began
    bo.get(last)
    show.judge(f"a new node gets {COUNT:,} shared entries", [join_s], "s", worst_max=JOIN_S_MAX)
    cluster.read()
    suspects = [line for node in cluster.all for line in node.events("member_suspect")]
    show.must(not suspects, "nobody was suspected meanwhile")


def with_redis(show: verdict.Show) -> float:
    """The bytes that Redis needs for each of the same entries."""
    redis = Redis(show, 16_379)
    empty = rss_anon(redis)
    for first in range(0, COUNT, 1_000):
        redis.set({f"user/{number:027x}": f"{number:064}" for number in range(first, first + 1_000)})
    full = rss_anon(redis)
    redis.process.kill()
    return (full - empty) / COUNT


def all_there(node):
    """Whether the node has all entries, according to its metrics."""
    import http.client
    connection = http.client.HTTPConnection(node.ready["health"], timeout=10)
    connection.request("GET", "/metrics")
    text = connection.getresponse().read().decode()
    connection.close()
    counts = [line for line in text.splitlines() if line.startswith("dui_shared_entries ")]
    return counts and int(counts[0].split()[1]) == COUNT


def rss_anon(node):
    """The memory of the process itself, in bytes."""
    return scales.memory_mib(node.process.pid, "RssAnon") * 2**20


if __name__ == "__main__":
    verdict.run("entries-memory", main, limits=[
        f"{COUNT:,} entries, keys of 32 and values of 64 bytes: at most {BYTES_MAX} bytes of own memory each",
        f"a node starts with them in at most {START_S_MAX} s, and gives them to a fresh one in at most {JOIN_S_MAX} s",
    ])
