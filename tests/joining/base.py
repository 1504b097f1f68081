"""The base of the stories about joining: hosts without multicast or broadcast, and a laptop."""

import pathlib
from collections.abc import Sequence

from tests.harness import faults, joined, net, nodes, story


class Story(story.Story):
    @classmethod
    def setUpClass(cls) -> None:
        # Here, no module can forget the namespace. Without it, the firewall would hit the machine's own bridges.
        story.setUpModule()

    def begin(self, managers: int = 1, workers: int = 1) -> list[joined.Node]:
        """Founds a cluster with the bare lines."""
        self.network()
        return self.town.found([self.host() for _ in range(managers)], [self.host() for _ in range(workers)])

    def network(self) -> None:
        (self.laptop,) = self.hosts(1)
        self.numbers = iter(range(2, 100))
        net.drop("unicast", "ether type != arp meta pkttype { multicast, broadcast } drop")
        self.addCleanup(net.heal, "unicast")
        self.town = joined.Joined(self.stage, self.laptop)

    def host(self) -> net.Host:
        return net.Host(self.stage, next(self.numbers), bridge=self.bridge)

    def move(self, host: net.Host) -> None:
        host.sh("ip", "address", "flush", "dev", "eth0")
        host.ip = f"10.77.0.{next(self.numbers)}"
        host.sh("ip", "address", "add", f"{host.ip}/24", "dev", "eth0")

    def set_clock(self, host: net.Host, offset: str) -> list[str]:
        """Returns the variables with which a process follows the clock of its host."""
        file = self.stage.dir / f"clock{host.number}"
        file.with_suffix(".new").write_text(offset)
        file.with_suffix(".new").replace(file)
        return [f"LD_PRELOAD={faults.faketime()}", f"FAKETIME_TIMESTAMP_FILE={file}", "FAKETIME_CACHE_DURATION=1",
                "FAKETIME_DONT_FAKE_MONOTONIC=1"]

    def restart(self, some: list[joined.Node], offset: str) -> list[joined.Node]:
        """Kills all of these nodes, and then starts them with this clock."""
        self.town.kill(*some)
        started = [self.town.launch(node.host, *node.words, env=self.set_clock(node.host, offset)) for node in some]
        for node in started:
            self.town.logs(node, "ready")
        return started

    def background(self, host: net.Host, argv: Sequence[object]) -> tuple[nodes.Process, pathlib.Path]:
        """Starts a program. Returns it, and the file with its output."""
        out = self.stage.dir / f"program-{len(self.stage.processes)}.out"
        out.touch()
        return self.stage.spawn(host.inside(*argv), out, out), out

    def fails(self, pattern: str, host: net.Host, *words: object, env: Sequence[str] = ()) -> None:
        """A command fails with this message, and repeats no token."""
        done = self.town.attempt(host, *words, env=env)
        self.assertGreater(done.returncode, 0, done.stdout + done.stderr)
        self.assertRegex(done.stderr, f"(?s){pattern}")
        self.assertNotRegex(done.stdout + done.stderr, joined.TICKET)

    def serve(self, *some: joined.Node) -> None:
        """Waits until these nodes take a write, with the first token and the first CA."""
        for node in some:
            self.town.until(f"{node.host.ip} serves", lambda node=node: self.town.serves(node.host))

    def answers(self, status: int, node: joined.Node, token: str) -> None:
        self.town.until(f"{status} at {node.host.ip}", lambda: self.town.status(node.host, token) == status)

    def at(self, *some: joined.Node) -> list[str]:
        """The variables with which a command on the laptop reaches these nodes."""
        return [f"DUI_ADDR={','.join(joined.url(node.host) for node in some)}", f"DUI_CA_FILE={self.town.ca}"]

    def etcdctl(self, node: joined.Node, token: str, *words: str) -> str:
        """`token` is NAME:TOKEN."""
        return str(self.laptop.sh("etcdctl", "--endpoints", joined.url(node.host), "--cacert", self.town.ca,
                                  "--dial-timeout=60s", "--command-timeout=60s", "--user", token, *words))
