"""Recovery: the results of the requests that repair a cluster."""

from dataclasses import dataclass
from typing import Literal

SharedChoice = Literal["keep", "discard"]
"""Which shared entries stay, if two sides had no contact for longer than tombstones are kept.

`keep`: the entries of both sides stay. An entry that only one side has deleted comes back.
Request this on one node. `discard`: the entries of the other side stay, and the asked node
drops its own. Request this on every node of the side that drops its entries.
"""


@dataclass(frozen=True)
class Recovered:
    """The effect on the node's shared entries: how many it has kept or dropped."""

    shared: SharedChoice
    entries: int


@dataclass(frozen=True)
class RecoveredCluster:
    """A new cluster that one manager has created alone, from the state of an earlier cluster.

    `recovered_from` is the id of the earlier cluster, and `revision_before` the revision of its
    state. `revision` is the fencing token of the first leader. It is higher than all earlier ones.
    `records_unknown` is the number of log records that were perhaps not committed before. It is
    0 for a backup.
    """

    cluster_id: str
    recovered_from: str
    revision_before: int
    revision: int
    records_unknown: int = 0


@dataclass(frozen=True)
class GivenUp:
    """The node has given up its id. After a restart it is a new node.

    `restart` says whether the node must be restarted now. It is always True.
    """

    id: str
    restart: bool
