"""Tables: which figures of the results docs/benchmarks.md and the README show. The result files have all of them."""

import typing


class Row(typing.NamedTuple):
    program: str
    #: The name of the figure in the program's result.
    what: str
    #: Its name in the table, if that differs.
    label: str = ""
    #: How many peers it stands beside, in the order of the result.
    peers: int = 1


CRASH = Row("members", "100 nodes: a node crashes (`kill -9`)", "all of 100 nodes know of a crashed process")
SILENCE = Row("members", "100 nodes: a host goes silent", "all of 100 nodes know of a silent host")
SUCCESSOR = Row("successor", "`kill -9` of the holder: until the successor works",
                "a successor takes a crashed program's lock", peers=5)
PUTS = Row("native-speed", "64 clients: put rate", "consistent puts, 64 clients", peers=3)
PUT = Row("native-speed", "1 client: put rate", "consistent puts, one client", peers=3)
SHARED = Row("entries-speed", "write to disk, on a host of `dui init`", "shared writes to one node's disk")
WORKER = Row("footprint", "an idle worker of 100: anonymous memory")
MANAGER = Row("footprint", "an idle manager of 3: anonymous memory")

README = [CRASH, SILENCE, SUCCESSOR, PUTS, PUT, SHARED, WORKER, MANAGER]

PAGE = {
    "members": [
        CRASH,
        SILENCE,
        Row("members", "100 nodes: a node leaves", "… of a node that leaves"),
        Row("members", "100 nodes: an event is published", "… of an event"),
    ],
    "leader": [
        Row("native-speed", "`kill -9` of the leader: pause", "`kill -9`, each store's own client"),
        Row("failover", "kill -9 of the leader: longest pause of puts, with etcd's client", "`kill -9`, etcd's client"),
        Row("etcd-speed", "SIGTERM of the leader: pause of puts", "SIGTERM, etcd's client"),
    ],
    "successor": [
        SUCCESSOR,
        Row("successor", "the same without a tie, ttl 2 s"),
    ],
    "natives": [
        PUTS,
        Row("native-speed", "64 clients: put p99", "their 99th percentile"),
        Row("native-speed", "64 clients: put CPU", "their CPU"),
        PUT,
        Row("native-speed", "64 callers on one client: put rate", "puts, 64 callers on one client"),
        Row("native-speed", "syncs of 5 ms, 64 clients: put rate", "puts, 64 clients, syncs of 5 ms"),
        Row("native-speed", "64 clients: linearizable get rate", "linearizable gets, 64 clients"),
        Row("native-speed", "a free lock: rate", "a free lock"),
        Row("native-speed", "a lock among 8 clients: rate", "a lock among 8 clients"),
    ],
    "etcd": [
        Row("etcd-speed", "base case: put rate", "puts"),
        Row("etcd-speed", "base case: put CPU", "their CPU"),
        Row("etcd-speed", "base case: get rate", "linearizable gets"),
        Row("etcd-speed", "round trip of 20 ms: put rate", "puts, members 20 ms apart"),
        Row("etcd-speed", "put to watch event at a follower: p50", "from a put to a follower's watch"),
        Row("etcd-speed", "1,000,000 keys: anonymous memory", "anonymous memory, a million keys"),
        Row("etcd-strain", "range of 500 MB at the leader: most extra memory of a node", "memory to list 500 MB"),
    ],
    "busy": [
        Row("busy-client", "a put beside another client: no load", "a put alone"),
        Row("busy-client", "a put beside another client: transactions that compare 100,000 keys",
            "beside comparisons of 100,000 keys"),
        Row("busy-client", "a put beside another client: puts of 200 kB", "beside puts of 200 kB"),
    ],
    "half-dead": [
        Row("half-dead", f"pause of writes: {fault}", fault)
        for fault in ("the leader's link drops large packets", "one link to the leader is cut", "the leader is starved")
    ],
    "shared": [
        SHARED,
        Row("entries-speed", "write to memory", "writes to memory"),
        Row("entries-speed", "read", "reads"),
    ],
    "services": [
        Row("services", "`kill -9` of an instance: until another node's DNS drops it", "DNS drops a crashed instance"),
        Row("services", "a host goes silent: until another node's DNS drops its instance", "… that of a silent host"),
        Row("services", "DNS answers with 3 A records: rate", "DNS answers"),
        Row("consul-keys", "put of a key, 64 clients: rate", "puts of keys"),
    ],
    "memory": [
        WORKER,
        Row("footprint", "an idle worker of 100: CPU time", "its CPU time"),
        Row("footprint", "an idle worker of 100: traffic sent", "its traffic"),
        MANAGER,
        Row("entries-memory", "a shared entry of 96 bytes: anonymous memory", "a shared entry of 96 bytes"),
        Row("footprint", "the binary, as it was measured", "the binary"),
    ],
    "start": [
        Row("start", "a worker answers its first request"),
        Row("arrivals", "100 workers start at once: all see all, after the first start", "100 workers see one another"),
        Row("million", "a new voter gets 1,000,000 consistent entries, while clients put",
            "a new manager gets a million consistent entries"),
    ],
    "suites": [
        Row("etcd-e2e", "end-to-end tests of etcd 3.5.16, passed"),
        Row("etcd-e2e", "end-to-end tests of etcd 3.5.16, failed", "known differences in those"),
        Row("kube-storage", "storage tests of Kubernetes 1.20"),
    ],
}
