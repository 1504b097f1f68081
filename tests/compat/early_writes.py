"""Early writes: a client uses consistent entries while the last manager still runs a release.

Two of three managers are upgraded. The client puts a key, takes a lock, and puts 12,000 times, which causes
snapshots. Then the third manager is upgraded, and leads. A release without consistent entries would drop them
from a snapshot. So in that case the cluster must refuse the requests by name, and accept them after the upgrade.
"""

import concurrent.futures
import json

from tests.compat.rolling import wait_newest_version
from tests.harness import lab
from tests.robustness.fleet import name

PUTS = 12_000
ACQUIRE = "/v1/locks/early/acquire?lease="
# The words that a refusal must contain.
NAMED = (b"consistent entries", b"version")


def play(fleet, release, new):
    first, second, third = fleet.voters
    fleet.restart(first, new)
    fleet.restart(second, new)
    fleet.lead(first)
    early = Requests(fleet, first)
    if release.has_consistent_entries:
        early.must_be_accepted("before the last upgrade")
    else:
        named = [text for text in early.refusals if all(word in text.lower() for word in NAMED)]
        said = f"{len(named):,} of {early.count:,} requests are refused by name: {early.refusals[:1]}"
        fleet.show.must(len(named) == early.count, said)
    fleet.restart(third, new)
    early.must_be_kept(third)
    wait_newest_version(fleet)
    if not early.revisions:
        late = Requests(fleet, third)
        late.must_be_accepted("after the last upgrade")
        fleet.restart(second)
        late.must_be_kept(second)


class Requests:
    """Sends the requests of the client to one node, and remembers the answers."""

    def __init__(self, fleet, host):
        self.fleet, self.node, self.refusals, self.revisions = fleet, fleet.node(host), [], {}
        self._put("key")
        lease = self._send("POST", "/v1/leases?ttl=1h")
        self.lock = self._send("POST", ACQUIRE + (lease["id"] if lease else "1"))
        with concurrent.futures.ThreadPoolExecutor(8) as pool:
            list(pool.map(self._put, range(PUTS)))
        self.count = PUTS + 3

    def must_be_accepted(self, when):
        said = f"{when}, {len(self.refusals):,} of {self.count:,} requests are refused"
        self.fleet.show.must(not self.refusals, said + lab.listed([text.decode() for text in self.refusals[:1]]))

    def must_be_kept(self, host):
        """This manager leads, and has exactly the acknowledged writes."""
        fleet, must = self.fleet, self.fleet.show.must
        fleet.lead(host)
        revision, last = fleet.put(host, "next", b"1"), max(self.revisions.values(), default=0)
        found = {key: entry["revision"] for key, entry in fleet.entries(host, "consistent", "puts/").items()}
        must(found == self.revisions, f"{name(host)} leads, and has {len(found):,} of {len(self.revisions):,} keys")
        must(revision > last, f"revision {revision:,} follows {last:,}")
        if self.lock:
            status, _ = fleet.node(host).answer("POST", ACQUIRE + fleet.node(host).post("/v1/leases?ttl=1h")["id"])
            must(status == 409, f"a second request for the lock gets the status {status}")

    def _put(self, key):
        if done := self._send("PUT", f"/v1/consistent/puts/{key}"):
            self.revisions[done["key"]] = done["revision"]

    def _send(self, method, path):
        status, text = self.node.answer(method, path, b"1")
        if status in (200, 201):
            return json.loads(text)
        self.refusals.append(text)
        return None
