"""The pause of writes beside a narrow link, a cut link and a starved leader, beside etcd.

dui has three managers and a worker of `dui init`, and etcd three members. A client puts 2 kB by the JSON gateway of a
follower, and gives each put a second. With the cut link, dui's client is at the worker; etcd has no such node. The
pause ends with the first of 20 puts in a row that take less than 100 ms. The measurement ends after 45 s.
"""

import contextlib
import http.client
import json
import time
from collections.abc import Callable

from tests.harness import busy, faults, lab, net, nodes, peers, stores, verdict
from tests.health.ward import Ward

PAUSE_MAX_S, QUICK_S, IN_A_ROW, TTL_S = 45, 0.1, 20, 10
PUT = json.dumps(busy.put("key", 2_000))
NARROW, CUT, STARVED = "the leader's link drops large packets", "one link to the leader is cut", "the leader is starved"
# Each takes the host of the leader, its process, and the host of the client.
FAULTS: dict[str, Callable[[net.Host, nodes.Process, net.Host], contextlib.AbstractContextManager[None]]] = {
    NARROW: lambda leader, _, __: faults.narrowed(leader),
    CUT: lambda leader, _, client: faults.severed(leader, client),
    STARVED: lambda _, process, __: faults.starved(process),
}


def is_quick(host: net.Host, port: object) -> bool:
    connection = nodes.connection_to(f"{host.ip}:{port}", 1, host.access.tls)
    with host.entered(), contextlib.closing(connection), contextlib.suppress(OSError, http.client.HTTPException):
        connection.connect()
        began = time.monotonic()
        connection.request("POST", "/v3/kv/put", PUT, host.access.headers)
        return bool(connection.getresponse().status == 200) and time.monotonic() - began < QUICK_S
    return False


def pause_s(host: net.Host, port: object) -> float:
    began, pause, count = time.monotonic(), 0.0, 0
    while count < IN_A_ROW and pause < PAUSE_MAX_S:
        pause, count = (pause, count + 1) if is_quick(host, port) else (time.monotonic() - began, 0)
        lab.pause(0.05)
    return min(pause, PAUSE_MAX_S)


def of_dui(show: verdict.Show, ward: Ward, row: str) -> float:
    leader, others = ward.leader(), [*ward.followers(), ward.worker]
    client = ward.worker if row == CUT else others[0]
    with ward.locking(others) as lost, FAULTS[row](leader, ward.node(leader).process, client):
        pause = pause_s(client, faults.PORT)
        lab.pause(TTL_S)
    show.aim(not lost, f"{row}: locks were lost at {lost or 'no host'}")
    # A manager that has given way would keep the lead for some minutes.
    ward.restart(leader)
    ward.wait_healthy()
    return pause


def of_etcd(etcd: stores.EtcdOnHosts, row: str) -> float:
    leader = etcd.leader()
    client = next(it for it in etcd.hosts if it is not leader)
    if pause_s(client, stores.STORE_PORT) == PAUSE_MAX_S:
        raise lab.FellShort("etcd is slow without a fault")
    with FAULTS[row](leader, etcd.running[leader], client):
        return pause_s(client, stores.STORE_PORT)


def main(show: verdict.Show) -> None:
    peers.etcd()
    show.binary = lab.binary()
    lab.enter_namespace()
    hosts = net.hosts(show, 7)
    net.sh("ip", "address", "add", "10.77.0.254/24", "dev", net.BRIDGE)
    ward = Ward(show, hosts[:4])
    ward.begin()
    etcd = stores.EtcdOnHosts(show, hosts[4:], show.dir / "etcd")
    for row in FAULTS:
        ours = [of_dui(show, ward, row) for _ in range(verdict.scaled(3))]
        show.figure(f"pause of writes: {row}", "s", ours, "etcd", [of_etcd(etcd, row)])


if __name__ == "__main__":
    verdict.run("half-dead", main, namespace=False, limits=["the cluster is healthy again after each fault"])
