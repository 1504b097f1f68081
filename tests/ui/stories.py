"""Stories of the dashboard, in headless Chromium against real nodes.

    python3 -m tests.ui.stories [TEST…]
"""

import atexit
import base64
import json
import pathlib
import re
import shutil
import signal
import subprocess
import tempfile
import unittest
import urllib.parse

from tests.docs import readme
from tests.harness import browser, lab, net, nodes, story
from tests.ui.nginx import Nginx, documented
from tests.ui.scene import PATIENCE, Enrolled, Scene

from playwright.sync_api import expect  # isort: skip  (`browser` puts it on the path)

SOURCES = lab.REPO / "crates/api/ui"
MARKUP = '<img src=x onerror="window.pwned=1"><b>bold</b>'
# Each view, with a text that it shows in the filled scene.
VIEWS = {
    "overview": "Tolerates 1 failure",
    "members": "zone=a",
    "top": "shop/",
    "services": "1 critical",
    "services?name=db": "db-5433",
    "entries/consistent?key=shop/settings": '"currency": "USD"',
    "entries/consistent?key=shop/logo": "000010  10 11 12",
    "entries/consistent?prefix=shop/": "4 keys",
    "entries/consistent?q=FLAGS": "shop/flags/search",
    "entries/shared?key=routes/api": "10.0.0.7:8080",
    "locks": "report on worker-2",
    "locks/elections": "10.0.0.5:9000",
    "locks/leases": "scheduler/",
    "events": "became the leader",
    "events/published": "shop v42",
    "access": "This cluster was not made by dui init",
}
chromium = None


def setUpModule():
    global chromium
    story.setUpModule()
    chromium = unittest.enterModuleContext(browser.chromium())


class Story(unittest.TestCase):
    binary: str | None = None
    is_proxied = False

    def setUp(self):
        self.stage = lab.Stage("ui", self.binary or story.binary())
        self.proxies: dict[str, Nginx] = {}
        self.addCleanup(shutil.rmtree, self.stage.dir)
        self.addCleanup(self.stage.end_processes)
        # After an interrupt, unittest runs no cleanups.
        atexit.register(self.stage.end_processes)

    def url(self, node: nodes.Node, authority: pathlib.Path | None = None) -> str:
        """Where the browser finds a node. Only a node with TLS has an authority."""
        if not self.is_proxied:
            return f"{'https' if authority else 'http'}://{node.client}"
        if node.client not in self.proxies:
            self.proxies[node.client] = Nginx(self.stage, documented(node, authority))
        return self.proxies[node.client].url

    def tab(self, **options):
        tab = browser.Tab(chromium, self.url, ignore_https_errors=True, **options)
        self.addCleanup(tab.context.close)
        self.addCleanup(lambda: self.assertEqual(tab.faults(), []))
        return tab

    def open_entry(self, scene, kind, key, tab=None):
        return (tab or self.tab()).open(scene.first, f"entries/{kind}?{urllib.parse.urlencode({'key': key})}")


def press(page, text):
    page.get_by_role("button", name=text, exact=True).click()


def shows(page, text, where="main"):
    expect(page.locator(where)).to_contain_text(text)


def submit(page, verb, **fields):
    for label, text in fields.items():
        page.locator("form").get_by_label(label).fill(text)
    press(page, verb)


def edit(page, text):
    press(page, "Edit")
    page.get_by_label("Value").fill(text)


def save(page, verb="Save"):
    press(page, verb)
    expect(page.locator(".editor")).to_have_count(0)


