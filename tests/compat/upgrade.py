"""Upgrade: clusters of each release are upgraded to this build, and lose nothing.

The ways that begin with `init` have a cluster of `dui init`, with TLS and tokens. The others have key files.
`DUI_BIN` selects the binary to upgrade to. The releases are built once, below the target directory.
"""

import argparse

from tests.compat import early_writes
from tests.compat.held import Held
from tests.compat.releases import RELEASES
from tests.compat.rolling import Rolling
from tests.compat.rolling_hosts import RollingHosts
from tests.harness import lab, net, verdict
from tests.robustness.fleet import Fleet, binary

WAYS = ["rolling", "at-once", "early-writes", "init-rolling", "init-at-once", "init-held"]


def main(show, options):
    # A build can need the network, so it comes before the first namespace.
    olds = {release: release.binary(show.say) for release in RELEASES if release.commit in options.releases}
    new, top = binary(), show.dir
    for release, old in olds.items():
        for way in (way for way in options.ways if release.has_init or not way.startswith("init")):
            show.say(f"     from {release.commit}, {way}:")
            show.binary, show.dir = old, top / f"{release.commit}-{way}"
            show.dir.mkdir()
            try:
                upgrade(show, way, release, old, new)
            finally:
                show.end_processes()
                show.dir = top


def upgrade(show, way, release, old, new):
    lab.enter_namespace()
    hosts = net.hosts(show, 4 if way.endswith(("rolling", "held")) else 3)
    fleet = Fleet(show, hosts, key_files=not way.startswith("init"))
    fleet.begin()
    if way == "rolling":
        Rolling(fleet, release, old, new).play()
    elif way == "init-rolling":
        RollingHosts(fleet, release, old, new).play()
    elif way == "init-held":
        Held(fleet, release, old, new).play()
    elif way.endswith("at-once"):
        Rolling(fleet, release, old, new).play_at_once()
    else:
        early_writes.play(fleet, release, new)


if __name__ == "__main__":
    commits = [release.commit for release in RELEASES]
    parser = argparse.ArgumentParser(prog="python3 -m tests.compat.upgrade", description=__doc__)
    parser.add_argument("--releases", nargs="+", choices=commits, default=commits)
    parser.add_argument("--ways", nargs="+", choices=WAYS, default=WAYS)
    chosen = parser.parse_args()
    limits = ["after an upgrade under load, everything is equal; until the version rises, a manager can go back"]
    verdict.run("upgrade", lambda show: main(show, chosen), limits, namespace=False)
