"""Full memory: managers with a nearly full store survive in the memory that docs/production.md asks for.

Each of three managers runs in a memory cgroup without swap. The hardest phase is the last one: a
follower that holds a whole old state gets a whole new one, while the leader takes more writes.
"""

import argparse
import contextlib
import math
import os
import pathlib
import re
import signal
import tempfile
import time
from base64 import b64encode
from collections.abc import Callable, Iterator

from tests.harness import lab, net, nodes, scales, stores, verdict

MIB = 1 << 20
DATA_MIB = 1_024
VALUE_BYTES = 4_096
# What the quota counts beside a value: the key of `etcd-load`, and a fixed overhead.
ENTRY_BYTES = 39 + 64
# The formula of docs/production.md.
QUOTAS, BASE_MIB = 2, 816
MANAGERS = range(3)
WAIT_S = 600


class Cgroup:
    """A new memory cgroup, of version 1 or 2."""

    def __init__(self, name: str) -> None:
        root = pathlib.Path("/sys/fs/cgroup")
        own = dict(re.findall(r"^\d+:(.*?):/(.*)", pathlib.Path("/proc/self/cgroup").read_text(), re.MULTILINE))
        self.is_v1 = "memory" in own
        # In version 2, a group with processes cannot limit its children. So the new group is a sibling of ours.
        self.path = (root / "memory" / own["memory"] if self.is_v1 else root / os.path.dirname(own[""])) / name
        self.path.mkdir()

    def limit(self, mib: int) -> None:
        (self.path / ("memory.limit_in_bytes" if self.is_v1 else "memory.max")).write_text(str(mib * MIB))
        (self.path / ("memory.swappiness" if self.is_v1 else "memory.swap.max")).write_text("0")

    def inside(self, *argv: object) -> list[object]:
        """The command joins before it allocates, because memory does not move with a process."""
        return ["/bin/sh", "-c", 'echo $$ > "$0" && exec "$@"', self.path / "cgroup.procs", *argv]

    def oom_kills(self) -> int:
        words = (self.path / ("memory.oom_control" if self.is_v1 else "memory.events")).read_text().split()
        return int(words[words.index("oom_kill") + 1])


class Managers(stores.Dui):
    """A manager in each cgroup, and the load on them."""

    def __init__(self, show: verdict.Show, disk: str, cgroups: list[Cgroup], chosen: argparse.Namespace) -> None:
        self.cgroups = cgroups
        self.loader = stores.Loader(show)
        self.value_bytes = chosen.value_bytes
        self.keys = chosen.data_mib * MIB // (chosen.value_bytes + ENTRY_BYTES) + 1
        self.quota_mib = quota_mib(chosen)
        # The managers that should run now.
        self.running: set[int] = set()
        super().__init__(show, len(cgroups), f"{disk}/dui", 20_000, ("--quota-bytes", self.quota_mib * MIB))

    def command(self, number: int) -> list[object]:
        return self.cgroups[number].inside(*super().command(number))

    def start(self, number: int) -> None:
        super().start(number)
        self.running.add(number)

    def stop(self, number: int, how: signal.Signals) -> None:
        self.running.remove(number)
        self.members[number].signal(how)
        code = self.members[number].wait(WAIT_S)
        self.show.must(code == (0 if how == signal.SIGTERM else -how), f"m{number} ends at {how.name}: {code}")

    def unplanned_exits(self) -> list[str]:
        codes = {number: self.members[number].wait(0) for number in self.running}
        return [f"m{number} with {code}" for number, code in codes.items() if code is not None]

    def wait(self, what: str, condition: Callable[[], object]) -> None:
        net.wait_for(what, lambda: self.unplanned_exits() or condition(), WAIT_S)
        if self.unplanned_exits():
            raise lab.FellShort(f"a manager has ended before {what}")

    def metric(self, number: int, name: str) -> int:
        """0 while a manager starts."""
        try:
            text = nodes.ask(stores.health(self.ports[number]), "GET", "/metrics")[1].decode()
        except OSError:
            return 0
        found = re.search(rf"^dui_{name} (\d+)", text, re.MULTILINE)
        return int(found[1]) if found else 0

    def applied(self, number: int) -> int:
        return self.metric(number, "raft_log_applied")

    def settle(self) -> int:
        """Waits until the running managers have applied the same records. Returns the leader."""
        def leaders() -> list[int]:
            return [number for number in self.running if self.metric(number, "is_leader")]

        self.wait("all managers are current", lambda: leaders() and len(set(map(self.applied, self.running))) == 1)
        return net.wait_for("a manager leads", leaders)[0]

    def write_all(self, at: int, until: Callable[[], bool] = lambda: True, what: str = "all keys are written") -> None:
        """Writes each key at full speed, and repeats this until the condition holds."""
        def write() -> bool:
            self.loader.of(self).begin("fill", self.keys, [self.places[at]], "-size", self.value_bytes).result(WAIT_S)
            return until()

        self.wait(what, write)

    @contextlib.contextmanager
    def phase(self, name: str) -> Iterator[None]:
        """Reports the peaks of memory, by the roles at the end. Of two followers, the larger one counts."""
        began = time.monotonic()
        for number in self.running:
            # Resets VmHWM. Samples would miss a short peak.
            pathlib.Path(f"/proc/{self.members[number].pid}/clear_refs").write_text("5")
        yield
        leader = self.settle()
        peaks = {number: peak_anonymous_mib(self.members[number].pid) for number in sorted(self.running)}
        self.show.say(f"     {name}: {time.monotonic() - began:.0f} s, m{leader} leads; "
                      + ", ".join(f"m{number} {mib:,.0f} MiB" for number, mib in peaks.items()))
        of_leader = peaks.pop(leader)
        for role, mib in ("the leader", of_leader), ("a follower", max(peaks.values())):
            what, quotas = f"{name}: peak anonymous memory of {role}", mib / self.quota_mib
            self.show.figure(what, "× the quota", [quotas])
            self.show.aim(quotas <= QUOTAS, f"{what}: {quotas:.2f} × the quota; aim {QUOTAS}")


