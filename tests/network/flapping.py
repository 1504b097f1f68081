"""One of ten members can send, but cannot be reached. This must cost the other nodes little.

Their views must stop changing, and their logs must stay short. Three clusters run side
by side for five minutes. In each cluster, nine nodes are healthy. The tenth node has
one of three problems. In the first cluster, it advertises the address of another host,
which refuses its packets. In the second cluster, it is behind a NAT that forwards
nothing, and advertises the router's address. In the third cluster, its firewall only
accepts answers, and rejects everything else.
"""

import pathlib
import time

from tests.harness import lab, net, verdict

MINUTES = 5
HEALTHY = 9
MANAGERS = 3
LINES_PER_MINUTE = 10
CPU_PERCENT = 0.5
QUIET_S = 120


def main(show):
    scenes = [Scene(show, number, *kind) for number, kind in enumerate(
        [("a wrong address", wrong), ("NAT without forwarding", nat), ("an own firewall", firewall)])]
    for scene in scenes:
        scene.settle()
    for scene in scenes:
        scene.begin()
    for minute in range(1, MINUTES + 1):
        lab.pause(max(0, scenes[-1].began + 60 * minute - time.time()))
    for scene in scenes:
        scene.judge(show)


class Scene:
    """A cluster on its own network. `make_odd` creates the tenth node with its problem."""

    def __init__(self, show, number, label, make_odd):
        self.show, self.label, self.make_odd = show, label, make_odd
        self.bridge, self.net = f"br{number}", 77 + number
        self.hosts = net.hosts(show, HEALTHY, bridge=self.bridge, net=self.net)
        self.cluster = net.HostCluster(show, self.hosts, key=show.key_file(f"key{number}"), tag=f"-{number}")
        for place, host in enumerate(self.hosts):
            manager = place < MANAGERS
            flags = ["--expect", str(MANAGERS), "--ephemeral"] if manager else []
            self.cluster.start(*flags, host=host, role="manager" if manager else "worker")

    def settle(self):
        self.cluster.wait_all_see_all(60)
        self.cluster.wait("all name one leader", self.cluster.leader, 30)
        self.healthy = list(self.cluster.live)

    def begin(self):
        lab.pause(3)
        self.cluster.read()
        self.cpu, self.began = self.cpu_s(), time.time()
        self.odd = self.make_odd(self)

    def cpu_s(self):
        """The CPU time of each healthy node with all its threads, in seconds."""
        return [sum(int((task / "schedstat").read_text().split()[0])
                    for task in pathlib.Path(f"/proc/{node.process.pid}/task").iterdir()) / 1e9
                for node in self.healthy]

    def judge(self, show):
        elapsed = time.time() - self.began
        percent = [(after - before) / elapsed * 100 for before, after in zip(self.cpu, self.cpu_s())]
        self.cluster.read()
        what = f"{self.label}: "
        most = 0
        for node in self.healthy:
            lines = [line for line in node.lines if line["at"] >= self.began]
            minutes = [sum(60 * minute <= line["at"] - self.began < 60 * (minute + 1) for line in lines)
                       for minute in range(MINUTES)]
            most = max(most, *minutes)
            kinds = " ".join(line["event"] for line in lines[:20])
            show.say(f"     {what}{node.name}: lines a minute {minutes}: {kinds}")
        show.must(most <= LINES_PER_MINUTE, f"{what}at most {LINES_PER_MINUTE} lines a minute on each "
                  f"healthy node; the most are {most}")
        show.judge(f"{what}CPU of a healthy node", [1000 * one for one in percent], "thousandths of a percent of a core",
                   worst_max=1000 * CPU_PERCENT)
        late = [f"{node.name}: {line['event']} {line.get('member', '')}" for node in self.healthy
                for line in node.lines
                if line["at"] >= time.time() - QUIET_S and line["event"].startswith(("member_", "view_", "leader_"))]
        show.must(not late, f"{what}no news of members in the last {QUIET_S} s" + lab.listed(late))
        states = {node.name: [m["state"] for m in node.get("/v1/members")["members"]
                              if m["name"] == self.odd.name] for node in self.healthy}
        show.must(all(state == ["alive"] for state in states.values()),
                  f"{what}every healthy node holds it alive" + ("" if all(
                      state == ["alive"] for state in states.values()) else f": {states}"))
        told = [sum(line["at"] >= self.began for line in node.events("member_unreachable")) for node in self.healthy]
        show.say(f"     {what}member_unreachable on each: {told}")
        show.must(max(told) <= 1, f"{what}nobody names its address more than once")
        failed = [f"{node.name}: {line['member']}" for node in self.healthy for line in node.events("member_failed")
                  if line["id"] != self.odd.ready["id"]]
        show.must(not failed, f"{what}nobody else is failed" + lab.listed(failed))


def odd_host(scene, bridge=None, number=10, network=None):
    return net.Host(scene.show, number, bridge=bridge or scene.bridge, net=network or scene.net)


def start_odd(scene, host, *flags):
    node = scene.cluster.start("--join", scene.hosts[0].ip, *flags, host=host)
    net.wait_for("the odd one is ready", lambda: (node.read(), node.ready)[1], 20)
    return node


def wrong(scene):
    """Starts a node that advertises the address of another host. The port is closed there."""
    nobody = odd_host(scene, number=200)
    return start_odd(scene, odd_host(scene), "--advertise", nobody.ip)


def nat(scene):
    """Starts a node behind a NAT. The NAT changes addresses and ports, and forwards
    nothing inwards.
    """
    inner = f"{scene.bridge}i"
    net.network(inner)
    router = odd_host(scene, number=254)
    router.second_cable(inner, "10.99.0.254/24")
    rules = ("table ip nat {\nchain post {\ntype nat hook postrouting priority 100;\n"
             "oifname eth0 masquerade fully-random\n}\n}\n")
    router.sh("nft", "-f", "-", stdin=rules)
    host = odd_host(scene, bridge=inner, network=99)
    host.sh("ip", "route", "add", "default", "via", "10.99.0.254")
    return start_odd(scene, host, "--advertise", router.ip)


def firewall(scene):
    """Starts a node whose firewall rejects all packets that are not answers."""
    host = odd_host(scene)
    host.nft(("input", "iifname eth0 ct state established,related accept"),
             ("input", "iifname eth0 meta l4proto tcp reject with tcp reset"),
             ("input", "iifname eth0 meta l4proto udp reject"))
    return start_odd(scene, host)


if __name__ == "__main__":
    verdict.run("flapping", main, limits=[
        f"among ten, {MINUTES} minutes each, side by side: at most {LINES_PER_MINUTE} log lines a minute and "
        f"{CPU_PERCENT} % of a core on each healthy node",
        f"no news of members in the last {QUIET_S} s, the member alive, and named unreachable once at most",
    ])
