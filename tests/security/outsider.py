"""A host without the key attacks a cluster in several ways, and then in all ways
together. The nodes must work as before.

There are three managers and two workers. Each has its own host, and may open 1,024
files. A sixth host on the same network sends packets with forged senders, and sends
recorded packets again. It also opens connections to every port of every node. See
`outsider_udp.py` and `outsider_tcp.py`. Each attack takes two minutes. Meanwhile the
show runs ordinary commands on one node after another. They read the health and the
members, and write an entry that all nodes must acknowledge. All this is done to a
cluster of `dui init`, and then to one with key files.
"""

import argparse
import pathlib
import subprocess
import time

from tests.harness import faults, lab, net, scales, verdict

MANAGERS, NODES = 3, 5
FILES = 1_024
FLOOD, SENDERS, BEACONS = 40_000, 4, 2_000
CONNECTIONS = 600
ANSWER_S_MAX = 1.0
ATTACK_S = 120

TCP = {kind: [("outsider_tcp", CONNECTIONS, kind)] for kind in ("idle", "slow", "half", "tls")}
UDP = {
    # One process is not fast enough.
    "forged packets": [("outsider_udp", "flood", FLOOD // SENDERS, "KEY")] * SENDERS,
    "replayed beacons": [("outsider_udp", "beacons", BEACONS, "RECORD")],
}
ATTACKS = {**UDP, **{f"{kind} connections": attack for kind, attack in TCP.items()}}
ATTACKS["all of it"] = sum((attack for attack in ATTACKS.values() if attack is not TCP["tls"]), [])
KINDS = ("init", "key-files")


def main(show):
    top = show.dir
    for kind in ARGS.kinds:
        show.say(f"     a cluster of {kind}:")
        lab.enter_namespace()
        show.dir = top / kind
        show.dir.mkdir()
        try:
            play(show, key_files=kind == "key-files")
        finally:
            show.end_processes()
            show.dir = top


def play(show, key_files):
    hosts = net.hosts(show, NODES + 1)
    town = faults.Managers(show, hosts[:NODES], None, MANAGERS, key_files, wrap=net.with_files(FILES))
    cluster, outsider = town.cluster, hosts[NODES]
    # Record the beacons at the start. Nodes that know one another send hardly any beacons.
    record = show.dir / "beacons"
    recorder = show.spawn(outsider.inside(*lab.module("tests.security.outsider_udp"), "record", record,
                                          *[host.ip for host in hosts[:NODES]]))
    net.wait_for("the outsider listens", record.exists, 10)
    for host in town.hosts:
        town.start(host)
    cluster.wait_all_see_all(60)
    cluster.wait("all name one leader", cluster.leader, 30)
    recorder.kill()
    heard = len(record.read_text().splitlines())
    show.must(heard > 0, f"{heard} beacons recorded")
    ask(show, cluster, 10)
    for name in ARGS.only or ATTACKS:
        # With key files, no port has TLS.
        if not (key_files and ATTACKS[name] is TCP["tls"]):
            attack(show, cluster, outsider, name)
    cluster.confirm(show)


def attack(show, cluster, outsider, name):
    """Runs one attack, and then waits for a minute. Checks the effect on users."""
    before = {node: scales.memory_mib(node.process.pid) for node in cluster.live}
    cluster.read()
    began, seconds = time.time(), ARGS.seconds
    attackers = [start(show, cluster, outsider, *argv) for argv in ATTACKS[name]]
    took, failed = ask(show, cluster, seconds)
    files = max(len(list(pathlib.Path(f"/proc/{node.process.pid}/fd").iterdir())) for node in cluster.live)
    show.say(f"     {name}: {files} open files at most in the end")
    ended, sent = time.time(), 0
    for attacker, log in attackers:
        alive = attacker.wait(0) is None
        attacker.signal(15)
        attacker.wait(10)
        said = log.read_text().strip()
        show.say(f"     {name}: {said.splitlines()[-1] if said else '(nothing said)'}")
        show.must(alive and attacker.exit == 0, f"{name}: the outsider went on to the end")
        sent += int(said.split()[0]) if said.endswith(" sent") else 0
    wanted = sum(argv[2] for argv in ATTACKS[name] if argv[0] == "outsider_udp")
    if wanted:
        rate = sent / (ended - began)
        show.must(rate >= 0.9 * wanted, f"{name}: {rate:,.0f} packets a second were sent; at least 90 % of {wanted:,}")
    for command, samples in took.items():
        worst = max(samples)
        median = sorted(samples)[len(samples) // 2]
        text = f"{name}: dui {command}: median {lab.ms(median):.0f} ms, worst {lab.ms(worst):.0f} ms of {len(samples)}"
        if command == "put":
            show.say(f"     {text}")
        else:
            show.must(worst <= ANSWER_S_MAX, f"{text}; limit {lab.ms(ANSWER_S_MAX):.0f} ms")
    show.must(not failed, f"{name}: every command succeeded{lab.listed(failed)}")
    cluster.read()
    gone = [f"{node.name}: {line['member']}" for node in cluster.live
            for line in node.events("member_failed") if line["at"] >= began]
    show.must(not gone, f"{name}: nobody failed{lab.listed(gone)}")
    scales.judge_recovery(show, name, before)


def start(show, cluster, outsider, script, *argv):
    """Starts a process on the attacker's host. Returns the process and its log."""
    key = cluster.live[0].get("/v1/self")["key"]
    argv = [{"KEY": key, "RECORD": show.dir / "beacons"}.get(arg, arg) for arg in argv] + [node.host.ip for node in cluster.live]
    log = show.dir / f"outsider-{len(show.processes)}.txt"
    command = outsider.inside(*lab.module(f"tests.security.{script}"), *argv)
    return show.spawn(command, str(log)), log


def ask(show, cluster, seconds):
    """Runs the users' commands on one node after another. Returns how long they
    took, and which ones failed.
    """
    took, failed, number, end = {"health": [], "members": [], "put": []}, [], 0, time.monotonic() + seconds
    while time.monotonic() < end:
        node = cluster.live[number % len(cluster.live)]
        number += 1
        for command, *argv in (["health"], ["members"], ["put", f"outsider/{number % 100}", number, "--ack", "all"]):
            before = time.monotonic()
            # A worker's own token may not write.
            words = node.host.access.command(show.binary, command) if command == "put" else [show.binary, command]
            done = subprocess.run(node.host.inside(*words, *argv), capture_output=True, text=True)
            took[command].append(time.monotonic() - before)
            if done.returncode != 0:
                failed.append(f"{command} at {node.name}: {done.stderr.strip()[:200]}")
        time.sleep(0.2)
    return took, failed


parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
parser.add_argument("--only", action="append", choices=ATTACKS, help="one attack; the show is all of them")
parser.add_argument("--kinds", nargs="+", choices=KINDS, default=KINDS, help="of clusters")
parser.add_argument("--seconds", type=float, default=ATTACK_S, help="of each attack")
if __name__ == "__main__":
    ARGS = parser.parse_args()
    if ARGS.only or ARGS.seconds < ATTACK_S or set(ARGS.kinds) != set(KINDS):
        verdict.trial(f"a full run has both kinds of cluster and every attack, for {ATTACK_S} s each")
    verdict.run("outsider", main, limits=[
        f"{' and '.join(ARGS.kinds)}: a host without the key, {FILES:,} open files for each node, {ARGS.seconds:.0f} s each and then all together: "
        f"{FLOOD:,} packets a second from forged sources, {BEACONS:,} replayed beacons a second, "
        f"{CONNECTIONS} idle, {CONNECTIONS} slow and {CONNECTIONS} half-open connections to each port of each node",
        f"nobody failed, `dui health` and `dui members` in {ANSWER_S_MAX:.0f} s, every `dui put --ack all` acknowledged, "
        f"memory within 10 % after at most {scales.RECOVERY_S} s",
    ])
