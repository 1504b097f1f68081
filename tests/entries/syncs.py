"""Syncs: runs random syncs and reverts, alone and two at a time, near the limits of a node.

A watch records each state of the prefix, because a full store soon loses its history.
"""

import collections
import concurrent.futures
import json
import re

from tests.entries.shop import Shop

QUOTA = 2 << 20
SYNC = "import", "--sync", "--prefix", "shop/", "--allow-mass-removal"
Run = collections.namedtuple("Run", "words state is_easy")


class Syncs:
    """One manager with random limits, and a client that is an administrator or has a share or a quota."""

    def __init__(self, town, host, dice, kind):
        self.town, self.host, self.dice, self.files = town, host, dice, 0
        self.request_bytes = dice.choice([100_000, 400_000, 1_500_000])
        (node,) = town.found([host], [], "--quota-bytes", QUOTA, "--max-request-bytes", self.request_bytes,
                             "--max-txn-ops", dice.choice([16, 128]))
        self.shop = Shop(town, node)
        self.room = dice.randrange(QUOTA // 4, QUOTA // 2) if kind == "quota" else QUOTA
        flags = {"share": [], "quota": ["--quota", self.room]}.get(kind)
        self.env = [] if flags is None else [f"DUI_TOKEN={town.new_token(host, 'ci', '--prefix', 'shop/', *flags)}"]
        town.until("the token works", lambda: town.attempt(host, "list", "--consistent", "shop/", env=self.env)
                   .returncode == 0)
        path = town.show.dir / f"watch-{host.number}"
        path.touch()
        words = "watch", "--consistent", "shop/", "--rev", 1, "--json"
        town.show.spawn(host.inside(*town.argv(host, *words)), path.with_suffix(".err"), path)
        self.log, self.rest = path.open(), ""
        self.states, self.good = {self.revision(): {}}, {"a": "1"}
        self.outcomes = collections.Counter()

    def revision(self):
        return self.shop.ask("GET", "/v1/consistent?limit=1&prefix=none")["revision"]

    def read(self):
        *lines, self.rest = (self.rest + self.log.read()).split("\n")
        for event in map(json.loads, lines):
            assert event["event"] != "compacted", "the watch has fallen behind"
            if event["event"] == "consistent_changed":
                entry = event["data"]["entry"]
                state = self.states.setdefault(entry["revision"], dict(self.states[max(self.states)]))
                state.pop(name := entry["key"].removeprefix("shop/"), None)
                if event["data"]["change"] == "put":
                    state[name] = entry["value"]
        return max(self.states)

    def newest(self):
        """The present revision, once the watch has shown all of it."""
        revision, present = self.revision(), self.town.dui(self.host, "export", "--consistent", "shop/").splitlines()
        state = {it["key"].removeprefix("shop/"): it["value"] for it in map(json.loads, present)}
        self.town.until("the watch has all", lambda: self.read() == revision and self.states[revision] == state)
        return revision

    def sync(self, state):
        self.files += 1
        path = self.town.show.dir / f"source-{self.host.number}-{self.files}.json"
        path.write_text(json.dumps(state))
        sizes = [len(it) + 400 for it in state.values()]
        return Run((*SYNC, path), state, sum(sizes) + max(sizes) < self.room * 0.6 and max(sizes) < self.request_bytes)

    def choose(self, now):
        dice, present = self.dice, self.states[now]
        if dice.random() < 0.2:
            revision = dice.choice(sorted(self.states)[-4:])
            return Run(("revert", "shop/", "--to", revision, "--yes"), self.states[revision], False)
        if dice.random() < 0.6 and present:
            # Two of these seldom touch the same key.
            state = dict(present)
            name = dice.choice([*state, f"new{dice.randrange(9)}"])
            state[name] = str(dice.random())
            if dice.random() < 0.3 and len(state) > 1:
                del state[name]
            return self.sync(state)
        count, total = dice.choice([3, 30, 200]), self.room * dice.choice([0.01, 0.4, 0.8, 0.9, 0.97, 1.05])
        names = dice.sample(range(2 * count), count)
        return self.sync({f"k{it}": dice.choice("xyz") * int(total / count * dice.uniform(0.7, 1.3)) for it in names})

    def play(self, runs, now):
        """Returns the revision afterwards."""
        with concurrent.futures.ThreadPoolExecutor() as pool:
            ended = list(pool.map(lambda it: self.town.attempt(self.host, *it.words, env=self.env), runs))
        then, now, transactions = now, self.newest(), 0
        seen = [state for revision, state in self.states.items() if then <= revision <= now]
        for run, done in zip(runs, ended, strict=True):
            told = f"{run.words}: {done.stdout[-300:]}{done.stderr}"
            confirmed = re.search(r"(\d+) of \d+ changes are confirmed", done.stderr)
            if done.returncode == 0:
                assert run.state in seen, f"the prefix has never equalled the source: {told}"
                transactions += sum(map(int, re.findall(r"done in (\d+) transaction", done.stdout)))
                self.good, outcome = run.state if run.is_easy else self.good, "done"
            elif confirmed:
                assert len(runs) > 1 and "meanwhile" in told, f"it has stopped for a reason that was known: {told}"
                outcome = "halfway" if int(confirmed[1]) else "crossed"
                transactions += int(confirmed[1])
            else:
                assert re.search("nothing was changed|reaches back only", told), told
                assert not (run.is_easy and len(runs) == 1), f"a source far below the limits is refused: {told}"
                outcome = "refused"
            self.outcomes[outcome] += 1
        assert now - then <= transactions, f"{now - then} revisions, but they tell of less: {ended}"
        if any(it.returncode for it in ended) and now > then and self.states[now] not in [it.state for it in runs]:
            self.town.dui(self.host, *self.sync(self.good).words, env=self.env)
            now = self.newest()
            assert self.states[now] == self.good
        return now

    def rounds(self, count):
        """Returns how often each outcome has come."""
        now = self.newest()
        with self.log:
            for _ in range(count):
                now = self.play([self.choose(now) for _ in range(self.dice.choice([1, 2, 2]))], now)
        return self.outcomes
