"""Ten instances behind Traefik are replaced one by one, and dui is restarted node by node: no request fails.

The instances run under `dui service run` with its default drain, two at each of five nodes. Then all ten move to one
node, which is stopped and killed. At last they move to the node that Traefik asks, and the same happens to this node.
The requests are POSTs, which Traefik does not repeat.
"""

import argparse
import collections
import contextlib
import http.client
import itertools
import json
import signal
import threading
import time

from tests.harness import lab, net, nodes, verdict
from tests.services import programs
from tests.services.backend import Backend

INSTANCES, WORKERS, CONNECTIONS = 10, 2, 8
REQUESTS_PER_S_MIN = 50
# After an error, Traefik's watch pauses for 5 s, and after a second one for 20 s.
PATIENCE_S = 40
# A restarted node keeps an instance of `service run` for 10 s. Traefik applies a change within 2 s.
RETURN_S = 10 + 2


class Load:
    """Clients of `web`. Each sends its next request when it has an answer."""

    def __init__(self):
        # For each answer: when its request began, and the backend.
        self.answers = []
        self.failures = []
        self.is_running = True
        self.threads = [threading.Thread(target=self.send, daemon=True) for _ in range(CONNECTIONS)]
        for thread in self.threads:
            thread.start()

    def send(self):
        connection = nodes.connection_to(programs.TRAEFIK, 10)
        while self.is_running:
            began = time.time()
            try:
                connection.request("POST", "/", b"work", {"Host": "web"})
                answer = connection.getresponse()
                body = answer.read().decode()
            except (OSError, http.client.HTTPException) as error:
                connection.close()
                self.failures.append(repr(error))
                continue
            if answer.status == 200:
                self.answers.append((began, body))
            else:
                self.failures.append(f"{answer.status} {body.strip()}")

    def wait_until_served_by(self, instances, since):
        """Waits until exactly these instances have answered the latest requests, which all began after `since`."""
        wanted, count = {instance.place for instance in instances}, 5 * INSTANCES

        def serving():
            latest = [place for began, place in self.answers[-count:] if began > since]
            return set(latest) if len(latest) == count else set()

        try:
            net.wait_for(f"Traefik uses {sorted(wanted)}", lambda: serving() == wanted, PATIENCE_S)
        except lab.FellShort as short:
            raise lab.FellShort(f"{short}; it uses {sorted(serving())}") from None

    def stop(self):
        self.is_running = False
        for thread in self.threads:
            thread.join()


class Instance:
    def __init__(self, show, node, port, login):
        self.slot, self.place = node.slot, f"{node.bind}:{port}"
        self.process = show.spawn(
            [show.binary, "service", "run", "web", "--addr", node.client, "--port", port, "--http", "/health",
             "--interval", "1s", *login, "--", *lab.module("tests.services.backend"), node.bind, port],
            show.dir / f"web-{port}.log")


def is_routed(service):
    with contextlib.suppress(ConnectionError):
        return nodes.ask(programs.TRAEFIK, "GET", "/", headers={"Host": service})[0] == 200


def first_list(client, token=""):
    """The places of the healthy instances in the first list that a starting node gives.

    Traefik pauses after an error, so it seldom asks this early. This function asks without a pause.
    """
    deadline = time.monotonic() + PATIENCE_S
    while time.monotonic() < deadline:
        with contextlib.suppress(ConnectionError):
            status, body = nodes.ask(client, "GET", f"/v1/health/service/web?passing&token={token}")
            if status == 200:
                return {f"{it['Service']['Address'] or it['Node']['Address']}:{it['Service']['Port']}"
                        for it in json.loads(body)}
    raise lab.FellShort(f"not within {PATIENCE_S} s: {client} lists the instances")


