"""Entering: the first request for a lock also creates its lease, so a free lock takes one sync.

If that request gets no answer, the client may have a lock and not know its lease. But a grant with
the same request id returns this lease, or keeps the lost request from creating one.
"""

from __future__ import annotations

import json
from contextlib import suppress
from dataclasses import dataclass, replace
from typing import Optional

from .errors import Error
from .exchange import Call
from .keeper import Keeper
from .lease import RELEASE_S_MIN, insist
from .paths import escape
from .reports import LOG
from .request_id import RequestId
from .signals import Signal, now
from .types import Lease


@dataclass(frozen=True)
class HeldLock:
    """A lock that a client has, as the API reports it."""

    name: str
    key: str
    token: int
    lease: str


@dataclass(frozen=True)
class Entered:
    lease: Lease
    # Python 3.9 cannot evaluate `|`.
    lock: Optional[HeldLock] = None  # noqa: UP045


def undo(keeper: Keeper, grant: Call, request_id: RequestId, ttl: float) -> Signal:
    """Ends the lease of a lost request in the background. `grant` has its id. Returns the signal of the end."""

    async def run() -> None:
        until = now() + min(max(ttl, RELEASE_S_MIN), keeper.limit)
        try:
            lease = json.loads(await insist(keeper, replace(grant, until=until), []))["id"]
            await insist(keeper, Call("DELETE", f"/v1/leases/{escape(lease)}", 0, True, until=until), [])
        except (Error, LookupError, TypeError, ValueError) as error:
            LOG.debug("a place in a queue may stay until its lease expires: %s", error)
        finally:
            if not keeper.process.is_inherited:
                keeper.exchange.request_ids.give_back(request_id)

    done = Signal()
    # Without a thread or a loop, the lease ends by itself.
    with suppress(RuntimeError):
        keeper.process.start(run(), done)
    return done
