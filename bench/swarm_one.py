"""The Swarm stack on a Swarm of this one host: how long until there is a leader."""

import os
import subprocess
import time

from tests.harness import lab, net, peers, verdict
from tests.harness.containers import free_subnet, need_image, swarm, swarm_node

SAMPLES = verdict.scaled(3)
LEADER_S = 8
NAME = f"dui-one-{os.getpid()}"
SCRIPTS = lab.REPO / "deploy/swarm"


def main(show):
    need_image()
    peers.installed("docker")
    os.environ.update({"DUI_STACK": NAME, "DUI_NETWORK": NAME, "DUI_SUBNET": f"{free_subnet()}.0/24"})
    samples = []
    with swarm():
        # The first run creates the network and the secrets. Its time does not count.
        net.sh(SCRIPTS / "create-docker-stack.sh", swarm_node())
        for number in range(1, SAMPLES + 1):
            samples.append(deployed())
            show.say(f"     {number}: a leader after {samples[-1]:.1f} s")
        net.sh(SCRIPTS / "remove-docker-stack.sh", "--all")
    show.judge("a Swarm of one host: from create-docker-stack.sh to a leader", samples, "s", worst_max=LEADER_S)


def deployed():
    """Removes the stack and its data, and deploys it again. Returns the time until there was a leader."""
    net.sh(SCRIPTS / "remove-docker-stack.sh")
    net.wait_for("the volume is removed", lambda: subprocess.run(
        ["docker", "volume", "rm", f"{NAME}_data"], capture_output=True).returncode == 0, 60)
    began = time.monotonic()
    net.sh(SCRIPTS / "create-docker-stack.sh")
    return time.monotonic() - began


if __name__ == "__main__":
    verdict.run("swarm-one", main, namespace=False, limits=[
        f"{SAMPLES} stacks of one host: a leader <= {LEADER_S} s after the deployment began",
    ])
