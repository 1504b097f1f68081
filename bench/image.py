"""The image of `make image`: its size, its digest, and the time until its container is ready.

The image is built twice more, without a cache, from copies of the same files. Both builds
must give the same digest. The binary is not compiled again.

A second image only has a program that prints the time and ends. It shows how long the
start of any container takes. Containers of both images are started in turn. The time
begins before `docker run`. It ends at the time that the program itself prints.
"""

import datetime
import json
import os
import pathlib
import shutil
import statistics
import subprocess
import time

from tests.harness import lab, verdict
from tests.harness.containers import docker

SAMPLES = 9
IMAGE_MB = 20
READY_MS = 100
EMPTY = r"""
#include <stdio.h>
#include <time.h>
int main(void) {
    struct timespec now;
    clock_gettime(CLOCK_REALTIME, &now);
    return printf("%lld.%09ld\n", (long long)now.tv_sec, now.tv_nsec) < 0;
}
"""


def main(show):
    lab.need("docker", "install Docker Engine")
    lab.need("gcc", "install gcc")
    image = docker("image", "inspect", "--format", "{{.Id}}", "dui")
    size_mb = int(docker("image", "inspect", "--format", "{{.Size}}", image)) / 1e6
    show.must(size_mb <= IMAGE_MB, f"the image has {size_mb:.1f} MB, limit {IMAGE_MB}")
    first, second = rebuilt(show, 1), rebuilt(show, 2)
    show.must(first[0] != second[0] and first[1] == second[1],
              f"two builds without a cache: Docker gives {first[0][7:19]} and {second[0][7:19]}, "
              f"xtask/redate gives {first[1][7:19]} and {second[1][7:19]}")
    empty = build(show)
    network = docker("network", "create", f"dui-image-{os.getpid()}")
    try:
        ours, theirs = [], []
        for _ in range(SAMPLES):
            theirs.append(started(network, empty, lambda log: float(log)))
            ours.append(started(network, image, ready_at, "--env", "DUI_LOG_FORMAT=json",
                                "--env", "DUI_INSECURE=true"))
    finally:
        subprocess.run(["docker", "network", "rm", network], capture_output=True)
        subprocess.run(["docker", "image", "rm", "--force", empty], capture_output=True)
    show.judge("an empty container runs", theirs, "ms")
    show.judge("a dui container is ready", ours, "ms")
    beyond = statistics.median(ours) - statistics.median(theirs)
    show.must(beyond <= READY_MS, f"ready {beyond:.1f} ms beyond an empty container's start, limit {READY_MS} ms")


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
    (context / "now.c").write_text(EMPTY)
    subprocess.run(["gcc", "-static", "-O2", "-o", context / "now", context / "now.c"], check=True)
    (context / "Dockerfile").write_text('FROM scratch\nCOPY now /now\nENTRYPOINT ["/now"]\n')
    return docker("build", "--quiet", context)


def started(network, image, read, *flags):
    """The time from `docker run` to the time that the program prints, in ms."""
    before = time.time()
    container = docker("run", "--detach", "--network", network, *flags, image)
    try:
        deadline = time.monotonic() + 10
        while time.monotonic() < deadline:
            done = subprocess.run(["docker", "logs", container], capture_output=True, text=True)
            at = done.stdout + done.stderr and read(done.stdout + done.stderr)
            if at:
                return lab.ms(at - before)
            time.sleep(0.01)
        raise lab.FellShort(f"not ready within 10 s: {done.stderr[:300]}")
    finally:
        subprocess.run(["docker", "rm", "--force", "--volumes", container], capture_output=True)


def ready_at(log):
    for text in log.splitlines():
        line = json.loads(text)
        if line["event"] == "ready":
            return datetime.datetime.fromisoformat(line["ts"]).timestamp()
    return None


if __name__ == "__main__":
    verdict.run("image", main, namespace=False, limits=[
        f"image <= {IMAGE_MB} MB; ready <= {READY_MS} ms (median) beyond an empty container's start",
        "two builds from the same files have one digest",
    ])
