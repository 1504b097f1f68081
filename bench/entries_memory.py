"""A million shared entries: memory for each entry, time to load them, and time to join.

An entry has a key of 32 bytes and a value of 64 bytes. The memory is that of the
process itself (RssAnon), without the memory of a node without entries.
"""

import json
import pathlib
import time

from tests.harness import lab, verdict

COUNT = 1_000_000
BYTES_MAX = 350
START_S_MAX = 3.0
JOIN_S_MAX = 10.0


def main(show):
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
    show.must(bytes_each <= BYTES_MAX,
              f"own memory of an entry: {bytes_each:.0f} bytes; at most {BYTES_MAX}")

    ann.process.kill()
    cluster.gone(ann)
    began = time.time()
    again = cluster.start("--discovery", "none", *memory, slot=ann.slot, bind=ann.bind)
    cluster.wait("the node is ready again", lambda: again.ready, 60)
    start_s = again.ready["at"] - began
    show.must(start_s <= START_S_MAX,
              f"started with them after kill -9 in {start_s:.2f} s; at most {START_S_MAX} s")
    bytes_each = (rss_anon(again) - empty) / COUNT
    show.must(bytes_each <= BYTES_MAX,
              f"own memory of an entry after that: {bytes_each:.0f} bytes; at most {BYTES_MAX}")

    began = time.time()
    bo = cluster.start("--discovery", "none", "--join", again.peer, *memory)
    cluster.wait("the second node is ready", lambda: bo.ready, 10)
    last = f"/v1/shared/user/{COUNT - 1:027x}"
    while not all_there(bo):
        if time.time() - began > 60:
            raise lab.FellShort("not all entries joined within 60 s")
        time.sleep(0.05)
    join_s = time.time() - began
    bo.get(last)
    show.must(join_s <= JOIN_S_MAX,
              f"a fresh node has all of them {join_s:.2f} s after its start; at most {JOIN_S_MAX} s")
    suspects = [line for node in cluster.all for line in node.events("member_suspect")]
    show.must(not suspects, "nobody was suspected meanwhile")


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
    status = pathlib.Path(f"/proc/{node.process.pid}/status").read_text()
    line = next(line for line in status.splitlines() if line.startswith("RssAnon"))
    return int(line.split()[1]) * 1_024


if __name__ == "__main__":
    verdict.run("entries-memory", main, limits=[
        f"{COUNT:,} entries, keys of 32 and values of 64 bytes: at most {BYTES_MAX} bytes of own memory each",
        f"a node starts with them in at most {START_S_MAX} s, and gives them to a fresh one in at most {JOIN_S_MAX} s",
    ])
