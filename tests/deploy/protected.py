"""The life of a cluster with prepared secrets under Compose, on three hosts of Swarm, and under Helm.

    python3 -m tests.deploy.protected BINARY [TEST…]

Each also upgrades an installation of the last release. Kubernetes has the Pod Security level "restricted".
"""

import json
import os
import pathlib
import shutil
import subprocess
import tempfile
import unittest

from tests.compat import build
from tests.deploy import kube, machines, swarm
from tests.harness import containers
from tests.harness.containers import docker
from tests.robustness.fleet import eventually, require

RELEASE = "cfaf14ac"
IMAGE, OLD = swarm.IMAGE, f"{swarm.IMAGE}:release"
BINARY = None


def setUpModule():
    containers.build(BINARY, IMAGE)
    containers.build(build.binary(RELEASE), OLD, build.source(RELEASE) / "deploy")
    unittest.addModuleCleanup(docker, "image", "rm", "--force", IMAGE, OLD)


def bash(script, *before, **options):
    done = subprocess.run([*before, "bash", "-euo", "pipefail", "-c", script], stdin=subprocess.DEVNULL,
                          capture_output=True, text=True, errors="replace", timeout=600, **options)
    require(done.returncode == 0, f"{script}: {done.stdout[-1_500:]}{done.stderr[-1_500:]}")
    return done.stdout.strip()


class Life:
    """A platform has `sh`, in which `manager` and `worker` run dui in a container."""

    def ask(self, words):
        return json.loads(self.sh(f"{self.manager} {words} --json"))

    def whole(self, workers):
        """Waits until the cluster is healthy with so many workers. Returns the ids of the voters by name."""
        def voters():
            roles = sorted(it["role"] for it in self.ask("members")["members"] if it["state"] == "alive")
            voting = {it["name"]: it["id"] for it in self.ask("managers")["managers"]
                      if it["state"] == "alive" and it["part"] in ("leader", "voter")}
            require((roles, len(voting)) == (["manager"] * 3 + ["worker"] * workers, 3), f"{roles} {voting}")
            self.sh(f"{self.manager} status --check")
            return voting

        return eventually(f"three managers and {workers} workers are healthy", voters, 180)

    def client(self, words):
        """A command in a worker's container that verifies the name of the service."""
        flags = "--consistent --addr dui:7777 --ca-file /data/ca.pem --token-file /dev/stdin <token"
        return eventually("a client is served", lambda: [self.sh(f"{self.worker} {words} {flags}")])[0]

    def test_it_starts_scales_loses_a_volume_rolls_and_is_restored(self):
        self.install()
        voters, cluster = self.whole(3), self.ask("leader")["cluster_id"]
        self.sh(f"{self.manager} token create --role write --name app --prefix app/ >token")
        self.sh(f"{self.worker} tls ca | cmp - secrets/ca.pem")
        self.client("put app/colour blue")
        eventually("a backup is saved", lambda: self.ask("status")["backup_age_ms"] is not None)
        self.assertRegex(self.ask("status")["protection"]["dashboard"], "^https:")
        self.assertRegex(self.workers_secrets(), r"\Adui join \S+\Z")
        self.sh(f"{self.manager} keys rotate")
        for workers in 1, 3:
            self.scale(workers)
            self.whole(workers)

        self.stop_and_wipe(2)
        self.start(3)
        eventually("it is forgotten", lambda: self.sh(f"{self.manager} forget {voters[max(voters)]}"))
        voters = self.whole(3)
        self.roll()
        self.assertEqual((self.whole(3), self.ask("leader")["cluster_id"]), (voters, cluster))

        self.sh(f"{self.manager} backup - >dui.backup")
        self.stop_and_wipe(0)
        self.start(1)
        eventually("it answers", lambda: self.ask("members"))
        self.sh(f"{self.manager} restore - <dui.backup")
        self.start(3)
        self.whole(3)
        self.assertEqual(self.client("get app/colour"), "blue")
        self.sh(f"{self.manager} invite --ttl 3650d >worker.join")
        hosts = len(self.ask("invite hosts")["hosts"])
        self.replace_line()
        eventually("new workers join", lambda: len(self.ask("invite hosts")["hosts"]) >= hosts + 3)
        self.whole(3)

    def test_an_installation_of_the_release_upgrades_with_its_data(self):
        self.install_release()
        voters, version = self.whole(3), self.sh(f"{self.manager} --version")
        self.sh(f"{self.manager} put colour blue --consistent")
        self.upgrade()
        self.assertEqual((self.whole(3), self.sh(f"{self.manager} get colour --consistent")), (voters, "blue"))
        self.assertNotIn(version, [self.sh(f"{it} --version") for it in (self.manager, self.worker)])


