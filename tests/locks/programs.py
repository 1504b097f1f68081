"""Programs: the five kinds of holder take one lock in turn, during the test `exclusion`.

They are the players of `tests/contract`. No store fences them. A holder is at work from the moment at which it has the
lock, until it gets the request to stop or is told to release. Meanwhile they fork, cancel their waits, and are killed.
"""

import collections
import contextlib
import json
import random
import threading
import time
import traceback
import typing

from tests.contract import players
from tests.harness import faults, lab, net

NAME, TTL = "programs", 10
# The longest wait for the lock: through a fault, and behind holders that are killed.
TURN_S = 180
# How often each of these happens in a turn. A long turn lasts for half of the ttl.
CANCELLED, FORKS, KILLED, LONG = 0.2, 0.2, 0.005, 0.01


class Work(typing.NamedTuple):
    began: float
    ended: float
    # When it was told to release.
    left: float
    kind: str
    has_lost_key: bool


class Programs:
    """The embedded node is on `spare`. The others share the hosts of the managers, and know all of them."""

    def __init__(self, show, town, spare):
        self.show, self.town, self.spare = show, town, spare
        self.commands = players.programs(show.binary, players.HOLDERS)
        self.works, self.errors, self.counts = [], [], collections.Counter()
        # The kinds that delete their key in their next turn.
        self.doomed = set()
        self.over, self.players = threading.Event(), {}
        self.token = show.dir / "programs.token"
        self.token.touch(0o600)
        self.token.write_text(town.founding.access.token)
        self.invitation = town.invite("worker")

    @contextlib.contextmanager
    def running(self):
        threads = [threading.Thread(target=self._drive, args=(kind,), daemon=True) for kind in self.commands]
        for thread in threads:
            thread.start()
        try:
            yield
            self.over.set()
            for thread in threads:
                thread.join()
        finally:
            for player in self.players.values():
                player.kill()

    @contextlib.contextmanager
    def deleted_keys(self, _):
        """A fault for `faults.play`. No other one may cut a holder off meanwhile, since it could not be told then."""
        self.doomed.update(self.commands)
        net.wait_for("each kind has lost its key", lambda: not self.doomed or self.errors, TURN_S)
        yield "the key of each kind of program was deleted"

    def judge(self, least):
        show, works = self.show, sorted(it for it in self.works if it.began < it.ended)
        show.must(not self.errors, "programs: each got every turn that it waited for" + lab.listed(self.errors))
        turns = collections.Counter(it.kind for it in works)
        show.must(all(turns[kind] >= least and self.counts[kind, "fork"] and self.counts[kind, "cancel"]
                      for kind in self.commands),
                  f"programs: turns: {dict(turns)}; at least {least} each, among "
                  + ", ".join(f"{sum(n for (_, it), n in self.counts.items() if it == what)} times {what}"
                              for what in ("fork", "cancel", "kill", "delete")))
        met = overlaps(works)
        wrong = [f"{one} and {other}" for one, other in met if not one.has_lost_key]
        show.must(not wrong, f"programs: {len(wrong)} times, two were at work" + lab.listed(wrong))
        longest = max((one.ended - other.began for one, other in met if one.has_lost_key), default=0)
        show.must(longest <= TTL / 4, f"programs: after a deleted key, two were at work for up to {longest:.2f} s; "
                  f"at most {TTL / 4} s")
        deaf = len(overlaps([it._replace(ended=it.left) for it in works]))
        show.must(deaf > len(met), f"programs: without the request to stop, {deaf} would have met, not {len(met)}")

    def _start(self, kind):
        argv, managers = self.commands[kind], self.town.hosts[:faults.MANAGERS]
        host = managers[players.HOLDERS.index(kind) % len(managers)]
        if kind == "embedded":
            argv, host = [*argv, self.show.dir / "embedded", self.invitation], self.spare
        urls = [f"https://{it.ip}:{faults.PORT}" for it in sorted(managers, key=lambda it: it is not host)]
        variables = players.variables(urls, self.town.founding.access.ca, self.token)
        self.players[kind] = players.Player(kind, host.inside(*variables, *argv), self.show.dir / f"{kind}.player")
        self.players[kind].expect("ready", "-", within=TURN_S)

    def _drive(self, kind):
        chance = random.Random(kind)
        try:
            self._start(kind)
            while not self.over.wait(chance.uniform(0, 0.5)):
                self._take_turn(self.players[kind], chance)
        except Exception:
            self.errors.append(f"{kind}: {traceback.format_exc()}")

    def _take_turn(self, player, chance):
        kind, since, cancelled = player.kind, len(player.events.get(NAME, [])), float("inf")
        player.send("lock", NAME, TTL)
        if chance.random() < CANCELLED and not player.find("held failed", NAME, chance.uniform(0, 0.3), since):
            cancelled = self._order(player, "cancel", NAME)
        held = player.expect("held failed", NAME, within=TURN_S, since=since)
        if held.kind == "failed":
            return
        since = player.events[NAME].index(held, since)
        has_lost_key = kind in self.doomed and held.at < cancelled == float("inf") and self._delete(held.rest)
        if has_lost_key:
            self.counts[kind, "delete"] += 1
            player.find("stop", NAME, TTL, since)
            # Time for the successor, which the control needs.
            lab.pause(0.5)
            self.doomed.discard(kind)
        elif chance.random() < FORKS:
            forks = len(player.events["-"])
            self._order(player, "fork", "-")
            player.expect("forked", "-", since=forks)
        lab.pause(TTL / 2 if chance.random() < LONG else chance.uniform(0, 0.1))
        left = min(cancelled, time.time())
        if chance.random() < KILLED:
            self.counts[kind, "kill"] += 1
            player.kill()
            self._start(kind)
        else:
            player.send("release", NAME)
            player.expect("released failed", NAME, since=since)
        stop = player.find("stop", NAME, 0, since)
        self.works.append(Work(held.at, min(left, stop.at if stop else left), left, kind, has_lost_key))

    def _order(self, player, verb, name):
        """Returns the time just before the command."""
        self.counts[player.kind, verb] += 1
        before = time.time()
        player.send(verb, name)
        return before

    def _delete(self, token):
        """Deletes the key of the holder, if that has this token."""
        with contextlib.suppress(lab.FellShort):
            for holder in self.town.managers()[0].get(f"/v1/locks/{NAME}")["holders"]:
                if str(holder["token"]) == token:
                    deletion = {"success": [{"op": "delete", "key": holder["key"]}]}
                    return bool(self.town.operate("/v1/consistent:txn", None, json.dumps(deletion)))
        return False


def overlaps(works):
    """The pairs in which the second has begun before the first has ended. `works` is sorted."""
    found, at_work = [], []
    for work in works:
        at_work = [it for it in at_work if it.ended > work.began]
        found += [(it, work) for it in at_work]
        at_work.append(work)
    return found
