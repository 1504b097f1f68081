"""Client of dui nodes: members and leader, shared and consistent entries, locks, services, events, and watches.

    import dui

    client = dui.Client("127.0.0.1:7777", "127.0.0.1:7778")
    client.put("config/limits", "10", ack=2)
    for watched in client.follow(shared="config/"):
        if isinstance(watched.event, dui.SharedChanged):
            print(watched.event.change, watched.event.entry.key)

`AsyncClient` has the same methods for asyncio. A client of several nodes sends its requests to
one of them. If this node is gone, leaves or fails, the client uses the next one. It tries all
nodes in a few rounds, and waits longer after each round. If a request may have been carried
out, the client repeats it only if it is idempotent. All requests are, except `publish`,
`query`, `next_query`, `answer_query`, `leave`, `forget`, `doctor`, `restore`, `create_token`, `invite`,
`abandon_bootstrap` and the `recover_…` methods. Writes of consistent entries have an id, so the
managers do each of them only once.

`lead` and `once` run a function on one replica at a time, and `mirror` keeps entries in memory.

A lock gives two signals: `ending` asks its holder to stop the work, and `lost` says that another
client may have it. The client reports losses, outages and retries to the logger `dui`.

The Rust client and the Go client have the same names and behaviour. docs/api.md compares
them, and has the same requests for curl.
"""

from .access import *
from .browsing import *
from .client import *
from .errors import *
from .held_instance import *
from .keeping import *
from .lock import *
from .mirror import *
from .monitoring import *
from .registration import *
from .snapshot import *
from .types import *
from .updates import *
from .watch import *
