"""The dashboard with 300 members and a million keys: its size, its speed, and what it loads.

Chromium and all nodes share the machine. The times include the delays of Playwright. The first failure comes
directly after the overview opens. If the gossip about it leaves Chromium no time, it can take half a second.
"""

import gzip
import json
import time
from collections.abc import Callable
from typing import TYPE_CHECKING

from tests.harness import browser, lab, net, nodes, verdict

if TYPE_CHECKING:
    from playwright.sync_api import Page, Response

MEMBERS = verdict.scaled(300, 60)
KEYS = verdict.scaled(1_000_000, 100_000)
KEYS_PER_FOLDER, OPERATIONS = 500, 125
ROUNDS, KILLS = 5, 10
VIEW_MS_MAX = 3000
COMPRESSED_KB_AIM, FAILURE_MS_AIM = 150, 300
# A second stream in the same page notes each event. The frame after the change of the page ends the time.
STOPWATCH = """async () => {
  const [heard, shown] = [window.heard = [], window.shown = []];
  const source = new EventSource("../v1/watch?members");
  source.addEventListener("member_failed", event => heard.push(event.timeStamp));
  await new Promise(resolve => source.addEventListener("reset", resolve));
  let seen = 0;
  new MutationObserver(() => {
    for (; seen < document.querySelectorAll(".map a.bad").length; seen++) {
      requestAnimationFrame(() => shown.push(performance.now()));
    }
  }).observe(document.body, {subtree: true, attributes: true, childList: true});
}"""


def key(number: int) -> str:
    return f"tenants/{number // KEYS_PER_FOLDER:04}/orders/{number:07}"


def fill(node: nodes.Node) -> None:
    node.headers = {"Content-Type": "application/json"}
    for first in range(0, KEYS, OPERATIONS):
        puts = [{"op": "put", "key": key(number), "value": f'{{"order":{number}}}'}
                for number in range(first, min(KEYS, first + OPERATIONS))]
        node.post("/v1/consistent:txn", json.dumps({"success": puts}).encode())


def size(show: verdict.Show, node: nodes.Node, urls: list[str]) -> None:
    files = {url.partition(node.client)[2].partition("#")[0] for url in urls if "/ui/" in url}
    bodies = [node.answer("GET", path)[1] for path in files]
    show.figure("its files, as the node sends them", "kB", [sum(map(len, bodies)) / 1000])
    show.judge("its files, each compressed by gzip", [sum(len(gzip.compress(it)) for it in bodies) / 1000], "kB",
               worst_max=COMPRESSED_KB_AIM)


def views(show: verdict.Show, tab: browser.Tab, node: nodes.Node) -> None:
    page, received = tab.page, list["Response"]()

    def note(response: "Response") -> None:
        if "/v1/consistent" in response.url:
            received.append(response)

    def timed(what: str, act: Callable[[], object], selector: str, ms_max: int | None = VIEW_MS_MAX) -> None:
        samples = []
        for _ in range(ROUNDS):
            tab.open(node, "locks").get_by_text("No lock is held").wait_for()
            began = time.monotonic()
            act()
            page.locator(selector).first.wait_for()
            samples.append(lab.ms(time.monotonic() - began))
        show.judge(what, samples, "ms", median_max=ms_max)

    def load() -> None:
        page.goto("about:blank")
        tab.open(node)

    last = key(KEYS - 1)
    folder = last.rpartition("/")[0]
    page.on("response", note)
    timed(f"the overview of {MEMBERS} members, from a blank tab", load, f"text={MEMBERS} alive")
    timed("the map and the table of the members", lambda: tab.open(node, "members"), f"text=1–50 of {MEMBERS}")
    timed(f"the tree of {KEYS:,} keys, with their count", lambda: tab.open(node, "entries"), f"text={KEYS:,} keys")
    timed(f"a folder with {KEYS // KEYS_PER_FOLDER:,} folders", lambda: tab.open(node, "entries?prefix=tenants/"),
          "text=0099/")
    timed("one entry, with the folders above it", lambda: tab.open(node, f"entries?key={last}"), ".value .literal")
    timed("a search in one folder", lambda: tab.open(node, f"entries?prefix={folder}/&q={last[-7:]}"), "text=1 match")
    # The page stays usable meanwhile, so this has no limit.
    timed("a search through all keys", lambda: tab.open(node, "entries?q=nothing"), "text=0 matches", None)
    page.remove_listener("response", note)
    keys = sum(len(listed.get("keys", ())) + len(listed.get("prefixes", ()))
               for listed in (node.get(url.partition(node.client)[2]) for url in {it.url for it in received}))
    show.must(0 < keys < 1000, f"all these views have loaded {keys} of {KEYS:,} keys")


def failures(show: verdict.Show, page: "Page", cluster: nodes.Cluster) -> None:
    page.locator(".map a").first.wait_for()
    page.evaluate(STOPWATCH)
    for killed in range(1, KILLS + 1):
        cluster.live.pop().process.kill()
        page.locator(".map a.bad").nth(killed - 1).wait_for()
        page.wait_for_timeout(1000)
    heard, shown = page.evaluate("[heard, shown]")
    show.judge("from the API's event of a failure to the frame that shows it",
               [after - before for before, after in zip(heard, shown, strict=True)], "ms",
               worst_max=FAILURE_MS_AIM)


def main(show: verdict.Show) -> None:
    cluster = show.cluster(key=show.key_file())
    for _ in range(3):
        cluster.start("--expect", 3, "--join", "127.0.1.1", role="manager")
    cluster.wait("all know the leader", cluster.leader, 30)
    fill(cluster.live[0])
    # A worker serves the page, so each request for keys crosses to a manager.
    node = cluster.start("--join", "127.0.1.1")
    cluster.wait("the worker is ready", lambda: node.ready, 30)
    while len(cluster.live) < MEMBERS:
        cluster.start("--join", "127.0.1.1")
    net.wait_for("it sees all", lambda: node.get("/v1/status")["members"]["alive"] == MEMBERS, 120)
    with browser.chromium() as chromium:
        tab = browser.Tab(chromium)
        views(show, tab, node)
        size(show, node, tab.urls)
        failures(show, tab.open(node), cluster)
        show.figure("the page's JavaScript heap afterwards", "MiB", [tab.memory()["heap_mib"]])
        tab.page.screenshot(path=lab.out() / "dashboard.png")
        show.must(not tab.errors, "the console has no error" + nodes.listed(tab.errors))


if __name__ == "__main__":
    verdict.run("dashboard", main, [
        f"{MEMBERS} members and {KEYS:,} consistent keys; a worker serves the page",
        f"each view appears within {VIEW_MS_MAX} ms at the median, and all together load fewer than 1,000 keys",
        f"at most {COMPRESSED_KB_AIM} kB compressed; a failure is visible within {FAILURE_MS_AIM} ms of its event",
    ])
