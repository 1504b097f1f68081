"""Puts of a user who may write one prefix, beside puts without auth: at the leader, and through a follower.

One cluster serves both kinds, and auth is enabled and disabled between the samples. So both have the same processes
and the same data. The aim is shown, and does not decide the verdict.
"""

import base64
import json

from bench import loads, rivals
from tests.harness import lab, net, nodes, stores, verdict

AIM = 0.95
CASE = loads.Case("base case")
ROUNDS, PUTS = verdict.scaled(12), verdict.scaled(15_000, least=CASE.clients)
# The keys of `etcd-load`.
PREFIX = {"key": base64.b64encode(b"fill/").decode(), "range_end": base64.b64encode(b"fill0").decode()}
ROOT, USER, PASSWORD = "root", "app", "secret"


def add_users(place: str) -> None:
    for name in ROOT, USER:
        stores.call(place, "auth/user/add", {"name": name, "password": PASSWORD})
        stores.call(place, "auth/role/add", {"name": name})
        stores.call(place, "auth/user/grant", {"user": name, "role": name})
    stores.call(place, "auth/role/grant", {"name": USER, "perm": {"permType": "READWRITE", **PREFIX}})


def log_in(place: str, name: str) -> str:
    return str(stores.call(place, "auth/authenticate", {"name": name, "password": PASSWORD})["token"])


def expect(status: int, place: str, token: str, method: str, **request: str) -> None:
    found, text = nodes.ask(place, "POST", f"/v3/{method}", json.dumps(request), {"Authorization": token})
    if found != status:
        raise nodes.FellShort(f"/v3/{method} at {place}: {found} {text[:300]!r}; expected {status}")


def puts(store: rivals.Rival, at: net.Host, token: str = "") -> loads.Sample:
    before = store.cpu_s()
    told = store.load("put", PUTS, at, keys=verdict.scaled(CASE.keys), size=CASE.size, clients=CASE.clients,
                      connections=CASE.clients, token=token)
    store.settle()
    return {"rate": told["calls"] / told["seconds"], "CPU": (store.cpu_s() - before) / told["calls"] * 1e6}


def puts_of_the_user(store: rivals.Rival, at: net.Host) -> loads.Sample:
    place = rivals.place(at)
    stores.call(place, "auth/enable")
    token = log_in(place, USER)
    # The sample counts only if rights are checked.
    expect(403, place, token, "kv/put", key=PREFIX["range_end"])
    sample = puts(store, at, token)
    expect(200, place, log_in(place, ROOT), "auth/disable")
    return sample


def main(show: verdict.Show) -> None:
    show.binary = lab.binary()
    with loads.filled(rivals.Arena(show), rivals.Dui, CASE) as store:
        add_users(store.places[0])
        for where, at in ("at the leader", store.leader()), ("through a follower", store.follower()):
            user: list[loads.Sample] = []
            plain: list[loads.Sample] = []
            for number in range(ROUNDS):
                # The order turns in each round, so a drift of the machine meets both alike.
                for samples, measure in ((user, puts_of_the_user), (plain, puts))[::-1 if number % 2 else 1]:
                    samples.append(measure(store, at))
            for quantity, aim in ("rate", AIM), ("CPU", None):
                show.figure(f"puts of a user {where}: {quantity}", loads.UNITS[quantity],
                            [sample[quantity] for sample in user], "dui without auth",
                            [sample[quantity] for sample in plain], aim)
    for figure in show.figures:
        show.say(f"     {figure.what}: {figure.ratio} of that without auth"
                 + (f"; the aim is {figure.aim}" if figure.aim else ""))


if __name__ == "__main__":
    verdict.run("user-puts", main, namespace=False, limits=[
        f"3 managers, {CASE.clients} clients, values of {CASE.size} bytes", "no measured put fails",
        "the user is refused outside its prefix",
    ])
