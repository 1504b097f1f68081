"""How soon the successor's work begins after `kill -9` of a lock's holder, beside etcd, ZooKeeper and Consul.

Each store has three members on loopback, and the replicas use each pair of them in turn. The kills are spread over the
time between two renewals. dui is a cluster of `dui init`. It has TLS and its data on a disk, as etcd and ZooKeeper do.
Consul has no TLS, and its data is in memory. Samples that wait for a timer run at the same time. Those of tied leases
run one by one, after the peers have ended.

The recipes, and the sources of their timeouts:

- dui, `Lead`: the default ttl of 10 s. Without a tie, the shortest: 2 s.
- etcd, `concurrency.Election`: 2 s is the shortest ttl that it grants with its defaults, which its page "Tuning"
  recommends for a local network. 1 s is the shortest at all, with that page's example `--election-timeout=500`.
- ZooKeeper, the `Lock` of go-zookeeper: 4 s are two ticks, the minimum in its "Programmer's Guide". A tick has the 2 s
  of its sample configuration; a shorter one is possible.
- Consul, a session without lock-delay, and `?acquire`: 10 s is the lowest `session_ttl_min` that its manual recommends,
  and it waits for twice the ttl. A second is the shortest interval of a TCP check that its agent accepts. One failed
  check also takes the lock from a living holder.
"""

import concurrent.futures
import dataclasses
import pathlib
import random
import signal
import tempfile
import time
from collections.abc import Sequence

from bench import catalogs, natives
from tests.harness import lab, stores, verdict
from tests.harness.access import OPEN, Access
from tests.services import programs

# Twice each pair of members, for the holder and the successor.
KILLS = verdict.scaled(2 * natives.MEMBERS**2)
AIM = 0.01
# So many samples wait for their timers at the same time.
AT_ONCE = 9
QUEUED_S, TICK_S, WITHIN_S = 0.5, 2, 60
WHAT = "`kill -9` of the holder: until the successor works"


@dataclasses.dataclass(frozen=True)
class Recipe:
    """A way to hold a lock. `name` is that in `bench/replica`."""

    label: str
    name: str
    places: Sequence[str]
    access: Access
    ttl_s: int
    renewal_s: float


def replica(show: verdict.Show, recipe: Recipe, member: int, lock: str) -> stores.Running:
    place = recipe.places[member % natives.MEMBERS]
    running = stores.Running(show, [natives.built("replica"), *recipe.access.flags("-ca", "-token"),
                                    f"-ttl={recipe.ttl_s}s", recipe.name, place, lock])
    running.result(WITHIN_S)
    return running


