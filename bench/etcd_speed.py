"""Consistent entries beside etcd: requests per second, delays of watches, CPU time and memory.

Both run on the same disk, and are asked in turn. `h2load` makes the puts and gets: it needs the
least CPU time for a request, and the members need the rest of the machine. It sends the same bytes
again and again, and knows nothing of watches and leases. So `etcd-load` has these, with etcd's own
client. The revision of the entries counts the puts, because h2load sees no error of gRPC.
"""

import base64
import os
import pathlib
import re
import shutil
import socket
import statistics
import subprocess
import tempfile
import time

from tests.harness import crowd, lab, net, nodes, peers, scales, stores, verdict

ROUNDS = verdict.scaled(3)
SECONDS = verdict.scaled(2)
# At least this many times the puts of etcd, by members and clients.
PUTS_MIN = {1: {1: 1.2, 64: 1.8, 256: 1.6}, 3: {1: 1.5, 64: 2.5, 256: 2.0}}
GET_CLIENTS, GETS_MIN = 64, 2.5
# At most this share of the times from a put to its event.
DELAYS = verdict.scaled(1_000)
DELAY_MAX = {"p50_ms": 0.6, "p99_ms": 1.0}
WATCHES = verdict.scaled(10_000)
HOLD_S, HOLD_CPU_MAX = verdict.scaled(4), 0.5
KEYS, MEMORY_MAX = verdict.scaled(1_000_000), 1.0
# A fixed number of large puts stays below the quota of both stores.
LARGE_KIB, LARGE_CLIENTS, LARGE_PUTS = 64, 16, verdict.scaled(1_600, least=16)
# A round trip passes four cables.
CABLE_MS = 1
OURS, THEIRS = "dui", "etcd"
KEY, TEXT = b"speed", b"x" * stores.VALUE


def main(show):
    peers.etcd()
    peers.installed("h2load")
    loader = stores.Loader(show)
    show.binary = lab.binary()
    lab.enter_namespace()
    for name, message in (("put", field(1, KEY) + field(2, TEXT)), ("get", field(1, KEY)),
                          ("large", field(1, b"large") + field(2, os.urandom(LARGE_KIB << 10)))):
        (show.dir / name).write_bytes(b"\0" + len(message).to_bytes(4, "big") + message)
    # On the disk of the repository; the show's own directory is in memory.
    disk = pathlib.Path(tempfile.mkdtemp(prefix="etcd-speed-", dir=lab.out()))

    def start(name, members):
        """A fresh cluster."""
        place = disk / f"{name}-{members}"
        if name == OURS:
            return stores.Dui(show, members, place, 20_000)
        return stores.Etcd(show, members, place, 21_000)

    names = [OURS, THEIRS]
    try:
        for members in PUTS_MIN:
            running = {name: start(name, members) for name in names}
            speeds(show, running, members, loader)
            for store in running.values():
                store.end()
        hold(show, names, start, loader)
        memory(show, names, start, loader)
        distant(show, disk)
    finally:
        show.end_processes()
        shutil.rmtree(disk, ignore_errors=True)


def speeds(show, running, members, loader):
    """Measures puts, gets and watches. All requests go to the leader of the cluster."""
    def rate(what, measure, least=None):
        rates = alternate(running, lambda place: {"/s": measure(place)})
        compare(show, rates["/s"], f"{size}: {what}", "/s", least=least)

    size = counted(members, "member")
    for clients, least in PUTS_MIN[members].items():
        rate(f"put, {counted(clients, 'client')}", lambda place, clients=clients: puts(show, place, clients), least)
    rate(f"linearizable get, {GET_CLIENTS} clients", lambda place: gets(show, place), GETS_MIN)
    delays = alternate(running, lambda place: loader.run("delays", DELAYS, [place]))
    for percentile, most in DELAY_MAX.items():
        what = f"{size}: from a put to its watch event, {percentile.removesuffix('_ms')}"
        compare(show, delays[percentile], what, "ms", most=most)
    # These come last, because the snapshots after them would disturb other samples.
    rate(f"put of {LARGE_KIB} KiB, {LARGE_CLIENTS} clients",
         lambda place: puts(show, place, LARGE_CLIENTS, "large", LARGE_PUTS))


def distant(show: verdict.Show, disk: pathlib.Path) -> None:
    """Puts when each member has a host with a slow cable. The clients are on the host of the leader."""
    hosts = net.hosts(show, 3)
    net.sh("ip", "address", "add", "10.77.0.254/24", "dev", net.BRIDGE)
    for host in hosts:
        host.worsen(delay_ms=CABLE_MS)
    rates: dict[int, dict[str, list[float]]] = {1: {}, 64: {}}
    trips = []
    for name, kind in (OURS, stores.DuiOnHosts), (THEIRS, stores.EtcdOnHosts):
        store = kind(show, hosts, disk / name)
        leader = hosts.index(store.leader())
        with hosts[leader].entered():
            for clients, samples in rates.items():
                samples[name] = [puts(show, store.places[leader], clients) for _ in range(ROUNDS)]
            for _ in range(ROUNDS):
                began = time.monotonic()
                socket.create_connection((hosts[leader - 1].ip, stores.STORE_PORT), timeout=10).close()
                trips.append(lab.ms(time.monotonic() - began))
        store.end()
    for clients, samples in rates.items():
        what = f"3 members, round trip of {statistics.median(trips):.0f} ms: put, {counted(clients, 'client')}"
        compare(show, samples, what, "/s")


