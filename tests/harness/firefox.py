"""Firefox: Debian's headless firefox-esr, driven by its protocol Marionette. Playwright needs a patched build.

Start it only in a network namespace: its port is fixed, and not all of its calls home have a switch.
"""

import contextlib
import json
import os
import shutil
import signal
import socket
from collections.abc import Iterator
from typing import Any, BinaryIO

from tests.harness import lab, net

MARIONETTE = ("127.0.0.1", 2828)
PATIENCE_S = 120
# Marionette itself turns off updates, telemetry and safe browsing.
PREFERENCES = {"network.dns.disabled": True, "network.proxy.type": 0, "network.captive-portal-service.enabled": False,
               "network.connectivity-service.enabled": False, "dom.ipc.processPrelaunch.enabled": False}


class Window:
    """A session. Each message is its length, a colon and JSON."""

    def __init__(self, connection: socket.socket, answers: BinaryIO) -> None:
        self._connection, self._answers = connection, answers
        self._receive()
        self.call("NewSession", acceptInsecureCerts=True)

    def call(self, command: str, **parameters: Any) -> Any:
        message = json.dumps([0, 0, f"WebDriver:{command}", parameters]).encode()
        self._connection.sendall(b"%d:%s" % (len(message), message))
        _, _, error, result = self._receive()
        if error:
            raise lab.FellShort(f"{command} in Firefox: {error['message']}")
        return result.get("value")

    def evaluate(self, expression: str) -> Any:
        return self.call("ExecuteScript", script=f"return {expression}", args=[])

    def _receive(self) -> Any:
        length = b""
        while (byte := self._answers.read(1)) != b":":
            if not byte:
                raise lab.FellShort("Firefox has ended")
            length += byte
        return json.loads(self._answers.read(int(length)))


@contextlib.contextmanager
def window(stage: lab.Stage) -> Iterator[Window]:
    lab.need("firefox-esr", "make tools")
    home = stage.dir / "firefox"
    home.mkdir()
    (home / "user.js").write_text("".join(f'user_pref("{name}", {json.dumps(value)});\n'
                                          for name, value in PREFERENCES.items()))
    process = stage.spawn([shutil.which("env"), f"HOME={home}", "firefox-esr", "--headless", "--marionette",
                           "--no-remote", "--profile", home])
    try:
        with socket.socket() as connection, connection.makefile("rb") as answers:
            net.wait_for("Firefox listens", lambda: connection.connect_ex(MARIONETTE) == 0, PATIENCE_S)
            connection.settimeout(PATIENCE_S)
            yield Window(connection, answers)
    finally:
        # Its children write into the profile, which the stage removes.
        os.killpg(process.pid, signal.SIGKILL)
