"""Makes calls of gRPC with the real library. Needs Debian's Python.

caller.py ADDRESS

Each line of the input is `call PATH HEX` or `hold PATH HEX`, and gets a line with the status. `hold` leaves its call
open. A call has a new connection, or that of the open calls if there are any.
"""

import os
import pathlib
import sys

import grpc

PATIENCE_S = 120


def connect(address):
    options = [("grpc.use_local_subchannel_pool", 1)]
    if authority := os.environ.get("DUI_CA_FILE"):
        return grpc.secure_channel(address, grpc.ssl_channel_credentials(pathlib.Path(authority).read_bytes()), options)
    return grpc.insecure_channel(address, options)


def main(address):
    token = [("token", os.environ["DUI_TOKEN"])] if "DUI_TOKEN" in os.environ else []
    crowded, held = None, []
    for line in sys.stdin:
        verb, path, body = line.split()
        channel = crowded or connect(address)
        call = channel.unary_unary(path).future(bytes.fromhex(body), PATIENCE_S, token)
        if verb == "hold":
            crowded = channel
            held.append(call)
        print("OK" if verb == "hold" or call.code() == grpc.StatusCode.OK else f"{call.code().name} {call.details()}",
              flush=True)
        if not crowded:
            channel.close()


if __name__ == "__main__":
    main(sys.argv[1])
