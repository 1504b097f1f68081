"""The API: clients open many connections, send half requests, and do not read their responses."""

import concurrent.futures
import contextlib
import http.client
import json
import os
import pathlib
import re
import socket
import struct
import time

from tests.harness import cases, lab, net, wire
from tests.harness.cases import case
from tests.harness.scales import memory_mib

RECOVERY_S = 75
MIB = 1 << 20
ALONE = ("--discovery", "none")


def started(stage, *flags, cluster=None, **where):
    """Starts a node, and waits until it serves clients."""
    cluster = cluster or stage.cluster(own_addresses=False)
    node = cluster.start(*ALONE, *flags, **where)
    cluster.wait("the node is ready", lambda: node.ready, 20)
    return node


def with_files(stage, soft, hard=None):
    """Sets the limits of open files for the nodes of this case."""
    path = stage.dir / f"dui-{soft}-{hard}"
    hard = soft if hard is None else hard
    path.write_text(f'#!/bin/sh\nulimit -Sn {soft}\nulimit -Hn {hard}\nexec {stage.show.binary} "$@"\n')
    path.chmod(0o755)
    stage.binary = str(path)


def address(text):
    host, _, port = text.rpartition(":")
    return host.strip("[]"), int(port)


def connected(to, count, first=b"", source=None):
    """Opens this number of connections, and sends `first` on each."""
    sockets = []
    for _ in range(count):
        try:
            one = socket.create_connection(to, timeout=5, source_address=source and (source, 0))
            one.sendall(first)
        except OSError:
            continue
        sockets.append(one)
    return sockets


def close(sockets):
    for one in sockets:
        one.close()


def request(method, path, body_length=0, host="127.0.0.1", version="1.1"):
    length = f"Content-Length: {body_length}\r\n" if body_length else ""
    return f"{method} {path} HTTP/{version}\r\nHost: {host}\r\n{length}\r\n".encode()


def ask(to, path, host=None, timeout=5, **options):
    """Status, headers and body of a response. The status is None if there is no response."""
    connection = http.client.HTTPConnection(*to, timeout=timeout)
    try:
        connection.request("GET", path, headers={"Host": host or f"{to[0]}:{to[1]}"}, **options)
        answer = connection.getresponse()
        return answer.status, answer.headers, answer.read()
    except (OSError, http.client.HTTPException) as error:
        return None, {}, str(error).encode()
    finally:
        connection.close()


def forget_peak(node):
    pathlib.Path(f"/proc/{node.process.pid}/clear_refs").write_text("5")


def stays_small(stage, node, what, attack, peak_max):
    """Measures the memory during an attack, and for up to `RECOVERY_S` after it."""
    before = memory_mib(node.process.pid)
    forget_peak(node)
    held = attack()
    # The node must free the memory of clients that no longer respond.
    deadline, now = time.monotonic() + RECOVERY_S, memory_mib(node.process.pid)
    peak = memory_mib(node.process.pid, "VmHWM")
    while time.monotonic() < deadline and now > 1.1 * before:
        time.sleep(1)
        now = memory_mib(node.process.pid)
    stage.say(f"{what}: {before:.0f} MiB before, {peak:.0f} at most, {now:.0f} in the end")
    stage.must(peak - before <= peak_max, f"{what}: +{peak - before:.0f} MiB, at most {peak_max}")
    stage.must(now <= 1.1 * before, f"{what}: within 10 % after at most {RECOVERY_S} s: {now / before:.2f}")
    close(held)


def warm(node):
    """Sends some ordinary requests, so that all buffers have their final size."""
    value = b"v" * MIB
    for number in range(16):
        node.put(f"/v1/shared/large/{number}", value)
    reads = [{"op": "get", "key": f"large/{number}"} for number in range(4)]
    for _ in range(8):
        node.post("/v1/batch", json.dumps({"operations": reads}))


# --- 2: open files ---


