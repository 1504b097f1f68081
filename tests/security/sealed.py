"""The traffic of a cluster with a key must reveal nothing. If somebody sends it again,
nothing may change.

The bridge records all traffic of ten hosts. Meanwhile nodes start, join, leave and
crash, and send tags, events, and small and large shared entries. No name, tag, event,
key or value may be readable. Then every frame is sent again. No node's list of members
may change.

Before that, the show does the same search in the traffic of a cluster without a key.
There it must find all of these texts. This proves that the search works.
"""

import time

from tests.harness import lab, net, verdict

HOSTS = 10
QUIET_S = 10
CLUSTER, LABEL = "clandestine-cluster", "covert-host-"
EVENT, LARGE_EVENT = "hidden-event-name", "hidden-large-event"
PAYLOAD, LARGE_PAYLOAD = b"small-hidden-payload", b"large-hidden-payload" * 400
TAG_KEY, TAG_VALUE = "secretive-tag", "whispered-value"
ENTRY_KEY, ENTRY_VALUE = "veiled/entry/key", b"veiled-entry-value" * 4000
SECRETS = [CLUSTER.encode(), LABEL.encode(), EVENT.encode(), LARGE_EVENT.encode(), PAYLOAD, LARGE_PAYLOAD[:20],
           TAG_KEY.encode(), TAG_VALUE.encode(), ENTRY_KEY.encode(), ENTRY_VALUE[:18]]


def main(show):
    hosts = net.hosts(show, HOSTS)
    _, open_frames = live(show, hosts, key=None)
    found = seen(open_frames)
    show.must(found == set(SECRETS), f"without a key the search finds all {len(SECRETS)} of what it looks for")
    cluster, frames = live(show, hosts, key=show.key_file(), end=False)
    size = sum(map(len, frames))
    tcp = sum(frame[12:14] == b"\x08\x00" and frame[23] == 6 for frame in frames)
    show.say(f"     captured {len(frames)} frames, {size} bytes, {tcp} of TCP")
    found = seen(frames)
    show.must(not found, f"with a key nothing of it shows: {sorted(found)}")
    before = lists(cluster)
    began = time.time()
    net.replay(frames, hosts)
    lab.pause(QUIET_S)
    after = lists(cluster)
    changed = [node.name for node in cluster.live if before[node.name] != after[node.name]]
    show.must(not changed, f"all {len(frames)} frames sent again: members, tags, events and entries are the same at every node"
              + lab.listed(changed))
    cluster.read()
    told = [f"{node.name}: {line['event']}" for node in cluster.live for line in node.lines
            if line["at"] >= began and line.get("event", "").startswith("member_")]
    show.must(not told, "and nobody tells any news of a member" + lab.listed(told))
    dropped = sum(metric(node, f'dui_packets_dropped_total{{reason="{reason}"}}')
                  for node in cluster.live for reason in ("replay", "unproven"))
    alive = {bytes(map(int, node.host.ip.split("."))) for node in cluster.live}
    packets = sum(frame[12:14] == b"\x08\x00" and frame[23] == 17 and frame[30:34] in alive for frame in frames)
    show.must(dropped >= packets * 0.9, f"of {packets} packets to nodes that live, {dropped} were counted as "
              "seen before or unproven")


def live(show, hosts, key, end=True):
    """Runs a cluster for a short time. Returns the cluster, and every frame of its traffic."""
    capture = net.Capture()
    try:
        cluster = net.HostCluster(show, hosts, name=CLUSTER, key=key, label=LABEL, tag="sealed" if key else "open")
        for _ in range(HOSTS - 2):
            cluster.start("--tag", f"{TAG_KEY}={TAG_VALUE}")
        cluster.wait_all_see_all(30)
        for _ in range(2):
            cluster.start("--join", hosts[0].ip)
        cluster.wait_all_see_all(30)
        lab.pause(3)
        asked = time.time()
        cluster.live[1].post(f"/v1/events/{EVENT}", PAYLOAD)
        cluster.live[2].post(f"/v1/events/{LARGE_EVENT}", LARGE_PAYLOAD)
        cluster.wait("both events are everywhere", lambda: all(
            cluster.last("user_event", cluster.live, asked, name=name) for name in (EVENT, LARGE_EVENT)), 20)
        cluster.live[3].put(f"/v1/shared/{ENTRY_KEY}", ENTRY_VALUE)
        cluster.wait("the entry and the tags are everywhere", lambda: all(
            len(node.get("/v1/shared")["entries"]) == HOSTS - 1 for node in cluster.live), 20)
        tagged = [member for member in cluster.live[0].get("/v1/members")["members"]
                  if member["tags"] == {TAG_KEY: TAG_VALUE}]
        if len(tagged) != HOSTS - 2:
            raise lab.FellShort(f"{len(tagged)} of {HOSTS - 2} members show their tags")
        goes, dies = cluster.live[-1], cluster.live[-2]
        cluster.gone(goes)
        goes.process.signal(15)
        goes.process.wait(10)
        cluster.gone(dies)
        killed = dies.process.kill()
        cluster.wait("the crash is known", lambda: cluster.last(
            "member_failed", cluster.live, killed, id=dies.id), 20)
        lab.pause(2)
    finally:
        frames = capture.stop()
    if end:
        cluster.end()
    return cluster, frames


def seen(frames):
    """The secrets that are readable in a frame, or in several frames of one TCP stream."""
    flows = {}
    for frame in frames:
        if frame[12:14] == b"\x08\x00" and frame[23] == 6:
            at = 14 + (frame[14] & 15) * 4
            data = frame[at + (frame[at + 12] >> 4) * 4 : 14 + int.from_bytes(frame[16:18], "big")]
            flow = frame[26:34] + frame[at : at + 4]
            flows[flow] = flows.get(flow, b"") + data
    everything = [*frames, *flows.values()]
    return {secret for secret in SECRETS if any(secret in text for text in everything)}


def lists(cluster):
    """The members, tags, events and entries that each node has. Measured values are omitted."""
    def facts(member):
        return [member[field] for field in ("id", "name", "address", "state", "incarnation", "tags")]
    def entries(node):
        return [(entry["key"], entry["version"]) for entry in node.get("/v1/shared")["entries"]]
    return {node.name: (sorted(map(facts, node.get("/v1/members")["members"]), key=str), node.get("/v1/events"), entries(node))
            for node in cluster.live}


def metric(node, name):
    """A counter of a node, from its health port."""
    port = node.ready["health"].rpartition(":")[2]
    text = node.host.sh("python3", "-c", (
        f"import urllib.request as r; print(r.urlopen('http://127.0.0.1:{port}/metrics').read().decode())"))
    values = [line.split()[-1] for line in text.splitlines() if name in line and not line.startswith("#")]
    return int(float(values[0])) if values else 0


if __name__ == "__main__":
    verdict.run("sealed", main, limits=[
        f"N = {HOSTS}, packets and streams captured: no name, tag, event, payload, key or value in clear",
        "the whole capture sent again: nothing changes in `members`",
    ])
