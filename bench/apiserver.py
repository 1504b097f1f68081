"""Apiserver: a real kube-apiserver that keeps its objects in a store."""

import base64
import contextlib
import http.client
import json
import os
import ssl
import time
from collections.abc import Iterator

from bench import rivals
from tests.deploy import kube
from tests.harness import lab, net, nodes

PLACE = "127.0.0.1:6443"
SECRETS = "/api/v1/namespaces/kube-system/secrets"
START_S = 45


class ApiServer:
    def __init__(self, store: rivals.Rival) -> None:
        self.store, self.home, self.secrets = store, store.home, 0
        self.token = os.urandom(16).hex()
        (self.home / "tokens.csv").write_text(f"{self.token},admin,admin,system:masters\n")
        net.sh("openssl", "genrsa", "-out", self.home / "accounts.key", 2048)

    @contextlib.contextmanager
    def running(self) -> Iterator[float | None]:
        """Yields the seconds until it is ready and has all secrets in its cache, or None if it hangs."""
        key, began = self.home / "accounts.key", time.monotonic()
        process = self.store.show.spawn([
            kube.programs() / "kube-apiserver", "--etcd-servers", ",".join(f"http://{at}" for at in self.store.places),
            "--bind-address", "127.0.0.1", "--advertise-address", rivals.CLIENTS_IP, "--cert-dir", self.home,
            "--service-cluster-ip-range", kube.SERVICES, "--token-auth-file", self.home / "tokens.csv",
            "--service-account-issuer", "bench", "--service-account-key-file", key,
            "--service-account-signing-key-file", key], self.store.show.dir / f"apiserver-{self.store.name}.log")
        try:
            while not (is_ready := self.is_ready()) and time.monotonic() < began + START_S:
                lab.pause(0.1)
            yield time.monotonic() - began if is_ready else None
        finally:
            process.kill()

    def is_ready(self) -> bool:
        try:
            self.ask("GET", "/readyz")
            names = "application/json;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1"
            listed = json.loads(self.ask("GET", f"{SECRETS}?resourceVersion=0", accept=names))
            return len(listed["items"] or []) == self.secrets
        except (OSError, http.client.HTTPException, nodes.FellShort):
            return False

    def add_secret(self, size: int) -> None:
        data = {"value": base64.b64encode(os.urandom(size)).decode()}
        self.ask("POST", SECRETS, json.dumps({"metadata": {"name": f"secret-{self.secrets}"}, "data": data}))
        self.secrets += 1

    def ask(self, method: str, path: str, body: str | None = None, accept: str = "*/*") -> bytes:
        headers = {"Authorization": f"Bearer {self.token}", "Content-Type": "application/json", "Accept": accept}
        tls = ssl.create_default_context(cafile=self.home / "apiserver.crt")
        status, text = nodes.ask(PLACE, method, path, body, headers, tls)
        if status >= 300:
            raise nodes.FellShort(f"kube-apiserver: {method} {path}: {status} {text[:200]!r}")
        return text
