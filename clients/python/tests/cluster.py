"""Cluster: starts real dui processes on loopback."""

import ctypes
import json
import os
import pathlib
import signal
import subprocess
import threading
import time

READY_S_MAX = 20
EVENTUALLY_S_MAX = 60
# A port that probably no other cluster on this host uses.
DISCOVERY_PORT = str(20_000 + os.getpid() % 20_000)
LIBC = ctypes.CDLL(None)
PR_SET_PDEATHSIG = 1


def binary():
    """The path of the program to test: DUI_BIN, or the one that cargo has built."""
    if given := os.environ.get("DUI_BIN"):
        return given
    target = os.environ.get("CARGO_TARGET_DIR") or pathlib.Path(__file__).parents[3] / "target"
    built = pathlib.Path(target, "debug", "dui")
    assert built.exists(), f"no dui to test at {built}: build it with cargo build -p dui-cli, or set DUI_BIN"
    return str(built)


class Node:
    """A node that is ready."""

    def __init__(self, cluster, name, *flags, command="run"):
        self.name = name
        self.client = self.health = ""
        self._process = subprocess.Popen(
            [
                binary(), command, "--cluster", cluster, "--name", name, "--log-format", "json",
                "--discovery-port", DISCOVERY_PORT, "--peer-port", "0", "--health-port", "0",
                *map(str, flags),
            ],
            # A flag can override this.
            env={**os.environ, "DUI_CLIENT_PORT": "0"},
            stderr=subprocess.PIPE,
            # The process ends with the tests, even if the tests are killed.
            preexec_fn=lambda: LIBC.prctl(PR_SET_PDEATHSIG, signal.SIGKILL),
        )  # fmt: skip
        ready = threading.Event()
        threading.Thread(target=self._read, args=(ready,), daemon=True).start()
        if not ready.wait(READY_S_MAX) or not self.client:
            self.kill()
            raise AssertionError(f"{name} ended, or is not ready after {READY_S_MAX} s")

    def _read(self, ready):
        for text in self._process.stderr:
            line = json.loads(text) if text.startswith(b"{") else {}
            if line.get("event") == "ready":
                self.client, self.health = line["client"], line["health"]
                ready.set()
        ready.set()

    def pause(self):
        """Stops the process with SIGSTOP."""
        self._process.send_signal(signal.SIGSTOP)

    def kill(self):
        """Ends the process with `kill -9`, and waits for its end."""
        self._process.kill()
        self._process.wait()


def eventually(what, holds):
    """Waits until `holds()` returns true."""
    deadline = time.monotonic() + EVENTUALLY_S_MAX
    while not holds():
        assert time.monotonic() < deadline, f"not within {EVENTUALLY_S_MAX} s: {what}"
        time.sleep(0.01)
