"""2,000 simulated nodes start together and join through one node. How long until all see all?"""

from bench import sim
from tests.harness import verdict

NODES, AIM_MS, LIMIT_MS = 2_000, 2_000, 2_500
SEEDS = (1, 2, 3, 4, 5)


def main(show):
    for seed in SEEDS:
        boot = sim.run(show, nodes=NODES, seed=seed, events=0, idle="0s", kill=0, leave=0, join=0)
        last = boot["join_ms"]["last"]
        said = f"seed {seed}: the last of {NODES} sees all others after {last} ms"
        show.must(last <= LIMIT_MS, f"{said}; limit {LIMIT_MS}")
        show.aim(last <= AIM_MS, f"{said}; aim {AIM_MS}")
        show.must(boot["false_failed"] == 0, f"called failed meanwhile: {boot['false_failed']}")


if __name__ == "__main__":
    verdict.run("boot-2000", main, limits=[
        f"{NODES} nodes start at once through one seed, {len(SEEDS)} times: all see all within {LIMIT_MS} ms of virtual time",
        f"the aim is {AIM_MS} ms",
        "with 20 µs of CPU for each member merged, 5 µs for each packet, and sockets that hold 208 KiB",
    ])
