"""The example in deploy/example scales while the nodes roll, and DNS lists the replicas that serve.

It runs the commands of docs/example.md. Only the images differ: they have this machine's BusyBox and HAProxy.
HAProxy neither checks a server nor tries another one, so it hides no stale record.
"""

import contextlib
import functools
import json
import os
import pathlib
import re
import shutil
import subprocess
import tempfile
import threading
from concurrent.futures import ThreadPoolExecutor

from tests.deploy import kube
from tests.deploy.protected import bash
from tests.harness import containers, lab, net, verdict
from tests.harness.containers import COMPOSE, DEPLOY, docker

PROJECT = f"dui-example-{os.getpid()}"
NODE, BASE, PROGRAMS, HAPROXY = (f"{PROJECT}-{name}" for name in ("node", "busybox", "programs", "haproxy"))
STEPS = re.findall(r"(?s)```sh,norun.*?\n(.*?)```", (lab.REPO / "docs/example.md").read_text())
JOB = re.compile(r"a job with token \d+")
WITHIN_S = 60


class Compose:
    def __init__(self, show, ends):
        shutil.copytree(DEPLOY, show.dir / "deploy", ignore=shutil.ignore_patterns("secrets"))
        self.directory, subnet = show.dir / "deploy/compose", containers.free_subnet()
        self.variables = {"COMPOSE_PROJECT_NAME": PROJECT, "DUI_IMAGE": NODE, "BASE_IMAGE": BASE, "PORT": "0",
                          "HAPROXY_IMAGE": HAPROXY, "SUBNET": subnet, "DUI_COMPOSE": " ".join(COMPOSE)}
        example = show.dir / "deploy/example/compose.yaml"
        example.write_text(example.read_text().replace("image: dui-programs", f"image: {PROGRAMS}"))
        ends.callback(self.sh, "docker-compose down --volumes --timeout 0")
        self.sh(f"{os.path.abspath(show.binary)} init --prepare secrets --join m1,m2,m3\n"
                f"chown 65532 secrets/dui.secrets secrets/worker.join\n{STEPS[0]}")
        self.servers = [f"{subnet}.{it}" for it in (251, 252, 253)]
        self.balancer = self.sh("docker-compose port haproxy 8080")

    def sh(self, script):
        return bash(script.replace("docker-compose", " ".join(COMPOSE)), cwd=self.directory,
                    env=os.environ | self.variables)

    def members(self, name):
        return self.sh(f"docker-compose ps --quiet {name}").split()

    def addresses(self):
        return set(docker("inspect", "--format", "{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}",
                          *self.members("web")).split())

    def scale(self, count):
        self.sh(f"docker-compose up --detach --no-deps --scale web={count} web")

    def roll(self):
        self.sh("./roll.sh")

    def logs(self, one):
        return docker("logs", "--timestamps", one)

    def end(self, one):
        docker("kill", one)

    def job_runs_once(self):
        def minutes():
            lines = [line for one in self.members("nightly") for line in self.logs(one).splitlines()]
            return [line[:len("2026-01-01T03:00")] for line in lines if JOB.search(line)]

        # By the second minute, both containers have had their turn in the first.
        runs = net.wait_for("the job runs in two minutes", lambda: len(set(it := minutes())) > 1 and it, 150)
        return len(runs) == len(set(runs))


class Helm:
    balancer = None

    def __init__(self, show, ends):
        self.cluster = ends.enter_context(kube.Cluster(show.binary))
        for image, name in (NODE, "dui"), (PROGRAMS, "dui-programs"):
            self.cluster.load(image)
            self.sh(f"ctr --namespace k8s.io images tag docker.io/library/{{{image},{name}}}:latest")
        self.sh("kubectl label namespace default pod-security.kubernetes.io/enforce=restricted\n"
                "dui init --prepare secrets --join dui-managers\n"
                "kubectl create secret generic dui --from-file=secrets/dui.secrets\n"
                "kubectl create secret generic dui-workers --from-file=secrets/worker.join\n"
                "helm install dui deploy/helm/dui --values deploy/example/values.yaml --set image.tag=latest --wait\n"
                + STEPS[1])
        # Each query reaches a random manager, so a third of them reach the one that is being replaced.
        self.servers = [self.sh("kubectl get service dui-dns --output jsonpath={.spec.clusterIP}")] * 10

    def sh(self, script):
        return bash(script, "docker", "exec", self.cluster.machine.container)

    def members(self, name):
        self.sh(f"kubectl rollout status deployment/{name}")
        pods = json.loads(self.sh(f"kubectl get pods --selector app={name} --output json"))["items"]
        return {it["metadata"]["name"]: it["status"].get("podIP") for it in pods
                if "deletionTimestamp" not in it["metadata"]}

    def addresses(self):
        return set(self.members("web").values())

    def scale(self, count):
        self.sh(f"kubectl scale deployment/web --replicas {count}")

    def roll(self):
        self.sh("for it in statefulset/dui-manager deployment/dui-worker; do "
                "kubectl rollout restart $it; kubectl rollout status $it; done")

    def logs(self, one):
        return self.sh(f"kubectl logs {one}")

    def end(self, one):
        self.sh(f"kubectl delete pod {one} --wait=false")

    def job_runs_once(self):
        runs = [self.sh(f"kubectl create job --from cronjob/nightly {name}; "
                        f"kubectl wait --for condition=complete job/{name}; kubectl logs job/{name}") for name in "ab"]
        return [bool(JOB.search(it)) for it in runs] == [True, False]