class Losses(Life):
    def backups(self):
        return self.sh(f"{self.manager} backup --list /backups").splitlines()[1:]

    def test_it_upgrades_loses_one_two_and_all_volumes_and_returns_from_a_scheduled_backup(self):
        self.install_prepared_release()
        voters = self.whole(3)
        self.sh(f"{self.manager} token create --role write --name app --prefix app/ >token")
        self.client("put app/colour blue")
        self.upgrade_prepared()
        self.assertEqual((self.whole(3), self.client("get app/colour")), (voters, "blue"))
        self.roll()
        self.assertEqual(self.whole(3), voters)
        eventually("no old address is blamed", lambda: "unreachable" not in self.sh(f"{self.manager} doctor"), 60)

        self.stop_and_wipe(2)
        self.start(3)
        eventually("it is forgotten", lambda: self.sh(f"{self.manager} forget {voters[max(voters)]}"))
        self.whole(3)
        self.stop_and_wipe(1)
        self.start(3)
        eventually("it recovers", lambda: self.sh(f"{self.manager} recover --quorum --yes"), 120)
        self.whole(3)
        self.assertEqual(self.client("get app/colour"), "blue")

        self.client("put app/colour green")
        before = set(self.backups())
        eventually("a later backup is saved", lambda: len(set(self.backups()) - before) > 1)
        self.stop_and_wipe(0)
        self.start(3)
        eventually("it tells", lambda: "dui restore /backups" in self.sh(f"{self.manager} status || true"), 120)
        self.sh(f"{self.manager} backup --from /backups - >copy; {self.manager} backup --verify - <copy")
        self.sh(f"{self.manager} restore /backups")
        self.whole(3)
        self.assertEqual(self.client("get app/colour"), "green")


class Compose(Losses, unittest.TestCase):
    COMPOSE = " ".join(containers.COMPOSE)
    manager, worker = (f"docker exec -i $(docker ps --quiet --filter name={IMAGE}.{it} | sed -n 1p) /dui"
                       for it in ("m1", "worker"))

    def setUp(self):
        self.dir = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        shutil.copytree(containers.DEPLOY, self.dir, dirs_exist_ok=True, ignore=shutil.ignore_patterns("secrets"))
        self.place, self.image = "compose", IMAGE
        self.addCleanup(self.compose, "down --volumes")

    def sh(self, script):
        variables = {"DUI_IMAGE": self.image, "COMPOSE_PROJECT_NAME": IMAGE, "DUI_COMPOSE": self.COMPOSE}
        return bash(script, cwd=self.dir / self.place, env=os.environ | variables)

    def compose(self, words):
        return self.sh(f"{self.COMPOSE} {words}")

    def install(self):
        self.sh(f"{BINARY} init --prepare secrets --join m1,m2,m3; chown 65532 secrets/dui.secrets secrets/worker.join")
        self.scale(3)

    def workers_secrets(self):
        pid = containers.state(self.compose("ps --quiet worker").split()[0])[2]
        return self.sh(f"cat /proc/{pid}/root/run/secrets/*")

    def scale(self, workers):
        self.compose(f"up --detach --scale worker={workers}")

    def stop_and_wipe(self, kept):
        for name in ["m1", "m2", "m3"][kept:]:
            self.compose(f"rm --stop --force {name}; docker volume rm {IMAGE}_{name}")

    def start(self, managers):
        self.compose(f"up --detach m{{1..{managers}}}")

    def roll(self):
        self.sh("./roll.sh")

    def replace_line(self):
        self.sh("cat worker.join >secrets/worker.join; ./roll.sh")

    def install_release(self):
        shutil.copytree(build.source(RELEASE) / "deploy", self.dir, dirs_exist_ok=True)
        self.place, self.image = "docker", OLD
        self.sh("../create-secrets.sh secrets")
        self.scale(3)

    def upgrade(self):
        shutil.copytree(containers.DEPLOY, self.dir, dirs_exist_ok=True, ignore=shutil.ignore_patterns("secrets"))
        self.image = IMAGE
        self.sh("../create-secrets.sh secrets; ./roll.sh")

    def install_prepared_release(self):
        often = dict.fromkeys(["m1", "m2", "m3"], {"environment": {"DUI_BACKUP_INTERVAL": "5s"}})
        (self.dir / "compose/compose.override.yaml").write_text(json.dumps({"services": often}))
        self.image = OLD
        self.install()

    def upgrade_prepared(self):
        self.image = IMAGE
        self.roll()


def tasks(service):
    return f"$(docker ps --quiet --filter label=com.docker.swarm.service.name=dui_{service} | sed -n 1p)"


