"""Odd requests: bad and unusual input for Consul's keys, sessions and transactions, which `same_keys` sends.

A request is a method, a path below `/v1/`, and perhaps a body. The key `k` and `<session1>` exist.
"""

NOBODY = "00000000-1111-2222-3333-444444444444"
# A transaction that only reads has these. Their values differ, so only `same_fields` compares them.
FRESHNESS_FIELDS = ("ConsistencyLevel", "Index", "KnownLeader", "LastContact")


def session(**fields):
    return "PUT", "session/create", fields


def txn(count=1, query="", **fields):
    return "PUT", f"txn{query}", [{"KV": {"Verb": "set", "Key": "k"} | fields}] * count


# These change nothing, so they also come between the random operations.
REFUSED = [
    *((method, "kv/") for method in ("GET", "PUT", "DELETE")),
    *(("GET", f"kv/k?{it}") for it in ("index=x", "index=-1", "index=1&wait=x", "index=1&wait=5",
                                       "stale&consistent", "dc=other")),
    *(("PUT", f"kv/k?{it}") for it in (f"cas=0&acquire={NOBODY}", f"cas=0&release={NOBODY}", "acquire=x",
                                       f"acquire={NOBODY}&release={NOBODY}", "release=x", "dc=other")),
    ("DELETE", "kv/k?recurse&cas=1"), ("POST", "kv/k"), ("GET", "txn"), ("GET", "session/create"),
    ("PUT", "session/list"), ("GET", f"session/destroy/{NOBODY}"), ("GET", "session/node/"),
    ("GET", "session/list?index=x"),
    *(("PUT", "session/create", it) for it in (b"{", b"[]", b"7")),
    *(session(TTL=it) for it in ("9s", "24h1s", "x", "10", "-10s", 10)),
    session(LockDelay="x"), session(Behavior="keep"), session(Behavior="Delete"), session(Node="none"), session(Name=7),
    session(Checks=["none"]), session(NodeChecks=["none"]), session(ServiceChecks=[{"ID": "none"}]),
    session(Checks="x"),
    *(("PUT", "txn", it) for it in (b"", b"[", b"{}", b"[7]")),
    txn(129), txn(Key=""), txn(Key=7), txn(Verb="x"), txn(Verb=""), txn(Value="*"), txn(Flags=-1), txn(Flags=2**64),
    txn(Index="1"), txn(Verb="lock"), txn(Verb="unlock"), txn(Verb="get", query="?stale&consistent"),
]

UNUSUAL = [
    *(("GET", f"kv/{it}") for it in ("?keys", "?recurse", "?keys&recurse", "?keys&seperator=k", "?recurse=false",
                                     "k?raw=false", "k?index=", "k?index=0", "k?wait=1s", "k?pretty", "k?dc=dc1",
                                     "k?unknown", "k?index=1&wait=0.001s", "k?cached", "k?stale&max_stale=1s")),
    *(("PUT", f"kv/{it}", b"2") for it in ("a%2Fb", "a+b", "a%25", "k?flags=1&flags=2", "k?flags=007",
                                           "k?recurse", "x" * 2_000)),
    ("PUT", "kv/k", bytes(512 << 10)), ("PUT", "kv/k", bytes(2 << 20)), ("DELETE", "kv/?recurse"),
    ("DELETE", "kv/k?acquire=<session1>"), ("GET", "session/node/none"), ("GET", "session/node/N000"),
    *(("PUT", "session/create", it) for it in (b"", b"null", b"{}")),
    *(session(TTL=it) for it in ("10s", "0s", "0", "1.5m", "1h30m", "10000ms", None)),
    *(session(LockDelay=it) for it in ("0.001s", "2m", "1us", "0", 0, 5, 999, 1_000, 15 * 10**9, None)),
    session(name="a", ttl="30s", behavior="delete", lockdelay="1s"), session(Behavior=""), session(ServiceChecks=[]),
    ("PUT", "txn", b"[]"), ("PUT", "txn", b"null"),
    ("PUT", "txn", [{"kv": {"verb": "set", "key": "k", "value": "Mg=="}}]),
    txn(64), txn(Value=None), txn(Value="A" * (3 << 20)), txn(Key="/a//b"), txn(Verb="delete-tree", Key=""),
    txn(Verb="get", query="?stale"), txn(Verb="get", query="?consistent"),
    session(Checks=[]), session(Checks=["serfHealth"]), session(NodeChecks=None), session(Unknown=1),
    session(ID=NOBODY), session(LockDelay=15.0), session(LockDelay=""), txn(Unknown=1), txn(Value="Mg"),
    *(("GET", f"kv/{it}") for it in ("/k", "a//b", "a/../k", "./k", "a//?recurse")),
    ("GET", "kv/k?ns=x"), ("GET", f"kv/k?index={2**64}&wait=1ms"),
]

# A request, with the status of dui and that of Consul 1.7.3.
DIFFERENT = [
    # The client is at fault, and would try again after a 500.
    *((("PUT", f"kv/k?{it}"), (400, 500)) for it in ("flags=x", "flags=-1", "cas=x", "cas=")),
    (("DELETE", "kv/k?cas=x"), (400, 500)),
    # A key is any UTF-8, taken literally, so that those of etcd's clients can be reached.
    *((("PUT", f"kv/{it}"), (200, 301)) for it in ("/a", "a//b", "a/../b")),
    *((("PUT", f"kv/{it}"), (200, 400)) for it in ("a%00b", "a%0Ab")),
    (("PUT", "kv/%ff"), (400, 200)),
    # This redirect keeps the method.
    (("GET", "kv?keys"), (308, 301)),
    # The limit is --max-request-bytes, not 512 KiB.
    (("PUT", "kv/k", bytes(513 << 10)), (200, 413)), (txn(Value="A" * (1 << 20)), (200, 413)),
    # Later versions of Consul take 128 operations, too.
    (txn(65), (200, 413)), (txn(128), (200, 413)),
    # An id that is no UUID is an unknown session.
    (("GET", "session/info/x"), (200, 500)), (("PUT", "session/renew/x"), (404, 500)),
    (("PUT", "session/destroy/x"), (200, 500)), (txn(Verb="lock", Session="x"), (409, 409)),
    # The session shows the node's own spelling of its name.
    (session(Node="N000"), (200, 200)),
    # dui refuses what has no meaning.
    (session(LockDelay="-1s"), (400, 200)), (session(LockDelay=True), (400, 200)), (("PUT", "txn", [{}]), (400, 200)),
    (("GET", "kv/k?filter=x"), (400, 200)),
    # A transaction has only operations on keys. It knows a verb of later versions, and can read all keys.
    (("PUT", "txn", [{"Node": {"Verb": "get", "Node": {"Node": "n000"}}}]), (400, 200)),
    (txn(Verb="get-or-empty"), (200, 409)), (txn(Verb="get-tree", Key=""), (200, 409)),
]
