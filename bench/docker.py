"""Containers on a separate network are stopped, killed, disconnected and connected again.

The image is the one of `make image`. Each container runs `dui run` as PID 1, without an
init process and with a read-only root. The times come from the logs of the other nodes.
They begin with the Docker command, so they include Docker's own work.
"""

import time

from tests.harness import lab, peers, verdict
from tests.harness.containers import Town, docker, need_image, state

NODES = 3
SAMPLES = verdict.scaled(5)
LEFT_MS, GONE_MS, FAILED_MS, ALIVE_MS = 200, 1_000, 2_000, 3_000


def main(show):
    need_image()
    peers.installed("docker")
    town = Town(show)
    try:
        for _ in range(NODES):
            town.start()
        town.all_see_all()
        stop(show, town)
        kill(show, town)
        cut(show, town)
    finally:
        town.end()


def stop(show, town):
    left, gone, codes = [], [], []
    for _ in range(SAMPLES):
        node = town.live()[0]
        asked = time.time()
        docker("stop", node.container)
        gone.append(lab.ms(time.time() - asked))
        left.append(lab.ms(town.last("member_left", node, asked) - asked))
        codes.append(state(node.container)[1])
        town.remove(node)
        town.start()
        town.all_see_all()
    show.judge("stop: the last of the others shows `left`", left, "ms", worst_max=LEFT_MS)
    show.judge("stop: `docker stop` has returned", gone, "ms", worst_max=GONE_MS)
    show.must(set(codes) == {0}, f"stop: exit codes {codes}")


def kill(show, town):
    failed = []
    for _ in range(SAMPLES):
        node = town.live()[0]
        asked = time.time()
        docker("kill", node.container)
        failed.append(lab.ms(town.last("member_failed", node, asked) - asked))
        town.remove(node)
        town.start()
        town.all_see_all()
    show.judge("kill: the last of the others shows `failed`", failed, "ms", worst_max=FAILED_MS)


def cut(show, town):
    failed, alive = [], []
    for number in range(SAMPLES):
        node = town.live()[number % NODES]
        asked = time.time()
        docker("network", "disconnect", town.network, node.container)
        failed.append(lab.ms(town.last("member_failed", node, asked) - asked))
        asked = time.time()
        docker("network", "connect", town.network, node.container)
        alive.append(lab.ms(town.last("member_alive", node, asked) - asked))
        town.all_see_all()
    show.judge("disconnect: the last of the others shows `failed`", failed, "ms")
    show.judge("connect: the last of the others shows `alive`", alive, "ms", worst_max=ALIVE_MS)


if __name__ == "__main__":
    verdict.run("docker", main, namespace=False, limits=[
        f"{NODES} containers, {SAMPLES} samples each: stop: others show left <= {LEFT_MS} ms, exit 0, gone <= {GONE_MS} ms",
        f"kill: failed <= {FAILED_MS} ms; disconnect: failed, connect: alive <= {ALIVE_MS} ms",
    ])
