"""The memory of a worker, a single manager and a manager that has joined, compared with
an agent of Serf.

Each sample is a separate cluster. First, a manager without flags is measured while it
is alone. Then more managers and a worker join it. RSS also contains the pages of the
binary that a process has used, although all nodes of a host share them.
"""

from tests.harness import lab, scales, verdict

SAMPLES = 9


def main(show):
    lab.need("serf", "apt-get install serf (its daemon need not run)")
    clusters, agents = [], []
    for _ in range(SAMPLES):
        clusters.append(scales.dui(show))
        agents.append(scales.serf(show))
    for kind in scales.RSS_MIB_MAX:
        scales.judge(show, kind, scales.tell(show, kind, [weights[kind] for weights in clusters]))
    scales.tell(show, "Serf", agents)


if __name__ == "__main__":
    verdict.run("weight", main, limits=[
        f"medians of {SAMPLES}: RSS of a "
        + ", ".join(f"{kind} <= {mib} MiB" for kind, mib in scales.RSS_MIB_MAX.items()),
        f"CPU time of each from its start until `ready` <= {scales.CPU_MS_MAX} ms",
    ])
