"""Same fields: on each of Consul's routes, dui's answer has the status, headers, fields and JSON types of Consul's.

`same_as_consul` and `same_keys` compare the values. `stories` runs this comparison.
"""

import contextlib
import json
import re

from tests.harness import lab, net, nodes
from tests.services.odd_requests import NOBODY
from tests.services.same_as_consul import CONSUL, NODE

# The differences that docs/consul.md lists, as patterns of the lines of `differences`. Each must occur.
DELIBERATE = [
    # These describe Consul's own settings, protocols and runtime.
    r"agent/self \.DebugConfig\.\w+: dui nothing,",
    r"agent/self \.Stats\.(agent|raft|runtime|serf_[lw]an|consul\.(acl|bootstrap)): dui nothing,",
    r"\.Tags\.(acls|port|raft_vsn|vsn_min|vsn_max|wan_join_port): dui nothing,",
    r"Meta\.consul-network-segment: dui nothing,",
    r"agent/self \.Coord: dui null,",
    # Only on this route does Consul fill it, and with zeros whatever the check is.
    r"agent/health/\S+ \S+\.Definition\.\w+: dui nothing,",
    # Consul gives these as null on some routes, and empty on others.
    r"\.(Meta: dui object|ServiceTags: dui list|NodeChecks: dui list), Consul null",
    r"\.ServiceChecks: dui null, Consul list",
    # Later versions of Consul have these.
    r"\.(Datacenter|PrimaryDatacenter|ExposedPort): dui \w+, Consul nothing",
    # Consul's 404 is a JSON string, although the client has asked for plain text.
    r"service/id/\w+\?format=text : dui no JSON, Consul text",
    # dui says more. Of Consul's agents, only clients have `known_servers`.
    r"agent/self \.Stats\.consul\.known_servers: dui text, Consul nothing",
    r"agent/(services?|health)\b.*\.(Create|Modify)Index: dui number, Consul nothing",
    r"txn x-consul-index: dui text, Consul nothing",
]
TYPES = {dict: "object", list: "list", str: "text", bool: "boolean", int: "number", float: "fraction",
         type(None): "null", bytes: "no JSON", type(...): "nothing"}
FULL = {"ID": "web", "Name": "web", "Address": "127.0.0.7", "Port": 80, "Tags": ["v1"], "Meta": {"version": "2"},
        "Weights": {"Passing": 9, "Warning": 2}, "TaggedAddresses": {"wan": {"Address": "127.0.0.8", "Port": 81}},
        "Checks": [{"CheckID": "beat", "TTL": "1h", "Notes": "see wiki"},
                   {"CheckID": "port", "TCP": CONSUL, "Interval": "1h", "Status": "passing"}]}
CATALOG = [
    *(f"agent/{it}" for it in ("self", "members", "services", "checks")), "status/leader", "status/peers",
    *(f"catalog/{it}" for it in ("datacenters", "nodes", "nodes?stale", "services")), "health/state/any",
    *(f"{route}/{it}" for route in ("catalog/node", "health/node") for it in (NODE, "none")),
    *(f"{route}/{it}" for it in ("web", "bare", "six", "none") for route in (
        "agent/service", "agent/health/service/id", "agent/health/service/name", "catalog/service", "health/service",
        "health/checks")),
    *(f"agent/health/service/{it}?format=text" for it in ("id/web", "id/none", "name/web", "name/none")),
    "agent/service/web?hash=other", "agent/service/web?hash=other&wait=x",
]


def routes():
    """The method and the path of each of Consul's routes in dui's table."""
    source = (lab.REPO / "crates/api/src/routes.rs").read_text()
    table = re.search(r"^    consul \{$(.*?)^    health \{$", source, re.M | re.S)[1]
    return {(method.upper(), path) for method, path in re.findall(r'(\w+) "/v1/([^"]+)"', table)}


def ask(place, method, path, body=None):
    """The status, Consul's own headers, and the body."""
    with contextlib.closing(nodes.connection_to(place, 30)) as connection:
        connection.request(method, f"/v1/{path}", b"" if body is None else json.dumps(body))
        return answer(connection)


def answer(connection):
    response = connection.getresponse()
    headers = {name.lower(): value for name, value in response.getheaders() if name.lower().startswith("x-consul-")}
    is_json = response.getheader("Content-Type") == "application/json"
    return response.status, headers, json.loads(response.read()) if is_json else response.read()


def parts(it):
    """The members of an object or the items of a list, by names that both servers share."""
    if isinstance(it, dict):
        # Consul lists itself as a service.
        return {f".{name}": value for name, value in it.items() if name != "consul" or "build" in it}
    return {f"[{item.get('CheckID', at) if isinstance(item, dict) else at}]": item for at, item in enumerate(it)}


