"""dui and etcd 3.5 give the same answers to 100,000 random requests, and to 50,000 more with users and roles.

Each seed begins with new stores. `python3 -m tests.etcd.many_answers --seed N` repeats one.
"""

import argparse
import collections
import random

from tests.etcd import random_requests, random_users, twins
from tests.harness import lab, peers, verdict

SEEDS = 40
# The clients, with their steps for each seed.
RUNS = {"without users": (random_requests.Client, 2_500), "with users": (random_users.Client, 1_250)}


def main(show, seeds):
    peers.etcd()
    show.binary = lab.binary()
    lab.enter_namespace()
    for name, (kind, steps) in RUNS.items():
        compare(show, name, kind, steps, seeds)


def compare(show, name, kind, steps, seeds):
    outcomes = collections.Counter()
    for seed in seeds:
        with twins.Twins(show.binary, has_users=kind is random_users.Client) as pair:
            client = kind(pair, seed)
            difference = ""
            try:
                client.run(steps)
            except AssertionError as found:
                difference = str(found) or f"seed {seed}: an assertion has failed"
            same = f"seed {seed}: the same answers in {steps:,} steps, up to revision {client.revision:,}"
            show.must(not difference, f"{name}, {difference or same}")
        outcomes += client.outcomes
    for outcome, count in outcomes.most_common():
        show.say(f"     {count:7,} {outcome}")
    lacking = kind.lacking(outcomes)
    show.must(not lacking, f"{name}: each method has answered, and the usual errors have occurred{lab.listed(lacking)}")


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seed", type=int, nargs="+", help=f"only these seeds (default: {SEEDS} random ones)")
    chosen = parser.parse_args().seed
    if chosen:
        verdict.trial("--seed leaves out seeds")
    verdict.run("many-answers", lambda show: main(show, chosen or random.sample(range(10**9), SEEDS)), namespace=False,
                limits=[f"no difference in {SEEDS} runs of {steps:,} steps {name}"
                        for name, (_, steps) in RUNS.items()])
