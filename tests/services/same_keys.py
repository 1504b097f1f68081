"""dui and Consul give the same answers to random operations on keys, sessions and transactions.

Indexes and the ids of sessions are compared up to renaming: `<index3>` is the fourth index that a server has shown.
`odd_requests` has the bad input, and the requests that dui answers differently on purpose. Not compared:

- The text of an error, except in the list of a failed transaction.
- The order of sessions, which follows their ids, and whether an empty list of checks is `null`.
- The index of a tree, of a missing key and of a list of sessions. dui's must rise when the answer changes.
  Consul's does not always.
- The `ModifyIndex` that a transaction reports for a put that changes nothing. dui reports the entry's. Consul 1.7.3
  reports a new one, which it does not store.
- Whether the index of a transaction comes again if no entry keeps it. In dui it does, if nothing has changed.

`python3 -m tests.services.same_keys --seed N` repeats one seed.
"""

import argparse
import base64
import collections
import contextlib
import json
import random
import re
import urllib.parse

from tests.harness import lab, net, nodes, verdict
from tests.services import odd_requests, programs
from tests.services.same_as_consul import CONSUL, NODE, start_consul

SEEDS, STEPS = 200, 250
KEYS = ["a", "a/", "a/b", "a/b/c", "ab", "b--c/d", "grün ?%+#"]
PREFIXES = ["", "a", "a/", "a/b", "b-", "gr", "none"]
VALUES = [b"", b"1", b"1", b"\0\xff<\n"]
FLAGS = [0, 7, 2**64 - 1]
CAN_FAIL = ["cas", "lock", "unlock", "get", "check-index", "check-session", "check-not-exists", "delete-cas"]
VERBS = [*CAN_FAIL, "set", "set", "get-tree", "delete", "delete-tree"]
UUID = re.compile(r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}")
# A full run must see each of these, or it proves too little.
OUTCOMES = {*((f"txn {verb}", True) for verb in VERBS), *((f"txn {verb}", False) for verb in CAN_FAIL),
            *((it, ok) for it in ("PUT cas", "PUT acquire", "PUT release", "DELETE cas") for ok in (True, False)),
            ("lock delay", False)}


class Server:
    """A connection that translates between names and the indexes and ids of one server."""

    def __init__(self, place):
        self.connection = nodes.connection_to(place, 30)
        # dui counts the indexes of sessions apart from those of keys.
        self.shown = {"index": [0], "session": [odd_requests.NOBODY], "begun": []}
        self.reads, self.is_consul = {}, place == CONSUL

    def name(self, kind, value):
        if value not in self.shown[kind]:
            self.shown[kind].append(value)
        return f"<{kind}{self.shown[kind].index(value)}>"

    def resolve(self, text):
        text = re.sub(r'"(<index\d+>)"', r"\1", text)
        return re.sub(r"<(index|session)(\d+)>", lambda it: str(self.shown[it[1]][int(it[2])]), text)

    def renamed(self, it):
        if isinstance(it, str):
            return UUID.sub(lambda found: self.name("session", found[0]), it)
        if isinstance(it, list):
            return [self.renamed(item) for item in it]
        if not isinstance(it, dict):
            return it
        if "NodeChecks" in it:
            it |= {field: it[field] or None for field in ("NodeChecks", "ServiceChecks")}
        if "What" in it:
            # The first index can be that of the failed transaction itself. dui adds a remedy to the second text.
            it["What"] = re.sub(r"\d+ != \d+$|: it has ended, so create a new one$", "", it["What"])
        return {field: self.name("index" if "Key" in it else "begun", value)
                if field in ("CreateIndex", "ModifyIndex") else self.renamed(value)
                for field, value in sorted(it.items()) if field not in odd_requests.FRESHNESS_FIELDS}

    def order(self):
        return [[self.name(kind, it) for it in sorted(self.shown[kind])] for kind in ("index", "begun")]

    def ask(self, method, path, body):
        """The status, the body, and what the headers of a read say."""
        if not isinstance(body, bytes):
            body = self.resolve(json.dumps(body)).encode()
        # A server can refuse a large body before it has all of it.
        with contextlib.suppress(BrokenPipeError, ConnectionResetError):
            self.connection.request(method, f"/v1/{self.resolve(path)}", body)
        try:
            response = self.connection.getresponse()
        except OSError as error:
            raise lab.FellShort(f"{method} {path} {body[:200]} at port {self.connection.port}: {error!r}") from None
        status, answer = response.status, response.read()
        if status not in (200, 409):
            answer = None
            self.connection.close()
        elif response.getheader("Content-Type") == "application/json":
            answer = json.loads(answer)
            if path.startswith("session/") and isinstance(answer, list):
                answer.sort(key=lambda it: it["CreateIndex"])
            answer = self.renamed(answer)
        is_read = method == "GET" and status in (200, 404)
        return status, answer, self.headers(response, path, answer) if is_read else None

    def headers(self, response, path, answer):
        index = int(response.getheader("X-Consul-Index", 0))
        old_index, old_answer = self.reads.get(path, (0, answer))
        self.reads[path] = index, answer
        is_entry = response.status == 200 and path.startswith("kv/") and not re.search("recurse|keys", path)
        return {"index": self.name("index", index) if is_entry else index > 0,
                "wakes": self.is_consul or answer == old_answer or index > old_index,
                "leader": response.getheader("X-Consul-KnownLeader"),
                "contact": "X-Consul-LastContact" in response.headers}


