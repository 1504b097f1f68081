"""Store: three managers and a worker keep what they acknowledged, under one fault after another.

Clients on each host write, read and watch. One holds a lock, and others try to take it. The faults come in
random order. Each comes at least once, even if that takes longer than --minutes. `DUI_BIN` selects the binary.

The cluster is one of `dui init`. Amid some faults, a further worker is expelled and its token is revoked.
"""

import argparse
import contextlib
import itertools
import os
import random
import time

from tests.harness import faults, histories, lab, net, verdict
from tests.robustness import trials
from tests.robustness.fleet import Fleet, binary, require
from tests.robustness.load import Load
from tests.robustness.outcasts import Outcasts
from tests.robustness.stalls import Stalls

MINUTES = 20


def main(show, options):
    show.binary = binary()
    lab.enter_namespace()
    *hosts, spare = net.hosts(show, 5)
    with faults.disks(show, hosts[:3], faults.ext4), contextlib.ExitStack() as first:
        # The nodes end before their disks do. Otherwise their logs would end with misleading errors.
        first.callback(show.end_processes)
        fleet = Fleet(show, hosts, seed=options.seed)
        fleet.begin()
        load, outcasts = Load(fleet), Outcasts(fleet, spare)
        play(show, fleet, load, outcasts, options)
        load.judge(show)
        outcasts.judge(show)


def play(show, fleet, load, outcasts, options):
    """After each fault, the cluster must become whole again by itself."""
    stalls, before, count = Stalls(fleet, load), identities(fleet), 0
    stalls.start()
    for fault in schedule(options):
        show.say(f"     {time.strftime('%T', time.gmtime())} {fault}")
        trial = trials.Trials(fleet, load, stalls, outcasts)
        trials.ALL[fault](trial)
        fleet.wait_whole()
        load.wait_all_write()
        load.check()
        trial.check()
        stalls.check()
        outcasts.check()
        require(identities(fleet) == before, f"the ids were {before}, and are {identities(fleet)}")
        count += 1
    histories.end([stalls])
    minutes = (time.monotonic() - fleet.begun) / 60
    show.say(
        f"     {count} faults in {minutes:.1f} minutes without an operator; {len(stalls.examined)} stalls explained"
    )


def schedule(options):
    chance, end = random.Random(options.seed), time.monotonic() + 60 * options.minutes
    for round_number in itertools.count():
        for fault in chance.sample(options.faults, len(options.faults)):
            if round_number and time.monotonic() > end:
                return
            yield fault


def identities(fleet):
    return [fleet.get(fleet.leader(), "/v1/leader")["cluster_id"], *(fleet.node(host).id for host in fleet.hosts)]


if __name__ == "__main__":
    parser = argparse.ArgumentParser(prog="python3 -m tests.robustness.store", description=__doc__)
    parser.add_argument("--minutes", type=float, default=os.environ.get("SOAK_MINUTES", MINUTES))
    parser.add_argument("--seed", type=int, default=random.randrange(10**6), help="decides the order of the faults")
    parser.add_argument("--faults", nargs="+", choices=trials.ALL, default=list(trials.ALL))
    chosen = parser.parse_args()
    if chosen.minutes < MINUTES or set(chosen.faults) != set(trials.ALL):
        verdict.trial(f"a full run has every kind of fault, and at least {MINUTES} minutes")
    limits = [
        f"{len(chosen.faults)} of {len(trials.ALL)} kinds of fault, --minutes {chosen.minutes:g} --seed {chosen.seed}",
        "linearizable, nothing acknowledged is lost, no operator; after 10 s without a write, the cause is named",
        "an expelled host stays out, and a revoked token stays refused",
    ]
    verdict.run("store", lambda show: main(show, chosen), limits, namespace=False)
