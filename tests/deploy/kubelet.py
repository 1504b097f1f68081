"""Stories of pods, without Kubernetes: containers that are started and stopped as a kubelet does it.

    python3 -m tests.deploy.kubelet BINARY [TEST…]

The pods come from the Helm chart or from the documents: their settings, secrets, hook and
grace period. When a pod is deleted, these things happen in the order of the documentation:
the Service loses the endpoint of the pod, the hook runs, and the process gets SIGTERM. The
process gets SIGKILL when the grace period is over. This period begins with the deletion.

The clients are those of `tests/harness/load`, and need Go.

Source: https://kubernetes.io/docs/concepts/workloads/pods/pod-lifecycle/
"""

import base64
import contextlib
import itertools
import os
import pathlib
import random
import shutil
import socket
import subprocess
import threading
import time
import unittest

import yaml

from tests.deploy import holdings, lookup, release
from tests.harness import containers, lab, net, stops
from tests.harness.containers import docker, state
from xtask import charts

REPO = pathlib.Path(__file__).resolve().parents[2]
IMAGE = f"dui-kubelet-{os.getpid()}"
BINARY = None


def setUpModule():
    containers.build(BINARY, IMAGE)
    unittest.addModuleCleanup(docker, "image", "rm", "--force", IMAGE)


class Service:
    """The Service for clients. Like kube-proxy, it passes each new connection to one of its
    endpoints. A connection stays with its pod, even if that pod is no longer an endpoint.
    """

    def __init__(self, test, ip):
        self.endpoints = set()
        self._listener = socket.create_server((ip, 0))
        self.address = f"{ip}:{self._listener.getsockname()[1]}"
        test.addCleanup(self._listener.close)
        test.addCleanup(self._listener.shutdown, socket.SHUT_RDWR)
        threading.Thread(target=self._accept, daemon=True).start()

    def _accept(self):
        with contextlib.suppress(OSError):
            while True:
                threading.Thread(target=self._connect, args=(self._listener.accept()[0],), daemon=True).start()

    def _connect(self, client):
        endpoints = list(self.endpoints)
        with client, contextlib.suppress(OSError):
            if endpoints:
                with socket.create_connection((random.choice(endpoints), 7777)) as pod:
                    containers.together(self._copy, [(client, pod), (pod, client)])

    @staticmethod
    def _copy(ends):
        source, target = ends
        with contextlib.suppress(OSError):
            while data := source.recv(65_536):
                target.sendall(data)
        with contextlib.suppress(OSError):
            target.shutdown(socket.SHUT_WR)


