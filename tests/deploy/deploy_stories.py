"""The stories of `make deploy-test` with the binary that is shipped.

Pods are stopped in the order of a kubelet. A service of systemd stops, crashes, hangs and
shuts down with its machine. Three nested hosts have a Swarm: one is drained, one is lost.
"""


from tests.harness import lab, verdict

STORIES = {
    "kubelet": "pods leave in time, and come back with their votes",
    "systemd": "the service leaves, and is started again after a crash or a hang",
    "swarm": "three hosts keep the quorum while one is drained or lost",
}


def main(show):
    lab.need("docker", "install Docker Engine")
    lab.need("debootstrap", "apt-get install debootstrap")
    for name, promise in STORIES.items():
        show.passes(promise, *lab.module(f"tests.deploy.{name}"), lab.binary())


if __name__ == "__main__":
    verdict.run("deploy-stories", main, namespace=False, limits=list(STORIES.values()))
