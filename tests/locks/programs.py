"""Programs: all kinds of holder take one lock in turn, during the test `exclusion`.

They are the players of `tests/contract`, with tied leases. They run on a host, in a container, or behind proxies.
No store fences them. A holder is at work from the moment at which it has the lock, until it gets the request to stop
or is told to release. The work of `lead` lasts until it returns, and that of a killed holder until it is dead.
Meanwhile they fork, cancel their waits and are killed, and the proxies close and reset their connections.
"""

import collections
import contextlib
import json
import math
import os
import random
import signal
import statistics
import threading
import time
import traceback
import typing

from tests.contract import players
from tests.harness import faults, lab, net
from tests.harness.proxy import Proxy
from tests.locks import deaths
from tests.locks.pod import pod

NAME, TTL = "programs", 10
# The longest wait for the lock: through a fault, and behind holders that are killed.
TURN_S = 180
# How often each of these happens in a turn. A long turn lasts for half of the ttl. Only proxies cut.
LEADS, CANCELLED, FORKS, CUTS, LONG = 0.5, 0.2, 0.2, 0.3, 0.01
# One in so many turns ends with a kill. Without a tie, each kill stops all programs for a ttl.
TIED_TURNS, UNTIED_TURNS = 6, 120
# A holder gets the request to stop when a third of the ttl is left. So only a tie lets a successor begin this soon.
EARLY_S = TTL / 4
# The holder stays at work for this time after a fault, so that a wrong successor can show itself.
SUCCESSOR_S = 0.5
PROXY_PORT = 8777


class Seat(typing.NamedTuple):
    """A kind of player, and where it runs."""

    kind: str
    place: str

    def __str__(self) -> str:
        return f"{self.kind}-{self.place}"

    @property
    def can_tie(self) -> bool:
        return self.kind != "embedded" and self.place != "proxy"

    @property
    def needs(self) -> list[str]:
        """What must happen to it in a run."""
        return ["fork", "cancel", "kill", *["lead"] * (self.kind != "command"),
                *["close", "reset"] * (self.place == "proxy")]


SEATS = [*(Seat(kind, "host") for kind in players.HOLDERS),
         *(Seat(kind, "container") for kind in ("command", "go", "threads")),
         *(Seat(kind, "proxy") for kind in ("rust", "go", "asyncio"))]


class Work(typing.NamedTuple):
    began: float
    ended: float
    # When it was told to release.
    left: float
    seat: Seat
    has_lost_key: bool = False
    # It has ended with the death of its holder.
    is_killed: bool = False


