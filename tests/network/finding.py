"""Finding: how nodes find one another, with the names, addresses and interfaces of real networks.
"""

import json
import subprocess
import time

from tests.harness import cases, net
from tests.harness.cases import case
from tests.harness.lab import listed


class Etc:
    """A separate `/etc` for a node. It only has these files."""

    def __init__(self, show, **files):
        self.dir = show.dir / f"etc-{len(show.processes)}"
        self.dir.mkdir()
        for name, text in files.items():
            self.write(name, text)

    def write(self, name, text):
        (self.dir / name.replace("_", ".")).write_text(text)

    def seen_by(self, argv):
        """A command that runs `argv` with these files in `/etc`."""
        mount = f"mount --bind {self.dir} /etc && exec \"$@\""
        return ["/usr/bin/unshare", "--mount", "/bin/sh", "-c", mount, "sh", *map(str, argv)]


def provider(node, name):
    """One of the providers that a node reports."""
    lines = node.get("/v1/discovery")["providers"]
    return next(line for line in lines if line["name"] == name)


def start(show, host, *flags):
    """The exit code of a node on a host, and its output. The code is None if the node runs, or waits."""
    log = show.dir / f"start-{len(show.processes)}.log"
    argv = host.inside(show.binary, "run", "--insecure", "--role", "worker", "--log-format", "json", *flags)
    node = show.spawn(argv, str(log))
    deadline = time.monotonic() + 10
    while node.wait(0.02) is None and time.monotonic() < deadline:
        if any(f'"event":"{it}"' in log.read_text() for it in ("ready", "address_awaited")):
            node.kill()
            return None, log.read_text()
    return node.wait(0), log.read_text().strip()


def doctor(show, host, *flags):
    """The exit code of `dui doctor`, its findings and its notes."""
    argv = host.inside(show.binary, "doctor", "--json", *flags)
    done = subprocess.run(argv, capture_output=True, text=True, timeout=60, check=False)
    found = json.loads(done.stdout)
    shown = lambda some: [f"{it['code']}: {it['subject']}: {it['detail']}" for it in some]
    return done.returncode, shown(found["findings"]), shown(found.get("notes", []))


# --- 11: names ---

@case("the names that Docker gives to services are asked for, with search domains, in any case")
def service_names(show):
    hosts = net.hosts(show, 3)
    server = net.NameServer(show, hosts[0], "tasks.STACK_SERVICE.town", [host.ip for host in hosts])
    ways = {"as it is": "tasks.STACK_SERVICE.town", "in capitals, with its last dot": "TASKS.stack_SERVICE.TOWN.",
            "by a search domain": "tasks.STACK_SERVICE"}
    server.conf.write_text(server.conf.read_text() + "search nowhere town\n")
    for way, name in ways.items():
        cluster = net.HostCluster(show, hosts, key=show.key_file(), wrap=server.asked_by)
        cluster.start_all("--discovery", f"dns:{name}")
        cluster.wait_all_see_all(20)
        show.say(f"{way}, {name}: all see all")
        cluster.end()


@case("a name server at a link-local address is asked")
def link_local_server(show):
    hosts = net.hosts(show, 2)
    for host in hosts:
        host.sh("ip", "address", "add", f"fe80::{host.number}/64", "dev", "eth0", "nodad")
    server = net.NameServer(show, hosts[0], "tasks.town", [host.ip for host in hosts], at="fe80::1%eth0")
    cluster = net.HostCluster(show, hosts, key=show.key_file(), wrap=server.asked_by)
    cluster.start_all("--discovery", "dns:tasks.town")
    cluster.wait_all_see_all(20)
    show.say("all see all")


@case("/etc/hosts is enough, and a name server that comes later is asked")
def hosts_file(show):
    hosts = net.hosts(show, 2)
    key = show.key_file()
    files = {"without resolv.conf": {}, "with an empty one": {"resolv_conf": ""},
             "with one that nobody understands": {"resolv_conf": "nameserver 10.0.0\nnonsense\n"}}
    for what, more in files.items():
        etc = Etc(show, hosts=f"{hosts[0].ip} other Seed_One seed.town\n", **more)
        cluster = net.HostCluster(show, hosts, key=key, wrap=etc.seen_by)
        cluster.start_all("--discovery", "none", "--join", "seed_one")
        cluster.wait_all_see_all(20)
        show.say(f"{what}: all see all")
        cluster.end()
    etc = Etc(show, resolv_conf="")
    cluster = net.HostCluster(show, hosts, key=key, wrap=etc.seen_by)
    cluster.start_all("--discovery", "dns:tasks.town")
    error = cluster.wait("the failure is told", lambda: all(node.ready for node in cluster.live)
                         and provider(cluster.live[0], "dns")["error"], 20)
    show.must("/etc/resolv.conf names no server" in error and "/etc/hosts" in error, f"nobody to ask: {error}")
    server = net.NameServer(show, hosts[0], "tasks.town", [host.ip for host in hosts])
    etc.write("resolv_conf", server.conf.read_text())
    cluster.wait_all_see_all(30)
    show.say("a server that was written into resolv.conf while the nodes ran is asked")


