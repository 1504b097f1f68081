"""Ten members are killed at the same time. There must be one new view, the same on every node.

There are three managers and 24 workers. First, ten workers are killed at the same time.
Then ten more workers are killed, and the leader right after them. The show compares the
views that the nodes report.
"""

from tests.harness import lab, net, verdict

MANAGERS = 3
WORKERS = 24
AT_ONCE = 10
ROUNDS = 5


def main(show):
    for number in range(1, ROUNDS + 1):
        one_round(show, number)


def one_round(show, number):
    cluster = show.cluster(key=show.key_file(), tag=f"-{number}", data=False)
    first = cluster.start("--expect", str(MANAGERS), role="manager")
    cluster.wait("the first is ready", lambda: first.ready, 10)
    for _ in range(MANAGERS - 1):
        cluster.start("--expect", str(MANAGERS), "--join", first.peer, role="manager")
    workers = [cluster.start("--join", first.peer) for _ in range(WORKERS)]
    cluster.wait_all_see_all(30)
    cluster.wait("all name one leader", cluster.leader, 20)
    settled = settle(cluster, MANAGERS + WORKERS)

    before = settled["views"][-1]["number"]
    kill(cluster, workers[:AT_ONCE])
    views = settle(cluster, MANAGERS + WORKERS - AT_ONCE)
    new = [view for view in views["views"] if view["number"] > before]
    gone = [len(view["failed"]) for view in new]
    show.say(f"     {number}: ten killed: {len(new)} view, {gone} gone")
    show.must(len(new) == 1 and gone == [AT_ONCE] and not new[0]["left"],
              f"{number}: one view change tells of all {AT_ONCE}")
    same(show, cluster, f"{number}: after ten deaths")

    before = views["views"][-1]["number"]
    leader = cluster.leader()
    node = next(node for node in cluster.live if node.id == leader["id"])
    kill(cluster, workers[AT_ONCE:2 * AT_ONCE])
    lab.pause(0.1)
    kill(cluster, [node])
    views = settle(cluster, MANAGERS + WORKERS - 2 * AT_ONCE - 1)
    new = [view for view in views["views"] if view["number"] > before]
    show.say(f"     {number}: ten and the leader: {[len(view['failed']) for view in new]} gone")
    gone = sum(len(view["failed"]) for view in new)
    show.must(gone == AT_ONCE + 1, f"{number}: {AT_ONCE + 1} deaths are told once each, {gone} are")
    same(show, cluster, f"{number}: after a change of the leader in the middle")
    cluster.end()


def kill(cluster, nodes):
    for node in nodes:
        node.process.signal(9)
    for node in nodes:
        cluster.gone(node)
        node.process.wait(5)


def settle(cluster, members):
    """Waits until the newest view of every live node has this number of members.
    Returns the views of the first node.
    """
    def settled():
        all_views = [node.get("/v1/views") for node in cluster.live]
        return all(len(views["members"]) == members for views in all_views) and all_views[0]
    return net.wait_for(f"{members} members in the newest view", settled, 30)


def same(show, cluster, when):
    """Whether every node has the same views, beginning with its own first view."""
    all_views = [node.get("/v1/views") for node in cluster.live]
    longest = max(all_views, key=lambda views: len(views["views"]))
    known = {view["number"]: view for view in longest["views"]}
    wrong = []
    for node, views in zip(cluster.live, all_views):
        # The first view of a node may contain all members.
        for view in views["views"][1:]:
            if known.get(view["number"]) != view:
                wrong.append(f"{node.name} differs at {view['number']}")
        numbers = [view["number"] for view in views["views"]]
        if numbers != list(range(numbers[0], numbers[0] + len(numbers))):
            wrong.append(f"{node.name} has a gap: {numbers}")
    show.must(not wrong, f"{when}: the same views on {len(cluster.live)} nodes"
              + (": " + ", ".join(wrong[:5]) if wrong else ""))


if __name__ == "__main__":
    verdict.run("views-ten", main, limits=[
        f"{AT_ONCE} of {MANAGERS + WORKERS} members killed at once, {ROUNDS} times: one view change",
        "the same sequence of views on every node, also after a leader change in the middle",
    ])
