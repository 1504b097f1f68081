"""Fleet: a cluster of `dui init` whose logs a benchmark reads. Each node has a loopback address of its own."""

import os
import pathlib
import tempfile

from tests.harness import lab, nodes
from tests.harness.founding import Founding

MANAGERS = 3


class Fleet(nodes.Cluster):
    """The first three nodes are managers. The data is in `home`, or else in memory."""

    def __init__(self, stage: lab.Stage, size: int, home: str = "") -> None:
        super().__init__(stage)
        self.founding, self.home = Founding(stage), pathlib.Path(tempfile.mkdtemp(dir=home or stage.dir))
        for _ in range(size):
            self.add()
        self.wait_all_see_all(120)

    @property
    def workers(self) -> list[nodes.Node]:
        return [node for node in self.all[MANAGERS:] if node in self.live]

    def add(self) -> None:
        count = len(self.all)
        data = self.home / str(count)
        argv = [self.show.binary, *self.founding.line(data, "manager" if count < MANAGERS else "worker"),
                "--data-dir", data, "--bind", f"127.0.{1 + count // 250}.{1 + count % 250}", "--name", f"n{count:03}",
                "--log-format", "json"]
        log = self.show.dir / f"fleet-{len(self.show.processes):04}.log"
        node = nodes.Node(self.show, argv, str(log), os.devnull if count else self.founding.out)
        self.all.append(node)
        self.live.append(node)
        if count < MANAGERS:
            self.wait("a manager is ready", lambda: node.ready, 30)
        if not count:
            self.founding.finish(node.process, log, data, node.client)
        node.headers, node.tls = self.founding.access.headers, self.founding.access.tls
