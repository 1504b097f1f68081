"""On a cluster of `dui init`, each program works with the token in its row of the manual, and reaches nothing else.

The table is in docs/coming-from.md. The test `failovers` runs its rows for Vault and Patroni.
"""

import contextlib
import importlib
import json
import os
import shutil
import sys
import urllib.parse

from tests.deploy import kube
from tests.etcd import control_plane, etcd_tools, suites
from tests.harness import cases, joined, lab, net, nodes, peers, verdict
from tests.services import programs, protected

ROWS = KUBE, TOOZ, RABBITMQ, GRPC, CRYPT = ("kube-apiserver", "tooz on etcd3gw", "RabbitMQ's etcd discovery",
                                            "a gRPC client with healthCheckConfig", "crypt")
LIBRARIES = lab.out() / "program-tokens"
PATIENCE_S = 180
CHANNELS, IDLE_S = 300, 65


@cases.case("the table has no row without a test")
def rows(case):
    found = set(protected.table())
    case.must(found == {*ROWS, "Vault", "Patroni"}, ", ".join(sorted(found)))


@cases.case("kube-apiserver stores and watches its objects, at managers and at a worker")
def kube_apiserver(case):
    cluster = protected.Cluster(case)
    cluster.grant(KUBE)
    plane, files = control_plane.ControlPlane(case), cluster.certificate_dir
    plane.start_api_server(",".join(map(joined.url, cluster.hosts)), "--etcd-compaction-interval=0",
                           f"--etcd-cafile={files}/ca.pem", f"--etcd-certfile={files}/client.pem",
                           f"--etcd-keyfile={files}/client.key")
    plane.create(50)
    plane.start_controller()
    for replicas in 3, 1:
        plane.scale(replicas)
    case.must(len(plane.objects()) == 50, "it has its 50 objects, and a controller has scaled up and down")
    refusals = [line for line in plane.log.read_text().splitlines() if "permission denied" in line]
    case.must(not refusals, f"it logs no refusal{lab.listed(refusals[:1])}")


@cases.case("two clients of tooz share a group and a lock")
def tooz(case):
    cluster = protected.Cluster(case)
    cluster.grant(TOOZ)
    files = cluster.certificate_dir
    query = urllib.parse.urlencode({"api_version": "v3", "ca_cert": files / "ca.pem",
                                    "cert_cert": files / "client.pem", "cert_key": files / "client.key"})
    # The library requests would prefer these to `ca_cert`.
    for variable in "REQUESTS_CA_BUNDLE", "CURL_CA_BUNDLE":
        os.environ.pop(variable, None)
    coordination = importlib.import_module("tooz.coordination")
    ann, bo = (coordination.get_coordinator(f"etcd3+{joined.url(host)}?{query}", name)
               for host, name in ((cluster.hosts[0], b"ann"), (cluster.hosts[-1], b"bo")))
    for member in ann, bo:
        member.start()
        member.join_group_create(b"team")
        member.heartbeat()
    case.must(bo.get_members(b"team").get() == {b"ann", b"bo"}, "both are in the group")
    first, second = ann.get_lock(b"door"), bo.get_lock(b"door")
    case.must(first.acquire(blocking=False) and not second.acquire(blocking=False), "the lock has one holder")
    case.must(first.release() and second.acquire(blocking=False) and second.heartbeat(), "it is passed on and renewed")
    bo.stop()
    case.must(ann.get_members(b"team").get() == {b"ann"}, "a client that stops leaves the group")
    ann.stop()


@cases.case("two nodes of RabbitMQ find each other")
def rabbitmq(case):
    cluster = protected.Cluster(case)
    cluster.grant(RABBITMQ)
    files, binaries = cluster.certificate_dir, programs.path("rabbitmq-server").parent
    plugins = programs.configuration(case, "plugins", "[rabbitmq_peer_discovery_etcd].")
    # Erlang starts daemons, which end with this namespace of processes.
    inside = [shutil.which("unshare"), "--pid", "--fork", "--kill-child", "env", f"PATH={binaries}:/usr/bin:/bin",
              f"HOME={case.dir}", "LANG=C.UTF-8", f"RABBITMQ_MNESIA_BASE={case.dir}", f"RABBITMQ_LOG_BASE={case.dir}",
              f"RABBITMQ_ENABLED_PLUGINS_FILE={plugins}"]
    # RabbitMQ ends if a connection takes a second. On a busy machine, it takes longer to load its code for TLS.
    preload = "application:load(ssl),{ok,All}=application:get_key(ssl,modules),code:ensure_modules_loaded(All)"
    inside.append(f"ERL_AFLAGS=+S 1 +sbwt none +sbwtdcpu none +sbwtdio none -eval {preload}")
    names = {"ann@localhost": cluster.hosts[0], "bo@localhost": cluster.hosts[-1]}
    for name, host in names.items():
        settings = programs.configuration(case, f"{name}.conf", f"""
listeners.tcp = none
cluster_formation.peer_discovery_backend = etcd
cluster_formation.etcd.endpoints.1 = {host.ip}:{joined.PORT}
cluster_formation.etcd.ssl_options.verify = verify_peer
cluster_formation.etcd.ssl_options.cacertfile = {files}/ca.pem
cluster_formation.etcd.ssl_options.certfile = {files}/client.pem
cluster_formation.etcd.ssl_options.keyfile = {files}/client.key
""")
        out = programs.configuration(case, f"{name}.out", "")
        server = case.spawn([*inside, f"RABBITMQ_NODENAME={name}", f"RABBITMQ_CONFIG_FILE={settings}",
                             f"RABBITMQ_DIST_PORT={25_672 + host.number}", "rabbitmq-server"], out, out)

        def has_started(server=server, out=out):
            if server.wait(0.3) is not None:
                raise lab.FellShort(f"RabbitMQ has ended: {nodes.tail(out)}")
            return "completed with" in out.read_text()
        net.wait_for(f"{name} starts", has_started, PATIENCE_S)
    status = json.loads(net.sh(*inside, "rabbitmqctl", "--node", name, "cluster_status", "--formatter", "json"))
    case.must(set(status["running_nodes"]) == set(names), f"their cluster has {status['running_nodes']}")


