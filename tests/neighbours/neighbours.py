"""A token sends the costliest request of each route and method in a loop, and no other client loses anything.

It has 100,000 keys, and 200 connections to the leader, a follower and a worker. If its requests come to take seconds
or to wait, the loop outlasts the time to live of a lock. Otherwise it ends after a second.
"""

import argparse
import json
import time

from tests.harness import busy, lab, net, verdict
from tests.neighbours import costly
from tests.neighbours.scene import PATIENCE_S, Quiet, Scene

KEYS, CONNECTIONS = 100_000, 200
SHORT_S, LONG_S = 1, 11


def is_busy(row):
    """Requests that only wait cost nothing after their start. `play` itself makes two leases."""
    return row["cost_ms"] or row["watches"] or row["leases"] > 2


def play(scene, quiet, route, connections):
    """Floods one route with a new token, and revokes that. Raises if the quiet client is harmed."""
    name = f"batch{len(scene.show.processes)}"
    access = scene.token(name, "batch/", "--service", "batch")
    lease = scene.json(access, "POST", "/v1/leases?ttl=60s")["id"]
    session = scene.json(access, "PUT", "/v1/session/create", '{"TTL": "30s"}')["ID"]
    for place in scene.everywhere:
        instance = json.dumps({"Name": "batch", "Check": {"TTL": "1h"}})
        scene.send(access, "PUT", "/v1/agent/service/register", instance, place)
    flood = busy.flood(scene.show, access, scene.everywhere, costly.requests(lease, session)[route], connections)
    began, slowest = time.monotonic(), 0

    def has_lasted():
        nonlocal slowest
        slowest = max(slowest, quiet.check())
        seen, seconds = flood.report(), time.monotonic() - began
        is_quick = sum(seen["answers"].values()) > connections * seconds
        return seconds > (SHORT_S if is_quick else LONG_S) and seen

    try:
        seen = net.wait_for(f"the end of {route}", has_lasted, PATIENCE_S)
        net.wait_for(f"top names {name}", lambda: quiet.check() and any(
            it["name"] == name and is_busy(it) for it in scene.top()["clients"]), PATIENCE_S)
        scene.dui("token", "revoke", name)
    finally:
        flood.end()
    quiet.check()
    return f"{seen['answers']}, the slowest in {seen['slowest_s']:.1f} s; another client's put in {slowest:.2f} s"


def main(show, routes):
    scene = Scene(show, "--quota-bytes", "512MiB")
    quiet = Quiet(scene)
    for route in routes:
        if scene.json(scene.access, "GET", f"/v1/consistent:count?prefix={busy.PREFIX}")["count"] < KEYS:
            for part in range(10):
                scene.fill(KEYS // 10, prefix=f"{busy.PREFIX}{part}")
                quiet.check()
        try:
            harm, seen = None, play(scene, quiet, route, CONNECTIONS)
        except (lab.FellShort, OSError) as error:
            harm = seen = error
        show.must(harm is None, f"{route}: {seen}")
        if harm:
            quiet = quiet.anew()


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("parts", nargs="*", help="only the routes with one of these texts, as a trial")
    parts = parser.parse_args().parts
    if parts:
        verdict.trial("some routes are left out")
    chosen = [it for it in costly.requests() if not parts or any(part in it for part in parts)]
    verdict.run("neighbours", lambda show: main(show, chosen), limits=[
        "beside each request: no lock, session or watch is lost, no put fails, and there is no election",
        "`dui top` names the token, and `dui token revoke` succeeds",
    ])