class Views(Story):
    def test_each_view_loads_from_its_url_without_an_error_on_a_desk_and_on_a_phone(self):
        scene = Scene(self.stage, workers=1)
        scene.fill()
        desk, phone = self.tab(), self.tab(viewport={"width": 360, "height": 740}, color_scheme="dark")
        for view, text in VIEWS.items():
            with self.subTest(view):
                desk.page.goto("about:blank")
                shows(desk.open(scene.workers[0], view), text)
                shows(phone.open(scene.first, view), text)
                self.assertEqual(phone.page.evaluate("document.documentElement.scrollWidth"), 360)
        follower = next(node for node in scene.managers if node is not scene.leader())
        page = desk.open(scene.workers[0], "members")
        page.get_by_role("table").get_by_role("link", name=follower.name).click()
        shows(page, "up to date", ".details")
        shows(page, "Why it is alive", ".details")
        self.assertEqual(desk.errors + phone.errors, [])

    def test_an_empty_view_shows_the_command_that_fills_it(self):
        scene, tab = Scene(self.stage, managers=1), self.tab()
        for view, command in {"members": "dui run", "services": "dui service run", "entries/consistent": "dui put",
                              "entries/shared": "dui put", "locks": "dui lock", "locks/elections": "dui elect",
                              "locks/leases": "dui lease", "events/published": "dui event",
                              "locks/jobs": "--cooldown", "access": "dui token create"}.items():
            shows(tab.open(scene.first, view), command, ".empty .command")

    def test_the_root_leads_to_the_page_whose_files_are_those_of_the_sources(self):
        node, tab = Scene(self.stage, managers=1).first, self.tab()
        for path in "/", "/ui":
            answer = tab.page.goto(self.url(node) + path)
            self.assertEqual(answer.url, f"{self.url(node)}/ui/")
            self.assertRegex(answer.headers["content-security-policy"], r"^default-src 'none';(?!.*unsafe)")
        self.assertRaisesRegex(Exception, "TrustedHTML", tab.page.evaluate, "document.body.innerHTML = '<b>'")
        tab.errors.clear()
        for file in SOURCES.rglob("*"):
            if file.suffix in (".html", ".css", ".js", ".svg"):
                self.assertEqual(node.answer("GET", f"/ui/{file.relative_to(SOURCES)}"), (200, file.read_bytes()))
        self.assertEqual(node.answer("GET", "/ui/../v1/status")[0], 404)

    def test_the_keyboard_reaches_a_filter_a_sort_a_member_and_the_other_theme(self):
        scene = Scene(self.stage, managers=1, workers=2)
        page = self.tab().open(scene.first)
        shows(page, "3 alive")
        expect(page.locator(".gauge", has_text="Last backup")).to_contain_text("none")
        page.keyboard.press("2")
        shows(page, "Members", "h1")
        expect(page.get_by_role("cell", name=re.compile(r"^\d+\.\d+\.\d+$"))).to_have_count(3)
        page.keyboard.press("/")
        page.keyboard.type("worker")
        expect(page.locator("a.row")).to_have_text(["worker-1", "worker-2"])
        for key in "Tab", "Enter", "Enter":
            page.keyboard.press(key)
            page.evaluate("new Promise(requestAnimationFrame)")
        expect(page.locator("a.row")).to_have_text(["worker-2", "worker-1"])
        page.locator("a.row").first.press("Enter")
        shows(page, scene.workers[1].id, ".details")
        page.keyboard.press("Escape")
        expect(page.locator(".details")).to_have_count(0)
        page.get_by_role("button", name="Dark theme").press("Enter")
        page.reload()
        expect(page.locator("body")).to_have_css("background-color", "rgb(14, 17, 23)")
        expect(page.locator("a.row")).to_have_text(["worker-2", "worker-1"])

    def test_maintenance_begins_and_ends(self):
        scene = Scene(self.stage, managers=1)
        scene.register(scene.first, "web", 80)
        page = self.tab().open(scene.first, "services?name=web")
        page.get_by_role("link", name="web-80").click()
        press(page, "Begin maintenance…")
        page.get_by_label("Reason").fill("new disk")
        press(page, "Begin maintenance")
        shows(page, "new disk", ".details")
        self.assertEqual(scene.first.get("/v1/services/web?healthy=true")["instances"], [])
        press(page, "End maintenance")
        shows(page, "1 passing")

    def test_a_service_that_is_down_is_a_problem_and_its_member_lists_it(self):
        scene = Scene(self.stage, managers=1)
        scene.register(scene.first, "web", 80, status="critical")
        page = self.tab().open(scene.first)
        shows(page, "service web has no healthy instance", ".verdict")
        scene.first.post("/v1/instances/web-80/heartbeat")
        shows(page, "The cluster is healthy", ".verdict")
        shows(page, "web-80 of web", ".timeline")
        page = self.tab().open(scene.first, f"members?id={scene.first.id}")
        page.locator(".details").get_by_role("link", name="web-80").click()
        shows(page, "1 passing")

    def test_markup_in_names_tags_keys_and_values_stays_text(self):
        scene = Scene(self.stage, managers=1, flags=("--tag", f"note={MARKUP}"))
        worker = scene.start("tagged", "worker", 101)
        for kind in "consistent", "shared":
            scene.put(kind, MARKUP, "first")
            scene.put(kind, MARKUP, json.dumps({MARKUP: MARKUP}))
        quoted = urllib.parse.quote(MARKUP, safe="")
        scene.first.post(f"/v1/events/{quoted}", MARKUP.encode())
        scene.first.post(f"/v1/locks/{quoted}/acquire?lease={scene.lease()}", MARKUP.encode())
        scene.register(scene.first, "web", 80, tags=[MARKUP], meta={"note": MARKUP})
        tab = self.tab()
        for view, text in {f"members?id={worker.id}": f"note={MARKUP}",
                           f"services?name=web&instance={scene.first.id}/web-80": f"note={MARKUP}",
                           f"services?name={quoted}": MARKUP, f"entries/consistent?key={quoted}": "What revision",
                           f"entries/shared?key={quoted}": json.dumps(MARKUP), "entries/shared?q=img": MARKUP,
                           "locks": MARKUP, "events/published": MARKUP}.items():
            with self.subTest(view):
                shows(tab.open(scene.first, view), text)
                expect(tab.page.locator("main img, main b")).to_have_count(0)
        self.assertIsNone(tab.page.evaluate("window.pwned"))

    def test_a_direction_control_is_spelled_out_in_every_view(self):
        scene, text = Scene(self.stage, managers=1), "w-\u202ebd-tset"
        scene.register(scene.first, "web", 80, id=text, tags=[text])
        scene.put("consistent", "k", text)
        scene.first.post(f"/v1/locks/job/acquire?lease={scene.lease()}", text.encode())
        tab = self.tab()
        for view in "services?name=web", "entries/consistent?key=k", "locks":
            with self.subTest(view):
                shows(tab.open(scene.first, view), "w-\\u{202e}bd-tset")
                self.assertNotIn("\u202e", tab.page.locator("main").inner_text())


