"""Urgent: a request for each route and method whose priority is above normal.

The list comes from the tables in the code, so a new row fails here until it has a request. Each method of etcd is
called by gRPC and by the JSON gateway.
"""

import base64
import contextlib
import itertools
import json
import re
import secrets
import subprocess
import time
import urllib.parse

from tests.harness import lab, net, nodes
from tests.harness.busy import Request, encoded
from tests.neighbours.costly import message

PATIENCE_S = 120
NUMBERS = itertools.count()
RAISED = "(?:Urgent|Renewal)"
# The numbers of the fields in etcd's messages, where they are not 1.
TAGS = {"password": 2, "role": 2, "perm": 2, "alarm": 3, "rev": 3, "lease": 4}


def rows(is_admin):
    """The HTTP method or GRPC, and the path. A token with a prefix may not compact."""
    role = r"\S+" if is_admin else "Write"
    routes = (lab.REPO / "crates/api/src/routes.rs").read_text()
    methods = (lab.REPO / "crates/etcd/src/methods.rs").read_text()
    found = [(method.upper(), path) for method, path in re.findall(rf'^ +(\w+) "(\S+)" {role} {RAISED} ', routes, re.M)]
    for path, gateway in re.findall(rf'^ +"(/\S+)", "(\S*)", {role}, {RAISED},', methods, re.M):
        found += [("GRPC", path)] + [("POST", f"/v3/{gateway}")] * bool(gateway)
    return [row for row in found if is_admin or "compact" not in row[1].lower()]


class Caller:
    """A client of gRPC at one node."""

    def __init__(self, case, access, place):
        argv = access.command(lab.DEBIAN_PYTHON, lab.REPO / "tests/neighbours/caller.py", place)
        self.process = case.enterContext(
            subprocess.Popen(argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, bufsize=1))
        case.addCleanup(self.process.kill)

    def __call__(self, path, body, verb="call"):
        print(verb, path, body.hex(), file=self.process.stdin)
        return self.process.stdout.readline().strip()


