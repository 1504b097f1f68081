"""Protected: a cluster of `dui init`, in which each program gets the token that the manual gives it."""

import json
import os
import re
import shlex
import ssl

from tests.harness import joined, lab, net, nodes
from tests.services import programs

CONSUL = "127.0.0.1:8500"


def table():
    """The flags of `dui token create` for each program."""
    page = (lab.REPO / "docs/coming-from.md").read_text(encoding="utf-8")
    section = page.partition("\n## The token of each program\n")[2].partition("\n#")[0]
    rows = [line.split(" | ") for line in re.findall(r"^\| (.*) \|$", section, re.M)[1:]]
    return {program.replace("`", ""): shlex.split(flags.strip("`")) for program, flags, _ in rows}


class Cluster(joined.Joined):
    """Three managers, and the worker `front`. The caller moves to the worker's host, and starts its programs there."""

    def __init__(self, case, *worker_flags):
        *managers, worker, laptop = net.hosts(case, len(programs.MANAGERS) + 2)
        super().__init__(case, laptop)
        self.hosts = [*managers, worker]
        self.certificate_dir, self.token_file = case.dir / "certificate", case.dir / "program.token"
        self.found(managers, [])
        self.run(worker, "join", self.for_workers, "--name", "front", "--consul-port", 8500, *worker_flags)
        self.until("the worker serves", lambda: self.serves(worker))
        self.front.headers = {"X-Consul-Token": self.token}
        os.environ["CHECKPOINT_DISABLE"] = "1"
        # The bridge lasts only while a process is in its namespace.
        case.spawn(["/usr/bin/env", "sleep", "infinity"])
        with open(f"/proc/{worker.keeper.pid}/ns/net") as namespace:
            net.enter(namespace.fileno())

    @property
    def front(self):
        return self.on(self.hosts[-1])

    def on(self, host):
        return next(node for node in reversed(self.all) if node.host is host)

    def start_again(self, node):
        self.launch(node.host, *node.words).headers = node.headers

    def grant(self, program):
        """Runs the command of a row, and checks that its token reaches nothing else. Returns the secret, if any."""
        flags, paths = table()[program], {"DIR": self.certificate_dir, "FILE": self.token_file}
        self.dui(self.hosts[0], "token", "create", "--name", "program", *(paths.get(it, it) for it in flags))
        if "--certificate" in flags:
            tls, secret = ssl.create_default_context(cafile=self.certificate_dir / "ca.pem"), None
            tls.load_cert_chain(self.certificate_dir / "client.pem", self.certificate_dir / "client.key")
        else:
            tls, secret = ssl.create_default_context(cafile=self.ca), self.token_file.read_text().strip()
        headers = {"Authorization": f"Bearer {secret}"} if secret else {}
        for host in self.hosts[0], self.hosts[-1]:
            self.check_limits(f"{host.ip}:{joined.PORT}", headers, tls)
        return secret

    def check_limits(self, place, headers=None, tls=None):
        def status(method, path, body=None):
            return nodes.ask(place, method, path, body and json.dumps(body), headers, tls)[0]

        self.until(f"{place} knows the token", lambda: status("GET", "/v1/members") == 200)
        seen = [status("GET", "/v1/kv/other"), status("PUT", "/v1/kv/other"),
                status("POST", "/v3/kv/put", {"key": "b3RoZXI="}),
                status("PUT", "/v1/agent/service/register", {"Name": "other"}),
                status("POST", "/v1/tokens", {"name": "other", "role": "read"})]
        self.show.must(set(seen) == {403}, f"{place} refuses it other keys, other services and new tokens: {seen}")
