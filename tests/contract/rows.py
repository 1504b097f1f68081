"""Rows: what a holder, a waiter and a follower do at each event. docs/lock-rules.md has the same rows.

A limit of time here stands between a promise and the nearest wrong behaviour, so that a busy machine still meets it.

Most rows have tied leases. A tie frees the lock of a program that ends, so a row about releases must not have one.
"""

import contextlib
import ctypes
import dataclasses
import itertools
import os
import pathlib
import signal
import threading
import time
from collections.abc import Callable, Iterator, Mapping

from tests.contract.scene import LONG_TTL, TTL, Part, Scene, state
from tests.harness import joined, net, proxy

# What takes milliseconds must not have waited for the first renewal of a long lease, at 15 s.
AT_ONCE_S = 10
# The promise is 6 s. A wait that does not notice the silence takes 29 s.
MOVES_S = 10
ONE_AT_A_TIME = threading.Lock()
NO_TIES = "it has no connection to a node, and no ties"
NO_LEAD = "it has no `lead`"
PTRACE_DETACH, PTRACE_SEIZE, PTRACE_O_TRACEEXIT = 17, 0x4206, 0x40


@dataclasses.dataclass(frozen=True)
class Row:
    event: str
    play: Callable[[Part], None]
    # Whether the row needs new players, because it must know which node they use.
    is_fresh: bool
    # The only node that the players get. By default they get all managers.
    node: Callable[[Scene], net.Host] | None
    # The players' value of DUI_TIED_LEASES.
    tied: str
    # Whether it leaves players that no other row can use.
    spends: bool
    needs_new_nodes: bool
    # The kinds that cannot meet this event, and why.
    but: Mapping[str, str]


ROWS: list[Row] = []


def row(event: str, fresh: bool = False, node: Callable[[Scene], net.Host] | None = None, tied: str = "true",
        spends: bool = False, new: bool = False, **but: str) -> Callable[[Callable[[Part], None]], None]:
    return lambda play: ROWS.append(Row(event, play, fresh, node, tied, spends, new, but))


def goes_on(it: Part, fault: Callable[[], object], lasts: Callable[[], object] | None = None,
            tied: bool = True) -> None:
    """The holder keeps its lock, the waiter its place, and the follower misses nothing. Ties come back."""
    held, (wanted, rival), prefix = it.holds(), it.waits(), it.follows()
    place, _ = it.queue(wanted)["waiting"][0]["token"], it.rival(wanted)
    if tied:
        it.is_tied(held, wanted)
    it.together(fault)
    for value in 1, 2:
        it.put(f"{prefix}a", value)
    if lasts:
        if tied:
            it.is_tied(held, wanted)
        it.together(lasts)
    it.revoke(rival)
    assert it.gets(wanted).rest == str(place)
    it.shows(prefix, a=2)
    states = [event.rest for event in it.seen("state", prefix)]
    assert list(dict.fromkeys(states)) == [state(prefix, a=value) for value in range(3)], states
    (it.is_tied if tied else it.is_untied)(held, wanted)
    it.keeps(held)


@row("its node is silent", fresh=True)
def silent(it: Part) -> None:
    held, prefix, (wanted, rival) = it.holds(), it.follows(), it.waits(LONG_TTL, verb="elect")
    observes = it.kind not in ("command", "embedded")
    if observes:
        it.send("observe", wanted)
        it.expect("leader", wanted)
    it.is_tied(held)
    it.together(lambda: it.scene.silence(it.scene.first))
    began = time.time()
    it.revoke(rival)
    it.put(f"{prefix}a", 1)
    events = [it.gets(wanted), it.shows(prefix, a=1)]
    if observes:
        events.append(it.expect("leader", wanted, lambda event: event.rest == events[0].rest))
    assert all(event.at < began + MOVES_S for event in events), (began, events)
    it.together(lambda: it.scene.outlast(TTL - min(int(time.time() - began), TTL - 2)))
    it.keeps(held)