class Urgent:
    """Prepares the leases, locks and so on that the requests need. Their names begin with `app`."""

    def __init__(self, case, access, place, is_admin=True):
        self.case, self.access, self.place, self.grpc = case, access, place, Caller(case, access, place)
        # Each path shows nothing after the requests.
        self.ended = []
        self.requests = {" ".join(row): self.request(*row) for row in rows(is_admin)}
        case.assertEqual(len(self.requests), 48 if is_admin else 23, "sharing.md promises these")

    def check(self, is_at_limit=lambda: True, seconds_max=PATIENCE_S):
        """Sends each request once, after `is_at_limit` has held."""
        for name, request in self.requests.items():
            net.wait_for("the client is at its limit", is_at_limit, PATIENCE_S)
            with self.case.subTest(name):
                began = time.monotonic()
                if request.method == "GRPC":
                    self.case.assertEqual(self.grpc(request.path, request.body), "OK")
                else:
                    status, text = self.send(*request)
                    self.case.assertLess(status, 300, text)
                    self.case.assertNotRegex(text, rb'"error"|"failed":\[{')
                    self.case.assertTrue("keepalive" not in name or b'"TTL":"3600"' in text, text)
                self.case.assertLess(time.monotonic() - began, seconds_max)

    def check_ended(self):
        """Call this when the client is below its limits again."""
        for path in self.ended:
            status, text = self.ask("GET", path)
            shown = json.loads(text) if status == 200 else status
            is_queue = isinstance(shown, dict) and "name" in shown
            self.case.assertIn(shown.get("holders", shown.get("leader")) if is_queue else shown, (404, [], None), path)

    def send(self, method, path, body=None, patience_s=PATIENCE_S):
        headers = self.access.headers | {"Dui-Request-Id": f"{secrets.token_hex(8)}-1"}
        with contextlib.closing(nodes.connection_to(self.place, patience_s, self.access.tls)) as connection:
            connection.request(method, path, body, headers)
            answer = connection.getresponse()
            return answer.status, answer.read()

    def ask(self, *request):
        """Waits out a limit of the rate."""
        return net.wait_for(request, lambda: (it := self.send(*request))[0] != 429 and it, PATIENCE_S)

    def made(self, method, path, body=None):
        status, text = self.ask(method, path, body and json.dumps(body))
        self.case.assertLess(status, 300, (path, text))
        return json.loads(text or "null")

    def etcd(self, method, **request):
        return self.made("POST", f"/v3/{method}", request)

    def lease(self):
        return self.made("POST", "/v1/leases?ttl=1h")["id"]

    def request(self, method, path):
        name = f"app{next(NUMBERS)}"
        if path.startswith("/v1/"):
            value, query, body = self.of_route(f"{method} {path}", name)
            return Request(method, re.sub(r"{.*}", value, path) + query, body and json.dumps(body).encode())
        fields, tags = self.of_method(re.sub(r"\W", "", path.lower()), name)
        if method == "GRPC":
            return Request(method, path, as_protobuf(fields, tags))
        return Request(method, path, json.dumps(fields, default=lambda it: base64.b64encode(it).decode()).encode())

    def of_route(self, route, name):
        """The variable part of the path, the query and the body."""
        if "/leases" in route:
            lease = self.lease()
            self.ended += [f"/v1/leases/{lease}"] if "DELETE" in route else []
            return lease, "", {"leases": [{"id": lease}]} if ":renew" in route else None
        if "/release" in route or "/resign" in route:
            queue, query = urllib.parse.quote(f"app/{name}", ""), f"?lease={self.lease()}"
            path = f"/v1/locks/{queue}" if "/locks" in route else f"/v1/elections/{queue}"
            self.made("POST", path + ("/acquire" if "/locks" in route else "/campaign") + query,
                      None if "/locks" in route else "me")
            self.ended.append(path)
            return queue, query, None
        if "/session/" in route:
            session = self.made("PUT", "/v1/session/create", {"TTL": "1h"})["ID"]
            self.ended += [f"/v1/session/info/{session}"] if "destroy" in route else []
            return session, "", None
        if "/instances/" in route or "/agent/" in route:
            instance = {"name": "app", "id": name, "port": 80, "checks": [{"ttl": "1h"}]}
            check = self.made("POST", "/v1/services", instance)["checks"][-1]["id"]
            return check if "/check/" in route else name, "", {"Status": "passing"} if "update" in route else None
        if ":compact" in route:
            return "", f"?rev={self.revision()}", None
        if "/tokens" in route:
            token = {"name": name, "role": "read"}
            return (name, "", self.made("POST", "/v1/tokens", token) and None) if "DELETE" in route else ("", "", token)
        raise lab.CannotRun(f"{route} is urgent: give it a request here")

    def of_method(self, method, name):
        """The fields of the message, and their numbers where those are not the usual ones."""
        if "keepalive" in method or "leaserevoke" in method:
            lease = self.lease()
            self.ended += [f"/v1/leases/{lease}"] if "revoke" in method else []
            return {"ID": int(lease, 16)}, {}
        if "unlock" in method or "resign" in method:
            queue = {"name": encoded(f"app/{name}"), "lease": int(self.lease(), 16)}
            self.ended.append(f"/v1/locks/app%2F{name}")
            leader = self.etcd("election/campaign", **queue)["leader"]
            key = base64.b64decode(leader["key"])
            leader = {"name": f"app/{name}".encode(), "key": key, "rev": int(leader["rev"]), "lease": queue["lease"]}
            return ({"key": key}, {}) if "unlock" in method else ({"leader": leader}, {"key": 2})
        if "compact" in method:
            return {"revision": self.revision()}, {}
        if "alarm" in method:
            return {"action": 2, "alarm": 1}, {}
        if "auth" in method:
            return self.of_account(method.rpartition("auth")[2], name)
        raise lab.CannotRun(f"{method} is urgent: give it a request here")

    def of_account(self, method, name):
        """The user and the role both have this name."""
        subject, verb = method[:4], method[4:]
        user, right = {"name": name, "password": "secret"}, {"key": b"app"}
        if verb == "add":
            return (user if subject == "user" else {"name": name}), {}
        self.etcd("auth/role/add", name=name)
        if subject == "user":
            self.etcd("auth/user/add", name=name, options={"no_password": "change" not in verb}, password="first")
        if verb == "delete":
            return {"name" if subject == "user" else "role": name}, {"role": 1}
        if verb.startswith("change"):
            return user, {}
        grant = {"user": name, "role": name} if subject == "user" else {"name": name, "perm": right}
        if verb.startswith("grant"):
            return grant, {"key": 2}
        if subject == "user":
            self.etcd("auth/user/grant", **grant)
            return {"name": name, "role": name}, {}
        self.etcd("auth/role/grant", name=name, perm={"key": encoded("app")})
        return {"role": name, **right}, {"role": 1, "key": 2}

    def revision(self):
        return int(self.etcd("kv/put", key=encoded("app/newest"))["header"]["revision"])


def as_protobuf(fields, tags):
    values = {name: as_protobuf(it, tags) if isinstance(it, dict) else it for name, it in fields.items()}
    return message(**{f"f{(TAGS | tags).get(name, 1)}": it for name, it in values.items()})