@case("what is no name is refused at the start, by name")
def no_names(show):
    host = net.hosts(show, 1)[0]
    for name in ("tasks..web", "a" * 64 + ".town", "-web", "[seed]", "10.0.0", "fe80::1%"):
        code, said = start(show, host, f"--join={name}")
        show.must(code == 2 and f"'{name}' is not a valid peer address" in said, f"--join={name}: exit {code}, {said[:200]}")


# --- 12: interfaces ---

@case("a network where nobody gives addresses: 169.254.x.x is used")
def made_up_addresses(show):
    hosts = net.hosts(show, 3, ipv4=False)
    for host in hosts:
        host.sh("ip", "address", "add", f"169.254.7.{host.number}/16", "brd", "+", "dev", "eth0")
    for bind in ("eth0", "auto", "169.254.0.0/16"):
        cluster = net.HostCluster(show, hosts, key=show.key_file(), bind=bind)
        cluster.start_all()
        cluster.wait_all_see_all(20)
        show.say(f"--bind {bind}: all see all")
        cluster.end()


@case("link-local IPv6 addresses are bound, told and joined with their interface")
def link_local(show):
    hosts = net.hosts(show, 3, ipv4=False)
    for host in hosts:
        host.sh("ip", "address", "add", f"fe80::{host.number}/64", "dev", "eth0", "nodad")
    key = show.key_file()
    for flags in (("--discovery", "none", "--join", "fe80::1%eth0"), ("--discovery", "none", "--join", "[fe80::1]:7781"),
                  ("--discovery", "multicast"), ("--discovery", "multicast", "--advertise", "SAME")):
        cluster = net.HostCluster(show, hosts, key=key)
        for host in hosts:
            cluster.bind = f"fe80::{host.number}%eth0"
            cluster.start(*[cluster.bind if flag == "SAME" else flag for flag in flags])
        cluster.wait_all_see_all(20)
        told = {member["address"] for member in cluster.live[0].get("/v1/members")["members"]}
        show.must(told == {f"[fe80::{host.number}]:7781" for host in hosts}, f"{' '.join(flags)}: {sorted(told)}")
        cluster.live[1].post("/v1/events/news", b"x" * 4_000)
        cluster.wait("news arrives by stream", lambda: all(node.events("user_event") for node in cluster.live), 10)
        cluster.end()
    # One host has a second address on the same link. Another host uses an
    # address with another link.
    for host in hosts:
        host.sh("ip", "address", "add", f"fd77::{host.number}/64", "dev", "eth0", "nodad")
    hosts[2].sh("ip", "link", "add", "eth1", "type", "bridge")
    cluster = net.HostCluster(show, hosts, key=key, bind="fe80::1%eth0")
    cluster.start("--discovery", "none")
    cluster.bind = "fd77::2"
    cluster.start("--discovery", "none", "--join", "fe80::1%eth0")
    cluster.wait_all_see_all(20)
    show.say("a node at fd77::2 joins one at fe80::1")
    cluster.bind = "fd77::3"
    lost = cluster.start("--discovery", "none", "--join", "fe80::1%eth1")
    error = cluster.wait("the other interface is told", lambda: lost.ready and provider(lost, "static")["error"], 10)
    show.must("'eth1'" in error, f"--join fe80::1%eth1 from eth0: {error}")


@case("an interface is found by its other names")
def other_names(show):
    hosts = net.hosts(show, 2)
    for host in hosts:
        host.sh("ip", "link", "property", "add", "dev", "eth0", "altname", "the-lan-of-this-town-17")
    cluster = net.HostCluster(show, hosts, key=show.key_file(), bind="the-lan-of-this-town-17")
    cluster.start_all()
    cluster.wait_all_see_all(20)
    show.must(cluster.live[0].get("/v1/self")["address"] == f"{hosts[0].ip}:7781", "--bind ALTNAME is its address")


# --- 13: reports of the providers ---

@case("a place that never answered is not working, and one of the other family is told")
def honest_providers(show):
    hosts = net.hosts(show, 2, ipv6=True)
    cluster = net.HostCluster(show, hosts, key=show.key_file())
    alone = cluster.start("--discovery", "none", "--join", "10.77.0.99", "--join", hosts[0].ip)
    cluster.wait("it is ready", lambda: alone.ready, 10)
    seen = net.wait_for("it has tried", lambda: (line := provider(alone, "static"))["found"] and line, 10)
    show.must(seen["state"] == "waiting", f"nobody there: {seen['state']}, {seen['error']}")
    other = cluster.start("--discovery", "none", "--join", f"{hosts[0].ip},fd77::1")
    cluster.wait_all_see_all(20)
    seen = provider(other, "static")
    show.must(seen["error"] and "fd77::1" in seen["error"] and "IPv6" in seen["error"],
              f"an IPv6 place of an IPv4 node: {seen['state']}, {seen['error']}")
    third = net.Host(show, 9)
    good = cluster.start("--discovery", "none", "--join", hosts[0].ip, host=third)
    cluster.wait_all_see_all(20)
    net.wait_for("a place that answered: working", lambda: provider(good, "static")["state"] == "working", 20)


