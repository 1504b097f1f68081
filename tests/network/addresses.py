"""Addresses: nodes refuse impossible addresses, and a refused packet does not always mean a crash.
"""

import pathlib
import time

from tests.harness import cases, lab, net
from tests.harness.cases import case

OWN = "10.99.0.7"


@case("an address that can never work is refused at the start, with a remedy")
def refused_at_start(show):
    net.sh("ip", "link", "add", "d0", "type", "veth", "peer", "name", "d1")
    net.sh("ip", "address", "add", f"{OWN}/24", "brd", "+", "dev", "d0")
    net.sh("ip", "address", "add", "fd99::7/64", "dev", "d0", "nodad")
    for end in ("d0", "d1"):
        net.sh("ip", "link", "set", end, "up")
    told = ["127.0.0.1", "127.0.0.9", "lo", "localhost", "10.99.0.255", "10.99.0.0",
            "255.255.255.255", "224.0.0.1", "0.0.0.0", "::ffff:127.0.0.1", "::ffff:10.99.0.255",
            "::ffff:224.0.0.1", "::ffff:0.0.0.0"]
    pairs = [(bind, address) for bind in (OWN, "0.0.0.0") for address in told]
    pairs += [("fd99::7", address) for address in ("::1", "ff12::7791", "::", "fe80::1", "::ffff:127.0.0.1")]
    pairs += [(bind, None) for bind in ("10.99.0.255", "255.255.255.255", "224.0.0.1", "ff12::7791",
                                        "::ffff:224.0.0.1", "::ffff:10.99.0.255")]
    pairs += [(bind, OWN) for bind in ("10.99.0.255", "224.0.0.1")]
    started, unhelpful = [], []
    for bind, address in pairs:
        code, text = start(show, bind, address)
        what = f"--bind {bind}" + (f" --advertise {address}" if address else "")
        if code != 78:
            started.append(f"{what}: {code}")
        elif ("--advertise" if address and bind in (OWN, "0.0.0.0", "fd99::7") else "--bind") not in text:
            unhelpful.append(f"{what}: {text}")
    show.say(f"{len(pairs)} starts, {len(pairs) - len(started)} refused")
    show.must(not started, "exit code 78 for each" + lab.listed(started))
    show.must(not unhelpful, "each names the flag that helps" + lab.listed(unhelpful))
    good = [(OWN, None), (f"::ffff:{OWN}", None), ("0.0.0.0", OWN), (OWN, "203.0.113.9"), ("d0", None)]
    ended = [f"{pair}: {end}" for pair in good if (end := start(show, *pair))[0] is not None]
    show.must(not ended, "what can work starts" + lab.listed(ended))


def start(show, bind, address):
    """The exit code of a node, and its output. The code is None if the node runs."""
    log = show.dir / f"start-{len(show.processes)}.log"
    argv = [show.binary, "run", "--insecure", "--role", "worker", "--bind", bind,
            "--discovery", "none", "--log-format", "json"]
    node = show.spawn(argv + (["--advertise", address] if address else []), str(log))
    deadline = time.monotonic() + 10
    while time.monotonic() < deadline and node.wait(0.02) is None:
        if '"event":"ready"' in log.read_text():
            node.kill()
            return None, log.read_text()
    return node.wait(0), log.read_text().strip()


@case("a member that speaks is not crashed by refusals of the address that it tells")
def wrong_address(show):
    cluster = show.cluster(own_addresses=False)
    healthy = [cluster.start("--role", "worker", "--name", name) for name in ("ann", "bo")]
    cluster.wait_all_see_all(20)
    cluster.read()
    before = [len(node.lines) for node in healthy]
    cluster.start("--role", "worker", "--name", "cy", "--advertise", "127.0.0.77")
    lab.pause(25)
    cluster.read()
    for node, lines in zip(healthy, before):
        events = [line["event"] for line in node.lines[lines:]]
        unreachable = [line for line in node.lines[lines:] if line["event"] == "member_unreachable"]
        show.say(f"{node.name} logged {len(events)} lines in 25 s: {' '.join(events[:12])}")
        show.must(len(events) <= 10, f"{node.name} logs at most 10 lines")
        show.must(len(unreachable) == 1 and "--advertise" in unreachable[0].get("remedy", ""),
                  f"{node.name} names the address once, with a remedy")
        states = {member["name"]: member["state"] for member in node.get("/v1/members")["members"]}
        show.must(states.get("cy") == "alive", f"{node.name} holds it alive: {states}")
        story = node.get("/v1/members/cy/why")["story"]
        show.must(any(line["what"] == "unreachable" for line in story),
                  f"`dui why` at {node.name} says so: {[line['what'] for line in story]}")


@case("forged port unreachables from a host without the key make nobody failed")
def forged(show):
    hosts = net.hosts(show, 4)
    cluster = net.HostCluster(show, hosts[:3], key=show.key_file())
    cluster.start_all()
    cluster.wait_all_see_all(20)
    cluster.read()
    began = time.time()
    forge(show, hosts[3], 2_000, cluster.live[0], cluster.live[1:])
    lab.pause(10)
    cluster.read()
    failed = [line["member"] for node in cluster.live
              for line in node.events("member_failed") if line["at"] >= began]
    show.say(f"member_failed in 10 s of 2,000 a second: {len(failed)}")
    show.must(not failed, "nobody is failed")
    # Nodes must still notice a real crash as fast as always.
    victim = cluster.live[2]
    cluster.gone(victim)
    killed = victim.process.kill()
    last = cluster.wait("the crash is known", lambda: cluster.last(
        "member_failed", cluster.live, killed, id=victim.id), 10)
    show.say(f"kill -9 meanwhile: known by the last after {lab.ms(last - killed):.0f} ms")
    show.must(last - killed < 2, "a crash is known within 2 s all the same")


def forge(show, host, per_second, victim, others):
    """Starts a flood of forged packets from a host. Returns the process."""
    script = pathlib.Path(lab.HERE) / "forger.py"
    fingerprint = victim.get("/v1/self").get("key") or "00000000"
    return show.spawn(host.inside("/usr/bin/env", "python3", script, per_second, fingerprint,
                                  victim.host.ip, *[node.host.ip for node in others]),
                      str(show.dir / "forged.txt"))


if __name__ == "__main__":
    cases.run("addresses", __doc__)
