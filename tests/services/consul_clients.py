"""Programs that were made for Consul follow the instances of a service, with managers and without any.

All of them ask one worker, and the instances are at other nodes. Every backend serves until the end of the test. So a
program stops using a backend only because dui has told it to. Then py-consul and the `consul` command make changes.
"""

import argparse
import concurrent.futures
import contextlib
import http.client
import json
import subprocess
import threading
import time

from tests.harness import lab, net, nodes, verdict
from tests.services import programs
from tests.services.backend import Backend
from tests.services.programs import WEB_PORT

# Prometheus needs up to 12 s. The limit is below the 30 s for which a dead node's instances can stay.
FOLLOW_S = 25
# nginx chooses at random. So many requests miss one of three backends once in ten million times.
REQUESTS = 40
# These see only A records.
WITHOUT_PORTS = ("nginx", "dig A")
ERRORS = (OSError, http.client.HTTPException, subprocess.CalledProcessError)


def output(name, *arguments):
    return subprocess.run([programs.path(name), *arguments], capture_output=True, text=True, check=True,
                          timeout=FOLLOW_S).stdout


def through(proxy):
    """The backends that answer requests to this proxy, and the statuses of errors."""
    found = set()
    with contextlib.closing(nodes.connection_to(proxy, 10)) as connection:
        for _ in range(REQUESTS):
            connection.request("GET", "/", headers={"Host": "web"})
            answer = connection.getresponse()
            body = answer.read().decode()
            if answer.status != 200:
                return found | {f"status {answer.status}"}
            found.add(body)
    return found


def scraped(job):
    status, body = nodes.ask(programs.PROMETHEUS, "GET", "/api/v1/targets?state=active")
    if status != 200:
        return {f"status {status}"}
    return {target["labels"]["instance"] + ("" if target["health"] == "up" else f" is {target['health']}")
            for target in json.loads(body)["data"]["activeTargets"] if target["scrapePool"] == job}


def dig(dns, *query):
    """The records of an answer. Each is a list: name, TTL, class, type and the fields of the data."""
    ip, port = dns.split(":")
    text = output("dig", f"@{ip}", "-p", port, "+noall", "+answer", "+additional", *query)
    return [line.split() for line in text.splitlines()]


def dig_srv(dns, name):
    records = dig(dns, name, "SRV")
    addresses = {record[0]: record[4] for record in records if record[3] == "A"}
    return {f"{addresses.get(record[7])}:{record[6]}" for record in records if record[3] == "SRV"}


def places(entries):
    """The addresses in an answer of `health/service`."""
    return {f"{entry['Service']['Address'] or entry['Node']['Address']}:{entry['Service']['Port']}"
            for entry in entries}


def last_watched(file):
    lines = file.read_text().split("\n")[:-1]
    return places(json.loads(lines[-1])) if lines else set()


def consul(place, command, *flags):
    return output("consul", *command.split(), f"-http-addr={place}", *flags)


def first_column(table):
    return {row.split()[0] for row in table.splitlines()[1:]}


class BlockingQueries:
    """Follows `web` with py-consul. A query waits longer than the test takes, so only a change ends it."""

    def __init__(self, client):
        self.places, self.answers = set(), 0
        threading.Thread(target=self.follow, args=[client], daemon=True).start()

    def follow(self, client):
        index = None
        try:
            while True:
                index, entries = client.health.service("web", passing=True, index=index, wait="5m")
                self.places = places(entries)
                self.answers += 1
        except Exception as error:
            self.places = {repr(error)}


def attempt(look):
    try:
        return look()
    except ERRORS as error:
        return f"{error!r} {getattr(error, 'stderr', '')}"


def reach(look, wanted):
    """Waits until `look()` gives `wanted`. Returns the seconds that this took, or None."""
    began = time.monotonic()
    with contextlib.suppress(lab.FellShort):
        net.wait_for("", lambda: attempt(look) == wanted, FOLLOW_S)
        return time.monotonic() - began


