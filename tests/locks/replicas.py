"""Replicas: programs in three languages and a line of cron start one job together, during the test `cooldown`.

They are the players of `tests/contract`. The programs call `once`, and know all managers. The line of cron is
`dui lock --cooldown`, and asks only the node of its host. In some rounds the work fails, or a starter is killed.

The cooldown is an hour, so that no delay can excuse a second run. The test ends it after each round: it deletes the
mark once nobody holds the lock or waits for it.
"""

import collections
import concurrent.futures
import contextlib
import dataclasses
import json
import os
import random
import time
from collections.abc import Iterator, Sequence
from typing import Any

from tests.contract import players
from tests.harness import joined, lab, net, verdict

KINDS = CRON, *_ = "command", "rust", "go", "threads", "asyncio"
NAME, COOLDOWN_S, WORK_S = "nightly", 3600, 0.05
ROUNDS, RAN_MIN, EACH_MIN = 100, 90, 5
# What happens in the rounds, in turn. `holder` kills the starter that works, and `anyone` the first one as it starts.
PLOTS = "plain", "holder", "plain", "fails", "anyone", "holder", "plain"
# The lead of the first starter. It takes turns, so that slow kinds also win. Most races need a short one.
LEADS_S = 0, 0.02, 0.3
# The line of cron must first start a process and connect, so its lead is longer by this.
CRON_START_S = 0.2


@dataclasses.dataclass
class Start:
    """What a starter has said in one round."""

    kind: str
    token: int | None
    # `yes` or `no` for whether it ran, `failed`, or `killed`.
    end: str
    complaint: str


@dataclasses.dataclass
class Round:
    number: int
    plot: str
    began: float
    ended: float
    starts: list[Start]
    # The rows that the job's record has got.
    rows: list[dict[str, Any]]

    @property
    def runs(self) -> list[Start]:
        return [it for it in self.starts if it.token]


class Replicas:
    def __init__(self, show: verdict.Show, town: joined.Joined, hosts: Sequence[net.Host]) -> None:
        self.show, self.town, self.hosts = show, town, hosts
        if not os.environ.get("DUI_BIN"):
            lab.example("player")
        self.commands, self.players = players.programs(show.binary, KINDS), {}
        # The tokens of all rows that the record has had.
        self.recorded: set[int] = set()
        self.token = show.dir / "replicas.token"
        self.token.touch(0o600)
        self.token.write_text(town.token)

    @contextlib.contextmanager
    def running(self) -> Iterator[None]:
        try:
            for kind in KINDS:
                self._start(kind)
            yield
        finally:
            for player in list(self.players.values()):
                player.kill()

    def play(self, number: int, cooldown_s: int = COOLDOWN_S) -> Round:
        plot, first, began = PLOTS[number % len(PLOTS)], KINDS[number % len(KINDS)], time.monotonic()
        words = "once", NAME, cooldown_s, *{"holder": [3600], "fails": [WORK_S, "fails"]}.get(plot, [WORK_S])

        def take_part(kind: str) -> Start:
            lab.pause(0 if kind == first else LEADS_S[number % len(LEADS_S)] + CRON_START_S * (first == CRON))
            return self._take_part(kind, words, plot if plot != "anyone" or kind == first else "plain")

        with concurrent.futures.ThreadPoolExecutor(len(KINDS)) as pool:
            starts = list(pool.map(take_part, KINDS))
        ended = time.monotonic()
        rows = net.wait_for("nobody has the lock of the job", self._when_free, joined.PATIENCE).get("runs", [])
        new = [row for row in rows if row["token"] not in self.recorded]
        self.recorded.update(row["token"] for row in rows)
        self.town.until("the mark is deleted", lambda: self.town.status(
            random.choice(self.hosts), self.town.token, "DELETE", f"/v1/consistent/{NAME}.cooldown") in (200, 404))
        return Round(number, plot, began, ended, starts, new)

    def _take_part(self, kind: str, words: Sequence[object], plot: str) -> Start:
        player = self.players[kind]
        since, logged = len(player.events.get(NAME, [])), len(player.events["-"])
        player.send(*words)
        if plot == "anyone":
            end = player.find("ran failed", NAME, random.uniform(0, 2 * WORK_S), since)
        else:
            end = player.expect("held ran failed" if plot == "holder" else "ran failed", NAME, since=since)
        is_killed = not end or end.kind == "held"
        if is_killed:
            player.kill()
            self._start(kind)
        held = player.find("held", NAME, 0, since)
        complaints = [it.rest for it in player.events["-"][logged:] if it.kind == "log"]
        if end and end.kind == "failed":
            return Start(kind, held and int(held.rest), "failed", "; ".join([end.rest, *complaints]))
        return Start(kind, held and int(held.rest), "killed" if is_killed else end.rest, "; ".join(complaints))

    def _start(self, kind: str) -> None:
        host = self.hosts[KINDS.index(kind) % len(self.hosts)]
        known = [host] if kind == CRON else sorted(self.hosts, key=lambda it: it is not host)
        variables = players.variables([*map(joined.url, known)], self.town.ca, self.token)
        # Programs tie the lease of `once` by default. Without a tie, each kill of the line would take a ttl.
        argv = host.inside(*variables, *["DUI_TIED_LEASES=true"] * (kind == CRON), *self.commands[kind])
        self.players[kind] = players.Player(kind, argv, self.show.dir / f"{kind}.player")
        self.players[kind].expect("ready", "-")

    def _when_free(self) -> dict[str, Any] | None:
        """The report of `dui locks`, if the lock has no holder and no waiter."""
        done = self.town.attempt(random.choice(self.hosts), "locks", NAME, "--json")
        report = json.loads(done.stdout) if done.returncode == 0 else None
        return report if report and not report["locks"] else None


