"""Stories of who a node is: reused addresses, and copied data directories.

python3 -m tests.network.identity [TEST…]
"""

import shutil
import time
import unittest

from tests.harness.story import Story, net, setUpModule  # noqa: F401


class Identity(Story):
    def test_a_new_node_at_a_reused_address_leaves_no_ghost(self):
        hosts = self.hosts()
        cluster = self.together(hosts)
        old = cluster.live[2]
        cluster.gone(old)
        old.process.kill()
        cluster.start("--join", hosts[0].ip, host=hosts[2], slot=7)
        cluster.wait_all_see_all(20)

        def at_it(node):
            members = node.get("/v1/members")["members"]
            return [member["name"] for member in members if member["address"].startswith(hosts[2].ip)]

        self.eventually("only the new node is there", lambda: all(at_it(node) == ["h07"] for node in cluster.live), 5)

    def test_of_two_nodes_with_one_copied_data_directory_one_stops(self):
        hosts = self.hosts()
        cluster = self.cluster(hosts, data=True)
        cluster.start(host=hosts[0])
        first = cluster.start(host=hosts[1])
        cluster.wait_all_see_all(20)
        first.process.kill()
        shutil.copytree(self.stage.dir / "data-2", self.stage.dir / "data-3")
        again = [cluster.start(host=host) for host in hosts[1:]]
        deadline = time.monotonic() + 30
        codes = []
        while not codes and time.monotonic() < deadline:
            codes = [code for code in (node.process.wait(0.05) for node in again) if code is not None]
        self.assertEqual(codes, [78])

    def test_a_connection_that_reaches_itself_is_no_copy_and_no_service(self):
        host, port = self.hosts(1)[0], 40_001
        cluster = net.HostCluster(self.stage, [host], data=True)
        out = self.stage.dir / "init.out"
        out.touch()
        first = cluster.start("--peer-port", port, host=host, role="manager", line=["init"], out=out)
        net.wait_for("dui init prints its lines", lambda: "Both lines" in out.read_text())
        first.process.kill()
        # Each connection now comes from the port on which nothing listens.
        host.sh("sh", "-c", f"echo {port} {port} > /proc/sys/net/ipv4/ip_local_port_range")
        settings = self.stage.dir / "dui.toml"
        check = '{ tcp = "", status = "warning" }'
        settings.write_text(f'[[service]]\nname = "gone"\nport = {port}\nchecks = [{check}]\n')
        node = cluster.start("--config", settings, host=host, role="manager", line=["run"])

        def checked():
            return [it["status"] for it in node.events("instance_changed") if it["status"] != "warning"]

        cluster.wait("it has checked, or does not start", lambda: checked() or node.events("start_failed"), 10)
        self.assertEqual((node.events("start_failed"), checked()), ([], ["critical"]))


if __name__ == "__main__":
    unittest.main(verbosity=2)