@row("its key is deleted", new=True)
def deleted(it: Part) -> None:
    ends_at_once(it, lambda place: it.delete(place["key"]))


@row("its lease is revoked", new=True)
def revoked(it: Part) -> None:
    ends_at_once(it, lambda place: it.revoke(place["lease"]))


def ends_at_once(it: Part, end: Callable[[dict[str, str]], object]) -> None:
    (wanted, _), other = it.waits(LONG_TTL), it.holds(LONG_TTL)
    began = time.time()
    held = it.holds(LONG_TTL, "elect")
    end(it.queue(held)["holders"][0])
    assert it.expect("lost", held, within=3 * AT_ONCE_S).at < began + AT_ONCE_S
    it.expect("stop", held)
    if it.kind != "embedded":
        it.expect("log", "-", lambda event: held in event.rest)
    while not it.seen("failed", wanted):
        # In the moment between two requests of a waiter, a deletion only sends it to the end of the queue.
        end(place := it.queue(wanted)["waiting"][0])
        it.until("the wait fails", lambda place=place: it.seen("failed", wanted) or
                 it.queue(wanted)["waiting"] not in ([], [place]), AT_ONCE_S)
    it.keeps(other)


@row("another key lies under `NAME/`", new=True)
def blocked(it: Part) -> None:
    it.put(key := f"{(name := it.name())}/last", "done")
    it.send("lock", name, TTL)
    it.expect("log", "-", lambda event: key in event.rest and "another name" in event.rest, AT_ONCE_S)
    listed = it.scene.town.dui(it.scene.managers[0], "locks")
    assert f"the key '{key}' blocks '{name}'" in listed and not it.seen("held", name), listed
    it.delete(key)
    it.gets(name)


@row("a transaction changes several keys")
def transaction(it: Part) -> None:
    prefix = it.follows()
    for value in range(1, 6):
        puts = [{"op": "put", "key": f"{prefix}{key}", "value": str(value)} for key in ("password", "user")]
        it.scene.ask("POST", "/v1/consistent:txn", {"success": [*puts, {"op": "delete", "key": f"{prefix}a"}]})
    it.shows(prefix, password=5, user=5)
    states = [event.rest for event in it.seen("state", prefix)]
    assert states[1:] == [state(prefix, password=value, user=value) for value in range(1, 6)], states


@row("the call is cancelled, or its deadline passes")
def cancelled(it: Part) -> None:
    (wanted, _), prefix = it.waits(LONG_TTL), it.follows()
    it.send("cancel", wanted)
    it.send("cancel", prefix)
    began = time.time()
    brief, _ = it.waits(LONG_TTL, 2)
    assert it.expect("failed", wanted).rest.startswith("cancelled")
    assert began + 2 <= it.expect("failed", brief).at < began + AT_ONCE_S
    it.expect("ended", prefix)
    for name in wanted, brief:
        text = it.expect("failed", name).rest
        assert "keeps its place" not in text and "client port" not in text, text
        it.until("the place is given up", lambda name=name: not it.queue(name)["waiting"], AT_ONCE_S)


@row("a forked child ends")
def forked(it: Part) -> None:
    held, (wanted, rival), prefix = it.holds(), it.waits(), it.follows()
    it.is_tied(held, wanted)
    it.send("fork", "-")
    it.expect("forked", "-")
    it.put(f"{prefix}a", 1)
    it.shows(prefix, a=1)
    it.revoke(rival)
    it.gets(wanted)
    it.is_tied(held, wanted)
    it.keeps(held)


@row("two programs hold an equal instance", new=True, command="`dui service run` starts the server itself")
def equal_holds(it: Part) -> None:
    # The clients begin at the same node. No other program reaches an embedded node.
    for count in range(2 if it.kind == "embedded" else 1):
        it.send("hold", "web")
        it.until("it has an answer", lambda count=count: len(it.player.events.get("web", [])) > count)
    assert not it.seen("failed", "web"), it.player.events["web"]
    it.together(lambda: None)
    listed = it.until("it is listed", lambda: it.scene.ask("GET", "/v1/services/web")["instances"])
    assert len(listed) == len({each["node"] for each in listed}), listed