def twice(rounds: Sequence[Round]) -> list[str]:
    return [str(it) for it in rounds if len(it.runs) > 1 or len(it.rows) > 1]


def misrecorded(rounds: Sequence[Round]) -> list[str]:
    return [str(it) for it in rounds if not is_recorded(it)]


def is_recorded(played: Round) -> bool:
    results = {row["token"]: (row["state"], row["exit_code"]) for row in played.rows}
    lost, exited = ("lost", None), ("exited", int(played.plot == "fails"))
    for run in played.runs:
        if run.end == "killed":
            # A kill at a random time can come after the end of the work.
            allowed = [lost] if played.plot == "holder" else [lost, exited]
        else:
            # The end of a run reaches the record only while a node answers. Otherwise the starter must say so.
            allowed = [exited, lost] if has_lost_node(run) else [exited]
        if results.pop(run.token, None) not in allowed:
            return False
    # A run can begin although its starter never learns of it.
    return not results or set(results.values()) == {lost} and is_excused(played)


def has_lost_node(run: Start) -> bool:
    return "record" in run.complaint or "lost" in run.complaint


def is_excused(played: Round) -> bool:
    return any(it.end == "killed" or it.end == "failed" and it.complaint for it in played.starts if not it.token)


def judge(show: verdict.Show, rounds: Sequence[Round]) -> None:
    starts, runs = [it for each in rounds for it in each.starts], [it for each in rounds for it in each.runs]
    show.must(not twice(rounds), f"replicas: in {len(twice(rounds))} of {len(rounds)} rounds, the job ran twice"
              + lab.listed(twice(rounds)))
    never = [it for it in rounds if not it.runs]
    unexcused = [str(it) for it in never if not is_excused(it)]
    show.must(len(rounds) - len(never) >= RAN_MIN and not unexcused, f"replicas: in {len(never)} rounds nobody ran it, "
              f"{len(unexcused)} times without a failure or a kill" + lab.listed(unexcused))
    for kind in KINDS:
        ends = collections.Counter(it.end for it in runs if it.kind == kind)
        show.must(ends.total() >= EACH_MIN and ends["yes"] and ends["killed"],
                  f"replicas: {kind} ran it {ends.total()} times, at least {EACH_MIN}: {ends['yes']} succeeded, "
                  f"{ends['failed']} failed, {ends['killed']} were killed")
    untrue = [str(it) for it in starts if it.end in ("yes", "no") and (it.end == "yes") != bool(it.token)]
    untrue += [str(it) for each in rounds if each.plot == "fails" for it in each.runs if it.end != "failed"]
    show.must(not untrue, f"replicas: {len(untrue)} of {len(starts)} starts had a wrong result" + lab.listed(untrue))
    failed = [str(it) for it in starts if it.end == "failed" and not it.token and it.kind != CRON]
    show.must(not failed, f"replicas: {len(failed)} calls of `once` failed before their work" + lab.listed(failed))
    states = collections.Counter(f"{row['state']} {row['exit_code']}".removesuffix(" None")
                                 for it in rounds for row in it.rows)
    wrong = misrecorded(rounds)
    show.must(not wrong, f"replicas: {len(runs)} runs, and the rows {dict(states)}; {len(wrong)} rounds have a wrong "
              "record" + lab.listed(wrong))
    ran = [it for it in rounds if it.runs]
    caught = misrecorded([dataclasses.replace(it, rows=[]) for it in ran])
    show.must(len(caught) == len(ran), f"replicas: without its row, {len(caught)} of {len(ran)} runs would be caught")
    killed = [dataclasses.replace(it, rows=[row | {"state": "exited", "exit_code": 0} for row in it.rows])
              for it in ran if it.plot == "holder"]
    show.must(killed and len(misrecorded(killed)) == len(killed),
              f"replicas: as a success, {len(misrecorded(killed))} of {len(killed)} killed runs would be caught")