def look(platform):
    """The addresses that a name server lists, and those of them that do not serve. None if no server answers.

    As a resolver does, it asks the next server after SERVFAIL, which a starting node answers.
    """
    found = platform.sh(f"""for server in {' '.join(platform.servers)}; do
            said=$(dig +noall +comments +answer +time=1 +tries=1 -p 8600 @$server web.service.dui) || continue
            [[ $said != *SERVFAIL* ]] || continue
            for ip in $(awk '$4 == "A" {{print $5}}' <<<"$said"); do
                echo $ip $(curl --silent --noproxy '*' --max-time 2 $ip:8080)
            done
            echo answered; break
        done""").splitlines()
    rows = [line.partition(" ") for line in found[:-1]]
    return ({it[0] for it in rows}, [it[0] for it in rows if not it[2].startswith("hello from ")]) if found else None


def visit(platform):
    return platform.sh(f"curl --silent --show-error --noproxy '*' --max-time 5 {platform.balancer} 2>&1 || true")


def play(show, platform):
    name, done, looks, visits = type(platform).__name__, threading.Event(), [], []

    def is_exact(count):
        right = platform.addresses()
        return len(right) == count and look(platform) == (right, [])

    def observe():
        while not done.wait(0.05):
            looks.append(look(platform))
            visits.extend([visit(platform)] if platform.balancer else [])

    net.wait_for(f"{name}: DNS lists the first replica", lambda: is_exact(1), WITHIN_S)
    net.wait_for("HAProxy has found it", lambda: not platform.balancer or "hello" in visit(platform), WITHIN_S)
    with ThreadPoolExecutor() as pool:
        observing = pool.submit(observe)
        try:
            for count in 5, 1:
                rolling = pool.submit(platform.roll)
                platform.scale(count)
                exact = functools.partial(is_exact, count)
                net.wait_for(f"{name}: DNS lists exactly {count}", exact, WITHIN_S)
                begun = len(looks) + 1
                rolling.result()
                net.wait_for(f"{name}: DNS lists exactly {count} after the roll", exact, WITHIN_S)
                short = [it for it in looks[begun:] if it and len(it[0]) < count]
                show.say(f"     {name}: with {count}, {len(short)} of {len(looks[begun:])} lookups lack a server")
        finally:
            done.set()
        observing.result()
    wrong = [it for it in looks if not it or not it[0] or it[1]]
    show.must(not wrong, f"{name}: {len(wrong)} of {len(looks)} lookups are empty, or list a server that does not "
              f"serve{lab.listed([*map(str, wrong)])}")
    if platform.balancer:
        failed = [it for it in visits if not it.startswith("hello from ")]
        show.must(not failed, f"{name}: {len(failed)} of {len(visits)} requests fail{lab.listed(failed)}")

    both = set(platform.members("indexer"))
    working = [it for it in both if "working" in platform.logs(it)]
    show.must((len(both), len(working)) == (2, 1), f"{name}: {len(working)} of {len(both)} indexers have worked")
    platform.end(working[0])
    net.wait_for(f"{name}: the other one works", lambda: "working" in platform.logs(min(both - {working[0]})), 30)
    show.must(platform.job_runs_once(), f"{name}: the job runs once")


def main(show):
    for program, package in ("busybox", "busybox-static"), ("haproxy", "haproxy"), ("dig", "bind9-dnsutils"):
        lab.need(program, f"apt-get install {package}")
    verdict.peer("haproxy", "haproxy", "-v")
    show.binary = lab.binary()
    try:
        containers.build(show.binary, NODE)
        build_images()
        for platform in Compose, Helm:
            with contextlib.ExitStack() as ends:
                play(show, platform(show, ends))
    finally:
        subprocess.run(["docker", "image", "rm", "--force", PROGRAMS, NODE, BASE, HAPROXY], capture_output=True)


def build_images():
    """One has only BusyBox. The other starts HAProxy as the official image does."""
    haproxy = shutil.which("haproxy")
    files = {BASE: {shutil.which("busybox"): "/bin/busybox"},
             HAPROXY: {it: it for it in (haproxy, *re.findall(r"\s(/\S+) \(0x", net.sh("ldd", haproxy)))}}
    ends = {BASE: 'RUN ["/bin/busybox", "--install", "-s", "/bin"]',
            HAPROXY: f'USER 99\nCMD ["{haproxy}", "-W", "-db", "-f", "/usr/local/etc/haproxy/haproxy.cfg"]'}
    for image, copies in files.items():
        with tempfile.TemporaryDirectory() as context:
            lines = [f"COPY {pathlib.Path(shutil.copy(it, context)).name} {to}" for it, to in copies.items()]
            pathlib.Path(context, "Dockerfile").write_text("\n".join(["FROM scratch", *lines, ends[image]]))
            docker("build", "--quiet", "--tag", image, context)
    docker("build", "--quiet", "--tag", PROGRAMS, f"--build-arg=BASE_IMAGE={BASE}", f"--build-arg=DUI_IMAGE={NODE}",
           DEPLOY / "example")


if __name__ == "__main__":
    verdict.run("example", main, namespace=False, limits=[
        "with Compose and with Helm, the web servers scale from 1 to 5 and back, while all nodes are replaced twice",
        "DNS always lists a server, only those that serve, and after each step all; HAProxy fails no request",
        "one of two indexers works throughout, and the other after its end; the job runs once",
    ])
