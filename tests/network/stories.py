"""Tests of real nodes on hosts made of network namespaces.

`make test-all` runs these tests with the debug binary. Each test creates its own hosts, and
removes them at the end. Without root there are no namespaces. Then the tests fail and
say so. They never skip themselves.
"""

import hashlib
import json
import pathlib
import signal
import socket
import struct
import subprocess
import time
import unittest

from tests.harness.forger import checksum
from tests.harness.story import PEER_PORT, Story, net, setUpModule  # noqa: F401

# The most additional memory of a node during a crowd. 1,024 streams at a time
# need 10 KiB each. The heap does not shrink afterwards.
CROWD_KIB_MAX = 10_240


class Stories(Story):

    # --- how nodes find one another ---

    def test_each_way_alone_finds_everybody_without_a_default_route(self):
        hosts = self.hosts()
        listed = self.stage.dir / "peers"
        listed.write_text("# hosts\n10.77.0.1\nnonsense\n10.77.0.2\n10.77.0.3\n")
        for way in ("multicast", "broadcast", "static:10.77.0.1", f"file:{listed}"):
            with self.subTest(way):
                cluster = self.together(hosts, "--discovery", way)
                name = way.split(":")[0]
                # If this node has started last, it has not received a beacon yet.
                node = cluster.live[1]
                if name == "file":
                    self.provider_fails(node, name, "line 3: 'nonsense'")
                else:
                    self.provider_says(node, name, lambda line: (line["state"], line["error"]) == ("working", None))
                cluster.end()

    def test_ipv6_alone_is_enough(self):
        cluster = self.together(self.hosts(ipv4=False, ipv6=True))
        for node in cluster.live:
            # The user did not request broadcast by name. So the node must not
            # complain that IPv6 has no broadcast.
            self.assertEqual(node.events("provider_unavailable"), [])

    def test_a_name_with_120_addresses_is_fetched_whole_and_without_oneself(self):
        hosts = self.hosts()
        dead = [f"10.77.1.{n}" for n in range(1, 118)]
        server = net.NameServer(self.stage, hosts[0], "tasks.town", dead + [host.ip for host in hosts])
        cluster = self.cluster(hosts, wrap=server.asked_by)
        cluster.start_all("--discovery", "dns:tasks.town")
        cluster.wait_all_see_all(20)
        self.provider_says(cluster.live[2], "dns", lambda line: line["found"] >= 119)

    def test_names_that_do_not_resolve_are_told_and_keep_nobody_from_working(self):
        hosts = self.hosts()
        server = net.NameServer(self.stage, hosts[0], "tasks.town", [])
        cluster = self.cluster(hosts, wrap=server.asked_by)
        cluster.start_all("--discovery", "multicast,dns:nobody.town")
        cluster.wait_all_see_all(20)
        for node in cluster.live:
            self.provider_says(node, "dns", lambda line: line["state"] == "failing")
        self.provider_fails(cluster.live[0], "dns",
                            f"looking up 'nobody.town' at {hosts[0].ip}: there is no such name; correct")

    def test_garbage_instead_of_a_name_servers_answer_is_survived(self):
        hosts = self.hosts()
        server = net.NameServer(self.stage, hosts[0], "tasks.town", [])
        server.process.kill()
        self.stage.spawn(hosts[0].inside("/usr/bin/env", "python3", "-c", (
            "import os,socket\ns=socket.socket(socket.AF_INET,socket.SOCK_DGRAM)\n"
            f"s.bind(('{hosts[0].ip}',53))\n"
            "while True:\n _,a=s.recvfrom(600)\n s.sendto(os.urandom(90),a)")))
        hosts[0].wait_bound(53)
        cluster = self.cluster(hosts, wrap=server.asked_by)
        cluster.start_all("--discovery", "broadcast,dns:tasks.town")
        cluster.wait_all_see_all(20)
        self.provider_fails(cluster.live[0], "dns", f"at {hosts[0].ip}: no matching answer in time;")

    def test_thirty_hosts_all_see_all(self):
        cluster = self.together(self.hosts(30))
        self.nobody_failed(cluster)

    # --- cut and blocked networks ---

    def test_two_halves_that_were_cut_apart_are_one_again(self):
        hosts = self.hosts(4)
        cluster = self.together(hosts)
        one, other = cluster.live[:2], cluster.live[2:]
        cut_at = time.time()
        net.partition(hosts[:2], hosts[2:], table=self.bridge)
        cluster.wait("each side sees the other failed", lambda: all(
            cluster.last("member_failed", mine, cut_at, id=theirs.id)
            for mine, others in ((one, other), (other, one)) for theirs in others), 60)
        net.heal(self.bridge)
        cluster.wait_all_see_all(20)

    def test_a_voter_that_comes_back_after_a_partition_does_not_depose_the_leader(self):
        cluster = self.cluster(self.hosts(), data=True)
        for _ in cluster.hosts:
            cluster.start("--expect", "3", role="manager")
        before = cluster.wait("all know the leader", cluster.leader, 30)
        leader = next(node for node in cluster.live if node.id == before["id"])

        def all_have_the_log():
            managers = leader.get("/v1/managers")["managers"]
            voters = [manager for manager in managers if manager["part"] in ("leader", "voter")]
            return len(voters) == 3 and len({manager.get("matched") for manager in voters}) == 1

        self.eventually("all three vote", all_have_the_log, 30)
        cut_off, other = [node for node in cluster.live if node is not leader]
        net.partition([cut_off.host], [leader.host, other.host], table=self.bridge)
        cluster.wait("the voter sees the others failed", lambda: len(cut_off.events("member_failed")) >= 2, 60)
        # This record is missing at the voter, so the voter must answer the leader to catch up.
        leader.put("/v1/consistent/meanwhile", b"1")
        net.heal(self.bridge)
        cluster.wait_all_see_all(20)
        self.eventually("the voter has caught up, and the leader still leads", all_have_the_log, 30)
        self.assertEqual(leader.get("/v1/leader")["revision"], before["revision"])

    def test_a_host_whose_udp_is_blocked_stays_and_hears_the_news(self):
        hosts = self.hosts(4)
        cluster = self.together(hosts)
        blocked = cluster.live[3]
        hosts[3].nft(("input", "iifname eth0 meta l4proto udp drop"),
                     ("output", "oifname eth0 meta l4proto udp drop"))
        cluster.wait("it is said", lambda: blocked.events("udp_blocked"), 30)
        asked = time.time()
        cluster.live[0].post("/v1/events/news", b"x" * 4_000)
        cluster.wait("news arrives", lambda: cluster.last("user_event", [blocked], asked), 10)
        self.nobody_failed(cluster)
        hosts[3].nft()
        cluster.wait("packets are used again", lambda: blocked.events("udp_restored"), 90)

    def test_an_interface_that_comes_back_is_used_again(self):
        hosts = self.hosts()
        cluster = self.together(hosts)
        gone_at = time.time()
        hosts[2].sh("ip", "address", "flush", "dev", "eth0")
        hosts[2].sh("ip", "link", "set", "eth0", "down")
        cluster.wait("it is missed", lambda: cluster.last(
            "member_failed", cluster.live[:2], gone_at, id=cluster.live[2].id), 60)
        hosts[2].sh("ip", "link", "set", "eth0", "up")
        hosts[2].sh("ip", "address", "add", f"{hosts[2].ip}/24", "brd", "+", "dev", "eth0")
        cluster.wait_all_see_all(20)
        # The node has new sockets for multicast. So it must receive the beacon of a new node.
        late = net.Host(self.stage, 9, bridge=self.bridge)
        cluster.start("--discovery", "multicast", host=late)
        cluster.wait_all_see_all(20)

    def test_what_a_router_says_of_a_member_is_no_evidence(self):
        hosts = self.hosts(4)
        cluster = self.together(hosts[:3])
        began = time.time()
        told, victim = hosts[0], hosts[1]
        inner = struct.pack(">BBHHHBBH4s4s", 0x45, 0, 108, 0, 0, 64, 17, 0,
                            socket.inet_aton(told.ip), socket.inet_aton(victim.ip))
        inner += struct.pack(">HHHH", PEER_PORT, PEER_PORT, 88, 0)
        # An ICMP error "port unreachable". Its sender is a host other than the victim.
        packet = struct.pack(">BBHI", 3, 3, 0, 0) + inner
        packet = packet[:2] + struct.pack(">H", checksum(packet)) + packet[4:]
        hosts[3].sh("python3", "-c", (
            "import socket,sys,time\ns=socket.socket(socket.AF_INET,socket.SOCK_RAW,socket.IPPROTO_ICMP)\n"
            f"for _ in range(200): s.sendto(bytes.fromhex('{packet.hex()}'),('{told.ip}',0)); time.sleep(0.02)"))
        cluster.read()
        doubts = [line for node in cluster.all for line in node.events("member_suspect") if line["at"] > began]
        self.assertEqual(doubts, [])
        self.nobody_failed(cluster)

    # --- new addresses ---

    def moved(self, cluster, node, address, since, within=3):
        """Waits until all nodes see this node alive at its new address. None of
        them may see it fail.
        """
        def there(viewer):
            members = viewer.get("/v1/members")["members"]
            mine = [member for member in members if member["id"] == node.id]
            return [(m["address"], m["state"]) for m in mine] == [(host_port(address), "alive")] \
                and len(members) == len(cluster.live)
        left = max(0.1, since + within - time.time())
        self.eventually(f"{node.name} is at {address}", lambda: all(map(there, cluster.live)), left)
        before = node.ready["incarnation"]
        self.assertGreater(node.get("/v1/self")["incarnation"], before)
        cluster.read()
        missed = [line for other in cluster.all for kind in ("member_failed", "member_forgotten")
                  for line in other.events(kind) if line["at"] >= since]
        self.assertEqual(missed, [])

    def test_a_node_bound_to_its_interface_or_by_auto_follows_its_address(self):
        for place in ("eth0", "auto", "0.0.0.0"):
            with self.subTest(place):
                hosts = self.hosts_anew()
                cluster = self.together(hosts, bind=place)
                node, self_before = cluster.live[2], cluster.live[2].get("/v1/self")
                for number in (33, 36):
                    since = time.time()
                    readdress(hosts[2], f"10.77.0.{number}")
                    self.moved(cluster, node, f"10.77.0.{number}", since)
                # Two changes at the same time. The node must end at the last address.
                since = time.time()
                for number in (35, 34):
                    readdress(hosts[2], f"10.77.0.{number}")
                self.moved(cluster, node, "10.77.0.34", since)
                after = node.get("/v1/self")
                self.assertEqual(after["id"], self_before["id"])
                port = after["client_address"].rpartition(":")[2]
                if place != "0.0.0.0":
                    self.eventually("the client port has moved",
                                    lambda: node.get("/v1/self")["client_address"] == f"10.77.0.34:{port}")
                # The client port also serves at the new address. But only its
                # own host may use the API.
                answer = hosts[0].sh("python3", "-c", (
                    "import http.client\n"
                    f"c=http.client.HTTPConnection('10.77.0.34',{port},timeout=5)\n"
                    "c.request('GET','/v1/self')\nprint(c.getresponse().status)"))
                self.assertEqual(answer.strip(), "403")
                # At the new address, the node must receive news, and new nodes
                # must receive its beacons.
                late = net.Host(self.stage, 9, bridge=self.bridge)
                cluster.start("--discovery", "multicast", host=late)
                cluster.wait_all_see_all(20)
                asked = time.time()
                cluster.live[0].post("/v1/events/news", b"x" * 4_000)
                cluster.wait("news arrives", lambda: cluster.last("user_event", [node], asked), 10)

    def test_a_node_whose_interface_vanishes_and_returns_by_another_name_goes_on_there(self):
        hosts = self.hosts()
        cluster = self.together(hosts, bind="auto")
        node, host = cluster.live[2], hosts[2]
        asked = self.stage.dir / "asked"
        self.stage.spawn(host.inside("/usr/bin/env", "python3", "-c", (
            "import http.client,sys,time\n"
            "while True:\n"
            " try:\n"
            f"  c=http.client.HTTPConnection('{node.client}',timeout=5)\n"
            "  c.request('GET','/v1/self')\n  print(c.getresponse().status,file=sys.stderr)\n"
            " except OSError as error: print(error,file=sys.stderr)\n"
            " time.sleep(0.005)")), str(asked))
        since = time.time()
        # This has the same effect as `docker network disconnect` and `connect`.
        net.sh("ip", "link", "delete", host.port)
        cluster.wait("it is told", lambda: node.events("address_lost"), 5)
        answers = lambda: asked.read_text().split("\n")[:-1]
        so_far = len(answers())
        self.eventually("its own host is served without an address", lambda: len(answers()) > so_far + 100, 10)
        net.sh("ip", "link", "add", host.port, "type", "veth", "peer", "name", f"{host.port}x")
        net.sh("ip", "link", "set", f"{host.port}x", "netns", host.keeper.pid)
        net.sh("ip", "link", "set", host.port, "master", self.bridge, "up")
        host.sh("ip", "link", "set", f"{host.port}x", "name", "eth1")
        host.sh("ip", "link", "set", "eth1", "up")
        back = time.time()
        host.sh("ip", "address", "add", "10.77.0.44/24", "brd", "+", "dev", "eth1")
        self.moved(cluster, node, "10.77.0.44", since, within=back - since + 3)
        so_far = len(answers())
        self.eventually("requests go on", lambda: len(answers()) > so_far + 5)
        self.assertEqual(set(answers()), {"200"}, "127.0.0.1 answers all the time")

    def test_over_ipv6_alone_an_address_is_followed_and_a_passing_one_is_not_taken(self):
        for place in ("auto", "eth0"):
            with self.subTest(place):
                hosts = self.hosts_anew(ipv4=False, ipv6=True)
                cluster = self.together(hosts, "--discovery", "multicast", bind=place)
                node, host = cluster.live[2], hosts[2]
                since = time.time()
                # This address is deprecated from the beginning. The node must not move to it.
                host.sh("ip", "address", "add", "fd77::d/64", "dev", "eth0", "nodad", "preferred_lft", "0")
                host.sh("ip", "address", "add", "fd77::33/64", "dev", "eth0", "nodad")
                host.sh("ip", "address", "delete", f"{host.ip6}/64", "dev", "eth0")
                self.moved(cluster, node, "fd77::33", since)

    def test_two_hosts_that_swap_their_addresses_are_the_two_they_were(self):
        hosts = self.hosts(4)
        cluster = self.together(hosts, bind="eth0")
        one, other = hosts[1:3]
        since = time.time()
        for host in (one, other):
            host.sh("ip", "link", "set", "eth0", "down")
            host.sh("ip", "address", "flush", "dev", "eth0")
        for host, address in ((one, other.ip), (other, one.ip)):
            host.sh("ip", "address", "add", f"{address}/24", "brd", "+", "dev", "eth0")
            host.sh("ip", "link", "set", "eth0", "up")
        self.moved(cluster, cluster.live[1], other.ip, since, within=6)
        self.moved(cluster, cluster.live[2], one.ip, since, within=6)

    def test_a_name_that_answers_late_is_followed_and_delays_no_start(self):
        hosts = self.hosts()
        host, late = hosts[2], "10.77.0.52"
        host.sh("ip", "address", "add", f"{late}/24", "brd", "+", "dev", "eth0")
        server = net.NameServer(self.stage, hosts[0], "db.town", [late])
        cluster = self.cluster(hosts[:2])
        cluster.start_all()
        server.process.signal(signal.SIGSTOP)
        cluster.hosts, cluster.bind, cluster.wrap = hosts, "auto", server.asked_by
        node = cluster.start("--advertise", "db.town", "--join", hosts[0].ip)
        began = time.monotonic()
        cluster.wait("it is ready", lambda: node.ready, 5)
        self.assertLess(time.monotonic() - began, 4)
        skipped = cluster.wait("it says why", lambda: node.events("address_rule_skipped"), 20)
        self.assertIn("db.town", skipped[0]["reason"])
        cluster.wait_all_see_all(20)
        self.assertEqual(node.ready["address"], host_port(host.ip))
        server.process.signal(signal.SIGCONT)
        since = time.time()
        # Every message of the kernel makes the node look up the name again.
        # Otherwise it would wait for half a minute.
        host.sh("ip", "address", "add", "10.77.0.53/24", "dev", "eth0")
        self.moved(cluster, node, late, since, within=8)

    def test_a_literal_address_is_stayed_at_and_the_remedy_is_told(self):
        hosts = self.hosts()
        cluster = self.together(hosts)
        node = cluster.live[2]
        readdress(hosts[2], "10.77.0.33")
        cluster.wait("it is told", lambda: node.events("address_lost"), 5)
        self.assertIn("--bind auto", node.events("address_lost")[0]["remedy"])
        hosts[2].sh("ip", "address", "add", f"{hosts[2].ip}/24", "brd", "+", "dev", "eth0")
        cluster.wait("it is well again", lambda: node.events("address_back"), 5)
        cluster.wait_all_see_all(20)

    def test_a_peer_port_that_is_taken_at_the_new_address_is_waited_for(self):
        hosts = self.hosts()
        cluster = self.together(hosts, bind="eth0")
        node, host = cluster.live[2], hosts[2]
        holder = self.stage.spawn(host.inside("/usr/bin/env", "python3", "-c", (
            "import socket,time\ns=socket.socket(socket.AF_INET,socket.SOCK_DGRAM)\n"
            "s.setsockopt(0,15,1)\n"  # IP_FREEBIND
            f"s.bind(('10.77.0.33',{PEER_PORT}))\ntime.sleep(600)")))
        self.eventually("it is held", lambda: "10.77.0.33:7781" in host.sh("ss", "-lun"), 10)
        readdress(host, "10.77.0.33")
        cluster.wait("it is told", lambda: node.events("move_failed"), 5)
        holder.kill()
        cluster.wait("it has moved", lambda: node.events("address_changed"), 10)
        cluster.wait_all_see_all(20)

    def test_the_rules_find_the_address_to_tell_and_say_which(self):
        hosts = self.hosts(2)
        for host in hosts:
            # A second network, as on a host that runs containers.
            host.sh("ip", "link", "add", "other", "type", "veth", "peer", "name", "end")
            host.sh("ip", "link", "set", "other", "up")
            host.sh("ip", "address", "add", f"172.30.{host.number}.1/24", "dev", "other")
        server = net.NameServer(self.stage, hosts[0], "tasks.town", [host.ip for host in hosts])
        shown = lambda *flags, env=(): hosts[1].sh(*server.asked_by(
            ["/usr/bin/env", *env, self.stage.binary, "run", "--print-config", "--insecure", *flags]))
        told = lambda *args, **options: shown(*args, **options).split("# bound to ")[-1].strip()
        mine = hosts[1].ip
        other = "172.30.2.1"
        auto = ("--bind", "auto")
        self.assertIn("no address:", shown(*auto))
        self.assertEqual(told(*auto, "--advertise", "other"), f"{other}, advertised as {other} (--advertise)")
        self.assertEqual(told(*auto, "--advertise", "eth0", env=[f"POD_IP={other}"]),
                         f"{mine}, advertised as {mine} (--advertise)")
        self.assertEqual(told(*auto, env=[f"POD_IP={other}"]), f"{other}, advertised as {other} (POD_IP)")
        name = "dns:tasks.town"
        self.assertEqual(told(*auto, "--discovery", name),
                         f"{mine}, advertised as {mine} (own address behind the discovery name)")
        self.assertEqual(told("--bind", "0.0.0.0", "--join", hosts[0].ip),
                         f"0.0.0.0, advertised as {mine} (source address toward {hosts[0].ip}:7781)")
        self.assertIn("passed over: POD_IP: 10.9.9.9", told(*auto, "--discovery", name, env=["POD_IP=10.9.9.9"]))
        # If a name server does not answer, the node starts later. But it must start.
        server.process.signal(signal.SIGSTOP)
        began = time.monotonic()
        self.assertIn("--advertise: 'db.town'", told(*auto, "--advertise", "db.town", "--join", hosts[0].ip))
        self.assertLess(time.monotonic() - began, 4)

    # --- slow, lossy and faulty networks ---

    def test_what_comes_late_out_of_order_and_twice_is_heard_once_by_all(self):
        hosts = self.hosts(4)
        for host in hosts:
            host.worsen(delay_ms=80, jitter_ms=40, reorder=0.1, duplicate=0.1)
        cluster = self.together(hosts)
        told = set()
        for number in range(40):
            event = cluster.live[number % 4].post("/v1/events/news", b"%d" % number)
            told.add((event["origin"], event["timestamp"]))

        def heard(node):
            return [(line["origin"], line["timestamp"]) for line in node.events("user_event")]

        cluster.wait("all is heard", lambda: all(told <= set(heard(node)) for node in cluster.live), 20)
        # Wait for a moment. Copies and repairs can still arrive.
        self.watch(cluster, 8, lambda line: line.get("event") == "member_failed")
        for node in cluster.live:
            self.assertEqual(sorted(heard(node)), sorted(told))

    def test_a_host_that_is_far_away_is_not_failed(self):
        hosts = self.hosts(4)
        hosts[3].worsen(delay_ms=300)
        cluster = self.together(hosts)
        self.watch(cluster, 12, lambda line: line.get("event") == "member_failed")

    def test_a_host_that_does_not_hear_half_of_the_others_harms_none_of_them(self):
        hosts = self.hosts(6)
        cluster = self.together(hosts)
        half = ", ".join(host.ip for host in hosts[:3])
        self.sick(cluster, hosts[5], ("input", f"ip saddr {{ {half} }} drop"))

    def test_a_host_that_loses_a_third_of_its_packets_harms_nobody(self):
        hosts = self.hosts(6)
        cluster = self.together(hosts)
        self.sick(cluster, hosts[5], *((hook, f"{way} eth0 numgen random mod 100 < 30 drop")
                                       for hook, way in (("input", "iifname"), ("output", "oifname"))))

    def sick(self, cluster, host, *rules):
        """Puts this firewall on the last node's host for some time."""
        host.nft(*rules)
        sick = cluster.live[-1].id
        self.watch(cluster, 15, lambda line: line.get("event") == "member_failed" and line["id"] != sick)
        for node in cluster.live[:-1]:
            flaps = [line for line in node.events("member_failed") if line["id"] == sick]
            self.assertLessEqual(len(flaps), 1, f"{node.name}: {flaps}")

    def test_a_router_that_rejects_a_member_for_half_of_the_others_makes_nobody_dead(self):
        near = self.hosts(3)
        beyond = self.bridge + "b"
        net.network(beyond)
        self.addCleanup(net.sh, "ip", "link", "delete", beyond)
        far = [net.Host(self.stage, number, bridge=beyond, net=78) for number in (4, 5, 6)]
        router = net.Host(self.stage, 254, bridge=self.bridge)
        router.second_cable(beyond, "10.78.0.254/24")
        for host in near + far:
            host.sh("ip", "route", "add", "default", "via", "10.77.0.254" if host in near else "10.78.0.254")
        cluster = self.together(near + far, "--join", near[0].ip)
        to = f"ip saddr 10.77.0.0/24 ip daddr {far[-1].ip}"
        for way in (["icmp type port-unreachable"], ["icmp type admin-prohibited"],
                    ["tcp reset", "icmp type port-unreachable"]):
            with self.subTest(way):
                router.nft(*(("forward", to + (" meta l4proto tcp" if "tcp" in answer else "") + f" reject with {answer}")
                             for answer in way))
                self.watch(cluster, 6, lambda line: line.get("event") == "member_failed")
                router.nft()
                cluster.wait_all_see_all(20)

    def test_a_cable_with_a_relay_is_late_and_shuffles_and_doubles(self):
        hosts = self.hosts(2)
        hosts[1].worsen(delay_ms=80, jitter_ms=40, reorder=0.1, duplicate=0.1)
        ear = self.stage.dir / "heard"
        listener = self.stage.spawn(hosts[1].inside("/usr/bin/env", "python3", "-c", (
            "import socket,time\ns=socket.socket(socket.AF_INET,socket.SOCK_DGRAM)\n"
            f"s.setsockopt(socket.SOL_SOCKET,{net.SO_RCVBUFFORCE},8<<20)\n"
            f"s.bind(('{hosts[1].ip}',9))\nwith open('{ear}','w',1) as f:\n while True:\n"
            "  n,t=s.recv(2000)[:30].decode().split()\n  f.write(f'{n} {time.monotonic()-float(t)}\\n')")))
        hosts[0].sh("python3", "-c", (
            "import os,socket,time\ns=socket.socket(socket.AF_INET,socket.SOCK_DGRAM)\n"
            "def say(n,wait):\n"
            f" s.sendto(f'{{n}} {{time.monotonic():.6f}} '.encode().ljust(1000),('{hosts[1].ip}',9)); time.sleep(wait)\n"
            # Most packets are dropped until the address of the neighbour is known.
            f"while not os.path.exists('{ear}') or not os.path.getsize('{ear}'): say(-1,0.05)\n"
            "for n in range(500): say(n,0.001)"))

        def all_heard():
            heard = [line.split() for line in ear.read_text().split("\n")[:-1] if line[0] != "-"]
            return heard if {int(line[0]) for line in heard} == set(range(500)) else None

        heard = net.wait_for("all is heard", all_heard, 10)
        listener.kill()
        numbers, waits = [int(line[0]) for line in heard], [float(line[1]) for line in heard]
        # Every delayed packet needs at least 40 ms, even on a busy machine.
        at_once = sum(wait < 0.040 for wait in waits)
        self.assertTrue(20 < len(numbers) - 500 < 100, f"{len(numbers)} of 500")
        self.assertTrue(5 < at_once < 110, f"{at_once} did not wait")
        self.assertTrue(0.075 < sorted(waits)[len(waits) // 2] < 0.200, f"median {sorted(waits)[250]}")
        self.assertNotEqual(numbers, sorted(numbers))

    # --- the API for programs ---

    def test_the_api_serves_other_hosts_by_tokens_or_where_it_is_open(self):
        hosts = self.hosts(2)
        token, listed = self.stage.dir / "token", self.stage.dir / "tokens"
        token.write_text("c2VjcmV0\n")
        listed.write_text(f"read:far:{hashlib.sha256(b'c2VjcmV0').hexdigest()}\n")
        listed.chmod(0o600)
        named, known = {"Host": "dui.town"}, {"Authorization": "Bearer c2VjcmV0"}
        closed, by_token, is_open = [], ["--token-file", listed], ["--api-insecure"]
        for flags, headers, status in (
            (closed, {}, 403), (closed, known, 403), (["--insecure"], {}, 403),
            (by_token, {}, 401), (by_token, known, 200), (by_token, named | known, 200),
            (is_open, {}, 200), (is_open, named, 403),
        ):
            with self.subTest(flags=flags, headers=headers):
                cluster = self.cluster(hosts[:1])
                node = cluster.start("--discovery", "none", *flags)
                cluster.wait("the node is ready", lambda: node.ready, 20)
                place = f"{hosts[0].ip}:{node.client.rpartition(':')[2]}"
                answer = hosts[1].sh("python3", "-c", (
                    "import http.client\n"
                    f"c=http.client.HTTPConnection('{place}',timeout=5)\n"
                    f"c.request('GET','/v1/self',headers={headers})\nprint(c.getresponse().status)"))
                self.assertEqual(int(answer), status)
                cluster.wait("it warns only of an open API",
                             lambda: bool(node.events("api_insecure")) == (flags is is_open), 20)
                if flags is by_token:
                    members = hosts[1].sh(self.stage.binary, "members", "--addr", place, "--token-file", token)
                    self.assertIn(node.name, members)
                cluster.end()

    # --- strangers ---

    def test_a_node_with_another_key_is_refused_and_named(self):
        hosts = self.hosts()
        cluster = self.together(hosts[:2])
        other = net.HostCluster(self.stage, hosts[2:], key=self.stage.key_file("other"), tag="other")
        stranger = other.start("--join", hosts[0].ip)
        other.wait("it is ready", lambda: stranger.ready, 10)
        print_of = {node.name: node.get("/v1/self")["key"] for node in (cluster.live[0], stranger)}
        other.wait("both sides say so", lambda: (
            any(print_of[stranger.name] in str(line) for line in cluster.live[0].events("refused"))
            and any(print_of[cluster.live[0].name] in str(line) for line in stranger.events("refused"))
            if cluster.read() is None else False), 20)
        self.assertEqual(len(stranger.get("/v1/members")["members"]), 1)
        self.assertEqual(len(cluster.live[0].get("/v1/members")["members"]), 2)

    def test_ten_thousand_strangers_on_its_streams_disturb_nobody(self):
        hosts = self.hosts(5)
        cluster = self.together(hosts[:3])
        target = cluster.live[0]
        sources = [f"10.77.2.{number}" for number in range(1, 17)]
        for host, more in ((hosts[3], sources), (hosts[0], ["10.77.2.254"])):
            for address in more:
                host.sh("ip", "address", "add", f"{address}/24", "dev", "eth0")
        script = pathlib.Path(__file__).with_name("half_handshakes.py")
        argv = hosts[3].inside("/usr/bin/env", "python3", script, hosts[0].ip, PEER_PORT,
                               target.get("/v1/self")["key"], *sources)
        levels = [memory(target)]
        for _ in range(2):
            strangers = subprocess.Popen(argv, stdout=subprocess.PIPE, text=True)
            self.addCleanup(strangers.wait)
            self.addCleanup(strangers.kill)
            asked = time.time()
            cluster.wait("strangers are refused", lambda: target.events("refused"), 10)
            # The new node knows only the node that the strangers crowd.
            newcomer = cluster.start("--discovery", "none", "--join", hosts[0].ip, host=hosts[4])
            cluster.wait_all_see_all(10)
            self.assertIsNone(strangers.poll(), "the crowd was gone before the newcomer was in")
            said = strangers.communicate(timeout=60)[0]
            self.assertEqual(strangers.returncode, 0, "a stranger was not shown the door")
            ends = json.loads(said)
            self.assertEqual(sum(ends.values()), 10_000)
            self.assertGreater(ends["other key: refused by fingerprint"], 100)
            self.assertFalse([end for end in ends if "answered" in end])
            levels.append(memory(target))
            cluster.gone(newcomer)
            newcomer.process.signal(signal.SIGTERM)
            cluster.wait("the newcomer is gone", lambda: cluster.last(
                "member_left", cluster.live, asked, id=newcomer.id), 20)
        # The number of connected strangers is limited, and so is their memory.
        # The node stores nothing about a stranger that has gone.
        self.assertLess(max(levels), levels[0] + CROWD_KIB_MAX, levels)
        self.nobody_failed(cluster)


def memory(node):
    """The memory of the node itself, in KiB."""
    status = pathlib.Path(f"/proc/{node.process.pid}/status").read_text()
    return next(int(line.split()[1]) for line in status.splitlines() if line.startswith("RssAnon"))


def readdress(host, address):
    """Replaces the address of a host, as a new DHCP lease would."""
    host.sh("ip", "address", "flush", "dev", "eth0", "scope", "global")
    host.sh("ip", "address", "add", f"{address}/24", "brd", "+", "dev", "eth0")


def host_port(address):
    return f"[{address}]:{PEER_PORT}" if ":" in address else f"{address}:{PEER_PORT}"


if __name__ == "__main__":
    unittest.main(verbosity=2)
