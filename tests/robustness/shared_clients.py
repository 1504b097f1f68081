"""Shared clients: threads of a history that use one client of the Python package, which batches their calls."""

import importlib
import sys
import time

from tests.harness import histories, lab

THREADS = 16
# All threads begin their calls at these intervals, so that they wait at the same time.
TICK_S = 0.08


def package():
    """The Python client of this checkout, with the libraries of `make tools`."""
    libraries = (lab.target() / "python/lib").glob("*/site-packages")
    sys.path += [str(it) for it in (lab.REPO / "clients/python/src", *libraries) if str(it) not in sys.path]
    return importlib.import_module("dui")


class Shared:
    """The client of one host. It counts the batches that it sends."""

    def __init__(self, host):
        self.dui, self.batches = package(), 0
        address = host.access.url(f"127.0.0.1:{histories.CLIENT_PORT}")
        # With two addresses, it repeats a write.
        self.client = self.dui.Client(address, address, token=host.access.token or None, ca_file=host.access.ca)
        post = self.client._exchange._post

        def counted(*arguments):
            self.batches += 1
            return post(*arguments)

        self.client._exchange._post = counted


class Caller(histories.Client):
    def __init__(self, shared, *arguments):
        super().__init__(*arguments, pause_s=0)
        self.dui, self.client = shared.dui, shared.client

    def turn(self):
        time.sleep(TICK_S - time.monotonic() % TICK_S)
        super().turn()

    def read(self, key):
        try:
            entry = self.client.get_consistent(key, stale=self.stale)
        except self.dui.Error as error:
            raise histories.NotDone from error
        return entry and int(entry.value)

    def change(self, key, new, expected):
        compare, operation = self.dui.Compare, self.dui.TxnOperation
        conditions = [compare.value(key, str(old)) if old else compare.version(key, 0) for old in expected]
        try:
            done = self.client.txn(
                [operation.put(key, str(new)) if new else operation.delete(key)],
                compare=conditions,
                failure=[operation.get(key)],
            )
        except self.dui.Error as error:
            # The client promises that every other error has changed nothing.
            is_unknown = importlib.import_module("dui.nodes").may_be_done(error)
            raise histories.Unknown if is_unknown else histories.NotDone from error
        found = None if done.succeeded else done.results[0].entries
        return done.succeeded, int(found[0].value) if found else None


def join(recording, host):
    """Adds the callers of one shared client to a recording."""
    shared = Shared(host)
    for number in range(THREADS):
        path = recording.town.show.dir / f"{recording.keys.prefix}-{host.number}-shared-{number}.history"
        recording.files.append(path)
        recording.clients.append(caller := Caller(shared, host, recording.keys, path, False))
        caller.start()
    return shared
