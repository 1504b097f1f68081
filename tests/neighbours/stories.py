"""Stories of busy and greedy clients. They fill the machine, so no other test should run meanwhile.

python3 -m tests.neighbours.stories [TEST…]
"""

import concurrent.futures
import itertools
import json
import pathlib
import re
import shutil
import subprocess
import unittest

from tests.harness import busy, faults, lab, net, story
from tests.harness.access import Access
from tests.harness.scales import memory_mib
from tests.neighbours import neighbours
from tests.neighbours.costly import message
from tests.neighbours.scene import PATIENCE_S, WORKER, Quiet, Scene
from tests.neighbours.urgent import Urgent

# Of a lock with the default ttl.
THIRD_OF_TTL_S = 10 / 3


class Neighbours(unittest.TestCase):
    def setUp(self):
        lab.enter_namespace()
        self.stage = lab.Stage("neighbours", story.binary())
        self.addCleanup(shutil.rmtree, self.stage.dir, ignore_errors=True)
        self.addCleanup(self.stage.end_processes)

    def quiet(self, scene):
        quiet = Quiet(scene)
        self.addCleanup(quiet.end)
        return quiet

    def test_a_busy_client_harms_no_other_and_is_found(self):
        scene = Scene(self.stage)
        scene.fill(30_000)
        quiet = self.quiet(scene)
        for route, connections in ("GRPC /etcdserverpb.KV/Txn", 200), ("PUT /v1/kv/{*key}", 30):
            neighbours.play(scene, quiet, route, connections)
        top = scene.top()
        self.assertRegex(top["clients"][0]["name"], "^batch")
        self.assertEqual(top["prefixes"][0]["prefix"], "batch/")
        own = scene.top(access=quiet.access)
        # Its own watch, and one for the key of each lock.
        self.assertEqual([(it["name"], it["watches"]) for it in own["clients"]], [("quiet", 4)])
        self.assertGreaterEqual(own["clients"][0]["leases"], 3)
        self.assertNotIn("batch", json.dumps(own))

    def test_locks_outlive_slow_disks_and_the_log_names_a_slow_request(self):
        scene = Scene(self.stage)
        quiet, batch = self.quiet(scene), scene.token("batch", "batch/")
        with faults.slow_syncs(self.stage, [it.pid for it in scene.members], 1_800_000):
            log = self.stage.dir / "renewer.log"
            renewer = quiet.access.command(lab.DEBIAN_PYTHON, lab.REPO / "tests/neighbours/renewer.py")
            streams = [self.stage.spawn([*renewer, it, "20", "3"], log) for it in (scene.at_leader, scene.at_worker)]
            quiet.check()
            large = busy.Request("PUT", "/v1/consistent/batch/large", b"v" * 300_000)
            flood = busy.flood(self.stage, batch, [scene.at_leader], large, 60)
            first = max(scene.metric("dui_store_bytes"))
            net.wait_for("two files of the log are full", lambda: quiet.check_locks()
                         and max(scene.metric("dui_store_bytes")) > first + 3_000_000, PATIENCE_S)
            flood.end()
            self.assertEqual([it.wait(PATIENCE_S) for it in streams], [0, 0], log.read_text())
        self.assertRegex(scene.logged(event="request_slow", principal="quiet")["operation"], "Grant|Put|Renew")

    def test_urgent_requests_pass_their_own_clients_uploads_on_a_thin_link(self):
        scene = Scene(self.stage)
        for method, request in [
            ("user/add", {"name": "root", "password": "secret"}),
            ("role/add", {"name": "root"}),
            ("user/grant", {"user": "root", "role": "root"}),
            ("enable", {}),
        ]:
            scene.call(scene.at_leader, f"auth/{method}", request)
        login = scene.call(scene.at_leader, "auth/authenticate", {"name": "root", "password": "secret"})
        user = Access(scene.access.ca, login["token"])
        urgent = Urgent(self, user, scene.at_worker)
        net.sh("ip", "link", "set", "lo", "mtu", "1500")
        peer_port = scene.ports[scene.leader()] + 1
        for words in [
            "qdisc add dev lo root handle 1: htb",
            "class add dev lo parent 1: classid 1:1 htb rate 1gbit quantum 1500",
            "qdisc add dev lo parent 1:1 tbf rate 2mbit burst 16kb latency 50ms",
            f"filter add dev lo parent 1: protocol ip u32 match ip dport {peer_port} 0xffff flowid 1:1",
        ]:
            net.sh("tc", *words.split())
        large = busy.Request("PUT", "/v1/consistent/large", b"v" * 300_000)
        flood = busy.flood(self.stage, user, [scene.at_worker], large, 30)
        # These share the link of the renewals.
        unlock = busy.Request("POST", "/v3/lock/unlock", json.dumps({"key": busy.encoded("k" * 4_000)}).encode())
        unlocks = busy.flood(self.stage, scene.access, [scene.at_worker], unlock, 200)

        def is_full():
            queues = subprocess.check_output(["tc", "-s", "qdisc", "show", "dev", "lo"], text=True)
            return re.search(r"backlog [1-9]", queues) and flood.report()["answers"]

        urgent.check(is_full, THIRD_OF_TTL_S)
        flood.end()
        unlocks.end()
        net.sh("tc", "qdisc", "del", "dev", "lo", "root")
        urgent.check_ended()

    def test_urgent_requests_pass_their_own_clients_flood_and_each_of_its_limits(self):
        scene = Scene(self.stage, "--quota-bytes", "16MiB")
        ports = itertools.count(WORKER + 100, 100)

        def prepared(*flags):
            scene.worker(port := next(ports), *flags)
            return Urgent(self, scene.access, f"127.0.0.1:{port}")

        def held_lock(urgent):
            name = f"held/{urgent.place}"
            urgent.etcd("lock/lock", name=busy.encoded(name), lease=int(urgent.lease(), 16))
            return name

        with self.subTest("its turns at the leader"):
            scene.fill(20_000)
            urgent = Urgent(self, scene.access, scene.at_worker)
            flood = busy.flood(self.stage, scene.access, [scene.at_worker], busy.COMPARING, 200)
            urgent.check(lambda: max(scene.metric("dui_writes_waiting")) > 100, THIRD_OF_TTL_S)
            flood.end()
            urgent.check_ended()

        with self.subTest("its rate"):
            urgent = prepared("--requests-per-second", 20)
            urgent.check(lambda: any(urgent.send("GET", "/v1/self")[0] == 429 for _ in range(50)), THIRD_OF_TTL_S)
            urgent.check_ended()

        with self.subTest("its memory"):
            urgent = prepared("--request-memory", "1MiB")
            waiting = message(f1=held_lock(urgent), f2=int(urgent.lease(), 16))

            def is_full():
                for _ in range(20):
                    urgent.grpc("/v3lockpb.Lock/Lock", waiting, "hold")
                return "already use" in urgent.grpc("/etcdserverpb.KV/Put", message(f1="app/more"))

            urgent.check(is_full, THIRD_OF_TTL_S)

        with self.subTest("the open requests of the gateway"):
            urgent = prepared("--max-concurrent-streams", 1)
            waiting = json.dumps({"name": busy.encoded(held_lock(urgent)), "lease": int(urgent.lease(), 16)})
            waiting = busy.Request("POST", "/v3/lock/lock", waiting.encode())
            busy.flood(self.stage, scene.access, [urgent.place], waiting, 1)
            queue = f"/v1/locks/held%2F{urgent.place}"
            net.wait_for("a request waits for the lock", lambda: urgent.made("GET", queue)["waiting"], PATIENCE_S)
            self.assertRaises(TimeoutError, urgent.send, "POST", "/v3/lease/leases", "{}", 1)
            urgent.check(seconds_max=THIRD_OF_TTL_S)

        for limit, flags in ("--quota is", ["--quota", "100KiB"]), ("kept for other clients", []):
            with self.subTest(limit):
                access = scene.token(f"greedy{len(flags)}", "app/", "--service", "app", *flags)
                urgent, keys = Urgent(self, access, scene.at_worker, is_admin=False), itertools.count()
                for size in 1_000_000, 50_000, 2_000, 1:
                    puts = (urgent.send("PUT", f"/v1/consistent/app/{len(flags)}-{it}", b"v" * size) for it in keys)
                    self.assertIn(limit, next(text for status, text in puts if status >= 300).decode())
                urgent.check(seconds_max=THIRD_OF_TTL_S)
                urgent.check_ended()

    def test_no_token_passes_its_quota_or_fills_the_store(self):
        scene = Scene(self.stage, "--quota-bytes", "4MiB")
        small, greedy = scene.token("small", "small/", "--quota", "100KiB"), scene.token("greedy", "greedy/")
        scene.logged(event="audit", principal="harness", created="write:small")

        def refusal(access, path, size):
            answers = (scene.send(access, "PUT", f"{path}/{size}-{number}", b"v" * size) for number in range(200))
            return next(f"{status} {text.decode()}" for status, text in answers if status >= 300)

        self.assertRegex(refusal(small, "/v1/consistent/small", 9_000), "^507 .*--quota is 102400")
        self.assertRegex(refusal(small, "/v1/kv/small", 9_001), "^500 .*--quota is 102400")
        for place in scene.everywhere:
            _, text = scene.send(small, "POST", "/v3/kv/put", json.dumps(busy.put("small/etcd", 9_000)), place)
            self.assertRegex(text.decode(), "database space exceeded.*--quota is 102400")
        scene.condition("token_nearly_full", "small")
        net.wait_for("the gauge has all puts", lambda: max(scene.metric("dui_token_quota_ratio")) > 0.9, PATIENCE_S)
        scene.logged(event="request_limited", principal="small", operation="Put", key="small/9000-11")
        scene.json(small, "DELETE", "/v1/consistent/small/9000-0")
        scene.json(small, "PUT", "/v1/consistent/small/again", b"v" * 9_000)
        self.assertRegex(refusal(small, "/v1/consistent/greedy", 1), "^403")
        scene.logged(event="auth_failed", principal="small", operation="Put", key="greedy/1-0")

        for size in 200_000, 10_000, 500:
            self.assertRegex(refusal(greedy, "/v1/consistent/greedy", size), "^507 .*kept for other clients")
        scene.condition("store_nearly_full", "the token greedy")
        self.assertNotIn("greedy", json.dumps(scene.json(small, "GET", "/v1/health")))
        self.quiet(scene).check()

    def test_large_listings_need_little_memory_and_pass_a_thin_link(self):
        scene = Scene(self.stage)
        scene.fill(700, size=10_000)
        scene.fill(300, size=10_000, prefix="batch/some/")

        def listed(prefix):
            return len(scene.json(scene.access, "GET", f"/v1/kv/{prefix}?recurse"))

        pids = [scene.members[scene.leader()].pid, scene.working.pid]
        before = [memory_mib(pid) for pid in pids]
        for pid in pids:
            pathlib.Path(f"/proc/{pid}/clear_refs").write_text("5")
        with concurrent.futures.ThreadPoolExecutor(8) as pool:
            self.assertEqual(list(pool.map(listed, ["batch/"] * 8)), [1_000] * 8)
        for pid, mib in zip(pids, before, strict=True):
            self.assertLess(memory_mib(pid, "VmHWM") - mib, 60, "the answers have 80 MB")
        # The answer passes the link twice: to the worker, and to the client.
        net.sh("ip", "link", "set", "lo", "mtu", "1500")
        net.sh("tc", "qdisc", "add", "dev", "lo", "root", "tbf", "rate", "4mbit", "burst", "16kb", "latency", "50ms")
        self.assertEqual(listed("batch/some/"), 300)


if __name__ == "__main__":
    unittest.main()
