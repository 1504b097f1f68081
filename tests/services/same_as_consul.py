"""dui and Consul give the same answers to random registrations, checks and reads.

The fields that docs/consul.md lists as different are left out. `python3 -m tests.services.same_as_consul --seed N`
repeats one seed.
"""

import argparse
import collections
import contextlib
import json
import os
import random

from tests.harness import lab, net, nodes, verdict
from tests.services import programs

SEEDS, STEPS = 100, 60
CONSUL, NODE = "127.0.0.1:18500", "n000"
NAMES = ["web", "go.micro.srv.greeter", "providers:org.Cart:1.0"]
IDS = ["a", "b/1", "c:80"]
TAGS = ["v1", "traefik.rule=Host(`a`)", "grün"]
# dui holds a check back from its third failure on.
FAILURES_MAX = 2
SERVICE = ("ID", "Service", "Tags", "Address", "Port", "Meta", "Weights", "EnableTagOverride")
FLAT = ("Node", "Datacenter", "ServiceID", "ServiceName", "ServiceTags", "ServiceAddress", "ServicePort", "ServiceMeta",
        "ServiceWeights", "ServiceEnableTagOverride")


def start_consul(stage):
    os.environ["CHECKPOINT_DISABLE"] = "1"
    settings = {"node_name": NODE, "disable_update_check": True, "ports": {"http": 18500, "dns": -1, "grpc": -1}}
    file = programs.configuration(stage, "consul.json", json.dumps(settings))
    programs.spawn(stage, "consul", "agent", "-dev", "-config-file", file)

    def is_up():
        with contextlib.suppress(ConnectionError):
            return b"serfHealth" in nodes.ask(CONSUL, "GET", "/v1/health/state/passing")[1]

    net.wait_for("Consul leads", is_up, 60)


def essence(it):
    """What must be equal. Order does not count, and no value differs from an empty one."""
    if isinstance(it, list):
        return sorted(map(essence, it), key=lambda item: json.dumps(item, sort_keys=True)) or None
    if not isinstance(it, dict):
        return it
    if "CheckID" in it:
        name = None if it["Name"] in (it["CheckID"], f"Service '{it['ServiceName']}' check") else it["Name"]
        return [name, *(it[field] for field in ("Node", "CheckID", "Status", "ServiceID", "Notes"))]
    if "ServicePort" in it or "Weights" in it:
        tagged = it.get("ServiceTaggedAddresses" if "ServicePort" in it else "TaggedAddresses", {})
        return [tagged, *(it[field] or None for field in (FLAT if "ServicePort" in it else SERVICE))]
    if "Datacenter" in it:
        return [it["Node"], it["Datacenter"]]
    # Consul lists itself as a service.
    return {key: essence(value) for key, value in it.items() if key != "consul"} or None


