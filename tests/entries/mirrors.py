"""Mirrors: each client mirrors a prefix under random transactions and faults, during the test `watch-exact`.

They are the players of `tests/contract`. The test knows the revision of each of its transactions. So it knows the
state of every revision without a watch, and compares each state that a mirror shows with it.

The keys are few, so that they come and go, and their number often returns. Some transactions change nothing under the
prefix. Nodes are killed, and the history is compacted, also past mirrors that are paused. Half way, all managers lose
their disks, and the cluster begins a second life from an older backup.
"""

import bisect
import concurrent.futures
import contextlib
import http.client
import itertools
import json
import os
import random
import shutil
import signal
import ssl
import threading
import typing
from collections.abc import Iterator
from typing import Any

from tests.contract import players
from tests.harness import joined, lab, net, nodes, verdict

KINDS = "rust", "go", "threads", "asyncio"
PREFIX = "shop/"
KEYS = [f"{PREFIX}{number}" for number in range(6)]
# The key just after the prefix.
OUTSIDE = "shop0"
# The number of kills before the backup, between the backup and the restore, and after it.
KILLS = 5
# How often a writer waits for its write at a mirror, and how often it writes only outside the prefix.
AWAITS, ELSEWHERE = 0.3, 0.3
SHOWN_MIN = 50
# Changes of members add a few revisions after the last write of a life. A restore adds far more than this.
BETWEEN_LIVES = 1_000


class Shown(typing.NamedTuple):
    revision: int
    state: str

    @staticmethod
    def of(event: players.Event) -> "Shown":
        revision, _, state = event.rest.partition(" ")
        return Shown(int(revision), state)


class Life:
    """The states of one life of the cluster. `changes` has each transaction by its revision; None deletes a key."""

    def __init__(self, first: int, state: dict[str, str]) -> None:
        self.changes: dict[int, dict[str, str | None]] = {first: dict(state)}

    def states(self) -> list[tuple[int, dict[str, str]]]:
        state, states = {}, []
        for revision, changes in sorted(self.changes.items()):
            state = {key: it for key, it in (state | changes).items() if it and key.startswith(PREFIX)}
            states.append((revision, state))
        return states

    def newest(self) -> dict[str, str]:
        return self.states()[-1][1]


def text(state: dict[str, str]) -> str:
    return ",".join(f"{key}={value}" for key, value in sorted(state.items()))


