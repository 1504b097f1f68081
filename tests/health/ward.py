"""Ward: three managers and some workers of `dui init`, as an operator sees them."""

import contextlib
import json
import re

from tests.harness import faults, net, nodes
from tests.robustness.fleet import HEALTH, Fleet, eventually, name, require


class Ward(Fleet):
    """`flags` returns further flags for a host, and `prefix` the words before its command."""

    def __init__(self, stage, hosts, flags=lambda _: [], prefix=lambda _: []):
        def wrap(argv):
            host = next(it for it in hosts if name(it) in argv)
            return [*prefix(host), *argv, *flags(host)]

        super().__init__(stage, hosts, wrap=wrap)
        self.worker = hosts[-1]

    def status(self, host):
        done = self.dui(host, "status", "--json")
        require(done.returncode == 0, f"no status at {name(host)}: {done.stderr}")
        return json.loads(done.stdout)

    def shows(self, host, condition, *about):
        """Waits until the verdict at `host` is bad, with a condition that names these hosts. Returns the status."""
        def found():
            status = self.status(host)
            texts = [it["node"] + it["cause"] for it in status["conditions"] if it["name"] == condition]
            is_named = any(all(name(it) in text for it in about) for text in texts)
            require(is_named and status["verdict"] != "healthy", str(status["conditions"]))
            return status

        return eventually(f"{name(host)} shows {condition}", found)

    def check_healthy(self):
        for node in self.cluster.live:
            status = self.status(node.host)
            require(status["verdict"] == "healthy", f"at {node.name}: {status['conditions']}")
        return True

    def wait_healthy(self):
        eventually("the cluster is healthy", self.check_healthy)

    def metric(self, host, sample):
        with host.entered():
            page = nodes.ask(HEALTH, "GET", "/metrics")[1].decode()
        found = re.search(rf"^{re.escape(sample)} (\S+)", page, re.MULTILINE)
        return found and float(found[1])

    def spawn(self, host, *words):
        command = host.access.command(f"DUI_ADDR={host.access.url(f'127.0.0.1:{faults.PORT}')}", self.binaries[host])
        return self.show.spawn(host.inside(*command, *words), self.show.dir / "commands.log")

    @contextlib.contextmanager
    def locking(self, hosts):
        """Holds a lock with the default ttl at each host. Afterwards, the list has the hosts that lost theirs."""
        prefix, lost = f"lock{len(self.show.processes)}-", []
        jobs = {name(it): self.spawn(it, "lock", prefix + name(it), "--", "sleep", "600") for it in hosts}
        eventually("all are held", lambda: all(prefix + it in str(self.get(hosts[0], "/v1/locks")) for it in jobs))
        yield lost
        lost.extend(host for host, job in jobs.items() if job.wait(0) is not None)
        for job in jobs.values():
            job.kill()


@contextlib.contextmanager
def frozen(place):
    net.sh("fsfreeze", "--freeze", place)
    try:
        yield
    finally:
        # A process that waits for a frozen disk cannot be killed.
        net.sh("fsfreeze", "--unfreeze", place)


@contextlib.contextmanager
def blocked(directory):
    """A file is in the place of this directory."""
    aside = directory.rename(directory.with_suffix(".aside"))
    directory.touch()
    yield
    directory.unlink()
    aside.rename(directory)


def unrenewed(host):
    """The host cannot reach the client ports of the others."""
    return faults.dropping(f"renew{host.number}", f'iifname "{host.port}" tcp dport {faults.PORT} drop')
