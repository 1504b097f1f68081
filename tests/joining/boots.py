"""Stories of what a host meets at a boot: a network that comes late, a copied image, and a node that is down."""

import shutil
import signal

from tests.harness import joined, net
from tests.harness.joined import PATIENCE
from tests.joining.base import Story


def take_address(host):
    host.sh("ip", "address", "delete", f"{host.ip}/24", "dev", "eth0")


def give_address(host, *options):
    host.sh("ip", "address", "add", f"{host.ip}/24", "dev", "eth0", *options)


def add_network(host, name, address):
    """An interface that leads nowhere."""
    host.sh("ip", "link", "add", name, "up", "type", "veth", "peer", "name", f"{name}-end")
    host.sh("ip", "link", "set", f"{name}-end", "up")
    host.sh("ip", "address", "add", address, "dev", name, "nodad")


class Boots(Story):
    def boot(self, host, *flags):
        return self.town.launch(host, "run", "--data-dir", self.town.data_dir(host), *flags)

    def awaits(self, node, what):
        def has_said():
            self.assertIsNone(node.process.wait(0), node.logged())
            node.read()
            return any(what in line["reason"] for line in node.events("address_awaited"))

        self.town.until(f"{node.log} awaits {what}", has_said)
        self.assertIsNone(node.ready)

    def test_a_host_waits_for_each_kind_of_address_and_says_for_which(self):
        self.network()
        town, hosts = self.town, [self.host() for _ in range(5)]
        before = town.found(hosts[:1], hosts[1:])
        town.kill(*before)
        for host in hosts:
            take_address(host)
        # IPv6 often comes before DHCP has answered.
        hosts[3].sh("ip", "address", "add", "fd77::5/64", "dev", "eth0", "nodad")
        # Neither of these has a route to the cluster.
        add_network(hosts[4], "eth1", "10.78.0.6/24")
        add_network(hosts[4], "eth2", "10.79.0.6/24")
        ways = [([], "no IPv4 address"), (["--bind", hosts[1].ip], hosts[1].ip),
                (["--bind", "10.77.0.0/24"], "10.77.0.0/24"), (["--bind", "eth0"], "'eth0' with an IPv4"),
                ([], "route")]
        after = [self.boot(host, *flags) for host, (flags, _) in zip(hosts, ways, strict=True)]
        for node, (_, what) in zip(after, ways, strict=True):
            self.awaits(node, what)
        for host in hosts:
            give_address(host)
        self.serve(*after)
        town.settle()
        self.assertEqual([node.id for node in after], [node.id for node in before])

    def test_a_first_start_waits_for_a_tentative_address_and_for_that_of_dns(self):
        self.network()
        host = self.host()
        # Without a carrier, the kernel cannot check whether another host has the address.
        host.unplug()
        host.sh("ip", "address", "add", "fd77::2/64", "dev", "eth0")
        node = self.town.launch(host, "init", "--bind", "fd77::2", "--dns-port", 8600, "--dns-bind", "172.17.0.1")
        self.awaits(node, "fd77::2")
        host.plug()
        self.awaits(node, "172.17.0.1")
        add_network(host, "docker0", "172.17.0.1/16")
        self.town.logs(node, "leader_changed")

    def test_a_typing_error_is_named_and_what_can_never_work_ends_at_once(self):
        self.network()
        town, host = self.town, self.host()
        node = town.launch(host, "init", "--bind", "eht0", "--log-level", "error")
        self.awaits(node, f"'eht0' with an address is up; there are 127.0.0.1 (lo), {host.ip} (eth0)")
        node.process.signal(signal.SIGHUP)
        node.process.signal(signal.SIGTERM)
        self.assertEqual(node.process.wait(PATIENCE), 0)
        add_network(host, "eth1", "10.78.0.2/24")
        missing = self.stage.dir / "missing.pem"
        for why, words in {"2 addresses that": ["init"], "2 addresses in": ["init", "--bind", "10.0.0.0/8"],
                           "no address in 224": ["init", "--bind", "224.0.0.0/4"],
                           "missing.pem": ["init", "--bind", "eth7", "--tls-cert", missing, "--tls-key", missing],
                           "eth7": ["run", "--bind", "eth7"],
                           "--ephemeral": ["run", "--bind", "eth7", "--insecure", "--expect", 3]}.items():
            done = town.attempt(host, *words)
            self.assertEqual(done.returncode, 78, words)
            self.assertIn(why, done.stderr)

    def test_a_host_moves_to_the_private_network_when_its_address_or_its_route_comes(self):
        manager, late, routeless = before = self.begin(workers=2)
        town = self.town
        town.kill(*before)
        for node in before:
            take_address(node.host)
            add_network(node.host, "public", f"10.78.0.{node.host.number}/24")
            node.host.sh("ip", "route", "add", "default", "via", "10.78.0.254")
        give_address(routeless.host, "noprefixroute")
        after = [self.boot(node.host) for node in before]
        for node in after:
            town.logs(node, "ready")
            self.assertEqual(node.ready["address"], f"10.78.0.{node.host.number}:7781")
        give_address(manager.host)
        give_address(late.host)
        routeless.host.sh("ip", "route", "add", "10.77.0.0/24", "dev", "eth0")
        # This verifies the certificate for the private address.
        self.serve(*after)
        listed = {it["id"]: it["address"] for it in town.report(late.host, "members")["members"]}
        self.assertEqual(listed, {node.id: f"{node.host.ip}:7781" for node in before})

    def test_a_manager_without_peers_returns_to_its_address_beside_another(self):
        [first] = self.begin(workers=0)
        town, host = self.town, first.host
        town.kill(first)
        take_address(host)
        add_network(host, "public", "10.78.0.2/24")
        second = self.boot(host)
        town.logs(second, "leader_changed")
        give_address(host)
        self.serve(second)
        second.process.signal(signal.SIGTERM)
        self.assertEqual(second.process.wait(PATIENCE), 0)
        third = self.boot(host)
        town.logs(third, "leader_changed")
        self.serve(third)

    def image(self, *hosts: net.Host) -> joined.Node:
        """Gives these hosts the directory of a lone worker, with an entry and a service. Returns that worker."""
        town = self.town
        lone = self.boot(hosts[0], "--role", "worker")
        town.logs(lone, "ready")
        town.dui(lone.host, "put", "built", "monday")
        town.dui(lone.host, "service", "register", "web", "--port", 80)
        town.kill(lone)
        for host in hosts[1:]:
            shutil.copytree(town.data_dir(lone.host), town.data_dir(host))
        return lone

    def test_hosts_from_one_image_join_with_new_ids_and_keep_entries_and_services(self):
        [manager] = self.begin(workers=0)
        town, hosts = self.town, [self.host(), self.host()]
        lone = self.image(*hosts)
        copies = [town.run(host, "join", town.for_workers) for host in hosts]
        town.settle()
        self.assertEqual(len({node.id for node in (lone, *copies)}), 3)
        town.until("the entry is there", lambda: town.attempt(manager.host, "get", "built").stdout.strip() == "monday")

        def addresses():
            return sorted(it["address"] for it in town.report(manager.host, "services", "web")["instances"])

        town.until("each host has the service", lambda: addresses() == [host.ip for host in hosts])

    def test_copies_join_with_new_ids_on_loopback_too(self):
        self.network()
        town, host = self.town, self.host()
        lone = self.image(host)
        _, line = town.run(host, "init", "--bind", "127.0.0.1", "--data-dir", self.stage.dir / "first").tickets()
        self.assertNotEqual(town.run(host, "join", line).id, lone.id)

    def test_hosts_from_one_image_get_new_ids_with_key_files_too(self):
        self.network()
        hosts, key = [self.host(), self.host()], self.stage.key_file()
        self.image(*hosts)
        for host in hosts:
            node = self.boot(host, "--role", "worker", "--bind", "auto", "--key-file", key, "--join", hosts[0].ip)
            self.town.logs(node, "ready")
        self.assertEqual(len({node.id for node in self.town.live}), 2)
        self.town.wait_all_see_all(PATIENCE)

    def test_the_advice_for_a_node_that_is_down_names_its_directory_and_a_bare_run_warns(self):
        [node] = self.begin(workers=0)
        town, host = self.town, node.host
        town.kill(node)
        advice = f"dui run --data-dir {town.data_dir(host)}"
        for command in "status", "members", "health", "doctor":
            self.assertIn(advice, town.attempt(host, command).stderr, command)
        self.assertNotIn(advice, town.attempt(host, "status", "--addr", self.laptop.ip).stderr)
        bare = town.run(host, "run")
        self.assertIn(advice, bare.events("not_the_hosts_node")[0]["remedy"])
        town.kill(bare)
        again = town.run(host, *advice.split()[1:])
        self.assertEqual((again.id, again.events("not_the_hosts_node")), (node.id, []))
