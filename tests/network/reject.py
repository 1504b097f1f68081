"""A firewall rejects all packets from half of the cluster to one member. The member
must not be reported as failed.

The firewall rejects in three ways, for two minutes each. First it sends ICMP errors
from the router's own address. Then it sends ICMP errors in the member's name. At last
it sends TCP resets in the member's name, as `reject with tcp reset` does. The other
half of the cluster can reach the member.
"""

import time

from tests.harness import lab, net, verdict

HOSTS = 10
REJECT_S = 120


def main(show):
    """Creates two subnets with a router between them. The member is behind the router."""
    near = net.hosts(show, HOSTS // 2, bridge="br0", net=77)
    net.network("br1")
    far = [net.Host(show, number, bridge="br1", net=78) for number in range(HOSTS // 2 + 1, HOSTS + 1)]
    router = net.Host(show, 254, bridge="br0", net=77)
    router.second_cable("br1", "10.78.0.254/24")
    for host in near + far:
        host.sh("ip", "route", "add", "default", "via", "10.77.0.254" if host in near else "10.78.0.254")
    cluster = net.HostCluster(show, near + far, key=show.key_file())
    for host in near + far:
        cluster.start("--join", near[0].ip, host=host)
    cluster.wait_all_see_all(60)
    lab.pause(5)
    target = cluster.live[-1]
    to = f"ip saddr 10.77.0.0/24 ip daddr {target.host.ip}"
    ways = {
        "ICMP port unreachable": [f"{to} reject with icmp type port-unreachable"],
        "ICMP prohibited": [f"{to} reject with icmp type admin-prohibited"],
        "TCP reset": [f"{to} meta l4proto tcp reject with tcp reset",
                      f"{to} reject with icmp type port-unreachable"],
    }
    for label, rules in ways.items():
        began = time.time()
        router.nft(*(("forward", rule) for rule in rules))
        lab.pause(REJECT_S)
        router.nft()
        cluster.read()
        failed = [f"{node.name} says {line['member']}" for node in cluster.all
                  for line in node.events("member_failed") if line["at"] >= began]
        show.must(not failed, f"{label}: nobody shown failed in {REJECT_S} s" + lab.listed(failed))
        suspected = sum(line["at"] >= began for node in cluster.all for line in node.events("member_suspect"))
        show.say(f"     {label}: suspicions logged by all nodes together: {suspected}")
        cluster.wait_all_see_all(30)
    cluster.confirm(show)


if __name__ == "__main__":
    verdict.run("reject", main, limits=[
        f"N = {HOSTS}, half behind a router that rejects one member for the other half, {REJECT_S} s each way: "
        "nobody shown failed",
    ])