class Failures(Story):
    def test_a_killed_leader_its_successor_and_a_lost_quorum_appear_without_a_reload(self):
        scene = Scene(self.stage, workers=1)
        page, old = self.tab().open(scene.workers[0]), scene.leader()
        shows(page, "The cluster is healthy")
        shows(page, old.name, "[aria-label=Leader]")
        page.evaluate("window.isSamePage = true")
        scene.kill(old)
        new = scene.leader(other_than=old)
        shows(page, new.name, "[aria-label=Leader]")
        shows(page, f"{old.name} failed", ".timeline")
        shows(page, f"{new.name} became the leader", ".timeline")
        shows(page, "Tolerates no failure")
        shows(page, "voter_down", ".verdict")
        scene.kill(new)
        shows(page, "Lost", "[aria-label=Quorum]")
        expect(page.locator(".verdict.bad")).to_be_visible()
        page.get_by_role("link", name="Locks").click()
        shows(page, "There is no leader", ".banner")
        self.assertTrue(page.evaluate("window.isSamePage"))

    def test_the_link_of_make_handover_shows_the_successor_and_its_time_without_a_reload(self) -> None:
        checkout = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(prefix="dui-readme-")))
        reader, page = readme.reader_after_make_run(checkout, self.stage.binary), self.tab().page
        with reader.up("target/quick/dui"), reader.handover() as handover:
            page.goto(handover.url)
            rows = page.locator("main tbody tr")
            expect(rows).to_have_text([re.compile("leader.*replica 1 runs"), re.compile("waiter 1.*replica 2")])
            said = handover.kill()
            expect(rows).to_have_text([re.compile(f"leader.*{re.escape(said)}"), re.compile("waiter 1.*replica 3")])

    def test_without_its_node_the_page_says_so_links_to_the_others_and_reconnects(self):
        scene = Scene(self.stage, managers=1, workers=1)
        worker, tab = scene.workers[0], self.tab()
        with tab.page.expect_response(lambda it: "/v1/endpoints" in it.url) as asked:
            page = tab.open(worker, "members")
        asked.value.finished()
        scene.kill(worker)
        shows(page, "This data is old", ".banner")
        expect(page.locator(".banner a")).to_have_attribute("href", f"http://{scene.first.client}/ui/#/members")
        scene.start("late", "worker", 102)
        worker = scene.start(*worker.started_as)
        expect(page.locator(".banner")).to_have_count(0)
        shows(page, "late", "table")
        # A silent node closes no connection.
        worker.process.signal(signal.SIGSTOP)
        shows(page, "This data is old", ".banner")
        worker.process.signal(signal.SIGCONT)
        expect(page.locator(".banner")).to_have_count(0)


