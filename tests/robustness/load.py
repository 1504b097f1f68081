"""Load: runs clients of the consistent entries on all hosts, and judges what they have learned."""

import time

from tests.harness import histories, lab
from tests.robustness import clients
from tests.robustness.fleet import built, eventually, name, require

# The mean pause of the clients that record a history. It leaves processor time for debug builds.
PAUSE_S = 0.08


class Load:
    """The clients run from now on. The holder of the lock uses the last host."""

    def __init__(self, fleet):
        self.fleet, self.checker = fleet, built("dui-linearizability")
        revision = fleet.put(fleet.hosts[-1], "load", b"begins")
        self.writers = [clients.Writer(host, "consistent") for host in fleet.hosts]
        self.watchers = {host: clients.Watcher(host, revision) for host in fleet.hosts}
        self.holder = clients.Holder(fleet.node(fleet.hosts[-1]))
        self.rivals = [clients.Rival(fleet.node(host)) for host in fleet.voters]
        self.clients = [*self.writers, *self.watchers.values(), self.holder, *self.rivals]
        for client in self.clients:
            client.start()
        self.recording = histories.Recording(fleet, "history", stale=False, pause_s=PAUSE_S)

    def succeeded_at(self):
        """When a write was last acknowledged."""
        return max(writer.succeeded_at for writer in self.writers)

    def wait_all_write(self):
        """Waits until a write succeeds on each host."""
        now = time.monotonic()
        for writer in self.writers:
            eventually(f"a write succeeds at {name(writer.host)}", lambda writer=writer: writer.succeeded_at > now)

    def check(self):
        """Ends the test if a client has seen a broken promise."""
        for client in self.clients:
            require(client.is_alive() or client.stop, "a client has ended by a mistake of its own: see stderr")
            require(not client.wrong, f"at {name(client.host)}" + lab.listed(client.wrong))

    def judge(self, show):
        """Ends the clients, and compares their records with the copy of each manager."""
        self.wait_all_write()
        self.check()
        histories.end(self.writers)
        holds, said = self.recording.end(self.checker)
        show.must(holds and self.recording.count, f"linearizable: {said[-1]}" + lab.listed(said[:-1]))
        copies = [self._judge_copy(show, host) for host in self.fleet.voters]
        show.must(all(copy == copies[0] for copy in copies), f"all managers have the same {len(copies[0]):,} entries")
        ledger = {key: entry for key, entry in copies[0].items() if key.startswith(clients.PREFIX)}
        for watcher in self.watchers.values():
            self._judge_watch(show, watcher, ledger)
        self._judge_lock(show)
        self.check()

    def _judge_copy(self, show, host):
        # Only a leader is sure to answer from its own copy.
        self.fleet.lead(host)
        entries = self.fleet.entries(host, "consistent", clients.PREFIX)
        lost = [key for writer in self.writers for key in writer.lost(entries)]
        count = sum(len(writer.acknowledged) for writer in self.writers)
        show.must(not lost, f"{name(host)} lacks {len(lost)} of {count:,} acknowledged writes" + lab.listed(lost))
        return entries | self.fleet.entries(host, "consistent", self.recording.keys.prefix)

    def _judge_watch(self, show, watcher, ledger):
        what, last = f"the watch at {name(watcher.host)}", max(entry["revision"] for entry in ledger.values())
        eventually(f"{what} reaches revision {last}", lambda: watcher.revision >= last)
        watcher.stop = True
        wrong = [str(revision) for revision in watcher.differences(ledger)]
        counts = f"{len(watcher.seen):,} changes, {len(watcher.compacted)} compactions, {len(wrong)} wrong or missing"
        show.must(watcher.seen and not wrong, f"{what}: {counts}" + lab.listed(wrong))

    def _judge_lock(self, show):
        histories.end([*self.rivals, self.holder])
        tokens = [holder["token"] for holder in self.fleet.get(self.holder.host, clients.LOCK)["holders"]]
        refusals = sum(rival.refusals for rival in self.rivals)
        show.must(
            tokens == [self.holder.lock["token"]] and self.holder.writes and refusals,
            f"the lock has kept its holder: {self.holder.writes:,} guarded writes, {refusals:,} refusals of others",
        )
