"""`dui bench` beside wrk: puts per second of one node, and what a stopped node does to latencies.

Both programs put values of the same size, over as many connections, in turn. The next
round begins with the other one, so that a machine that becomes slower or faster
affects both alike.

Then the node stops for a second, in a run of ten. With a fixed rate, a tenth of all
requests is due meanwhile, and one in a hundred waits for at least 900 ms. Without a rate,
the same pause delays one request of each client, so the 99 % hardly show it.
"""

import json
import signal
import statistics
import subprocess

from bench import wrk
from tests.harness import lab, verdict

ROUNDS = verdict.scaled(5)
# Rates differ by up to a third from run to run. A larger difference means that `dui bench` counts wrongly.
DIFFERENCE_AIM, DIFFERENCE_MAX = 0.10, 0.33
RATE = 1_000
RUN_S, STOP_S = 10, 1
# 1 % of the requests wait longer. The node also needs a moment to answer all of them.
P99_MS = (850, 1_150)


def main(show):
    put = wrk.scripts(show)["put"]
    cluster = show.cluster(own_addresses=False)
    node = cluster.start("--discovery", "none")
    cluster.wait("the node is ready", lambda: node.ready, 10)
    wrk.fill(node)

    def ours():
        figures = result(start(show, node, "--mix", "put", "--clients", wrk.CONNECTIONS, "--keys", wrk.KEYS,
                               "--value-size", wrk.VALUE, "--warm-up", "0s", "--duration", f"{wrk.SECONDS}s"))
        return figures["all"]["per_second"]

    programs = {"wrk": lambda: wrk.run(node, put)[0], "dui bench": ours}
    rates = {name: [] for name in programs}
    for number in range(1, ROUNDS + 1):
        for name in list(programs)[::1 if number % 2 else -1]:
            rates[name].append(programs[name]())
        show.say(f"     {number}: " + ", ".join(f"{name} {of[-1]:,.0f}/s" for name, of in rates.items()))
    show.figure("puts as `dui bench` counts them", "/s", rates["dui bench"], "wrk", rates["wrk"])
    median = {name: statistics.median(samples) for name, samples in rates.items()}
    ratio = median["dui bench"] / median["wrk"]
    said = f"puts: median {median['dui bench']:,.0f}/s by dui bench, {ratio:.2f} of {median['wrk']:,.0f}/s by wrk"
    show.must(abs(ratio - 1) <= DIFFERENCE_MAX, f"{said}; at most {DIFFERENCE_MAX:.0%} apart")
    show.aim(abs(ratio - 1) <= DIFFERENCE_AIM, f"{said}; aim {DIFFERENCE_AIM:.0%} apart")

    fixed = with_pause(show, node, "--rate", RATE)
    show.must(P99_MS[0] <= fixed["p99"] <= P99_MS[1],
              f"{RATE:,} requests a second, node stopped for {STOP_S} s of {RUN_S}: median {fixed['p50']:.2f} ms, "
              f"99 % within {fixed['p99']:.0f} ms; limits {P99_MS[0]} and {P99_MS[1]} ms")
    closed = with_pause(show, node)
    show.say(f"     the same without a rate: median {closed['p50']:.2f} ms, 99 % within {closed['p99']:.2f} ms, "
             f"longest {closed['max']:.0f} ms")
    left = node.get("/v1/shared?prefix=bench/key-")["entries"]
    show.must(not left, f"entries of dui bench that are left: {len(left)}")


def start(show, node, *flags):
    """A run of `dui bench`."""
    argv = [show.binary, "bench", "--json", "--addr", f"http://{node.client}", *map(str, flags)]
    return subprocess.Popen(argv, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)


def result(bench):
    """The figures of a run, once it has ended."""
    out, errors = bench.communicate(timeout=120)
    if bench.returncode != 0:
        raise lab.FellShort(f"dui bench failed: {errors}")
    figures = json.loads(out)
    if figures["failures"]:
        raise lab.FellShort(f"dui bench had failures: {figures['failures']}")
    return figures


def with_pause(show, node, *flags):
    """The latencies of a run in which the node stops for a moment."""
    bench = start(show, node, "--warm-up", "1s", "--duration", f"{RUN_S}s", *flags)
    lab.pause(RUN_S / 2)
    node.process.signal(signal.SIGSTOP)
    lab.pause(STOP_S)
    node.process.signal(signal.SIGCONT)
    return result(bench)["all"]["latency_ms"]


if __name__ == "__main__":
    verdict.run("bench", main, limits=[
        f"{wrk.CONNECTIONS} connections, values of {wrk.VALUE} bytes, medians of {ROUNDS} alternating rounds: "
        f"dui bench and wrk count the same puts per second, at most {DIFFERENCE_MAX:.0%} apart (aim: {DIFFERENCE_AIM:.0%})",
        f"node stopped for {STOP_S} s of {RUN_S}, {RATE:,} requests a second: 99 % within {P99_MS[0]} to {P99_MS[1]} ms",
        "no entry of dui bench is left",
    ])