class Client:
    def __init__(self, dui, seed):
        self.dui, self.seed, self.random = dui, seed, random.Random(seed)
        self.failures, self.story, self.outcomes = collections.Counter(), [], collections.Counter()

    def some(self, **fields):
        return {name: self.random.choice(values) for name, values in fields.items() if self.random.random() < 0.5}

    def check(self):
        return {"TTL": "1h"} | self.some(Status=["passing", "warning", "critical"], Notes=["see wiki"],
                                         OutputMaxSize=[64], FailuresBeforeCritical=[0, 3])

    def registration(self, id_):
        checks = [self.check() | self.some(CheckID=[f"{id_}-{at}"], Name=["alive"]) for at in range(2)]
        return {"ID": id_, "Name": NAMES[IDS.index(id_) % 2 + self.seed % 2]} | self.some(
            Port=[80, 65535], Address=["10.0.0.7", "db.example", "fd00::1"], Tags=[TAGS[:1], TAGS[1:], []],
            Meta=[{"a": ""}, {"version": "2"}], Weights=[{"Passing": 9, "Warning": 0}], EnableTagOverride=[False],
            TaggedAddresses=[{"grpc": {"Address": "grpc://10.0.0.7:9000?a=b", "Port": 9000}}],
            Checks=[checks, checks[:1], []])

    def change(self):
        id_, kind = self.random.choice(IDS), self.random.randrange(12)
        known = [it for it in self.get(CONSUL, "agent/checks")[1] if not it.startswith("_")]
        check = self.random.choice(sorted(known) + ["none"])
        if kind == 0:
            self.put(f"agent/service/maintenance/{id_}?enable=false")
        if kind < 3:
            return "agent/service/register" + "?replace-existing-checks=true" * (kind == 0), self.registration(id_)
        if kind == 3:
            return f"agent/service/deregister/{id_}", None
        if kind < 6:
            return "agent/check/register", self.check() | {"Name": f"{id_}-more", "ServiceID": id_}
        if kind == 6:
            return "agent/check/register", self.check() | {"Name": "disk"} | self.some(ID=["node-disk"])
        if kind == 7:
            return f"agent/check/deregister/{check}", None
        if kind == 8:
            return f"agent/service/maintenance/{id_}?enable={self.random.random() < 0.4}&reason=disk", None
        verb = self.random.choice(["pass", "pass", "warn", "fail"]) if self.failures[check] < FAILURES_MAX else "pass"
        self.failures[check] += verb != "pass"
        return f"agent/check/{verb}/{check}?note=why", None

    def reads(self):
        name, id_ = self.random.choice(NAMES), self.random.choice(IDS)
        return ["agent/checks", "agent/services", *self.random.sample([
            f"agent/service/{id_}", f"agent/health/service/id/{id_}", f"agent/health/service/name/{name}",
            "catalog/services", f"catalog/service/{name}", f"catalog/service/{name}?tag=v1", f"catalog/node/{NODE}",
            "catalog/node/none", "catalog/nodes", "catalog/datacenters", f"health/service/{name}",
            f"health/service/{name}?passing", f"health/checks/{name}", f"health/node/{NODE}", "health/state/any",
            "health/state/critical"], 5)]

    def get(self, place, path):
        status, body = nodes.ask(place, "GET", f"/v1/{path}")
        return status, json.loads(body) if status in (200, 429, 503) else None

    def put(self, path, body=None):
        self.story.append(f"{path} {json.dumps(body)}")
        ours, theirs = (nodes.ask(it, "PUT", f"/v1/{path}", json.dumps(body) if body else b"")
                        for it in (self.dui, CONSUL))
        self.outcomes[path.split("?")[0].split("/")[2], ours[0] == 200] += 1
        # Versions of Consul differ in what they say to the removal of nothing.
        if "deregister" not in path and (ours[0] == 200) != (theirs[0] == 200):
            self.fail(f"dui says {ours}, Consul {theirs}")

    def compare(self, path):
        def both():
            return [(status, essence(body)) for status, body in (self.get(it, path) for it in (self.dui, CONSUL))]

        try:
            # An agent of Consul tells its catalog afterwards.
            net.wait_for("", lambda: (pair := both())[0] == pair[1], 10)
        except lab.FellShort:
            self.fail("{}:\ndui    {}\nConsul {}".format(path, *(json.dumps(it, sort_keys=True) for it in both())))

    def fail(self, difference):
        raise lab.FellShort("\n".join([f"seed {self.seed}:", *self.story[-8:], difference]))

    def run(self):
        for _ in range(STEPS):
            self.put(*self.change())
            for path in self.reads():
                self.compare(path)
        for id_ in IDS:
            self.put(f"agent/service/deregister/{id_}")
        for check in self.get(CONSUL, "agent/checks")[1]:
            self.put(f"agent/check/deregister/{check}")
        return self.outcomes


def main(show, seeds):
    programs.install("consul")
    show.binary = lab.binary()
    lab.enter_namespace()
    start_consul(show)
    cluster = show.cluster()
    node = cluster.start()
    cluster.wait("dui lists services", lambda: node.ready and node.answer("GET", "/v1/services")[0] == 200, 30)
    outcomes = sum((Client(node.client, seed).run() for seed in seeds), collections.Counter())
    show.must(outcomes["register", True], f"the same answers after each of {outcomes.total():,} changes")


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seed", type=int, nargs="+", help=f"only these seeds (default: {SEEDS} random ones)")
    chosen = parser.parse_args().seed
    if chosen:
        verdict.trial("--seed leaves out seeds")
    verdict.run("same-as-consul", lambda show: main(show, chosen or random.sample(range(10**9), SEEDS)),
                namespace=False, limits=[f"no difference in {SEEDS} runs of {STEPS} changes, with 7 reads after each"])
