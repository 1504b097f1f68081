"""`dui doctor` must find why nodes cannot reach one another: each cause, and each pair of causes.

Three hosts have the same key. Each cause is at the first host, or at a fourth host that
is not a member. `dui doctor --json` runs on the first host. It must report exactly
these causes. The firewalls are at the bridge, so no host can see them. There is also a
test with a cause that the doctor does not know.
"""

import glob
import itertools
import json
import subprocess
import time

from tests.harness import lab, net, verdict

PEER_PORT = 7781
CLOCK_OFF = "+10m"
DOCTOR_S = 30


class Cause:
    """A cause, and the code with which the doctor must report it.

    `flags` are for the first host's node and for the doctor. `wrap` changes how
    both are started. `cut` has the firewall rules of the bridge. With `apart`, the
    first node cannot join the cluster. `stranger` starts the node of a fourth host.
    """

    def __init__(self, code, flags=(), wrap=None, cut=(), mtu=None, apart=False, taken=False,
                 stranger=None):
        self.code, self.flags, self.wrap, self.cut = code, flags, wrap, cut
        self.mtu, self.apart, self.taken, self.stranger = mtu, apart, taken, stranger


def causes(first):
    """All causes, by their names. `first` is the port of the first host at the bridge."""
    def both(match):
        return tuple(f'{side}ifname "{first}" {match} drop' for side in ("i", "o"))
    return {
        "multicast": Cause("multicast_blocked", cut=both("ip daddr 239.255.77.91")),
        "udp": Cause("udp_blocked", cut=both(f"udp dport {PEER_PORT}") + both(f"udp sport {PEER_PORT}")),
        "cluster": Cause("other_cluster", flags=("--cluster", "green"), apart=True),
        "key": Cause("other_key", stranger="key"),
        "own key": Cause("other_key", apart=True),
        "name": Cause("name_unresolved", flags=("--join", "nobody.example")),
        "port": Cause("port_taken", taken=True, apart=True),
        "clock": Cause("clock_off", wrap=faketime),
        "mtu": Cause("mtu", mtu=900),
    }


def faketime(argv):
    """A command that runs `argv` with a wrong clock.

    The program `faketime` is not used, because it would remain the parent of the
    process. The released binary is static, and cannot load the library. So this
    runs a test build of the same source.
    """
    library = next(iter(glob.glob("/usr/lib/*/faketime/libfaketime.so.1")), None)
    if not library:
        raise lab.CannotRun("libfaketime is missing: apt-get install faketime")
    return ["/usr/bin/env", f"LD_PRELOAD={library}", f"FAKETIME={CLOCK_OFF}",
            "FAKETIME_DONT_FAKE_MONOTONIC=1", lab.test_binary(), *argv[1:]]


def main(show):
    hosts = net.hosts(show, 4)
    server = net.NameServer(show, hosts[1], "tasks.town", [])
    every = causes(hosts[0].port)
    keys = show.key_file(), show.key_file("other")
    healthy(show, hosts, server, keys)
    one_way(show, hosts, server, keys)
    for name in every:
        examine(show, hosts, server, keys, {name: every[name]})
    for pair in itertools.combinations(every, 2):
        examine(show, hosts, server, keys, {name: every[name] for name in pair})
    unforeseen(show, hosts, server, keys)


class Patient:
    """The first host, with its node and the doctor. The node may not run."""

    def __init__(self, show, hosts, server, keys, wrong):
        self.show, self.hosts, self.server, self.wrong = show, hosts, server, wrong
        self.key = keys[1] if "own key" in wrong else keys[0]
        self.cluster = net.HostCluster(show, hosts[:3], key=keys[0], wrap=server.asked_by)
        self.other = net.HostCluster(show, hosts[3:], key=keys[1], tag="other")
        self.taker = None
        self.flags = [flag for cause in wrong.values() for flag in cause.flags]

    def __enter__(self):
        for host in self.hosts[1:3]:
            self.cluster.start(host=host)
        if any(cause.stranger for cause in self.wrong.values()):
            self.other.start(host=self.hosts[3])
        if any(cause.taken for cause in self.wrong.values()):
            self.take_port()
        else:
            self.first = net.HostCluster(self.show, self.hosts[:1], key=self.key, tag="first", wrap=self.wrap)
            self.first.start(*self.flags)
            self.first.wait("the first is ready", lambda: self.first.live[0].ready, 10)
        if not any(cause.apart for cause in self.wrong.values()):
            ids = lambda: {node.id for node in self.cluster.live if node.ready}
            self.first.wait("the three find each other", lambda: (
                self.cluster.read() is None and len(ids()) == 2
                and ids() <= set(self.first.live[0].view)), 10)
        else:
            self.cluster.wait_all_see_all(10)
        rules = [rule for cause in self.wrong.values() for rule in cause.cut]
        self.cut = bool(rules)
        if rules:
            net.drop("cause", *rules)
        for cause in self.wrong.values():
            if cause.mtu:
                self.hosts[0].sh("ip", "link", "set", "eth0", "mtu", cause.mtu)
        lab.pause(2)
        return self

    def __exit__(self, *_):
        if self.cut:
            net.heal("cause")
        self.hosts[0].sh("ip", "link", "set", "eth0", "mtu", 1500)
        for cluster in (self.cluster, self.other, getattr(self, "first", None)):
            if cluster:
                cluster.end()
        if self.taker:
            self.taker.kill()

    def wrap(self, argv):
        for cause in self.wrong.values():
            if cause.wrap:
                argv = cause.wrap(argv)
        return self.server.asked_by(argv)

    def take_port(self):
        host = self.hosts[0]
        self.taker = self.show.spawn(host.inside(
            "/usr/bin/env", "python3", "-m", "http.server", str(PEER_PORT), "--bind", host.ip))
        deadline = time.monotonic() + 10
        while f"{host.ip}:{PEER_PORT}" not in host.sh("ss", "-Hltn"):
            if time.monotonic() > deadline:
                raise lab.CannotRun("nobody took the port")
            time.sleep(0.05)

    def ask(self, *flags):
        return ask(self.show, self.hosts[0], self.wrap, self.key, *self.flags, *flags)


