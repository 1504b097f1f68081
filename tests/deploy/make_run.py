"""In a new clone, `make run` shows three running nodes, `make install` works, and `make test` passes.

Beside `make run`, a reader types the README's example and its line for the handover.

The show clones the HEAD of this repository, so uncommitted changes do not count. `make
run` runs in a pseudo-terminal with 80 columns, and ends with Ctrl-C. If root starts the show,
`make` runs as the user `nobody`, with a copy of the Rust toolchain.
"""

import contextlib
import errno
import fcntl
import os
import pathlib
import pty
import pwd
import re
import select
import shutil
import signal
import socket
import struct
import subprocess
import tempfile
import termios
import threading
import time
from collections.abc import Iterator

from tests.docs import readme
from tests.harness import lab, verdict

BUILD_S = 1800
VIEW_S = 10
ESCAPES = re.compile(rb"\x1b\[[0-9;?]*[A-Za-z]|\x1b[()][A-Z0-9]|\x1b[=>]")
NOBODY = pwd.getpwnam("nobody")
AS_NOBODY = ["setpriv", f"--reuid={NOBODY.pw_uid}", f"--regid={NOBODY.pw_gid}", "--clear-groups"]
AS_READER = AS_NOBODY if os.geteuid() == 0 else []
MAKE = [*AS_READER, "make"]


def main(show):
    lab.need("git", "apt-get install git")
    lab.need("make", "apt-get install make")
    lab.need("etcdctl", "make tools")
    # `make run` downloads crates, so it has the host's network. The example must not write to another node there.
    with socket.socket() as port:
        port.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            port.bind(("127.0.0.1", 7777))
        except OSError as error:
            raise lab.CannotRun(f"the README's example needs the port 7777: {error}") from error
    env = {k: v for k, v in os.environ.items() if not k.startswith("DUI_") and k != "CARGO_TARGET_DIR"}
    with tempfile.TemporaryDirectory(prefix="dui-make-run-") as home:
        clone = pathlib.Path(home) / "clone"
        subprocess.run(["git", "clone", "-q", "--no-hardlinks", str(lab.REPO), str(clone)], check=True)
        if os.geteuid() == 0:
            env |= give_to_nobody(clone.parent)
        view_of_three(show, clone, env)
        installs(show, clone, env)
        tests_are_green(show, clone, env)


def give_to_nobody(home: pathlib.Path) -> dict[str, str]:
    """Makes `home` the home of `nobody`, with Rust in it. Returns the variables of that user."""
    toolchain = subprocess.check_output(["rustc", "--print", "sysroot"], text=True).strip()
    for part in ("bin", "lib"):
        shutil.copytree(pathlib.Path(toolchain) / part, home / "rust" / part, symlinks=True)
    subprocess.run(["chown", "-R", f"{NOBODY.pw_uid}:{NOBODY.pw_gid}", home], check=True)
    return {"HOME": str(home), "CARGO_HOME": f"{home}/.cargo", "PATH": f"{home}/rust/bin:/usr/bin:/bin"}


def view_of_three(show, clone, env):
    """Runs `make run` until its screen shows three members alive. Then follows the README, and presses Ctrl-C."""
    started = time.time()
    pid, terminal = pty.fork()
    if pid == 0:
        os.chdir(clone)
        os.execvpe(MAKE[0], [*MAKE, "run"], {**env, "TERM": "xterm", "COLUMNS": "80"})
    fcntl.ioctl(terminal, termios.TIOCSWINSZ, struct.pack("HHHH", 24, 80, 0, 0))
    output, seen = b"", None
    try:
        while time.time() - started < BUILD_S:
            chunk = read(terminal, 1.0)
            if chunk is None:
                break
            output += chunk
            screen = ESCAPES.sub(b"", output[-20_000:])
            if b"all 3 running nodes see each other" in screen and screen.count(b"alive") >= 3:
                seen = time.time() - started
                show.figure("`make run`", "min", [seen / 60])
                break
        show.say(f"     the last of what `make run` wrote ({len(output)} bytes):")
        for line in ESCAPES.sub(b"", output).decode(errors="replace").splitlines()[-14:]:
            show.say("     | " + line.rstrip())
        show.must(seen is not None, "`make run` ends in a live view of three nodes"
                  + (f" ({seen:.0f} s after the command, the build included)" if seen else ""))
        if seen is not None:
            with drained(terminal):
                follow_readme(show, clone)
        os.write(terminal, b"\x03")
        show.must(ended(pid, terminal, 15), "^C ends it within 15 s")
    finally:
        stop_session(pid)


