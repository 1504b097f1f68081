"""Lock: runs a command while this program has a lock.

    python examples/lock.py 127.0.0.1:7777 nightly ./report.sh

If the lock is ending, the program asks the command to stop. If another client may have the lock,
the program kills the command. The command gets the fencing token in the variable DUI_TOKEN_REVISION.
For a cluster of `dui init`, give an https:// address, and set DUI_TOKEN and DUI_CA_FILE.
"""

import os
import signal
import subprocess
import sys

import dui

# How often the program checks whether the command has ended.
PAUSE_S = 0.02


def main(address: str, name: str, *command: str) -> int:
    token, ca_file = os.environ.get("DUI_TOKEN"), os.environ.get("DUI_CA_FILE")
    with dui.Client(address, token=token, ca_file=ca_file) as client, client.lock(name) as lock:
        environment = {**os.environ, "DUI_TOKEN_REVISION": str(lock.token)}
        process = subprocess.Popen(command, env=environment)
        try:
            while process.poll() is None and not lock.ending(PAUSE_S):
                pass
            process.terminate()
            while process.poll() is None and not lock.lost(PAUSE_S):
                pass
        finally:
            # If this program is stopped, it ends the command before it releases the lock.
            process.kill()
            process.wait()
        return process.returncode


if __name__ == "__main__":
    if len(sys.argv) < 4:
        sys.exit("give the address of a node, the name of a lock, and a command")
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("stopped"))
    sys.exit(main(*sys.argv[1:]))
