"""Clients of the consistent entries never see an old value or lose a write, whatever happens to the managers.

There are five managers and a worker on hosts of their own. Clients on each host read, write and swap
values of the same few keys, and record what they learn. Meanwhile managers are killed, stopped, cut
off (also one way), demoted and replaced, and have slow and full disks and clocks that jump. Then
`dui-linearizability` searches an order of all operations that explains every answer. Other clients
measure how long entries live that have a lease. On two hosts, 16 threads also share one Python
client, which sends their calls in batches.

Each client asks the node of its own host, so most reads arrive at followers. The metrics must show
that the followers answered from their own copies.

First the clients read from the copy of any manager, without asking the leader. The search must find
that mistake. Otherwise it would prove nothing.

`SOAK_MINUTES` sets a shorter time than an hour, to try the show. With a build that makes another mistake
(`DUI_BIN`), five minutes must be enough to find it. The test `groups` makes more mistakes.
"""

import contextlib
import http.client
import random
import re
import time

from tests.harness import faults, histories, lab, net, nodes, verdict
from tests.robustness import shared_clients

MINUTES = verdict.amount("SOAK_MINUTES", 60)
# The answers are checked again and again, each time after this many minutes.
PART_MINUTES = 10
OPERATIONS_MIN = int(500_000 * MINUTES / 60)
MISTAKE_S = 60
# After the last fault, a node may need some seconds to open its log again.
HEALED_S = 120
HEALTH_PORT = 8888
# Of the recorded operations. Without faults it is a third: half are reads, and four of six nodes follow.
FOLLOWER_READS_MIN = 0.15


class FollowerReads(histories.InHost):
    """Counts the reads that the nodes of a host answer as followers from now on, through restarts."""

    def __init__(self, host):
        super().__init__(host)
        self.count, self._last = 0, None
        self.start()

    def turn(self):
        with contextlib.suppress(OSError, http.client.HTTPException):
            _, page = nodes.ask(f"{self.host.ip}:{HEALTH_PORT}", "GET", "/metrics")
            if found := re.search(rb"^dui_follower_reads_total (\d+)", page, re.MULTILINE):
                now = int(found[1])
                if self._last is not None:
                    self.count += now - self._last if now >= self._last else now
                self._last = now
        time.sleep(1)


def main(show):
    program = histories.checker()
    hosts = net.hosts(show, faults.MANAGERS + 1)
    with faults.disks(show, hosts):
        town = faults.Town(show, hosts, random.Random(24))
        mistake = histories.Recording(town, "mistake", stale=True)
        lab.pause(MISTAKE_S)
        _, said = mistake.end(program)
        show.must(histories.violations(said), f"reads without the leader are found within {MISTAKE_S} s: {said[-1]}")
        play(show, town, program)


def play(show, town, program):
    """Records what clients learn during all faults, and judges it."""
    lessees = [histories.Lessee(host) for host in town.hosts]
    for lessee in lessees:
        lessee.start()
    count = 0
    for number, minutes in enumerate(faults.parts(MINUTES, PART_MINUTES), 1):
        recording = histories.Recording(town, f"part-{number}", stale=False)
        shared = [shared_clients.join(recording, host) for host in (town.hosts[0], town.hosts[-1])]
        counters = [FollowerReads(host) for host in town.hosts]
        faults.play(town, minutes * 60)
        net.wait_for("all nodes serve reads again", lambda: all(serves(node) for node in town.cluster.live), HEALED_S)
        histories.end(counters)
        holds, said = recording.end(program)
        for line in said[:20]:
            show.say(f"     {line}")
        show.must(holds, f"part {number}: every answer is explained: {said[-1]}")
        for it in shared:
            it.client.close()
            show.must(it.batches > minutes * 60, f"part {number}: a shared client has sent {it.batches:,} batches")
        local = sum(counter.count for counter in counters)
        show.must(local > FOLLOWER_READS_MIN * recording.count,
                  f"part {number}: followers answered {local:,} reads, beside {recording.count:,} recorded operations; "
                  f"more than {FOLLOWER_READS_MIN:.0%}")
        count += recording.count
    show.must(count >= OPERATIONS_MIN, f"there were {count:,} operations; at least {OPERATIONS_MIN:,}")
    judge_leases(show, lessees)
    show.must(not town.exits, f"{len(town.exits)} nodes ended by themselves" + lab.listed(town.exits))


def serves(node):
    """Whether a node answers a read that needs the leader."""
    if not faults.is_ready(node):
        return False
    try:
        node.get("/v1/consistent?limit=1")
    except lab.FellShort:
        return False
    return True


def judge_leases(show, lessees):
    histories.end(lessees)
    lives = [life for lessee in lessees for life in lessee.lives]
    show.say("     entries with a lease lived for: " + " ".join(f"{least:.0f}" for least, _ in lives) + " s")
    wrong = [life for lessee in lessees for life in lessee.wrong()]
    show.must(lives and not wrong, f"{len(lives) - len(wrong)} of {len(lives)} leases of {histories.LEASE_S} s end "
              f"after that time, and within {histories.LEASE_S_MAX} s" + lab.listed(wrong))


if __name__ == "__main__":
    verdict.run("linearizable", main, limits=[
        f"{faults.MANAGERS} managers, {MINUTES:g} minutes of faults, at least {OPERATIONS_MIN:,} operations: "
        "no old read, no lost write, none done twice",
        f"followers answer reads from their own copies: more than {FOLLOWER_READS_MIN:.0%} of the operations",
        f"a lease of {histories.LEASE_S} s ends, whatever leaders change, within {histories.LEASE_S_MAX} s",
        f"the same clients without reads that ask the leader: caught within {MISTAKE_S} s",
    ])
