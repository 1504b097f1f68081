"""Nodes: the addresses of a client, and when the client uses another node.

Every node has all data, so any node can answer. A client uses the same node as long as it
answers, and then the next one. After it has tried all nodes, it waits. Each wait is longer than
the one before, and half of it is random. So if a node with a thousand clients is lost, the
clients do not all reach the next node at the same moment.

A client repeats a request in three cases: no node has received it, the node has refused it, or
it is idempotent. Writes of shared entries are idempotent, because the second write stores the
same value. Writes of consistent entries have an id, so the second write changes nothing.

If all tries fail, the caller gets the error that says most. A node that knows no leader says more
than a dead node, whichever of them was asked last.
"""

from __future__ import annotations

import random
import re
from collections.abc import Sequence
from ipaddress import IPv6Address, ip_address
from typing import Optional

from .errors import BadAddress, Broken, Error, Problem, Timeout, Unreachable, Untrusted
from .reports import LOG

# Number of rounds through all nodes before the client raises the error.
ROUNDS = 4
# Wait after the first round. Each further wait is twice as long.
PAUSE_S = 0.05
PAUSE_S_MAX = 2.0
# With these codes, the node has done nothing, and another node may succeed.
NOTHING_DONE = {
    "leaving", "stopped", "not_ready", "tokens_not_read", "too_many_watchers", "too_many_writes",
    "too_many_requests", "clock_ahead", "storage_failed", "not_stored",
}  # fmt: skip
# With these codes, the node has already waited for a leader. So another round would not help.
HAS_WAITED = {"no_leader", "outcome_unknown"}
# If there are other nodes: how long a node may delay its answer, and the time on top of that. So a
# client leaves a silent node within 6 s.
POLL_S, POLL_SPARE_S = 3.0, 2.5
# Names from Docker may also contain an underscore.
ADDRESS = re.compile(r"(?:(https?)://)?(?:([\w.-]+)|\[([0-9a-fA-F:.]+)\]):(\d{1,5})/*", re.ASCII)


class Nodes:
    """The nodes of a client, and the one that the client uses now."""

    def __init__(self, addresses: Sequence[str], has_ca: bool = False, has_certificate: bool = False) -> None:
        if not addresses:
            raise BadAddress("", "give at least one")
        self._bases = [base_url(address, has_ca, has_certificate) for address in addresses]
        # Different clients of the same nodes begin with different nodes.
        self._current = random.randrange(len(self._bases))

    @property
    def current(self) -> str:
        """The base URL of the node that the client uses now."""
        return self._bases[self._current]

    @property
    def count(self) -> int:
        """The number of nodes."""
        return len(self._bases)

    @property
    def have_tls(self) -> bool:
        """Whether an address begins with `https://`."""
        return any(base.startswith("https:") for base in self._bases)

    def begin_with_first(self) -> None:
        """Makes the client use the first node."""
        self._current = 0

    def require_one(self) -> None:
        """Raises `BadAddress` if there are several nodes."""
        if len(self._bases) > 1:
            why = "an instance belongs to one node, so give only the address of that node"
            raise BadAddress(", ".join(self._bases), why)

    def turn_from(self, address: str) -> None:
        """Uses another node from now on.

        If another request has already changed the node, nothing happens.
        """
        current = self._current
        if self._bases[current] == address:
            self._current = (current + 1) % len(self._bases)
            if self.current != address:
                LOG.info("turning from the node at %s to %s", address, self.current)

    def after(self, address: str) -> list[str]:
        """All nodes, beginning with the next one after this node."""
        at = self._bases.index(address) + 1
        return self._bases[at:] + self._bases[:at]

    def latest(self, errors: Sequence[Error]) -> Sequence[Error]:
        """The last errors of a request, one for each node. Older errors are out of date."""
        return errors[-len(self._bases) :]

    def pause_before_next(self, errors: Sequence[Error], address: str, repeatable: bool) -> Optional[float]:
        """Uses the next node after a failure of a request.

        `errors` has the failures of this request so far. Returns the seconds to wait
        before the next try, or None if there is none. With only one node, the client never
        tries again, and the caller gets the error.
        """
        count, error = len(self._bases), errors[-1]
        if count < 2 or not worth_another(error, repeatable):
            return None
        self.turn_from(address)
        rounds, within = divmod(len(errors), count)
        if within:
            return 0
        is_leaderless = any(isinstance(it, Problem) and it.code == "no_leader" for it in self.latest(errors))
        return pause(rounds) if rounds < ROUNDS and not is_leaderless and not has_waited(error) else None


def pause(rounds: int) -> float:
    """The wait after this number of rounds, in seconds. Half of it is random."""
    full = min(PAUSE_S * 2 ** min(rounds - 1, 16), PAUSE_S_MAX)
    return full * random.uniform(0.5, 1)


def long_poll(nodes: Nodes, wait: float, spare: float) -> tuple[float, float]:
    """The wait of a request and the time on top of it. With one node, these are the given times."""
    return (POLL_S, POLL_SPARE_S) if nodes.count > 1 else (wait, spare)


def worth_another(error: Error, repeatable: bool) -> bool:
    """Whether another node may succeed, and it is safe to ask it."""
    if isinstance(error, Problem):
        return error.code in NOTHING_DONE or repeatable and error.code in {"stalled", *HAS_WAITED}
    return isinstance(error, (Unreachable, Untrusted)) or repeatable and isinstance(error, (Timeout, Broken))


def has_waited(error: Error) -> bool:
    """Whether the node has already waited for a leader."""
    return isinstance(error, Problem) and error.code in HAS_WAITED


def best(errors: Sequence[Error]) -> Error:
    """The error that says most about the cluster. Among equal ones, the latest."""

    def rank(error: Error) -> tuple[bool, ...]:
        is_reached = not isinstance(error, Unreachable)
        return has_waited(error), isinstance(error, Problem), isinstance(error, Untrusted), is_reached

    return max(reversed(errors), key=rank)


def may_be_done(error: Error) -> bool:
    """Whether a node may have carried out the request."""
    if isinstance(error, Problem):
        return error.code in {"stalled", "outcome_unknown"}
    return isinstance(error, (Timeout, Broken))


def is_loopback(host: str) -> bool:
    try:
        return ip_address(host.strip("[]")).is_loopback
    except ValueError:
        return False


def base_url(given: str, has_ca: bool = False, has_certificate: bool = False) -> str:
    """Converts an accepted address to the form `http://HOST:PORT` or `https://HOST:PORT`."""
    parts = ADDRESS.fullmatch(given)
    if not parts or not 0 < int(parts[4]) < 65_536:
        raise BadAddress(given, "give an IP or a name, and a port")
    scheme, name, ipv6, port = parts.groups()
    if ipv6:
        try:
            name = f"[{IPv6Address(ipv6)}]"
        except ValueError as why:
            raise BadAddress(given, str(why)) from None
    if has_certificate:
        if scheme == "http":
            refusal = BadAddress(given, "a client certificate needs TLS")
            refusal.text = "'{address}' has no TLS, so the client certificate would not be used: use https://"
            raise refusal
        scheme = "https"
    # With https, keep `localhost`, because the certificate may have only this name.
    if name.lower() == "localhost" and scheme != "https":
        name = "127.0.0.1"
    # The token of a client with a CA must not cross a network in clear.
    if has_ca and not scheme and not is_loopback(name):
        scheme = "https"
    return f"{scheme or 'http'}://{name}:{port}"