class Scene:
    def __init__(self, show, has_tokens):
        self.show, self.cluster = show, programs.Cluster(show, WORKERS, has_tokens)
        self.slots = [node.slot for node in self.cluster.live]
        self.ports, self.markers = itertools.count(10_000), itertools.count()
        self.marker = Backend.in_thread("127.0.0.1", next(self.ports))
        self.instances, self.exits = [], []
        programs.traefik(show, self.cluster.front.ready["consul"])
        self.add(*(self.slots[number % len(self.slots)] for number in range(INSTANCES)))
        net.wait_for("Traefik has a route to web", lambda: is_routed("web"), PATIENCE_S)
        self.load = Load()
        self.wait_until_all_serve()

    @contextlib.contextmanager
    def stage(self, what):
        """No request may fail in this block. Each stage begins where the last one has ended."""
        began, answered = time.monotonic(), len(self.load.answers)
        try:
            yield
        finally:
            took, answered = time.monotonic() - began, len(self.load.answers) - answered
            failures = [self.load.failures.pop(0) for _ in range(len(self.load.failures))]
            kinds = [f"{count} × {kind}" for kind, count in collections.Counter(failures).most_common()]
            self.show.must(not failures and answered >= REQUESTS_PER_S_MIN * took,
                           f"{what}: {answered:,} requests in {took:.0f} s are answered, and {len(failures):,} fail"
                           + lab.listed(kinds))

    def wait_until_all_serve(self, since=None):
        self.load.wait_until_served_by(self.instances, since or time.time())

    def wait_until_traefik_has_read(self, node):
        """Traefik keeps old routes while it gets no answer. A new route proves that it has read the catalog again."""
        name = f"marker-{next(self.markers)}"
        self.cluster.register(node, name, self.marker)
        net.wait_for(f"Traefik has a route to {name} of {node.name}", lambda: is_routed(name), PATIENCE_S)

    def add(self, *slots):
        for slot in slots:
            self.instances.append(Instance(self.show, self.cluster.at(slot), next(self.ports), self.cluster.login))

    def replace(self, old, slots):
        """The old instances stop just after Traefik has applied a change. So it delays the next one for longest."""
        self.add(*slots)
        self.wait_until_all_serve()
        for instance in old:
            self.instances.remove(instance)
            instance.process.signal(signal.SIGTERM)
        self.exits += [instance.process.wait(PATIENCE_S) for instance in old]
        self.wait_until_all_serve()

    def restart(self, slot, number):
        """The node stays down until Traefik has acted on that, unless Traefik asks this node."""
        node, front = self.cluster.at(slot), self.cluster.front
        self.cluster.gone(node)
        node.process.signal(number)
        if node.process.wait(PATIENCE_S) is None:
            raise lab.FellShort(f"{node.name} still runs {PATIENCE_S} s after {number.name}")
        if node is not front:
            self.cluster.wait(f"{front.name} sees that {node.name} is down",
                              lambda: front.view[node.id][0] in ("left", "failed"), PATIENCE_S)
            self.wait_until_traefik_has_read(front)
            others = [instance for instance in self.instances if instance.slot != slot]
            self.load.wait_until_served_by(others or self.instances, time.time())
        client, node = node.client, self.cluster.start_slot(slot)
        listed = first_list(client, self.cluster.token)
        missing = sorted({instance.place for instance in self.instances} - listed)
        self.show.must(len(listed) == INSTANCES and not missing,
                       f"the restarted node at {node.bind} first lists {len(listed)} of {INSTANCES} instances"
                       + lab.listed(missing))
        self.cluster.wait_all_see_all(PATIENCE_S)
        self.wait_until_traefik_has_read(node)
        self.wait_until_all_serve()

    def wait_until_all_have_returned(self):
        """Instances that still serve after the time for their return were registered again by `service run`."""
        self.wait_until_all_serve(since=self.cluster.all[-1].ready["at"] + RETURN_S)


def main(show, has_tokens):
    programs.install("traefik")
    show.binary = lab.binary()
    lab.enter_namespace()
    scene = Scene(show, has_tokens)
    with scene.stage(f"{INSTANCES} instances are replaced one by one"):
        for old in list(scene.instances):
            scene.replace([old], [old.slot])
    front = scene.cluster.front.slot
    for slot in scene.slots:
        kind = "a manager" if slot < front else "the worker that Traefik asks" if slot == front else "a worker"
        with scene.stage(f"{scene.cluster.at(slot).name}, {kind}, is restarted"):
            scene.restart(slot, signal.SIGTERM)
    with scene.stage("all instances stay after the restarts"):
        scene.wait_until_all_have_returned()
    for slot, which in (scene.slots[-1], "one worker"), (front, "the worker that Traefik asks"):
        with scene.stage(f"all instances move to {which}"):
            scene.replace(list(scene.instances), [slot] * INSTANCES)
        for number in signal.SIGTERM, signal.SIGKILL:
            with scene.stage(f"this worker is restarted after {number.name}"):
                scene.restart(slot, number)
    with scene.stage("all instances stay after the restarts"):
        scene.wait_until_all_have_returned()
        scene.load.stop()
    show.must(set(scene.exits) == {0}, f"{scene.exits.count(0)} of {len(scene.exits)} replaced instances exit with 0")


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--open", action="store_true", help="the nodes demand no tokens")
    has_tokens = not parser.parse_args().open
    verdict.run("service-roll", lambda show: main(show, has_tokens), namespace=False, limits=[
        f"no request through Traefik fails, at {REQUESTS_PER_S_MIN} or more requests a second",
        "after each replacement and each restart, Traefik uses exactly the running instances",
        "the first list of a restarted node has all instances",
    ])
