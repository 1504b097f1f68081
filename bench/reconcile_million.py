"""Two nodes have a million entries each, and differ in ten. This measures the time
until they are equal, and the traffic.

Two hosts have the same million entries. They are cut off from each other until each
reports the other as failed. Then each writes five entries, and the network is repaired.
The time begins when the first node sees the other one alive. It ends when both nodes
have all ten entries. The traffic contains everything on the cable from the repair until
a second after the end, with all headers. The show repeats this without new entries.
Then both nodes do nothing for a while. In this time, they only compare their equal
stores by probes.
"""

import json
import time

from tests.harness import lab, net, verdict

COUNT, EACH = 1_000 * verdict.scaled(1_000), 5
SAMPLES = verdict.scaled(3)
BYTES_MAX, EQUAL_S_MAX = 64 * 1024, 1.0
REST_S, EXCHANGE_BYTES_MAX = verdict.scaled(15), 2 * 1024


def main(show):
    hosts = net.hosts(show, 2)
    cluster = net.HostCluster(show, hosts, key=show.key_file())
    cluster.start_all("--shared-memory", "1GiB")
    cluster.wait_all_see_all(30)
    ann, bo = cluster.live
    for first in range(0, COUNT, 1_000):
        ann.post("/v1/batch", json.dumps({"operations": [
            {"op": "put", "key": f"user/{number:027x}", "value": f"{number:064}"}
            for number in range(first, first + 1_000)]}))
    net.wait_for("both hold the million", lambda: all(count(node) == COUNT for node in (ann, bo)), 120)
    show.say(f"     both hold {COUNT:,} entries")
    lab.pause(3)

    apart = [meet(show, cluster, number, EACH) for number in range(SAMPLES)]
    what = f"two nodes meet, and {2 * EACH} of {COUNT:,} entries differ"
    show.judge(f"{what}: time until they are equal", [lab.ms(equal_s) for equal_s, _ in apart], "ms",
               worst_max=1_000 * EQUAL_S_MAX)
    show.judge(f"{what}: traffic", [spent for _, spent in apart], "bytes", worst_max=BYTES_MAX)
    meet(show, cluster, SAMPLES, 0)

    before, probes = bytes_on_cable(hosts[0]), 2 * REST_S
    lab.pause(REST_S)
    spent = (bytes_on_cable(hosts[0]) - before) / probes
    show.must(spent <= EXCHANGE_BYTES_MAX,
              f"at rest for {REST_S} s: {spent:.0f} bytes for each of {probes} probes, which compare the stores; "
              f"limit {EXCHANGE_BYTES_MAX}")


def meet(show, cluster, number, each):
    """Cuts the two nodes apart, writes entries on each side, and connects them
    again. Returns seconds and bytes.
    """
    ann, bo = cluster.live
    cut = time.time()
    net.partition([ann.host], [bo.host])
    cluster.wait("each calls the other failed", lambda: all(
        cluster.last("member_failed", [node], cut, id=other.id) for node, other in ((ann, bo), (bo, ann))), 30)
    keys = [f"apart/{number}/{node.name}/{nth}" for node in (ann, bo) for nth in range(each)]
    for node in (ann, bo):
        for key in keys:
            if node.name in key:
                node.put(f"/v1/shared/{key}", b"x" * 64)
    before = bytes_on_cable(ann.host)
    healed = time.time()
    net.heal()
    wanted = json.dumps({"operations": [{"op": "get", "key": key} for key in keys]})
    met = None
    while True:
        cluster.read()
        met = met or min((at for node, other in ((ann, bo), (bo, ann))
                          if (at := cluster.last("member_alive", [node], healed, id=other.id))), default=None)
        equal = time.time()
        if met and all(holds_all(node, wanted) for node in (ann, bo) if keys):
            break
        if equal - healed > 30:
            raise lab.FellShort("not equal within 30 s")
        time.sleep(0.002)
    lab.pause(1)
    spent = bytes_on_cable(ann.host) - before
    show.say(f"     {2 * each} differ: they meet {lab.ms(met - healed):.0f} ms after the repair, equal {equal - met:.3f} s later, "
             f"{spent} bytes")
    return equal - met, spent


def holds_all(node, wanted):
    return all(result["status"] == 200 for result in node.post("/v1/batch", wanted)["results"])


def bytes_on_cable(host):
    """The number of bytes in both directions, as the bridge counts them."""
    [link] = json.loads(net.sh("ip", "-json", "-stats", "link", "show", host.port))
    return link["stats64"]["rx"]["bytes"] + link["stats64"]["tx"]["bytes"]


def count(node):
    """The number of entries on a node, from the metrics of its health port."""
    port = node.ready["health"].rpartition(":")[2]
    text = node.host.sh("python3", "-c", (
        f"import urllib.request as r; print(r.urlopen('http://127.0.0.1:{port}/metrics').read().decode())"))
    [line] = [line for line in text.splitlines() if line.startswith("dui_shared_entries ")]
    return int(line.split()[1])


if __name__ == "__main__":
    verdict.run("reconcile-million", main, limits=[
        f"{COUNT:,} entries each, {2 * EACH} different: equal within {EQUAL_S_MAX} s of meeting, at most {BYTES_MAX} bytes on the cable",
        f"equal stores: at most {EXCHANGE_BYTES_MAX} bytes for each exchange",
    ])
