"""What one change of the catalog costs ten nodes of dui, with few and with many instances.

Each service has one instance with a TTL check on each node. So the answer that shows a change has the same size in
both catalogs. Each change concerns another instance, because the node would damp one that flaps.

CPU time and traffic are means of 20 changes, less what the idle nodes use in that time. The CPU time includes the
requests of the benchmark. The traffic is that of the peer port, with IP headers.
"""

import collections
import http.client
import json
import time
from collections.abc import Callable
from typing import Any

from tests.harness import crowd, lab, net, nodes, verdict

NODES = 10
PEER_PORT = 7781
ROUNDS = verdict.scaled(9)
# In a round, two services change on each node.
SERVICES_PER_ROUND = 2
CHANGES_PER_ROUND = SERVICES_PER_ROUND * NODES
# The time for a blocking query to begin its wait, and for the gossip of a round to end.
REST_S, TAIL_S = 0.05, 1
IDLE_S = verdict.scaled(4)
# Idle nodes send about a quarter of this.
QUIET_BYTES_PER_S = 1_000 * NODES
REGISTRATION, STATUS, IDLE = "a registration", "a heartbeat that changes the status", "no change"
LATENCY, CPU, TRAFFIC = "until another node shows it", "CPU time of all nodes", "traffic between the nodes"

# For each change and quantity: its unit and its samples.
Costs = dict[tuple[str, str], tuple[str, list[float]]]


class Client:
    """An open connection to a node. A new one for each request would cost more than the change."""

    def __init__(self, node: nodes.Node) -> None:
        self.connection = http.client.HTTPConnection(node.client, timeout=30)

    def send(self, method: str, path: str, body: object = None) -> None:
        self.connection.request(method, path, None if body is None else json.dumps(body).encode())

    def receive(self) -> Any:
        response = self.connection.getresponse()
        text = response.read()
        if response.status != 200:
            raise lab.FellShort(f"{self.connection.host}: {response.status} {text[:300]!r}")
        return json.loads(text)

    def ask(self, method: str, path: str, body: object = None) -> Any:
        self.send(method, path, body)
        return self.receive()