@row("`lead` loses its lock, or is ended", command=NO_LEAD)
def stands_again(it: Part) -> None:
    name = it.holds(TTL, "lead")
    it.is_tied(name)
    it.asks("release", name, "held")
    lease, rival = it.lease(name), it.rival(name, "elect")
    it.revoke(lease)
    it.until("it stands again", lambda: it.queue(name)["waiting"])
    since = len(it.player.events[name])
    it.revoke(rival)
    it.gets(name, since)
    it.is_tied(name)
    it.asks("cancel", name, "ended")
    assert not it.queue(name)["holders"]
    assert story(it, name) == "held idle held stop idle held stop idle ended", it.player.events[name]
    tokens = [int(event.rest) for event in it.seen("held", name)]
    assert tokens == sorted(set(tokens)), tokens


def story(it: Part, name: str) -> str:
    return " ".join(event.kind for event in it.player.events[name] if event.kind != "tied")


@row("the work of `lead` fails", command=NO_LEAD)
def work_fails(it: Part) -> None:
    name = it.holds(LONG_TTL, "lead", "fails")
    it.until("the fourth run begins", lambda: len(it.seen("held", name)) > 3, 2 * AT_ONCE_S)
    it.asks("cancel", name, "ended")
    pauses = [later.at - earlier.at for earlier, later in itertools.pairwise(it.seen("held", name))]
    # Jitter takes up to half of a pause.
    assert all(pause > 0.25 * 2**number for number, pause in enumerate(pauses)), pauses
    it.expect("log", "-", lambda event: name in event.rest)
    assert not it.queue(name)["holders"] and not it.seen("failed", name), it.player.events[name]


@row("the work of `lead` ignores the request to stop", command=NO_LEAD)
def deaf(it: Part) -> None:
    ended, lost = it.holds(TTL, "lead", "deaf"), it.holds(6, "lead", "deaf")
    it.asks("cancel", ended, "stop")
    it.revoke(it.lease(lost))
    it.expect("log", "-", lambda event: lost in event.rest and "ignores the request to stop" in event.rest)
    assert story(it, lost) == "held stop" and not it.queue(lost)["holders"], it.player.events[lost]
    it.send("cancel", lost)
    # The caller's end leaves the lock with the work, until the work returns.
    for name, wrote in (ended, True), (lost, False):
        assert (it.asks("release", name, "wrote").rest == "yes") == wrote, it.player.events[name]
        assert it.scene.answer("GET", f"/v1/consistent/{name}.late")[0] == (200 if wrote else 404)
        it.expect("ended", name)
        assert not it.queue(name)["holders"]


@row("several programs call `once`", new=True, embedded="it has no `once`")
def once(it: Part) -> None:
    def runs(name: str) -> list[tuple[str, str, int | None]]:
        record = it.scene.town.report(it.scene.managers[0], "locks", name)
        return [(str(run["token"]), run["state"], run.get("exit_code")) for run in reversed(record["runs"])]

    def only_one_has_run() -> None:
        began = [event.rest for player in it.scene.players.values() for event in player.seen("held", it.shared_name)]
        assert len(began) == 1 and runs(it.shared_name) == [(began[0], "exited", 0)], began

    it.together(lambda: None)
    ran = it.asks("once", it.shared_name, "ran failed", 3_600, 0.2)
    assert ran[1::2] == ("ran", "yes" if it.seen("held", it.shared_name) else "no"), ran
    it.together(only_one_has_run)
    assert it.asks("once", name := it.name(), "ran failed", 3_600, 0, "fails").kind == "failed"
    assert it.asks("once", name, "ran failed", 3_600, 0)[1::2] == ("ran", "no")
    it.asks("once", name, "held", 0, 600)
    it.revoke(it.lease(name))
    it.until("the run fails", lambda: len(it.seen("failed", name)) == 2, AT_ONCE_S)
    assert it.asks("once", name, "ran failed", 0, 0)[1::2] == ("ran", "yes")
    failed, lost, good = (event.rest for event in it.seen("held", name))
    assert (record := runs(name)) == [(failed, "exited", 1), (lost, "lost", None), (good, "exited", 0)], record
    assert not it.queue(name)["holders"]