class Mirrors:
    """Three managers and a worker. Each mirror begins at another node."""

    def __init__(self, show: verdict.Show) -> None:
        if not os.environ.get("DUI_BIN"):
            lab.example("player")
        self.show, self.commands, self.players = show, players.programs(show.binary, KINDS), {}
        *self.hosts, laptop = net.hosts(show, 5)
        self.town = joined.Joined(show, laptop)
        self.town.found(self.hosts[:3], self.hosts[3:])
        self.tls, self.values = ssl.create_default_context(cafile=self.town.ca), itertools.count(1)
        self.lives = [Life(0, {})]
        # For each kind: the revisions that it has waited for, and what it has shown then.
        self.awaited: dict[str, list[tuple[int, Shown]]] = {kind: [] for kind in KINDS}
        self.kills = self.compactions = self.last = 0

    def play(self) -> None:
        try:
            self.write()
            self.start_players()
            self.disturb()
            self.miss_history()
            saved = self.save()
            self.disturb()
            self.write({f"{PREFIX}unsaved": "1"})
            self.converge("before the restore")
            self.restore(saved)
            self.converge("after the restore")
            self.disturb()
            self.write({f"{PREFIX}last": "1"})
            self.converge("at the end")
        finally:
            for player in self.players.values():
                player.kill()
        self.last = self.write({OUTSIDE: "last"})

    def start_players(self) -> None:
        token = self.show.dir / "mirrors.token"
        token.touch(0o600)
        token.write_text(self.town.token)
        for number, kind in enumerate(KINDS):
            urls = [*map(joined.url, self.hosts[number:] + self.hosts[:number])]
            argv = self.town.laptop.inside(*players.variables(urls, self.town.ca, token), *self.commands[kind])
            self.players[kind] = players.Player(kind, argv, self.show.dir / f"{kind}.player")
            self.players[kind].send("mirror", PREFIX)
        for player in self.players.values():
            player.expect("state", PREFIX)

    # --- requests ---

    def ask(self, method: str, path: str, body: object = None) -> Any:
        """Repeats a request at any node until it is carried out. Its id lets a write happen only once."""
        headers = {"Authorization": f"Bearer {self.town.token}", "Dui-Request-Id": f"{os.urandom(8).hex()}-1"}

        def answer() -> list[Any]:
            place, sent = f"{random.choice(self.hosts).ip}:{joined.PORT}", body and json.dumps(body)
            with contextlib.suppress(OSError, http.client.HTTPException), self.town.laptop.entered():
                status, said = nodes.ask(place, method, path, sent, headers, self.tls)
                if status == 200:
                    return [json.loads(said)]
                if status < 500:
                    raise lab.FellShort(f"{method} {path}: {status} {said!r}")
            return []

        return net.wait_for(f"an answer to {method} {path}", answer, joined.PATIENCE)[0]

    def write(self, changes: dict[str, str | None] | None = None) -> int:
        """Makes these changes, or random ones, in one transaction. Returns its revision."""
        value = str(next(self.values))
        if not changes:
            keys = [] if random.random() < ELSEWHERE else random.sample(KEYS, random.randint(1, 4))
            # The put gives the transaction a revision of its own, also if it deletes only absent keys.
            changes = {key: random.choice([value, None]) for key in keys} | {OUTSIDE: value}
        steps = [{"op": "put", "key": key, "value": it} if it else {"op": "delete", "key": key}
                 for key, it in changes.items()]
        revision = int(self.ask("POST", "/v1/consistent:txn", {"success": steps})["revision"])
        self.lives[-1].changes[revision] = changes
        return revision

    @contextlib.contextmanager
    def writing(self) -> Iterator[None]:
        """One writer for each mirror. On a slow machine it goes on until it has waited often enough."""
        over = threading.Event()

        def write_on(player: players.Player) -> None:
            while not over.wait(random.choice([0, 0, 0.05, 0.3])) or len(self.awaited[player.kind]) < SHOWN_MIN:
                revision, since = self.write(), len(player.events[PREFIX])
                if random.random() < AWAITS:
                    player.send("await", PREFIX, revision)
                    shown = Shown.of(player.expect("awaited", PREFIX, since=since))
                    self.awaited[player.kind].append((revision, shown))

        with concurrent.futures.ThreadPoolExecutor(len(KINDS)) as pool:
            writers = [pool.submit(write_on, player) for player in self.players.values()]
            try:
                yield
            finally:
                over.set()
        for writer in writers:
            writer.result()

    # --- faults ---

    def disturb(self) -> None:
        """Kills the leader, then any other nodes, and compacts the whole history while each is away."""
        with self.writing():
            for number in range(KILLS):
                lab.pause(random.uniform(1, 3))
                leader = self.town.settle()
                self.kill(node := random.choice(self.town.live) if number else leader)
                self.compact()
                lab.pause(random.uniform(0, 1))
                self.restart(node.host)

    def miss_history(self) -> None:
        """The paused mirrors lose their nodes, and then the changes that they would resume with."""
        for player in self.players.values():
            player.signal(signal.SIGSTOP)
        self.kill(*self.town.live)
        self.restart(*self.hosts)
        self.write(dict.fromkeys(KEYS) | {f"{PREFIX}missed": "1"})
        self.compact()
        for player in self.players.values():
            player.signal(signal.SIGCONT)
        self.converge("after a compaction past them")

    def kill(self, *some: joined.Node) -> None:
        self.town.kill(*some)
        self.kills += len(some)

    def restart(self, *hosts: net.Host) -> None:
        for node in [self.town.launch(it, "run", "--data-dir", self.town.data_dir(it)) for it in hosts]:
            self.town.logs(node, "leader_changed")

    def compact(self) -> None:
        self.write()
        self.ask("POST", f"/v1/consistent:compact?rev={self.write()}")
        self.compactions += 1

    def save(self) -> dict[str, str]:
        """Returns the state in the backup."""
        host = self.town.settle().host
        self.town.dui(host, "backup", "--secrets", self.show.dir / "mirrors.secrets")
        self.town.dui(host, "backup", self.show.dir / "mirrors.backup")
        return self.lives[-1].newest()

    def restore(self, saved: dict[str, str]) -> None:
        first, *others = managers = self.hosts[:3]
        self.kill(*(it for it in self.town.live if it.host in managers))
        for host in managers:
            shutil.rmtree(self.town.data_dir(host))
        self.lives.append(Life(max(self.lives[-1].changes) + BETWEEN_LIVES, saved))
        restored = self.town.run(first, "init", "--restore", self.show.dir / "mirrors.backup",
                                 "--secrets", self.show.dir / "mirrors.secrets")
        for host in others:
            self.town.run(host, "join", restored.tickets()[0])
        self.town.until("three managers vote", lambda: self.town.voters(first) == len(managers))

    # --- checks ---

    def converge(self, when: str) -> None:
        """Each mirror must come to the store's state, without a further write or wait."""
        life, listed = self.lives[-1], self.ask("GET", f"/v1/consistent?prefix={PREFIX}")
        state = text({it["key"]: it["value"] for it in listed["entries"]})
        self.show.must(state == text(life.newest()), f"mirrors: {when}, the store has what the transactions give")

        def is_current(player: players.Player) -> bool:
            shown = Shown.of(player.seen("state", PREFIX)[-1])
            return shown.state == state and shown.revision >= min(life.changes)

        for kind, player in self.players.items():
            self.town.until(f"{when}, the mirror of {kind} shows {state}", lambda it=player: is_current(it))

    def judge(self) -> None:
        show, states = self.show, [(at, text(it)) for life in self.lives for at, it in life.states()]
        show.say(f"     {len(states) - len(self.lives):,} transactions, {self.kills} killed nodes, "
                 f"{self.compactions} compactions and a restore")

        def foreign(shown: list[Shown]) -> list[str]:
            had = ((it, states[bisect.bisect(states, it.revision, key=lambda row: row[0]) - 1][1]) for it in shown)
            return [f"{it}, not {state}" for it, state in had if it.state != state or it.revision > self.last]

        for kind, player in self.players.items():
            called, waits = [*map(Shown.of, player.seen("state", PREFIX))], self.awaited[kind]
            read = [shown for _, shown in waits]
            # A callback can lag behind a read, so each has its own order.
            for what, wrong in (("the store never had at their revision", foreign(called + read)),
                                ("go back", backward(called) + backward(read)),
                                ("lack the revision of their wait", early(waits))):
                show.must(not wrong and min(len(called), len(read)) >= SHOWN_MIN,
                          f"mirrors: {kind}: of {len(called):,} states in callbacks and {len(read):,} after waits, "
                          f"{len(wrong)} {what}" + lab.listed(wrong))
            ends = [str(it) for it in player.events[PREFIX] if it.kind in ("failed", "ended")]
            show.must(not ends, f"mirrors: {kind}: no error has ended it" + lab.listed(ends))
            planted = {
                "half a transaction": foreign([torn(*pair) for pair in itertools.pairwise(called)]),
                "a stale state": foreign([new._replace(state=old.state) for old, new in itertools.pairwise(called)]),
                "an earlier state again": backward([*called, called[0]]),
                "a wait that ends early": early([(it.revision + 1, it) for it in read]),
            }
            show.must(all(planted.values()), f"mirrors: {kind}: planted mistakes are caught: "
                      + ", ".join(f"{what} {len(caught):,} times" for what, caught in planted.items()))


def backward(shown: list[Shown]) -> list[str]:
    """A restore also raises the revision. So this holds across the lives, too."""
    return [f"{new} after {old}" for old, new in itertools.pairwise(shown) if new.revision < old.revision]


def early(waits: list[tuple[int, Shown]]) -> list[str]:
    return [f"{shown} for {revision}" for revision, shown in waits if shown.revision < revision]


def torn(old: Shown, new: Shown) -> Shown:
    """The new state, but with the old values of the later keys."""
    pairs = [it for it in new.state.split(",") if it < KEYS[3]] + [it for it in old.state.split(",") if it >= KEYS[3]]
    return new._replace(state=",".join(filter(None, pairs)))
