"""Shop: writes keys through all three APIs, and reads them without the code of the history."""

import base64
import json
import random
import re
import ssl

from tests.harness import joined, nodes

KEYS = [f"shop/{folder}{number}" for folder in ("", "a/", "b/") for number in range(4)]
FLAGS = (0, 0, 7, 2**64 - 1)


def encoded(text):
    return base64.b64encode(text.encode() if isinstance(text, str) else text).decode()


class Shop:
    def __init__(self, town, node):
        self.town, self.host = town, node.host
        self.tls = ssl.create_default_context(cafile=town.ca)

    def ask(self, method, path, body=None):
        body = body if isinstance(body, bytes | None) else json.dumps(body).encode()
        headers = {"Authorization": f"Bearer {self.town.token}"}
        with self.town.laptop.entered():
            status, text = nodes.ask(f"{self.host.ip}:{joined.PORT}", method, path, body, headers, self.tls)
        assert status < 300 or status == 404, (method, path, status, text)
        return json.loads(text) if text and status < 300 else None

    def etcd(self, method, **request):
        return self.ask("POST", f"/v3/{method}", request)

    def fill(self, count, flags=0):
        """With flags, a revert of these keys goes through Consul's API."""
        for first in range(0, count, 128):
            keys = (f"shop/many/{number:07}" for number in range(first, min(count, first + 128)))
            sets = [{"KV": {"Verb": "set", "Key": it, "Value": encoded(it * 4), "Flags": flags}} for it in keys]
            self.ask("PUT", "/v1/txn", sets)

    def count(self):
        return self.ask("GET", "/v1/consistent:count?prefix=shop/")["count"]

    def state(self):
        """The revision, and for each key its value, its flags, and its lease or session."""
        answer = self.etcd("kv/range", key=encoded("shop/"), range_end=encoded("shop0"))
        pairs = {encoded(it["Key"]): it for it in self.ask("GET", "/v1/kv/shop/?recurse") or []}
        rows = ((it, pairs.get(it["key"], {})) for it in answer.get("kvs", []))
        return int(answer["header"]["revision"]), {
            base64.b64decode(it["key"]): (it.get("value"), pair.get("Flags", 0), it.get("lease") or pair.get("Session"))
            for it, pair in rows
        }

    def scribble(self, dice: random.Random, writes):
        lease = self.etcd("lease/grant", TTL=3600)["ID"]
        session = self.ask("PUT", "/v1/session/create", {"TTL": "1h", "Checks": [], "LockDelay": "1ms"})["ID"]
        ways = [
            lambda key, value: self.ask("PUT", f"/v1/consistent/{key}", value),
            lambda key, _: self.ask("DELETE", f"/v1/consistent/{key}"),
            lambda key, value: self.etcd("kv/put", key=encoded(key), value=encoded(value)),
            lambda key, value: self.etcd("kv/put", key=encoded(key.encode() + b"\xff"), value=encoded(value)),
            lambda key, value: self.etcd("kv/put", key=encoded(key), value=encoded(value), lease=lease),
            lambda key, _: self.etcd("kv/deleterange", key=encoded(key), range_end=encoded(key[:-1] + "9")),
            *[lambda key, value: self.ask("PUT", f"/v1/kv/{key}?flags={dice.choice(FLAGS)}", value)] * 3,
            lambda key, value: self.ask("PUT", f"/v1/kv/{key}?acquire={session}", value),
            lambda key, _: self.ask("DELETE", f"/v1/kv/{key}?recurse"),
        ]
        for _ in range(writes):
            dice.choice(ways)(dice.choice(KEYS), dice.choice([b"", b"on", dice.randbytes(3)]))


def reverted(then, now):
    """What a revert must leave: the earlier state, but for the keys that were or are held."""
    held = {key for state in (then, now) for key, it in state.items() if it[2]}
    return {key: it for key, it in then.items() if key not in held} | {key: now[key] for key in held & now.keys()}


def random_reverts(shop, dice, rounds):
    """Each round writes, and reverts to any earlier state. Yields the state that is right, and the one found."""
    states = [shop.state()]
    for _ in range(rounds):
        shop.scribble(dice, 12)
        (revision, then), now = dice.choice(states), shop.state()
        revert = "revert", "shop/", "--to", revision, "--yes"
        while (done := shop.town.attempt(shop.host, *revert, env=[f"DUI_TOKEN={shop.town.token}"])).returncode:
            assert shop.state() == now, done.stderr
            if not then and not now[1]:
                break
            key = re.search("'(.*)' has a lease or a lock", done.stderr)[1].encode()
            assert now[1][key][2] and not then[key][2] and now[1][key][:2] != then[key][:2], done.stderr
            shop.etcd("kv/deleterange", key=encoded(key))
            now = shop.state()
        states += [now, shop.state()]
        yield reverted(then, now[1]), states[-1][1]
