"""`dui revert` gives exactly the earlier state, also if it or the leader is killed, and costs nobody a lock.

All commands ask a worker. The time and the memory are those of the command.
"""

import collections
import os
import random
import subprocess
import time

from tests.entries.shop import Shop, random_reverts
from tests.entries.syncs import Syncs
from tests.harness import joined, net, verdict

ROUNDS = 200
CLUSTERS, SYNC_ROUNDS = 6, 80
KILLS = 8
KEYS = 100_000
GROWTH_MAX = 15


def start(shop, *words):
    argv = shop.town.argv(shop.host, *words, env=[f"DUI_TOKEN={shop.town.token}", f"TMPDIR={shop.town.show.dir}"])
    return subprocess.Popen(shop.host.inside(*argv), stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True)


def slip(shop):
    """Deletes all, and returns the words that undo it."""
    revision = shop.ask("GET", "/v1/consistent?limit=1")["revision"]
    for part in [*(f"many/0{digit}" for digit in range(10)), ""]:
        shop.ask("DELETE", f"/v1/kv/shop/{part}?recurse")
    return "revert", "shop/", "--to", revision, "--yes"


def killed(show, shop):
    town = shop.town
    slip(shop)
    for number in range(KILLS + 1):
        shop.fill(10_000, flags=number % 2)
        before, undo = shop.state()[1], slip(shop)
        revert, leader = start(shop, *undo), town.settle()
        town.until("the revert writes", shop.count)
        is_running = revert.poll() is None
        if number < KILLS:
            town.kill(leader)
            told = revert.communicate()[1]
            town.run(leader.host, *leader.words)
            town.until("all vote", lambda leader=leader: town.voters(leader.host) == 3)
        else:
            revert.kill()
            told = revert.communicate()[1]
            show.must(shop.count() < len(before) and f"--to {undo[3]}" in told, f"a killed revert has said: {told}")
            revert = start(shop, *undo)
            revert.communicate()
        show.must(is_running and revert.returncode == 0 and shop.state()[1] == before,
                  f"kill {number + 1} came halfway, and the state is exact {told if revert.returncode else ''}")


def large(show, shop, keys):
    town, env = shop.town, [f"DUI_TOKEN={shop.town.token}"]
    shop.fill(keys)
    undo = slip(shop)
    locks = [show.spawn(it.host.inside(*town.argv(it.host, "lock", f"{keys}-{it.id}", "--", "sleep", 3600, env=env)))
             for it in town.live]
    town.until("all are held", lambda: all(f"{keys}-{it.id}" in str(shop.ask("GET", "/v1/locks")) for it in town.live))
    began, revert = time.monotonic(), start(shop, *undo)
    told = revert.stderr.read()
    _, code, usage = os.wait4(revert.pid, 0)
    seconds, mib = time.monotonic() - began, usage.ru_maxrss / 1024
    show.must(code == 0 and shop.count() == keys, f"{keys:,} keys: {seconds:.1f} s, {mib:.0f} MiB; {told[-100:]!r}")
    show.must("changes are written" in told or seconds < 4, "it shows its progress")
    show.must(all(it.wait(0) is None for it in locks), "no host has lost its lock")
    return seconds, mib


def random_syncs(show, laptop, hosts):
    outcomes = collections.Counter()
    for seed, host in enumerate(hosts):
        town = joined.Joined(show, laptop)
        outcomes += Syncs(town, host, random.Random(seed), ("admin", "share", "quota")[seed % 3]).rounds(SYNC_ROUNDS)
        town.kill(*town.live)
    show.must(len(outcomes) == 4, f"random syncs and reverts near the limits do all or nothing: {dict(outcomes)}")


def main(show):
    laptop, worker, *managers = net.hosts(show, 5 + CLUSTERS)
    random_syncs(show, laptop, [managers.pop() for _ in range(CLUSTERS)])
    town = joined.Joined(show, laptop)
    shop = Shop(town, town.found(managers, [worker])[-1])
    wrong = [it for it in random_reverts(shop, random.Random(2), ROUNDS) if it[0] != it[1]]
    show.must(not wrong, f"{ROUNDS} reverts after random writes by all three APIs are exact {wrong[:1] or ''}")
    killed(show, shop)
    for what, few, many in zip(("time", "memory"), large(show, shop, KEYS), large(show, shop, 10 * KEYS), strict=True):
        show.must(many <= GROWTH_MAX * few, f"ten times the keys take {many / few:.1f} times the {what}")


if __name__ == "__main__":
    verdict.run("revert", main, limits=[
        f"{SYNC_ROUNDS} rounds of syncs and reverts, two at a time, at each of {CLUSTERS} nodes with random limits",
        f"{ROUNDS} random reverts are exact, and so are {KILLS} with a killed leader",
        f"{10 * KEYS:,} keys take at most {GROWTH_MAX} times the time and memory of {KEYS:,}, and cost no lock",
    ])
