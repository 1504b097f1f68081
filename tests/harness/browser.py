"""Browser: Debian's headless Chromium, driven by Playwright from the environment that `make tools` creates."""

import contextlib
import shutil
import site
from collections.abc import Callable, Iterator
from typing import TYPE_CHECKING, Any

from tests.harness import lab, nodes

for packages in lab.target().resolve().glob("python/lib/*/site-packages"):
    site.addsitedir(str(packages))

if TYPE_CHECKING:
    from playwright.sync_api import Browser, Page

PATIENCE_MS = 60_000


@contextlib.contextmanager
def chromium() -> Iterator["Browser"]:
    from playwright.sync_api import expect, sync_playwright

    lab.need("chromium", "make tools")
    expect.set_options(timeout=PATIENCE_MS)
    with sync_playwright() as driver, driver.chromium.launch(executable_path=shutil.which("chromium")) as browser:
        yield browser


class Tab:
    """A page in a profile of its own. It records its errors and its requests. `url` says where a node is."""

    def __init__(self, browser: "Browser", url: Callable[[nodes.Node], str] = lambda node: f"http://{node.client}",
                 **options: Any) -> None:
        self.url = url
        options.setdefault("viewport", {"width": 1360, "height": 860})
        self.context = browser.new_context(**options)
        self.context.set_default_timeout(PATIENCE_MS)
        self.page: Page = self.context.new_page()
        self.errors: list[str] = []
        self.urls: list[str] = []
        self.page.on("console", lambda it: self.errors.append(it.text) if it.type in ("error", "warning") else None)
        self.page.on("pageerror", lambda it: self.errors.append(f"uncaught: {it.stack or it}"))
        self.page.on("request", lambda it: self.urls.append(it.url))

    def open(self, node: nodes.Node, view: str = "") -> "Page":
        self.page.goto(f"{self.url(node)}/ui/#/{view}")
        return self.page

    def faults(self) -> list[str]:
        """The errors, without the browser's own reports of requests that have failed."""
        return [error for error in self.errors if not error.startswith("Failed to load resource")]

    def memory(self) -> dict[str, float]:
        """What the page holds after a garbage collection."""
        session = self.context.new_cdp_session(self.page)
        session.send("HeapProfiler.collectGarbage")
        heap, counters = session.send("Runtime.getHeapUsage"), session.send("Memory.getDOMCounters")
        session.detach()
        return {"heap_mib": heap["usedSize"] / 2**20, "nodes": counters["nodes"],
                "listeners": counters["jsEventListeners"]}