class Edits(Story):
    def setUp(self):
        super().setUp()
        self.scene = Scene(self.stage, managers=1)

    def test_an_edit_keeps_the_lease_the_line_ends_and_the_bytes(self):
        scene, lease, tab = self.scene, self.scene.lease(), self.tab()
        for key, before, typed, after in (("a/../b +%&", b"1\r\n2", "1\n3\n", b"1\r\n3\r\n"),
                                          ("binary", b"\xff\0", "/wE=", b"\xff\x01")):
            scene.put("consistent", key, before, lease=lease)
            page = self.open_entry(scene, "consistent", key, tab)
            shows(page, key, ".details")
            edit(page, typed)
            save(page)
            entry = scene.entry("consistent", key)
            stored = entry["value"].encode() if "value" in entry else base64.b64decode(entry["value_base64"])
            self.assertEqual((stored, entry["lease"]), (after, lease))

    def test_an_edit_of_a_shared_entry_keeps_its_type_and_its_time_to_live(self):
        self.scene.first.headers = {"Content-Type": "text/x-note"}
        self.scene.put("shared", "note", "old", ttl="1h")
        page = self.open_entry(self.scene, "shared", "note")
        edit(page, "new")
        save(page)
        entry = self.scene.entry("shared", "note")
        self.assertEqual((entry["value"], entry["content_type"]), ("new", "text/x-note"))
        self.assertLess(entry["ttl_ms"], 3_600_000)

    def test_a_conflict_is_shown_and_writes_nothing_until_the_user_overwrites(self):
        for kind in "consistent", "shared":
            self.scene.put(kind, "k", "base")
            page = self.open_entry(self.scene, kind, "k")
            edit(page, "mine")
            self.scene.put(kind, "k", "theirs")
            shows(page, "has changed since you began")
            expect(page.get_by_label("Value")).to_be_focused()
            press(page, "Save")
            expect(page.locator(".conflict del, .conflict ins")).to_have_text(["theirs", "mine"])
            self.assertEqual(self.scene.entry(kind, "k")["value"], "theirs")
            save(page, "Overwrite with mine")
            self.assertEqual(self.scene.entry(kind, "k")["value"], "mine")

    def test_a_conflict_shows_a_change_at_the_end_of_a_long_line(self):
        self.scene.put("consistent", "k", "x" * 9000)
        page = self.open_entry(self.scene, "consistent", "k")
        press(page, "Edit")
        self.scene.put("consistent", "k", "x" * 9000 + "theirs")
        press(page, "Save")
        shows(page, "theirs", ".conflict del")

    def test_a_key_whose_lease_has_ended_is_not_created_again(self):
        lease = self.scene.lease()
        self.scene.put("consistent", "lock/1", "holder", lease=lease)
        page = self.open_entry(self.scene, "consistent", "lock/1")
        edit(page, "mine")
        self.scene.first.answer("DELETE", f"/v1/leases/{lease}")
        press(page, "Save")
        expect(page.locator(".editor button")).to_have_text(["Discard mine"])

    def test_each_draft_keeps_its_own_text_while_the_user_looks_elsewhere(self):
        tab = self.tab()
        for key in "a", "b":
            self.scene.put("consistent", key, "on")
            shows(self.open_entry(self.scene, "consistent", key, tab), key, ".details h2 code")
            edit(tab.page, f"draft of {key}")
        tab.open(self.scene.first, "entries?create=1").get_by_label("Key", exact=True).fill("c")
        tab.page.get_by_label("Value").fill("draft of c")
        tab.page.evaluate("new Promise(requestAnimationFrame)")
        for key, query in ("a", "key=a"), ("b", "key=b"), ("c", "create=1"):
            page = tab.open(self.scene.first, f"entries?{query}")
            expect(page.get_by_label("Value")).to_have_value(f"draft of {key}")

    def test_a_delete_spares_what_the_user_has_not_seen(self):
        for kind in "consistent", "shared":
            self.scene.put(kind, "k", "seen")
            tab = self.tab()
            page = self.open_entry(self.scene, kind, "k", tab)
            press(page, "Delete…")
            self.scene.put(kind, "k", "unseen")
            press(page, "Delete 1 key")
            shows(page, "not deleted", ".news")
            self.assertEqual(self.scene.entry(kind, "k")["value"], "unseen")
            press(tab.open(self.scene.first, f"entries/{kind}?prefix=none/"), "Delete all…")
            shows(page, "no such keys", ".news")
        shows(tab.open(self.scene.first, "entries/shared?prefix=dui/"), "dui/", ".details")
        expect(page.locator(".details .button")).to_have_text(["Close"])

    def test_a_new_entry_does_not_replace_one_that_exists(self):
        self.scene.put("consistent", "taken", "theirs")
        page = self.tab().open(self.scene.first, "entries")
        page.get_by_role("link", name="New entry").click()
        page.get_by_label("Key", exact=True).fill("taken")
        page.get_by_label("Value").fill("mine")
        press(page, "Save")
        shows(page, "exists already")
        page.get_by_label("Key", exact=True).fill("a/free")
        save(page)
        expect(page.locator(".tree [aria-current]")).to_have_text("free")
        self.assertEqual([self.scene.entry("consistent", key)["value"] for key in ("taken", "a/free")],
                         ["theirs", "mine"])

    def test_the_history_pages_and_shows_what_each_version_changed_without_rounding(self):
        for version in range(1, 14):
            self.scene.put("consistent", "k", f'{{"same":[],"id":{2**63 + version}}}')
        page = self.open_entry(self.scene, "consistent", "k")
        changed = page.locator(".diff del, .diff ins")
        expect(changed).to_have_text([f'"id": {2**63 + 12}', f'"id": {2**63 + 13}'])
        press(page, "Older")
        expect(page.locator(".versions button")).to_have_text(["Newer", "v3", "v2", "v1"])
        press(page, "v2")
        expect(changed).to_have_text([f'"id": {2**63 + 1}', f'"id": {2**63 + 2}'])

    def test_a_deleted_key_is_found_in_the_history_and_put_back_with_its_flags(self):
        node, flags = self.scene.first, 2**64 - 1
        node.answer("PUT", f"/v1/kv/shop/k?flags={flags}", b"80")
        node.answer("DELETE", "/v1/kv/shop/k")
        page = self.tab().open(node, "entries/consistent")
        page.get_by_role("link", name="Last changes").click()
        page.get_by_role("link", name="shop/k").first.click()
        press(page, "Put v1 back…")
        shows(page, "80", "dialog")
        node.answer("PUT", "/v1/kv/shop/k", b"theirs")
        press(page, "Put back")
        shows(page, "nothing was changed", ".news")
        press(page, "deleted")
        press(page, "Put v1 back…")
        shows(page, "theirs", "dialog")
        press(page, "Put back")
        shows(page, "Put shop/k back", ".news")
        self.assertEqual([(it["Value"], it["Flags"]) for it in node.get("/v1/kv/shop/k")], [("ODA=", flags)])

    def test_a_delete_asks_first_and_again_if_there_are_more_keys(self):
        scene = self.scene
        for kind in "consistent", "shared":
            for key in "a/1", "a/b/2", "a0", "z":
                scene.put(kind, key, "v")
            tab = self.tab()
            page = tab.open(scene.first, f"entries/{kind}?prefix=a/")
            press(page, "Delete all…")
            shows(page, "Delete 2 keys?", "dialog")
            page.keyboard.press("Enter")
            expect(page.locator("dialog")).to_have_count(0)
            press(page, "Delete all…")
            shows(page, "Delete 2 keys?", "dialog")
            scene.put(kind, "a/3", "v")
            press(page, "Delete 2 keys")
            press(page, "Delete 3 keys")
            shows(page, "Deleted 3 keys.", ".news")
            press(self.open_entry(scene, kind, "z", tab), "Delete…")
            press(page, "Delete 1 key")
            expect(page.locator(".tree a:not([href*=dui])")).to_have_text(["a0"])
            self.assertEqual([key for key in scene.first.get(f"/v1/{kind}:keys")["keys"] if key[:4] != "dui/"], ["a0"])

    def test_a_large_folder_is_loaded_one_page_at_a_time(self):
        operations = [{"op": "put", "key": f"many/{n:04}", "value": ""} for n in range(1000)]
        self.scene.first.headers = {"Content-Type": "application/json"}
        self.scene.first.post("/v1/batch", json.dumps({"operations": operations}).encode())
        page = self.tab().open(self.scene.first, "entries/shared?prefix=many/")
        shows(page, "1,000 keys", ".details")
        press(page, "Next")
        expect(page.locator(".tree li li")).to_have_text([f"{n:04}" for n in range(100, 200)])


