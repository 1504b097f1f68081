"""One of ten hosts has a cut in one direction, and another one loses 30 % of its
packets, for five minutes.

Two networks run side by side. In the first network, the sick host receives nothing from
half of the others, but its own packets arrive. In the second network, the sick host
loses 30 % of all packets in both directions, also those of TCP.
"""

import time

from tests.harness import lab, net, verdict

HOSTS = 10
SICK_S = 300
FLAPS_A_MINUTE = 1


def main(show):
    loss = ("iifname eth0 numgen random mod 100 < 30 drop", "oifname eth0 numgen random mod 100 < 30 drop")
    towns = {}
    for place, label in enumerate(("one-way cut", "30 % loss")):
        hosts = net.hosts(show, HOSTS, bridge=f"br{place}", net=77 + place)
        cluster = net.HostCluster(show, hosts, key=show.key_file(f"key{place}"), tag=f"town{place}-")
        cluster.start_all()
        towns[label] = cluster
    for cluster in towns.values():
        cluster.wait_all_see_all(30)
    lab.pause(5)
    began = time.time()
    for label, cluster in towns.items():
        sick = cluster.live[4].host
        if label == "30 % loss":
            sick.nft(("input", loss[0]), ("output", loss[1]))
        else:
            half = ", ".join(host.ip for host in cluster.hosts if host.number % 2)
            sick.nft(("input", f"ip saddr {{ {half} }} drop"))
    lab.pause(SICK_S)
    for label, cluster in towns.items():
        judge(show, label, cluster, cluster.live[4], began)


def judge(show, label, cluster, sick, began):
    cluster.read()
    wrong, flaps = [], {}
    for node in cluster.all:
        for line in node.events("member_failed"):
            if line["at"] < began:
                continue
            if line["id"] != sick.id:
                wrong.append(f"{node.name} says {line['member']}")
            else:
                flaps[node.name] = flaps.get(node.name, 0) + 1
    show.must(not wrong, f"{label}: nobody but the sick one shown failed by anybody" + lab.listed(wrong))
    most = max(flaps.values(), default=0)
    allowed = FLAPS_A_MINUTE * SICK_S / 60
    show.must(most <= allowed, f"{label}: at no node did the sick one fail more than {allowed:.0f} times "
              f"in {SICK_S / 60:.0f} minutes (most: {most})")
    suspected = sum(line["at"] >= began for node in cluster.all for line in node.events("member_suspect"))
    show.say(f"     {label}: suspicions logged by all nodes together: {suspected}")


if __name__ == "__main__":
    verdict.run("sick-host", main, limits=[
        f"N = {HOSTS}, {SICK_S} s each: nobody else shown failed; the sick one fails at most once a minute",
    ])
