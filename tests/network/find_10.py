"""Ten hosts must find one another by each provider alone, without a default route.

Each host is a network namespace. The cluster has a key. The time begins when the last
node is started.
"""


from tests.harness import lab, net, verdict

HOSTS = 10
SAMPLES = 9
LIMIT_MS = 1_500


def main(show):
    hosts = net.hosts(show, HOSTS, ipv6=True)
    addresses = [host.ip for host in hosts]
    listed = show.dir / "peers"
    listed.write_text("# every host\n" + "\n".join(addresses) + "\n")
    server = net.NameServer(show, hosts[0], "tasks.town", addresses)
    ways = {
        "multicast": "multicast", "broadcast": "broadcast", "dns": "dns:tasks.town",
        "static": f"static:{addresses[0]}", "file": f"file:{listed}",
    }
    for way, flag in ways.items():
        measure(show, way, hosts, server, flag)
    for host in hosts:
        # From now on, the hosts have no IPv4 addresses.
        host.sh("ip", "address", "flush", "dev", "eth0", "scope", "global")
        host.sh("ip", "address", "add", f"{host.ip6}/64", "dev", "eth0", "nodad")
        host.ip = None
    measure(show, "IPv6 multicast", hosts, server, "multicast")


def measure(show, way, hosts, server, flag):
    samples = []
    for _ in range(SAMPLES):
        cluster = net.HostCluster(show, hosts, key=show.key_file(), wrap=server.asked_by)
        spawned = cluster.start_all("--discovery", flag)
        complete = cluster.wait_all_see_all(30)
        samples.append(lab.ms(complete - spawned))
        cluster.confirm(show)
        used = {line["name"] for line in cluster.live[0].get("/v1/discovery")["providers"]}
        if used != {flag.split(":")[0]}:
            raise lab.FellShort(f"{way}: other providers were at work: {used}")
        cluster.end()
    show.judge(f"{way}: all {HOSTS} see all", samples, "ms", worst_max=LIMIT_MS)


if __name__ == "__main__":
    verdict.run("find-10", main, limits=[
        f"{HOSTS} hosts in namespaces, no default route, each provider alone: all see all <= {LIMIT_MS} ms "
        "after the last start",
    ])
