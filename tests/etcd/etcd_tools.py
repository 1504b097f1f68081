"""Etcd's own command and OpenStack's library tooz use locks and elections of dui as they use those of etcd.

The stories with etcdctl 3.4 and 3.5 first run on three members of etcd, which proves that they are right. Then they
run on three managers of `dui init`, through a worker. `make-mirror` copies from each of them to the other. The tests
of tooz are in its package. The show `etcd-clients` has the tests of etcd-client for locks and elections.
"""

import shutil
import signal
import subprocess
import sys

from tests.etcd.suites import ETCD3GW, ETCD_PORT, PASSED, PYTEST, Suite, compare
from tests.harness import lab, net, peers, stores, verdict

TOOZ = "tooz==9.2.0"
WITHIN_S = 10
# A command that waits has printed nothing after this time.
WAITS_S = 1
KEYS = 200
WORKER = "127.0.0.1:21000"


def main(show):
    peers.etcd()
    programs = {"etcdctl 3.4": peers.installed("etcdctl"), "etcdctl 3.5": peers.etcdctl()}
    suite = tooz()
    show.binary = lab.binary()
    lab.enter_namespace()
    etcd = stores.Etcd(show, 3, show.dir / "etcd", 22_000)
    dui = stores.Dui(show, 3, show.dir / "dui", 20_000)
    # `make-mirror` of 3.4 cannot log in at its destination.
    plain = stores.Dui(show, 1, show.dir / "plain", 23_000, key_files=True)
    plain.leader()
    etcd.leader()
    dui.leader()
    worker = dui.worker(21_000)
    for version, program in programs.items():
        places = {"etcd": Etcdctl(show, program, etcd.places[0], etcd.access),
                  "dui": Etcdctl(show, program, WORKER, dui.access)}
        for name, etcdctl in places.items():
            for story in (lock, elect):
                play(show, f"{version} {story.__name__} on {name}", story, etcdctl)
        into_dui = Etcdctl(show, program, plain.places[0], plain.access) if version.endswith("3.4") else places["dui"]
        for source, to, copy in (("etcd", "dui", into_dui), ("dui", "etcd", places["etcd"])):
            play(show, f"{version} make-mirror from {source} to {to}", mirror, places[source], copy,
                 f"{version}/{source}/")
    worker.kill()
    dui.end()
    plain.end()
    etcd.end()
    compare(show, suite)


def play(show, what, story, *arguments):
    """A story raises if a step fails, and returns the check of its final state."""
    try:
        holds, text = story(*arguments)
    except lab.FellShort as short:
        holds, text = False, short
    show.must(holds, f"{what}: {text}")


class Etcdctl:
    """The command, for one address."""

    def __init__(self, show, program, place, access):
        self.show, self.argv = show, [program, "--endpoints", access.url(place), *access.etcdctl()]
        self.as_destination = [*access.etcdctl("--dest-"), access.url(place)]

    def run(self, *arguments):
        """Runs a command that must succeed. Returns its output."""
        done = subprocess.run([*self.argv, *arguments], capture_output=True, text=True, timeout=WITHIN_S)
        if done.returncode:
            raise lab.FellShort(f"{' '.join(arguments)}: exit {done.returncode}: {done.stderr[-300:]}")
        return done.stdout

    def start(self, *arguments):
        return Started(self.show, [*self.argv, *arguments])


class Started:
    """A command that runs until it gets a signal."""

    def __init__(self, show, argv):
        self.out = show.dir / f"etcdctl-{len(show.processes)}.out"
        self.out.touch()
        self.process = show.spawn(argv, out=self.out)

    def prints(self, what, text):
        net.wait_for(what, lambda: text in self.out.read_text(), WITHIN_S)

    def waits(self, what):
        lab.pause(WAITS_S)
        if self.out.read_text() or self.process.wait(0) is not None:
            raise lab.FellShort(f"{what} does not wait: {self.out.read_text()!r}")

    def interrupt(self):
        self.process.signal(signal.SIGINT)
        if self.process.wait(WITHIN_S) != 0:
            raise lab.FellShort(f"exit {self.process.exit} after SIGINT")


def lock(etcdctl):
    """A lock is passed on in order: after a release, and after the lease of a killed holder has ended."""
    first = etcdctl.start("lock", "door")
    first.prints("the first one has the lock", "door/")
    second = etcdctl.start("lock", "--ttl", "2", "door")
    second.waits("the second one")
    third = etcdctl.start("lock", "door", "--", "sh", "-c", "echo has $ETCD_LOCK_KEY")
    third.waits("the third one")
    first.interrupt()
    second.prints("the second one has the released lock", "door/")
    third.waits("the third one")
    second.process.kill()
    third.prints("the third one runs its command", "has door/")
    code, left = third.process.wait(WITHIN_S), etcdctl.run("get", "--prefix", "door")
    return code == 0 and not left, f"the command exits with {code}, and leaves the keys {left.split()}"


def elect(etcdctl):
    """A candidate leads after the first one has resigned. An observer sees both."""
    observer = etcdctl.start("elect", "--listen", "chief")
    ann = etcdctl.start("elect", "chief", "ann")
    for process in (ann, observer):
        process.prints("ann leads", "\nann\n")
    bo = etcdctl.start("elect", "chief", "bo")
    bo.waits("the second candidate")
    ann.interrupt()
    for process in (bo, observer):
        process.prints("bo leads", "\nbo\n")
    bo.interrupt()
    observer.interrupt()
    seen = observer.out.read_text().split()[1::2]
    return seen == ["ann", "bo"], f"the observer saw {seen}"


def mirror(source, copy, prefix):
    """The copy gets the keys that exist, and then all later changes."""
    def is_equal():
        return source.run("get", "--prefix", prefix) == copy.run("get", "--prefix", prefix)
    for number in range(KEYS):
        source.run("put", f"{prefix}{number}", "before")
    running = source.start("make-mirror", "--prefix", prefix, "--dest-prefix", prefix, *copy.as_destination)
    net.wait_for("the copy has the first keys", is_equal, WITHIN_S)
    source.run("del", "--prefix", f"{prefix}1")
    for number in range(0, 2 * KEYS, 10):
        source.run("put", f"{prefix}{number}", "after")
    net.wait_for("the copy has the changes", is_equal, WITHIN_S)
    running.process.kill()
    changed = copy.run("get", "--prefix", prefix, "--print-value-only").split().count("after")
    return changed == 2 * KEYS // 10, f"the copy has {changed} of {2 * KEYS // 10} later values"


def tooz():
    """The tests of tooz for groups, leaders and locks, with its driver for etcd3gw."""
    packages = lab.out() / "etcd-tools"
    shutil.rmtree(packages, ignore_errors=True)
    # The tests import the drivers for other stores, too.
    others = "sysv_ipc", "pymemcache", "redis"
    lab.pip("install", "--target", packages, TOOZ, ETCD3GW, *others, "fixtures", "testtools", "pytest")
    tests = packages / "tooz" / "tests"
    argv = [sys.executable, *PYTEST, tests / "test_coordination.py::TestAPI",
            tests / "test_partitioner.py::TestPartitioner"]
    return Suite(TOOZ, 68, argv, PASSED, packages, PYTHONPATH=str(packages),
                 TOOZ_TEST_URL=f"etcd3+http://localhost:{ETCD_PORT}?api_version=v3")


if __name__ == "__main__":
    verdict.run("etcd-tools", main, namespace=False, limits=[
        "etcdctl 3.4 and 3.5: lock and elect work on dui as on etcd, and make-mirror works both ways",
        "all tests of tooz that pass on etcd pass on three managers, through a worker",
    ])