class Kubelet(stops.Site):
    """Runs pods on one network, whose DNS has all of them behind the name of the headless service.
    `specs` has the spec of each pod by its name, and `secrets` has the objects that they mount.
    """

    image = IMAGE

    def __init__(self, test, specs, secrets):
        super().__init__(specs)
        self.test, self.stage, self.specs = test, test.stage, specs
        self.subnet, self.numbers = containers.free_subnet(), itertools.count(10)
        self.network = docker("network", "create", "--subnet", f"{self.subnet}.0/24", f"{IMAGE}-{time.monotonic_ns()}")
        test.addCleanup(docker, "network", "rm", self.network)
        self.publish(secrets)
        self.token = (self.stage.dir / "dui/admin.token").read_text().strip()
        # The first address of the network belongs to this host.
        self.service = Service(test, f"{self.subnet}.1")
        self.addresses = [self.service.address]

    def publish(self, secrets):
        """Writes the files of these secrets. Running pods see them."""
        self.secrets = secrets
        for secret in secrets:
            directory = self.stage.dir / secret["metadata"]["name"]
            directory.mkdir(exist_ok=True)
            for name, content in secret["data"].items():
                new = self.stage.dir / "new"
                new.write_bytes(base64.b64decode(content))
                new.chmod(0o440)
                os.chown(new, 0, containers.USER)
                new.replace(directory / name)

    def start(self, place):
        """Starts the container of a pod, with a new address. The pod becomes an endpoint when it is ready."""
        spec = self.specs[place]
        [container], [secrets] = spec["containers"], spec["volumes"]
        ip = f"{self.subnet}.{next(self.numbers)}"
        fields = {"metadata.name": place, "status.podIP": ip, "metadata.labels['topology.kubernetes.io/zone']": ""}
        settings = {one["name"]: one["value"] if "value" in one else fields[one["valueFrom"]["fieldRef"]["fieldPath"]]
                    for one in container["env"]}
        flags = ["--network", self.network, "--network-alias", settings["DUI_DISCOVERY"].removeprefix("dns:"),
                 "--ip", ip, "--hostname", place, "--read-only", "--cap-drop", "ALL", "--no-healthcheck",
                 "--volume", f"{self.stage.dir / secrets['secret']['secretName']}:/secrets:ro",
                 "--env", "DUI_LOG_FORMAT=json"]
        for name, value in settings.items():
            flags += ["--env", f"{name}={value}"]
        if any(mount["name"] == "data" for mount in container["volumeMounts"]):
            volume = docker("volume", "create", f"{self.network[:12]}-{place}")
            self.test.addCleanup(subprocess.run, ["docker", "volume", "rm", volume], capture_output=True)
            flags += ["--volume", f"{volume}:/data"]
        started = docker("run", "--detach", *flags, self.image, *container["args"])
        self.test.addCleanup(subprocess.run, ["docker", "rm", "--force", started], capture_output=True)
        node = containers.ContainerNode(self.stage, started)
        node.spec, node.ip = spec, ip
        probe = [*self.command(node), "health", "--ready"]
        net.wait_for(f"{place} is ready", lambda: subprocess.run(probe, capture_output=True).returncode == 0, 60)
        self.service.endpoints.add(ip)
        return node

    def delete(self, node, hook=None):
        """Stops a pod. Returns its exit code, and the result of its hook."""
        deadline = time.monotonic() + node.spec["terminationGracePeriodSeconds"]
        self.service.endpoints.remove(node.ip)
        hook = hook or node.spec["containers"][0]["lifecycle"]["preStop"]["exec"]["command"]
        done = subprocess.run(["docker", "exec", node.container, *hook], capture_output=True, text=True,
                              timeout=deadline - time.monotonic())
        docker("kill", "--signal", "TERM", node.container)
        while state(node.container)[0] != "exited":
            if time.monotonic() > deadline:
                docker("kill", node.container)
            time.sleep(0.05)
        return state(node.container)[1], done

    def cluster(self):
        return containers.cluster_led([node.container for node in self.members()], self.token)

    def proof_is(self, state):
        """Waits for this state of the adoption. Only managers may have their secrets."""
        self.wait(f"the proof is {state}", lambda: holdings.proof(self.running["dui-manager-0"].container) == state)
        for name, node in self.running.items():
            expected = holdings.BOTH if "manager" in name else set()
            self.test.assertEqual(holdings.of(node.container, self.token), expected, name)


def chart_pods(workers=0, *flags, chart=charts.CHART, **values):
    """The specs of three managers and some workers of the chart, by their names, and its secrets."""
    files = charts.rendered(values, *flags, chart=chart)
    specs = {f"dui-{role}-{number}": yaml.safe_load(files[f"{role}s.yaml"])["spec"]["template"]["spec"]
             for role, count in (("manager", 3), ("worker", workers)) for number in range(count)}
    secrets = list(yaml.safe_load_all(files["secret.yaml"]))
    for secret in secrets:
        # The API server does the same.
        for name, text in secret.pop("stringData", {}).items():
            secret.setdefault("data", {})[name] = base64.b64encode(text.encode()).decode()
    return specs, secrets