class Programs:
    """The embedded node is on `spare`. The others know all managers, or a proxy on the host of each."""

    def __init__(self, show, town, spare):
        self.show, self.town, self.spare = show, town, spare
        self.commands = players.programs(show.binary, players.HOLDERS)
        self.works, self.errors, self.counts = [], [], collections.Counter()
        # The seats that delete their key in their next turn.
        self.doomed = set()
        self.over, self.players = threading.Event(), {}
        # For each seat in a container: the name of that container.
        self.containers = {}
        self.token = show.dir / "programs.token"
        self.token.touch(0o600)
        self.token.write_text(town.founding.access.token)
        self.invitation = town.invite("worker")

    @contextlib.contextmanager
    def running(self):
        threads = [threading.Thread(target=self._drive, args=(seat,), daemon=True) for seat in SEATS]
        with contextlib.ExitStack() as stack:
            files = self.show.binary, self.token, self.town.founding.access.ca
            self.pod = stack.enter_context(pod(self.show, files))
            self.proxies = [stack.enter_context(Proxy((it.ip, int(faults.PORT)), (it.ip, PROXY_PORT), it))
                            for it in self.town.hosts[:faults.MANAGERS]]
            for thread in threads:
                thread.start()
            try:
                yield
                self.over.set()
                for thread in threads:
                    thread.join()
            finally:
                self.over.set()
                for player in list(self.players.values()):
                    player.kill()

    @contextlib.contextmanager
    def deleted_keys(self, _):
        """A fault for `faults.play`. No other one may cut a holder off meanwhile, since it could not be told then."""
        self.doomed.update(seat for seat in SEATS if seat.place == "host")
        net.wait_for("each kind has lost its key", lambda: not self.doomed or self.errors, TURN_S)
        yield "the key of each kind of program was deleted"

    def judge(self, least):
        show, works = self.show, sorted(it for it in self.works if it.began < it.ended)
        show.must(not self.errors, "programs: each got every turn that it waited for" + lab.listed(self.errors))
        for seat in SEATS:
            turns = sum(it.seat == seat for it in works)
            show.must(turns >= least and all(self.counts[seat, what] for what in seat.needs),
                      f"programs: {seat}: {turns} turns, at least {least}; "
                      + ", ".join(f"{self.counts[seat, what]} times {what}" for what in seat.needs))
        met = overlaps(works)
        wrong = [f"{one} and {other}" for one, other in met if not one.has_lost_key]
        show.must(not wrong, f"programs: {len(wrong)} times in {len(works):,} turns, two were at work"
                  + lab.listed(wrong))
        longest = max((one.ended - other.began for one, other in met if one.has_lost_key), default=0)
        show.must(longest <= TTL / 4, f"programs: after {sum(it.has_lost_key for it in works)} deleted keys, "
                  f"two were at work for up to {longest:.2f} s; at most {TTL / 4} s")
        deaf = len(overlaps([it._replace(ended=it.left) if it.has_lost_key else it for it in works]))
        show.must(deaf > len(met), f"programs: without the request to stop, {deaf} would have met, not {len(met)}")
        self._judge_ties(works, len(met))

    def _judge_ties(self, works, met):
        show, waits = self.show, successions(works)
        for seat in (it for it in SEATS if it.can_tie):
            early = [it for it in waits[seat] if it < EARLY_S]
            # While its node or the leader is away, a lease relies on its ttl.
            show.must(2 * len(early) > len(waits[seat]),
                      f"ties: {seat}: after {len(early)} of {len(waits[seat])} kills, the successor began within "
                      f"{EARLY_S} s" + (f", in a median of {lab.ms(statistics.median(early)):.0f} ms" if early else ""))
        untied = [wait for seat in SEATS if not seat.can_tie for wait in waits[seat]]
        show.must(untied and min(untied) >= EARLY_S, f"ties: after {len(untied)} kills without a tie, the first "
                  f"successor began after {min(untied, default=math.nan):.1f} s; at least {EARLY_S} s")
        slow = len(overlaps([it._replace(ended=it.ended + SUCCESSOR_S) if it.is_killed else it for it in works]))
        show.must(slow > met, f"ties: if killed holders had lived {SUCCESSOR_S} s longer, {slow} would have met, "
                  f"not {met}")
        began, survivor = time.time(), show.spawn(["/bin/sleep", 2 * SUCCESSOR_S])
        lived = deaths.last_alive([survivor.pid], lambda: None) - began
        show.must(lived >= SUCCESSOR_S, f"ties: a process that outlives its kill counts for {lived:.2f} s more")

    def _start(self, seat):
        argv, managers = self.commands[seat.kind], self.town.hosts[:faults.MANAGERS]
        host = managers[SEATS.index(seat) % len(managers)]
        if seat.kind == "embedded":
            argv, host = [*argv, self.show.dir / "embedded", self.invitation], self.spare
        port = PROXY_PORT if seat.place == "proxy" else faults.PORT
        urls = [f"https://{it.ip}:{port}" for it in sorted(managers, key=lambda it: it is not host)]
        argv = [*players.variables(urls, self.town.founding.access.ca, self.token), "DUI_TIED_LEASES=true", *argv]
        if seat.place == "container":
            self.containers[seat] = f"{seat.kind}-{self.counts[seat, 'kill']}"
        argv = self.pod.run(self.containers[seat], *argv) if seat in self.containers else host.inside(*argv)
        self.players[seat] = players.Player(seat.kind, argv, self.show.dir / f"{seat}.player")
        self.players[seat].expect("ready", "-", within=TURN_S)

    def _drive(self, seat):
        chance = random.Random(str(seat))
        try:
            self._start(seat)
            while not self.over.wait(chance.uniform(0, 0.5)):
                leads = "lead" in seat.needs and seat not in self.doomed and chance.random() < LEADS
                (self._lead if leads else self._lock)(seat, self.players[seat], chance)
        except Exception:
            self.errors.append(f"{seat}: {traceback.format_exc()}")
            # Its lock must not keep the others waiting.
            if seat in self.players:
                self.players[seat].kill()

    def _lock(self, seat, player, chance):
        since, cancelled = len(player.events.get(NAME, [])), math.inf
        player.send("lock", NAME, TTL)
        if chance.random() < CANCELLED and not player.find("held failed", NAME, chance.uniform(0, 0.3), since):
            cancelled = self._order(seat, "cancel", NAME)
        held = player.expect("held failed", NAME, within=TURN_S, since=since)
        if held.kind == "failed":
            return
        since = player.events[NAME].index(held, since)
        has_lost_key = seat in self.doomed and cancelled == math.inf and self._delete(held.rest)
        if has_lost_key:
            player.find("stop", NAME, TTL, since)
            # The control needs a successor.
            lab.pause(SUCCESSOR_S)
            self.doomed.discard(seat)
        dies = cancelled == math.inf and not has_lost_key and self._work(seat, player, chance)
        left = min(cancelled, time.time())
        if dies:
            ended = self._kill(seat, player)
        else:
            player.send("release", NAME)
            player.expect("released failed", NAME, since=since)
        stop = player.find("stop", NAME, 0, since)
        if stop and stop.at < left:
            ended, dies = stop.at, False
        elif not dies:
            ended = left
        self.works.append(Work(held.at, ended, left, seat, has_lost_key, dies))

    def _lead(self, seat, player, chance):
        since, died = len(player.events.get(NAME, [])), None
        self._order(seat, "lead", NAME, TTL)
        if chance.random() >= CANCELLED or player.find("held", NAME, chance.uniform(0, 0.3), since):
            first = player.expect("held failed ended", NAME, within=TURN_S, since=since)
            if first.kind == "held" and self._work(seat, player, chance):
                died = self._kill(seat, player)
        if not died:
            player.send("cancel", NAME)
            player.expect("ended failed", NAME, since=since)
        # After a loss, `lead` stands again. So its work can run several times in one turn.
        events = player.events.get(NAME, [])[since:]
        self.errors += [f"{seat}: lead ends with {it.rest}" for it in events if it.kind == "failed"]
        for at, held in enumerate(events):
            if held.kind == "held":
                idle = next((it.at for it in events[at:] if it.kind == "idle"), None)
                if not (ended := idle or died):
                    raise lab.FellShort(f"lead has ended before its work: {events}")
                self.works.append(Work(held.at, ended, ended, seat, is_killed=not idle))

    def _work(self, seat, player, chance):
        """Lets the holder work, and disturbs it. Returns whether it is to be killed now."""
        if chance.random() < FORKS:
            forks = len(player.events["-"])
            self._order(seat, "fork", "-")
            player.expect("forked", "-", since=forks)
        if seat.place == "proxy" and chance.random() < CUTS:
            way = chance.choice(["close", "reset"])
            self.counts[seat, way] += any([proxy.cut(reset=way == "reset") for proxy in self.proxies])
            lab.pause(SUCCESSOR_S)
        lab.pause(TTL / 2 if chance.random() < LONG else chance.uniform(0, 0.1))
        self.counts[seat, "work"] += 1
        turns = TIED_TURNS if seat.can_tie else UNTIED_TURNS
        return self.counts[seat, "work"] % turns == turns // 6

    def _kill(self, seat, player):
        """Kills the holder, and starts another one. Returns until when its work has lived."""
        root = self.pod.pid(self.containers[seat]) if seat in self.containers else player.process.pid
        at_work = deaths.descendants(root, "bash") if seat.kind == "command" else [root]

        def kill():
            if seat in self.containers:
                self.pod.kill(self.containers[seat])
            elif seat.kind != "command":
                player.signal(signal.SIGKILL)
            else:
                # In turn `dui lock`, its guard, and both. Then nobody ends the work, until its input ends.
                both = deaths.descendants(root, os.path.basename(self.show.binary)[:15])
                for pid in (both[:1], both[1:], both)[self.counts[seat, "kill"] % 3]:
                    with contextlib.suppress(ProcessLookupError):
                        os.kill(pid, signal.SIGKILL)
                lab.pause(SUCCESSOR_S)
                player.signal(signal.SIGKILL)

        died = deaths.last_alive(at_work, kill)
        self.counts[seat, "kill"] += 1
        if seat in self.containers:
            # The command of Docker still passes on the last events.
            player.process.wait(TURN_S)
        player.kill()
        self._start(seat)
        return died

    def _order(self, seat, verb, *words):
        """Returns the time just before the command."""
        self.counts[seat, verb] += 1
        before = time.time()
        self.players[seat].send(verb, *words)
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


def successions(works):
    """For each seat, the times from its deaths at work to the beginning of the next work. `works` is sorted."""
    waits = collections.defaultdict(list)
    for work, successor in zip(works, works[1:], strict=False):
        if work.is_killed:
            waits[work.seat].append(successor.began - work.ended)
    return waits
