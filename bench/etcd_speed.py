"""Consistent entries beside etcd: rate, latency, CPU time and memory, with one condition changed at a time.

Each member has a network namespace of its own, and all sync to one disk. `loads.CASES` has the cases, each on new
clusters. Every client has its own connection, and one request for a random key in flight.

- A sample is a fixed number of requests, and lasts a few seconds at most. So a median can miss rare work, such as a
  snapshot. The stores take turns.
- CPU is the user and kernel time of all members for one request, until they are idle again. The load shares the cores
  with the members, so the rate alone understates a difference.
- A light gRPC client makes the puts and gets, and checks each status. All else uses etcd's Go client 3.4.
- Two floors show what the machine allows. An "empty call" is gRPC's health check at dui: it passes the HTTP server, and
  neither the store nor another member. "One sync" writes one value to a file that need not grow, and calls `fdatasync`.
- A round trip applies only between the members. A process holds each packet, and takes some of the CPU time.
- "Encrypted" means TLS for clients. Between members, etcd uses TLS, and dui its cluster key.
"""

import argparse

from bench import loads, rivals
from bench.rivals import Rival
from tests.harness import lab, peers, scales, verdict

# Ratios of dui to etcd, by case, operation and quantity.
AIMS = {
    **{(case, operation, "CPU"): 0.33 for case in ("base", "one-member") for operation in ("put", "get")},
    ("base", "put", "rate"): 2.2,
    ("base", "get", "rate"): 2.2,
    ("64k", "put", "rate"): 2.0,
}
EVENT_AIM, PAUSE_AIM, HOLD_AIM = 0.8, 1.0, 0.5
ROUNDS = verdict.scaled(5)
FLOOR_ROUNDS, EMPTY_S = verdict.scaled(3), 0.4
WATCHES, HOLD_S = verdict.scaled(10_000), verdict.scaled(3)


def speeds(show: verdict.Show, arena: rivals.Arena, name: str) -> None:
    case = loads.CASES[name]
    with loads.filled(arena, rivals.Dui, case) as dui, loads.filled(arena, rivals.Etcd, case) as etcd:
        empty, = loads.alternate([dui], FLOOR_ROUNDS, loads.requests, case, "empty", EMPTY_S)
        syncs = [loads.sync_ms(dui, case.size) for _ in range(FLOOR_ROUNDS)]
        for operation in "put", "get":
            ours, theirs = loads.alternate([dui, etcd], verdict.scaled(case.rounds), loads.requests, case, operation)
            for quantity in ours:
                show.figure(f"{case.label}: {operation} {quantity}", loads.UNITS[quantity], ours[quantity],
                            "etcd", theirs[quantity], AIMS.get((name, operation, quantity)))
            for quantity in "rate", "CPU":
                show.figure(f"{case.label}: empty call, {quantity}", loads.UNITS[quantity], empty[quantity])
            if operation == "put":
                show.figure(f"{case.label}: one sync", "ms", syncs)
        ours, theirs = memory(dui), memory(etcd)
    for kind in ours:
        show.figure(f"{case.label}: {kind}", "MiB", ours[kind], "etcd", theirs[kind])
    if name == "million":
        own, other = max(ours[scales.PSS]), max(theirs[scales.PSS])
        show.must(own <= other, f"{case.label}: PSS of {own:.0f} MiB; at most etcd's {other:.0f} MiB")


def memory(store: Rival) -> loads.Series:
    members = [scales.footprint_mib(pid) for pid in store.pids]
    return {kind: [member[kind] for member in members] for kind in members[0]}


def delays(show: verdict.Show, arena: rivals.Arena) -> None:
    with arena.cluster(rivals.Dui, rivals.Setup()) as dui, arena.cluster(rivals.Etcd, rivals.Setup()) as etcd:
        for where, is_at_leader in ("the leader", True), ("a follower", False):
            ours, theirs = loads.alternate([dui, etcd], ROUNDS, loads.events, is_at_leader)
            for quantity in ours:
                show.figure(f"put to watch event at {where}: {quantity}", "ms", ours[quantity],
                            "etcd", theirs[quantity], EVENT_AIM)
        ours, theirs = loads.alternate([dui, etcd], ROUNDS, loads.leader_stop)
        show.figure("SIGTERM of the leader: pause of puts", "ms", ours["pause"], "etcd", theirs["pause"], PAUSE_AIM)


def hold(show: verdict.Show, arena: rivals.Arena) -> None:
    """CPU time while clients keep watches and leases, and change a hundred keys a second."""
    def percent(store: Rival) -> float:
        before = store.cpu_s()
        lab.pause(HOLD_S)
        return (store.cpu_s() - before) / HOLD_S * 100

    samples = []
    for kind in rivals.Dui, rivals.Etcd:
        with arena.cluster(kind, rivals.Setup(members=1)) as store:
            clients = arena.loader.start("hold", WATCHES, store.places)
            samples.append([percent(store) for _ in range(3)])
            clients.end()
    show.figure(f"1 member, {WATCHES:,} watches: CPU", "% of a core", samples[0], "etcd", samples[1], HOLD_AIM)


OTHERS = {"delays": delays, "hold": hold}
PARTS = [*loads.CASES, *OTHERS]


def main(show: verdict.Show, names: list[str]) -> None:
    if set(names) != set(PARTS):
        verdict.trial("--only leaves out cases")
    peers.etcd()
    show.binary = lab.binary()
    arena = rivals.Arena(show)
    for name in names:
        with rivals.part(show, name):
            if name in OTHERS:
                OTHERS[name](show, arena)
            else:
                speeds(show, arena, name)
    for figure in show.figures:
        if figure.aim:
            show.say(f"aim  {figure.what}: {figure.ratio} of etcd's; the aim is {figure.aim}")


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--only", nargs="+", choices=PARTS, default=PARTS)
    only = parser.parse_args().only
    verdict.run("etcd-speed", lambda show: main(show, only), namespace=False, limits=[
        "no measured put or get fails", "with a million keys, a manager has at most the PSS of a member of etcd",
    ])
