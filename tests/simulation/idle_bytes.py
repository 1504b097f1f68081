"""The traffic of an idle node in simulated clusters of 10 to 4,096 nodes, with encryption."""

from bench import sim
from tests.harness import verdict

SIZES = (10, 100, 1_000, 4_096)
SECONDS = 60
GROWTH_MAX = 1.3
MEMORY_MIB = 6 * 1024


def main(show):
    sent = {}
    for nodes in SIZES:
        idle = sim.run(show, nodes=nodes, acquainted=True, events=0, idle=f"{SECONDS}s", kill=0, leave=0, join=0)
        sent[nodes] = idle["bytes_per_node_s"]
        if nodes == 1_000:
            show.must(idle.wall_s < idle["virtual_s"], f"N = {nodes} is simulated faster than real time")
        if nodes == 4_096:
            show.must(idle.rss_mib <= MEMORY_MIB,
                      f"N = {nodes} with full views takes {idle.rss_mib:.0f} MiB; limit {MEMORY_MIB}")
    show.say("     " + ", ".join(f"N = {nodes}: {rate:.0f} bytes/s" for nodes, rate in sent.items()))
    growth = max(sent.values()) / sent[SIZES[0]]
    show.must(growth <= GROWTH_MAX, f"at most {growth:.2f} times as many as at N = {SIZES[0]}; limit {GROWTH_MAX}")


if __name__ == "__main__":
    verdict.run("idle-bytes", main, limits=[
        f"an idle node sends at most {GROWTH_MAX} times as many bytes a second at N = {SIZES[-1]} as at N = {SIZES[0]}",
        f"N = {SIZES[-1]} with full views takes at most {MEMORY_MIB} MiB, N = 1,000 less than real time",
    ])