def counted(count: int, noun: str) -> str:
    return f"{count} {noun}" + ("" if count == 1 else "s")


def alternate(running, measure):
    """Measures all clusters in turn. Returns their samples by figure and name."""
    samples = {}
    for number in range(ROUNDS):
        names = list(running)[number % len(running):] + list(running)[:number % len(running)]
        for name in names:
            store = running[name]
            for figure, sample in measure(store.places[store.leader()]).items():
                samples.setdefault(figure, {}).setdefault(name, []).append(sample)
    return samples


def compare(show, samples, what, unit, least=None, most=None, table="consistent"):
    """Records a figure. If there is a limit, it applies to the ratio of the medians."""
    show.figure(table, what, unit, samples[OURS], THEIRS, samples[THEIRS])
    ratio = statistics.median(samples[OURS]) / statistics.median(samples[THEIRS])
    if least:
        show.must(ratio >= least, f"{what}: {ratio:.2f} times that of etcd; at least {least}")
    if most:
        show.must(ratio <= most, f"{what}: {ratio:.2f} times that of etcd; at most {most}")


def puts(show, place, clients, file="put", count=0):
    """Puts per second. With `count`, the sample ends after this many puts."""
    before, began = revision(place), time.monotonic()
    h2load(show, place, clients, file, "Put", f"-n{count}" if count else f"-D{SECONDS}")
    done = revision(place) - before
    if done < count:
        raise nodes.FellShort(f"only {done} of {count} puts at {place} succeeded")
    return done / (time.monotonic() - began)


def gets(show, place):
    """Linearizable gets per second, if all of them got the value."""
    said = h2load(show, place, GET_CLIENTS, "get", "Range", f"-D{SECONDS}")
    done = int(re.search(r"(\d+) succeeded", said)[1])
    received = int(re.search(r"\((\d+)\) data", said)[1])
    if received < done * stores.VALUE:
        raise nodes.FellShort(f"{done} gets at {place} got only {received} bytes")
    return done / SECONDS


def h2load(show, place, clients, file, method, end):
    """Sends this request on as many connections as there are clients, one at a time on each."""
    return subprocess.run(
        ["h2load", "-t1", f"-c{clients}", "-m1", end, f"--data={show.dir / file}",
         "-H", "content-type: application/grpc", "-H", "te: trailers", f"http://{place}/etcdserverpb.KV/{method}"],
        capture_output=True, text=True, check=True).stdout


def revision(place):
    """The number of changes so far."""
    answer = stores.call(place, "kv/range", {"key": base64.b64encode(KEY).decode()})
    return int(answer["header"]["revision"])


def field(number, text):
    """A field of a message of Protocol Buffers with these bytes."""
    head, length = [number << 3 | 2], len(text)
    while length >= 128:
        head.append(length & 127 | 128)
        length >>= 7
    return bytes([*head, length]) + text


def hold(show, names, start, loader):
    """CPU time while clients keep watches and leases, and change a hundred keys a second."""
    samples = {}
    for name in names:
        store = start(name, 1)
        store.leader()
        clients = loader.start("hold", WATCHES, store.places)
        clock = crowd.cpu_clock(store.members[0].pid)
        samples[name] = []
        for _ in range(ROUNDS):
            before = time.clock_gettime(clock)
            lab.pause(HOLD_S)
            samples[name].append((time.clock_gettime(clock) - before) / HOLD_S * 100)
        clients.end()
        store.end()
    compare(show, samples, f"1 member: CPU time for {WATCHES:,} watches, {WATCHES // 10:,} leases and 100 puts/s",
            "% of a core", most=HOLD_CPU_MAX)


def memory(show, names, start, loader):
    """Memory with a million keys."""
    samples = {}
    for name in names:
        store = start(name, 1)
        store.leader()
        loader.run("fill", KEYS, store.places)
        lab.pause(scales.SETTLE_S)
        for kind, mib in scales.footprint_mib(store.members[0].pid).items():
            samples.setdefault(kind, {})[name] = [mib]
        store.end()
    for kind, most in (scales.ANONYMOUS, None), (scales.PSS, MEMORY_MAX):
        compare(show, samples[kind], f"a manager with {KEYS:,} consistent entries: {kind}", "MiB", most=most,
                table="memory")


if __name__ == "__main__":
    verdict.run("etcd-speed", main, namespace=False, limits=[
        f"values of {stores.VALUE} bytes, {SECONDS} s a sample; the limits are multiples of etcd's median",
        *(f"{counted(members, 'member')}: puts at "
          + ", ".join(f"{counted(clients, 'client')} >= {least}" for clients, least in limits.items())
          + f"; gets at {GET_CLIENTS} >= {GETS_MIN}" for members, limits in PUTS_MIN.items()),
        f"put to event: median <= {DELAY_MAX['p50_ms']}, p99 <= {DELAY_MAX['p99_ms']}",
        f"{WATCHES:,} watches and {WATCHES // 10:,} leases: CPU time <= {HOLD_CPU_MAX}; "
        f"{KEYS:,} keys: PSS <= {MEMORY_MAX}",
    ])
