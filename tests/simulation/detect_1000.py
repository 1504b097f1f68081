"""One of 1,000 simulated hosts vanishes, at 5 % packet loss. How long until all nodes know that?"""

import math

from bench import sim
from tests.harness import verdict

NODES, LOSS, KILLS = 1_000, 5, 20
KNOWN_MS = 6_000
STALLED = NODES // 20


def main(show):
    common = dict(nodes=NODES, loss=LOSS, acquainted=True, events=0, leave=0, join=0, no_evidence=True)
    show.say(f"{KILLS} hosts vanish one after another:")
    killed = sim.run(show, kill=KILLS, idle="0s", **common)
    p99, last = killed["detect_ms"]["p99"], killed["detect_ms"]["last"]
    show.must(p99 <= KNOWN_MS, f"99 % of the others know after {p99} ms (all after {last}); limit {KNOWN_MS}")
    show.say(f"     beside it, SWIM's expectation: somebody notices after {1000 * math.e / (math.e - 1):.0f} ms on average; "
             f"then its suspicion, which it leaves to the user, and {math.log(NODES):.0f} gossip rounds")
    other = sim.run(show, nodes=NODES, loss=LOSS, events=0, kill=KILLS, scheme="memberlist")
    show.say(f"     beside it, a model of memberlist with its LAN defaults: {other['detect_ms']} ms")

    show.say("an hour in which nothing happens:")
    hour = sim.run(show, kill=0, idle="1h", **common)
    show.must(hour["false_failed"] == 0, f"called failed and lived: {hour['false_failed']}")
    show.must(hour.wall_s < hour["virtual_s"],
              f"{hour['virtual_s']:.0f} s simulated in {hour.wall_s:.0f} s: faster than real time")

    show.say(f"{STALLED} nodes are overloaded (stopped for 2 to 10 s, or starved), five minutes:")
    sick = dict(common, kill=0, idle="5m", stalled=STALLED)
    aware = sim.run(show, **sick)
    show.must(aware["false_failed"] == 0, f"healthy nodes called failed: {aware['false_failed']} "
              f"({aware['stalled_failed']} lives of overloaded ones were; suspected {aware['false_suspected']} and {aware['stalled_suspected']})")
    for what, constants in (
        ("without awareness", ["awareness-max=0"]),
        ("without awareness, with suspicions of 1 s at least", ["awareness-max=0", "suspicion-min=1s"]),
        ("with awareness, with suspicions of 1 s at least", ["suspicion-min=1s"]),
    ):
        other = sim.run(show, set=constants, **dict(sick, idle="2m"))
        show.say(f"     {what}, two minutes: {other['false_failed']} healthy and {other['stalled_failed']} overloaded called failed, "
                 f"{other['false_suspected']} and {other['stalled_suspected']} suspected")


if __name__ == "__main__":
    verdict.run("detect-1000", main, limits=[
        f"N = {NODES}, {LOSS} % loss, one host vanishes: 99 % of the others know within {KNOWN_MS} ms",
        "nobody is called failed in an hour of virtual time, which takes less than an hour",
        f"with {STALLED} overloaded nodes no healthy one is called failed",
    ])
