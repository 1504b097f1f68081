"""Batches: the same random operations go singly to the keys under `one/`, and in batches to those under `many/`."""

import http.client
import itertools
import json
import random
import ssl

from tests.entries.shop import encoded
from tests.harness import joined

BATCH = "/v1/consistent:batch"
HEADERS = {"id": "Dui-Request-Id", "if_match": "If-Match", "if_none_match": "If-None-Match"}
KEYS = [f"{folder}/{number}" for folder, count in (("own", 10), ("foreign", 3)) for number in range(count)]
VALUES = [b"", b"on", b'"\n\xff', b"x" * 20_000]
# These differ between the twins, or name them.
INCIDENTAL = {"revision", "create_revision", "detail", "at", "cursor"}


class Twin:
    def __init__(self, town, node, side, tokens):
        self.town, self.host, self.side, self.tokens = town, node.host, side, tokens
        self.tls = ssl.create_default_context(cafile=town.ca)

    def send(self, token, method, path, body=b"", headers=()):
        with self.town.laptop.entered():
            connection = http.client.HTTPSConnection(self.host.ip, joined.PORT, timeout=60, context=self.tls)
            connection.request(method, path, body, {"Authorization": f"Bearer {self.tokens[token]}", **dict(headers)})
        return connection

    def ask(self, *request, **more):
        connection = self.send(*request, **more)
        answer = connection.getresponse()
        status, text = answer.status, answer.read()
        connection.close()
        return status, text

    def operation(self, wish):
        """The request for a wish that is the same for both twins."""
        path = f"/v1/consistent/{self.side}/{wish['key']}"
        found = json.loads(self.ask("all", "GET", path)[1]) if wish["condition"] == "current" else {}
        tag = f'"{found.get("revision", 1)}"'
        operation = {"method": wish["method"], "path": path + wish["query"], "body": b"",
                     **{"current": {"if_match": tag}, "stale": {"if_match": tag}, "absent": {"if_none_match": "*"},
                        None: {}}[wish["condition"]]}
        if wish["method"] == "PUT":
            operation["body"] = wish["value"]
        elif wish["method"] == "POST":
            put = {"op": "put", "key": f"{self.side}/{wish['key']}", "value_base64": encoded(wish["value"])}
            operation |= {"path": "/v1/consistent:txn", "body": json.dumps({"success": [put]}).encode()}
        return operation | {"id": f"{len(self.side)}{wish['series']:015x}-{wish['number']}"}

    def plain(self, said):
        if isinstance(said, dict):
            return {name: self.plain(it) for name, it in said.items() if name not in INCIDENTAL}
        if isinstance(said, list):
            return [*map(self.plain, said)]
        return said.removeprefix(self.side) if isinstance(said, str) else said

    def history(self):
        pages = (self.ask("all", "GET", f"/v1/consistent:history?key={self.side}/{it}&limit=1000") for it in KEYS)
        return [(status, self.plain(json.loads(text))["versions"]) for status, text in pages]


class Singly(Twin):
    def request(self, token, it):
        return token, it["method"], it["path"], it["body"], {HEADERS[name]: it[name] for name in HEADERS.keys() & it}

    def begin(self, token, operations):
        return [self.send(*self.request(token, it)) for it in operations]

    def answers(self, token, operations):
        answers = (self.ask(*self.request(token, it)) for it in operations)
        return [(status, self.plain(json.loads(text or "null"))) for status, text in answers]


class InBatches(Twin):
    def request(self, token, operations):
        items = [{name: it[name] for name in it.keys() - {"body"}} | {"body_base64": encoded(it["body"])}
                 for it in operations]
        return token, "POST", BATCH, json.dumps({"operations": items})

    def begin(self, token, operations):
        return [self.send(*self.request(token, operations))]

    def answers(self, token, operations):
        status, text = self.ask(*self.request(token, operations))
        assert status == 200, text
        lines = sorted(map(json.loads, text.splitlines()), key=lambda it: it["index"])
        assert [it["index"] for it in lines] == [*range(len(operations))]
        return [(it["status"], self.plain(it["body"])) for it in lines]


def play(twins, dice: random.Random, dead_lease, rounds):
    """Yields what each twin has answered in a round. Some rounds are first cancelled, or lose their answers."""
    numbers = itertools.count(1)
    for _ in range(rounds):
        token, mishap = dice.choice(["all", "own", "own", "reader"]), dice.choice([None, None, "cancelled", "lost"])
        wishes = [{
            "key": key, "series": series, "number": next(numbers), "value": dice.choice(VALUES),
            "method": dice.choice(["GET", "PUT", "PUT", "DELETE", "POST"]),
            "condition": dice.choice([None, None, None, "current", "stale", "absent"]),
            "query": dice.choice(["", "", "", "?prev=true", "?colour=red", f"?lease={dead_lease}"]),
        } for series, key in enumerate(dice.sample(KEYS, dice.randint(1, 10)))]
        answers = []
        for twin in twins:
            operations = [twin.operation(it) for it in wishes]
            if mishap == "lost":
                twin.answers(token, operations)
            for connection in twin.begin(token, operations) if mishap == "cancelled" else ():
                connection.close()
            answers.append(twin.answers(token, operations))
        yield answers
