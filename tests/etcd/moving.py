"""Moves the data of a real etcd into dui and back: by `dui migrate`, and by snapshots. Users and roles move too."""

import base64
import hashlib
import http.server
import json
import shutil
import signal
import subprocess
import threading
import unittest

from tests.harness import lab, net, nodes, peers, stores, story

PATIENCE_S = 60
LEASE, SHORT_LEASE = "7587883422317413890", "7"
ALL = {"key": "AA==", "range_end": "AA=="}
ROOT, APP, READER = "root:pass:word", "app:größe", "reader:all"
# Commands of etcdctl. The user `machine` has only a certificate.
USERS = (
    f"user add {ROOT}", f"user add {APP}", f"user add {READER}", "user add machine --no-password",
    "role add app", "role grant-permission app readwrite app/ --prefix", "role grant-permission app read config",
    "role add all", "role grant-permission all read ! --from-key", "role add unused",
    "user grant-role root root", "user grant-role app app", "user grant-role reader all",
    "user grant-role machine app", "user grant-role machine all",
)


def setUpModule():
    peers.etcd()
    story.setUpModule()


def coded(text):
    return base64.b64encode(text.encode()).decode()


def run(*argv, **options):
    argv = [str(word) for word in argv]
    return subprocess.run(argv, capture_output=True, text=True, timeout=PATIENCE_S, check=False, **options)


def etcdctl(place, *argv):
    return [peers.etcdctl(), "--endpoints", place, "--dial-timeout=20s", "--command-timeout=20s", *argv]


def log_in(place, user):
    name, _, password = user.partition(":")
    return stores.call(place, "auth/authenticate", {"name": name, "password": password})["token"]


def answer(place, token, method, request=None):
    """The answer without its header, also if it is an error."""
    text = nodes.ask(place, "POST", f"/v3/{method}", json.dumps(request or {}), token and {"Authorization": token})[1]
    return {name: part for name, part in json.loads(text).items() if name != "header"}


def accounts(place, token=""):
    """All users with their roles, and all roles with their permissions."""
    users, roles = (answer(place, token, f"auth/{kind}/list") for kind in ("user", "role"))
    assert "code" not in users | roles, (users, roles)
    return ({name: answer(place, token, "auth/user/get", {"name": name}) for name in users.get("users", [])},
            {name: answer(place, token, "auth/role/get", {"role": name}) for name in roles.get("roles", [])})


def entries(place):
    return stores.call(place, "kv/range", ALL)["kvs"]


def revision(place):
    return int(stores.call(place, "kv/range", {"key": "AA=="})["header"]["revision"])


class Flagged(stores.Dui):
    """The stories about users need `key_files`: they check what a store allows before and after `auth enable`."""

    def __init__(self, stage, count, *flags, key_files=False):
        self.flags = flags
        super().__init__(stage, count, stage.dir / "dui", 20_000, key_files=key_files)

    def answer(self, place, method, request=None):
        """The answer, also if it is an error."""
        return json.loads(self.ask(place, "POST", f"/v3/{method}", json.dumps(request or {}))[1])

    def command(self, number):
        return [*super().command(number), *(flag.format(self.ports[number]) for flag in self.flags)]


class LosesAnswers(http.server.BaseHTTPRequestHandler):
    """Passes requests on to `server.etcd`, but drops the first answer to each method."""

    def do_POST(self):
        request = self.rfile.read(int(self.headers["Content-Length"]))
        status, body = nodes.ask(self.server.etcd, "POST", self.path, request)
        if self.path not in self.server.lost:
            self.server.lost.add(self.path)
            return
        self.send_response(status)
        self.send_header("Content-Type", "application/json")
        self.send_header("Connection", "close")
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass


