"""Scene: three managers and a worker of `dui init`, and a quiet client with locks, a session and a watch."""

import contextlib
import functools
import json
import re
import signal
import subprocess
import time

from tests.harness import busy, lab, net, nodes, stores
from tests.harness.access import Access

PATIENCE_S = 120
WORKER = 21_000


class Scene(stores.Dui):
    def __init__(self, stage, *flags, directory=None):
        super().__init__(stage, 3, directory or stage.dir / "scene", 20_000, flags)
        self.working = self.worker(WORKER)
        self.at_worker = f"127.0.0.1:{WORKER}"
        self.at_leader, self.at_follower = self.places[self.leader()], self.places[self.leader() - 1]
        self.everywhere = [self.at_leader, self.at_follower, self.at_worker]

    def argv(self, *words, access=None, place=None):
        access = access or self.access
        return access.command(f"DUI_ADDR={access.url(place or self.at_worker)}", self.show.binary, *words)

    def attempt(self, *words, **who):
        return subprocess.run(self.argv(*words, **who), capture_output=True, text=True, timeout=PATIENCE_S)

    def dui(self, *words, **who):
        done = self.attempt(*words, **who)
        if done.returncode != 0:
            raise lab.FellShort(f"dui {words}: {done.stdout}{done.stderr}")
        return done.stdout

    def token(self, name, prefix, *flags):
        made = self.dui("token", "create", "--role", "write", "--name", name, "--prefix", prefix, *flags)
        access = Access(self.access.ca, made.strip())
        net.wait_for(f"all accept {name}", lambda: all(
            self.send(access, "GET", "/v1/self", place=it)[0] == 200 for it in [*self.places, self.at_worker]
        ), PATIENCE_S)
        return access

    def send(self, access, method, path, body=None, place=None):
        with contextlib.closing(nodes.connection_to(place or self.at_worker, PATIENCE_S, access.tls)) as connection:
            connection.request(method, path, body, access.headers)
            answer = connection.getresponse()
            return answer.status, answer.read()

    def json(self, access, method, path, body=None):
        status, text = self.send(access, method, path, body)
        if status not in (200, 201):
            raise lab.FellShort(f"{method} {path}: {status} {text[:300]}")
        return json.loads(text)

    def fill(self, count, **options):
        busy.fill(functools.partial(self.call, self.at_leader), count, **options)

    def top(self, **who):
        return json.loads(self.dui("top", "--json", **who))

    def metric(self, name):
        """Its value at each manager."""
        answers = [nodes.ask(stores.health(port), "GET", "/metrics") for port in self.ports]
        if failed := [text for status, text in answers if status != 200]:
            raise lab.FellShort(f"a manager gives no metrics: {failed}")
        pages = (text.decode() for _, text in answers)
        return [float(re.search(rf"^{name} (\S+)", page, re.MULTILINE)[1]) for page in pages]

    def condition(self, name, words):
        """Waits until the cause of a condition has these words."""
        def is_told():
            found = self.json(self.access, "GET", "/v1/health")["conditions"]
            return any(it["name"] == name and words in it["cause"] for it in found)
        net.wait_for(f"{name} says {words}", is_told, PATIENCE_S)

    def logged(self, **fields):
        """Waits for a line of any node with these fields, and returns it."""
        def found():
            texts = [it.read_text() for it in (*self.logs, self.show.dir / f"worker-{WORKER}.log")]
            lines = (json.loads(line) for text in texts for line in re.findall(r"^{.*}\n", text, re.MULTILINE))
            return next((line for line in lines if fields.items() <= line.items()), None)
        return net.wait_for(f"a line with {fields}", found, PATIENCE_S)


class Quiet:
    """Holds a lock at each kind of node, and a session and a watch at the worker."""

    def __init__(self, scene, access=None):
        self.scene, self.access, self.puts = scene, access or scene.token("quiet", "quiet/"), 0
        self.terms, self.log = scene.metric("dui_raft_term"), scene.show.dir / "quiet.log"
        self.jobs = [
            scene.show.spawn(scene.argv("lock", f"quiet/lock{number}", "--", "sleep", "3600", access=self.access,
                                        place=place), self.log)
            for number, place in enumerate(scene.everywhere)
        ]
        net.wait_for("three locks are held", lambda: len(self.ask("GET", "/v1/locks")["locks"]) == 3, PATIENCE_S)
        self.session = self.ask("PUT", "/v1/session/create", '{"TTL": "30s"}')["ID"]
        self.connection = nodes.connection_to(scene.at_worker, PATIENCE_S, self.access.tls)
        self.connection.request("GET", "/v1/watch?consistent=quiet/news/", headers=self.access.headers)
        self.events = self.connection.getresponse()
        while self.events.readline().strip():
            pass

    def end(self):
        self.events.close()
        self.connection.close()
        for job in self.jobs:
            job.signal(signal.SIGTERM)
            job.wait(PATIENCE_S)

    def anew(self):
        self.end()
        return Quiet(self.scene, self.access)

    def ask(self, *request):
        return self.scene.json(self.access, *request)

    def check(self):
        """Raises if anything is lost. Returns the seconds of a put on a new connection."""
        self.puts += 1
        key, began = f"quiet/news/{self.puts}", time.monotonic()
        self.ask("PUT", f"/v1/consistent/{key}")
        took = time.monotonic() - began
        self.ask("PUT", f"/v1/session/renew/{self.session}")
        if not any(key.encode() in line for line in self.events):
            raise lab.FellShort("the watch has ended")
        self.check_locks()
        return took

    def check_locks(self):
        if any(job.wait(0) is not None for job in self.jobs):
            raise lab.FellShort(f"a job has lost its lock: {nodes.tail(self.log)}")
        if self.scene.metric("dui_raft_term") != self.terms:
            raise lab.FellShort("there was an election")
        return True
