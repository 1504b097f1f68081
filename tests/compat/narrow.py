"""A leader whose link drops large packets gives way in time, although its followers run 0.3.0.

They do not say whether they wait for their disks, so only the leader's own test of its links can tell.
"""

import time

from tests.compat.releases import RELEASES
from tests.harness import faults, lab, net, verdict
from tests.health.ward import Ward
from tests.robustness.fleet import binary

RELEASE = next(release for release in RELEASES if release.commit == "0aa44f28")
PAUSE_S_MAX, LARGE = 10, "v" * 2_000


def main(show):
    old, show.binary = str(RELEASE.binary(show.say)), binary()
    lab.enter_namespace()
    ward = Ward(show, net.hosts(show, 4))
    leader, *others = ward.hosts
    ward.binaries |= dict.fromkeys(ward.hosts[:3], old)
    ward.begin()
    ward.binaries[leader] = show.binary
    ward.restart(leader)
    ward.wait_whole()
    # The fault begins at different times between two tests of the links.
    for phase in range(3):
        ward.lead(leader)
        lab.pause(phase)
        with ward.locking(others) as lost, faults.narrowed(leader):
            began = time.monotonic()
            ward.dui(leader, "put", "--consistent", "large", LARGE)
            ward.put(others[0], "large", LARGE.encode())
            pause = time.monotonic() - began
            lab.pause(PAUSE_S_MAX)
        show.must(pause < PAUSE_S_MAX and not lost, f"writes pause for {pause:.1f} s; lost locks: {lost}")
        ward.restart(leader)
        ward.wait_whole()


if __name__ == "__main__":
    verdict.run("narrow", main, [f"writes resume within {PAUSE_S_MAX} s, and no lock is lost"], namespace=False)