def follow_readme(show: verdict.Show, clone: pathlib.Path) -> None:
    """A second terminal, which has no dui in its PATH. The handover comes first, because it needs no other step."""
    reader = readme.Reader(clone, {"HOME": str(clone.parent), "PATH": readme.SYSTEM_PATH}, AS_READER)
    with reader.handover() as handover:
        said = handover.kill()
        show.must(said in reader.type("target/quick/dui elections"), f"`make handover`: {said}")
    reader.install_client()
    readme.check_example(show, "beside `make run`", reader)


@contextlib.contextmanager
def drained(terminal: int) -> Iterator[None]:
    """Reads the terminal meanwhile, so that `make run` never blocks."""
    done = threading.Event()

    def drain() -> None:
        while not done.is_set() and read(terminal, 0.1) is not None:
            pass

    thread = threading.Thread(target=drain)
    thread.start()
    try:
        yield
    finally:
        done.set()
        thread.join()


def read(terminal, timeout_s):
    """The present content of the terminal. None after every process has closed the terminal."""
    if not select.select([terminal], [], [], timeout_s)[0]:
        return b""
    try:
        return os.read(terminal, 65536) or None
    except OSError as error:
        if error.errno == errno.EIO:
            return None
        raise


def ended(pid, terminal, timeout_s):
    """Waits until `make` ends. Reads its output until then, so that `make` never blocks."""
    deadline = time.time() + timeout_s
    while time.time() < deadline:
        read(terminal, 0.1)
        if os.waitpid(pid, os.WNOHANG)[0]:
            return True
    return False


def stop_session(pid):
    """Ends all remaining processes of the terminal's session. The leader of this
    session was `make`.
    """
    for entry in os.listdir("/proc"):
        if entry.isdigit() and session(entry) == pid:
            try:
                os.kill(int(entry), signal.SIGKILL)
            except ProcessLookupError:
                pass


def session(pid):
    """The session of a process. None if the process has ended."""
    try:
        return os.getsid(int(pid))
    except ProcessLookupError:
        return None


def installs(show, clone, env):
    """Runs `make install`. The binary goes into the clone, so the user's own dui is not replaced."""
    root, started = clone / "target" / "installed", time.time()
    show.passes("`make install` works", *MAKE, "install", cwd=clone, env={**env, "CARGO_INSTALL_ROOT": str(root)})
    show.must((root / "bin" / "dui").is_file(), "`make install` installs bin/dui")
    show.figure("`make install`", "min", [(time.time() - started) / 60])


def tests_are_green(show, clone, env):
    """Runs `make test` in the same clone."""
    started = time.time()
    result = subprocess.run([*MAKE, "test"], cwd=clone, env=env, text=True,
                            stdout=subprocess.PIPE, stderr=subprocess.STDOUT, check=False)
    for line in result.stdout.splitlines()[-20:]:
        show.say("     | " + line)
    show.must(result.returncode == 0, "`make test` passes")
    show.figure("`make test`", "min", [(time.time() - started) / 60])


if __name__ == "__main__":
    verdict.run("make-run", main, namespace=False, limits=[
        "in a clean clone and without root, `make run` shows three nodes that see each other, "
        "the README's example and `make handover` run beside it, `make install` works, and `make test` passes",
    ])
