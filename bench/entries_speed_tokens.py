"""The cost of a token, and of TLS: requests per second for shared entries, with and without each.

Three nodes run side by side. Each is a cluster of its own. The first node has neither,
the second requires a token, and the third has TLS. Each round measures one node after
another. The next round has the opposite order. So if the machine becomes slower or
faster, that affects all nodes equally.
"""

import ssl
import statistics

from bench import wrk
from tests.harness import lab, verdict
from tests.harness.nodes import ask

ROUNDS = 9
KINDS = ("put", "get")
PLAIN = "plain"
# The smallest allowed rate, as a part of the first node's rate.
RATIO_MIN = {"token": 0.90, "TLS": 0.60}


def main(show):
    scripts = wrk.scripts(show)
    token_file, clients = show.tokens()
    tls, files = show.certificates("localhost")
    cluster = show.cluster(own_addresses=False)
    alone = ("--role", "worker", "--discovery", "none")
    nodes = {PLAIN: cluster.start(*alone), "token": cluster.start(*alone, "--token-file", token_file),
             "TLS": cluster.start(*alone, *tls)}
    nodes["token"].headers = lab.bearer(clients["write"])
    nodes["TLS"].tls = ssl.create_default_context(cafile=files / "ca.pem")
    cluster.wait("the nodes are ready", lambda: all(node.ready for node in cluster.live), 10)
    status, _ = ask(nodes["token"].client, "GET", "/v1/self")
    show.must(status == 401, f"a request without a token: {status}")
    status, _ = ask(nodes["TLS"].client, "GET", "/v1/self")
    show.must(status == 400, f"a request without TLS: {status}")
    for node in cluster.live:
        wrk.fill(node)

    rates = {(what, kind): [] for what in nodes for kind in KINDS}
    for number in range(1, ROUNDS + 1):
        for kind in KINDS:
            for what in list(nodes)[::1 if number % 2 else -1]:
                rate, p50, p99 = wrk.run(nodes[what], scripts[kind])
                rates[what, kind].append(rate)
                show.say(f"     {number}: {what}: {kind} {rate:,.0f}/s, p50 {p50}, p99 {p99}")
    median = {key: statistics.median(samples) for key, samples in rates.items()}
    for what, least in RATIO_MIN.items():
        for kind in KINDS:
            ours, plain = median[what, kind], median[PLAIN, kind]
            show.must(ours >= least * plain, f"{kind} with {what}: median {ours:,.0f}/s, {ours / plain:.2f} of "
                      f"{plain:,.0f}/s without; at least {least}")


if __name__ == "__main__":
    verdict.run("entries-speed-tokens", main, limits=[
        f"{wrk.CONNECTIONS} connections, values of {wrk.VALUE} bytes, medians of {ROUNDS} alternating rounds",
        *(f"with {what}: at least {least} of the requests per second without" for what, least in RATIO_MIN.items()),
    ])
