"""Shared entries: requests per second of one node on loopback, with 64 open connections.

The limits are relative to other programs, which run in turn with dui. For reads and for
writes in memory, this is Redis. For durable writes, this is etcd on the same disk. It
has one member, and gets requests by its own gRPC API. The show also prints how often
per second the disk can append a little data and sync it.
"""

import os
import re
import statistics
import subprocess
import time
import urllib.request

from bench import wrk
from bench.wrk import CONNECTIONS, KEYS, SECONDS, VALUE
from tests.harness import lab, verdict

ROUNDS = 3
ETCD_PORT = 12_379


def main(show):
    lab.need("redis-server", "apt install redis-server redis-tools")
    lab.need("redis-benchmark", "apt install redis-tools")
    lab.need("etcd", "apt install etcd-server (its daemon need not run)")
    lab.need("h2load", "apt install nghttp2-client")
    scripts = wrk.scripts(show)
    port = 16_379
    show.spawn([lab.shutil.which("redis-server"), "--port", port, "--bind", "127.0.0.1",
                "--save", "", "--appendonly", "no", "--dir", show.dir])
    cluster = show.cluster(own_addresses=False)
    memory = cluster.start("--discovery", "none")
    cluster.wait("the node is ready", lambda: memory.ready, 10)
    wrk.fill(memory)

    figures = {name: [] for name in ("SET", "GET", "put", "get", "batch")}
    for number in range(1, ROUNDS + 1):
        for name, rate in redis(port).items():
            figures[name].append(rate)
        for name in ("put", "get", "batch"):
            rate, p50, p99 = wrk.run(memory, scripts[name])
            figures[name].append(rate)
            show.say(f"     {number}: {name} {rate:,.0f}/s, p50 {p50}, p99 {p99}; redis "
                     f"SET {figures['SET'][-1]:,.0f}/s, GET {figures['GET'][-1]:,.0f}/s")
    median = {name: statistics.median(rates) for name, rates in figures.items()}
    ratio(show, "writes in memory", median["put"], median["SET"], 0.5)
    ratio(show, "reads", median["get"], median["GET"], 0.5)
    ratio(show, "puts in batches of 100", median["batch"] * 100, median["SET"], 2.0)
    memory.process.kill()
    cluster.gone(memory)

    # Use the disk of the repository, because the show's own directory is in memory.
    disk = lab.pathlib.Path(lab.tempfile.mkdtemp(prefix="entries-speed-", dir=lab.out()))
    try:
        durable = cluster.start("--discovery", "none", "--data-dir", disk / "data")
        cluster.wait("the node is ready", lambda: durable.ready, 10)
        start_etcd(show, disk / "etcd")
        rates, etcd_rates = [], []
        for number in range(1, ROUNDS + 1):
            bare = bare_syncs(disk / "bare")
            rate, p50, p99 = wrk.run(durable, scripts["put"])
            rates.append(rate)
            etcd_rates.append(etcd(show))
            show.say(f"     {number}: durable put {rate:,.0f}/s, p50 {p50}, p99 {p99}; etcd {etcd_rates[-1]:,.0f}/s; "
                     f"a bare append and sync of 16 KiB: {bare:,.0f}/s")
        ours, theirs = statistics.median(rates), statistics.median(etcd_rates)
        show.must(ours >= 3 * theirs,
                  f"durable writes: median {ours:,.0f}/s, {ours / theirs:.1f} times etcd's; at least 3")
        durable.process.kill()
        cluster.gone(durable)
    finally:
        lab.shutil.rmtree(disk, ignore_errors=True)


def ratio(show, what, ours, redis_rate, least):
    show.must(ours >= least * redis_rate,
              f"{what}: median {ours:,.0f}/s, {ours / redis_rate:.2f} of Redis; at least {least}")


def redis(port):
    """SET and GET requests per second, without pipelining."""
    text = subprocess.run(
        ["redis-benchmark", "-p", str(port), "-c", str(CONNECTIONS), "-d", str(VALUE),
         "-n", "200000", "-r", str(KEYS), "-t", "set,get", "--csv"],
        capture_output=True, text=True, check=True).stdout
    rows = (line.replace('"', "").split(",") for line in text.splitlines()[1:])
    return {row[0]: float(row[1]) for row in rows}


def start_etcd(show, directory):
    urls = {name: f"http://127.0.0.1:{ETCD_PORT + offset}" for name, offset in (("client", 0), ("peer", 1))}
    show.spawn([lab.shutil.which("etcd"), "--data-dir", directory, "--log-level", "error",
                "--listen-client-urls", urls["client"], "--advertise-client-urls", urls["client"],
                "--listen-peer-urls", urls["peer"], "--initial-advertise-peer-urls", urls["peer"],
                "--initial-cluster", f"default={urls['peer']}"])
    deadline = time.monotonic() + 20
    while etcd_puts() is None:
        if time.monotonic() > deadline:
            raise lab.CannotRun("etcd does not start")
        time.sleep(0.1)


def etcd_puts():
    """How many puts etcd has done. `None` if it does not answer."""
    try:
        with urllib.request.urlopen(f"http://127.0.0.1:{ETCD_PORT}/metrics", timeout=5) as answer:
            text = answer.read().decode()
    except OSError:
        return None
    return float(re.search(r"^etcd_mvcc_put_total (\S+)", text, re.M).group(1))


def etcd(show):
    """Puts per second, as etcd counts them. The program h2load does not notice errors of gRPC."""
    key, value = b"bench/000001", b"x" * VALUE
    put = b"\x0a" + bytes([len(key)]) + key + b"\x12" + bytes([len(value) & 127 | 128, len(value) >> 7]) + value
    body = show.dir / "put.grpc"
    body.write_bytes(b"\0" + len(put).to_bytes(4, "big") + put)
    before, began = etcd_puts(), time.monotonic()
    subprocess.run(
        ["h2load", "-t1", f"-c{CONNECTIONS}", "-m1", f"-D{SECONDS}", f"--data={body}",
         "-H", "content-type: application/grpc", "-H", "te: trailers",
         f"http://127.0.0.1:{ETCD_PORT}/etcdserverpb.KV/Put"], capture_output=True, check=True)
    return (etcd_puts() - before) / (time.monotonic() - began)


def bare_syncs(path):
    """How often per second the disk can append a little data and sync it."""
    file = os.open(path, os.O_WRONLY | os.O_CREAT)
    os.pwrite(file, bytes(8 << 20), 0)
    os.fsync(file)
    began, count = time.monotonic(), 0
    while time.monotonic() - began < 1:
        os.pwrite(file, bytes([1]) * 16_384, count % 400 * 16_384)
        os.fdatasync(file)
        count += 1
    os.close(file)
    return count / (time.monotonic() - began)


if __name__ == "__main__":
    verdict.run("entries-speed", main, limits=[
        f"{CONNECTIONS} connections, values of {VALUE} bytes, medians of {ROUNDS} rounds",
        "writes in memory and reads: at least 0.5 of Redis; batches of 100: at least 2 times its SET",
        "durable writes: at least 3 times etcd's",
    ])
