"""The lab: the common functions of all tests and benchmarks.

A show is one run of a benchmark or a long test.
It starts nodes with the release binary, does the same thing to them many times, and
checks their reports. It disturbs the nodes as little as possible. Each node writes its
JSON log to a file in memory. The show reads the times of events from these files
afterwards. `ts` in the log and `time.time()` in a show use the same clock. During a
sample, a show only checks the sizes of the files.

Each show runs in its own network namespace, which ends with the show. So the show
counts no other traffic, and its nodes find no other cluster.
"""

import base64
import ctypes
import fcntl
import functools
import os
import pathlib
import shutil
import signal
import socket
import struct
import subprocess
import sys
import tempfile
import time

from tests.harness.nodes import Cluster, FellShort, Process, listed

HERE = pathlib.Path(__file__).resolve().parent
REPO = HERE.parent.parent
# The roles of tokens. Each role includes the roles before it.
ROLES = ("read", "write", "admin")
# The role of the client certificate.
CERTIFICATE_ROLE = "write"
# Only this Python has the modules of Debian's packages.
DEBIAN_PYTHON = "/usr/bin/python3"


class CannotRun(Exception):
    """The show needs something that is missing. The text says what."""


class Stage:
    """The environment for nodes: their binary, a directory, and all processes that must end."""

    def __init__(self, name, path=None):
        self.processes = []
        self.binary = path
        memory = "/dev/shm" if os.access("/dev/shm", os.W_OK) else None
        self.dir = pathlib.Path(tempfile.mkdtemp(prefix=f"dui-{name}-", dir=memory))

    def key_file(self, name="key"):
        """Creates a new cluster key, in the same form as `dui keys generate`."""
        path = self.dir / name
        path.write_text(base64.b64encode(os.urandom(32)).decode() + "\n")
        path.chmod(0o600)
        return path

    def tokens(self):
        """Creates a token file for the nodes, and a file with the token of a client for each role.

        The token file also has a line for the client certificate of `certificates`.
        """
        clients, lines = {}, []
        for role in ROLES:
            clients[role] = self.dir / f"{role}.token"
            generate = [self.binary, "token", "generate", "--role", role, "--name", role, "--out", clients[role]]
            lines.append(subprocess.run(generate, capture_output=True, text=True, check=True).stdout)
        lines.append(f"{CERTIFICATE_ROLE}:client:cert\n")
        path = self.dir / "tokens"
        path.write_text("".join(lines))
        path.chmod(0o600)
        return path, clients

    def certificates(self, *names):
        """Creates certificates for nodes with these names. Returns the flags
        for TLS, and the directory of the files.
        """
        files = self.dir / "tls"
        make = [self.binary, "tls", "self-signed", "--name", ",".join(names), "--out", files]
        subprocess.run(make, capture_output=True, text=True, check=True)
        return ("--tls-cert", files / "server.pem", "--tls-key", files / "server.key"), files

    def spawn(self, argv, log=os.devnull, out=os.devnull):
        """Starts a process. It ends with the stage at the latest. stderr goes
        to `log`, and stdout to `out`.
        """
        process = Process([str(arg) for arg in argv], log, out)
        self.processes.append(process)
        return process

    def end_processes(self):
        """Kills every process by its id."""
        for process in self.processes:
            process.signal(signal.SIGKILL)
        for process in self.processes:
            process.wait(5)


@functools.cache
def binary():
    """Builds the static release binary, unless `DUI_BIN` selects another one."""
    override = os.environ.get("DUI_BIN")
    if override:
        if not os.access(override, os.X_OK):
            raise CannotRun(f"DUI_BIN={override} is no executable")
        return override
    need("cargo", "install Rust from https://rustup.rs")
    subprocess.run(["make", "--silent", "static"], cwd=REPO, check=True)
    return str(target() / f"{os.uname().machine}-unknown-linux-gnu" / "release" / "dui")


@functools.cache
def test_build():
    """Builds the programs and examples as `make test` does. Returns their directory.

    A build of one package would give the dependencies other features, and compile them again.
    """
    need("cargo", "install Rust from https://rustup.rs")
    subprocess.run(["make", "--silent", "binary"], cwd=REPO, check=True)
    return target() / "debug"


