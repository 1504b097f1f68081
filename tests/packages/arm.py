"""The packages for ARM are complete, and dui from their tarball forms one cluster with dui for x86-64.

QEMU runs the binary for ARM. It shows neither the speed of ARM nor its weaker order of memory accesses.
Without a handler in the kernel, an emulated dui cannot start itself again. So it reads its join token
from a file, and holds its lock without a command.

`DUI_ARM_BIN` selects a binary for ARM that is already built.
"""

import io
import json
import os
import pathlib
import re
import shutil
import socket
import ssl
import tarfile
import tempfile
from collections.abc import Sequence

from tests.harness import joined, lab, net, verdict
from tests.packages import dist, user

ARM, X86 = "aarch64", "x86_64"
QEMU = "qemu-aarch64-static"
# A `char` of C has a sign on x86-64, and none on ARM.
VALUE = "grüße"


class Mixed(joined.Joined):
    """Each host has a processor, for its node and for the commands that are typed on it."""

    def __init__(self, show: verdict.Show, laptop: net.Host, arm: list[str]) -> None:
        super().__init__(show, laptop)
        self.commands = {ARM: arm, X86: [show.binary]}
        self.arch: dict[net.Host, str] = {}
        self.written: list[tuple[str, ...]] = []

    def argv(self, host: net.Host, *words: object, env: Sequence[str] = ()) -> list[str]:
        if words[0] == "join":
            words = ("join", "--join-token-file", self.private(str(words[1])))
        *environment, _binary = super().argv(host, env=env)
        return [*environment, *self.commands[self.arch[host]], *map(str, words)]

    def private(self, token: str) -> str:
        with tempfile.NamedTemporaryFile("w", dir=self.show.dir, delete=False) as file:
            file.write(token)
        return file.name

    def node(self, host: net.Host) -> joined.Node:
        [node] = [node for node in self.live if node.host is host]
        node.headers = {"Authorization": f"Bearer {self.token}"}
        node.tls = ssl.create_default_context(cafile=self.ca)
        return node

    def metric(self, host: net.Host, name: str) -> int:
        text = self.node(host).answer("GET", "/metrics")[1].decode()
        return int(re.findall(rf"^dui_raft_{name} (\d+)", text, re.MULTILINE)[0])

    def lead(self, host: net.Host) -> None:
        def leads() -> bool:
            self.attempt(host, "leader", "move", self.node(host).id)
            return self.settle().host is host

        self.until(f"{host.ip} leads", leads)

    def prints(self, host: net.Host, text: str, *words: object) -> None:
        self.until(f"dui {words} prints {text} on {host.ip}", lambda: text in self.attempt(host, *words).stdout)

    def has(self, host: net.Host, entries: Sequence[tuple[str, ...]]) -> None:
        # On a worker, consistent entries need a token.
        token = self.private(self.token)
        for entry in entries:
            self.prints(host, VALUE, "get", *entry, "--addr", joined.url(host), "--ca-file", self.ca,
                        "--token-file", token)


def packages(show: verdict.Show, prefix: pathlib.Path) -> pathlib.Path:
    """Builds and checks the packages. Returns the binary of the tarball."""
    folder = (lab.REPO / lab.target() / "dist").resolve()
    version = user.succeed(show.binary, "--version").split()[1]
    name = f"dui-{version}-linux-{ARM}"

    def native() -> tuple[str, set[pathlib.Path]]:
        files = {*folder.glob(f"dui-{version}-linux-{X86}.*"), *folder.glob(f"dui_{version}-1_amd64.deb"),
                 *folder.glob(f"dui_bin-{version}-*{X86}.whl")}
        return user.succeed("docker", "images", "--quiet", "dui"), files

    before, built = native(), os.environ.get("DUI_ARM_BIN")
    given = ["--old-file=static", f"PACKED={built}"] if built else []
    user.succeed("make", "dist", f"ARCH={ARM}", *given, cwd=lab.REPO)
    user.succeed("sha256sum", "--check", "--strict", "SHA256SUMS", cwd=folder)
    show.must(native() == before, f"the engine's image `dui` and the {len(before[1])} files for {X86} stay")

    user.succeed("tar", "--extract", "--strip-components=1", "--file", folder / f"{name}.tar.gz", cwd=prefix)
    show.must(all((prefix / "share" / file).stat().st_size for file in dist.SHARED),
              "the tarball has manual pages, completions and notices")
    binary = prefix / "bin/dui"
    headers = user.succeed("readelf", "--wide", "--file-header", "--segments", binary)
    show.must("AArch64" in headers and "INTERP" not in headers, "its binary is static, and for ARM")
    alignments = {int(line.split()[-1], 16) for line in headers.splitlines() if " LOAD " in line}
    show.must(min(alignments) >= 64 << 10, "its segments are aligned for pages of 64 KiB")

    deb = folder / f"dui_{version}-1_arm64.deb"
    user.succeed("dpkg-deb", "--extract", deb, prefix / "deb")
    architecture = user.succeed("dpkg-deb", "--field", deb, "Architecture").strip()
    show.must((architecture, (prefix / "deb/usr/bin/dui").read_bytes()) == ("arm64", binary.read_bytes()),
              "the Debian package is for arm64, and has this binary")

    image = files_of((folder / f"{name}.image.tar.gz").read_bytes())
    [manifest] = json.loads(image["manifest.json"])
    root = {path: content for layer in manifest["Layers"] for path, content in files_of(image[layer]).items()}
    architecture = json.loads(image[manifest["Config"]])["architecture"]
    show.must((architecture, root["dui"]) == ("arm64", binary.read_bytes()), "so is the image")
    for platform in f"manylinux2014_{ARM}", f"musllinux_1_1_{ARM}":
        show.must(dist.install_binary(folder, platform, prefix / platform) == binary.read_bytes(),
                  f"pip installs this binary for {platform}")
    libraries = {one["name"] for one in json.loads((folder / f"{name}.cdx.json").read_text())["components"]}
    show.must({"openraft", "glibc"} <= libraries, f"the SBOM has {len(libraries)} libraries")
    return binary


