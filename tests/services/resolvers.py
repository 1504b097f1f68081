"""With each recipe in deploy/dns, `curl http://web.service.dui` reaches an instance.

The resolvers are only unpacked, and run in a network namespace with an /etc and a /run of their own. The recipe for
Docker runs on an internal network of the test.
"""

import argparse
import contextlib
import os
import shutil
import subprocess
import tempfile

from tests.harness import containers, lab, net, verdict
from tests.services import programs
from tests.services.backend import Backend

RECIPES = lab.REPO / "deploy/dns"
PACKAGES = ("systemd-resolved", "libsystemd-shared", "dnsmasq-base", "busybox-static")
PATIENCE_S = 30


def unpacked():
    root = lab.out() / "resolvers"
    if not root.exists():
        with tempfile.TemporaryDirectory() as work:
            subprocess.run(["apt-get", "download", "-qq", "-o", "APT::Sandbox::User=root", *PACKAGES], cwd=work,
                           check=True)
            for package in os.scandir(work):
                net.sh("dpkg-deb", "--extract", package.path, root)
    return root


def with_etc(show, files, *argv):
    """The command line of a program that sees these files in /etc."""
    upper = show.dir / f"etc-{len(list(show.dir.glob('etc-*')))}"
    for name, text in files.items():
        (upper / name).parent.mkdir(parents=True, exist_ok=True)
        (upper / name).write_text(text)
    script = f'mount -t overlay none -o lowerdir={upper}:/etc /etc && mount -t tmpfs none /run && '
    script += 'mkdir /run/systemd && exec "$@"'
    return [shutil.which("unshare"), "--mount", "sh", "-c", script, "sh", *map(str, argv)]


def reaches(show, what, fetch, backend):
    """`alias` has the address `web.service.dui`, so its answer is a CNAME."""
    for name in "web.service.dui", "web.service.consul", "alias.service.dui":
        def fetched(argv=(*fetch, f"http://{name}:{backend.port}/")):
            return subprocess.run(argv, capture_output=True, text=True, check=False).stdout == backend.place

        net.wait_for(f"{what}: {name}", fetched, PATIENCE_S)
        show.must(True, f"{what}: http://{name} reaches the instance")


def serve(show, ip):
    cluster, backend = show.cluster(), Backend.in_thread(ip, 8080)
    node = cluster.start("--dns-port", 8600, "--dns-bind", "0.0.0.0")
    cluster.wait("dui is ready", lambda: node.ready, PATIENCE_S)
    for name, address in ("web", ip), ("alias", "web.service.dui"):
        net.sh(show.binary, "service", "register", name, "--address", address, "--addr", node.client)
    return backend


def dnsmasq(show, root, ip):
    return show.spawn([root / "usr/sbin/dnsmasq", "--keep-in-foreground", "--no-resolv", "--stop-dns-rebind",
                       "--pid-file", "--bind-interfaces", f"--listen-address={ip}", "--user=root",
                       f"--conf-file={RECIPES}/dnsmasq.conf"], show.dir / "dnsmasq.log")


def in_docker(show, root):
    """dui and dnsmasq share the address of a container, which stands for the host."""
    name, subnet = f"dui-resolvers-{os.getpid()}", containers.free_subnet()
    with contextlib.ExitStack() as stack:
        image = show.dir / "image"
        image.mkdir()
        shutil.copy(root / "bin/busybox", image)
        (image / "Dockerfile").write_text("FROM scratch\nCOPY busybox /\n")
        containers.docker("build", "--quiet", "--tag", name, image)
        stack.callback(containers.docker, "rmi", name)
        # On an internal network, some versions of Docker pass no query on to `--dns`.
        containers.docker("network", "create", "--opt", "com.docker.network.bridge.enable_ip_masquerade=false",
                          "--subnet", f"{subnet}.0/24", name)
        stack.callback(containers.docker, "network", "rm", name)
        host = containers.docker("run", "--detach", "--network", name, "--ip", f"{subnet}.2", name,
                                 "/busybox", "sleep", "600")
        stack.callback(containers.docker, "rm", "--force", host)
        with open(f"/proc/{containers.docker('inspect', '--format', '{{.State.Pid}}', host)}/ns/net") as namespace:
            net.enter(namespace.fileno())
        stack.callback(show.end_processes)
        backend = serve(show, f"{subnet}.2")
        dnsmasq(show, root, backend.ip)
        run = ["docker", "run", "--rm", "--network", name, "--dns", backend.ip, name]
        reaches(show, "Docker", [*run, "/busybox", "wget", "-qO-"], backend)


def main(show):
    programs.install("coredns")
    root, show.binary = unpacked(), lab.binary()
    in_docker(show, root)
    lab.enter_namespace()
    # With nothing but loopback, resolved asks no server.
    net.sh("ip", "-batch", "-", stdin="link add near up type veth peer name far\nlink set far up\n"
                                      "address add 10.96.0.53/24 dev near\n")
    backend = serve(show, "10.96.0.53")

    def curl(server):
        return with_etc(show, {"resolv.conf": f"nameserver {server}\n"}, "curl", "--silent", "--noproxy", "*")

    files = {"systemd/resolved.conf.d/dui.conf": (RECIPES / "resolved.conf").read_text(), "resolv.conf": "",
             "passwd": "root:x:0:0::/:\nsystemd-resolve:x:991:991::/:\n", "machine-id": "1" * 32 + "\n"}
    libraries = next(root.glob("usr/lib/*/systemd/libsystemd-shared*")).parent
    command = with_etc(show, files, "env", f"LD_LIBRARY_PATH={libraries}", root / "lib/systemd/systemd-resolved")
    resolved = show.spawn(command, show.dir / "resolved.log")
    reaches(show, "systemd-resolved", curl("127.0.0.53"), backend)
    resolved.kill()
    forwarder = dnsmasq(show, root, "127.0.0.1")
    reaches(show, "dnsmasq", curl("127.0.0.1"), backend)
    forwarder.kill()
    programs.spawn(show, "coredns", "-conf", RECIPES / "Corefile")
    reaches(show, "CoreDNS", curl("127.0.0.1"), backend)


if __name__ == "__main__":
    argparse.ArgumentParser(description=__doc__).parse_args()
    verdict.run("resolvers", main, namespace=False, limits=[
        "through systemd-resolved, dnsmasq, Docker and CoreDNS, a program reaches a service by name and by alias",
    ])
