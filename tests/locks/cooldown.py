"""Three hosts start the same job within 2 s, and `dui lock --cooldown` never runs it twice, while leaders change.

Each host has a manager, and its job asks only that node, as a line of cron does. So a killed leader also takes
the node from a job. If that job has already left its mark, nobody runs it, but its host must report a failure.

Then `replicas.py` lets programs in three languages start one job together with such a line, under the same faults.
"""

import collections
import concurrent.futures
import dataclasses
import random
import time

from tests.harness import joined, lab, net, verdict
from tests.locks import replicas

NAMES = 100
CONTROLS = 4
ROUND_S = 0.8
# The time from the first start of a name to its last one. Most races need a short one.
SPREADS_S = (0, 0.02, 0.3, 2)
# The cluster is whole for up to this time between two faults.
CALM_S = 1.5
FAULTS_MIN = 5
RAN_MIN = 90


@dataclasses.dataclass(frozen=True)
class Start:
    """One `dui lock` on one host."""

    name: str
    began: float
    ended: float
    ran: bool
    code: int
    errors: str


def start(town: joined.Joined, host: net.Host, name: str, due: float, flags: list[str]) -> Start:
    lab.pause(max(0, due - time.monotonic()))
    began = time.monotonic()
    done = town.attempt(host, "lock", name, *flags, "--", "echo", "ran")
    return Start(name, began, time.monotonic(), bool(done.stdout), done.returncode, done.stderr.strip())


def plan(hosts: list[net.Host], stem: str, count: int) -> list[tuple[net.Host, str, float]]:
    """Where and when each name starts."""
    now, rows = time.monotonic(), []
    for number in range(count):
        first, spread = now + (number + 1) * ROUND_S, SPREADS_S[number % len(SPREADS_S)]
        delays = random.sample([0, random.uniform(0, spread), spread], 3)
        rows += [(host, f"{stem}-{number}", first + delay) for host, delay in zip(hosts, delays, strict=True)]
    return rows


def twice(starts: list[Start]) -> list[str]:
    return [name for name, runs in collections.Counter(it.name for it in starts if it.ran).items() if runs > 1]


class Faults:
    """Changes the leader, and notes when."""

    def __init__(self, town: joined.Joined) -> None:
        self.town = town
        self.moves: list[float] = []
        self.kills: list[float] = []

    def leader(self) -> joined.Node:
        lab.pause(random.uniform(0, CALM_S))
        return self.town.settle()

    def move(self) -> None:
        leader = self.leader()
        heir = random.choice([node for node in self.town.live if node is not leader])
        if self.town.attempt(leader.host, "leader", "move", heir.name).returncode == 0:
            self.moves.append(time.monotonic())

    def kill(self) -> None:
        leader = self.leader()
        self.town.kill(leader)
        self.kills.append(time.monotonic())
        self.town.until("the others serve", lambda: all(self.town.serves(node.host) for node in self.town.live))
        self.town.run(leader.host, *leader.words)


def judge(show: verdict.Show, starts: list[Start], faults: Faults) -> None:
    names = {name: [it for it in starts if it.name == name] for name in dict.fromkeys(it.name for it in starts)}
    met = sum(any(min(it.began for it in three) <= at <= max(it.ended for it in three)
                  for at in faults.moves + faults.kills) for three in names.values())
    show.must(min(len(faults.moves), len(faults.kills), met) >= FAULTS_MIN,
              f"{len(faults.moves)} leaders were moved and {len(faults.kills)} killed, amid the starts of {met} names")
    show.must(not twice(starts), f"{len(twice(starts))} of {len(names)} names ran twice" + lab.listed(twice(starts)))
    never = [name for name, three in names.items() if not any(it.ran for it in three)]
    show.must(len(names) - len(never) >= RAN_MIN, f"{len(never)} names never ran")
    for name in never:
        ends = "; ".join(f"exit code {it.code}, {it.errors}" if it.code else "skipped" for it in names[name])
        show.must(any(it.code and it.errors for it in names[name]), f"a host says why {name} never ran: {ends}")
    skipped = [it for it in starts if not it.ran and it.code == 0]
    loud = [it.errors for it in skipped if it.errors]
    show.must(not loud, f"{len(skipped)} starts were skipped, {len(loud)} with a message" + lab.listed(loud))
    failures = collections.Counter((it.code, it.errors.replace(it.name, "NAME")) for it in starts if it.code)
    for (code, errors), count in failures.most_common():
        show.say(f"     {count} starts ended with exit code {code}: {errors}")


def judge_records(show: verdict.Show, town: joined.Joined, starts: list[Start]) -> None:
    host = town.settle().host
    quiet = [it.name for it in starts if it.ran and not it.errors]
    wrong = [name for name in quiet
             if [run["exit_code"] for run in town.report(host, "locks", name).get("runs", [])] != [0]]
    show.must(len(quiet) >= RAN_MIN and not wrong,
              f"{len(quiet)} runs ended without a warning, {len(wrong)} with a wrong record" + lab.listed(wrong))


def play_replicas(show: verdict.Show, town: joined.Joined, hosts: list[net.Host]) -> None:
    faults, starters = Faults(town), replicas.Replicas(show, town, hosts)
    with starters.running(), concurrent.futures.ThreadPoolExecutor(1) as pool:
        control = starters.play(0, cooldown_s=0)
        show.must(replicas.twice([control]), f"replicas: without a cooldown, the job ran {len(control.runs)} times")
        playing = pool.submit(lambda: [starters.play(number) for number in range(replicas.ROUNDS)])
        while not playing.done():
            faults.move()
            faults.kill()
    rounds = playing.result()
    met = sum(any(it.began <= at <= it.ended for at in faults.kills) for it in rounds)
    show.must(min(len(faults.moves), met) >= FAULTS_MIN, f"replicas: {len(faults.moves)} leaders were moved and "
              f"{len(faults.kills)} killed, with kills amid the starts of {met} rounds")
    replicas.judge(show, rounds)


def main(show: verdict.Show) -> None:
    *hosts, laptop = net.hosts(show, 4)
    town = joined.Joined(show, laptop)
    town.found(hosts, [])
    faults = Faults(town)
    with concurrent.futures.ThreadPoolExecutor(len(hosts) * NAMES) as pool:
        jobs = [pool.submit(start, town, *row, []) for row in plan(hosts, "control", CONTROLS)]
        caught = twice([job.result() for job in jobs])
        show.must(len(caught) == CONTROLS, f"without --cooldown, {len(caught)} of {CONTROLS} names ran twice")
        jobs = [pool.submit(start, town, *row, ["--cooldown", "1h"]) for row in plan(hosts, "job", NAMES)]
        while not all(job.done() for job in jobs):
            faults.move()
            faults.kill()
    starts = [job.result() for job in jobs]
    judge(show, starts, faults)
    judge_records(show, town, starts)
    play_replicas(show, town, hosts)


if __name__ == "__main__":
    verdict.run("cooldown", main, limits=[
        f"none of {NAMES} jobs runs twice, while leaders are moved and killed",
        f"at least {RAN_MIN} run; for each other one, a host reports a failure",
        "each run is recorded once, or its host prints a warning",
        f"replicas in Rust, Go and Python and a line of cron start one job together {replicas.ROUNDS} times, while "
        "leaders and replicas are killed: it never runs twice, and each run is recorded, a killed one as lost",
    ])
