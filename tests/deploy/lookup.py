"""Lookup: as much of the API of Kubernetes as Helm needs to render an upgrade of our chart."""

import contextlib
import http.server
import json
import threading

# The kinds of objects in the chart, by the version of their API.
KINDS = {
    "v1": ["Pod", "Secret", "Service"],
    "apps/v1": ["Deployment", "StatefulSet"],
    "networking.k8s.io/v1": ["NetworkPolicy"],
    "policy/v1": ["PodDisruptionBudget"],
}


def pages(objects):
    """The answers of a cluster that has these objects, by their path."""
    groups = []
    answers = {"/version": {"gitVersion": "v1.34.0"}, "/api": {"versions": ["v1"]}, "/apis": {"groups": groups}}
    for api, kinds in KINDS.items():
        group, _, version = api.rpartition("/")
        if group:
            groups.append({"name": group, "versions": [{"groupVersion": api, "version": version}]})
        path = f"/apis/{api}" if group else f"/api/{api}"
        resources = [{"name": kind.lower(), "kind": kind, "namespaced": True} for kind in kinds]
        answers[path] = {"groupVersion": api, "resources": resources}
        for one in objects:
            if one["kind"] in kinds:
                answers[f"{path}/namespaces/default/{one['kind'].lower()}/{one['metadata']['name']}"] = one
    return answers


@contextlib.contextmanager
def serving(objects):
    """Serves these objects on loopback. Yields the flags with which Helm finds them."""
    answers = pages(objects)

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            answer = answers.get(self.path.partition("?")[0])
            self.send_response(200 if answer else 404)
            self.send_header("Content-Type", "application/json")
            self.end_headers()
            self.wfile.write(json.dumps(answer or {}).encode())

        def log_message(self, *_):
            pass

    with http.server.HTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever).start()
        try:
            address = f"--kube-apiserver=http://127.0.0.1:{server.server_port}"
            yield address, "--is-upgrade", "--dry-run=server", "--disable-openapi-validation"
        finally:
            server.shutdown()
