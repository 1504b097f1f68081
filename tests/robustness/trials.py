"""Trials: each one causes a fault in a whole cluster under load, checks the reaction, and removes the cause.

No trial runs a command that repairs the cluster.
"""

import contextlib
import errno
import json
import os
import shutil
import time

from tests.harness import faults, histories, lab, net
from tests.robustness import damage, nested, repair, snapshots, stalls
from tests.robustness.fleet import eventually, name, require

LARGE = b"x" * (500 << 10)
LAG_BYTES = 60_000_000
# At this rate, the voter needs 16 s to catch up. So it is noticed if the voter is ready too early.
LAG_RATE = "30mbit"
SMALL_DISK_BYTES = 128 << 20
# While a majority is healthy, writes must succeed again within this time.
RESUMED_S = 30
# A watch must end or go on within this time after its node has lost the log.
SILENT_S = 10
ALL = {}


def trial(function):
    ALL[function.__name__] = function
    return function


class Trials:
    def __init__(self, fleet, load, examiner, outcasts):
        self.fleet, self.load, self.stalls, self.chance = fleet, load, examiner, fleet.chance
        self.worker, self.outcasts = fleet.hosts[-1], outcasts
        # The host whose copy this trial has damaged.
        self.damaged, self.began = None, time.time()

    def check(self):
        """A copy that nobody has damaged must need no repair. Otherwise a repair could hide a fault of dui."""
        self.fleet.cluster.read()
        for node in self.fleet.cluster.all:
            found = [line for line in node.events("copy_damaged") if line["at"] > self.began]
            require(node.host is self.damaged or not found, f"{node.log} reports damage without a cause: {found}")

    @trial
    def deep_txn(self):
        host = self.chance.choice(self.fleet.hosts)
        nested.require_refusal(host)
        eventually("the deepest request succeeds", lambda: nested.send(host, nested.LEVELS_MAX, "deep")[0] == nested.OK)

    @trial
    def flipped_log(self):
        self._damage_after_stop(damage.flip_in_log)

    @trial
    def flipped_snapshot(self):
        snapshots.force(self.fleet)
        self._damage_after_stop(damage.flip_in_snapshot)

    @trial
    def cut_log_after_stop(self):
        self._damage_after_stop(damage.cut_log)

    @trial
    def cut_log_after_kill(self):
        host = self.damaged = self._victim()
        self.fleet.crash(host)
        self._writes_go_on()
        damage.cut_log(self.fleet.directory(host), self.chance)
        repair.start_outdated(self.fleet, host)
        self._stop_next(host)

    @trial
    def older_directory(self):
        host = self.damaged = self._victim()
        self.fleet.stop(host)
        copy = shutil.copytree(self.fleet.directory(host), self.fleet.show.dir / "copy")
        self.fleet.start(host)
        self.load.wait_all_write()
        self.fleet.wait_whole()
        self.fleet.stop(host)
        self._writes_go_on()
        damage.put_back(copy, self.fleet.directory(host))
        repair.start_outdated(self.fleet, host)
        self._stop_next(host)

    @trial
    def changed_memory(self):
        self.damaged = self._victim()
        repair.diverge(self.fleet, self.damaged, is_elected=False)

    @trial
    def changed_memory_then_lead(self):
        self.damaged = self.chance.choice(self.fleet.followers())
        repair.diverge(self.fleet, self.damaged, is_elected=True)

    @trial
    def lagging_voter(self):
        host = self._victim()
        self.fleet.stop(host)
        for number in range(LAG_BYTES // len(LARGE) + 1):
            self.fleet.put(self.fleet.leader(), f"large/{number}", LARGE)
        net.sh(
            "tc", "qdisc", "add", "dev", host.port, "root", "tbf", "rate", LAG_RATE, "burst", "128k", "limit", "512k"
        )
        repair.start_outdated(self.fleet, host)
        self._stop_next(host)
        net.sh("tc", "qdisc", "delete", "dev", host.port, "root")
        self._delete_large()

    @trial
    def rolling_restart(self):
        order = self.chance.sample(self.fleet.voters, 3)
        self.fleet.restart(order[0])
        repair.stop_next(self.fleet, order[0], order[1])
        repair.stop_next(self.fleet, order[1], order[2])
        self.fleet.restart(self.worker)

    @trial
    def full_disk(self):
        with self._filled([self._victim()], left_bytes=0):
            self._use_preallocated_space()
            # The cluster can go on, or refuse writes and say why. Reads and deletes must work.
            lab.pause(2 * repair.STALL_S)
            self._way_out_is_open()

    @trial
    def all_disks_full(self):
        with self._filled(self.fleet.voters, left_bytes=0) as fill_again:
            self._use_preallocated_space()
            # A manager that removes old files makes room, on which writes can go on for minutes.
            self.stalls.expect(stalls.NO_SPACE, meanwhile=fill_again)

    @trial
    def small_disks(self):
        with self._filled(self.fleet.voters, left_bytes=SMALL_DISK_BYTES):
            for _ in range(2 * SMALL_DISK_BYTES // len(LARGE)):
                self.fleet.put(self.fleet.leader(), "large/0", LARGE)
            self._way_out_is_open()
            self._writes_go_on()
        self._delete_large()

    @trial
    def frozen_leader(self):
        host = self.fleet.leader()
        with self._frozen([host]):
            eventually(f"{name(host)} is unready", lambda: self.fleet.readiness(host)[0] == 503, RESUMED_S)
            eventually("another manager leads", lambda: self.fleet.leader() is not host, RESUMED_S)
            self._writes_go_on()

    @trial
    def frozen_majority(self):
        with self._frozen(self.chance.sample(self.fleet.voters, 2)):
            self.stalls.expect(stalls.HUNG_DISK)

    @trial
    def cut_off(self):
        host = self._victim()
        self._cut(host, [other for other in self.fleet.hosts if other is not host])

    @trial
    def cut_from_leader(self):
        self._cut(self.chance.choice(self.fleet.followers()), [self.fleet.leader()])

    @trial
    def cut_one_way(self):
        self._survive(faults.cut_one_way)

    @trial
    def cut_all(self):
        net.partition(self.fleet.voters, self.fleet.voters)
        self.stalls.expect(stalls.NO_LEADER)
        net.heal()

    @trial
    def paused(self):
        self._survive(faults.stop)

    @trial
    def paused_majority(self):
        with repair.paused(self.fleet, *self.chance.sample(self.fleet.voters, 2)):
            self.stalls.expect(stalls.NO_MAJORITY)

    @trial
    def kill(self):
        self._survive(faults.kill)

    @trial
    def kill_all(self):
        with faults.kill_all(self.fleet):
            lab.pause(self.chance.uniform(0, 3))

    @trial
    def expel_and_kill(self):
        with self._guest() as guest:
            self.outcasts.shut_out(guest, self.fleet.leader())
            self._survive(faults.kill)

    @trial
    def expel_and_kill_all(self):
        with self._guest() as guest:
            self.outcasts.shut_out(guest, self.chance.choice(self.fleet.voters))
            # The change of the key has three steps, of half a second each.
            lab.pause(self.chance.uniform(0, 1.5))
            self.kill_all()

    @trial
    def expel_while_cut_off(self):
        host = self.chance.choice(self.fleet.hosts)
        others = [other for other in self.fleet.hosts if other is not host]
        with self._guest() as guest:
            net.partition([host], [*others, guest.node.host])
            self.outcasts.shut_out(guest, others[0])
            self.outcasts.wait_new_key(guest, others)
            net.heal()

    @trial
    def expel_then_older_directory(self):
        """A manager returns with files in which the guest is a member, and its token is valid."""
        with self._guest() as guest:
            host = self.damaged = self._victim()
            self.fleet.stop(host)
            copy = shutil.copytree(self.fleet.directory(host), self.fleet.show.dir / "copy")
            self.fleet.start(host)
            self.fleet.wait_whole()
            self.outcasts.shut_out(guest, host)
            self.outcasts.wait_new_key(guest, self.fleet.hosts)
            self.fleet.stop(host)
            damage.put_back(copy, self.fleet.directory(host))
            repair.start_outdated(self.fleet, host)

    @contextlib.contextmanager
    def _guest(self):
        guest = self.outcasts.admit()
        yield guest
        self.fleet.wait_whole()
        self.outcasts.confirm(guest)

    def _victim(self):
        host = self.fleet.victim().host
        self.fleet.show.say(f"       {name(host)}, {'the leader' if host is self.fleet.leader() else 'a follower'}")
        return host

    def _writes_go_on(self):
        return self.fleet.put(self.worker, "during-a-fault", b"1", RESUMED_S)

    def _stop_next(self, host):
        # Keep the leader. A new one would forget what this voter has acknowledged, and so hide a shortened log.
        repair.stop_next(self.fleet, host, next(one for one in self.fleet.followers() if one is not host))

    def _survive(self, fault):
        with fault(self.fleet) as what:
            self.fleet.show.say(f"       {what}")
            self._writes_go_on()
            lab.pause(self.chance.uniform(0, 5))

    def _damage_after_stop(self, change):
        host = self.damaged = self._victim()
        self.fleet.stop(host)
        repair.start_damaged(self.fleet, host, change(self.fleet.directory(host), self.chance))
        self._stop_next(host)

    def _cut(self, host, others):
        watcher = self.load.watchers[host]
        net.partition([host], others)
        cut_at, revision = time.monotonic(), self._writes_go_on()

        def is_not_stale():
            opened_at = watcher.opened_at
            return opened_at is None or opened_at > cut_at or watcher.revision > revision

        eventually(f"the watch at {name(host)} ends or goes on", is_not_stale, SILENT_S)
        net.heal()

    def _use_preallocated_space(self):
        """A log file has some space in reserve. A large write needs more, whether it succeeds or not."""
        with contextlib.suppress(lab.FellShort):
            self.fleet.node(self.worker).put("/v1/consistent/large/0", LARGE)

    def _way_out_is_open(self):
        node = self.fleet.node(self.worker)
        self.fleet.get(self.worker, "/v1/consistent/load")
        eventually("a delete succeeds", lambda: node.answer("DELETE", "/v1/consistent/large/0")[0] in (200, 404))
        self.fleet.succeed(self.worker, "backup", self.fleet.show.dir / "backup")

    def _delete_large(self):
        """Keeps the state small for the next trials."""
        node = self.fleet.node(self.worker)
        keys = json.dumps({"key": histories.coded("large/"), "range_end": histories.coded("large0")})
        eventually("a delete succeeds", lambda: node.post("/v3/kv/deleterange", keys))
        eventually("a compaction succeeds", lambda: node.post(f"/v1/consistent:compact?rev={self._writes_go_on()}"))

    @contextlib.contextmanager
    def _filled(self, hosts, left_bytes):
        fillers = [self._mount_point(host) / "filler" for host in hosts]

        def fill_all():
            for filler in fillers:
                fill(filler, left_bytes)

        fill_all()
        yield fill_all
        for filler in fillers:
            filler.unlink()

    @contextlib.contextmanager
    def _frozen(self, hosts):
        # A process that waits for a frozen disk cannot be killed. So thaw after an error too.
        with contextlib.ExitStack() as frozen:
            for place in map(self._mount_point, hosts):
                net.sh("fsfreeze", "--freeze", place)
                frozen.callback(net.sh, "fsfreeze", "--unfreeze", place)
            yield

    def _mount_point(self, host):
        place = self.fleet.directory(host)
        require(place.is_mount(), f"{place} is not a disk of its own")
        return place


def fill(path, left_bytes):
    """Lets a file take all free space of its disk, except `left_bytes`."""
    with open(path, "ab") as file:
        while (excess := shutil.disk_usage(path).free - left_bytes) > 0:
            try:
                os.posix_fallocate(file.fileno(), path.stat().st_size, excess)
            except OSError as error:
                if error.errno != errno.ENOSPC:
                    raise
                return