class Scene:
    def __init__(self, show, py_consul, has_tokens):
        self.show, self.py_consul = show, py_consul
        self.cluster = programs.Cluster(show, 3, has_tokens)
        self.front, self.steady, self.mortal = self.cluster.live[-3:]
        self.consul, self.dns = self.front.ready["consul"], self.front.ready["dns"]
        self.when, self.steps = "with managers", 0
        programs.traefik(show, self.consul)
        programs.haproxy(show, self.dns)
        programs.nginx(show, self.dns, self.consul)
        programs.prometheus(show, self.consul, f"http://{self.front.client}/v1/services:prometheus", self.cluster.token)
        # The first instance keeps the service from becoming empty, which would bring back those of dead nodes.
        self.anchor = Backend.in_thread(self.steady.bind, WEB_PORT)
        self.cluster.register(self.steady, "web", self.anchor, "--id", "web")
        self.expect("the first instance is in DNS", lambda: dig_srv(self.dns, "web.service.dui"), {self.anchor.place})
        watched = programs.spawn(show, "consul", "watch", f"-http-addr={self.consul}", "-type=service", "-service=web",
                                 "-passingonly=true", "cat")
        self.queries = BlockingQueries(self.client(self.consul))
        self.followers = {
            "Traefik": lambda: through(programs.TRAEFIK),
            "HAProxy": lambda: through(programs.HAPROXY),
            "nginx": lambda: through(programs.NGINX),
            "Prometheus' consul_sd": lambda: scraped("consul_sd"),
            "Prometheus' http_sd": lambda: scraped("http_sd"),
            "py-consul": lambda: self.queries.places,
            "consul watch": lambda: last_watched(watched),
            "dig SRV": lambda: dig_srv(self.dns, "web.service.consul"),
            "dig A": lambda: {f"{record[4]}:{WEB_PORT}" for record in dig(self.dns, "+tcp", "web.service.dui", "A")},
        }
        self.all_follow("the first instance")

    def client(self, place):
        ip, port = place.split(":")
        return self.py_consul.Consul(ip, int(port), token=self.cluster.token)

    def judge(self, what, look, wanted, took):
        """The program must have reached `wanted`, and must still be there."""
        seen = attempt(look)
        holds = took is not None and seen == wanted
        detail = f" in {took:.1f} s" if holds else f": it has {seen}, and should have {wanted} within {FOLLOW_S} s"
        self.show.must(holds, f"{self.when}: {what}{detail}")

    def expect(self, what, look, wanted):
        self.judge(what, look, wanted, reach(look, wanted))

    def all_follow(self, change, *backends, but=()):
        """Each program must come to use exactly the first instance and these backends."""
        wanted = {backend.place for backend in (self.anchor, *backends)}
        looks = {name: look for name, look in self.followers.items() if name not in but}
        with concurrent.futures.ThreadPoolExecutor(len(looks)) as pool:
            times = list(pool.map(lambda look: reach(look, wanted), looks.values()))
        for (name, look), took in zip(looks.items(), times, strict=True):
            self.judge(f"{name} follows {change}", look, wanted, took)
        self.steps += 1

    def kill(self, *victims):
        for node in victims:
            self.cluster.gone(node)
            node.process.kill()

    def members_are_right(self):
        self.expect(f"`consul members` has the {len(self.cluster.live)} live nodes",
                    lambda: first_column(consul(self.consul, "members", "-status=alive")),
                    {node.name for node in self.cluster.live})

    def change_instances(self, mortal, subnet):
        """Two instances come. One moves and then loses its node, and the check of the other one fails."""
        checked, moving = Backend.in_thread(f"{subnet}.1", WEB_PORT), Backend.in_thread(mortal.bind, WEB_PORT)
        self.cluster.register(self.steady, "web", checked, "--id", f"web-{subnet}", "--http", "/health",
                              "--interval", "500ms")
        # This one has no check. So when it moves, no change of a check wakes Traefik's watch.
        self.cluster.register(mortal, "web", moving, "--id", "web")
        self.all_follow("a registration", checked, moving)
        self.expect("`consul catalog nodes` has the nodes of the service",
                    lambda: first_column(consul(self.consul, "catalog nodes", "-service=web")) & self.live_names(),
                    {self.steady.name, mortal.name})

        moving = Backend.in_thread(mortal.bind, WEB_PORT + 1)
        self.cluster.register(mortal, "web", moving, "--id", "web")
        self.all_follow("a changed port", checked, moving, but=WITHOUT_PORTS)

        moving = Backend.in_thread(f"{subnet}.2", WEB_PORT)
        self.cluster.register(mortal, "web", moving, "--id", "web")
        self.all_follow("a changed address", checked, moving)

        checked.is_healthy = False
        self.all_follow("a failed check", moving)

        self.kill(mortal)
        self.all_follow("a dead node")
        self.members_are_right()

    def live_names(self):
        return {node.name for node in self.cluster.live}

    def write_with_py_consul(self):
        """It writes at the front, and reads at the client port of another node."""
        agent, health = self.client(self.consul).agent, self.client(self.steady.client).health

        def listed(**options):
            return [(entry["Service"]["ID"], entry["Service"]["Port"], entry["Service"]["Meta"])
                    for entry in health.service("job", tag="blue", **options)[1]]

        def critical():
            return {check["CheckID"] for entry in health.service("job")[1] for check in entry["Checks"]
                    if check["Status"] == "critical"}

        job = [("job/1", 7000, {"version": "2"})]
        agent.service.register("job", service_id="job/1", port=7000, tags=["blue"], meta={"version": "2"},
                               check=self.py_consul.Check.ttl("5m"))
        self.expect("py-consul registers an instance, whose TTL check begins critical",
                    lambda: (listed(), listed(passing=True), critical()), (job, [], {"service:job/1"}))

        index, _ = health.service("job", passing=True)
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            waiting = pool.submit(self.client(self.steady.client).health.service, "job", passing=True, index=index,
                                  wait=f"{2 * FOLLOW_S}s")
            began = time.monotonic()
            again = health.service("job", passing=True, index=index, wait="1s")
            took = time.monotonic() - began
            self.show.must(again == (index, []) and 1 <= took < FOLLOW_S and not waiting.done(),
                           f"{self.when}: without a change, a query that may wait 1 s ends after {took:.2f} s with the "
                           "same index, and a longer one goes on")
            agent.check.ttl_pass("service:job/1")
            self.expect("py-consul passes the TTL check, and this ends the longer query",
                        lambda: waiting.done() and places(waiting.result()[1]), {f"{self.front.bind}:7000"})

        agent.service.maintenance("job/1", True, "new disk")
        self.expect("py-consul begins maintenance", lambda: (listed(passing=True), critical()),
                    ([], {"_service_maintenance:job/1"}))
        agent.service.maintenance("job/1", False)
        self.expect("py-consul ends maintenance", lambda: listed(passing=True), job)
        agent.service.deregister("job/1")
        self.expect("py-consul deregisters the instance", listed, [])

    def write_with_the_command(self):
        def services():
            return dict((line.split() + [""])[:2]
                        for line in consul(self.steady.client, "catalog services", "-tags").splitlines())

        def in_dns():
            return dig_srv(self.dns, "green.batch.service.consul")

        batch = {"127.0.9.1:7001"}
        consul(self.consul, "services register", "-name=batch", "-id=batch-1", "-address=127.0.9.1", "-port=7001",
               "-tag=green")
        self.expect("`consul services register` adds a service to `consul catalog services` and DNS",
                    lambda: (services(), in_dns()), ({"web": "", "batch": "green"}, batch))
        for what, flags in ("an instance", ["-service=batch-1"]), ("a node", []):
            consul(self.consul, "maint", "-enable", "-reason=new disk", *flags)
            self.expect(f"`consul maint` takes {what} out of DNS, and shows the reason",
                        lambda: (in_dns(), "new disk" in consul(self.consul, "maint")), (set(), True))
            consul(self.consul, "maint", "-disable", *flags)
            self.expect(f"`consul maint` brings {what} back",
                        lambda: (in_dns(), consul(self.consul, "maint").strip()), (batch, ""))
        consul(self.consul, "services deregister", "-id=batch-1")
        self.expect("`consul services deregister` removes the service", lambda: (services(), in_dns()),
                    ({"web": ""}, set()))

    def change_for_lua(self):
        """No change but the first and the last one alters the text of `catalog/services`."""
        def seen():
            return {it["Service"]["Port"] for it in json.loads(nodes.ask(programs.NGINX, "GET", "/lua")[1])}

        ports, followed = set(), 0
        for port in [*range(1, 11)] * 2:
            ports ^= {port}
            path = "register" if port in ports else f"deregister/c{port}"
            self.steady.put(f"/v1/agent/service/{path}", json.dumps({"Name": "crowd", "ID": f"c{port}", "Port": port}))
            followed += reach(seen, ports) is not None
        self.show.must(followed == 20, f"{self.when}: nginx with Lua follows {followed} of 20 changes")

    def play(self, mortal, subnet):
        self.members_are_right()
        self.change_for_lua()
        self.write_with_py_consul()
        self.write_with_the_command()
        self.change_instances(mortal, subnet)