class Moving(unittest.TestCase):
    def setUp(self):
        self.stage = lab.Stage("moving")
        self.stage.binary = story.binary()
        self.addCleanup(shutil.rmtree, self.stage.dir)
        self.addCleanup(self.stage.end_processes)

    def succeed(self, *argv, **options):
        done = run(*argv, **options)
        self.assertEqual(done.returncode, 0, done.stderr)
        return done.stdout

    def etcd(self, program, port=21_000):
        """Starts etcd on the directory `etcd-PORT`, and returns its address."""
        client, peer = (f"http://127.0.0.1:{port + offset}" for offset in (0, 1))
        self.stage.spawn([program, "--data-dir", self.stage.dir / f"etcd-{port}", "--listen-client-urls", client,
                          "--advertise-client-urls", client, "--listen-peer-urls", peer])
        place = f"127.0.0.1:{port}"

        def is_healthy():
            # With users, etcd tells its status only to root.
            try:
                return nodes.ask(place, "GET", "/health")[0] == 200
            except OSError:
                return False
        net.wait_for("etcd leads", is_healthy, PATIENCE_S)
        return place

    def fill(self, place):
        """Writes versions, a deletion, large values, a lease, and a lock with a waiter. Then compacts."""
        def put(key, value="1", lease="0"):
            return {"request_put": {"key": coded(key), "value": coded(value), "lease": lease}}
        for lease, ttl in ((LEASE, 600), (SHORT_LEASE, 300)):
            stores.call(place, "lease/grant", {"ID": lease, "TTL": ttl})
        for operations in (
            [put(f"a/{number}", "x" * number) for number in range(120)],
            [put("a/7", "2"), put("large", "x" * 1_400_000)],
            [put("lock/z", lease=LEASE)],
            [put("lock/7", lease=SHORT_LEASE)],
            [{"request_delete_range": {"key": coded("a/9")}}],
        ):
            stores.call(place, "kv/txn", {"success": operations})
        stores.call(place, "kv/compaction", {"revision": revision(place) - 1, "physical": True})

    def continues(self, place, before, old_revision):
        """The store at `place` has these entries and the leases, and has left the old revisions behind."""
        self.assertEqual(entries(place), before)
        self.assertTrue(old_revision < revision(place) < 10**14, revision(place))
        status, text = nodes.ask(place, "POST", "/v3/kv/range", json.dumps({**ALL, "revision": old_revision + 1}))
        self.assertIn(b"compacted", text, status)
        lease = stores.call(place, "lease/timetolive", {"ID": LEASE, "keys": True})
        self.assertEqual((lease["grantedTTL"], lease["keys"]), ("600", [coded("lock/z")]))

    def restore(self, file, **options):
        """Restores a file on a new manager, and returns its address."""
        manager = self.stage.spawn([self.stage.binary, "run", "--discovery", "none", "--expect", "3"])
        net.wait_for("the manager answers", lambda: run(self.stage.binary, "members").returncode == 0, PATIENCE_S)
        self.succeed(self.stage.binary, "restore", file, **options)
        return manager, "127.0.0.1:7777"

    def etcd_with_users(self):
        """Starts an etcd with users and two keys. Returns its address and its accounts. Auth is not enabled yet."""
        etcd = self.etcd(peers.etcd())
        for command in (*USERS, "put app/1 mine", "put config shared"):
            self.succeed(*etcdctl(etcd, *command.split()))
        return etcd, accounts(etcd)

    def has_users(self, place, expected):
        """Auth is enabled, the old passwords work, and the rights hold."""
        root, app = log_in(place, ROOT), log_in(place, APP)
        self.assertEqual(accounts(place, root), expected)
        own, shared = {"key": coded("app/1")}, {"key": coded("config")}
        for key, value in (own, "mine"), (shared, "shared"):
            self.assertEqual(answer(place, app, "kv/range", key)["kvs"][0]["value"], coded(value))
        self.assertEqual(answer(place, app, "kv/put", {"key": coded("app/2")}), {})
        for token, method, request, refusal in (
            (app, "kv/put", shared, "permission denied"), (app, "kv/range", ALL, "permission denied"),
            ("", "kv/range", own, "user name is empty"),
            ("", "auth/authenticate", {"name": "app", "password": "wrong"}, "authentication failed"),
            ("", "auth/authenticate", {"name": "machine"}, "no password user"),
        ):
            self.assertIn(refusal, answer(place, token, method, request).get("message", ""), (method, request))

    def token_file(self, place):
        """The flag with which a command of dui acts as root."""
        file = self.stage.dir / "root.token"
        file.touch(0o600)
        file.write_text(log_in(place, ROOT))
        return "--token-file", file

    def migrate(self, etcd, dui, *flags, copies_users=True):
        """Runs a whole migration. Returns what it has printed to stderr."""
        moving = stores.Running(self.stage, [self.stage.binary, "migrate", "etcd", etcd, "--addr", dui, "--json",
                                             *flags])
        if copies_users:
            self.assertEqual(moving.result(), {"phase": "users", "users": 4, "roles": 3})
        self.assertEqual([moving.result()["phase"] for _ in range(2)], ["copied", "follows"])
        moving.process.signal(signal.SIGTERM)
        self.assertEqual([moving.result()["phase"] for _ in range(2)], ["moved", "equal"])
        self.assertEqual(moving.process.wait(PATIENCE_S), 0)
        return moving.log.read_text()

    def test_users_migrate_into_dui_and_back(self):
        (etcd, expected), dui = self.etcd_with_users(), Flagged(self.stage, 3, key_files=True)
        self.succeed(*etcdctl(etcd, "auth", "enable"))
        follower = dui.places[(dui.leader() + 1) % 3]
        self.migrate(etcd, follower, "--etcd-user", ROOT)
        self.has_users(follower, expected)
        back = self.etcd(peers.etcd(), 21_010)
        self.migrate(back, follower, "--back", *self.token_file(follower))
        self.has_users(back, expected)

    def test_a_migration_leaves_auth_disabled_if_the_source_has_it_so(self):
        (etcd, expected), dui = self.etcd_with_users(), Flagged(self.stage, 1, key_files=True)
        place = dui.places[dui.leader()]
        self.migrate(etcd, place)
        self.assertEqual(accounts(place), expected)
        self.succeed(*etcdctl(place, "auth", "enable"))
        self.has_users(place, expected)

    def test_a_role_that_has_a_range_twice_gets_the_rights_of_the_source(self):
        (etcd, _), dui = self.etcd_with_users(), Flagged(self.stage, 1, key_files=True)
        place = dui.places[dui.leader()]

        def grant(store, kind):
            self.succeed(*etcdctl(store, "role", "grant-permission", "app", kind, "config", "--prefix"))

        def kinds(store):
            granted = answer(store, "", "auth/role/get", {"role": "app"})["perm"]
            return sorted(it.get("permType", "READ") for it in granted if it.get("range_end") == coded("confih"))

        # Etcd replaces only the first permission with a key, and `app` has the single key `config` already.
        grant(etcd, "write")
        grant(etcd, "read")
        self.assertEqual(kinds(etcd), ["READ", "WRITE"])
        self.migrate(etcd, place)
        self.assertEqual(kinds(place), ["READWRITE"])
        grant(place, "read")
        for _ in range(2):
            self.migrate(etcd, place, "--back", "--replace")
            self.assertEqual(kinds(etcd), ["READ"])

    def test_users_are_copied_although_answers_are_lost(self):
        (etcd, expected), dui = self.etcd_with_users(), Flagged(self.stage, 1, key_files=True)
        place = dui.places[dui.leader()]
        self.migrate(etcd, place)
        self.succeed(*etcdctl(place, "auth", "enable"))
        for command in ("role grant-permission app readwrite config", "user grant-role app all"):
            self.succeed(*etcdctl(etcd, *command.split()))
        with http.server.ThreadingHTTPServer(("127.0.0.1", 0), LosesAnswers) as link:
            link.etcd, link.lost = etcd, set()
            threading.Thread(target=link.serve_forever).start()
            try:
                self.migrate(f"127.0.0.1:{link.server_port}", place, "--back", "--replace", *self.token_file(place))
            finally:
                link.shutdown()
        self.assertLess({"/v3/auth/role/revoke", "/v3/auth/user/revoke", "/v3/auth/enable"}, link.lost)
        self.has_users(etcd, expected)

    def test_a_migration_of_a_prefix_or_without_root_copies_no_users(self):
        (etcd, _), dui = self.etcd_with_users(), Flagged(self.stage, 1, key_files=True)
        self.succeed(*etcdctl(etcd, "role", "grant-permission", "all", "read", "", "--prefix"))
        self.succeed(*etcdctl(etcd, "auth", "enable"))
        place = dui.places[dui.leader()]
        self.migrate(etcd, place, "--etcd-user", ROOT, "--prefix", "app/", copies_users=False)
        self.assertEqual((len(entries(place)), accounts(place)), (1, ({}, {})))
        warning = self.migrate(etcd, place, "--etcd-user", READER, "--replace", copies_users=False)
        self.assertIn("users and roles are not copied", warning)
        self.assertEqual((len(entries(place)), accounts(place)), (2, ({}, {})))

    def test_users_travel_in_a_snapshot_of_etcd_in_a_backup_and_in_a_snapshot_of_dui(self):
        etcd, expected = self.etcd_with_users()
        theirs, backup, ours = (self.stage.dir / name for name in ("etcd.db", "backup", "dui.db"))
        self.succeed(*etcdctl(etcd, "auth", "enable"))
        self.succeed(*etcdctl(etcd, "--user", ROOT, "snapshot", "save", theirs))
        manager, dui = self.restore(theirs)
        self.has_users(dui, expected)
        self.assertIn("permission denied", run(*etcdctl(dui, "--user", READER, "snapshot", "save", ours)).stderr)
        self.assertNotEqual(run(self.stage.binary, "backup", backup).returncode, 0)
        self.succeed(self.stage.binary, "backup", backup, *self.token_file(dui))
        manager.kill()
        _, dui = self.restore(backup)
        self.has_users(dui, expected)
        self.succeed(*etcdctl(dui, "--user", ROOT, "snapshot", "save", ours))
        self.succeed(peers.unpacked_etcd() / "etcdutl", "snapshot", "restore", ours, "--data-dir",
                     self.stage.dir / "etcd-21010")
        self.has_users(self.etcd(peers.etcd(), 21_010), expected)

    def test_a_migration_logs_in_and_keeps_revisions_leases_and_the_queue_of_a_lock(self):
        etcd, dui = self.etcd(peers.etcd()), Flagged(self.stage, 3, key_files=True)
        self.fill(etcd)
        before, old_revision = entries(etcd), revision(etcd)
        for command in (["user", "add", "root:pass:word"], ["auth", "enable"]):
            self.succeed(peers.etcdctl(), "--endpoints", etcd, *command)
        follower = dui.places[(dui.leader() + 1) % 3]
        command = [self.stage.binary, "migrate", "etcd", etcd, "--addr", follower, "--json"]
        self.assertIn("--etcd-user", run(*command).stderr)
        self.assertIn("authentication failed", run(*command, "--etcd-user", "root:wrong").stderr)
        password = self.stage.dir / "password"
        password.write_bytes(b"\xef\xbb\xbfpass:word\r\n")
        moving = stores.Running(self.stage, [*command, "--etcd-user", "root", "--etcd-password-file", password])
        self.assertEqual([moving.result()["phase"] for _ in range(3)], ["users", "copied", "follows"])

        def left():
            shown = self.succeed(peers.etcdctl(), "--endpoints", etcd, "--user", "root:pass:word", "-w", "json",
                                 "lease", "timetolive", f"{int(LEASE):x}")
            return json.loads(shown)["ttl"]
        net.wait_for("some time of the lease has passed", lambda: left() < 598, PATIENCE_S)
        moving.process.signal(signal.SIGTERM)
        moved, equal = moving.result(), moving.result()
        self.assertEqual((moved["leases"], moved["leased_keys"], equal["keys"]), (2, 2, len(before)))
        self.assertEqual(moving.process.wait(PATIENCE_S), 0)
        self.succeed(*etcdctl(follower, "--user", ROOT, "auth", "disable"))
        self.continues(follower, before, old_revision)
        self.assertIn(int(stores.call(follower, "lease/timetolive", {"ID": LEASE})["TTL"]), range(500, 599))
        holder = stores.call(follower, "election/leader", {"name": coded("lock")})["kv"]
        self.assertEqual(holder["key"], coded("lock/z"))

    def test_the_snapshots_of_both_etcds_and_of_dui_are_restored_and_lead_back(self):
        older = shutil.which("etcd") or lab.target() / "etcd/usr/bin/etcd"
        for port, program in ((21_000, older), (21_010, peers.etcd())):
            etcd, file = self.etcd(program, port), self.stage.dir / f"{port}.db"
            self.fill(etcd)
            self.succeed(peers.etcdctl(), "--endpoints", etcd, "snapshot", "save", file)
            manager, dui = self.restore(file)
            before = entries(etcd)
            self.continues(dui, before, revision(etcd))
            old_revision, own = revision(dui), self.stage.dir / "dui.db"
            self.succeed(peers.etcdctl(), "--endpoints", dui, "snapshot", "save", own)
            manager.kill()
        with subprocess.Popen(["cat", own], stdout=subprocess.PIPE) as pipe:
            _, dui = self.restore("-", stdin=pipe.stdout)
        self.continues(dui, before, old_revision)
        etcdutl = [peers.unpacked_etcd() / "etcdutl", "snapshot", "restore", own, "--data-dir"]
        self.succeed(*etcdutl, self.stage.dir / "etcd-21020")
        back = self.etcd(peers.etcd(), 21_020)
        self.assertEqual((entries(back), revision(back)), (before, old_revision))
        # etcdutl raises the revision of the newest key.
        newest = int(stores.call(dui, "kv/put", {"key": "YQ=="})["header"]["revision"])
        self.succeed(peers.etcdctl(), "--endpoints", dui, "snapshot", "save", own)
        self.succeed(*etcdutl, self.stage.dir / "etcd-21030", "--bump-revision", 10**9, "--mark-compacted")
        self.succeed(peers.etcdctl(), "--endpoints", self.etcd(peers.etcd(), 21_030), "snapshot", "save", own)
        self.assertIn(f"at revision {newest + 10**9}", self.succeed(self.stage.binary, "backup", "--verify", own))

    def test_keys_whose_lease_is_missing_from_a_snapshot_are_counted(self) -> None:
        etcd, file = self.etcd(peers.etcd()), self.stage.dir / "etcd.db"
        stores.call(etcd, "lease/grant", {"ID": 7, "TTL": 600})
        for key, value in (("a", "orphan"), ("b\x1b[2J", "orphan"), ("c", "owned")):
            stores.call(etcd, "kv/put", {"key": coded(key), "value": coded(value), "lease": 7})
        self.succeed(*etcdctl(etcd, "snapshot", "save", file))
        self.assertNotIn("lacks", self.succeed(self.stage.binary, "backup", "--verify", file))
        # The lease follows the value, as field 6. The last 32 bytes are the hash.
        pages = file.read_bytes()[:-32].replace(b"orphan\x30\x07", b"orphan\x30\x09")
        file.write_bytes(pages + hashlib.sha256(pages).digest())
        self.stage.spawn([self.stage.binary, "run", "--discovery", "none", "--expect", "3"])
        net.wait_for("the manager answers", lambda: run(self.stage.binary, "members").returncode == 0, PATIENCE_S)
        for told in (self.succeed(self.stage.binary, "backup", "--verify", file),
                     run(self.stage.binary, "restore", file).stderr):
            self.assertIn("lacks the lease of 2 keys (a, b", told)
            self.assertNotIn("\x1b", told)
        self.assertEqual([entry.get("lease") for entry in entries("127.0.0.1:7777")], [None, None, "7"])

    def test_a_migration_into_a_small_quota_names_the_setting(self) -> None:
        etcd, dui = self.etcd(peers.etcd()), Flagged(self.stage, 1, "--quota-bytes", "2MiB")
        for key in "abc":
            stores.call(etcd, "kv/put", {"key": coded(key), "value": coded("x" * 10**6)})
        done = run(self.stage.binary, "migrate", "etcd", etcd, "--addr", dui.places[dui.leader()])
        self.assertEqual((done.returncode, "--quota-bytes" in done.stderr), (1, True), done.stderr)

    def test_a_migration_spares_the_locks_of_dui_and_renews_the_leases_that_etcd_has_already(self):
        etcd, dui = self.etcd(peers.etcd()), Flagged(self.stage, 1)
        dui.leader()
        stores.call(etcd, "lease/grant", {"ID": LEASE, "TTL": 600})
        dui.call(dui.places[0], "lease/grant", {"ID": LEASE, "TTL": 600})
        dui.call(dui.places[0], "lock/lock", {"name": coded("job"), "lease": LEASE})
        command = [self.stage.binary, "migrate", "etcd", etcd, "--addr", dui.places[0], "--json"]
        self.assertIn("has entries already", run(*command).stderr)

        def left():
            return int(stores.call(etcd, "lease/timetolive", {"ID": LEASE})["TTL"])
        moving = stores.Running(self.stage, [*command, "--back"])
        self.assertEqual([moving.result()["phase"] for _ in range(2)], ["copied", "follows"])
        net.wait_for("some time of the lease has passed", lambda: left() < 596, PATIENCE_S)
        moving.process.signal(signal.SIGTERM)
        self.assertEqual([moving.result()["phase"] for _ in range(2)], ["moved", "equal"])
        self.assertGreaterEqual(left(), 596)
        self.assertEqual([entry["lease"] for entry in entries(etcd)], [LEASE])

    def test_a_migration_says_that_the_gateway_is_off(self):
        client, peer = "http://127.0.0.1:21000", "http://127.0.0.1:21001"
        self.stage.spawn([peers.etcd(), "--data-dir", self.stage.dir / "etcd", "--enable-grpc-gateway=false",
                          "--listen-client-urls", client, "--advertise-client-urls", client,
                          "--listen-peer-urls", peer])
        self.succeed(*etcdctl(client, "put", "a", "1"))
        self.assertIn("--enable-grpc-gateway", run(self.stage.binary, "migrate", "etcd", client).stderr)

    def test_a_watch_of_etcdctl_outlives_the_same_password_being_set_again(self):
        dui, seen = Flagged(self.stage, 1, key_files=True), self.stage.dir / "seen"
        dui.leader()
        [place], root = dui.places, ("--user", ROOT)
        for command in *USERS, "auth enable":
            self.succeed(*etcdctl(place, *command.split()))
        seen.touch()
        self.stage.spawn(etcdctl(place, "--user", APP, "watch", "app/1"), out=str(seen))

        def reports(value):
            self.succeed(*etcdctl(place, *root, "put", "app/1", value))
            return value in seen.read_text()
        net.wait_for("the watch has begun", lambda: reports("before"), PATIENCE_S)
        name, _, password = APP.partition(":")
        answer(place, log_in(place, ROOT), "auth/user/changepw", {"name": name, "password": password})
        reports("after")
        net.wait_for("the watch goes on", lambda: "after" in seen.read_text(), PATIENCE_S)

    def test_a_client_of_3_6_gets_its_fields_and_a_linearizable_member_list_needs_a_majority(self):
        dui = Flagged(self.stage, 3)
        leader = dui.leader()
        place, current = dui.places[leader], {"linearizable": True}
        status = dui.answer(place, "maintenance/status")
        self.assertEqual([status[it] for it in ("version", "storageVersion")], ["3.6.0"] * 2)
        self.assertGreater(int(status["dbSizeQuota"]), int(status["dbSize"]))
        self.assertEqual(dui.answer(place, "maintenance/hashkv")["hash_revision"], status["header"]["revision"])
        self.assertEqual(len(dui.answer(place, "cluster/member/list", current)["members"]), 3)
        for number in {0, 1, 2} - {leader}:
            dui.members[number].kill()
        self.assertEqual(dui.answer(place, "cluster/member/list", current)["code"], 14)
        self.assertEqual(len(dui.answer(place, "cluster/member/list")["members"]), 3)

    def test_a_dead_voter_keeps_its_advertised_url_and_fails_the_health_check(self):
        # For `--cluster`, etcdctl lists the members without a login. Nodes that demand tokens refuse that.
        dui = Flagged(self.stage, 3, "--advertise-client-url", "http://localhost:{}", key_files=True)
        leader = dui.leader()
        asked, dead = dui.places[leader], (leader + 1) % 3
        for place in dui.places:
            dui.call(place, "kv/put", {"key": "YQ=="})
        dui.members[dead].kill()
        failed = [self.stage.binary, "members", "--addr", asked, "--state", "failed", "-o", "name"]
        net.wait_for("the voter has failed", lambda: run(*failed).stdout, PATIENCE_S)
        urls = {member["name"]: member["clientURLs"] for member in dui.call(asked, "cluster/member/list")["members"]}
        self.assertEqual(urls, {f"m{number}": [f"http://localhost:{port}"] for number, port in enumerate(dui.ports)})
        health = run(peers.etcdctl(), "--endpoints", asked, "--command-timeout=1s", "endpoint", "health", "--cluster")
        self.assertEqual(health.returncode, 1, health.stderr)
        self.assertIn(f"http://localhost:{dui.ports[dead]} is unhealthy", health.stdout + health.stderr)

    def test_raised_limits_hold_through_a_follower_and_a_restart(self):
        dui = Flagged(self.stage, 3, "--max-request-bytes", "10485760", "--max-txn-ops", "2000")
        number = (dui.leader() + 1) % 3
        follower, value = dui.places[number], b"x" * (10 * 2**20 - 100)
        self.assertEqual(dui.ask(follower, "PUT", "/v1/consistent/large", value)[0] // 100, 2)
        status, text = dui.ask(follower, "PUT", "/v1/consistent/large", value + b"x" * 101)
        self.assertEqual((status, b"10485761 bytes" in text, b"10485760 bytes" in text), (413, True, True), text)
        self.assertIn(b"allows 10485760", dui.ask(follower, "PUT", "/v1/consistent/large", value + b"x" * 99)[1])
        puts = [{"request_put": {"key": coded(str(key))}} for key in range(2_001)]
        dui.call(follower, "kv/txn", {"success": puts[1:]})
        self.assertIn(b"too many", dui.ask(follower, "POST", "/v3/kv/txn", json.dumps({"success": puts}))[1])
        dui.members[number].kill()
        dui.start(number)
        dui.leader()
        self.assertTrue(json.loads(dui.ask(follower, "GET", "/v1/consistent/large")[1])["value"] == value.decode())


if __name__ == "__main__":
    unittest.main()
