"""Scene: a cluster of `dui init`, a player of each kind, and the faults that all of them meet at once.

A row of the contract is a function of one `Part`. It runs once for each player, each on a thread of its own.
"""

import contextlib
import http.client
import itertools
import json
import signal
import ssl
import threading
import time
import traceback
import urllib.parse
from collections.abc import Callable, Iterator, Sequence
from typing import Any

from tests.contract import players
from tests.contract.players import Event, Player
from tests.harness import joined, lab, net, nodes

TTL = 10
# The first renewal of such a lease comes after 15 s. So what happens before then needs no renewal.
LONG_TTL = 60
REQUESTS_PER_SECOND = 5


class Scene:
    """The players are on two hosts without a manager. The test itself sends its requests from a third."""

    def __init__(self, stage: lab.Stage, kinds: Sequence[str], players_binary: str, many: int = 600) -> None:
        self.stage, self.programs, self.many = stage, players.programs(players_binary, kinds), many
        lab.enter_namespace()
        *self.managers, self.laptop, self.home, self.embedding, self.limited, self.worker = net.hosts(stage, 8)
        self.town = joined.Joined(stage, self.laptop)
        self.town.found(self.managers, [self.worker])
        self.town.run(self.limited, "join", self.town.for_workers, "--requests-per-second", REQUESTS_PER_SECOND)
        self.admin = self.town.dui(self.managers[0], "token", "create", "--role", "admin", "--name", "test").strip()
        self.tls = ssl.create_default_context(cafile=self.town.ca)
        self.numbers = itertools.count(1)
        self.silent: list[net.Host] = []
        # The faults that must be undone, and the value of the latest one.
        self.faults, self.shared = contextlib.ExitStack(), None
        self.players: dict[str, Player] = {}
        # The name of each player's token.
        self.tokens: dict[str, str] = {}
        self.first = self.managers[0]
        # The players' value of DUI_TIED_LEASES.
        self.tied = ""
        # Older nodes tie no lease, and an older leader does not list the tied ones.
        self.nodes_tie = self.leader_lists_ties = True

    # --- the players ---

    def start_players(self, *addresses: net.Host, tied: str = "") -> None:
        """Replaces all players. By default they know all managers, and begin at one that does not lead."""
        self.stop_players()
        leader = self.leader()
        addresses = addresses or sorted(self.managers, key=lambda it: it is leader)
        self.first, self.tied = addresses[0], tied
        for kind in self.programs:
            self.new_token(kind)
        for kind in self.programs:
            self.start_player(kind, addresses)
        for player in self.players.values():
            player.expect("ready", "-")

    def start_player(self, kind: str, addresses: Sequence[net.Host]) -> Player:
        argv, host = self.programs[kind], self.home
        if kind == "embedded":
            argv, host = [*argv, self.stage.dir / "embedded", self.town.for_workers], self.embedding
        variables = players.variables([*map(joined.url, addresses)], self.town.ca, self.stage.dir / f"{kind}.token")
        variables.append(f"DUI_TIED_LEASES={self.tied}")
        self.players[kind] = Player(kind, host.inside(*variables, *argv), self.stage.dir / f"{kind}.log")
        return self.players[kind]

    def stop_players(self) -> None:
        while self.players:
            self.players.popitem()[1].kill()

    def new_token(self, kind: str) -> None:
        name = self.tokens[kind] = f"{kind}-{next(self.numbers)}"
        token = self.ask("POST", "/v1/tokens", {"name": name, "role": "write"})["token"]
        for node in self.town.live:
            self.town.until("it has the token", lambda it=node.host: self.town.status(it, token) in (200, 429))
        file = self.stage.dir / f"{kind}.token"
        file.with_suffix(".new").touch(0o600)
        file.with_suffix(".new").write_text(token)
        file.with_suffix(".new").replace(file)

    def play(self, row: Callable[["Part"], None], kinds: Sequence[str]) -> dict[str, str]:
        """Returns what has gone wrong, for each kind."""
        barrier, number, wrong = threading.Barrier(len(kinds)), next(self.numbers), {}

        def run(kind: str) -> None:
            try:
                row(Part(self, self.players[kind], number, barrier))
            except threading.BrokenBarrierError:
                pass
            except Exception:
                wrong[kind] = traceback.format_exc()
                barrier.abort()

        threads = [threading.Thread(target=run, args=(kind,), daemon=True) for kind in kinds]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
        return wrong

    # --- the cluster ---

    def answer(self, method: str, path: str, body: object = None) -> tuple[int, Any]:
        host = next(it.host for it in self.town.live if it.host in self.managers and it.host not in self.silent)
        sent = json.dumps(body) if isinstance(body, dict) else body
        with self.laptop.entered():
            status, text = nodes.ask(f"{host.ip}:{joined.PORT}", method, path, sent,
                                     {"Authorization": f"Bearer {self.admin}"}, self.tls)
        return status, json.loads(text)

    def connection(self, host: net.Host) -> http.client.HTTPConnection:
        return nodes.connection_to(f"{host.ip}:{joined.PORT}", joined.PATIENCE, self.tls)

    def ask(self, method: str, path: str, body: object = None) -> Any:
        """Repeats a request until the cluster has carried it out."""
        answers = []

        def is_done() -> bool:
            with contextlib.suppress(OSError):
                answers[:] = self.answer(method, path, body)
            return bool(answers) and answers[0] < 500

        self.town.until(f"an answer to {method} {path}", is_done)
        assert answers[0] < 300 or answers[1]["code"] == "lock_held", (method, path, answers)
        return answers[1]

    def leader(self) -> net.Host:
        address = net.wait_for("a leader", lambda: self.ask("GET", "/v1/leader")["address"], joined.PATIENCE)
        return next(it for it in self.managers if address.startswith(f"{it.ip}:"))

    def node(self, host: net.Host) -> joined.Node:
        return next(it for it in self.town.live if it.host is host)

    def end(self, host: net.Host, number: signal.Signals) -> None:
        node = self.node(host)
        self.town.gone(node)
        node.process.signal(number)
        node.process.wait(joined.PATIENCE)

    def restart(self, host: net.Host) -> None:
        self.town.run(host, *next(it.words for it in self.town.all if it.host is host))
        self.town.until("all vote", lambda: self.town.voters(host) == len(self.managers))

    def upgrade(self, host: net.Host, binary: str) -> None:
        """Restarts one node with another binary."""
        self.end(host, signal.SIGTERM)
        usual, self.stage.binary = self.stage.binary, binary
        self.restart(host)
        self.stage.binary = usual

    def silence(self, host: net.Host) -> None:
        self.silent.append(host)
        self.node(host).process.signal(signal.SIGSTOP)

    def cut_players_off(self) -> None:
        net.partition([self.home, self.embedding], self.managers)

    def reset_connections(self) -> None:
        """As a firewall does that has lost its state. Both ends get an error."""
        assert self.home.sh("ss", "--kill", "-Htn", "state", "established", f"dport = :{joined.PORT}")

    def heal(self) -> None:
        """Ends all faults."""
        self.faults.close()
        with contextlib.suppress(lab.CannotRun):
            net.heal()
        while self.silent:
            self.node(self.silent.pop()).process.signal(signal.SIGCONT)
        for host in self.managers:
            if all(it.host is not host for it in self.town.live):
                self.restart(host)

    def outlast(self, ttl: int) -> None:
        """Waits until a lease that nobody renews has expired."""
        lease = self.ask("POST", f"/v1/leases?ttl={ttl}s")["id"]
        self.town.until("a lease expires", lambda: self.answer("GET", f"/v1/leases/{lease}")[0] == 404)