def peak_anonymous_mib(pid: int) -> float:
    """The kernel keeps only the peak of all resident pages. Those of the binary hardly change."""
    return scales.memory_mib(pid, "VmHWM") - scales.memory_mib(pid, "RssFile")


def quota_mib(chosen: argparse.Namespace) -> int:
    return math.ceil(chosen.data_mib * 9 / 8)


def limit_mib(chosen: argparse.Namespace) -> int:
    return QUOTAS * quota_mib(chosen) + BASE_MIB


def play(show: verdict.Show, dui: Managers, data_mib: int) -> None:
    with dui.phase("fill"):
        dui.write_all(dui.leader())
    stored, quota = (dui.metric(dui.leader(), name) / MIB for name in ("store_bytes", "store_quota_bytes"))
    show.must(stored >= data_mib and quota == dui.quota_mib,
              f"{dui.keys:,} entries take {stored:,.0f} MiB of a quota of {quota:,.0f} MiB")
    with dui.phase("overwrites"):
        dui.write_all(dui.leader())
    killed = dui.leader()
    dui.stop(killed, signal.SIGKILL)
    with dui.phase("restart after kill -9"):
        dui.start(killed)
    install_snapshot(show, dui)
    compare_copies(show, dui)


def install_snapshot(show: verdict.Show, dui: Managers) -> None:
    leader = dui.leader()
    follower = (leader + 1) % dui.count
    dui.stop(follower, signal.SIGTERM)
    stopped_at = dui.metric(leader, "raft_log_last")

    def log_files() -> set[pathlib.Path]:
        return set(dui.directory.glob(f"{leader}/raft/*/log-*"))

    with dui.phase("overwrites without one follower"):
        # A log file is removed when its last record is purged.
        old = log_files()
        dui.write_all(leader, lambda: not old & log_files(), "the leader purges the follower's next records")
    started_at = dui.applied(leader)
    with dui.phase("install of a snapshot during overwrites"):
        dui.start(follower)
        dui.write_all(leader, lambda: dui.applied(follower) >= started_at, "the follower has what it missed")
    # Only a snapshot takes a manager past records that it has never appended.
    advanced, appended = dui.applied(follower) - stopped_at, dui.metric(follower, "raft_appended_records_total")
    missed = started_at - stopped_at
    show.must(advanced - appended > missed / 2, f"m{follower} has installed a snapshot: it missed {missed:,} "
              f"records, advanced by {advanced:,}, and appended {appended:,}")


def compare_copies(show: verdict.Show, dui: Managers) -> None:
    answers = [dui.call(place, "maintenance/hashkv") for place in dui.places]
    hashes = [f"{answer['hash']} at revision {answer['hash_revision']}" for answer in answers]
    show.must(len(set(hashes)) == 1, "all copies have the same hash" + nodes.listed(hashes))
    request = {"key": b64encode(b"fill/").decode(), "range_end": b64encode(b"fill0").decode(),
               "count_only": True, "serializable": True}
    counts = [int(dui.call(place, "kv/range", request).get("count", 0)) for place in dui.places]
    show.must(set(counts) == {dui.keys}, f"all copies have {dui.keys:,} entries: {counts}")


def main(show: verdict.Show, chosen: argparse.Namespace) -> None:
    with contextlib.ExitStack() as cleanup:
        cgroups = []
        for number in MANAGERS:
            cgroup = Cgroup(f"{show.dir.name}-{number}")
            cleanup.callback(cgroup.path.rmdir)
            cgroups.append(cgroup)
            if not chosen.no_limit:
                cgroup.limit(limit_mib(chosen))
        # The show's own directory is in memory, where files would count against the limit.
        disk = cleanup.enter_context(tempfile.TemporaryDirectory(prefix="full-memory-", dir=lab.out()))
        cleanup.callback(show.end_processes)
        dui = Managers(show, disk, cgroups, chosen)
        try:
            play(show, dui, chosen.data_mib)
        finally:
            kills, exits = [cgroup.oom_kills() for cgroup in cgroups], dui.unplanned_exits()
            show.must(not any(kills), f"no OOM kill in any cgroup: {kills}")
            show.must(not exits, "no unplanned exit" + nodes.listed(exits))


if __name__ == "__main__":
    parser = argparse.ArgumentParser(prog="python3 -m tests.managers.full_memory", description=__doc__,
                                     epilog="Any other value than the default makes a trial.")
    parser.add_argument("--data-mib", type=int, default=DATA_MIB,
                        help="the live entries, as the quota counts them (default: %(default)s)")
    parser.add_argument("--value-bytes", type=int, default=VALUE_BYTES, help="one value (default: %(default)s)")
    parser.add_argument("--no-limit", action="store_true", help="measure the memory, and do not limit it")
    options = parser.parse_args()
    if options != parser.parse_args([]):
        verdict.trial(f"a full run has {DATA_MIB:,} MiB in values of {VALUE_BYTES:,} bytes, and a memory limit")
    verdict.run("full-memory", lambda show: main(show, options), limits=[
        f"{options.data_mib:,} MiB of entries with values of {options.value_bytes:,} bytes; "
        f"a quota of {quota_mib(options):,} MiB",
        "no memory limit" if options.no_limit else f"{limit_mib(options):,} MiB for each manager, without swap",
    ])
