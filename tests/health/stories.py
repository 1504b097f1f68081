"""Stories of half-dead links and hosts, and of what the verdict says about them.

python3 -m tests.health.stories [TEST…]
"""

import json
import pathlib
import signal
import subprocess
import sys
import tarfile
import unittest

from tests.harness import faults, lab, net
from tests.health.ward import Ward, blocked, unrenewed
from tests.robustness.fleet import DEADLINE_S, binary, eventually, name
from tests.robustness.story import Story

LARGE = b"v" * 2_000
# An unoptimised leader needs some 3 % of a fast core for its duties alone, and this must do on a slow one too.
RUN_S = 0.06


class Health(Story):
    def ward(self, **options):
        lab.enter_namespace()
        self.stages.append(lab.Stage("health", binary()))
        ward = Ward(self.stages[-1], net.hosts(self.stages[-1], 4), **options)
        ward.begin()
        return ward

    def test_a_leader_whose_link_drops_large_packets_resigns(self):
        ward = self.ward()
        old, others = ward.leader(), [*ward.followers(), ward.worker]
        with ward.locking(others) as lost, faults.narrowed(old):
            ward.dui(old, "put", "--consistent", "large", LARGE.decode())
            for host in others:
                ward.put(host, "large", LARGE)
            ward.wait_event(old, "lead_resigned")
            ward.shows(ward.worker, "link_narrow", old)
            self.assertRegex(ward.dui(others[0], "doctor").stdout, rf"packet_size +wrong .*{name(old)}")
        self.assertEqual(lost, [])
        ward.wait_healthy()

    def test_a_leader_that_no_large_request_reaches_hands_over(self):
        ward = self.ward()
        old, followers = ward.leader(), ward.followers()
        with ward.locking([*followers, ward.worker]) as lost, faults.narrowed(old):
            ward.put(ward.worker, "large", LARGE)
        self.assertEqual(lost, [])
        self.assertIn(ward.leader(), followers)

    def test_a_worker_goes_around_a_cut_link_and_ends_its_waits_when_no_way_is_left(self):
        ward = self.ward()
        leader, worker, followers = ward.leader(), ward.worker, ward.followers()
        with faults.severed(leader, worker), ward.locking([worker]) as lost:
            ward.put(worker, "key", LARGE)
            for host in ward.hosts:
                ward.shows(host, "link_broken", leader, worker)
            self.assertEqual(ward.metric(leader, "dui_verdict"), 2)
        self.assertEqual(lost, [])
        ward.wait_healthy()
        with ward.locking([worker]) as lost, faults.severed(leader, worker):
            revision = ward.put(worker, "key", LARGE)
            ward.shows(followers[0], "link_broken", leader, worker)
        self.assertEqual(lost, [])
        with ward.locking(followers) as lost, faults.severed(leader, followers[0]):
            lease = ward.node(leader).post("/v1/leases?ttl=12s")["id"]
            eventually("more than a ttl has passed", lambda: lease not in str(ward.get(leader, "/v1/leases")))
            revision = ward.put(followers[0], "key", LARGE)
        self.assertEqual(lost, [])
        # Gossip still passes, so only the links can tell.
        with faults.dropping("streams", f'iifname "{worker.port}" meta l4proto tcp drop'):
            status, text = ward.node(worker).answer("GET", f"/v1/kv/key?index={revision + 9}&wait=5m")
            self.assertRegex(f"{status} {text.decode()}", "^500 No cluster leader")
        ward.put(worker, "key", LARGE)
        self.assertIs(ward.leader(), leader)

    def test_a_starved_leader_hands_over_a_silent_node_is_left_and_the_last_voter_answers_stale_reads(self):
        ward = self.ward()
        old, followers, worker = ward.leader(), ward.followers(), ward.worker
        ward.put(worker, "key", b"value")
        starved = faults.starved(ward.node(old).process, stop_s=0.35, run_s=RUN_S)
        with ward.locking([*followers, worker]) as lost, starved:
            ward.wait_event(old, "lead_handed_over")
            ward.shows(worker, "host_starved", old)
        self.assertEqual(lost, [])
        self.assertIn(ward.leader(), followers)
        addresses = ",".join(it.access.url(f"{it.ip}:{faults.PORT}") for it in (worker, old))
        heard = ward.show.dir / "heard"
        watch = old.access.command(binary(), "watch", "--addr", addresses, "--consistent", "news", "--json")
        ward.show.spawn(old.inside("sh", "-c", f'exec "$@" >{heard}', "sh", *watch))
        eventually("the watch is open", lambda: heard.exists() and "progress" in heard.read_text())
        with faults.dropping("silent", f'iifname "{worker.port}" tcp sport {faults.PORT} drop'):
            ward.put(old, "news", b"moved")
            # Without a pulse, the client would wait for 50 s.
            eventually("the watch leaves the silent node", lambda: "moved" in heard.read_text(), 30)
        for host in followers:
            ward.crash(host)
        self.assertEqual(ward.dui(worker, "get", "--consistent", "--stale", "key").stdout.strip(), "value")
        self.assertEqual(ward.node(worker).answer("GET", "/v1/kv/key?stale&raw"), (200, b"value"))
        self.assertEqual(ward.node(worker).answer("GET", "/v1/kv/key")[0], 500)

    def test_a_leader_whose_stops_are_too_short_for_an_election_hands_over(self):
        ward = self.ward()
        old, followers = ward.leader(), ward.followers()
        stopped = faults.starved(ward.node(old).process, stop_s=0.8, run_s=RUN_S)
        with ward.locking([*followers, ward.worker]) as lost, stopped:
            self.assertIn("again and again", ward.wait_event(old, "lead_handed_over")["reason"])
            lease = ward.node(ward.worker).post("/v1/leases?ttl=5s")["id"]
            eventually("renewals were due", lambda: lease not in str(ward.get(ward.worker, "/v1/leases")))
        self.assertEqual(lost, [])
        self.assertIn(ward.leader(), followers)

    def test_no_duty_fails_silently(self):
        def flags(host):
            backups = ["--backup-dir", host.show.dir / "backups", "--backup-interval", "2s"]
            return backups if host.number == 2 else []

        ward = self.ward(flags=flags)
        first, second, third, worker = ward.hosts
        eventually("there is a backup", lambda: ward.status(worker)["backup_age_ms"] is not None)
        self.assertRegex(ward.dui(worker, "status").stdout, r"backup +\d+s old")
        with blocked(ward.show.dir / "backups"), unrenewed(worker):
            ward.stop(worker)
            ward.succeed(first, "token", "create", "--role", "read", "--name", "leaked")
            self.assertIn(name(worker), ward.dui(first, "token", "revoke", "leaked").stdout)
            ward.start(worker)
            ward.shows(third, "backup_failing", second)
            ward.shows(third, "not_renewed", worker)
        ward.succeed(first, "managers", "demote", name(third))
        ward.shows(worker, "few_voters", third)
        ward.succeed(first, "managers", "promote", name(third))
        ward.wait_healthy()
        ward.wait_whole()
        ward.crash(third)
        ward.shows(first, "voter_down", third)
        ward.succeed(first, "forget", name(third))
        eventually("the remedy changes", lambda: "dui forget" not in str(ward.status(first)))

    def test_a_crashed_service_is_down_until_it_returns_or_is_dismissed(self):
        ward = self.ward()
        first, worker = ward.hosts[0], ward.worker

        def has(healthy):
            eventually(f"{healthy} are healthy",
                       lambda: ward.metric(first, 'dui_service_healthy_instances{name="web"}') == healthy)

        def run(port, number):
            server = f"import socket, signal; it = socket.create_server(('', {port})); signal.pause()"
            job = ward.spawn(worker, "service", "run", "web", "--port", port, "--", sys.executable, "-c", server)
            has(1)
            eventually("it is the only one", lambda: len(ward.get(worker, "/v1/services")["instances"]) == 1)
            children = "".join(it.read_text() for it in pathlib.Path(f"/proc/{job.pid}/task").glob("*/children"))
            net.sh("kill", f"-{number:d}", *children.split())
            self.assertEqual(job.wait(DEADLINE_S), 128 + number)

        for port in 8001, 8001, 8002:
            run(port, signal.SIGKILL)
            has(0)
        ward.shows(first, "service_down")
        self.assertIn("ended with signal 9", ward.dui(worker, "services", "web", "--json").stdout)
        ward.succeed(worker, "service", "deregister", "web-8002")
        has(None)
        run(8001, signal.SIGTERM)
        has(None)
        ward.wait_healthy()

    def test_the_doctor_needs_only_the_documented_ports_and_its_report_has_no_secret(self):
        ward = self.ward(flags=lambda _: ["--handler", "echo canary"])
        first, worker, path = ward.hosts[0], ward.worker, ward.show.dir / "report.tar.gz"
        for route in "consistent", "shared":
            ward.node(first).put(f"/v1/{route}/canary", b"canary")
        ward.node(first).post("/v1/events/deploy", b"canary")
        ward.dui(first, "token", "revoke", "duit.canary")
        ward.restart(ward.hosts[2])
        for host in ward.hosts:
            rules = "iifname lo accept", "ct state established accept", "tcp dport {7777, 7781} accept"
            host.nft(*(("input", it) for it in (*rules, "udp dport 7781 accept", "drop")))
        ward.crash(ward.hosts[1])
        ward.shows(first, "voter_down")
        ward.start(ward.hosts[1])
        ward.wait_healthy()
        # The worker's own token is enough.
        own = ["env", f"DUI_DATA_DIR={ward.directory(worker)}", binary(), "doctor", "--report", path]
        done = subprocess.run(worker.inside(*own), capture_output=True, text=True, timeout=DEADLINE_S)
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
        with tarfile.open(path) as archive:
            files = {it.name: archive.extractfile(it).read().decode() for it in archive}
        self.assertEqual(json.loads(files["dui-report/verdict.json"])["verdict"], "healthy")
        for host in ward.hosts:
            folder = f"dui-report/{name(host)}-{ward.node(host).id[:8]}"
            self.assertIn(f'name = "{name(host)}"', files[f"{folder}/settings.toml"])
            self.assertIn("dui_ready 1", files[f"{folder}/metrics.txt"])
            self.assertIn(name(first), files[f"{folder}/timeline.json"])
        self.assertIn("voter_down", "".join(text for at, text in files.items() if at.endswith("warnings.jsonl")))
        local = [(ward.directory(it) / "local.token").read_text().strip() for it in ward.hosts]
        for secret in "canary", "PRIVATE KEY", first.access.token, *local, *ward.founding.tickets.values():
            self.assertEqual([at for at, text in files.items() if secret in text], [])


if __name__ == "__main__":
    unittest.main()
