"""Three managers and three workers are restarted one by one, and no client loses anything.

Each one gets SIGTERM, and starts again with the same data. The next one follows when it is ready. Meanwhile a client of
etcd, which tries again after an error, and one of dui put 500 times a second, and have leases and locks. A hundred
watches are told of other changes. `etcd-load` has these clients, in `keep.go` and `exact.go`.

Then the same is done as an upgrade: the nodes begin with the latest release.

Each run records the longest gap between two renewals of a lease, and the longest stall of the client's process. If a
lease is lost after a gap below its time to live, the managers have ended it early. After a longer gap, the stall tells
whether the client or the nodes were late.
"""

import datetime
import json
import signal
import time

from tests.compat import build
from tests.compat.releases import RELEASES
from tests.harness import lab, net, nodes, stores, verdict

MANAGERS = WORKERS = 3
LEASES = 1_000
LOCKS = LEASES // 10
PUTS_MIN = 500
# They take a minute: see `changePause` in `etcd-load/exact.go`.
CHANGES = 20_000
TIMEOUT_S = 300
STOP_S = START_S = 30
# Between two restarts.
PAUSE_S = 3


def main(show):
    loader = stores.Loader(show)
    # Without optimisation, a node falls behind this load by more than the time to live of a lease.
    old, new = RELEASES[-1].binary(show.say, build.optimised_binary), lab.binary()
    lab.enter_namespace()
    for name, first in (("restart", new), ("upgrade", old)):
        show.say(f"     {name}:")
        roll(show, loader, show.dir / name, first, new)
        show.end_processes()


def roll(show, loader, directory, first, second):
    """Starts all nodes with the first binary, and restarts them with the second one."""
    show.binary = first
    dui = stores.Dui(show, MANAGERS, directory, 20_000)
    dui.leader()
    ports = [21_000 + stores.PORTS_EACH * number for number in range(WORKERS)]
    workers = {port: dui.worker(port) for port in ports}
    places = [*dui.places, *(f"127.0.0.1:{port}" for port in workers)]
    loader = loader.of(dui)
    keeping, began = loader.start("keep", LEASES, places), time.monotonic()
    changing = loader.begin("exact", CHANGES, places)
    tokens = [token(dui)]
    show.binary = second
    for number, port in enumerate(dui.ports):
        lab.pause(PAUSE_S)
        stop(dui.members[number])
        dui.start(number)
        wait_until_ready(port)
        dui.leader()
        tokens.append(token(dui))
        show.say(f"     m{number} is restarted; the token of the leader is {tokens[-1]}")
    for port, worker in workers.items():
        lab.pause(PAUSE_S)
        stop(worker)
        dui.worker(port)
        wait_until_ready(port)
        show.say(f"     the worker at {port} is restarted")
    show.must(changing.process.wait(0) is None, "there were changes until the last restart")
    watches = changing.result(TIMEOUT_S)
    took = time.monotonic() - began
    keeping.end()
    kept = keeping.result()
    gaps = (f"the longest gap between renewals: {span(kept['unrenewed'])}, with a time to live of {kept['lease_s']} s; "
            f"the longest stall of the client: {span(kept['stalled'])}")
    show.must(kept["puts"] >= PUTS_MIN * took, f"{kept['puts'] / took:.0f} puts a second; at least {PUTS_MIN}")
    wrong = [f"{watch['at']}: {watch['wrong']}" for watch in watches if watch["wrong"]]
    show.must(not wrong, f"{len(watches) - len(wrong)} of {len(watches)} watches tell each of {CHANGES:,} changes "
              "once, in order" + lab.listed(wrong))
    show.must(not kept["failed"], f"{len(kept['failed'])} of {kept['puts']:,} puts failed"
              + lab.listed(kept["failed"]))
    show.must(not kept["lost"], f"{len(kept['lost'])} of {LEASES:,} leases and {LOCKS} locks are lost; {gaps}"
              + lab.listed(kept["lost"]))
    show.must(not kept["back"], f"{len(kept['back'])} times, a revision went back" + lab.listed(kept["back"]))
    show.must(tokens == sorted(tokens), "the token of the leader never went back")


def span(gap):
    """The length of a gap, and its beginning, to be found in the logs of the nodes."""
    began = datetime.datetime.fromtimestamp(gap["began_ms"] / 1000, datetime.UTC)
    return f"{gap['ms'] / 1000:.2f} s from {began:%H:%M:%S} UTC"


def stop(process):
    process.signal(signal.SIGTERM)
    if process.wait(STOP_S) is None:
        raise lab.FellShort(f"a node still runs {STOP_S} s after SIGTERM")


def wait_until_ready(port):
    def is_ready():
        try:
            return nodes.ask(stores.health(port), "GET", "/readyz")[0] == 200
        except OSError:
            return False
    net.wait_for(f"the node at {port} is ready", is_ready, START_S)


def token(dui):
    """The fencing token of the leader."""
    return json.loads(dui.ask(dui.places[0], "GET", "/v1/leader")[1])["revision"]


if __name__ == "__main__":
    verdict.run("rolling", main, namespace=False, limits=[
        f"{MANAGERS} managers and {WORKERS} workers are restarted one by one, while there are {PUTS_MIN} puts a second:",
        f"no put fails, none of {LEASES:,} leases and {LOCKS} locks is lost, 100 watches miss no event",
        "no revision and no token goes back; all this holds in an upgrade too",
    ])
