"""Every way to stop a container: for each part that a node can have, and for all nodes at once.

After SIGTERM, SIGINT, `dui leave`, `docker stop` and ^C, the other nodes show `left`, and
never `failed`. This is also true if the node is not PID 1, but the child of an init. SIGQUIT
and a second signal end the node at once. Each stop happens once without load, and once under
the load of the Go client. While one node stops, no request fails. Other shows stop a Compose
project, a stack, pods and services of systemd: README.md lists all combinations.
"""

import itertools
import os
import pty
import signal
import subprocess
import threading
import time

from tests.harness import lab, net, verdict
from tests.harness.containers import USER, Town, docker, exit_codes, need_image, state, together
from tests.harness.nodes import Node, has_read_signals
from tests.harness.stops import ALL, GONE_S, KILLED_S, PARTS, RATE, Site, Table, Way

MANAGERS, WORKERS = 3, 2
# This is long enough to send a second signal while the node drains.
DRAIN = "500ms"
PAUSE_S = 0.1
# Debian's dumb-init needs these two files.
LIBC = "/lib64/ld-linux-x86-64.so.2", "/lib/x86_64-linux-gnu/libc.so.6"


def signals(*numbers):
    def stop(nodes):
        def send():
            for place, number in enumerate(numbers):
                if place:
                    # A node takes a signal for an echo if it has only just read the first one.
                    net.wait_for("the first signal is read", lambda: all(has_read_signals(it.pid) for it in nodes))
                    time.sleep(PAUSE_S)
                for node in nodes:
                    os.kill(node.pid, number)
        return exit_codes(nodes, send)
    return stop


def leave(nodes):
    def one(node):
        docker("exec", node.container, "/dui", "leave", "--wait")
        os.kill(node.pid, signal.SIGTERM)
    return exit_codes(nodes, lambda: together(one, nodes))


def docker_stop(nodes):
    return exit_codes(nodes, lambda: docker("stop", *(node.container for node in nodes)))


def control_c(nodes):
    for node in nodes:
        os.write(node.keyboard, b"\x03")
    return [node.ended() for node in nodes]


def stop_terminal(nodes):
    docker("stop", *(node.container for node in nodes))
    return [node.ended() for node in nodes]


def mounted(program, *libraries):
    """The flags of Docker with which a program of this host is PID 1 in a container."""
    volumes = [flag for path in (program, *libraries) for flag in ("--volume", f"{path}:{path}:ro")]
    return [*volumes, "--entrypoint", program]


TERMINAL = "run -ti"
# For each init: further flags of Docker, and the beginning of the command.
INITS = {
    "": ([], []),
    "--init": (["--init"], []),
    "tini -g": (mounted("/usr/bin/tini-static"), ["-g", "--", "/dui"]),
    "dumb-init": (mounted("/usr/bin/dumb-init", *LIBC), ["--", "/dui"]),
    TERMINAL: (["--rm", "-ti", "--init"], []),
}
EITHER = "left", "failed"
# Each way, with the init of the nodes that it stops.
WAYS = [
    (Way("SIGTERM", signals(signal.SIGTERM)), ""),
    (Way("SIGINT", signals(signal.SIGINT)), ""),
    (Way("dui leave", leave, lingers=True), ""),
    (Way("docker stop", docker_stop), ""),
    *((Way(f"SIGTERM, {init}", signals(signal.SIGTERM)), init) for init in ("--init", "tini -g", "dumb-init")),
    (Way(f"^C, {TERMINAL}", control_c), TERMINAL),
    (Way(f"stop, {TERMINAL}", stop_terminal), TERMINAL),
    (Way("SIGQUIT", signals(signal.SIGQUIT), 131, EITHER), ""),
    (Way("SIGTERM twice", signals(signal.SIGTERM, signal.SIGTERM), 143, EITHER), ""),
    (Way("SIGINT twice", signals(signal.SIGINT, signal.SIGINT), 130, EITHER), ""),
]