@case("the soft limit of open files is raised to the hard one, in the node alone")
def raised(stage):
    with_files(stage, 256, 4_096)
    node = started(stage, "--handler", "ulimit -Sn")
    limits = pathlib.Path(f"/proc/{node.process.pid}/limits").read_text()
    soft, hard = next(line.split()[3:5] for line in limits.splitlines() if "open files" in line)
    stage.must((soft, hard) == ("4096", "4096"), f"started with 256 of 4,096, it has {soft} of {hard}")
    answer = node.post("/v1/queries/files")["answers"][0]["payload"].strip()
    stage.must(answer == "256", f"its handler has {answer}")


@case("a host without the key that opens 520 connections to each port keeps nobody from anything", namespace=False)
def silenced(stage):
    hosts = net.hosts(stage, 3)
    with_files(stage, 1_024)
    cluster = net.HostCluster(stage, hosts[:1], key=stage.key_file(), data=True)
    node = cluster.start(*ALONE)
    cluster.wait("the node is ready", lambda: node.ready, 20)
    ip = hosts[0].ip

    def from_host(host, what):
        with host.entered():
            return what()

    def attack():
        return [one for port in (7777, 7781, 8888) for one in connected((ip, port), 520)]

    held = from_host(hosts[1], attack)
    files = len(os.listdir(f"/proc/{node.process.pid}/fd"))
    stage.say(f"the node has {files} descriptors open of 1,024")
    answers = [from_host(hosts[2], lambda: ask((ip, 8888), "/healthz", timeout=1)[0]) for _ in range(26)]
    stage.must(answers.count(200) == 26, f"{answers.count(200)} of 26 probes of another host answered")
    ours = [from_host(hosts[1], lambda: ask((ip, 8888), "/healthz", timeout=1)[0]) for _ in range(26)]
    stage.must(ours.count(200) == 26, f"{ours.count(200)} of 26 probes of the same host answered")
    refused = from_host(hosts[2], lambda: ask((ip, 7777), "/v1/self"))
    stage.must(refused[0] == 403, f"another host asks the client port: {refused[0]} {refused[2][:80]}")
    for number in range(20):
        node.put(f"/v1/shared/key/{number}", b"v" * 100_000)
    stage.must(len(node.get("/v1/members")["members"]) == 1, "clients on the host are served, and writes are durable")
    cluster.read()
    failed = [line["event"] for line in node.lines if line["level"] in ("warn", "error")]
    stage.must(not failed, f"nothing failed{lab.listed(failed)}")
    close(held)


@case("hosts that the client port refuses share 16 connections, which are soon closed")
def refused_hosts(stage):
    hosts = net.hosts(stage, 7)
    cluster = net.HostCluster(stage, hosts[:1], key=stage.key_file())
    node = started(stage, cluster=cluster)

    def accepted():
        """The connections of the client port for which the node has a descriptor."""
        rows = [line.split() for line in pathlib.Path(f"/proc/{node.process.pid}/net/tcp").read_text().splitlines()]
        listens = "0A"
        return sum(row[1].endswith(f":{7777:X}") and row[3] != listens and row[9] != "0" for row in rows[1:])

    held = []
    for host in hosts[1:]:
        with host.entered():
            held += connected((hosts[0].ip, 7777), 50)
    # The node has accepted all of them when it answers a later one.
    with hosts[1].entered():
        status, _, _ = ask((hosts[0].ip, 7777), "/v1/self")
    kept = accepted()
    stage.must(status == 403 and 0 < kept <= 16, f"{len(held)} connections of 6 hosts: {kept} are open; one more gets {status}")
    net.wait_for("all of them are closed", lambda: accepted() == 0, 5)
    close(held)


@case("who has had its answer and waits keeps no place that others need")
def now_and_then(stage):
    with_files(stage, 1_024)
    node = started(stage)
    for what, to in (("client", address(node.client)), ("health", address(node.ready["health"]))):
        path = "/v1/self" if what == "client" else "/healthz"
        held = connected(to, 600, request("GET", path))
        for one in held:
            one.settimeout(0.1)
            try:
                one.recv(65_536)
            except OSError:
                pass
        answers = [ask(to, path, timeout=1)[0] for _ in range(50)]
        stage.must(answers.count(200) == 50, f"{what} port: {answers.count(200)} of 50 newcomers served beside 600 that wait")
        close(held)


