"""Renews leases on one stream, in the rhythm of etcd's Go client. Needs Debian's Python.

renewer.py ADDRESS LEASES ROUNDS
"""

import os
import pathlib
import queue
import sys
import time

import grpc
from etcd3 import etcdrpc

TTL_S = 10
PAUSE_S = TTL_S / 3 + 0.25


def main(address, count, rounds):
    authority = grpc.ssl_channel_credentials(pathlib.Path(os.environ["DUI_CA_FILE"]).read_bytes())
    stub, token = etcdrpc.LeaseStub(grpc.secure_channel(address, authority)), [("token", os.environ["DUI_TOKEN"])]
    grants = [stub.LeaseGrant.future(etcdrpc.LeaseGrantRequest(TTL=TTL_S), metadata=token) for _ in range(count)]
    leases, due = [grant.result().ID for grant in grants], queue.Queue()
    for number, lease in enumerate(leases):
        due.put((time.monotonic() + PAUSE_S * number / count, lease))

    def requests():
        for _ in range(count * rounds):
            at, lease = due.get()
            time.sleep(max(0, at - time.monotonic()))
            yield etcdrpc.LeaseKeepAliveRequest(ID=lease)

    renewed = 0
    for response in stub.LeaseKeepAlive(requests(), metadata=token):
        renewed += response.TTL > 0
        due.put((time.monotonic() + PAUSE_S, response.ID))
    print(f"{renewed} of {count * rounds} renewals have found their lease")
    return renewed != count * rounds


if __name__ == "__main__":
    sys.exit(main(sys.argv[1], *map(int, sys.argv[2:])))
