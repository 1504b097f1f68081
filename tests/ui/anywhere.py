"""Stories of the dashboard and of streams behind nginx, and in Firefox.

    python3 -m tests.ui.anywhere [TEST…]
"""

import contextlib
import json
import unittest

from tests.harness import firefox, net, nodes
from tests.ui import stories
from tests.ui.nginx import Nginx, documented
from tests.ui.scene import PATIENCE, Enrolled, Scene
from tests.ui.stories import VIEWS, Story, edit, press, save, shows, submit

# After this silence, a node sends a comment. A view must not have to wait for it.
KEEP_ALIVE_S = 15

setUpModule = stories.setUpModule


def plain(node: nodes.Node, more: str = "", scheme: str = "http") -> str:
    return f"location /dui/ {{ proxy_pass {scheme}://{node.client}/; {more} }}"


class Proxies(Story):
    def test_dui_ui_logs_in_only_the_browser_that_it_opens(self) -> None:
        scene, out = Enrolled(self.stage), self.stage.dir / "link"
        out.touch()
        self.stage.spawn(["/usr/bin/env", "BROWSER=true", f"TMPDIR={self.stage.dir}", self.stage.binary, "ui",
                          "--addr", scene.first.client], out=out)
        opened = net.wait_for("it opens", lambda: next(self.stage.dir.glob("*.html"), None), PATIENCE)
        self.assertEqual(opened.stat().st_mode & 0o777, 0o600)
        scene.first.put("/v1/consistent/k", b"old")
        place, secret = out.read_text().strip().removeprefix("http://").split("/ui/#login=")
        page = self.tab().page
        page.goto(opened.as_uri())
        shows(page, "manager")
        self.assertNotIn(secret, page.url)
        page.goto(f"http://{place}/ui/#/entries?key=k")
        edit(page, "new")
        save(page)
        self.assertEqual(scene.first.answer("GET", "/v1/kv/k?raw")[1], b"new")
        known = {"Authorization": f"Bearer {secret}"}
        for path, headers, status in (("/v1/self", known, 200), ("/v1/self", {}, 401), ("/ui/../v1/self", {}, 401),
                                      ("/v1/self", known | {"Host": "rebound.example"}, 403)):
            self.assertEqual(nodes.ask(place, "GET", path, None, headers)[0], status, path)

    def test_the_documented_block_serves_the_page_each_stream_and_any_key(self) -> None:
        scene = Enrolled(self.stage)
        node = scene.first
        proxy = Nginx(self.stage, documented(node, self.stage.dir / "manager/ca.pem"))
        page = self.tab().page
        page.goto(f"{proxy.url}#/members")
        submit(page, "Log in", Token=scene.token)
        shows(page, "this node", "main .card >> nth=0")
        for path, body, text in (("/v1/watch?events", None, b":"),
                                 ("/v1/services:hold", '{"name": "web", "port": 80}', b"web-80"),
                                 ("/v3/watch", '{"create_request": {"key": "YQ=="}}', b"created")):
            with contextlib.closing(nodes.connection_to(proxy.address, PATIENCE, proxy.tls)) as connection:
                connection.request("POST" if body else "GET", f"/dui{path}", body, node.headers)
                answer = connection.getresponse()
                self.assertEqual(answer.status, 200, path)
                self.assertIn(text, answer.readline())
        value = b"v" * 1_100_000
        nodes.ask(proxy.address, "PUT", "/dui/v1/consistent/a//b%2F..%2Fc%20d", value, node.headers, proxy.tls)
        self.assertEqual(node.get("/v1/consistent:keys?prefix=a")["keys"], ["a//b/../c d"])
        self.assertTrue(value in nodes.ask(proxy.address, "GET", "/dui/v1/backup", None, node.headers, proxy.tls)[1])
        node.process.kill()
        shows(page, "manager does not answer", ".banner")

    def test_a_plain_block_lets_its_own_page_write_and_no_other(self) -> None:
        scene = Scene(self.stage, managers=1)
        scene.put("consistent", "k", "old")
        proxy, page = Nginx(self.stage, plain(scene.first)), self.tab().page
        page.goto(f"{proxy.url}/ui/#/entries?key=k")
        edit(page, "new")
        save(page)
        page.goto(Nginx(self.stage, "default_type text/html; return 200 foreign;").url)
        with page.expect_response(f"{proxy.url}/v1/events/x") as answer:
            page.evaluate("url => void fetch(url, {method: 'POST', mode: 'no-cors'})", f"{proxy.url}/v1/events/x")
        self.assertEqual((answer.value.status, scene.entry("consistent", "k")["value"]), (403, "new"))

    def test_the_page_names_a_stream_that_is_held_back_and_an_origin_that_is_refused(self) -> None:
        scene = Scene(self.stage, managers=1)
        scene.put("consistent", "k", "old")
        held, refused = self.tab().page, self.tab().page
        held.goto(Nginx(self.stage, plain(scene.first, "proxy_ignore_headers X-Accel-Buffering;"), "http").url)
        # A browser does not send this header to another host without TLS.
        proxy = Nginx(self.stage, plain(scene.first, 'proxy_set_header Sec-Fetch-Site "";'), "http")
        refused.goto(f"{proxy.url}/ui/#/entries?key=k")
        edit(refused, "new")
        press(refused, "Save")
        shows(refused, "a proxy must serve HTTPS")
        shows(held, "its stream of events does not arrive", ".banner")

    def test_the_node_logs_a_proxy_without_tls_and_then_its_old_tls(self) -> None:
        node = Enrolled(self.stage).first
        # From a loopback address, plain HTTP is allowed.
        net.sh("ip", "address", "add", "10.77.9.9/32", "dev", "lo")
        self.addCleanup(net.sh, "ip", "address", "delete", "10.77.9.9/32", "dev", "lo")
        for scheme, status in ("http", 400), ("https", 502):
            proxy = Nginx(self.stage, plain(node, "proxy_bind 10.77.9.9; proxy_ssl_protocols TLSv1.2;", scheme), "http")
            self.assertEqual(nodes.ask(proxy.address, "GET", "/dui/ui/")[0], status)

        def is_logged() -> bool:
            node.read()
            return any("proxy_ssl_protocols TLSv1.3" in line["remedy"] for line in node.events("wrong_protocol"))
        net.wait_for("the node names the remedy", is_logged, PATIENCE)


class Firefox(Story):
    def test_each_view_loads_without_waiting_for_a_keep_alive(self) -> None:
        scene = Scene(self.stage, workers=1)
        scene.fill()
        proxy = Nginx(self.stage, documented(scene.first, None))
        window = self.enterContext(firefox.window(self.stage))

        def loads(base: str, view: str, within_s: int) -> None:
            window.call("Navigate", url=f"{base}/ui/#/{view}")
            is_shown = f"document.body.textContent.includes({json.dumps(VIEWS[view])})"
            net.wait_for(f"{view} loads", lambda: window.evaluate(is_shown), within_s)

        for view in VIEWS:
            loads(f"http://{scene.first.client}", view, KEEP_ALIVE_S - 1 if view == "events/published" else PATIENCE)
        loads(proxy.url, "events/published", PATIENCE)
        self.assertTrue(window.evaluate("window.fetch('../v1/events/x', {method: 'POST'}).then(it => it.ok)"))


if __name__ == "__main__":
    unittest.main()
