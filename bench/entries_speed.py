"""Shared entries: requests per second of one node beside Redis, and the cost of a token and of TLS.

Each round measures one server after another, and the next round has the opposite order. So
if the machine becomes slower or faster, that affects all servers equally. A limit
is for the median of the rounds' ratios.
"""

import functools
import ssl
import statistics
import tempfile
from collections.abc import Callable

from bench import wrk
from bench.fleet import Fleet
from bench.redis import Redis
from tests.harness import lab, nodes, verdict

# One sample can differ from the next by a third, and the limit for a token is a tenth.
ROUNDS = verdict.scaled(11)
BATCH = 100
REDIS_MIN, BATCH_MIN = 0.5, 2.0
# The smallest allowed rate, as a part of the rate of a node without both.
GUARDED_MIN = {"a token": 0.90, "TLS": 0.60}
ALONE = ("--role", "worker", "--discovery", "none")


def main(show: verdict.Show) -> None:
    # The show's own directory is in memory.
    with tempfile.TemporaryDirectory(dir=lab.out()) as disk:
        try:
            measure(show, disk)
        finally:
            show.end_processes()


def measure(show: verdict.Show, disk: str) -> None:
    tls, files = show.certificates("localhost")
    scripts, ours = wrk.scripts(show), start(show, disk, tls, files / "ca.pem")
    redis, synced = Redis(show, 16_379), Redis(show, 16_380, "--dir", disk, "--appendonly", "yes",
                                               "--appendfsync", "always", tls=files)
    redis.fill()
    synced.fill()

    def rate(node: str, kind: str) -> float:
        return wrk.run(ours[node], scripts[kind])[0]

    single = {}
    for what, kind, command in ("write to memory", "put", "set"), ("read", "get", "get"):
        rates = single[kind] = in_turn({
            "Redis": functools.partial(redis.rate, command, 150_000),
            **{node: functools.partial(rate, node, kind) for node in ("dui", *GUARDED_MIN)}})
        show.figure(what, "/s", rates["dui"], "Redis", rates["Redis"])
        at_least(show, f"{what}, beside Redis", rates["dui"], rates["Redis"], REDIS_MIN)
        for guard, least in GUARDED_MIN.items():
            show.figure(f"{what}, with {guard}", "/s", rates[guard])
            at_least(show, f"{what} with {guard}, beside one without", rates[guard], rates["dui"], least)
    rates = in_turn({"dui": lambda: BATCH * rate("dui", "batch"), "Redis": lambda: redis.rate("set", 10**6, BATCH)})
    show.figure(f"write to memory, {BATCH} at a time", "/s", rates["dui"], "Redis", rates["Redis"])
    at_least(show, "writes in batches, beside single writes of Redis", rates["dui"], single["put"]["Redis"], BATCH_MIN)
    rates = in_turn({"dui": lambda: rate("disk", "put"), "Redis": lambda: synced.rate("set", 200_000)})
    show.figure("write to disk, on a host of `dui init`", "/s", rates["dui"], "Redis", rates["Redis"])


def start(show: verdict.Show, disk: str, tls: tuple[str, ...], ca: str) -> dict[str, nodes.Node]:
    """Four nodes, each a cluster of its own."""
    token_file, clients = show.tokens()
    cluster = show.cluster(own_addresses=False)
    flags = {"dui": (), "a token": ("--token-file", token_file), "TLS": tls}
    ours = {name: cluster.start(*ALONE, *given) for name, given in flags.items()}
    ours["a token"].headers = lab.bearer(clients["write"])
    ours["TLS"].tls = ssl.create_default_context(cafile=ca)
    cluster.wait("the nodes are ready", lambda: all(node.ready for node in cluster.live), 10)
    for guard, refusal in ("a token", 401), ("TLS", 400):
        status, _ = nodes.ask(ours[guard].client, "GET", "/v1/self")
        show.must(status == refusal, f"a request without {guard}: {status}")
    ours["disk"], = Fleet(show, 1, disk).live
    for node in ours.values():
        wrk.fill(node)
    return ours


def in_turn(measures: dict[str, Callable[[], float]]) -> dict[str, list[float]]:
    samples: dict[str, list[float]] = {name: [] for name in measures}
    for number in range(ROUNDS):
        for name in list(measures)[::-1 if number % 2 else 1]:
            samples[name].append(measures[name]())
    return samples


def at_least(show: verdict.Show, what: str, ours: list[float], theirs: list[float], least: float) -> None:
    ratio = statistics.median(one / other for one, other in zip(ours, theirs, strict=True))
    show.must(ratio >= least, f"{what}: {ratio:.2f} times the rate; at least {least}")


if __name__ == "__main__":
    verdict.run("entries-speed", main, limits=[
        f"{wrk.CONNECTIONS} connections, {wrk.KEYS:,} keys, values of {wrk.VALUE} bytes, {wrk.SECONDS} s a sample",
        f"writes to memory and reads >= {REDIS_MIN} of Redis; writes in batches >= {BATCH_MIN} times its single writes",
        *(f"with {guard} >= {least} of the rate without" for guard, least in GUARDED_MIN.items()),
    ])
