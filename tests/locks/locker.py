"""Locker: runs a command while it has a lock of python-etcd3.

    /usr/bin/python3 locker.py HOST PORT NAME COMMAND ARGUMENT…

The locks of python-etcd3 differ from those of etcd's own clients. They have no fencing
token. But each holder creates the key of the lock again. So this program uses the
revision of the key as the token, and passes it in `DUI_TOKEN_REVISION`. It logs in by the variables of etcdctl.
"""

import os
import subprocess
import sys

import etcd3

TTL_S = 10
# After this time, this process ends, and a new one tries again. The watch of this client may no
# longer work.
TURN_S = 60


def main(host, port, name, *command):
    user, _, password = os.environ["ETCDCTL_USER"].partition(":")
    client = etcd3.client(host, int(port), ca_cert=os.environ["ETCDCTL_CACERT"], user=user, password=password)
    lock = client.lock(name, TTL_S)
    if not lock.acquire(timeout=TURN_S):
        sys.exit("another one has the lock")
    value, entry = client.get(lock.key)
    if value != lock.uuid:
        sys.exit("the lock is lost already")
    subprocess.run(command, env=os.environ | {"DUI_TOKEN_REVISION": str(entry.create_revision)})
    lock.release()


if __name__ == "__main__":
    main(*sys.argv[1:])
