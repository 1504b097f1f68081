"""Monitoring that was made for etcd works with three managers: alerts in a real Prometheus, and probes of health.

Prometheus scrapes the client ports. Its rules have the form of the usual alerts for etcd, with shorter times. They
are silent under a light load. Then a disk is slow, the quota is nearly full, the leader dies, and a second member.
The probes must answer as those of three members of etcd do, with and without a leader.
"""

import concurrent.futures
import contextlib
import itertools
import json
import signal
import subprocess
import time

from tests.deploy import prometheus
from tests.etcd import messages
from tests.harness import lab, net, nodes, peers, stores, verdict

MEMBERS = 3
QUOTA_BYTES, FULL = 16 << 20, 0.8
# The shares of the quota that values take: on the healthy cluster, and later.
USUAL, NEARLY_FULL = 0.25, 0.85
SLOW_SYNC_US = 600_000
HEALTHY_S, FIRES_S = 25, 45
PROBE_S = 30

SIZE = "etcd_mvcc_db_total_size_in_bytes"
USED = f"{SIZE} / etcd_server_quota_backend_bytes"
SYNC_S = "histogram_quantile(0.99, rate(etcd_disk_wal_fsync_duration_seconds_bucket[15s]))"
CHANGES = "etcd_server_leader_changes_seen_total"
FAULTS = "Unknown|FailedPrecondition|ResourceExhausted|Internal|Unavailable|DataLoss|DeadlineExceeded"
PUTS = 'grpc_code="OK", grpc_method="Put", grpc_service="etcdserverpb.KV", grpc_type="unary"'


def calls(labels):
    return f"sum without (grpc_type, grpc_code) (rate(grpc_server_handled_total{{{labels}}}[15s]))"


# For each alert: its rule, and what each healthy member must show, so that the rule is not silent for lack of data.
RULES = {
    "NoLeader": ("etcd_server_has_leader == 0", "etcd_server_has_leader == 1"),
    "QuotaNearlyFull": (f"{USED} > {FULL}", f"{USED} > 0"),
    "SlowSyncs": (f"{SYNC_S} > 0.5", f"{SYNC_S} > 0"),
    "FrequentLeaderChanges": (f"increase({CHANGES}[1m]) >= 4", f"{CHANGES} >= 1"),
    "FailedProposals": ("rate(etcd_server_proposals_failed_total[15s]) > 0", "etcd_server_proposals_failed_total"),
    "Fragmented": (f"etcd_mvcc_db_total_size_in_use_in_bytes / {SIZE} < 0.5",
                   f"etcd_mvcc_db_total_size_in_use_in_bytes / {SIZE} <= 1"),
    "FailedRequests": (calls(f'grpc_code=~"{FAULTS}"') + f" / {calls('')} > 0.01", f"{calls(PUTS)} > 0"),
}
PROBES = ("/livez", "/livez?verbose", "/livez/serializable_read", "/readyz", "/readyz?verbose",
          "/readyz?exclude=linearizable_read", "/readyz/linearizable_read", "/health", "/health?serializable=true")


class Managers(stores.Dui):
    def command(self, number):
        return [*super().command(number), "--quota-bytes", QUOTA_BYTES]

    def health_of_all(self, number):
        """The exit code of etcdctl for the URLs of all members. With `--cluster`, it would ask without its login."""
        members = self.call(self.places[number], "cluster/member/list")["members"]
        urls = ",".join(url for member in members for url in member["clientURLs"])
        return etcdctl(self, self.places[number], "--endpoints", urls, "endpoint", "health")

    def has_failed_member(self, number):
        members = json.loads(self.ask(self.places[number], "GET", "/v1/members")[1])["members"]
        return any(member["state"] == "failed" for member in members)


def main(show):
    for program in "prometheus", "strace":
        lab.need(program, f"apt-get install {program}")
    verdict.peer("prometheus", "sh", "-c", "prometheus --version 2>&1")
    peers.etcd()
    peers.etcdctl()
    show.binary = lab.binary()
    lab.enter_namespace()
    with_leader, without_leader = probes_of_etcd(show)
    dui = Managers(show, MEMBERS, show.dir / "dui", 20_000)
    dui.leader()
    for place in dui.places:
        net.wait_for("each manager is healthy",
                     lambda place=place: etcdctl(dui, place, "endpoint", "health") == 0, PROBE_S)
    fill(dui, dui.places[0], 0, USUAL)
    start_prometheus(show, dui)
    healthy(show, dui)
    compare(show, "with a leader", probe(dui, dui.places[0]), with_leader)
    code = dui.health_of_all(0)
    show.must(code == 0, f"all members live: `etcdctl endpoint health` of all exits with {code}")

    leader = dui.leader()
    slow = (leader + 1) % MEMBERS
    strace = prometheus.delay_syncs(show, dui.members[slow], SLOW_SYNC_US)
    fires(show, "SlowSyncs", [dui.places[slow]], meanwhile=lambda: load(dui, [dui.places[leader]], 0.5))
    strace.signal(signal.SIGINT)
    strace.wait(10)
    fill(dui, dui.places[leader], USUAL, NEARLY_FULL)
    fires(show, "QuotaNearlyFull", dui.places)

    leader = dui.leader()
    second, last = (number for number in range(MEMBERS) if number != leader)
    changes = values(CHANGES)[dui.places[last]]
    dui.members[leader].kill()
    net.wait_for("the leader is known to have failed", lambda: dui.has_failed_member(last), PROBE_S)
    net.wait_for("a new leader", lambda: etcdctl(dui, dui.places[last], "endpoint", "health") == 0, PROBE_S)
    prometheus.until(f"{CHANGES} counts the new leader",
                     lambda: values(CHANGES).get(dui.places[last], 0) > changes, FIRES_S)
    code = dui.health_of_all(last)
    show.must(code == 1, f"one member is dead: `etcdctl endpoint health` of all exits with {code}")

    dui.members[second].kill()
    fires(show, "NoLeader", [dui.places[last]])
    compare(show, "without a leader", probe(dui, dui.places[last]), without_leader)