def main(show, has_tokens):
    programs.install("traefik", "prometheus", "consul", "haproxy", "nginx", "dig")
    if not programs.LUA_MODULE.exists():
        raise lab.CannotRun("nginx has no Lua: apt-get install libnginx-mod-http-lua")
    py_consul = programs.py_consul()
    show.binary = lab.binary()
    lab.enter_namespace()
    scene = Scene(show, py_consul, has_tokens)
    managers = scene.cluster.live[:len(programs.MANAGERS)]
    leader = next(node for node in managers if node.id == scene.cluster.leader()["id"])
    scene.play(leader, "127.0.2")
    scene.kill(*(node for node in managers if node is not leader))
    scene.when = "without managers"
    scene.play(scene.mortal, "127.0.3")
    # A registration of two instances can give three answers. Queries that do not block would give thousands.
    answers = scene.queries.answers
    show.must(answers <= 3 * scene.steps, f"py-consul got {answers} answers for {scene.steps} changes")


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--open", action="store_true", help="the nodes demand no tokens")
    has_tokens = not parser.parse_args().open
    verdict.run("consul-clients", lambda show: main(show, has_tokens), namespace=False, limits=[
        "Traefik, Prometheus, HAProxy, nginx, py-consul, the consul command and dig follow a registration, a changed "
        f"port or address, a failed check and a dead node within {FOLLOW_S} s",
        "py-consul and the consul command register instances, put them into maintenance and deregister them",
        "nginx with Lua follows 20 changes by a rising index",
        "all of this also holds while all managers are down",
    ])