@case("a lack of descriptors is called that, and not a fault of the disk")
def named(stage):
    with_files(stage, 20)
    cluster = stage.cluster(own_addresses=False, data=True)
    node = cluster.start(*ALONE)
    node.process.wait(20)
    text = pathlib.Path(node.log).read_text()
    wanted = [line for line in text.splitlines() if "Too many open files" in line or "os error 24" in line]
    stage.say((wanted or text.splitlines() or ["(nothing logged)"])[0][:400])
    stage.must(bool(wanted) and all("ulimit -n" in line for line in wanted), "with 20 open files: `ulimit -n` is the remedy")


@case("2,000 clients on the host watch at once where there are descriptors for them")
def watchers(stage):
    with_files(stage, 8_192)
    node = started(stage)
    to = address(node.client)
    held = connected(to, 2_000, request("GET", "/v1/watch?events"))
    heard = sum(one.recv(65_536).startswith(b"HTTP/1.1 200") for one in held)
    stage.must(heard == 2_000, f"{heard} of 2,000 streams were opened")
    node.post("/v1/events/ping")
    told = sum(b"user_event" in one.recv(65_536) for one in held)
    stage.must(told == 2_000, f"{told} of 2,000 were told of an event")
    close(held)


# --- 3: requests and responses in progress ---


@case("60 half-sent batches take 64 MiB at most, and give them back")
def half_sent(stage):
    node = started(stage)
    warm(node)
    to = address(node.client)

    def attack():
        head = request("POST", "/v1/batch", 8 * MIB)
        held = connected(to, 60, head)
        for one in held:
            one.settimeout(0.5)
            try:
                one.sendall(b'{"operations":[' + b" " * (7 * MIB))
            except OSError:
                pass
        status, headers, body = ask(to, "/v1/members")
        stage.must(status == 200, f"a small request is answered meanwhile: {status}")
        return held

    stays_small(stage, node, "half-sent batches", attack, 110)


@case("40 answers that nobody reads take 64 MiB at most; who comes too late is told when to try again")
def unread(stage):
    node = started(stage)
    warm(node)
    to = address(node.client)
    reads = json.dumps({"operations": [{"op": "get", "key": f"large/{n}"} for n in range(16)]}).encode()

    def attack():
        held = connected(to, 40, request("POST", "/v1/batch", len(reads)) + reads)
        time.sleep(3)
        # Only the responses matter here, not their speed. Other builds may run on this machine.
        connection = http.client.HTTPConnection(*to, timeout=60)
        connection.request("POST", "/v1/batch", reads)
        answer = connection.getresponse()
        code = json.loads(answer.read()).get("code")
        stage.must((answer.status, code) == (503, "overloaded") and answer.headers["Retry-After"],
                   f"one more: {answer.status} {code}, Retry-After {answer.headers['Retry-After']}")
        return held

    stays_small(stage, node, "unread answers", attack, 110)
    results = node.post("/v1/batch", reads)["results"]
    stage.must(all(one["status"] == 200 for one in results), "alone, the largest batch is answered")


def http2_frame(kind, flags, stream, payload=b""):
    return struct.pack(">I", len(payload))[1:] + struct.pack(">BBI", kind, flags, stream) + payload


