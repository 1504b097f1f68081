"""Consistent entries beside etcd 3.4 and 3.5: requests per second, delays of watches, CPU time and memory.

All three run on the same disk, and are asked in turn. `h2load` makes the puts and gets: it needs the
least CPU time for a request, and the members need the rest of the machine. It sends the same bytes
again and again, and knows nothing of watches and leases. So `etcd-load` has these, with etcd's own
client. The revision of the entries counts the puts, because h2load sees no error of gRPC.
"""

import base64
import pathlib
import re
import shutil
import statistics
import subprocess
import tempfile
import time

from tests.harness import crowd, lab, nodes, scales, stores, verdict

ROUNDS = 3
SECONDS = 4
# At least this many times the puts of etcd, by members and clients.
PUTS_MIN = {1: {1: 1.2, 64: 1.8, 256: 1.6}, 3: {1: 1.5, 64: 2.5, 256: 2.0}}
GET_CLIENTS, GETS_MIN = 64, 2.5
# At most this share of the times from a put to its event.
DELAYS = 2_000
DELAY_MAX = {"p50_ms": 0.6, "p99_ms": 1.0}
WATCHES = 10_000
HOLD_S, HOLD_CPU_MAX = 10, 0.5
KEYS, MEMORY_MAX = 1_000_000, 1.0
OURS = "dui"
KEY, TEXT = b"speed", b"x" * stores.VALUE


def main(show):
    stores.need_etcd()
    lab.need("h2load", "apt-get install nghttp2-client")
    newer = stores.newer_etcd("etcd")
    loader = stores.Loader(show)
    show.binary = lab.binary()
    lab.enter_namespace()
    for name, message in (("put", field(1, KEY) + field(2, TEXT)), ("get", field(1, KEY))):
        (show.dir / name).write_bytes(b"\0" + len(message).to_bytes(4, "big") + message)
    # On the disk of the repository; the show's own directory is in memory.
    disk = pathlib.Path(tempfile.mkdtemp(prefix="etcd-speed-", dir=lab.out()))

    def start(name, members):
        """A fresh cluster."""
        place = disk / f"{name.replace(' ', '-')}-{members}"
        if name == OURS:
            return stores.Dui(show, members, place, 20_000)
        older = name == "etcd 3.4"
        return stores.Etcd(show, members, place, 21_000 if older else 22_000, binary=None if older else newer)

    names = [OURS, "etcd 3.4", "etcd 3.5"]
    try:
        for members in PUTS_MIN:
            running = {name: start(name, members) for name in names}
            speeds(show, running, members, loader)
            for store in running.values():
                store.end()
        hold(show, names, start, loader)
        memory(show, names, start, loader)
    finally:
        show.end_processes()
        shutil.rmtree(disk, ignore_errors=True)


def speeds(show, running, members, loader):
    """Measures puts, gets and watches. All requests go to the leader of the cluster."""
    measures = {f"put at {clients}": (lambda place, clients=clients: puts(show, place, clients), least)
                for clients, least in PUTS_MIN[members].items()}
    measures[f"get at {GET_CLIENTS}"] = (lambda place: gets(show, place), GETS_MIN)
    for what, (measure, least) in measures.items():
        rates = alternate(show, running, f"{members} members, {what}", lambda place: {"/s": measure(place)})
        compare(show, rates["/s"], f"{members} members, {what}", "/s", least=least)
    delays = alternate(show, running, f"{members} members, put to event",
                       lambda place: loader.run("delays", DELAYS, [place]))
    for percentile, most in DELAY_MAX.items():
        compare(show, delays[percentile], f"{members} members, put to event", f" {percentile}", most=most)


def alternate(show, running, what, measure):
    """Measures all clusters in turn. Returns their samples by figure and name."""
    samples = {}
    for number in range(ROUNDS):
        names = list(running)[number % len(running):] + list(running)[:number % len(running)]
        for name in names:
            store = running[name]
            for figure, sample in measure(store.places[store.leader()]).items():
                samples.setdefault(figure, {}).setdefault(name, []).append(sample)
    for figure, by_name in samples.items():
        for name in running:
            show.say(f"     {what}: {name}: " + " ".join(f"{sample:,.2f}" for sample in by_name[name]) + f" {figure}")
    return samples


