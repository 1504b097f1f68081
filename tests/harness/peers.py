"""Peers: the programs that dui is compared with, and those that generate load.

Ask for a program before entering a network namespace, because etcd may have to be downloaded.
"""

import pathlib
import shutil
import subprocess
import tempfile

from tests.harness import lab, verdict

# Debian 12 has only etcd 3.4. The programs of Debian 13 run there, too.
ETCD_SUITE = "trixie"
KEYRING = "/usr/share/keyrings/debian-archive-keyring.gpg"
# For each program: its Debian package, and the argument that makes it print its version.
PROGRAMS = {
    "docker": ("docker.io", "--version"),
    "etcdctl": ("etcd-client", "version"),
    "redis-benchmark": ("redis-tools", "--version"),
    "redis-server": ("redis-server", "--version"),
    "serf": ("serf", "version"),
    "wrk": ("wrk", "--version"),
}


def installed(name: str) -> str:
    """The path of a program in PATH. Its version goes into the result."""
    package, argument = PROGRAMS[name]
    path = shutil.which(name)
    if not path:
        raise lab.CannotRun(f"{name} is missing: apt-get install {package}")
    verdict.peer(name, path, argument)
    return path


def etcd() -> str:
    """The path of etcd 3.5. Its version goes into the result."""
    path = str(unpacked_etcd() / "etcd")
    verdict.peer("etcd", path, "--version")
    return path


def etcdctl() -> str:
    """The path of etcdctl 3.5. Its version goes into the result."""
    path = str(unpacked_etcd() / "etcdctl")
    verdict.peer("etcdctl 3.5", path, "version")
    return path


def unpacked_etcd() -> pathlib.Path:
    """Unpacks etcd once. apt gets its own sources and state, so the packages of the machine do not change."""
    root = lab.out() / f"etcd-{ETCD_SUITE}"
    if not root.exists():
        remedy = f"unpack etcd-server and etcd-client of Debian {ETCD_SUITE} into {root}"
        lab.need("apt-get", remedy)
        mirrors = subprocess.check_output(["apt-get", "indextargets", "--format", "$(REPO_URI)", "Label: Debian"],
                                          text=True).split()
        if not mirrors:
            raise lab.CannotRun(f"apt knows no mirror of Debian: run `apt-get update`, or {remedy}")
        with tempfile.TemporaryDirectory(dir=lab.out()) as directory:
            work = pathlib.Path(directory)
            (work / "lists/partial").mkdir(parents=True)
            (work / "sources.list").write_text(f"deb [signed-by={KEYRING}] {mirrors[0]} {ETCD_SUITE} main\n")
            options = {"Dir::Etc::sourcelist": work / "sources.list", "Dir::Etc::sourceparts": "-",
                       "Dir::State::lists": work / "lists", "Dir::Cache": work, "APT::Sandbox::User": "root"}
            apt = ["apt-get", "-qq", *(f"-o{name}={value}" for name, value in options.items())]
            subprocess.run([*apt, "update"], check=True)
            subprocess.run([*apt, "download", "etcd-server", "etcd-client"], cwd=work, check=True)
            for package in work.glob("*.deb"):
                subprocess.run(["dpkg-deb", "--extract", package, work / "root"], check=True)
            (work / "root").rename(root)
    return root / "usr/bin"