class Client:
    """Sends each request to both servers. A seed has its own prefix, because a lock delay outlasts it."""

    def __init__(self, dui, seed):
        self.servers, self.seed, self.random = (Server(dui), Server(CONSUL)), seed, random.Random(seed)
        self.sessions, self.ended, self.entries = [], ["<session0>", ""], {}
        self.story, self.outcomes = [], collections.Counter()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        for server in self.servers:
            server.connection.close()
            for session in server.ask("GET", "session/list", b"")[1] or []:
                server.ask("PUT", f"session/destroy/{session['ID']}", b"")
            server.ask("DELETE", "kv/?recurse", b"")
            server.connection.close()

    def both(self, method, path, body=b""):
        self.story.append(f"{method} {path[:200]} {body!r:.900}")
        return [server.ask(method, path, body) for server in self.servers]

    def same(self, *request):
        return self.agree(*self.both(*request))[1]

    def agree(self, ours, theirs):
        if ours != theirs:
            raise lab.FellShort("\n".join(
                [f"seed {self.seed}:", *self.story[-6:], f"dui    {ours!r:.2000}", f"Consul {theirs!r:.2000}"]))
        return ours

    def some(self, **fields):
        return {name: self.random.choice(values) for name, values in fields.items() if self.random.random() < 0.5}

    def key(self, is_tree):
        return f"{self.seed}/{self.random.choice(PREFIXES if is_tree else KEYS)}"

    def index(self, key):
        any_index = f"<index{self.random.randrange(len(self.servers[0].shown['index']))}>"
        current = self.entries.get(key, {}).get("ModifyIndex", "<index0>")
        return self.random.choice([current] * 6 + [any_index, 0, 2**64 - 1])

    def session(self, key=None):
        if (holder := self.entries.get(key, {}).get("Session")) and self.random.random() < 0.6:
            return holder
        return self.random.choice(self.sessions if self.sessions and self.random.random() < 0.85 else self.ended)

    def kv(self, method, key, parameters, value=b""):
        return self.same(method, f"kv/{urllib.parse.quote(key)}?{urllib.parse.urlencode(parameters, safe='<>')}", value)

    def get(self):
        form = self.random.choice([[], [], ["raw"], ["recurse"], ["keys"], ["keys"], ["recurse", "raw"]])
        switches = dict.fromkeys(form + self.random.choice([[], [], ["stale"], ["consistent"]]), "")
        key = self.key("recurse" in form or "keys" in form)
        blocking = {"index": self.index(key), "wait": "1ms"} if self.random.random() < 0.1 else {}
        self.kv("GET", key, switches | blocking | self.some(separator=["/", "/", "--", "b", "ü", ""]))

    def write(self, method, how, parameters, value=b""):
        key = self.key(how == "recurse")
        if how:
            parameters[how] = "" if how == "recurse" else self.index(key) if how == "cas" else self.session(key)
        self.outcomes[f"{method} {how}", self.kv(method, key, parameters, value)] += 1

    def put(self):
        how = self.random.choice(["", "cas", "acquire", "acquire", "release"])
        self.write("PUT", how, self.some(flags=FLAGS), self.random.choice(VALUES))

    def delete(self):
        self.write("DELETE", self.random.choice(["", "cas", "cas", "recurse"]), {})

    def operation(self, favourite):
        verb = self.random.choice(VERBS)
        key = self.key(True) if "tree" in verb else self.random.choice([favourite, self.key(False)])
        return {"Verb": verb, "Key": key, "Index": self.index(key), "Session": self.session(key)} | self.some(
            Flags=FLAGS, Value=[base64.b64encode(it).decode() for it in VALUES])

    def txn(self):
        favourite = self.key(False)
        operations = [self.operation(favourite) for _ in range(self.random.choice([1, 2, 2, 3, 3, 6]))]
        count = len(self.servers[0].shown["index"])
        ours, theirs = self.both("PUT", "txn", [{"KV": it} for it in operations])
        if ours[0] == theirs[0] == 200:
            for own, other in zip(ours[1]["Results"] or [], theirs[1]["Results"] or [], strict=False):
                if other["KV"]["ModifyIndex"] == f"<index{count}>" and self.is_put_again(own["KV"], operations):
                    other["KV"]["ModifyIndex"] = own["KV"]["ModifyIndex"]
        errors = self.agree(ours, theirs)[1]["Errors"]
        self.read_all()
        if all(it["ModifyIndex"] != f"<index{count}>" for it in self.entries.values()):
            for server in self.servers:
                del server.shown["index"][count:]
        for it in errors or []:
            cause = "lock delay" if "lock delay" in it["What"] else f"txn {operations[it['OpIndex']]['Verb']}"
            self.outcomes[cause, False] += 1
        self.outcomes.update((f"txn {it['Verb']}", True) for it in operations if not errors)

    def is_put_again(self, result, operations):
        """Whether a result shows an entry as it was, and the transaction has a put of the value that it had."""
        old = self.entries.get(result["Key"], {})
        return result == old | {"Value": None} and any(
            it["Verb"] in ("set", "cas", "lock") and (it["Key"], it.get("Value") or None) == (old["Key"], old["Value"])
            for it in operations)

    def read_all(self):
        self.entries = {it["Key"]: it for it in self.same("GET", f"kv/{self.seed}/?recurse") or []}

    def create(self):
        # Nothing may expire while a seed runs.
        fields = {"LockDelay": self.random.choice(["0s"] * 6 + ["60s"])} | self.some(
            Name=["job", "grün"], Node=[NODE], Behavior=["release", "delete", "delete"], TTL=["", "600s", "24h"],
            NodeChecks=[[], ["serfHealth"]])
        self.sessions.append(self.same("PUT", "session/create", fields)["ID"])

    def destroy(self):
        session = self.session(self.key(False))
        self.same("PUT", f"session/destroy/{session}")
        if session in self.sessions:
            self.sessions.remove(session)
            self.ended.append(session)

    def look(self):
        path = self.random.choice([f"renew/{self.session()}", f"info/{self.session()}", "list", f"node/{NODE}"])
        self.same("PUT" if path.startswith("renew") else "GET", f"session/{path}")

    def bad(self):
        self.same(*self.random.choice(odd_requests.REFUSED))

    def run(self):
        weights = {self.get: 15, self.put: 30, self.delete: 6, self.txn: 30, self.create: 5, self.destroy: 4,
                   self.look: 6, self.bad: 4}
        for step in self.random.choices(list(weights), list(weights.values()), k=STEPS):
            step()
            if step not in (self.get, self.look, self.txn):
                self.read_all()
        self.story.append("the order of all indexes")
        self.agree(*(server.order() for server in self.servers))
        return self.outcomes