class Logins(Story):
    def setUp(self):
        super().setUp()
        self.tokens, clients = self.stage.tokens()
        self.secrets = {role: path.read_text().strip() for role, path in clients.items()}
        self.scene = Scene(self.stage, managers=1, flags=("--token-file", self.tokens),
                           headers=lab.bearer(clients["admin"]))
        self.scene.fill()

    def test_a_reader_is_offered_no_change_and_its_token_is_in_no_url(self):
        tab, node = self.tab(), self.scene.first
        tab.page.goto(f"{self.url(node)}/#/entries/consistent?key=motd")
        page = tab.page
        submit(page, "Log in", Token="wrong")
        shows(page, "does not know this token")
        submit(page, "Log in", Token=self.secrets["read"])
        shows(page, "read", ".who small")
        for view, text in {"entries/consistent?key=motd": "first version", "entries/shared?key=routes/api": "10.0.0.7",
                           "entries/consistent?prefix=shop/": "4 keys", "entries/shared?create=1": "may not write",
                           f"services?name=web&instance={node.id}/web-8080": "Checks"}.items():
            shows(tab.open(node, view), text)
            expect(page.locator("main .button", has_text=re.compile("Edit|Delete|New|Save|maint"))).to_have_count(0)
        refused = page.evaluate("""import("./lib/api.js").then(api => api.request("PUT", "/v1/consistent/motd"))
                                   .catch(error => error.code)""")
        self.assertEqual((refused, self.scene.entry("consistent", "motd")["version"]), ("role_too_low", 1))
        self.assertEqual([url for url in [*tab.urls, page.url] if self.secrets["read"] in url], [])
        press(page, "Log out")
        shows(page, "Log in to dui")
        self.assertEqual(page.evaluate("sessionStorage.length"), 0)

    def test_a_user_sees_and_edits_only_its_prefixes_until_it_is_deleted(self):
        def etcdctl(*words):
            subprocess.run(["etcdctl", "--endpoints", self.scene.first.client, "--command-timeout", "60s",
                            "--user", f"admin:{self.secrets['admin']}", *words], check=True, capture_output=True)

        net.wait_for("the cluster has users", lambda: self.scene.first.get("/v1/health")["cluster_version"] >= 5,
                     PATIENCE)
        for words in ("user add root:rootpw", "user grant-role root root", "role add shop",
                      "role grant-permission shop readwrite shop/ --prefix", "role grant-permission shop read motd",
                      "user add ann:annpw", "user grant-role ann shop", "auth enable"):
            etcdctl(*words.split())
        tab = self.tab()
        page = tab.open(self.scene.first, "entries")
        press(page, "As a user")
        submit(page, "Log in", Name="ann", Password="annpw")
        expect(page.locator(".tree a")).to_have_text(["shop/", "motd"])
        page.get_by_role("link", name="motd").click()
        shows(page, "first version")
        expect(page.get_by_role("button", name="Edit")).to_have_count(0)
        edit(self.open_entry(self.scene, "consistent", "shop/flags/search", tab), "off")
        save(page)
        self.assertEqual(self.scene.entry("consistent", "shop/flags/search")["value"], "off")
        self.assertEqual([url for url in tab.urls if "annpw" in url], [])
        etcdctl("user", "delete", "ann")
        shows(page, "no longer accepts your login")

    def test_the_page_loads_over_tls_without_a_token_and_opens_nothing_else(self):
        flags, files = self.stage.certificates("127.0.1.101", "localhost")
        self.scene.flags += flags
        node = self.scene.start("secure", "worker", 101)
        page = self.tab().page
        page.goto(self.url(node, files / "ca.pem") + "/")
        submit(page, "Log in", Token=self.secrets["admin"])
        shows(page, "2 alive")
        for method, path in ("GET", "/"), ("GET", "/uix"), ("PUT", "/ui/"), ("GET", "/v1/timeline"):
            self.assertEqual(nodes.ask(self.scene.first.client, method, path)[0], 401, path)