@row("a firewall resets its connections", embedded=NO_TIES)
def reset(it: Part) -> None:
    goes_on(it, it.scene.reset_connections)


@row("it is paused")
def paused(it: Part) -> None:
    it.is_tied(lasting := it.holds(LONG_TTL))
    held, (wanted, rival), prefix = it.holds(4), it.waits(4), it.follows()
    place = it.queue(wanted)["waiting"][0]["token"]
    with it.paused():
        # The grant waits in the socket, and is void when the player reads it.
        it.revoke(rival)
        second = it.rival(wanted)
        it.put(f"{prefix}a", 1)
        it.until("both leases expire", lambda: not it.queue(held)["holders"] and not it.queue(wanted)["waiting"])
        it.send("check", held)
    assert it.expect("certain", held).rest == "no"
    it.expect("lost", held)
    it.shows(prefix, a=1)
    it.until("it queues again", lambda: it.queue(wanted)["waiting"] or it.player.events.get(wanted))
    assert not it.player.events.get(wanted), it.player.events[wanted]
    it.revoke(second)
    assert int(it.gets(wanted).rest) > place
    it.is_tied(lasting, wanted)
    it.keeps(lasting)


@row("no node answers")
def cut_off(it: Part) -> None:
    held, (wanted, rival), prefix = it.holds(verb="elect"), it.waits(), it.follows()
    successor, leads = it.rival(held, "elect"), it.leads()
    asked = time.time()
    brief, _ = it.waits(LONG_TTL, 8)
    cut = it.together(it.scene.cut_players_off)
    # This `lead` does not even get its first lease.
    late = [it.name() for _ in leads]
    for name in late:
        it.send("lead", name, TTL)
    it.put(f"{prefix}a", 1)
    it.scene.ask("POST", f"/v1/elections/{held}/campaign?lease={successor}&wait=9s", "rival")
    it.until("the successor leads", lambda: it.queue(held)["holders"][0]["lease"] == successor)
    succeeded, stop, lost = time.time(), it.expect("stop", held), it.expect("lost", held)
    # An embedded node counts as lost a tenth of the ttl early.
    assert stop.at < lost.at - TTL / 8 and stop.at < succeeded - TTL / 4 and lost.at < succeeded + 1, (stop, lost)
    assert it.expect("failed", brief).at < asked + 8 + 5
    if it.kind != "command":
        # One pass over three silent nodes ends after 21 s, and four after 66 s.
        assert it.expect("behind", prefix).at < cut + 45
    it.until("the waiter's lease expires", lambda: not it.queue(wanted)["waiting"])
    it.together(it.scene.heal)
    it.revoke(rival)
    it.gets(wanted)
    it.shows(prefix, a=1)
    for name in leads:
        assert it.expect("idle", name).at < succeeded
        it.gets(name, since=1)
    for name in late:
        it.gets(name)


@row("its token is replaced", embedded="it has no token file")
def replaced(it: Part) -> None:
    held, (wanted, rival), prefix = it.holds(), it.waits(), it.follows()
    it.is_tied(held, wanted)
    old = it.scene.tokens[it.kind]
    it.scene.new_token(it.kind)
    it.scene.ask("DELETE", f"/v1/tokens/{old}")
    it.together(lambda: it.scene.outlast(TTL))
    it.put(f"{prefix}a", 1)
    it.shows(prefix, a=1)
    it.revoke(rival)
    it.gets(wanted)
    it.is_tied(held, wanted)
    it.keeps(held)