class Swarm(Life, swarm.Hosts):
    manager, worker = (f"docker exec -i {tasks(it)} /dui" for it in ("manager", "worker"))

    @classmethod
    def setUpClass(cls):
        machines.image(swarm.HOST, "sid", swarm.PACKAGES)
        cls.addClassCleanup(docker, "image", "rm", "--force", swarm.HOST)

    def sh(self, script, host=0):
        return bash(script, "docker", "exec", self.hosts[host].container)

    def install(self):
        self.hosts[0].copy(BINARY, "/usr/bin/dui")
        self.sh("dui init --prepare secrets --join dui-managers; docker secret create dui_secrets secrets/dui.secrets; "
                "docker secret create dui_line secrets/worker.join")
        self.deploy("s1", "s2", "s3")

    def workers_secrets(self):
        pid = self.sh("docker inspect --format '{{.State.Pid}}' " + tasks("worker"))
        return self.sh(f"cat /proc/{pid}/root/run/secrets/*")

    def scale(self, workers):
        change = "add" if workers == 1 else "rm"
        self.sh(f"docker service update --quiet --constraint-{change} node.hostname==s1 dui_worker")

    def stop_and_wipe(self, kept):
        for host in range(kept, 3):
            self.sh(f"docker node update --label-rm dui.manager s{host + 1}")
            wipe = "docker container prune --force; docker volume rm dui_data"
            eventually("the volume is free", lambda at=(wipe, host): self.sh(*at))

    def start(self, managers):
        for host in range(managers):
            self.sh(f"docker node update --label-add dui.manager=true s{host + 1}")

    def roll(self):
        self.deploy(DUI_LOG_FORMAT="json")

    def replace_line(self):
        self.sh("docker secret create dui_line_2 worker.join")
        self.deploy(DUI_LOG_FORMAT="json", DUI_LINE_SECRET="dui_line_2")

    def install_release(self):
        containers.together(lambda host: swarm.load(host, OLD), self.hosts)
        self.hosts[0].copy(build.source(RELEASE) / "deploy", "/release")
        self.sh(f"DUI_IMAGE={OLD} release/swarm/create-docker-stack.sh s1 s2 s3")

    def upgrade(self):
        self.deploy()


class Helm(Losses, unittest.TestCase):
    manager, worker = (f"kubectl exec -i {it} -- /dui" for it in ("dui-manager-0", "deployment/dui-worker"))
    VALUES = f"--wait --set image.repository=registry.example/{IMAGE},workers.replicas=3,stop.drain=1"
    # With its own user, a release has the default policy of Kubernetes for fsGroup.
    PLATFORM = "podSecurityContext.runAsUser=1000680000,podSecurityContext.runAsGroup=0"

    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(kube.Cluster(BINARY))
        cls.cluster.sh("kubectl label namespace default pod-security.kubernetes.io/enforce=restricted")
        cls.cluster.machine.copy(build.source(RELEASE) / "deploy", "/root/release")
        for image in IMAGE, OLD:
            cls.cluster.load(image)
            cls.cluster.sh(f"docker tag {image} registry.example/{image}; docker push registry.example/{image}")

    def tearDown(self):
        self.sh("helm uninstall dui --wait --cascade foreground; kubectl delete pvc,secret --all")

    def sh(self, script):
        return bash(script, "docker", "exec", self.cluster.machine.container)

    def install(self, chart="deploy", values=f"image.tag=latest,{PLATFORM}"):
        self.sh("dui init --prepare secrets --join dui-managers; "
                "kubectl create secret generic dui --from-file=secrets/dui.secrets; "
                "kubectl create secret generic dui-workers --from-file=secrets/worker.join; "
                f"helm install dui {chart}/helm/dui {self.VALUES},{values}; helm test dui")

    def workers_secrets(self):
        return self.sh("kubectl get secret $(kubectl get deployment/dui-worker --output jsonpath={..secretName}) "
                       "--output go-template='{{range .data}}{{base64decode .}}{{end}}'")

    def scale(self, workers):
        self.sh(f"helm upgrade dui deploy/helm/dui --reuse-values --set workers.replicas={workers}")

    def stop_and_wipe(self, kept):
        self.start(kept)
        self.sh(f"kubectl delete pvc data-dui-manager-{{{kept}..2}}")

    def start(self, managers):
        self.sh(f"kubectl scale statefulset/dui-manager --replicas {managers}")

    def roll(self, kind="statefulset/dui-manager"):
        self.sh(f"kubectl rollout restart {kind}; kubectl rollout status {kind}")

    def replace_line(self):
        self.sh("kubectl create secret generic dui-workers --from-file=worker.join --dry-run=client --output yaml | "
                "kubectl replace --filename -")
        self.roll("deployment/dui-worker")
        self.scale(3)

    def install_release(self):
        self.sh(f"helm install dui release/helm/dui {self.VALUES},image.tag=release")

    def upgrade(self):
        self.sh("helm upgrade dui deploy/helm/dui --reuse-values --set image.tag=latest --wait")

    def install_prepared_release(self):
        # The release's chart renders DUI_EXPECT twice, which only the method of Helm 3 accepts.
        self.install("release", "image.tag=release,settings.DUI_BACKUP_INTERVAL=5s,settings.DUI_EXPECT=3 "
                     "--server-side=false")

    def upgrade_prepared(self):
        self.upgrade()
        self.whole(3)
        self.sh(f"helm upgrade dui deploy/helm/dui --reuse-values --set {self.PLATFORM} --wait")
        self.assertEqual(self.sh("kubectl get pod dui-manager-0 --output yaml").count("name: DUI_EXPECT"), 1)
        context = json.loads(self.sh("kubectl get pod dui-manager-0 --output jsonpath={.spec.securityContext}"))
        self.assertEqual((context["runAsUser"], context.get("fsGroupChangePolicy")), (1000680000, None))


if __name__ == "__main__":
    BINARY = swarm.BINARY = os.path.abspath(containers.begin_stories())
    unittest.main(verbosity=2)
