"""Peers: the programs that dui is compared with, and those that generate load.

Ask for a program before entering a network namespace, because etcd may have to be downloaded.
"""

import fcntl
import pathlib
import re
import shutil
import subprocess
import tempfile

from tests.harness import lab, verdict

# Debian 12 has only etcd 3.4. The programs of Debian 13 run there, too.
ETCD_SUITE = "trixie"
# Debian's testing has a newer etcd. It is the peer, except for the tests that come with the older one.
NEWER_SUITE = "forky"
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


def etcd(suite: str = NEWER_SUITE) -> str:
    """The path of etcd 3.5. Its version goes into the result."""
    path = str(unpacked_etcd(suite) / "etcd")
    verdict.peer("etcd", path, "--version")
    return path


def etcdctl() -> str:
    """The path of etcdctl 3.5. Its version goes into the result."""
    path = str(unpacked_etcd() / "etcdctl")
    verdict.peer("etcdctl 3.5", path, "version")
    return path


def unpacked_etcd(suite: str = ETCD_SUITE) -> pathlib.Path:
    return unpacked("etcd", "etcd-server", "etcd-client", suite=suite) / "usr/bin"


def unpacked(name: str, *packages: str, libraries: bool = False, suite: str = ETCD_SUITE) -> pathlib.Path:
    """Unpacks packages of a later Debian once, and returns their root. `libraries` adds those that they depend on.

    apt gets its own sources and state, so the packages of the machine do not change.
    """
    root = lab.out() / f"{name}-{suite}"
    # Several shows may start at once.
    with open(f"{root}.lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if root.exists():
            return root
        remedy = f"unpack {' and '.join(packages)} of Debian {suite} into {root}"
        lab.need("apt-get", remedy)
        mirrors = subprocess.check_output(["apt-get", "indextargets", "--format", "$(REPO_URI)", "Label: Debian"],
                                          text=True).split()
        if not mirrors:
            raise lab.CannotRun(f"apt knows no mirror of Debian: run `apt-get update`, or {remedy}")
        with tempfile.TemporaryDirectory(dir=lab.out()) as directory:
            work = pathlib.Path(directory)
            (work / "lists/partial").mkdir(parents=True)
            (work / "status").touch()
            (work / "sources.list").write_text(f"deb [signed-by={KEYRING}] {mirrors[0]} {suite} main\n")
            options = {"Dir::Etc::sourcelist": work / "sources.list", "Dir::Etc::sourceparts": "-",
                       "Dir::State::lists": work / "lists", "Dir::State::status": work / "status", "Dir::Cache": work,
                       "APT::Sandbox::User": "root"}
            apt = ["apt-get", "-qq", *(f"-o{option}={value}" for option, value in options.items())]
            subprocess.run([*apt, "update"], check=True)
            wanted = set(packages)
            if libraries:
                plan = subprocess.check_output([*apt, "install", "--simulate", "--no-install-recommends", *packages],
                                               text=True)
                wanted.update(re.findall(r"^Inst (golang-\S+-dev|lib\S+-java) ", plan, re.MULTILINE))
            subprocess.run([*apt, "download", *sorted(wanted)], cwd=work, check=True)
            for package in work.glob("*.deb"):
                subprocess.run(["dpkg-deb", "--extract", package, work / "root"], check=True)
            (work / "root").rename(root)
    return root