def etcdctl(store, place, *argv):
    """Returns the exit code."""
    command = [peers.etcdctl(), "--endpoints", store.access.url(place), *store.access.etcdctl(), *argv]
    return subprocess.run(command, capture_output=True, timeout=60).returncode


def start_prometheus(show, dui):
    rules = show.dir / "rules.json"
    rules.write_text(json.dumps({"groups": [{"name": "etcd", "interval": "1s", "rules": [
        {"alert": name, "expr": rule, "for": "3s"} for name, (rule, _) in RULES.items()]}]}))
    job = {"scheme": "https", "tls_config": {"ca_file": str(dui.access.ca)}, "bearer_token": dui.access.token}
    prometheus.start_prometheus(show, rules, **job).write_text(json.dumps([{"targets": dui.places}]))
    prometheus.until("/metrics is scraped on each client port", lambda: values("up == 1").keys() == set(dui.places), 30)


def values(expression):
    """The value of an expression for each instance."""
    return {series["metric"]["instance"]: float(series["value"][1]) for series in prometheus.query(expression)}


def load(dui, places, seconds):
    """Puts by gRPC, a few in a second."""
    end = time.monotonic() + seconds
    for place in itertools.takewhile(lambda _: time.monotonic() < end, itertools.cycle(places)):
        if etcdctl(dui, place, "put", "load", "value") != 0:
            raise lab.FellShort(f"a put at {place} has failed")
        lab.pause(0.2)


def healthy(show, dui):
    load(dui, dui.places, HEALTHY_S)
    rules = json.loads(prometheus.answer("/api/v1/rules"))["data"]["groups"][0]["rules"]
    evaluated = {rule["name"] for rule in rules if rule["health"] == "ok"}
    for name, (_, data) in RULES.items():
        seen = values(data)
        is_silent = not values(f'count_over_time(ALERTS{{alertname="{name}"}}[1h])')
        show.must(name in evaluated and is_silent and seen.keys() == set(dui.places),
                  f"{name} {'is' if is_silent else 'is not'} silent for {HEALTHY_S} s, with data of {len(seen)} of "
                  f"{MEMBERS} members: " + " ".join(f"{value:.3g}" for value in seen.values()))


def fill(dui, place, share, up_to):
    """Adds values, from one share of the quota up to another."""
    size = 128 << 10
    for offset in range(int(share * QUOTA_BYTES), int(up_to * QUOTA_BYTES), size):
        request = messages.to_json({"key": b"fill/%d" % offset, "value": bytes(size)})
        dui.call(place, "kv/put", json.loads(request))


def fires(show, alert, places, meanwhile=lambda: lab.pause(0.5)):
    """Waits until an alert fires for exactly these members."""
    began = time.monotonic()
    while (firing := sorted(values(f'ALERTS{{alertname="{alert}", alertstate="firing"}}'))) != sorted(places):
        if time.monotonic() > began + FIRES_S:
            break
        meanwhile()
    show.must(firing == sorted(places), f"{alert} fires for {firing} after {time.monotonic() - began:.0f} s; "
                                        f"for {sorted(places)} within {FIRES_S} s")


def probes_of_etcd(show):
    """What etcd answers with a leader, and without one."""
    etcd = stores.Etcd(show, MEMBERS, show.dir / "etcd", 21_000)
    etcd.leader()
    net.wait_for("etcd is healthy", lambda: etcdctl(etcd, etcd.places[0], "endpoint", "health") == 0, PROBE_S)
    with_leader = probe(etcd, etcd.places[0])
    for member in etcd.members[1:]:
        member.kill()
    net.wait_for("etcd has no leader",
                 lambda: "leader" not in stores.call(etcd.places[0], "maintenance/status"), PROBE_S)
    without_leader = probe(etcd, etcd.places[0])
    etcd.end()
    return with_leader, without_leader


def probe(store, place):
    """The status and the text of each probe. They need no token. Without a leader, some take seconds."""
    def ask(path):
        with contextlib.closing(nodes.connection_to(place, PROBE_S, store.access.tls)) as connection:
            connection.request("GET", path)
            response = connection.getresponse()
            return response.status, response.read().decode()
    with concurrent.futures.ThreadPoolExecutor(len(PROBES)) as pool:
        return dict(zip(PROBES, pool.map(ask, PROBES), strict=True))


def compare(show, when, ours, theirs):
    def gist(status, text):
        """etcd lists its checks in any order, and the reason of a failed one varies."""
        if text.startswith("{"):
            return status, json.loads(text)
        return status, {line.partition(" failed:")[0] for line in text.splitlines() if line}
    for path in PROBES:
        is_same = gist(*ours[path]) == gist(*theirs[path])
        show.must(is_same, f"{when}: {path} answers {ours[path]}" + ("" if is_same else f"; etcd: {theirs[path]}"))


if __name__ == "__main__":
    verdict.run("etcd-alerts", main, namespace=False, limits=[
        f"{len(RULES)} rules on etcd's metrics have data from {MEMBERS} healthy members, and are silent",
        f"those for slow syncs, a nearly full quota and no leader fire within {FIRES_S} s",
        "/livez, /readyz, /health and `etcdctl endpoint health` of all answer as with etcd",
    ])