def test_binary():
    """Builds a dynamic test binary of this repository."""
    return str(test_build() / "dui")


@functools.cache
def dynamic(path: str) -> str:
    """This binary, or the test binary if it is static: that would silently ignore the library that changes clocks."""
    return path if b"libc.so" in subprocess.run(["ldd", path], capture_output=True).stdout else str(test_binary())


def target():
    """The directory for the output of cargo."""
    return pathlib.Path(os.environ.get("CARGO_TARGET_DIR", REPO / "target"))


def out() -> pathlib.Path:
    """The directory for the output of programs, and for the tools that they fetch or build."""
    path = target().resolve() / "out"
    path.mkdir(parents=True, exist_ok=True)
    return path


def example(name):
    """Builds an example of a crate."""
    return test_build() / "examples" / name


def go_example(name):
    """Builds an example of the Go client."""
    need("go", "apt-get install golang-go")
    path = target().resolve() / f"go-{name}"
    path.parent.mkdir(exist_ok=True)
    subprocess.run(["go", "build", "-o", path, f"./examples/{name}"], cwd=REPO / "clients" / "go", check=True,
                   env=os.environ | {"GOPROXY": "off", "GOFLAGS": "-mod=mod"})
    return path


def python_client():
    """The command that runs a program with the Python client."""
    python = target().resolve() / "python" / "bin" / "python"
    need(str(python), "make tools")
    return ["/usr/bin/env", f"PYTHONPATH={REPO / 'clients' / 'python' / 'src'}", python]


def pip(*arguments):
    """Runs pip. An error is an exception."""
    command = [sys.executable, "-m", "pip", *map(str, arguments), "--quiet", "--disable-pip-version-check"]
    done = subprocess.run(command, capture_output=True, text=True)
    if done.returncode != 0:
        raise CannotRun(f"pip: {done.stderr.strip()[-300:]}")


def module(name: str) -> list[str]:
    """The command that runs a module of this repository, from any directory."""
    return ["/usr/bin/env", f"PYTHONPATH={REPO}", sys.executable, "-m", name]


def bearer(token_file):
    """The header for a request with the token in this file."""
    return {"Authorization": f"Bearer {token_file.read_text().strip()}"}


def need(program, remedy):
    """Fails if PATH does not have this program."""
    if not shutil.which(program):
        raise CannotRun(f"{program} is missing: {remedy}")


def debian_modules(*modules, remedy):
    """Fails if Debian's Python lacks one of these modules."""
    if subprocess.run([DEBIAN_PYTHON, "-c", f"import {', '.join(modules)}"], capture_output=True).returncode != 0:
        raise CannotRun(f"modules of {DEBIAN_PYTHON} are missing: {remedy}")


def enter_namespace():
    """Moves this process and its children to a new network namespace with loopback.

    Without root, this also needs a new user namespace.
    """
    new_user, new_net = 0x10000000, 0x40000000
    uid, gid = os.getuid(), os.getgid()
    if not sys.platform.startswith("linux"):
        raise CannotRun(f"this program needs Linux, this is {sys.platform}")
    libc = ctypes.CDLL(None, use_errno=True)
    if libc.unshare(new_net if uid == 0 else new_net | new_user) != 0:
        why = os.strerror(ctypes.get_errno())
        raise CannotRun(f"no network namespace ({why}): run this as root")
    if uid != 0:
        pathlib.Path("/proc/self/setgroups").write_text("deny")
        pathlib.Path("/proc/self/uid_map").write_text(f"0 {uid} 1")
        pathlib.Path("/proc/self/gid_map").write_text(f"0 {gid} 1")
    siocsifflags, iff_up_running = 0x8914, 0x41
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as any_socket:
        fcntl.ioctl(any_socket, siocsifflags, struct.pack("16sH14x", b"lo", iff_up_running))


def ms(seconds):
    """Converts seconds to milliseconds."""
    return seconds * 1000.0


def pause(seconds):
    """Waits for this time, and does not disturb the nodes."""
    time.sleep(seconds)