class Part:
    """One player in one row. The names of its locks and keys are its own."""

    def __init__(self, scene: Scene, player: Player, number: int, barrier: threading.Barrier) -> None:
        self.scene, self.player, self.kind, self._barrier = scene, player, player.kind, barrier
        self.shared_name = f"all{number}"
        self.send, self.expect, self.seen = player.send, player.expect, player.seen
        self._names = (f"{self.kind}{number}-{each}" for each in itertools.count())
        self._rivals: set[str] = set()

    def together(self, fault: Callable[[], object]) -> float:
        """Waits for all other parts, and lets one of them cause the fault. Returns the time just before it."""
        is_mine, before = self._barrier.wait() == 0, time.time()
        if is_mine:
            fault()
        self._barrier.wait()
        return before

    @contextlib.contextmanager
    def shares(self, fault: Callable[[], contextlib.AbstractContextManager[Any]]) -> Iterator[Any]:
        """Keeps one fault for all parts, until all have left it. Yields its value."""
        scene = self.scene
        self.together(lambda: setattr(scene, "shared", scene.faults.enter_context(fault())))
        yield scene.shared
        self.together(scene.faults.close)

    def name(self) -> str:
        return next(self._names)

    def holds(self, ttl: int = TTL, verb: str = "lock", *more: object) -> str:
        self.send(verb, name := self.name(), ttl, *more)
        self.gets(name)
        return name

    def leads(self, ttl: int = TTL) -> list[str]:
        """Starts `lead`. Returns its name in a list, which is empty if this kind has no `lead`."""
        return [] if self.kind == "command" else [self.holds(ttl, "lead")]

    def gets(self, name: str, since: int = 0) -> Event:
        event = self.expect("held failed", name, since=since)
        assert event.kind == "held", event
        return event

    def waits(self, *times: float, verb: str = "lock") -> tuple[str, str]:
        """Makes the player wait behind a rival. Returns the name, and the lease of the rival."""
        rival = self.rival(name := self.name(), verb)
        self.send(verb, name, *times or [TTL])
        self.until("it is in the queue", lambda: self.queue(name)["waiting"] or self.seen("failed", name))
        return name, rival

    def rival(self, name: str, verb: str = "lock") -> str:
        """Puts another client into a queue, for ten minutes. Returns its lease."""
        lease = self.scene.ask("POST", "/v1/leases?ttl=600s")["id"]
        route = f"locks/{name}/acquire" if verb == "lock" else f"elections/{name}/campaign"
        self.scene.ask("POST", f"/v1/{route}?lease={lease}", "rival")
        self._rivals.add(lease)
        return str(lease)

    def follows(self) -> str:
        self.put(f"{(prefix := self.name() + '/')}a", 0)
        self.send("follow", prefix)
        self.shows(prefix, a=0)
        return prefix

    def shows(self, prefix: str, **values: object) -> Event:
        return self.expect("state", prefix, lambda it: it.rest == state(prefix, **values))

    def put(self, key: str, value: object) -> None:
        self.scene.ask("PUT", f"/v1/consistent/{key}", str(value))

    def delete(self, key: str) -> None:
        self.scene.ask("DELETE", f"/v1/consistent/{urllib.parse.quote(key, safe='')}")

    def revoke(self, lease: str) -> None:
        self.scene.ask("DELETE", f"/v1/leases/{lease}")

    def queue(self, name: str) -> dict[str, Any]:
        return dict(self.scene.ask("GET", f"/v1/locks/{name}"))

    def keeps(self, name: str) -> None:
        """The player has had this lock all the time, and knows it."""
        self.asks("check", name, "certain")
        events = [it for it in self.player.events[name][1:] if it.kind != "tied"]
        assert {it[1::2] for it in events} == {("certain", "yes")}, events
        assert [str(it["token"]) for it in self.queue(name)["holders"]] == [self.gets(name).rest], self.queue(name)

    def is_tied(self, *names: str) -> None:
        """Waits until the leader lists the player's lease in each queue as tied, and a holder says so, too."""
        if self.kind == "embedded" or not self.scene.nodes_tie:
            return self.is_untied(*(name for name in names if self.seen("held", name)))
        for name in names:
            if self.scene.leader_lists_ties:
                self.until(f"{name} is listed as tied", lambda name=name: self.lease(name) in self.tied_leases())
            elif self.kind == "command":
                continue
            if self.seen("held", name):
                self.until(f"{name} is tied", lambda name=name: self.asks("tied", name, "tied").rest == "yes")

    def is_untied(self, *names: str) -> None:
        for name in names if self.kind != "embedded" else ():
            assert self.asks("tied", name, "tied").rest == "no"
            assert not self.scene.leader_lists_ties or self.lease(name) not in self.tied_leases()

    def lease(self, name: str) -> str:
        """The player's lease in this queue."""
        queue = self.queue(name)
        own = [it["lease"] for it in queue["holders"] + queue["waiting"] if it["lease"] not in self._rivals]
        assert own, f"the player has lost its place: {queue}"
        return str(own[0])

    def tied_leases(self) -> list[str]:
        return list(self.scene.ask("GET", "/v1/leases:tied")["leases"])

    def asks(self, command: str, name: str, answers: str, *more: object) -> Event:
        """Sends a command, and returns the next event of one of these kinds."""
        before = len(self.player.events.get(name, []))
        self.send(command, name, *more)
        return self.expect(answers, name, since=before)

    def until(self, what: str, condition: Callable[[], object], within: float = joined.PATIENCE) -> Any:
        deadline = time.monotonic() + within
        while not (value := condition()):
            if time.monotonic() > deadline:
                raise lab.FellShort(f"not within {within} s: {what}")
            # Nine parts ask at once, each with a handshake.
            time.sleep(0.1)
        return value

    @contextlib.contextmanager
    def paused(self) -> Iterator[None]:
        self.player.signal(signal.SIGSTOP)
        try:
            yield
        finally:
            self.player.signal(signal.SIGCONT)


def state(prefix: str, **values: object) -> str:
    return ",".join(f"{prefix}{key}={value}" for key, value in sorted(values.items()))