def ask(show, host, wrap, key, *flags):
    """Runs the doctor on a host. Returns its answer, its exit code and its running time."""
    argv = [show.binary, "doctor", "--json", "--bind", host.ip, "--key-file", str(key), *flags]
    began = time.monotonic()
    done = subprocess.run(host.inside(*wrap(argv)), capture_output=True, text=True, timeout=DOCTOR_S)
    if done.returncode not in (0, 1):
        raise lab.FellShort(f"dui doctor ended with {done.returncode}: {done.stderr.strip()}")
    return json.loads(done.stdout), done.returncode, time.monotonic() - began


def judge(show, what, answer, expected):
    found, code, took = answer
    named = sorted({finding["code"] for finding in found["findings"]})
    expected = sorted(set(expected))
    holds = named == expected and code == (1 if expected else 0) and found["healthy"] == (not expected)
    show.must(holds, f"{what}: named {', '.join(named) or 'nothing'}, exit {code}, {took:.1f} s"
              + ("" if holds else f"; should have been {', '.join(expected) or 'nothing'}"))
    for finding in found["findings"]:
        show.say(f"       {finding['code']}: {finding['subject']}: {finding['detail']}")
        show.say(f"         → {finding['remedy']}")
    return found


def examine(show, hosts, server, keys, wrong):
    expected = [cause.code for cause in wrong.values()]
    # A member that is ahead of its peers refuses shared writes, and the doctor adds the conditions of its node.
    if "clock" in wrong and not any(cause.apart for cause in wrong.values()):
        expected.append("clock_ahead")
    with Patient(show, hosts, server, keys, wrong) as patient:
        judge(show, " and ".join(wrong), patient.ask(), expected)


def healthy(show, hosts, server, keys):
    with Patient(show, hosts, server, keys, {}) as patient:
        found = judge(show, "nothing is wrong", patient.ask(), [])
        tried = [check["name"] for check in found["checks"] if check["state"] == "ok"]
        show.say(f"     tried: {', '.join(tried)}")
        members = {member["name"] for member in patient.cluster.live[0].get("/v1/members")["members"]}
        alone = ask(show, hosts[3], server.asked_by, keys[0])
        judge(show, "nothing is wrong, asked where no node runs", alone, [])
        after = {member["name"] for member in patient.cluster.live[0].get("/v1/members")["members"]}
        show.must(members == after, "the doctor who is no node is in nobody's list")


def one_way(show, hosts, server, keys):
    """If packets only pass in one direction, the doctor must report this direction."""
    first = hosts[0].port
    for side, words in (("i", "from here do not arrive"), ("o", "those from there do not")):
        with Patient(show, hosts, server, keys, {}) as patient:
            net.drop("cause", f'{side}ifname "{first}" udp dport {PEER_PORT} drop')
            patient.cut = True
            found = judge(show, f"UDP blocked {'from' if side == 'i' else 'to'} the first host alone",
                          patient.ask(), ["udp_blocked"])
            told = any(words in finding["detail"] for finding in found["findings"])
            show.must(told, f"it says which way: '{words}'")


def unforeseen(show, hosts, server, keys):
    """A stopped process: its port accepts connections, but nothing answers."""
    with Patient(show, hosts, server, keys, {}) as patient:
        patient.other.key = keys[0]
        node = patient.other.start("--discovery", "none", host=hosts[3])
        patient.other.wait("it is ready", lambda: node.ready, 10)
        pid = int(hosts[3].sh("ss", "-Hltnp", f"sport = :{PEER_PORT}").split("pid=")[1].split(",")[0])
        subprocess.run(["kill", "-STOP", str(pid)], check=True)
        found = judge(show, "a process that is stopped", patient.ask("--join", hosts[3].ip), ["unknown"])
        told = " ".join(finding["detail"] for finding in found["findings"])
        show.must("ruled out" in told and "multicast" in told and "clock" in told,
                  "it says what was ruled out")


if __name__ == "__main__":
    verdict.run("doctor", main, limits=[
        "each cause alone and every pair of them, on hosts in namespaces with a key: exactly these are named, exit 1",
        "nothing is wrong: nothing is named, exit 0",
        "something unforeseen: `unknown`, with what was ruled out",
    ])
