"""The example in deploy/services: HAProxy reaches all web containers, and scaling fails no request.

The show runs a copy of the files, with the commands in their header. Only the images differ: they have this
machine's BusyBox and HAProxy. HAProxy neither checks a server nor tries another one, so it hides no stale record.
"""

import contextlib
import http.client
import json
import os
import pathlib
import re
import shutil
import subprocess
import tempfile
import threading
from collections.abc import Iterator

from tests.deploy import programs
from tests.harness import containers, lab, net, nodes, verdict
from tests.harness.containers import COMPOSE, DEPLOY, docker

PROJECT = f"dui-services-{os.getpid()}"
DUI_IMAGE, HAPROXY_IMAGE = f"{PROJECT}-node", f"{PROJECT}-haproxy"
FIRST, SCALES = 3, (5, 2, 4, 1)
PAUSE_S = 0.01
# So many answers in a row must come from exactly the running containers.
ANSWERS = 50
WITHIN_S = 20


class Example:
    """A Compose project from a copy of the files, with its own secrets, subnet and port."""

    def __init__(self, show: verdict.Show) -> None:
        for name in "services", "programs":
            shutil.copytree(DEPLOY / name, show.dir / name, ignore=shutil.ignore_patterns("secrets"))
        self.directory = show.dir / "services"
        self.environment = os.environ | {
            "COMPOSE_PROJECT_NAME": PROJECT, "DUI_IMAGE": DUI_IMAGE, "BASE_IMAGE": programs.BASE,
            "HAPROXY_IMAGE": HAPROXY_IMAGE, "SUBNET": containers.free_subnet(), "PORT": "0"}

    def tries(self, *argv: object) -> subprocess.CompletedProcess[str]:
        return subprocess.run([*map(str, argv)], cwd=self.directory, env=self.environment, stdin=subprocess.DEVNULL,
                              capture_output=True, text=True, timeout=60)

    def run(self, *argv: object) -> str:
        done = self.tries(*argv)
        if done.returncode != 0:
            raise lab.FellShort(f"{' '.join(map(str, argv))}: {done.stderr.strip()[-500:]}")
        return done.stdout.strip()

    def scale(self, count: int, *flags: str) -> set[str]:
        """Returns the host names of the web containers."""
        self.run(*COMPOSE, "up", "--detach", *flags, "--scale", f"web={count}")
        names = {container[:12] for container in self.run(*COMPOSE, "ps", "--quiet", "web").split()}
        if len(names) != count:
            raise lab.FellShort(f"Compose has {len(names)} web containers instead of {count}")
        return names

    def end(self) -> None:
        (self.directory / "compose.log").write_text(self.tries(*COMPOSE, "logs", "--no-color").stdout)
        self.tries(*COMPOSE, "down", "--volumes", "--rmi", "local", "--timeout", 0)


class Visitor:
    """Sends one request after another to the load balancer, each on a new connection."""

    def __init__(self, address: str) -> None:
        self.address = address
        self.names: list[str] = []
        self.failures: list[str] = []

    def visit(self) -> None:
        try:
            status, body = nodes.ask(self.address, "GET", "/")
        except (OSError, http.client.HTTPException) as error:
            self.failures.append(repr(error))
            return
        if status == 200:
            self.names.append(body.decode().strip())
        else:
            self.failures.append(f"status {status}")

    @contextlib.contextmanager
    def visiting(self) -> Iterator[None]:
        def visit_until_done() -> None:
            while not done.wait(PAUSE_S):
                self.visit()
        done, thread = threading.Event(), threading.Thread(target=visit_until_done)
        thread.start()
        try:
            yield
        finally:
            done.set()
            thread.join()

    def wait_served_by(self, names: set[str]) -> None:
        enough = len(self.names) + ANSWERS
        net.wait_for(f"exactly the {len(names)} running containers answer",
                     lambda: len(self.names) >= enough and set(self.names[-ANSWERS:]) == names, WITHIN_S)


def main(show: verdict.Show) -> None:
    for program, package in (COMPOSE[0], "docker-compose"), ("busybox", "busybox-static"), ("haproxy", "haproxy"):
        lab.need(program, f"apt-get install {package}")
    verdict.peer("haproxy", "haproxy", "-v")
    show.binary = lab.binary()
    with contextlib.ExitStack() as ends:
        containers.build(show.binary, DUI_IMAGE)
        ends.callback(docker, "image", "rm", "--force", DUI_IMAGE)
        programs.import_base()
        ends.callback(docker, "image", "rm", "--force", programs.BASE)
        build_haproxy()
        ends.callback(docker, "image", "rm", "--force", HAPROXY_IMAGE)
        example = Example(show)
        ends.callback(example.end)
        example.run(DEPLOY / "create-secrets.sh", "secrets", "service:web")
        names = example.scale(FIRST, "--build")
        address = example.run(*COMPOSE, "port", "haproxy", 8080)
        early = Visitor(address)
        with early.visiting():
            early.wait_served_by(names)
        limits_token(show, example, names)
        scales(show, example, Visitor(address))


def build_haproxy() -> None:
    """Creates an image that starts this machine's HAProxy as the official image does."""
    program = str(shutil.which("haproxy"))
    with tempfile.TemporaryDirectory() as context:
        for file in program, *re.findall(r"\s(/\S+) \(0x", net.sh("ldd", program)):
            copy = pathlib.Path(context, "root", file.lstrip("/"))
            copy.parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(file, copy)
        command = json.dumps([program, "-W", "-db", "-f", "/usr/local/etc/haproxy/haproxy.cfg"])
        pathlib.Path(context, "Dockerfile").write_text(f"FROM scratch\nCOPY root /\nUSER 99\nCMD {command}\n")
        docker("build", "--quiet", "--tag", HAPROXY_IMAGE, context)


def limits_token(show: verdict.Show, example: Example, names: set[str]) -> None:
    dui = [*COMPOSE, "exec", "-T", "web", "dui"]
    listed = json.loads(example.run(*dui, "services", "--json"))["instances"]
    show.must({one["id"]: one["status"] for one in listed} == dict.fromkeys(names, "passing"),
              f"`dui services` lists the {len(names)} containers as passing")
    other = example.tries(*dui, "service", "register", "db", "--port", 5432)
    show.must(other.returncode == 1 and "may not write the service 'db'" in other.stderr,
              f"the token of `web` cannot register `db`: {other.stderr.strip()}")


def scales(show: verdict.Show, example: Example, visitor: Visitor) -> None:
    with visitor.visiting():
        for count in SCALES:
            served, failed = len(visitor.names), len(visitor.failures)
            visitor.wait_served_by(example.scale(count))
            failures = visitor.failures[failed:]
            show.must(not failures, f"scaled to {count}: all serve; {len(visitor.names) - served} requests succeed, "
                      f"{len(failures)} fail" + lab.listed(failures))


if __name__ == "__main__":
    verdict.run("compose-services", main, namespace=False, limits=[
        f"{FIRST} web containers are scaled to {', '.join(map(str, SCALES))}; within {WITHIN_S} s, exactly they answer",
        "no request fails; the token of the containers registers no other service",
    ])
