"""Machines: containers that behave like whole machines, made from Debian's packages.

A root file system comes from `debootstrap`, so no registry is needed. A machine has all
capabilities but one: `--privileged` fails where the engine itself lacks some.
"""

import pathlib
import subprocess
import tempfile
import zlib

from tests.harness import lab
from tests.harness.containers import docker

FLAGS = [
    "--cap-add", "ALL", "--cap-drop", "SYS_RESOURCE", "--security-opt", "seccomp=unconfined",
    "--security-opt", "systempaths=unconfined", "--device-cgroup-rule", "a *:* rwm",
    "--volume", "/sys/fs/cgroup:/sys/fs/cgroup:rw", "--cgroupns", "host",
]


def image(name, suite, packages):
    """Makes an image with these packages of a Debian release."""
    docker("import", root_archive(suite, packages), name)


def root_archive(suite, packages):
    """Packs a root file system once, below the target directory. That takes a minute or two."""
    listed = ",".join(packages)
    archive = lab.out() / f"machine-{suite}-{zlib.crc32(listed.encode()):08x}.tar"
    if not archive.exists():
        lab.need("debootstrap", "apt-get install debootstrap")
        with tempfile.TemporaryDirectory(dir=lab.out()) as directory:
            root, partial = pathlib.Path(directory, "root"), pathlib.Path(directory, "tar")
            run("debootstrap", "--variant=minbase", f"--include={listed}", suite, root, mirror())
            run("tar", "--create", "--file", partial, "--directory", root, ".")
            partial.rename(archive)
    return archive


def mirror():
    """Where this machine gets its own packages."""
    listed = run("apt-get", "indextargets", "--format", "$(REPO_URI)", "Created-By: Packages").splitlines()
    found = next((place for place in listed if place.rstrip("/").endswith("/debian")), None)
    if not found:
        raise lab.CannotRun("no source of Debian's packages: add one to /etc/apt/sources.list, and run apt-get update")
    return found


def run(*argv):
    """Runs a program that must succeed; returns its output."""
    done = subprocess.run([str(arg) for arg in argv], capture_output=True, text=True)
    if done.returncode != 0:
        raise lab.CannotRun(f"{argv[0]}: {(done.stderr or done.stdout).strip()[-500:]}")
    return done.stdout


class Machine:
    """A container that runs its own init, or a program in its place."""

    def __init__(self, image, *argv, flags=()):
        self.container = docker("run", "--detach", *FLAGS, *flags, image, *argv)

    def sh(self, *argv):
        """Runs a program in it that must succeed; returns its output."""
        return docker("exec", self.container, *argv)

    def tries(self, *argv):
        """Runs a program in it; returns its exit code and its output."""
        done = subprocess.run(["docker", "exec", self.container, *argv], capture_output=True, text=True)
        return done.returncode, done.stdout.strip()

    def copy(self, source, target):
        docker("cp", source, f"{self.container}:{target}")

    def end(self):
        subprocess.run(["docker", "rm", "--force", "--volumes", self.container], capture_output=True)