@cases.case("channels that watch the node's health connect, keep nobody out, and work after an idle minute")
def grpc_health(case):
    cluster = protected.Cluster(case)
    token, manager, grpc = cluster.grant(GRPC), cluster.hosts[0], importlib.import_module("grpc")
    cluster.front.put("/v1/kv/app/limit", "eighty")
    # The default policy ignores the health check. Without a pool each, all channels would share one connection.
    settings = {"loadBalancingConfig": [{"round_robin": {}}], "healthCheckConfig": {"serviceName": ""}}
    options = [("grpc.service_config", json.dumps(settings)), ("grpc.use_local_subchannel_pool", 1)]

    def connect(host):
        return stack.enter_context(grpc.secure_channel(
            f"ipv4:{host.ip}:{joined.PORT}", grpc.ssl_channel_credentials(cluster.ca.read_bytes()), options))

    def reads(channel):
        call = channel.unary_unary("/etcdserverpb.KV/Range")
        try:
            return b"eighty" in call(b"\n\x09app/limit", joined.PATIENCE, [("token", token)])
        except grpc.RpcError as error:
            raise lab.FellShort(f"a read fails: {error.code()} {error.details()}") from None

    # The channels, the login and the join come from one host, so they share its limits.
    with cluster.laptop.entered(), contextlib.ExitStack() as stack:
        case.must(reads(connect(cluster.hosts[-1])), "a channel reads a key")
        channels = [connect(manager) for _ in range(CHANNELS)]
        ready = [grpc.channel_ready_future(it) for it in channels]
        net.wait_for(f"{CHANNELS} channels are ready", lambda: all(it.done() for it in ready), PATIENCE_S)
        said = suites.output([peers.etcdctl(), "--endpoints", joined.url(manager), "--cacert", cluster.ca,
                              "--user", f"program:{token}", "get", "app/limit"], PATIENCE_S)
        case.must(said.split() == ["app/limit", "eighty"], f"etcdctl logs in beside {CHANNELS} channels: {said!r}")
        cluster.run(cluster.laptop, "join", cluster.for_workers)
        cluster.until("a host joins beside them, and serves", lambda: cluster.serves(cluster.laptop))
        lab.pause(IDLE_S)
        case.must(all(map(reads, channels)), f"a host has joined, and each channel reads after {IDLE_S} idle seconds")


@cases.case("crypt, which sends no token, gets the default token of its node")
def crypt(case):
    cluster = protected.Cluster(case, "--default-token-file", case.dir / "program.token")
    value = programs.configuration(case, "value", "eighty")

    def run(verb, *arguments):
        return suites.output([crypt_path(), verb, "-plaintext", "-backend=consul", f"-endpoint={protected.CONSUL}",
                              *arguments], PATIENCE_S).strip()

    said = run("set", "/app/config", value)
    case.must("403" in said, f"it is refused before the file exists: {said}")
    cluster.grant(CRYPT)
    cluster.check_limits(protected.CONSUL)
    said = [run("set", "/app/config", value), run("get", "/app/config"), run("list", "/app/")]
    case.must(said == ["", "eighty", "app/config: eighty"], f"it sets, gets and lists its key: {said}")


def crypt_path():
    root = peers.unpacked("crypt", "golang-github-xordataexchange-crypt", suite="bookworm")
    return root / "usr/bin/crypt-xordataexchange"


def install():
    programs.install("rabbitmq-server")
    kube.programs()
    peers.etcdctl()
    crypt_path()
    if not LIBRARIES.exists():
        lab.pip("install", "--target", LIBRARIES, etcd_tools.TOOZ, suites.ETCD3GW, "grpcio")
    sys.path.insert(0, str(LIBRARIES))
    verdict.peer("tooz", "echo", *etcd_tools.TOOZ.split("=="))


if __name__ == "__main__":
    cases.run("program-tokens", __doc__, install)
