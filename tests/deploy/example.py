"""The examples in deploy/programs run in one container at a time, with Compose and with Kubernetes.

The show starts the files as they are. Only their base image is another one: it has this machine's BusyBox.
`tests/deploy/kube.py` has the Kubernetes cluster.
"""

import contextlib
import json
import os
import pathlib
import re
import shutil
import subprocess
import tempfile
import time

from tests.deploy import kube
from tests.harness import lab, net, verdict
from tests.harness.containers import COMPOSE, Project, cluster_led, docker, need_image

FILES = lab.REPO / "deploy" / "programs"
BASE, IMAGE = (f"dui-{name}-{os.getpid()}" for name in ("busybox", "programs"))
# The next container runs the program within this time. The lock of a killed one lives for 10 s.
NEXT_S = 30
# The job of Compose runs once a minute.
JOB_S = 90
JOB = re.compile(r"a job with token \d+")


def main(show):
    need_image()
    lab.need("busybox", "apt-get install busybox-static")
    with contextlib.ExitStack() as ends:
        import_base()
        ends.callback(docker, "image", "rm", "--force", BASE)
        docker("build", "--quiet", "--tag", IMAGE, "--build-arg", f"BASE_IMAGE={BASE}", FILES)
        ends.callback(docker, "image", "rm", "--force", IMAGE)
        with_compose(show)
        with kube.Cluster(lab.binary()) as cluster:
            with_kubernetes(show, cluster)


def import_base():
    """Creates an image that has only BusyBox."""
    with tempfile.TemporaryDirectory() as directory:
        root = pathlib.Path(directory)
        root.chmod(0o755)
        for name in "bin", "etc":
            (root / name).mkdir()
        shutil.copy(shutil.which("busybox"), root / "bin")
        for name in set(net.sh("busybox", "--list").split()) - {"busybox"}:
            (root / "bin" / name).symlink_to("busybox")
        packed = subprocess.run(["tar", "--create", "--directory", root, "."], capture_output=True, check=True)
        subprocess.run(["docker", "import", "-", BASE], input=packed.stdout, capture_output=True, check=True)


def take_over(show, what, containers, runs, end):
    """One of two containers runs the program. After `end`, the other one runs it. Returns the other one."""
    def running():
        return [container for container in containers if runs(container)]
    first = net.wait_for(f"{what}: a container runs the program", running, NEXT_S)[0]
    # If the other container did not wait, it would begin in this time.
    lab.pause(3)
    show.must(len(containers) == 2 and running() == [first], f"{what}: {len(running())} of {len(containers)} run it")
    [other] = set(containers) - {first}
    began = time.monotonic()
    end(first)
    net.wait_for(f"{what}: the other container runs the program", lambda: runs(other), NEXT_S)
    show.say(f"     {what}: the other container runs it {time.monotonic() - began:.1f} s after the end of the first")
    return other


def once_a_minute(show: verdict.Show, containers: list[str]) -> None:
    def minutes() -> list[str]:
        lines = [line for one in containers for line in docker("logs", "--timestamps", one).splitlines()]
        return [line[:len("2026-01-01T03:00")] for line in lines if JOB.search(line)]

    # By the second minute, both containers have had their turn in the first.
    net.wait_for("Compose: the job runs in two minutes", lambda: len(set(minutes())) > 1, JOB_S + 60)
    runs = minutes()
    show.must(len(runs) == len(set(runs)), f"Compose, nightly: {len(containers)} containers ran it at {sorted(runs)}")


