"""An event in a simulated cluster of 1,024 nodes: the time until the last node has it,
and its cost.
"""

from bench import sim
from tests.harness import verdict

NODES, EVENTS, LOSSY_EVENTS = 1_024, 1_000, 300
LAST_MS, SENDS = 12, 6
LOSSY_P99_MS, LOSSY_LAST_MS = 100, 500


def main(show):
    common = dict(nodes=NODES, acquainted=True, idle="0s", kill=0, leave=0, join=0)
    show.say("no loss:")
    quiet = sim.run(show, events=EVENTS, **common)
    last = quiet["spread_last_ms"]["last"]
    show.must(last <= LAST_MS, f"the last node of {EVENTS} events has it after {last} ms; limit {LAST_MS}")
    for what, name in (("full sends", "sends_max"), ("packets of ids", "ids_max")):
        show.must(quiet[name] <= SENDS, f"{what} of a node for one event, at most: {quiet[name]}; limit {SENDS}")
    show.say("25 % loss:")
    lossy = sim.run(show, loss=25, events=LOSSY_EVENTS, **common)
    p99, last = lossy["spread_last_ms"]["p99"], lossy["spread_last_ms"]["last"]
    show.must(p99 <= LOSSY_P99_MS, f"99 % of {LOSSY_EVENTS} events are at the last node after {p99} ms; limit {LOSSY_P99_MS}")
    show.must(last <= LOSSY_LAST_MS, f"all of them are after {last} ms; limit {LOSSY_LAST_MS}")
    show.say("memberlist's scheme on the same network, a model of it:")
    for loss in (0, 25):
        other = sim.run(show, nodes=NODES, events=200, kill=0, loss=loss, scheme="memberlist")
        times = other["spread_last_ms"]
        show.say(f"     {loss} % loss: the last node after {times['p50']} ms, {times['last']} ms at worst; "
                 f"{other['sends_max']} sends of a node at most")


if __name__ == "__main__":
    verdict.run("rumor-1024", main, limits=[
        f"N = {NODES}, 1 ms, no loss: the last node has it within {LAST_MS} ms in each of {EVENTS} events",
        f"at most {SENDS} full sends and {SENDS} packets of ids of each node",
        f"25 % loss: 99 % of the events are at the last node within {LOSSY_P99_MS} ms, all within {LOSSY_LAST_MS} ms",
    ])
