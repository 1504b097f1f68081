"""One host vanishes without a FIN or RST. Another one has blocked UDP.

The cable is unplugged at the bridge, so no node gets a FIN, an RST or an ICMP message.
The time ends when the last other node reports the member as failed.
"""

import json
import subprocess
import time

from tests.harness import lab, net, verdict

HOSTS = 10
SAMPLES = 9
KNOWN_MS = 6_000
BLOCKED_S = 120


def main(show):
    hosts = net.hosts(show, HOSTS)
    cluster = net.HostCluster(show, hosts, key=show.key_file())
    cluster.start_all()
    cluster.wait_all_see_all(30)
    lab.pause(5)
    samples = [vanish(cluster, cluster.live[number % HOSTS]) for number in range(SAMPLES)]
    show.judge("the last of the others shows `failed`", samples, "ms", worst_max=KNOWN_MS)
    cluster.confirm(show)
    blocked(show, cluster, cluster.live[3])


def vanish(cluster, node):
    others = [other for other in cluster.live if other is not node]
    pulled = time.time()
    node.host.unplug()
    last = cluster.wait(f"{node.name} is shown failed", lambda: cluster.last(
        "member_failed", others, pulled, id=node.id), 60)
    node.host.plug()
    cluster.wait_all_see_all(60)
    lab.pause(3)
    return lab.ms(last - pulled)


def blocked(show, cluster, node):
    """Drops UDP to and from one host. TCP still works."""
    cluster.read()
    before = time.time()
    node.host.nft(("input", "iifname eth0 meta l4proto udp drop"), ("output", "oifname eth0 meta l4proto udp drop"))
    lab.pause(5)
    event = time.time()
    cluster.live[0].post("/v1/events/while-blocked", b"hello")
    lab.pause(BLOCKED_S - 5)
    cluster.read()
    failed = [f"{other.name}: {line['member']}" for other in cluster.all
              for line in other.events("member_failed") if line["at"] >= before]
    show.must(not failed, f"UDP blocked at {node.name} for {BLOCKED_S} s: nobody shown failed" + lab.listed(failed))
    suspected = sum(line["at"] >= before for other in cluster.all for line in other.events("member_suspect"))
    show.say(f"     suspicions logged by all nodes together: {suspected}")
    heard = [line["at"] for line in node.events("user_event") if line["at"] >= event]
    show.must(bool(heard), "an event published meanwhile reached it"
              + (f" after {lab.ms(heard[0] - event):.0f} ms" if heard else ""))
    cluster.confirm(show)
    for asked in (node, cluster.live[0]):
        doctor(show, asked, node)


def doctor(show, asked, node):
    """The doctor must report the blocked UDP, on the host itself and on another host."""
    command = asked.host.inside(show.binary, "doctor", "--json", "--addr", asked.client)
    done = subprocess.run(command, capture_output=True, text=True, timeout=60)
    findings = [finding for finding in json.loads(done.stdout)["findings"] if finding["code"] == "udp_blocked"]
    about_it = findings and (asked is node or any(node.name in finding["subject"] for finding in findings))
    show.must(done.returncode == 1 and about_it, f"dui doctor at {asked.name} names it"
              + lab.listed([f"{finding['subject']}: {finding['detail']}" for finding in findings]))


if __name__ == "__main__":
    verdict.run("vanish", main, limits=[
        f"N = {HOSTS}, cable pulled, {SAMPLES} times: known by the last <= {KNOWN_MS} ms",
        f"UDP alone blocked both ways at one host, {BLOCKED_S} s: nobody shown failed, "
        "and `dui doctor` names it there and at another node",
    ])