def with_compose(show):
    cluster = Project(show)
    cluster.create_secrets("programs")
    changes = {"services": dict.fromkeys(["nightly", "worker", "web"], {"image": IMAGE}),
               "networks": {"cluster": {"external": True, "name": f"{cluster.name}_default"}},
               "secrets": {"token": {"file": str(show.dir / "secrets/programs.token")}}}
    (show.dir / "programs.yaml").write_text(json.dumps(changes))
    compose = [*COMPOSE, "--project-name", IMAGE, "--file", FILES / "compose.yaml", "--file", show.dir / "programs.yaml"]

    def containers(service):
        return net.sh(*compose, "ps", "--quiet", service).split()

    def serves(container):
        ask = ["docker", "exec", containers("nightly")[0], "wget", "-qO-", f"http://{container[:12]}:8080/hostname"]
        return subprocess.run(ask, capture_output=True).returncode == 0

    try:
        town = cluster.up(0)
        town.wait("all managers know the leader", lambda: cluster_led(town.containers))
        net.sh(*compose, "up", "--detach", "--no-build", "--scale", "worker=2", "--scale", "web=2",
               "--scale", "nightly=2")
        take_over(show, "Compose, worker, kill", containers("worker"), lambda one: "working" in docker("logs", one),
                  lambda one: docker("kill", one))
        take_over(show, "Compose, web, stop", containers("web"), serves, lambda one: docker("stop", one))
        once_a_minute(show, containers("nightly"))
    finally:
        subprocess.run([*map(str, compose), "down", "--timeout", "1"], capture_output=True)
        cluster.end()


def with_kubernetes(show, cluster):
    def pods(app):
        return cluster.until(f"kubectl get pods --selector app={app} --field-selector status.phase=Running -o name",
                             lambda names: len(names.split()) == 2).split()

    def serves(pod):
        address = cluster.sh(f"kubectl get {pod} --output jsonpath={{.status.podIP}}")
        return cluster.tries(f"curl --fail --max-time 2 {address}:8080/hostname")[0] == 0

    def works(pod):
        return "working" in cluster.tries(f"kubectl logs {pod}")[1]

    def delete(pod):
        cluster.sh(f"kubectl delete {pod} --wait=false")

    for image, name in ("dui", "dui:0.4.0"), (IMAGE, "dui-programs:latest"):
        cluster.load(image)
        cluster.sh(f"ctr --namespace k8s.io images tag --force docker.io/library/{image}:latest "
                   f"docker.io/library/{name}")
    cluster.sh("""dui keys generate --out cluster.key
        dui token generate --role admin --name admin --out admin.token >tokens
        dui token generate --role write --name programs --out programs.token >>tokens
        dui keys generate --managers --out managers.key
        dui keys public managers.key --out managers.pub
        kubectl create secret generic dui --from-file=cluster.key,tokens,managers.key,admin.token
        kubectl create secret generic dui-workers --from-file=cluster.key,tokens,managers.pub
        kubectl create secret generic programs --from-file=token=programs.token
        kubectl apply --filename deploy/kubernetes --filename deploy/programs/kubernetes.yaml""")
    cluster.until("kubectl exec dui-manager-0 -- /dui leader")
    leader = take_over(show, "Kubernetes, web", pods("web"), serves, delete).removeprefix("pod/")
    service = cluster.sh("kubectl get service web --output jsonpath={.spec.clusterIP}")
    cluster.until(f"curl --silent --fail --max-time 2 {service}/hostname", lambda name: name == leader)
    show.say(f"     Kubernetes, web: the Service leads to {leader}")
    take_over(show, "Kubernetes, worker", pods("worker"), works, delete)
    cluster.sh("kubectl create job --from cronjob/nightly now")
    show.say(f"     Kubernetes, nightly: {JOB.search(cluster.until('kubectl logs job/now', JOB.search))[0]}")
    cluster.sh("kubectl create job --from cronjob/nightly again")
    cluster.until("kubectl get job again --output jsonpath={.status.succeeded}", lambda count: count == "1")
    show.must(not JOB.search(cluster.sh("kubectl logs job/again")), "Kubernetes, nightly: a second job is skipped")


if __name__ == "__main__":
    verdict.run("programs", main, namespace=False, limits=[
        "with Compose and with Kubernetes, one of two containers runs the worker, and one serves the port",
        f"after its end, the other one does within {NEXT_S} s; the job runs once, with a token",
    ])
