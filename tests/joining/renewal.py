"""Certificates that last a minute are renewed for ten minutes, and no request fails.

Each write opens a new connection, and verifies the certificate. One manager and one worker are off until their
certificates have expired.
"""

import collections
import ssl
import time

from tests.harness import joined, lab, net, verdict

LIFE_S = 60
MINUTES = verdict.amount("MINUTES", 10)
ROUND_S = 0.25


class Load:
    """Writes at all live nodes in turn, and notes their certificates."""

    def __init__(self, town: joined.Joined) -> None:
        self.town = town
        self.answers: collections.Counter[int | str] = collections.Counter()
        self.serials: dict[str, set[str]] = collections.defaultdict(set)
        self.left_s: list[float] = []

    def until(self, end: float) -> None:
        while time.time() < end:
            for node in self.town.live:
                self.answers[self.town.write(node.host)] += 1
                certificate = self.town.certificate(node.host)
                self.serials[node.host.ip].add(certificate["serialNumber"])
                self.left_s.append(ssl.cert_time_to_seconds(certificate["notAfter"]) - time.time())
            lab.pause(ROUND_S)


def main(show: verdict.Show) -> None:
    *hosts, laptop = net.hosts(show, 6)
    town = joined.Joined(show, laptop)
    started = town.found(hosts[:3], hosts[3:], "--certificate-life", "1m")
    load, end, leader = Load(town), time.time() + 60 * MINUTES, town.settle()
    off = [next(node for node in started if node is not leader), started[-1]]
    town.kill(*off)
    load.until(time.time() + LIFE_S + 5)
    for node in off:
        again = town.run(node.host, *node.words)
        town.until("all serve with a valid certificate", lambda: all(town.serves(it.host) for it in town.live))
        show.must(again.id == node.id, f"{node.host.ip} returns after its certificate has expired")
    load.until(end)
    show.must(load.answers.keys() <= {200, 201}, f"answers to writes: {dict(load.answers)}")
    show.must(max(load.left_s) <= LIFE_S + 1,
              f"certificates had {min(load.left_s):.0f} to {max(load.left_s):.0f} s left")
    for address, serials in load.serials.items():
        show.must(len(serials) >= MINUTES - 1, f"{address} has shown {len(serials)} certificates")


if __name__ == "__main__":
    verdict.run("renewal", main, limits=[f"no write fails in {MINUTES:g} minutes, with certificates of {LIFE_S} s"])
