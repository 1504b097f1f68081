"""Session locker: runs a command while a session of Consul's API holds a key.

    session_locker.py HOST:PORT KEY KEPT COMMAND ARGUMENT…

The token in `DUI_TOKEN_REVISION` is the `ModifyIndex` of the acquisition. If the session outlives the command, it must
have held the key all the time. This program then appends the token to the file KEPT.
"""

import contextlib
import http.client
import json
import os
import random
import ssl
import subprocess
import sys
import time

# After this time, this process ends, and a new one tries again.
TURN_S = 60
ANSWER_S, RETRY_S = 5, 0.2


def main(place, key, kept, *command):
    deadline = time.monotonic() + TURN_S
    tls = ssl.create_default_context(cafile=os.environ["DUI_CA_FILE"])
    headers = {"X-Consul-Token": os.environ["DUI_TOKEN"]}

    def ask(method, path, body=None):
        """Repeats a request whose outcome is unknown. Returns the answer, or None for a refusal, and the index."""
        while time.monotonic() < deadline:
            with (contextlib.suppress(OSError, http.client.HTTPException),
                  contextlib.closing(http.client.HTTPSConnection(place, timeout=ANSWER_S, context=tls)) as connection):
                connection.request(method, f"/v1/{path}", body and json.dumps(body).encode(), headers)
                response = connection.getresponse()
                if response.status in (200, 404, 409):
                    return json.load(response) if response.status == 200 else None, response.getheader("X-Consul-Index")
                print(path, response.status, response.read(), file=sys.stderr)
            time.sleep(RETRY_S)
        sys.exit(f"the turn is over at {path}")

    # A longer delay would hide a session that loses its key too early.
    fields = {"TTL": "10s", "LockDelay": "0s", "Behavior": random.choice(["release", "delete"])}
    session = ask("PUT", "session/create", fields)[0]["ID"]
    while not (locked := ask("PUT", "txn", [{"KV": {"Verb": "lock", "Key": key, "Session": session}}])[0]):
        if not ask("PUT", f"session/renew/{session}")[0]:
            sys.exit("the session has ended")
        entries, index = ask("GET", f"kv/{key}")
        if entries and "Session" in entries[0]:
            ask("GET", f"kv/{key}?index={index}&wait=3s")
    token = locked["Results"][0]["KV"]["ModifyIndex"]
    subprocess.run(command, env=os.environ | {"DUI_TOKEN_REVISION": str(token)}, check=True)
    deadline = time.monotonic() + TURN_S
    if ask("PUT", f"session/renew/{session}")[0]:
        with open(kept, "a", encoding="ascii") as tokens:
            tokens.write(f"{token}\n")
    if random.random() < 0.5:
        ask("PUT", f"kv/{key}?release={session}")
    ask("PUT", f"session/destroy/{session}")


if __name__ == "__main__":
    main(*sys.argv[1:])
