"""Three managers hold 5,000 played workers, each with a lease and 20 watches, through a kill and a rolling restart.

The workers are the example `played_workers` of the crate `dui-node`. They have the links of real workers, but do not
gossip. Each watch has a stream of its own, because no two of one worker are equal.
"""

import argparse
import json
import resource
import select
import signal
import subprocess
import time

from tests.harness import crowd, lab, nodes, verdict
from tests.harness.scales import memory_mib

WORKERS, WATCHES, TTL_S = 5000, 20, 10
PATIENCE_S = 300
# What docs/limits.md asks for, in addition to the memory of a manager without workers.
MEMORY_MIB_MAX = 400


def optimised_load() -> str:
    """Builds the load program. One thread does the work of all workers, so a debug build is too slow for a restart."""
    lab.need("cargo", "install Rust from https://rustup.rs")
    build = ["cargo", "build", "--quiet", "--profile", "local", "-p", "dui-node", "--example", "played_workers"]
    subprocess.run(build, cwd=lab.REPO, check=True)
    return str(lab.target().resolve() / "local/examples/played_workers")


def cpu_s(node: nodes.Node) -> float:
    return time.clock_gettime(crowd.cpu_clock(node.process.pid))


class Scene:
    def __init__(self, show: verdict.Show, program: str, count: int) -> None:
        self.show, self.count, self.cluster = show, count, show.cluster(data=True)
        for _ in range(3):
            self.cluster.start("--expect", 3, role="manager")
        self.idle_mib = min(memory_mib(it.process.pid) for it in self.managers())
        command = [program, self.managers()[0].peer, str(count), str(WATCHES)]
        self.load = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0)

    def managers(self) -> list[nodes.Node]:
        """The managers, when all are ready. The leader comes first."""
        live = self.cluster.live

        def are_ready() -> bool:
            return all(it.ready and it.answer("GET", "/readyz")[0] == 200 for it in live)

        self.cluster.wait("the managers are ready", lambda: are_ready() and self.cluster.leader(), PATIENCE_S)
        leader = live[0].get("/v1/leader")["id"]
        return sorted(live, key=lambda it: it.id != leader)

    def report(self) -> dict[str, int]:
        assert self.load.stdin and self.load.stdout
        self.load.stdin.write(b"\n")
        if not (line := select.select([self.load.stdout], [], [], PATIENCE_S)[0] and self.load.stdout.readline()):
            raise lab.FellShort("the load program gives no report")
        return dict(json.loads(line))

    def judge(self, when: str) -> None:
        """Watches the managers for longer than a lease lives, and then checks all leases and watches."""
        self.figure(f"{when}: until all have the first event", "ms", [self.report()["one_ms"]])
        managers, seconds = self.managers(), TTL_S + 2
        before = [cpu_s(it) for it in managers]
        lab.pause(seconds)
        cores = [(cpu_s(it) - used) / seconds for it, used in zip(managers, before, strict=True)]
        report = self.report()
        self.show.must(report["held"] == report["leases"] == self.count,
                       f"{when}: {report['leases']} of {self.count} leases live, and {report['held']} owners know it")
        self.show.must(report["late"] == report["wrong"] == 0,
                       f"{when}: {report['late']} watches lack an event, {report['wrong']} skipped or repeated one")
        self.figure(f"{when}: until all have a later event", "ms", [report["one_ms"]])
        self.figure(f"{when}: until each watch has an event", "ms", [report["all_ms"]])
        self.figure(f"{when}: CPU of each manager, the leader first", "cores", cores)
        added = [memory_mib(it.process.pid) - self.idle_mib for it in managers]
        self.show.judge(f"{when}: additional memory of each manager", added, "MiB", worst_max=MEMORY_MIB_MAX)

    def figure(self, what: str, unit: str, samples: list[float]) -> None:
        self.show.figure(what, unit, samples)

    def stop(self, node: nodes.Node, number: int) -> None:
        self.cluster.gone(node)
        node.process.signal(number)
        if node.process.wait(PATIENCE_S) is None:
            raise lab.FellShort(f"{node.name} does not stop")

    def restart(self, node: nodes.Node) -> None:
        self.cluster.start("--expect", 3, role="manager", slot=node.slot, bind=node.bind)
        self.managers()

    def play(self) -> None:
        self.judge("steady")
        leader = self.managers()[0]
        self.stop(leader, signal.SIGKILL)
        self.judge("after the leader's death")
        self.restart(leader)
        for node in self.managers():
            self.stop(node, signal.SIGTERM)
            self.restart(node)
        self.judge("after a rolling restart")


def main(show: verdict.Show, chosen: argparse.Namespace) -> None:
    show.binary, program = lab.binary(), chosen.load or optimised_load()
    lab.enter_namespace()
    hard = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
    scene = Scene(show, program, chosen.workers)
    try:
        scene.play()
    finally:
        scene.load.kill()
        scene.load.wait()


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--workers", type=int, default=WORKERS, help="fewer make a trial (default: %(default)s)")
    parser.add_argument("--load", help="a load program that is built already")
    options = parser.parse_args()
    if options.workers < WORKERS:
        verdict.trial(f"--workers {options.workers}")
    limits = [f"{WORKERS} workers, each with a lease of {TTL_S} s and {WATCHES} watches; an event a second for each"]
    verdict.run("played-workers", lambda show: main(show, options), namespace=False, limits=limits)
