"""Doctor: tests `dui doctor` on hosts whose network is cut, blocked or narrow.

`tests/cli/doctor.py` tests every single cause and every pair of causes. These tests
check three other things: a firewall on only one of two hosts, causes that hide other
causes, and the traces that an examination leaves.
"""

import json
import subprocess
import unittest

from tests.harness import managers_key
from tests.harness.story import PEER_PORT, Story, net, setUpModule  # noqa: F401


class Doctor(Story):

    def ask(self, host, *flags, key=None):
        """The findings of `dui doctor` on a host. Also checks that the exit code agrees with them.
        """
        flags = ["--key-file", key, *flags] if key else flags
        command = host.inside(self.stage.binary, "doctor", "--json", "--bind", host.ip, *flags)
        done = subprocess.run(command, capture_output=True, text=True, timeout=60)
        self.assertIn(done.returncode, (0, 1), done.stderr)
        found = json.loads(done.stdout)
        self.assertEqual((found["healthy"], done.returncode), (not found["findings"], bool(found["findings"])))
        return found

    def finds(self, found, *codes):
        self.assertEqual(sorted({finding["code"] for finding in found["findings"]}), sorted(codes), found)

    def test_nothing_is_wrong_and_every_check_was_made(self):
        hosts = self.hosts()
        self.together(hosts)
        found = self.ask(hosts[0])
        self.finds(found)
        states = {check["name"]: check["state"] for check in found["checks"]}
        self.assertEqual({name for name, state in states.items() if state != "ok"}, {"names"})

    def test_over_ipv6_too(self):
        hosts = self.hosts(ipv4=False, ipv6=True)
        self.together(hosts, "--discovery", "multicast")
        command = hosts[0].inside(self.stage.binary, "doctor", "--json")
        done = subprocess.run(command, capture_output=True, text=True, timeout=60)
        self.finds(json.loads(done.stdout))

    def test_streams_alone_blocked(self):
        hosts = self.hosts()
        self.together(hosts)
        hosts[1].nft(("input", f"iifname eth0 tcp dport {PEER_PORT} ct state new drop"))
        found = self.ask(hosts[0])
        self.finds(found, "tcp_blocked")
        self.assertIn("h02", found["findings"][0]["subject"])

    def test_the_own_firewall_is_named_as_the_own_one(self):
        hosts = self.hosts()
        self.together(hosts)
        hosts[0].nft(("output", f"oifname eth0 udp dport {PEER_PORT} drop"))
        found = self.ask(hosts[0])
        self.finds(found, "udp_blocked")
        self.assertIn("own firewall", found["findings"][0]["detail"])

    def test_a_firewall_that_rejects_packets_blocks_them(self):
        hosts = self.hosts()
        self.together(hosts)
        hosts[1].nft(("input", f"iifname eth0 udp dport {PEER_PORT} reject"))
        self.finds(self.ask(hosts[0]), "udp_blocked")

    def test_a_narrow_interface_is_found_from_afar(self):
        hosts = self.hosts()
        cluster = self.together(hosts)
        hosts[2].sh("ip", "link", "set", "eth0", "mtu", 900)
        found = self.ask(hosts[0])
        self.finds(found, "mtu")
        self.assertIn("h03", found["findings"][0]["subject"])
        found = self.ask(hosts[2])
        self.finds(found, "mtu")
        self.assertIn("at most 900 bytes", found["findings"][0]["detail"])
        self.nobody_failed(cluster)

    def test_where_beacons_never_passed_and_nobody_is_known_somebody_is_found(self):
        hosts = self.hosts(2)
        net.drop("deaf", "udp dport 7791 drop")
        self.addCleanup(net.heal, "deaf")
        cluster = self.cluster(hosts)
        cluster.start_all()
        cluster.wait("both are ready", lambda: all(node.ready for node in cluster.live), 10)
        found = self.ask(hosts[0])
        self.finds(found, "multicast_blocked", "broadcast_blocked")
        self.assertIn("10.77.0.2", found["findings"][0]["subject"])

    def test_a_doctor_without_a_node_finds_what_is_wrong_and_joins_nothing(self):
        hosts = self.hosts()
        key = self.stage.key_file()
        cluster = net.HostCluster(self.stage, hosts[:2], key=key)
        cluster.start_all()
        cluster.wait_all_see_all(20)
        self.finds(self.ask(hosts[2], key=key))
        self.finds(self.ask(hosts[2], "--cluster", "green", key=key), "other_cluster")
        self.finds(self.ask(hosts[2], key=self.stage.key_file("other")), "other_key")
        for node in cluster.live:
            self.assertEqual(len(node.get("/v1/members")["members"]), 2)
        cluster.read()
        forgotten = [line for node in cluster.live for line in node.lines
                     if line["event"] in ("member_failed", "member_forgotten", "member_left")]
        self.assertEqual(forgotten, [])

    def test_a_worker_that_refuses_restored_managers_is_named(self) -> None:
        (lost, spare, working), binary, backup = self.hosts(), self.stage.binary, self.stage.dir / "backup"
        cluster, private = self.cluster([lost, spare, working], data=True), managers_key.generate(binary)
        public = managers_key.public(binary, private)
        texts = {"right": private, "other": managers_key.generate(binary), "public": public}
        keys = {name: (managers_key.FLAG, managers_key.write(self.stage.dir / name, texts[name])) for name in texts}
        manager = cluster.start("--expect", 1, *keys["right"], host=lost, role="manager")
        worker = cluster.start(*keys["public"], host=working)
        cluster.wait("both know the leader", cluster.leader, 60)
        lost.sh(binary, "backup", backup)
        self.finds(self.ask(lost))

        def refusing() -> list[str]:
            findings = self.ask(spare)["findings"]
            return [it["subject"] for it in findings if it["code"] == "manager_refused"]

        for number, flags in enumerate([(), keys["other"], keys["right"]]):
            cluster.gone(manager)
            manager.process.kill()
            manager = cluster.start("--expect", 3, *flags, host=spare, role="manager")
            cluster.wait("the manager listens", lambda manager=manager: manager.ready, 60)
            if number == 0:
                spare.sh(binary, "restore", backup)
            if flags is not keys["right"]:
                self.eventually("the doctor names the worker", lambda: refusing() == [worker.name], 60)
        cluster.wait("the worker follows the restored cluster", cluster.leader, 60)
        self.assertEqual(refusing(), [])

    def test_a_host_that_is_gone_is_unreachable(self):
        hosts = self.hosts()
        cluster = self.together(hosts)
        hosts[2].unplug()
        cluster.wait("it is shown failed", lambda: cluster.last(
            "member_failed", cluster.live[:2], 0, id=cluster.live[2].id), 30)
        found = self.ask(hosts[0])
        self.finds(found, "unreachable")


if __name__ == "__main__":
    unittest.main(verbosity=2)