class Pods(unittest.TestCase):
    def setUp(self):
        self.stage = lab.Stage("kubelet", BINARY)
        self.addCleanup(shutil.rmtree, self.stage.dir, ignore_errors=True)
        self.addCleanup(self.stage.end_processes)

    def kubelet(self, specs, secrets, image=IMAGE):
        kubelet = Kubelet(self, specs, secrets)
        kubelet.image = image
        kubelet.fill()
        return kubelet

    def deletion(self, kubelet, drain_s):
        """The way in which pods stop. It fails unless the hook lets each node drain and leave."""
        def delete(node):
            began = time.monotonic()
            code, hook = kubelet.delete(node)
            self.assertEqual(hook.returncode, 0, hook.stderr)
            self.assertRegex(hook.stdout, "^left", "the node has left before it got the signal")
            self.assertGreater(time.monotonic() - began, drain_s, "it drained")
            return code
        return stops.Way("preStop sequence", lambda nodes: containers.together(delete, nodes))

    def table(self):
        print()
        return stops.Table(lambda line: print(line, flush=True))

    def test_every_part_leaves_by_its_hook_and_comes_back_as_the_same_member(self):
        # A client opens new connections every second, so it needs a longer drain than that.
        kubelet = self.kubelet(*chart_pods(workers=1, stop={"drain": 2}))
        led, voters, table = kubelet.cluster(), set(kubelet.votes()), self.table()
        kubelet.proof_is("demanded")
        table.play(kubelet, self.deletion(kubelet, 2))
        self.assertEqual(table.wrong, [])
        kubelet.fill()
        self.assertEqual((kubelet.cluster(), set(kubelet.votes())), (led, voters))

    def test_a_rolling_update_replaces_every_manager_and_none_fails(self):
        kubelet = self.kubelet(*chart_pods())
        led, table, way = kubelet.cluster(), self.table(), self.deletion(kubelet, 5)
        with table.clients(kubelet, way, loaded=True):
            for name in reversed(kubelet.places):
                old = kubelet.running[name]
                table.stop(kubelet, way, name, True, [old])
                self.assertEqual(kubelet.running[name].id, old.id, "the same member at another address")
        self.assertEqual(table.wrong, [])
        kubelet.wait("all know the leader of the same cluster", lambda: kubelet.cluster() == led)

    def test_pods_of_the_release_adopt_the_managers_key_and_no_request_fails(self):
        old = chart_pods(workers=1, chart=release.files() / "helm/dui", stop={"drain": 2})
        kubelet = self.kubelet(*old, release.image(f"{IMAGE}:release"))
        led, voters, table, way = kubelet.cluster(), set(kubelet.votes()), self.table(), self.deletion(kubelet, 2)

        def upgrade(**values):
            with lookup.serving(kubelet.secrets) as flags:
                kubelet.specs, secrets = chart_pods(1, *flags, stop={"drain": 2}, **values)
            kubelet.publish(secrets)

        with table.clients(kubelet, way, loaded=True):
            upgrade()
            kubelet.image = IMAGE
            for name in reversed(kubelet.places):
                table.stop(kubelet, way, name, True, [kubelet.running[name]])
            kubelet.proof_is("optional")
            upgrade(secrets={"demandProof": True})
            kubelet.proof_is("demanded")
            net.sh(*kubelet.command(kubelet.running["dui-worker-0"]), "put", "--consistent", "colour", "blue")
        self.assertEqual(table.wrong, [])
        self.assertEqual((kubelet.cluster(), set(kubelet.votes())), (led, voters))

    def test_the_plain_deployment_of_the_documents_is_updated_and_stays_the_same_cluster(self):
        text = (REPO / "docs/key-files.md").read_text().split("### A plain Deployment")[1]
        deployment, _ = yaml.safe_load_all(text.split("```yaml\n")[1].split("```")[0])
        spec = deployment["spec"]["template"]["spec"]
        _, secrets = chart_pods()
        kubelet = self.kubelet({f"small-{number}": spec for number in range(deployment["spec"]["replicas"])}, secrets)
        led, table, way = kubelet.cluster(), self.table(), self.deletion(kubelet, 5)
        with table.clients(kubelet, way, loaded=True):
            # A Deployment of three pods deletes an old pod when one new pod is ready.
            for number, name in enumerate(list(kubelet.places)):
                kubelet.specs[f"new-{number}"] = spec
                kubelet.places[number] = f"new-{number}"
                kubelet.running[f"new-{number}"] = kubelet.start(f"new-{number}")
                table.stop(kubelet, way, name, True, [kubelet.running[name]])
        self.assertEqual(table.wrong, [])
        kubelet.wait("all know the leader of the same cluster", lambda: kubelet.cluster() == led)

    def test_all_pods_come_back_at_other_addresses_and_have_a_leader(self):
        kubelet = self.kubelet(*chart_pods())
        led = kubelet.cluster()
        docker("kill", *(node.container for node in kubelet.members()))
        kubelet.clear(kubelet.members())
        kubelet.fill()
        self.assertEqual(kubelet.cluster(), led)

    def test_a_hook_that_fails_lets_the_signal_do_the_work(self):
        def delete(nodes):
            code, hook = kubelet.delete(*nodes, hook=["/dui", "leave", "--wait", "--token-file", "/secrets/missing"])
            self.assertNotEqual(hook.returncode, 0)
            return [code]

        kubelet, table = self.kubelet(*chart_pods()), self.table()
        table.stop(kubelet, stops.Way("failed preStop", delete), "follower", False, [kubelet.node_of("follower")])
        self.assertEqual(table.wrong, [])


if __name__ == "__main__":
    BINARY = containers.begin_stories()
    unittest.main(verbosity=2)