def compare(show, samples, what, unit, least=None, most=None):
    """Compares the median of dui with that of each etcd."""
    ours = statistics.median(samples[OURS])
    for name, theirs in samples.items():
        if name == OURS:
            continue
        ratio = ours / statistics.median(theirs)
        limit = f"at least {least}" if least else f"at most {most}"
        show.must(ratio >= least if least else ratio <= most,
                  f"{what}: median {ours:,.2f}{unit}, {ratio:.2f} times that of {name}; limit {limit}")


def puts(show, place, clients):
    """Puts per second."""
    before, began = revision(place), time.monotonic()
    h2load(show, place, clients, "put", "Put")
    return (revision(place) - before) / (time.monotonic() - began)


def gets(show, place):
    """Linearizable gets per second, if all of them got the value."""
    said = h2load(show, place, GET_CLIENTS, "get", "Range")
    done = int(re.search(r"(\d+) succeeded", said)[1])
    received = int(re.search(r"\((\d+)\) data", said)[1])
    if received < done * stores.VALUE:
        raise nodes.FellShort(f"{done} gets at {place} got only {received} bytes")
    return done / SECONDS


def h2load(show, place, clients, file, method):
    """Sends this request on as many connections as there are clients, one at a time on each."""
    return subprocess.run(
        ["h2load", "-t1", f"-c{clients}", "-m1", f"-D{SECONDS}", f"--data={show.dir / file}",
         "-H", "content-type: application/grpc", "-H", "te: trailers", f"http://{place}/etcdserverpb.KV/{method}"],
        capture_output=True, text=True, check=True).stdout


def revision(place):
    """The number of changes so far."""
    answer = stores.call(place, "kv/range", {"key": base64.b64encode(KEY).decode()})
    return int(answer["header"]["revision"])


def field(number, text):
    """A field of a message of Protocol Buffers with these bytes, up to 16 KiB."""
    length = bytes([len(text)]) if len(text) < 128 else bytes([len(text) & 127 | 128, len(text) >> 7])
    return bytes([number << 3 | 2]) + length + text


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
        show.say(f"     {WATCHES:,} watches: {name}: "
                 + " ".join(f"{sample:.2f}" for sample in samples[name]) + " % of a core")
    compare(show, samples, f"{WATCHES:,} watches and {WATCHES // 10:,} leases", " % of a core", most=HOLD_CPU_MAX)


def memory(show, names, start, loader):
    """Resident memory with a million keys."""
    samples = {}
    for name in names:
        store = start(name, 1)
        store.leader()
        loader.run("fill", KEYS, store.places)
        lab.pause(scales.SETTLE_S)
        samples[name] = [scales.memory_mib(store.members[0].pid)]
        show.say(f"     {KEYS:,} keys: {name}: {samples[name][0]:,.0f} MiB")
        store.end()
    compare(show, samples, f"{KEYS:,} keys", " MiB", most=MEMORY_MAX)


if __name__ == "__main__":
    verdict.run("etcd-speed", main, namespace=False, limits=[
        f"values of {stores.VALUE} bytes, medians of {ROUNDS} rounds in turn, as multiples of etcd 3.4 and of etcd 3.5",
        *(f"{members} members: puts at " + ", ".join(f"{clients} clients >= {least}" for clients, least in limits.items())
          + f"; gets at {GET_CLIENTS} >= {GETS_MIN}" for members, limits in PUTS_MIN.items()),
        f"put to event: median <= {DELAY_MAX['p50_ms']}, p99 <= {DELAY_MAX['p99_ms']}",
        f"{WATCHES:,} watches and {WATCHES // 10:,} leases: CPU time <= {HOLD_CPU_MAX}; "
        f"{KEYS:,} keys: resident memory <= {MEMORY_MAX}",
    ])