class Access(Story):
    def setUp(self):
        super().setUp()
        self.scene = Enrolled(self.stage)

    def visit(self, node, token, **options):
        tab = self.tab(permissions=["clipboard-read"], **options)
        tab.page.goto(self.url(node, self.stage.dir / "manager/ca.pem") + "/ui/#/access")
        shows(tab.page, "dui token create", ".login")
        submit(tab.page, "Log in", Token=token)
        return tab.page

    def copy(self, page, what):
        press(page, f"Copy the {what}")
        shows(page, f"Copied the {what}", ".news")
        return page.evaluate("navigator.clipboard.readText()")

    def dui(self, *words):
        """Runs a command with the contexts of a laptop."""
        return net.sh("env", f"XDG_CONFIG_HOME={self.stage.dir}/laptop", self.stage.binary, *words)

    def test_a_limited_reader_sees_the_runs_of_its_jobs_as_text(self):
        node, name = self.scene.first, f"jobs/{MARKUP}"
        lock = ["lock", "--addr", f"https://{node.client}", "--ca-file", self.stage.dir / "manager/ca.pem",
                "--token-file", self.stage.dir / "manager/local.token", "--cooldown", "0s"]
        page = self.visit(node, self.scene.create("tokens", name="reader", role="read", prefixes=["jobs/"]))
        for job in "hidden", name:
            self.dui(*lock, job, "--", "true")
        node.put("/v1/consistent/jobs/other.runs", b'{"runs": [null]}')
        running = self.stage.spawn([self.stage.binary, *lock, name, "--", "sleep", 600])
        page.get_by_role("link", name="Locks").click()
        page.get_by_role("link", name="Jobs").click()
        for text in name, "exit code 0", "running", "no record of runs":
            shows(page, text)
        running.signal(signal.SIGKILL)
        node.answer("DELETE", f"/v1/leases/{node.get('/v1/locks')['locks'][0]['holders'][0]['lease']}")
        shows(page, "lost")
        expect(page.locator("main")).not_to_contain_text("hidden")
        expect(page.locator("main img, main b")).to_have_count(0)

    def test_a_host_joins_with_a_copied_line_and_its_invitation_is_revoked_after_a_question(self):
        scene, page = self.scene, self.visit(self.scene.first, self.scene.token)
        press(page, "New invitation")
        submit(page, "Create invitation", Lasts="soon", Hosts="2", names="db.example, 127.0.1.99")
        shows(page, "expected a duration", "form")
        submit(page, "Create invitation", Lasts="1h")
        line = self.copy(page, "line").split()
        scene.start("new", 101, *line[1:])
        made = scene.invitations()[-1]
        self.assertEqual((made["role"], sorted(made["tls_names"])), ("worker", ["127.0.1.99", "db.example"]))
        press(page, "Done")
        expect(page.locator("main")).not_to_contain_text(line[2])
        press(page, f"Revoke {made['id']}")
        press(page, "Cancel")
        shows(page, "1 of 2")
        self.assertIn(made, scene.invitations())
        press(page, f"Revoke {made['id']}")
        press(page, "Revoke")
        expect(page.locator("tbody tr")).to_have_count(2)
        self.assertNotIn(made, scene.invitations())

    def test_a_new_token_is_shown_once_gives_a_context_and_its_prefixes_stay_text(self):
        node = self.scene.first
        page = self.visit(node, self.scene.token, viewport={"width": 360, "height": 740})
        press(page, "New token")
        page.get_by_role("combobox").select_option("write")
        submit(page, "Create token", Name="ci", Lasts="90d", prefixes=f"{MARKUP}\n\na, \u202eb \n", Services="web db")
        token, line = self.copy(page, "token"), self.copy(page, "line").split()
        expect(page.locator(".chip")).to_contain_text([MARKUP, "a, \\u{202e}b", "service", "service"])
        expect(page.locator("main img, main b")).to_have_count(0)
        self.assertEqual(page.evaluate("document.documentElement.scrollWidth"), 360)
        [made] = node.get("/v1/tokens")["tokens"]
        self.assertEqual((made["role"], made["prefixes"]), ("write", [MARKUP, "a, \u202eb "]))
        self.assertIsNotNone(made["expires_at"])
        self.dui(*line[1:])
        self.assertEqual(json.loads(self.dui("rights", "--context", "shop", "--json"))["name"], "ci")

        page.get_by_role("link", name="Members").click()
        shows(page, "Members", "h1")
        page.get_by_role("link", name="Access").click()
        press(page, "New token")
        submit(page, "Create token", Name="ci")
        shows(page, "name", "form .notice.bad")
        kept = page.evaluate("JSON.stringify([location.href, localStorage, sessionStorage])")
        self.assertNotIn(token, page.content() + kept)

        writer = self.visit(node, token)
        shows(writer, "Only an admin")
        expect(writer.get_by_role("link", name="Access")).to_have_count(0)
        press(page, "Revoke ci")
        press(page, "Revoke")
        shows(writer, "no longer accepts your login")

    def test_a_revocation_names_a_node_that_is_down_until_it_returns(self):
        scene = self.scene
        worker = scene.start("away", 101, "join", scene.create("invitations"))
        scene.create("tokens", name="ci", role="read")
        page = self.visit(scene.first, scene.create("tokens", name="me", role="admin"))
        worker.process.kill()
        press(page, "Revoke ci")
        press(page, "Revoke")
        shows(page, "away (down)", ".lagging")
        scene.start("away", 101, "run")
        expect(page.locator(".lagging")).to_have_count(0)
        press(page, "Revoke me")
        shows(page, "You are logged in with this token", "dialog")
        press(page, "Revoke")
        shows(page, "no longer accepts your login")
        self.assertEqual(scene.first.get("/v1/tokens")["tokens"], [])

    def test_a_worker_leads_to_a_manager_and_says_when_there_is_no_leader(self):
        scene = self.scene
        token = scene.create("tokens", name="me", role="admin")
        page = self.visit(scene.start("worker", 101, "join", scene.create("invitations")), token)
        expect(page.locator(".notice a")).to_have_attribute("href", f"https://{scene.first.client}/ui/#/access")
        expect(page.locator("tbody tr")).to_have_count(4)
        expect(page.locator("header .button")).to_have_text(["New token"])
        scene.first.process.kill()
        shows(page, "There is no leader", ".banner")
        press(page, "New token")
        submit(page, "Create token", Name="ci")
        shows(page, "There is no leader", "form")
        page.reload()
        shows(page, "There is no leader", ".view")
        scene.start("manager", 1, "run")
        expect(page.locator("tbody tr")).to_have_count(4)


if __name__ == "__main__":
    unittest.main()