class TerminalNode(Node):
    """The node of a `docker run` that is attached to a terminal. The screen is copied to the log."""

    def __init__(self, show, name, arguments):
        self.keyboard, terminal = pty.openpty()
        cid = show.dir / f"{name}.cid"
        attached = ["/bin/sh", "-c", 'exec "$@" <"$0" >"$0"', os.ttyname(terminal)]
        super().__init__(show, [*attached, "docker", "run", "--cidfile", cid, *arguments], str(show.dir / f"{name}.log"))
        self._copier = threading.Thread(target=self._copy, daemon=True)
        self._copier.start()
        self.container = net.wait_for(f"{name} has a container", lambda: cid.exists() and cid.read_text(), 30)
        os.close(terminal)

    def _copy(self):
        with open(self.keyboard, "rb") as screen, open(self.log, "ab", buffering=0) as log:
            try:
                for line in screen:
                    # The terminal shows the key between the lines of the log.
                    log.write(line.replace(b"^C", b""))
            except OSError:  # no process has the terminal open any more
                pass

    def ended(self):
        """Waits for the end of `docker run`. Returns its exit code."""
        code = self.process.wait(3 * GONE_S)
        if code is None:
            raise lab.FellShort(f"`docker run` of {self.name} has not ended")
        self._copier.join(GONE_S)
        return code


class Containers(Site):
    """Managers and workers. Each has a numbered place, which has a name in the network."""

    image, init = "dui", ""

    def __init__(self, show, town):
        super().__init__(range(MANAGERS + WORKERS))
        self.show, self.town, self.network, self.numbers = show, town, town.network, itertools.count()
        self.tokens, clients = show.tokens()
        os.chown(self.tokens, USER, USER)
        self.token = clients["admin"].read_text().strip()
        self.addresses = [f"place{place}:7777" for place in self.places]

    def start(self, place):
        role = ["--env", "DUI_ROLE=worker"] if place >= MANAGERS else \
            ["--env", f"DUI_EXPECT={MANAGERS}", "--env", "DUI_EPHEMERAL=true"]
        number, (flags, command) = next(self.numbers), INITS[self.init]
        # Without tokens, a node refuses requests to a host name.
        arguments = [*self.town.flags(number), *role, "--network-alias", f"place{place}",
                     "--volume", f"{self.tokens}:/tokens:ro", "--env", f"DUI_DRAIN={DRAIN}",
                     "--env", f"DUI_TOKEN={self.token}", *flags, self.image, *command, "run", "--token-file", "/tokens"]
        if self.init == TERMINAL:
            node = TerminalNode(self.show, f"c{number}", arguments)
            self.town.containers.append(node.container)
        else:
            node = self.town.follow(docker("run", "--detach", *arguments))
            node.pid = state(node.container)[2]
        return node

    def clear(self, nodes):
        super().clear(nodes)
        # `docker run --rm` has already removed its container.
        subprocess.run(["docker", "rm", "--force", *(node.container for node in nodes)], capture_output=True)
        for node in nodes:
            self.town.containers.remove(node.container)


def main(show):
    need_image()
    lab.need("/usr/bin/tini-static", "apt-get install tini")
    lab.need("/usr/bin/dumb-init", "apt-get install dumb-init")
    show.binary = lab.binary()
    town = Town(show)
    try:
        site, table = Containers(show, town), Table(show.say)
        for way, init in WAYS:
            site.init = init
            table.play(site, way)
        show.must(not table.wrong, table.summary())
    finally:
        town.end()


if __name__ == "__main__":
    verdict.run("matrix", main, namespace=False, limits=[
        f"{len(WAYS)} ways x {', '.join(PARTS)}, {ALL} x idle, loaded: the right exit code; others show `left`, or know "
        f"within {KILLED_S} s after SIGQUIT and a second signal",
        f"at {RATE} requests/s no request fails; if all nodes stop at once, only connections fail (after "
        "`dui leave`, a node may also refuse requests)",
    ])
