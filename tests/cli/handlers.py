"""Handlers answer queries in time although a node is stopped, and handle each event once although nodes are killed.

Ten nodes answer queries by `dui run --handler`. Again and again one of them is
stopped, and another one is asked ten queries at the same time. All nodes but the
stopped one must answer each query in time.

Then `dui watch --exec` runs a command for each user event and each change of the
members. Fifty nodes join, one after the other, and leave again; ten events come
before each of these changes. Twice, between two events, the watched node is killed.
The watch is stopped from then until the next change is done, so that it misses something.
It goes on at another node, and marks what it has missed as replayed.
"""

import concurrent.futures
import itertools
import json
import signal

from tests.harness import lab, net, nodes, verdict

NODES = 10
QUERIES, TOGETHER = 100, 10
DEADLINE_S = 2
GUESTS = 50
CHANGES = 2 * GUESTS
EVENTS = 1_000
EVENTS_EACH = EVENTS // CHANGES
# Events that come so soon after each other may arrive in another order.
EVENT_PAUSE_S = 0.02
# The changes before which the watched node is killed: while nodes join, and while they leave.
KILLS = (CHANGES // 4, CHANGES * 3 // 4)
LAST_S_MAX = 30


def main(show):
    cluster = show.cluster(key=show.key_file())
    answers = ("--handler", "cat")
    seed = cluster.start(*answers)
    cluster.wait("the seed is ready", lambda: seed.ready, 10)
    for _ in range(NODES - 1):
        cluster.start("--join", seed.peer, *answers)
    cluster.wait_all_see_all(30)
    ask(show, cluster)
    cluster.wait_all_see_all(30)
    handle(show, cluster)


def ask(show, cluster):
    """Asks the queries, while one node after the other is stopped."""
    took, wrong = [], []
    with concurrent.futures.ThreadPoolExecutor(TOGETHER) as together:
        for turn in range(QUERIES // TOGETHER):
            asked, stopped = (cluster.live[(turn + place) % NODES] for place in (0, NODES // 2))
            numbers = range(turn * TOGETHER, (turn + 1) * TOGETHER)
            stopped.process.signal(signal.SIGSTOP)
            results = list(together.map(lambda number: query(asked, number), numbers))
            stopped.process.signal(signal.SIGCONT)
            for number, result in zip(numbers, results):
                right = [answer["name"] for answer in result["answers"] if answer["payload"] == str(number)]
                silent = [member["name"] for member in result["silent"]]
                took.append(max((answer["after_ms"] for answer in result["answers"]), default=0.0))
                if len(right) != NODES - 1 or silent != [stopped.name]:
                    wrong.append(f"{number}: {len(right)} answers, none from {' '.join(silent)}")
            lab.pause(1)
    show.must(not wrong, f"{len(took) - len(wrong)} of {QUERIES} queries have {NODES - 1} answers, "
              f"while one of {NODES} nodes is stopped" + lab.listed(wrong))
    show.judge("the last answer to each query", took, "ms", worst_max=DEADLINE_S * 1000)


def query(node, number):
    """What the members say to a query, which they answer with its payload."""
    return node.post(f"/v1/queries/number?timeout={DEADLINE_S}s", str(number).encode())


def handle(show, cluster):
    """Has a command handle events and changes of members, while the watched node is killed twice."""
    # The first node is never killed: it publishes the events, and the others join it.
    publisher, *others = town = list(cluster.live)
    file, log = show.dir / "handled", show.dir / "watch.log"
    file.touch()
    addresses = ",".join(f"http://{node.client}" for node in others)
    watch = show.spawn([show.binary, "watch", "--addr", addresses, "--members", "--event", "number",
                        "--exec", f"cat >>{file}"], log)
    net.wait_for("the command has the present members", lambda: handled(file), 20)

    guests, changes = [], []
    for change in range(CHANGES):
        for number in range(change * EVENTS_EACH, (change + 1) * EVENTS_EACH):
            if change in KILLS and number % EVENTS_EACH == EVENTS_EACH // 2:
                gone = net.wait_for("a node is watched", lambda: watched(others), 20)
                for some in (cluster.live, town, others):
                    some.remove(gone)
                watch.signal(signal.SIGSTOP)
                gone.process.kill()
                show.say(f"     {gone.name}, which is watched, is killed before event {number}")
            publisher.post("/v1/events/number", str(number).encode())
            lab.pause(EVENT_PAUSE_S)
        if change < GUESTS:
            what, guest = "member_alive", cluster.start("--join", publisher.peer)
            guests.append(guest)
        else:
            what, guest = "member_left", guests[change - GUESTS]
            cluster.gone(guest)
            guest.process.signal(signal.SIGTERM)
        # The next change begins when all know this one, so there is only one order.
        cluster.wait(f"{what} is known", lambda: guest.ready and cluster.last(what, town, 0, id=guest.id), 20)
        changes.append((what, guest.name))
        if change in KILLS:
            watch.signal(signal.SIGCONT)
            net.wait_for("the watch has caught up", lambda: changes[-1] in {name for name, _, _ in handled(file)}, 20)

    last = {str(EVENTS - 1), changes[-1]}
    net.wait_for("the last event and the last change are handled",
                 lambda: last <= {name for name, _, _ in handled(file)}, LAST_S_MAX)
    told = handled(file)
    judge(show, "events", [str(number) for number in range(EVENTS)], told)
    judge(show, "changes of members", changes, told)
    said = log.read_text().splitlines()
    for line in said:
        show.say(f"     {line}")
    failed = [line for line in said if "the command for" in line]
    show.must(watch.wait(0) is None and not failed, f"the watch goes on, and {len(failed)} commands failed")


def watched(live):
    """The node whose events the watch reads; None while it has none."""
    for node in live:
        if b"\ndui_watchers 1\n" in nodes.ask(node.ready["health"], "GET", "/metrics")[1]:
            return node
    return None


def handled(file):
    """What the command got, in its order: the event, what tells it from all others, and whether it was replayed.

    An event is named by its payload, a change of a member by its kind and the name of the member.
    """
    text = file.read_text()
    told = []
    for line in map(json.loads, text[: text.rfind("\n") + 1].splitlines()):
        kind, data, replayed = line["event"], line["data"], line.get("replayed", False)
        if kind == "user_event":
            told.append((data["payload"], data["version"], replayed))
        elif kind == "reset":
            told.append((kind, line["id"], replayed))
        else:
            told.append(((kind, data["name"]), (kind, data["id"], data["incarnation"]), replayed))
    return told


def judge(show, what, expected, told):
    """Checks that all of these were told, in their order, and none twice unless marked as replayed."""
    places = {name: place for place, name in enumerate(expected)}
    told = [one for one in told if one[0] in places]
    first = dict.fromkeys(name for name, _, _ in told)
    missing = [str(name) for name in expected if name not in first]
    show.must(not missing, f"{len(first)} of {len(expected)} {what} are handled" + lab.listed(missing))
    early = [str(name) for name, after in itertools.pairwise(first) if places[name] > places[after]]
    show.must(not early, f"{what}: {len(early)} handled before an earlier one" + lab.listed(early))
    known, twice = set(), []
    for name, identity, replayed in told:
        if identity in known and not replayed:
            twice.append(str(name))
        known.add(identity)
    replays = sum(replayed for _, _, replayed in told)
    show.must(not twice, f"{what}: {len(twice)} handled twice" + lab.listed(twice))
    show.must(replays >= len(KILLS), f"{what}: {replays} marked as replayed; at least one for each kill")


if __name__ == "__main__":
    verdict.run("handlers", main, limits=[
        f"{QUERIES} queries of {NODES} nodes with one stopped: {NODES - 1} answers to each within {DEADLINE_S} s",
        f"{EVENTS:,} events and {CHANGES} changes of members through `dui watch --exec`, while its node is killed "
        f"{len(KILLS)} times: each once or marked as replayed, in order",
    ])
