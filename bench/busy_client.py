"""What a busy client does to the puts of another one, beside etcd, and costs that must not grow.

Both clients use the JSON gateway of the leader. dui is a cluster of `dui init` with a token for each; etcd has neither
TLS nor users. The quiet client puts 20 times a second on one connection.
"""

import concurrent.futures
import contextlib
import functools
import json
import pathlib
import statistics
import tempfile
import time
from collections.abc import Callable, Iterable

from tests.harness import busy, crowd, lab, nodes, peers, stores, verdict
from tests.harness.access import OPEN, Access
from tests.neighbours.scene import Scene

KEYS, CONNECTIONS, SECONDS = verdict.scaled(100_000), 200, verdict.scaled(6)
LOADS = {f"transactions that compare {KEYS:,} keys": busy.COMPARING, "puts of 200 kB": busy.LARGE_PUT}
AIM, FLAT_AIM = 10, 1.5


def times_ms(place: str, access: Access, request: Callable[[int], busy.Request], seconds: float) -> list[float]:
    """A request that etcd refuses counts with its time."""
    samples: list[float] = []
    end = time.monotonic() + seconds
    with contextlib.closing(nodes.connection_to(place, 120, access.tls)) as connection:
        connection.connect()
        while (began := time.monotonic()) < end:
            connection.request(*request(len(samples)), access.headers)
            answer = connection.getresponse()
            text = answer.read()
            if answer.status != 200 and access is not OPEN:
                raise lab.FellShort(f"{request(0).path}: {text!r}")
            samples.append(lab.ms(time.monotonic() - began))
            lab.pause(0.05)
    return samples


def puts(show: verdict.Show, store: stores.Store, quiet: Access, batch: Access) -> dict[str, list[float]]:
    place = store.places[store.leader()]
    busy.fill(functools.partial(store.call, place), KEYS)
    put = busy.Request("POST", "/v3/kv/put", json.dumps(busy.put("quiet/key", 256)).encode())
    samples = {"no load": times_ms(place, quiet, lambda _: put, SECONDS)}
    for name, request in reversed(LOADS.items()):
        flood = busy.flood(show, batch, [place], request, CONNECTIONS)
        lab.pause(2)
        samples[name] = times_ms(place, quiet, lambda _: put, SECONDS)
        show.say(f"     {type(store).__name__}, {name}: {flood.report()}")
        flood.end()
        lab.pause(5)
    return samples


def for_each(numbers: Iterable[int], request: Callable[[int], object]) -> None:
    with concurrent.futures.ThreadPoolExecutor(16) as pool:
        list(pool.map(request, numbers))


def flat(scene: Scene, size: int) -> dict[str, list[float]]:
    """Costs with `size` times 30,000 old versions and 400 users, and with 10 or 1,000 permissions."""
    call, name = functools.partial(scene.call, scene.at_leader), f"size{size}"
    for_each(range(300 * size), lambda _: scene.fill(100, prefix=f"{name}/"))
    scene.fill(5_000, prefix="later/")
    listing = times_ms(scene.at_leader, scene.access, lambda _: busy.Request("GET", f"/v1/kv/{name}/?recurse"), 2)
    for_each(range(len(call("auth/user/list")["users"]), 400 * size),
             lambda number: call("auth/user/add", {"name": f"u{number}", "options": {"no_password": True}}))
    role = times_ms(scene.at_leader, scene.access, lambda number: busy.Request(
        "POST", "/v3/auth/role/add", json.dumps({"name": f"{name}-{number}"}).encode()), 2)
    call("auth/user/add", {"name": name, "password": name})
    call("auth/user/grant", {"user": name, "role": f"{name}-0"})
    for_each(range(10 * size * size), lambda number: call("auth/role/grant", {"name": f"{name}-0", "perm": {
        "key": busy.encoded(f"p{number}/"), "range_end": busy.encoded(f"p{number}0")}}))
    user = Access(scene.access.ca, call("auth/authenticate", {"name": name, "password": name})["token"])
    watches = busy.flood(scene.show, user, [scene.at_worker], busy.Request("GET", "/v1/watch?consistent=p0/"), 300)
    used = []
    for _ in range(4):
        lab.pause(4)
        used.append(sum(time.clock_gettime(crowd.cpu_clock(it.pid)) for it in (*scene.members, scene.working)))
    scene.show.must(not watches.report()["answers"], "all 300 watches are open")
    watches.end()
    return {"a listing of 100 keys with 300,000 old versions|30,000": listing,
            "a new role beside 4,000 users|400": role,
            "CPU time a second beside 300 idle watches of a user with 1,000 permissions|10":
                [lab.ms(after - before) / 4 for before, after in zip(used, used[1:], strict=False)]}


def main(show: verdict.Show) -> None:
    peers.etcd()
    show.binary = lab.binary()
    lab.enter_namespace()
    with tempfile.TemporaryDirectory(dir=lab.out()) as home:
        scene = Scene(show, directory=pathlib.Path(home, "dui"))
        ours = puts(show, scene, scene.token("quiet", "quiet/"), scene.token("batch", "batch/"))
        show.end_processes()
        theirs = puts(show, stores.Etcd(show, 3, pathlib.Path(home, "etcd"), 22_000), OPEN, OPEN)
        show.end_processes()
    for name in ours:
        show.figure(f"a put beside another client: {name}", "ms", ours[name], "etcd", theirs[name])
    for name in LOADS:
        ratio = statistics.median(ours[name]) / statistics.median(ours["no load"])
        show.aim(ratio <= AIM, f"beside {name}, a put takes {ratio:.1f} times its quiet time; at most {AIM}")
    scene = Scene(show)
    scene.call(scene.at_leader, "auth/user/add", {"name": "root", "password": "root"})
    scene.call(scene.at_leader, "auth/user/grant", {"user": "root", "role": "root"})
    scene.call(scene.at_leader, "auth/enable")
    small, large = flat(scene, 1), flat(scene, 10)
    for name, samples in large.items():
        what, _, few = name.partition("|")
        show.figure(what, "ms", samples, f"dui with {few}", small[name], FLAT_AIM)


if __name__ == "__main__":
    verdict.run("busy-client", main, namespace=False, limits=["no put of dui's quiet client fails"])
