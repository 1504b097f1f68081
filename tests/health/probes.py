"""Probes: what a program on one host can do. They know nothing of the health model."""

import contextlib
import http.client
import socket
import subprocess
import threading
import time

from tests.harness import faults, lab
from tests.robustness.fleet import name

DNS_PORT = 8600
BACKUP_EVERY_S = 5


def backups(host):
    return host.show.dir / f"backups-{host.number}"


def put(ward, host):
    node = ward.node(host)
    return node.ready and node.put(f"/v1/consistent/probe/{name(host)}", b"v" * 2_000)


def lock(ward, host):
    address = host.access.url(f"127.0.0.1:{faults.PORT}")
    command = host.access.command(ward.binaries[host], "lock", "--addr", address, str(time.time_ns()), "--", "true")
    return subprocess.run(host.inside(*command), capture_output=True, timeout=8).returncode == 0


def resolve(_, host):
    command = ["dig", "+short", "+time=2", "+tries=1", "@127.0.0.1", "-p", str(DNS_PORT), "web.service.dui"]
    return subprocess.run(host.inside(*command), capture_output=True, timeout=8).stdout.startswith(b"10.")


def verify_tls(_, host):
    with (host.entered(), socket.create_connection((host.ip, faults.PORT), 3) as plain,
          host.access.tls.wrap_socket(plain, server_hostname=host.ip)):
        return True


def find_backup(_, host):
    return any(time.time() - it.stat().st_mtime < 2.5 * BACKUP_EVERY_S for it in backups(host).glob("*.backup"))


class Probe(threading.Thread):
    def __init__(self, ward, host, attempt):
        super().__init__(name=f"{attempt.__name__} at {name(host)}", daemon=True)
        self.ward, self.host, self.attempt, self.over = ward, host, attempt, threading.Event()
        # When its latest success began, and for how long its attempts have failed since.
        self.passed, self.failing_s = 0, 0
        self.start()

    def run(self):
        since = None
        while not self.over.wait(2):
            began = time.monotonic()
            since = since or began
            with contextlib.suppress(lab.FellShort, OSError, http.client.HTTPException, subprocess.TimeoutExpired):
                if self.attempt(self.ward, self.host):
                    self.passed, since = began, None
            self.failing_s = time.monotonic() - since if since else 0


def start(ward):
    everywhere = [Probe(ward, host, it) for host in ward.hosts for it in (put, lock, resolve, verify_tls)]
    return everywhere + [Probe(ward, host, find_backup) for host in ward.voters]
