"""100 simulated nodes: a partition for a day, links that only work in one direction,
and a host with much packet loss.

The show prints each minute with events. `wronged` counts healthy members that a healthy
node has reported as failed.
"""

import re

from tests.harness import lab, verdict
from tests.simulation import simulator

NODES = 100
DAY_MINUTES = 24 * 60
SICK_MINUTES = 60
SEEDS = (1, 2, 3)
AGREED_S = 10
# Each side may report the failures of the other side once. A second report
# would mean that the state is not stable.
SETTLED_S = 60


def main(show):
    program = simulator.binary()
    healed = [trial(show, program, "partition", DAY_MINUTES, seed) for seed in SEEDS]
    show.judge("agreed again after a day", [agreed for agreed, _, _ in healed], "s", worst_max=AGREED_S)
    show.judge("two halves, told once, after", [settled for _, settled, _ in healed], "s", worst_max=SETTLED_S)
    for _, _, text in healed:
        show.must(f"{NODES} nodes hold {NODES // 2} alive" in text, "each half holds itself alive, and nobody else")
    for kind, what in (("one-way", "links that carry one way"), ("loss", "80 % of the packets to one host lost")):
        for seed in SEEDS:
            agreed, settled, text = trial(show, program, kind, SICK_MINUTES, seed)
            show.must(settled == 0 and f"{NODES} nodes hold {NODES} alive" in text,
                      f"{what}, seed {seed}: nobody is called failed in {SICK_MINUTES} minutes")
            show.must(agreed <= AGREED_S, f"{what}, seed {seed}: agreed {agreed:.2f} s after")


def trial(show, program, kind, minutes, seed):
    """Runs a trial. Returns how long the nodes needed to agree afterwards, the time
    of the last change, and the output.
    """
    show.say(f"     {kind}, {minutes} minutes, seed {seed}")
    _, text = simulator.run(program, kind, "--nodes", NODES, "--minutes", minutes, "--seed", seed)
    for line in text.splitlines():
        show.say("     | " + line)
    agreed = re.search(r"^agreed after ([\d.]+) s", text, re.MULTILINE)
    settled = re.search(r"^settled after ([\d.]+) s", text, re.MULTILINE)
    if not agreed or not settled:
        raise lab.FellShort(f"{kind}, seed {seed}: never agreed again")
    return float(agreed[1]), float(settled[1]), text


if __name__ == "__main__":
    verdict.run("partition-24h", main, namespace=False, limits=[
        f"a day, half from half: agreed again within {AGREED_S} s, and told once",
        "links that carry one way, 80 % loss to one host: nobody is called failed",
    ])