def differences(where, ours, theirs):
    if type(ours) is not type(theirs):
        yield f"{where}: dui {TYPES[type(ours)]}, Consul {TYPES[type(theirs)]}"
    elif isinstance(ours, dict | list):
        ours, theirs = parts(ours), parts(theirs)
        for name in sorted(ours | theirs):
            yield from differences(where + name, ours.get(name, ...), theirs.get(name, ...))


class Comparison:
    def __init__(self, dui):
        self.places, self.sessions = (dui, CONSUL), [NOBODY, NOBODY]
        self.asked, self.found = set(), []

    def both(self, method, path, body=None):
        """`SESSION` stands for the latest session of each server."""
        self.asked.add((method, path.split("?")[0]))
        ours, theirs = answers = [
            ask(place, method, path.replace("SESSION", it), json.loads(json.dumps(body).replace("SESSION", it)))
            for place, it in zip(self.places, self.sessions, strict=True)]
        if ours[0] != theirs[0]:
            self.found.append(f"{method} {path} status: dui {ours[0]}, Consul {theirs[0]}")
        for name in sorted(ours[1] | theirs[1]):
            self.found += differences(f"{method} {path} {name}", ours[1].get(name, ...), theirs[1].get(name, ...))
        self.found += differences(f"{method} {path} ", ours[2], theirs[2])
        return [it[2] for it in answers]

    def read_catalog(self):
        def has_told_its_catalog():
            node, services, checks, listed = (ask(CONSUL, "GET", it)[2] for it in (
                f"catalog/node/{NODE}", "agent/services", "agent/checks", f"health/node/{NODE}"))
            return (node["Node"]["TaggedAddresses"] and {*node["Services"]} == {"consul", *services}
                    and {it["CheckID"] for it in listed} == {"serfHealth", *checks})

        net.wait_for("Consul's agent has told its catalog", has_told_its_catalog, 30)
        for path in CATALOG:
            self.both("GET", path)

    def services(self):
        self.read_catalog()
        for it in FULL, {"Name": "bare"}, {"Name": "six", "Address": "::1"}:
            self.both("PUT", "agent/service/register", it)
        for verb in "fail", "warn", "pass":
            self.both("PUT", f"agent/check/{verb}/beat")
            self.both("GET", "agent/health/service/id/web")
        self.read_catalog()
        self.both("PUT", "agent/check/register", {"Name": "disk", "TTL": "1h"})
        self.both("PUT", "agent/check/update/disk", {"Status": "passing", "Output": "half full"})
        self.both("PUT", "agent/service/maintenance/web?enable=true")
        self.both("PUT", "agent/maintenance?enable=true")
        self.read_catalog()
        for path in "maintenance?enable=false", "check/deregister/disk", "service/deregister/six":
            self.both("PUT", f"agent/{path}")

    def sessions_and_keys(self):
        for fields in (None, {"NodeChecks": [], "ServiceChecks": []},
                       {"Name": "job", "TTL": "1h", "Behavior": "delete", "ServiceChecks": [{"ID": "beat"}]}):
            self.sessions = [it["ID"] for it in self.both("PUT", "session/create", fields)]
            self.read_sessions()
            self.both("PUT", "kv/a/held?acquire=SESSION&flags=7", "value")
            self.both("PUT", "kv/a/empty")
            for it in "a/held", "a/held?raw", "a/empty?stale", "a?recurse", "a?keys", "none", "none?keys":
                self.both("GET", f"kv/{it}")
            for verb, key in (("get", "a/held"), ("get", "none"), ("get-tree", "a"), ("get-tree", "none"), ("set", "b"),
                              ("cas", "b"), ("delete", "b"), ("unlock", "a/held")):
                self.both("PUT", "txn", [{"KV": {"Verb": verb, "Key": key, "Session": "SESSION"}}])
            self.both("DELETE", "kv/a?recurse")
            self.both("PUT", "session/destroy/SESSION")
        self.read_sessions()

    def read_sessions(self):
        self.both("PUT", "session/renew/SESSION")
        for path in "info/SESSION", f"node/{NODE}", "list":
            self.both("GET", f"session/{path}")

    def has_asked(self, method, route):
        return any(it == method and re.fullmatch(re.sub(r"\{.*\}", ".+", route), path) for it, path in self.asked)


def faults(dui):
    """Compares a new node with a new Consul. Returns a line for each thing that is not as listed."""
    comparison = Comparison(dui)
    comparison.services()
    comparison.sessions_and_keys()
    found = dict.fromkeys(comparison.found)
    return [*(line for line in found if not any(re.search(it, line) for it in DELIBERATE)),
            *(f"no difference matches {it}" for it in DELIBERATE if not any(re.search(it, line) for line in found)),
            *(f"no request for {' '.join(it)}" for it in sorted(routes()) if not comparison.has_asked(*it))]