@row("its token is revoked", spends=True)
def token_revoked(it: Part) -> None:
    held, (wanted, _), prefix, leads = it.holds(), it.waits(), it.follows(), it.leads()
    it.scene.ask("DELETE", f"/v1/tokens/{it.scene.tokens[it.kind]}")
    for name in wanted, prefix, *leads:
        assert "token" in it.expect("failed", name).rest
    assert it.expect("stop", held).at < it.expect("lost", held).at - TTL / 8


@row("its node is killed or restarted", fresh=True)
def killed(it: Part) -> None:
    def roll() -> None:
        it.scene.restart(it.scene.first)
        for host in it.scene.managers:
            it.scene.end(host, signal.SIGTERM)
            it.scene.restart(host)

    goes_on(it, lambda: it.scene.end(it.scene.first, signal.SIGKILL), roll)


@row("the cluster's leader changes")
def new_leader(it: Part) -> None:
    goes_on(it, lambda: it.scene.end(it.scene.leader(), signal.SIGKILL), lambda: it.scene.outlast(TTL))


@row("a proxy or a sidecar closes or resets its connections", spends=True, embedded=NO_TIES)
def proxied(it: Part) -> None:
    nodes = [(host.ip, joined.PORT) for host in it.scene.managers]
    # A node sees a sidecar with the player's own IP. A client remembers a refused tie, so this harder case is first.
    for host in it.scene.home, it.scene.laptop:
        with it.shares(lambda host=host: proxy.divert(it.scene.home, nodes, host)) as proxies:

            def cut(reset: bool, proxies: list[proxy.Proxy] = proxies) -> None:
                it.until("a connection is cut", lambda: sum(each.cut(reset) for each in proxies))

            goes_on(it, lambda: cut(reset=False), lambda: cut(reset=True), tied=False)


@row("its process is killed, with a tied lease", node=lambda scene: scene.worker, spends=True, new=True,
     embedded=NO_TIES)
def dies(it: Part) -> None:
    held, leader, (wanted, rival) = it.holds(LONG_TTL), it.holds(LONG_TTL, "elect"), it.waits(LONG_TTL)
    nested = [it.holds(LONG_TTL, "nest") for _ in range(2 if it.kind == "command" else 0)]
    successors = {name: it.rival(name) for name in [held, wanted, *nested]} | {leader: it.rival(leader, "elect")}
    it.is_tied(*successors)
    if it.scene.leader_lists_ties:
        header, *lines = map(str.split, it.scene.town.dui(it.scene.managers[0], "locks", held).splitlines())
        column = header.index("TIED") - len(header)
        assert [line[column] for line in lines] == ["yes", "no"], lines

    def has_passed(name: str) -> bool:
        return bool(it.queue(name)["holders"][0]["lease"] == successors[name])

    with lingering(it, *nested) if nested else contextlib.nullcontext():
        it.player.kill()
        it.revoke(rival)
        it.until("the successors have their locks", lambda: all(map(has_passed, [held, leader, wanted])), AT_ONCE_S)
        if nested:
            it.scene.outlast(2)
        assert not any(map(has_passed, nested)), "a lock has passed on before a descendant has ended"
    it.until("the other locks pass on", lambda: all(map(has_passed, nested)), AT_ONCE_S)