# --- 14: the choice of an address ---

@case("a node bound by auto starts beside Docker, libvirt and their like")
def beside_docker(show):
    hosts = net.hosts(show, 2)
    key = show.key_file()
    bridges = {"docker0": "172.17.0.1/16", "br-0123456789ab": "172.18.0.1/16", "virbr0": "192.168.122.1/24",
               "spare": "10.200.0.1/24"}
    for place in ("auto", "0.0.0.0"):
        cluster = net.HostCluster(show, hosts, key=key, bind=place)
        cluster.start_all()
        cluster.wait_all_see_all(20)
        if place == "auto":
            for name, address in bridges.items():
                hosts[1].sh("ip", "link", "add", name, "type", "bridge")
                hosts[1].sh("ip", "address", "add", address, "dev", name)
                hosts[1].sh("ip", "link", "set", name, "up")
            # The same again, with a container on this host.
            hosts[1].sh("ip", "link", "add", "veth0a1b2c3", "type", "veth", "peer", "name", "inner")
            hosts[1].sh("ip", "link", "set", "veth0a1b2c3", "master", "docker0", "up")
        cluster.live[1].process.kill()
        cluster.gone(cluster.live[1])
        again = cluster.start(host=hosts[1])
        cluster.wait_all_see_all(20)
        told = again.get("/v1/self")["address"]
        show.must(told == f"{hosts[1].ip}:7781", f"--bind {place} beside {', '.join(bridges)}: {told}")
        cluster.end()


@case("--bind takes a subnet: the own address in it, or a message that lists what there is")
def subnets(show):
    hosts = net.hosts(show, 2)
    hosts[0].sh("ip", "address", "add", "10.78.0.1/24", "dev", "eth0")
    hosts[0].sh("ip", "address", "add", "10.78.0.2/24", "dev", "eth0")
    cluster = net.HostCluster(show, hosts, key=show.key_file(), bind="10.77.0.0/24")
    cluster.start_all()
    cluster.wait_all_see_all(20)
    told = cluster.live[0].get("/v1/self")["address"]
    show.must(told == f"{hosts[0].ip}:7781", f"--bind 10.77.0.0/24: {told}")
    cluster.end()
    for subnet, expected, parts in (("10.99.0.0/24", None, ("address_awaited", hosts[0].ip, "10.78.0.1")),
                                    ("10.78.0.0/24", 78, ("10.78.0.1", "10.78.0.2"))):
        code, said = start(show, hosts[0], "--bind", subnet)
        show.must(code == expected and all(part in said for part in parts), f"--bind {subnet}: exit {code}, {said[:240]}")


# --- 15: dui doctor ---

@case("the doctor in the place of a dead node finds no phantoms")
def no_phantoms(show):
    hosts = net.hosts(show, 3)
    key = show.key_file()
    cluster = net.HostCluster(show, hosts, key=key)
    cluster.start_all()
    cluster.wait_all_see_all(20)
    # The others search for the dead node by packet and by stream. So they find the doctor.
    cluster.live[0].process.kill()
    flags = ("--bind", hosts[0].ip, "--key-file", key)
    runs = [doctor(show, hosts[0], *flags) for _ in range(17)]
    wrong = [str(findings) for code, findings, _ in runs if code or findings]
    show.must(not wrong, f"17 runs, {len(wrong)} with findings" + listed(wrong))


@case("a foreign cluster on the same network is a note, and nothing is wrong")
def foreign_cluster(show):
    hosts = net.hosts(show, 5)
    ours, theirs = show.key_file(), show.key_file("theirs")
    cluster = net.HostCluster(show, hosts[:2], key=ours)
    cluster.start_all()
    cluster.wait_all_see_all(20)
    for what, key in (("with a key of its own", theirs), ("with our key", ours)):
        blue = net.HostCluster(show, hosts[2:4], key=key, name="blue", tag="blue")
        blue.start_all()
        blue.wait_all_see_all(20)
        for who, host in (("a member", hosts[0]), ("a host without a node", hosts[4])):
            runs = [doctor(show, host, "--bind", host.ip, "--key-file", ours) for _ in range(5)]
            wrong = [str(findings) for code, findings, _ in runs if code or findings]
            show.must(not wrong, f"{what}, asked of {who}: 5 runs, {len(wrong)} with findings" + listed(wrong))
            notes = {note for _, _, some in runs for note in some}
            show.must(any("other_cluster" in note for note in notes), f"and noted: {sorted(notes)[:3]}")
        blue.end()


if __name__ == "__main__":
    cases.run("finding", __doc__)
