"""Control plane: a real kube-apiserver and a real controller of ReplicaSets, with the certificates of kubeadm."""

import base64
import concurrent.futures
import contextlib
import http.client
import json
import signal
import ssl

from tests.deploy import kube
from tests.harness import lab, net, nodes, verdict

PORT = 6_443
# kubeadm and the API server refuse to advertise loopback. Nothing connects to this address.
ADVERTISED = "192.0.2.1"
# The namespace of the many objects, and the kinds of each five of them.
MANY, KINDS = "many", ("configmaps", "configmaps", "configmaps", "secrets", "events")
CREATORS = 8
REPLICA_SETS = "/apis/apps/v1/namespaces/default/replicasets"
METADATA = "application/json;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1"
START_S = 180
# A controller waits up to a minute between its attempts to reach the API server.
PODS_S = 180
# The controller manager exits if it cannot renew its lease, by default for 10 s. An API server restarts more slowly.
ELECTION = ("--leader-elect-lease-duration", "15m", "--leader-elect-renew-deadline", "10m")


class ControlPlane:
    """The control planes of one show share their certificates, and differ in their ports."""

    def __init__(self, show, port=PORT):
        self.port, self.place, self.log = port, f"127.0.0.1:{port}", show.dir / f"kube-apiserver-{port}.log"
        self.show, self.pki, self.programs = show, show.dir / "pki", kube.programs()
        self.api_server = self.controller = None
        kubeadm = self.programs / "kubeadm"
        verdict.peer("kube-apiserver", str(self.programs / "kube-apiserver"), "--version")
        # Without a version, kubeadm would ask the internet for the newest.
        settings = ["--cert-dir", self.pki, "--apiserver-advertise-address", ADVERTISED,
                    "--kubernetes-version", net.sh(kubeadm, "version", "--output", "short").strip()]
        net.sh(kubeadm, "init", "phase", "certs", "all", "--apiserver-cert-extra-sans", "127.0.0.1", *settings)
        net.sh(kubeadm, "init", "phase", "kubeconfig", "controller-manager", "--kubeconfig-dir", show.dir, *settings)
        self.tls = ssl.create_default_context(cafile=self.pki / "ca.crt")
        self.tls.load_cert_chain(self.pki / "apiserver-kubelet-client.crt", self.pki / "apiserver-kubelet-client.key")

    def start_api_server(self, endpoints, *flags):
        """`flags` override those that are set here."""
        files = {"etcd-cafile": "etcd/ca.crt", "etcd-certfile": "apiserver-etcd-client.crt",
                 "etcd-keyfile": "apiserver-etcd-client.key", "client-ca-file": "ca.crt",
                 "tls-cert-file": "apiserver.crt", "tls-private-key-file": "apiserver.key",
                 "service-account-key-file": "sa.pub", "service-account-signing-key-file": "sa.key"}
        self.api_server = self.show.spawn([
            self.programs / "kube-apiserver", "--etcd-servers", endpoints, "--bind-address", "127.0.0.1",
            "--secure-port", self.port, "--advertise-address", ADVERTISED, "--service-cluster-ip-range", kube.SERVICES,
            "--service-account-issuer", "test", "--shutdown-watch-termination-grace-period", "1s",
            *(f"--{flag}={self.pki / name}" for flag, name in files.items()), *flags], self.log)

        def is_ready():
            if self.api_server.wait(0.3) is not None:
                raise lab.FellShort(f"kube-apiserver has ended: {nodes.tail(self.log)}")
            with contextlib.suppress(OSError, http.client.HTTPException):
                return nodes.ask(self.place, "GET", "/readyz", tls=self.tls)[0] == 200
        net.wait_for("kube-apiserver is ready", is_ready, START_S)

    def stop_api_server(self):
        self.api_server.signal(signal.SIGTERM)
        if self.api_server.wait(10) is None:
            self.api_server.kill()

    def start_controller(self):
        self.controller = self.show.spawn([
            self.programs / "kube-controller-manager", "--kubeconfig", self.show.dir / "controller-manager.conf",
            "--master", f"https://{self.place}", "--controllers", "replicaset-controller", "--secure-port", 0,
            *ELECTION], self.show.dir / f"kube-controller-manager-{self.port}.log")

    def free_leadership(self):
        """Deletes the lease of a controller manager that has ended. So the next one need not wait."""
        self.ask("DELETE", "/apis/coordination.k8s.io/v1/namespaces/kube-system/leases/kube-controller-manager")

    def create(self, count):
        """Creates this many objects, and a ReplicaSet without pods."""
        self.ask("POST", "/api/v1/namespaces", {"metadata": {"name": MANY}})
        self.ask("POST", "/api/v1/namespaces/default/serviceaccounts", {"metadata": {"name": "default"}})
        labels = {"app": "web"}
        pod = {"metadata": {"labels": labels}, "spec": {"containers": [{"name": "web", "image": "web"}]}}
        self.ask("POST", REPLICA_SETS, {"metadata": {"name": "web"},
                                        "spec": {"replicas": 0, "selector": {"matchLabels": labels}, "template": pod}})

        def create_each(numbers):
            with contextlib.closing(self.connect()) as connection:
                for number in numbers:
                    kind = KINDS[number % len(KINDS)]
                    exchange(connection, "POST", f"/api/v1/namespaces/{MANY}/{kind}", an_object(kind, number))
        with concurrent.futures.ThreadPoolExecutor(CREATORS) as pool:
            list(pool.map(create_each, (range(first, count, CREATORS) for first in range(CREATORS))))

    def objects(self):
        """The uid and the resourceVersion of each of the many objects, by kind and name."""
        return {(kind, item["metadata"]["name"]): (item["metadata"]["uid"], item["metadata"]["resourceVersion"])
                for kind in set(KINDS) for item in self.items(f"/api/v1/namespaces/{MANY}/{kind}")}

    def scale(self, replicas):
        """Changes the ReplicaSet. Waits until it has exactly these pods, and the controller has seen them."""
        self.ask("PATCH", f"{REPLICA_SETS}/web", {"spec": {"replicas": replicas}})

        def has_pods():
            if self.controller.wait(0.3) is not None:
                raise lab.FellShort(f"kube-controller-manager has ended with {self.controller.exit}")
            seen = self.ask("GET", f"{REPLICA_SETS}/web")["status"]["replicas"]
            return seen == len(self.items("/api/v1/namespaces/default/pods")) == replicas
        net.wait_for(f"the ReplicaSet has {replicas} pods", has_pods, PODS_S)

    def items(self, path):
        return self.ask("GET", path, accept=METADATA)["items"] or []

    def connect(self):
        return nodes.connection_to(self.place, START_S, self.tls)

    def ask(self, *request, **options):
        with contextlib.closing(self.connect()) as connection:
            return exchange(connection, *request, **options)


def exchange(connection, method, path, body=None, accept="application/json"):
    form = "application/merge-patch+json" if method == "PATCH" else "application/json"
    connection.request(method, path, body and json.dumps(body), {"Content-Type": form, "Accept": accept})
    response = connection.getresponse()
    text = response.read()
    if response.status >= 300:
        raise lab.FellShort(f"kube-apiserver: {method} {path}: {response.status} {text[:300]!r}")
    return json.loads(text)


def an_object(kind, number):
    text = f"the text of object {number}. " * 20
    content = {
        "configmaps": {"data": {"text": text}},
        "secrets": {"data": {"text": base64.b64encode(text.encode()).decode()}},
        "events": {"message": text, "reason": "Created", "type": "Normal",
                   "involvedObject": {"kind": "ConfigMap", "namespace": MANY, "name": "object-0"}},
    }
    return {"metadata": {"name": f"object-{number}"}, **content[kind]}