def files_of(archive: bytes) -> dict[str, bytes]:
    with tarfile.open(fileobj=io.BytesIO(archive)) as files:
        return {file.name: files.extractfile(file).read() for file in files if file.isreg()}


def entries(town: Mixed, one: net.Host, other: net.Host) -> None:
    for writer, reader in (one, other), (other, one):
        new = [(f"shared/{len(town.written)}",), (f"consistent/{len(town.written)}", "--consistent")]
        for entry in new:
            town.dui(writer, "put", *entry, VALUE)
        town.has(reader, new)
        town.written += new


def service(town: Mixed, one: net.Host, other: net.Host) -> None:
    name = f"web{one.number}"
    with one.entered():
        server = socket.create_server((one.ip, 8080))
    with server:
        town.dui(one, "service", "register", name, "--port", 8080, "--tcp")
        town.prints(other, f"{one.ip}:8080", "services", name, "--healthy")


def lock(town: Mixed, one: net.Host, other: net.Host) -> None:
    tokens = []
    for holder, rival in (one, other), (other, one):
        printed = town.show.dir / f"lock-{len(town.show.processes)}"
        printed.touch()
        process = town.show.spawn(holder.inside(*town.argv(holder, "lock", "job")), out=printed)
        town.until(f"{holder.ip} has the lock", printed.read_text)
        tokens.append(int(printed.read_text().split()[-1]))
        refused = town.attempt(rival, "lock", "job", "--wait", "0s").stderr
        if "holds 'job'" not in refused:
            raise lab.FellShort(f"{rival.ip} does not name the holder of the lock: {refused}")
        process.kill()
    if tokens[0] >= tokens[1]:
        raise lab.FellShort(f"the tokens of the lock do not grow: {tokens}")


def snapshot(town: Mixed, leader: net.Host, follower: net.Host) -> None:
    """The follower is off while the leader writes a snapshot and purges its log."""
    off = town.node(follower)
    town.kill(off)
    stopped_at = town.metric(leader, "log_last")
    # The condition is false, so the log grows and the state does not.
    put = {"op": "put", "key": "never", "value": "x" * 2**20}
    txn = json.dumps({"compare": [{"key": "never", "version": 1}], "success": [put]})
    # A snapshot is due every 16 MiB, and the log keeps the 16 MiB before it.
    for _ in range(40):
        town.node(leader).post("/v1/consistent:txn", txn)
    last = town.metric(leader, "log_last")
    town.run(follower, *off.words)
    town.until("the follower catches up", lambda: town.metric(follower, "log_applied") >= last)
    # Only a snapshot takes a manager past records that it has never appended.
    if town.metric(follower, "log_applied") - stopped_at <= town.metric(follower, "appended_records_total"):
        raise lab.FellShort(f"{follower.ip} has caught up without a snapshot")
    town.has(follower, town.written)


def exchange_directories(town: Mixed) -> None:
    stopped = list(town.live)
    town.kill(*stopped)
    for node in stopped:
        town.arch[node.host] = X86 if town.arch[node.host] == ARM else ARM
        town.launch(node.host, *node.words)
    town.settle()
    for node in town.live:
        town.has(node.host, town.written)
    town.show.must([node.id for node in town.live] == [node.id for node in stopped],
                   "all nodes are killed, and open their directories on the other processor with their ids and entries")


def restore(town: Mixed, source: net.Host, target: net.Host) -> None:
    backup, secrets = (town.show.dir / f"{source.number}.{kind}" for kind in ("backup", "secrets"))
    town.dui(source, "backup", "--secrets", secrets)
    town.dui(source, "backup", backup)
    town.kill(*town.live)
    shutil.rmtree(town.data_dir(target))
    town.run(target, "init", "--restore", backup, "--secrets", secrets).tickets()
    town.has(target, [entry for entry in town.written if "--consistent" in entry])
    town.show.must(town.serves(target), f"{town.arch[target]} restores a backup of {town.arch[source]}")


def mixed_cluster(show: verdict.Show, command: list[str]) -> None:
    lab.enter_namespace()
    arm, x86, third, worker, laptop = net.hosts(show, 5)
    town = Mixed(show, laptop, command)
    town.arch = {arm: ARM, x86: X86, third: X86, worker: ARM}
    town.found([arm, x86, third], [worker])
    show.must(town.status(worker, "wrong") == 401, "three managers and a worker serve over TLS, and need a token")
    for leader, follower in (arm, x86), (x86, arm):
        town.lead(leader)
        for story in entries, service, lock, snapshot:
            story(town, leader, follower)
            show.must(town.settle().host is leader,
                      f"{town.arch[leader]} leads, {town.arch[follower]} follows: {story.__name__}")
    exchange_directories(town)
    town.lead(arm)
    restore(town, arm, x86)
    restore(town, x86, arm)


def main(show: verdict.Show) -> None:
    if dist.ARCH != X86:
        raise lab.CannotRun(f"this program needs {X86}, this is {dist.ARCH}")
    lab.need("docker", "install Docker Engine")
    show.binary = os.path.abspath(lab.binary())
    with user.empty_directory() as prefix:
        command = [QEMU, str(packages(show, prefix))]
        verdict.tested(*command)
        verdict.peer("qemu", QEMU, "--version")
        mixed_cluster(show, command)


if __name__ == "__main__":
    verdict.run("arm", main, namespace=False, limits=[__doc__.partition("\n")[0]])