class Site:
    """Workers with data directories. After its registrations, each has `per_node` instances."""

    def __init__(self, show: verdict.Show, per_node: int) -> None:
        self.show, self.per_node = show, per_node
        self.cluster = show.cluster(name=f"cost{per_node}", key=show.key_file(), data=True)
        for number in range(NODES):
            self.cluster.start(*(["--join", "127.0.3.1"] if number else []), slot=f"{per_node}-{number}",
                               bind=f"127.0.3.{number + 1}")
        self.cluster.wait_all_see_all(30)
        net.wait_for("all nodes serve the catalog",
                     lambda: all(node.answer("GET", "/v1/services")[0] == 200 for node in self.cluster.live))
        self.clients = [Client(node) for node in self.cluster.live]

    def measure(self) -> Costs:
        filled = self.per_node - ROUNDS * SERVICES_PER_ROUND
        for service in range(filled):
            for client in self.clients:
                client.send("POST", "/v1/services", registration(service))
            for client in self.clients:
                client.receive()
        self.wait_all_list(passing=filled * NODES)
        net.wait_for("the gossip of the registrations ends", lambda: self.rates(1)[1] < QUIET_BYTES_PER_S, 60)
        idle_cpu, idle_bytes = self.rates(IDLE_S)
        costs: Costs = {(IDLE, CPU): ("% of a core", [100 * idle_cpu]), (IDLE, TRAFFIC): ("bytes/s", [idle_bytes])}
        # A node closes a connection that was idle for long.
        self.clients = [Client(node) for node in self.cluster.live]
        for what, change in (REGISTRATION, self.register), (STATUS, self.fail):
            latencies, cpu_ms, sizes = [], [], []
            for first in range(filled, self.per_node, SERVICES_PER_ROUND):
                began, cpu_s, size = time.monotonic(), self.cpu_s(), peer_bytes()
                latencies += [change(owner, service) for service in range(first, first + SERVICES_PER_ROUND)
                              for owner in range(NODES)]
                lab.pause(TAIL_S)
                seconds = time.monotonic() - began
                cpu_ms.append(lab.ms(self.cpu_s() - cpu_s - idle_cpu * seconds) / CHANGES_PER_ROUND)
                sizes.append((peer_bytes() - size - idle_bytes * seconds) / CHANGES_PER_ROUND)
            costs |= {(what, LATENCY): ("ms", latencies), (what, CPU): ("ms", cpu_ms),
                      (what, TRAFFIC): ("bytes", sizes)}
        self.wait_all_list(passing=filled * NODES, critical=ROUNDS * CHANGES_PER_ROUND)
        failed = self.cluster.false_failures()
        self.show.must(not failed,
                       f"{self.per_node * NODES:,} instances: no node is shown `failed`" + lab.listed(failed))
        self.cluster.end()
        return costs

    def register(self, owner: int, service: int) -> float:
        return self.spread(owner, service, "passing",
                           lambda client: client.send("POST", "/v1/services", registration(service)))

    def fail(self, owner: int, service: int) -> float:
        return self.spread(owner, service, "critical",
                           lambda client: client.send("POST", f"/v1/instances/s{service}/heartbeat?status=critical"))

    def spread(self, owner: int, service: int, status: str, change: Callable[[Client], None]) -> float:
        """The milliseconds from a request at the owner until a blocking query at the next node shows the status."""
        watcher, path = self.clients[(owner + 1) % NODES], f"/v1/services/s{service}"
        wanted = self.cluster.live[owner].id, status

        def shows(listed: Any) -> bool:
            return any((instance["node_id"], instance["status"]) == wanted for instance in listed["instances"])

        listed = watcher.ask("GET", path)
        if shows(listed):
            raise lab.FellShort(f"s{service} of node {owner} is {status} before the change")
        watcher.send("GET", f"{path}?index={listed['index']}&wait=10s")
        lab.pause(REST_S)
        before = time.monotonic()
        change(self.clients[owner])
        while not shows(listed := watcher.receive()):
            if time.monotonic() - before > 10:
                self.clients[owner].receive()
                raise lab.FellShort(f"not within 10 s: another node shows s{service} of node {owner} as {status}")
            watcher.send("GET", f"{path}?index={listed['index']}&wait=10s")
        after = time.monotonic()
        self.clients[owner].receive()
        return float(lab.ms(after - before))

    def wait_all_list(self, **counts: int) -> None:
        """Waits until each node lists so many instances of each status, and no others."""
        def lists(node: nodes.Node) -> bool:
            return collections.Counter(one["status"] for one in node.get("/v1/services")["instances"]) == counts
        net.wait_for(f"all nodes list {counts}", lambda: all(map(lists, self.cluster.live)), 60)

    def cpu_s(self) -> float:
        return sum(time.clock_gettime(crowd.cpu_clock(node.process.pid)) for node in self.cluster.live)

    def rates(self, seconds: float) -> tuple[float, float]:
        """The cores and the bytes a second that all nodes use in the next seconds."""
        cpu_s, size = self.cpu_s(), peer_bytes()
        lab.pause(seconds)
        return (self.cpu_s() - cpu_s) / seconds, (peer_bytes() - size) / seconds


def registration(service: int) -> dict[str, object]:
    return {"name": f"s{service}", "id": f"s{service}", "port": 10_000 + service, "tags": ["v1"],
            "checks": [{"ttl": "1h", "status": "passing"}]}


def count_peer_bytes() -> None:
    """Counts the IP packets from and to the peer port, and so not those of the clients."""
    rules = "".join(f"meta l4proto {{ tcp, udp }} th {end} {PEER_PORT} counter name peers accept; "
                    for end in ("dport", "sport"))
    net.sh("nft", "-f", "-", stdin="table ip cost {\ncounter peers {}\n"
           f"chain input {{ type filter hook input priority 0; {rules}}}\n}}\n")


def peer_bytes() -> int:
    listed = json.loads(net.sh("nft", "--json", "list", "counter", "ip", "cost", "peers"))
    return int(listed["nftables"][-1]["counter"]["bytes"])