def odd_differences(dui):
    """Sends each odd request to a store with one key and one session. Yields what is not as listed."""
    alike = [(it, None) for it in odd_requests.REFUSED + odd_requests.UNUSUAL]
    for request, statuses in alike + odd_requests.DIFFERENT:
        with Client(dui, "none") as client:
            client.same("PUT", "kv/k", b"1")
            client.same("PUT", "session/create", {"LockDelay": "0s"})
            client.story.clear()
            try:
                if not statuses:
                    client.same(*request)
                    client.same("GET", "kv/?recurse")
                    client.same("GET", "session/list")
                elif (seen := tuple(it[0] for it in client.both(*request))) != statuses:
                    yield f"{client.story[0]}: dui and Consul say {seen}, not {statuses}"
            except lab.FellShort as difference:
                yield str(difference)


def compare(dui, seed):
    with Client(dui, seed) as client:
        return client.run()


def start(show):
    """Starts both servers, and returns the address of dui."""
    programs.install("consul")
    show.binary = lab.binary()
    lab.enter_namespace()
    start_consul(show)
    cluster = show.cluster(data=True)
    node = cluster.start("--expect", 1, role="manager")
    cluster.wait("dui leads", lambda: node.ready and cluster.leader(), 30)
    net.wait_for("dui serves keys and the catalog", lambda: node.answer("DELETE", "/v1/kv/k")[0] == 200
                 and node.answer("GET", "/v1/services")[0] == 200, 30)
    return node.client


def main(show, seeds):
    dui = start(show)
    differences = list(odd_differences(dui))
    show.must(not differences, "\n".join(["odd requests get the same answers, or differ as listed", *differences]))
    outcomes = sum((compare(dui, seed) for seed in seeds), collections.Counter())
    rarest = min(OUTCOMES, key=lambda it: outcomes[it])
    show.must(outcomes[rarest] or len(seeds) < SEEDS, f"the same answers to {len(seeds) * STEPS:,} operations; "
              f"the rarest outcome, {rarest}, came {outcomes[rarest]} times")


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seed", type=int, nargs="+", help=f"only these seeds (default: {SEEDS} random ones)")
    chosen = parser.parse_args().seed
    if chosen:
        verdict.trial("--seed leaves out seeds")
    verdict.run("same-keys", lambda show: main(show, chosen or random.sample(range(10**9), SEEDS)), namespace=False,
                limits=[f"no difference in {SEEDS} runs of {STEPS} operations, with a read after each write"])