@contextlib.contextmanager
def lingering(it: Part, slow: str, unguarded: str) -> Iterator[None]:
    """Lets a descendant under each of two locks outlive `dui lock`.

    The first one gets its SIGKILL, but cannot end, as on a slow disk. The second one loses its guard.
    """

    def parent(process: int) -> int:
        return int(pathlib.Path(f"/proc/{process}/stat").read_text().rpartition(")")[2].split()[1])

    traced, orphan = (int(it.expect("descendant", name).rest) for name in (slow, unguarded))
    ptrace = ctypes.CDLL(None).ptrace
    assert ptrace(PTRACE_SEIZE, traced, None, ctypes.c_long(PTRACE_O_TRACEEXIT)) == 0, "ptrace is refused"
    try:
        # A running `dui lock` would kill the descendants in place of its guard.
        it.player.signal(signal.SIGSTOP)
        os.kill(parent(parent(orphan)), signal.SIGKILL)
        yield
        it.until("the guard kills the descendant", lambda: os.waitpid(traced, os.WNOHANG)[0], AT_ONCE_S)
    finally:
        ptrace(PTRACE_DETACH, traced, None, None)
        os.kill(orphan, signal.SIGKILL)


@row("its process is killed, with the default settings", tied="", spends=True, new=True, embedded=NO_TIES)
def dies_by_default(it: Part) -> None:
    untied, tied = [it.holds(LONG_TTL), it.holds(LONG_TTL, "elect")], it.leads(LONG_TTL)
    it.is_untied(*untied)
    it.is_tied(*tied)
    if tied:
        it.asks("once", job := it.name(), "held", 3_600, 600)
        tied.append(job)
    it.player.kill()
    # The lease of the job has the default ttl, so it lasts at least two thirds of 10 s.
    it.until("the tied locks are free", lambda: not any(it.queue(name)["holders"] for name in tied), TTL / 2)
    it.together(lambda: None)
    assert all(it.queue(name)["holders"] for name in untied)


@row("its client is closed", tied="false", spends=True)
def closed(it: Part) -> None:
    held, (wanted, _), prefix = it.holds(LONG_TTL), it.waits(LONG_TTL), it.follows()
    it.is_untied(held, *(leads := it.leads(LONG_TTL)))
    it.send("close", "-")
    it.until("all is released", lambda: not any(it.queue(name)["holders"] for name in [held, *leads]) and
             not it.queue(wanted)["waiting"], AT_ONCE_S)
    if it.kind in ("rust", "embedded"):
        assert it.player.process.wait(joined.PATIENCE) == 0
    else:
        it.expect("lost", held)
        it.expect("failed", wanted)
        it.expect("ended", prefix)
        assert not it.seen("failed", prefix), it.player.events[prefix]
        for name in leads:
            it.expect("ended failed", name)


@row("it takes thousands of locks", tied="", spends=True)
def many(it: Part) -> None:
    leads, count = it.holds(verb="elect"), 10 if it.kind == "command" else it.scene.many
    # All programs at once would measure the machine.
    with ONE_AT_A_TIME:
        it.send("many", prefix := f"{it.name()}.", count, TTL)
        it.expect("held", prefix, within=120)
        it.scene.outlast(TTL)
        assert it.scene.ask("GET", f"/v1/consistent:count?prefix={prefix}")["count"] == count
        assert [name for name in list(it.player.events) if name.startswith(prefix)] == [prefix]
        it.keeps(leads)
        it.player.kill()


@row("it releases: twice, with a cancelled context, or at a limit", node=lambda scene: scene.limited, tied="",
     spends=True)
def released(it: Part) -> None:
    names = [it.holds(LONG_TTL) for _ in range(5)]
    token = (it.scene.stage.dir / f"{it.kind}.token").read_text()
    with it.scene.laptop.entered(), contextlib.closing(it.scene.connection(it.scene.limited)) as connection:

        def is_refused() -> bool:
            connection.request("GET", "/v1/self", headers={"Authorization": f"Bearer {token}"})
            with connection.getresponse() as answer:
                return bool(answer.read()) and answer.status == 429

        assert any(is_refused() for _ in range(1_000))
    for name in names:
        it.send("release", name)
    for name in names:
        assert it.expect("released failed", name).kind == "released", it.player.events[name]
        assert not it.queue(name)["holders"]
        it.expect("stop", name)
        # Released programs in Go treat `Lost` as a fault.
        assert not it.seen("lost", name) if it.kind == "go" else it.expect("lost", name)
