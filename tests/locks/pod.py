"""Pod: Docker containers that run programs of this machine, on the network of a test.

Their image is empty, and they see the directories of the programs read-only. As in Kubernetes, they share the network
of one idle container. Its only cable leads to the bridge of the test, so they reach nothing else.
"""

import contextlib
import os
import pathlib
import subprocess
import sys
import tarfile
from collections.abc import Iterator, Sequence

from tests.harness import lab, net, verdict
from tests.harness.containers import docker, state

ADDRESS, PORT = "10.77.0.100/24", "pod"
SYSTEM = "/usr", "/bin", "/lib", "/lib64", "/etc/ld.so.cache"


class Pod:
    def __init__(self, image: str, files: Sequence[object]) -> None:
        self.image = image
        python = (lab.target() / "python/bin/python").resolve().parents[1]
        paths = map(str, [*SYSTEM, sys.prefix, sys.base_prefix, python, lab.REPO, lab.target().resolve(), *files])
        self._mounts = [f"--volume={it}:{it}:ro" for it in dict.fromkeys(paths) if os.path.exists(it)]

    def run(self, name: str, *argv: object, network: str = "") -> list[object]:
        """The command that runs `argv` as process 1 of a container. It passes on stdin and stdout."""
        return ["docker", "run", "--interactive", "--rm", "--read-only", "--cap-drop=ALL", "--log-driver=none",
                f"--name={self.container(name)}", f"--label={self.image}", *self._mounts,
                f"--network={network or 'container:' + self.container('idle')}", self.image, *argv]

    def container(self, name: str) -> str:
        return f"{self.image}-{name}"

    def pid(self, name: str) -> int:
        return state(self.container(name))[2]

    def kill(self, name: str) -> None:
        docker("kill", self.container(name))


@contextlib.contextmanager
def pod(show: verdict.Show, files: Sequence[object]) -> Iterator[Pod]:
    """`files` are further paths that the containers see. At the end, Docker has nothing of the pod."""
    lab.need("docker", "install Docker Engine")
    made, empty = Pod(f"dui-pod-{os.getpid()}", files), pathlib.Path(show.dir, "empty.tar")
    tarfile.open(empty, "w").close()
    docker("import", empty, made.image)
    # It ends with its input, so also if this process is killed.
    idle = subprocess.Popen(list(map(str, made.run("idle", "/bin/sh", "-c", "echo; exec cat", network="none"))),
                            stdin=subprocess.PIPE, stdout=subprocess.PIPE)
    try:
        if not idle.stdout.readline():
            raise lab.CannotRun("Docker starts no container")
        pid = made.pid("idle")
        net.sh("ip", "link", "add", PORT, "type", "veth", "peer", "name", "eth0", "netns", pid)
        net.sh("ip", "link", "set", PORT, "master", net.BRIDGE, "up")
        net.sh("nsenter", f"--net=/proc/{pid}/ns/net", "ip", "-batch", "-",
               stdin=f"address add {ADDRESS} dev eth0\nlink set eth0 up\n")
        yield made
    finally:
        def left() -> list[str]:
            return docker("ps", "--all", "--quiet", f"--filter=label={made.image}").split()

        # Docker refuses this for a container that it is already removing.
        subprocess.run(["docker", "rm", "--force", *left()], capture_output=True)
        idle.communicate()
        net.wait_for("the containers are removed", lambda: not left())
        docker("rmi", made.image)