def unfinished_streams(to, count, body):
    """Opens this number of requests on one connection of HTTP/2 (RFC 9113). Each sends
    this body, and does not end. Returns the socket.
    """
    data, headers, settings, window_update, end_headers = 0, 1, 4, 8, 4
    fields = {":method": "PUT", ":scheme": "http", ":path": "/v1/shared/key", ":authority": "127.0.0.1"}
    head = b"".join(b"\0" + b"".join(bytes([len(text)]) + text.encode() for text in field) for field in fields.items())
    one = socket.create_connection(to, timeout=5)
    one.sendall(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + http2_frame(settings, 0, 0))
    window = 65_535
    # The node ends the connection if it has refused too many requests.
    with one.makefile("rb") as frames, contextlib.suppress(ConnectionError, struct.error):
        for stream in range(1, 2 * count, 2):
            while window < len(body):
                length, kind, _, of = struct.unpack(">IBBI", b"\0" + frames.read(9))
                payload = frames.read(length)
                window += int.from_bytes(payload, "big") if (kind, of) == (window_update, 0) else 0
            one.sendall(http2_frame(headers, end_headers, stream, head) + http2_frame(data, 0, stream, body))
            window -= len(body)
    return one


@case("thousands of small, unfinished requests of HTTP/2 keep to the budget, which is a flag")
def small_streams(stage):
    for flags, budget_mib in ((), 64), (("--request-memory", "16MiB"), 16):
        node = started(stage, *flags)
        warm(node)
        count = budget_mib * 200 // 16
        attack = lambda: [unfinished_streams(address(node.client), count, b"v" * 16_000) for _ in range(16)]
        stays_small(stage, node, f"{16 * count:,} requests, {budget_mib} MiB", attack, budget_mib * 110 // 64)
        stage.end_processes()


@case("a client that asks for queries of ever new names needs little memory")
def query_names(stage):
    node = started(stage)
    warm(node)

    def ask_for(first):
        connection = http.client.HTTPConnection(*address(node.client), timeout=10)
        for number in range(first, first + 2_000):
            connection.request("POST", f"/v1/queries/{number}/next?timeout=1ms")
            connection.getresponse().read()
        return connection

    def attack():
        with concurrent.futures.ThreadPoolExecutor(8) as pool:
            return list(pool.map(ask_for, range(0, 16_000, 2_000)))

    stays_small(stage, node, "16,000 names", attack, 16)


@case("12 restores at a time need little memory")
def restores(stage):
    node = started(stage)
    warm(node)
    to = address(node.client)

    def attack():
        held = connected(to, 12, request("PUT", "/v1/restore", 64 * MIB))

        def send(one):
            one.settimeout(15)
            try:
                for _ in range(60):
                    one.sendall(b"x" * MIB)
            except OSError:
                pass

        with concurrent.futures.ThreadPoolExecutor(12) as pool:
            list(pool.map(send, held))
        return held

    stays_small(stage, node, "restores", attack, 110)
    status, body = node.answer("PUT", "/v1/restore", b"x" * 64 * MIB)
    stage.must((status, json.loads(body)["code"]) == (400, "bad_backup"), f"64 MiB that are no backup: {status} {body[:60]}")


def frame(body):
    return struct.pack(">I", len(body)) + body


@case("16 unfinished calls of a member take 64 MiB at most, and end")
def unfinished_calls(stage):
    node = started(stage)
    warm(node)
    to = address(node.peer)
    hello = b"\0\x01" + wire.data(1, b"dui") + wire.data(2, os.urandom(16)) + wire.data(3, bytes.fromhex(node.id))

    def attack():
        held = connected(to, 16, frame(hello))
        for one in held:
            one.settimeout(0.5)
            part = frame(struct.pack(">IB", 1, 0) + b"x" * 60_000)
            try:
                for _ in range(60 * MIB // len(part)):
                    one.sendall(part)
            except OSError:
                pass
        return held

    stays_small(stage, node, "unfinished calls", attack, 110)


# --- 6: clients that close only one direction ---


@case("a client that closes its side after the request gets its whole answer")
def half_closed(stage):
    node = started(stage)
    client, health = address(node.client), address(node.ready["health"])
    for to, path in ((health, "/metrics"), (health, "/healthz"), (client, "/v1/self"), (client, "/openapi.json")):
        whole = 0
        for number in range(100):
            with socket.create_connection(to, timeout=5) as one:
                one.sendall(request("GET", path, version="1.1" if number % 2 else "1.0"))
                one.shutdown(socket.SHUT_WR)
                text = b""
                try:
                    while more := one.recv(65_536):
                        text += more
                except OSError:
                    continue
            head, _, body = text.partition(b"\r\n\r\n")
            length = [line.split()[1] for line in head.splitlines() if line.lower().startswith(b"content-length")]
            whole += head[9:12] == b"200" and length == [str(len(body)).encode()]
        stage.must(whole == 100, f"{path}: {whole} of 100 whole answers")


@case("a watcher that closes its side is told on, and one that is gone is missed at once")
def half_closed_watchers(stage):
    node = started(stage)
    watching = lambda: int(re.search(rb"\ndui_watchers (\d+)", ask(address(node.ready["health"]), "/metrics")[2])[1])
    held = connected(address(node.client), 6, request("GET", "/v1/watch?events"))
    for one in held:
        one.recv(65_536)
    for one in held[:3]:
        one.shutdown(socket.SHUT_WR)
    close(held[3:])
    deadline = time.monotonic() + 5
    while watching() != 3 and time.monotonic() < deadline:
        time.sleep(0.05)
    stage.must(watching() == 3, f"3 of 6 are gone: {watching()} streams are open")
    node.post("/v1/events/ping")
    told = 0
    for one in held[:3]:
        text = b""
        while b"user_event" not in text and (more := one.recv(65_536)):
            text += more
        told += b"user_event" in text
    stage.must(told == 3, f"{told} of 3 that only closed their side were told of an event")
    close(held[:3])


# --- 19: error texts for invalid input ---


@case("a head of more than 32 KiB is 431, and says what is too large")
def large_heads(stage):
    node = started(stage)
    for what, headers in (
        ("a cookie of 33,000 bytes", f"Cookie: {'c' * 33_000}\r\n"),
        ("a cookie of 1 MiB", f"Cookie: {'c' * MIB}\r\n"),
        ("200 headers", "".join(f"X-{n}: v\r\n" for n in range(200))),
    ):
        for port in ("client", "health"):
            with socket.create_connection(address(node.ready[port]), timeout=5) as one:
                text = b""
                try:
                    one.sendall(f"GET /healthz HTTP/1.1\r\nHost: 127.0.0.1\r\n{headers}\r\n".encode())
                except OSError:
                    pass
                try:
                    while more := one.recv(65_536):
                        text += more
                except OSError as error:
                    text += str(error).encode()
            good = text.startswith(b"HTTP/1.1 431 ") and b"head_too_large" in text and b"32 KiB" in text
            stage.must(good, f"{what} to the {port} port: {text[:40]}")
    status, _, _ = ask(address(node.client), "/v1/self", host="127.0.0.1")
    stage.must(status == 200, f"a request as usual: {status}")


@case("a prefix that is no text is refused, and the parameter named")
def no_text(stage):
    node = started(stage)
    status, body = node.answer("GET", "/v1/shared?prefix=%ff")
    problem = json.loads(body)
    stage.must((status, problem.get("code")) == (400, "bad_parameter") and "prefix" in problem["detail"],
               f"prefix=%ff: {status} {problem.get('detail')}")


@case("the health port answers under any Host, but shows no web page the metrics")
def any_host(stage):
    node = started(stage)
    to = address(node.ready["health"])
    for path in ("/healthz", "/readyz", "/startupz"):
        status, _, _ = ask(to, path, host="dui.default.svc:8888")
        stage.must(status in (200, 503) and status is not None, f"{path} under a name: {status}")
    for host, wanted in (("127.0.0.1:8888", 200), ("localhost:8888", 200), ("evil.example:8888", 403)):
        status, _, _ = ask(to, "/metrics", host=host)
        stage.must(status == wanted, f"/metrics under {host} on the same host: {status}")


if __name__ == "__main__":
    cases.run("connections", __doc__)
