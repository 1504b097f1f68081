"""Stalls: if no write succeeds for 10 s, `dui status` and `dui doctor` must name the cause on each node."""

import concurrent.futures
import json
import pathlib
import threading
import time

from tests.robustness.fleet import eventually, name, require
from tests.robustness.repair import STALL_S

# The names of the conditions that explain a stall.
NO_MAJORITY = {"no_quorum", "voter_down", "voter_unreachable"}
NO_LEADER = NO_MAJORITY | {"no_leader"}
NO_SPACE = {"nospace", "disk_full"}
HUNG_DISK = {"disk_hangs"}
ANY = NO_LEADER | NO_SPACE | HUNG_DISK | {"loading", "catching_up", "repairing", "log_damaged", "log_failed"}
# If a write succeeds this soon after the commands, the cause might have ended before they ran.
ENDING_S = 3


class Stalls(threading.Thread):
    """Examines each stall once. A fault that stops all writes sets `causes` to the right answers."""

    def __init__(self, fleet, load):
        super().__init__(daemon=True)
        self.fleet, self.load, self.stop = fleet, load, False
        self.causes, self.wrong = ANY, []
        # The beginning of each stall that was examined.
        self.examined = []

    def run(self):
        while not self.stop:
            time.sleep(0.2)
            since = self.load.succeeded_at()
            if time.monotonic() - since > STALL_S and since not in self.examined:
                self._examine(since, self.causes)

    def check(self):
        require(self.is_alive(), "the examination of stalls has ended by an error: see stderr")
        require(not self.wrong, f"no write for {STALL_S} s, but " + "; ".join(self.wrong))

    def expect(self, causes, meanwhile=lambda: None):
        """Waits until writes have stalled, and the nodes have named one of these causes."""
        self.causes = causes
        eventually("writes stall", lambda: meanwhile() or self.load.succeeded_at() in self.examined)
        self.causes = ANY
        self.check()

    def _examine(self, since, causes):
        asked = [(node, command) for node in filter(runs, self.fleet.cluster.live) for command in ("status", "doctor")]
        with concurrent.futures.ThreadPoolExecutor(8) as pool:
            answers = list(pool.map(lambda question: self._named(*question), asked))
        time.sleep(ENDING_S)
        if not asked or self.load.succeeded_at() != since:
            return
        for (node, command), named in zip(asked, answers, strict=True):
            if runs(node) and not named & causes:
                self.wrong.append(f"dui {command} at {name(node.host)} names {sorted(named)}")
        self.fleet.show.say(f"       no write for {STALL_S} s: {', '.join(sorted(set().union(*answers)))}")
        self.examined.append(since)

    def _named(self, node, command):
        done = self.fleet.dui(node.host, command, "--json")
        with open(self.fleet.show.dir / "stalls.txt", "a", encoding="utf-8") as notes:
            notes.write(f"{time.strftime('%T')} {command} at {name(node.host)}: {done.stdout}{done.stderr}\n")
        rows, field = ("conditions", "name") if command == "status" else ("findings", "code")
        return {row[field] for row in json.loads(done.stdout or "{}").get(rows, [])}


def runs(node):
    """Whether a node listens, and is neither paused nor ended."""
    try:
        state = pathlib.Path(f"/proc/{node.process.pid}/stat").read_text().rpartition(")")[2].split()[0]
    except OSError:
        return False
    return bool(node.ready) and state not in "TZ"
