"""The dashboard stays open for 30 minutes while the cluster changes, and its memory does not grow.

The page goes through all views. Meanwhile a worker dies and returns, and entries, events and instances change.
"""

import itertools
import statistics
import time

from tests.harness import browser, nodes, verdict
from tests.ui.scene import Scene

MINUTES = verdict.amount("SOAK_MINUTES", 30)
VIEWS = ("overview", "members", "services?name=web", "entries/consistent?key=shop/settings", "locks/leases",
         "events/published")
GROWTH_MAX = 1.2


def main(show):
    scene = Scene(show, workers=2)
    scene.fill()
    samples, ticks = [], itertools.count()
    with browser.chromium() as chromium:
        tab = browser.Tab(chromium)
        end = time.monotonic() + 60 * MINUTES
        while time.monotonic() < end:
            worker = scene.workers.pop()
            scene.kill(worker)
            for view in VIEWS:
                tab.open(scene.first, view)
                for tick in itertools.islice(ticks, 20):
                    scene.put("consistent", "shop/settings", f'{{"tick":{tick}}}')
                    scene.first.post("/v1/events/tick", str(tick).encode())
                    scene.register(scene.first, "web", 8080, meta={"tick": str(tick)})
                    tab.page.wait_for_timeout(250)
            scene.workers.append(scene.start(*worker.started_as))
            samples.append(tab.memory())
    # In the first third, the browser compiles the code, and the bounded lists fill up.
    third = max(1, len(samples) // 3)
    for measure, unit in ("heap_mib", "MiB"), ("nodes", "nodes"), ("listeners", "listeners"):
        middle, last = ([it[measure] for it in part] for part in (samples[-2 * third:-third], samples[-third:]))
        growth = statistics.median(last) / statistics.median(middle)
        show.say(f"     {measure}: " + " ".join(f"{it[measure]:.4g}" for it in samples))
        show.must(growth <= GROWTH_MAX, f"{statistics.median(last):.4g} {unit} in the last third, "
                                        f"{growth:.2f} times those of the middle third")
    show.figure(f"the page's JavaScript heap in the last third of {MINUTES:g} minutes", "MiB",
                [it["heap_mib"] for it in samples[-third:]])
    show.must(not tab.faults(), "the page has no error" + nodes.listed(tab.faults()))


if __name__ == "__main__":
    verdict.run("long-look", main, [f"heap, DOM nodes and listeners grow by at most {GROWTH_MAX} times"])