def succession_ms(show: verdict.Show, recipe: Recipe, number: int) -> float:
    lock = f"{recipe.name}-{number}"
    holder = replica(show, recipe, number, lock)
    holder.result(WITHIN_S)
    successor = replica(show, recipe, number // natives.MEMBERS, lock)
    # Each kill has a random time in its own part of the time between two renewals.
    lab.pause(QUEUED_S + recipe.renewal_s * (number + random.random()) / KILLS)
    killed = time.time()
    holder.process.signal(signal.SIGKILL)
    # Polling would take a core from a quick succession.
    lab.pause(0.1)
    began = successor.result(WITHIN_S)["works"]
    successor.process.kill()
    if began < killed or holder.process.wait(WITHIN_S) != -signal.SIGKILL:
        raise lab.FellShort(f"{recipe.label}: the holder of {lock} has lost it before the kill")
    return float(lab.ms(began - killed))


def at_once(show: verdict.Show, recipes: Sequence[Recipe]) -> list[list[float]]:
    """The samples of each recipe."""
    def sample(recipe: Recipe, number: int) -> float:
        # ZooKeeper ends sessions only at its ticks. A sample must not begin at the tick that ended the last one.
        lab.pause(random.uniform(0, TICK_S))
        return succession_ms(show, recipe, number)

    pool = concurrent.futures.ThreadPoolExecutor(AT_ONCE)
    try:
        waiting = [[pool.submit(sample, recipe, number) for number in range(KILLS)] for recipe in recipes]
        return [[it.result() for it in samples] for samples in waiting]
    finally:
        pool.shutdown(cancel_futures=True)


class QuickEtcd(natives.Etcd):
    """The shortest ttl is 1.5 election timeouts, rounded up to whole seconds."""

    def command(self, number: int) -> list[object]:
        return [*super().command(number), "--election-timeout", 500]


def peers(show: verdict.Show, home: pathlib.Path) -> dict[str, list[float]]:
    """The samples of each peer's recipe. The peers have ended when this returns."""
    consul = catalogs.Consul(show, 1, str(programs.path("consul")))
    for number in range(natives.MEMBERS):
        consul.start(number)
    agents = [f"{consul.address(number)}:8500" for number in consul.processes]
    quick, etcd, zookeeper = (kind(show, natives.MEMBERS, home / kind.__name__, port) for kind, port in
                              ((QuickEtcd, 21_000), (natives.Etcd, 22_000), (natives.ZooKeeper, 23_000)))
    consul.followers()
    for store in quick, etcd, zookeeper:
        store.leader()
    recipes = [
        Recipe("etcd, ttl 1 s", "etcd", quick.places, quick.access, 1, 0.5),
        Recipe("etcd, ttl 2 s", "etcd", etcd.places, etcd.access, 2, 1),
        Recipe("ZooKeeper, timeout 4 s", "zookeeper", zookeeper.places, zookeeper.access, 4, 4 / 3),
        Recipe("Consul, ttl 10 s", "consul", agents, OPEN, 10, 5),
        Recipe("Consul, TCP check each second", "consul-check", agents, OPEN, 10, 1),
    ]
    found = at_once(show, recipes)
    for cluster in consul, quick, etcd, zookeeper:
        cluster.end()
    return {recipe.label: samples for recipe, samples in zip(recipes, found, strict=True)}


def main(show: verdict.Show) -> None:
    natives.built("replica")
    programs.install("consul")
    show.binary = lab.binary()
    lab.enter_namespace()
    with tempfile.TemporaryDirectory(dir=lab.out()) as directory:
        home = pathlib.Path(directory).resolve()
        try:
            theirs = peers(show, home)
            store = stores.Dui(show, natives.MEMBERS, home / "dui", 20_000)
            urls = [store.access.url(place) for place in store.places]
            [untied] = at_once(show, [Recipe("dui without a tie", "dui-untied", urls, store.access, 2, 0.5)])
            tied = Recipe("dui", "dui", urls, store.access, 10, 2.5)
            ours = [succession_ms(show, tied, number) for number in range(KILLS)]
        finally:
            show.end_processes()
    show.must(max(ours) < lab.ms(tied.ttl_s / 2), f"no successor waits for a tied ttl: at most {max(ours):.1f} ms")
    for peer, samples in theirs.items():
        show.figure(WHAT, "ms", ours, peer, samples, AIM)
    show.figure("the same without a tie, ttl 2 s", "ms", untied)


if __name__ == "__main__":
    verdict.run("successor", main, namespace=False, limits=[
        f"3 members each; {KILLS} kills, spread over the time between two renewals; no successor works before the kill",
        "dui: Lead with its default ttl of 10 s; without a tie, with its shortest ttl of 2 s",
        "etcd: concurrency.Election with the shortest ttl that it grants: 2 s with the defaults, which its page "
        "'Tuning' recommends for a local network, and 1 s with that page's example of --election-timeout=500",
        "ZooKeeper: the lock recipe with 2 ticks, the minimum in its Programmer's Guide, of the sample's 2 s",
        "Consul: a session without lock-delay ('Sessions'), with the shortest ttl that 'session_ttl_min' recommends, "
        "10 s; and the same with a TCP check of the holder, at the shortest interval that the agent accepts",
    ])
