"""The image of `make image`: its size, its digest, and the time until its container answers.

The image is built twice more, without a cache, from copies of the same files. Both builds
must give the same digest. The binary is not compiled again.

A second image only has a program that ends at once. It shows how long the
start of any container takes. Containers of both images are started in turn. The time
begins before `docker run`. It ends when that command has returned and, for dui, when the
health port has answered.
"""

import contextlib
import os
import pathlib
import shutil
import statistics
import subprocess
import time

from tests.harness import lab, nodes, peers, verdict
from tests.harness.containers import docker, free_subnet, need_image

SAMPLES = verdict.scaled(9)
READY_MS = 100
EMPTY = "int main(void) { return 0; }"


def main(show):
    need_image()
    peers.installed("docker")
    lab.need("gcc", "install gcc")
    image = docker("image", "inspect", "--format", "{{.Id}}", "dui")
    size_mb = int(docker("image", "inspect", "--format", "{{.Size}}", image)) / 1e6
    show.figure("the size of the image", "MB", [size_mb])
    first, second = rebuilt(show, 1), rebuilt(show, 2)
    show.must(first[0] != second[0] and first[1] == second[1],
              f"two builds without a cache: Docker gives {first[0][7:19]} and {second[0][7:19]}, "
              f"xtask/redate gives {first[1][7:19]} and {second[1][7:19]}")
    empty = build(show)
    subnet = free_subnet()
    network = docker("network", "create", "--subnet", f"{subnet}.0/24", f"dui-image-{os.getpid()}")
    try:
        ours, theirs = [], []
        for number in range(SAMPLES):
            theirs.append(started(network, empty, f"{subnet}.2", lambda _: True))
            # A new address each time, because the host remembers the hardware address of an old one.
            ours.append(started(network, image, f"{subnet}.{3 + number}", answers))
    finally:
        subprocess.run(["docker", "network", "rm", network], capture_output=True)
        subprocess.run(["docker", "image", "rm", "--force", empty], capture_output=True)
    show.figure("from `docker run` to the first answer", "ms", ours, "an empty container", theirs)
    beyond = statistics.median(ours) - statistics.median(theirs)
    show.must(beyond <= READY_MS, f"an answer {beyond:.1f} ms beyond an empty container's start, limit {READY_MS} ms")


def rebuilt(show, number):
    """Builds the image as `make image` does. Returns its digests before and after xtask/redate."""
    files, context = lab.target() / "image", show.dir / f"image-{number}"
    if not files.is_dir():
        raise lab.CannotRun(f"{files} is missing: run `make image`")
    shutil.copytree(files, context)
    # The files of each build have another date.
    for path in context.rglob("*"):
        os.utime(path, (number * 86_400,) * 2)
    tag = f"dui-image-{os.getpid()}-{number}"
    built = docker("build", "--quiet", "--no-cache", "--tag", tag, "--file", lab.REPO / "deploy/docker/Dockerfile",
                   "--build-arg", f"COMMIT=show-{os.getpid()}", context)
    try:
        subprocess.run(["bash", "-o", "pipefail", "-c", 'docker save "$0" | "$1" 1000000000 | docker load --quiet',
                        tag, lab.REPO / "xtask/redate"], check=True, stdout=subprocess.DEVNULL)
        return built, docker("image", "inspect", "--format", "{{.Id}}", tag)
    finally:
        subprocess.run(["docker", "image", "rm", tag, built], capture_output=True)


def build(show):
    context = pathlib.Path(show.dir) / "empty"
    context.mkdir()
    (context / "empty.c").write_text(EMPTY)
    subprocess.run(["gcc", "-static", "-O2", "-o", context / "empty", context / "empty.c"], check=True)
    (context / "Dockerfile").write_text('FROM scratch\nCOPY empty /empty\nENTRYPOINT ["/empty"]\n')
    return docker("build", "--quiet", context)


def started(network, image, address, is_up):
    """The time from `docker run` until the container is up, in ms."""
    before = time.monotonic()
    container = docker("run", "--detach", "--network", network, "--ip", address, "--env", "DUI_INSECURE=true", image)
    try:
        while time.monotonic() < before + 10:
            with contextlib.suppress(OSError):
                if is_up(address):
                    return lab.ms(time.monotonic() - before)
            time.sleep(0.001)
        raise lab.FellShort("no answer within 10 s")
    finally:
        subprocess.run(["docker", "rm", "--force", "--volumes", container], capture_output=True)


def answers(address: str) -> bool:
    return nodes.ask(f"{address}:8888", "GET", "/metrics")[0] == 200


if __name__ == "__main__":
    verdict.run("image", main, namespace=False, limits=[
        f"the first answer <= {READY_MS} ms (median) beyond an empty container's start",
        "two builds from the same files have one digest",
    ])
