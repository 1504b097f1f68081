"""`dui up`: the time from its start until every node knows the leader.

The show asks each node for the leader every 5 ms. The sample is the time until all
nodes report the same leader.
"""

import http.client
import json
import time

from tests.harness import lab, verdict

NODES = 3
SAMPLES = 20
WORST_MS = 500


def main(show):
    samples = []
    for number in range(1, SAMPLES + 1):
        up = show.spawn([show.binary, "up", "--nodes", str(NODES)])
        started = up.spawned
        told = {}
        while len(told) < NODES or len({leader for leader, _ in told.values()}) > 1:
            if time.time() - started > 10:
                raise lab.FellShort(f"not within 10 s: {told}")
            for port in range(7777, 7777 + NODES):
                leader = ask(port)
                if leader and told.get(port, (None,))[0] != leader:
                    told[port] = leader, time.time()
            time.sleep(0.005)
        samples.append(lab.ms(max(at for _, at in told.values()) - started))
        show.say(f"     {number}: all {NODES} name {told[7777][0][:8]} after {samples[-1]:.1f} ms")
        up.signal(15)
        if up.wait(15) != 0:
            raise lab.FellShort(f"dui up ended with {up.exit}")
    show.judge("the leader is known on all nodes of `dui up`", samples, "ms", worst_max=WORST_MS)


def ask(port):
    """The leader that the node at this client port reports. None if there is no
    leader or no answer.
    """
    connection = http.client.HTTPConnection("127.0.0.1", port, timeout=1)
    try:
        connection.request("GET", "/v1/leader")
        leader = json.loads(connection.getresponse().read())
    except (OSError, ValueError, http.client.HTTPException):
        return None
    finally:
        connection.close()
    return leader["id"] if leader.get("state") == "led" else None


if __name__ == "__main__":
    verdict.run("leader-up", main, limits=[
        f"`dui up` with {NODES} nodes, {SAMPLES} times: all name the leader <= {WORST_MS} ms after the start",
    ])
