"""Types: the answers of a node, in one module for each subject. The fields have the same names as in JSON.

Each answer is the view of the asked node. For a moment, two nodes may have different views.
Names that end in `_ms` are in milliseconds. Times are in UTC.
"""

from .consistent import (
    Compare,
    Comparison,
    ConsistentEntry,
    ConsistentList,
    ConsistentWritten,
    TxnOperation,
    TxnOperationResult,
    TxnResult,
)
from .events import AskedQuery, QueryAnswer, QueryResult, SilentMember, UserEvent
from .events import EventList as EventList
from .events import NextQuery as NextQuery
from .fields import json_value as json_value
from .fields import milliseconds as milliseconds
from .locks import ElectionList as ElectionList
from .locks import Lease, LockPlace, LockQueue
from .locks import LeaseList as LeaseList
from .locks import LockList as LockList
from .managers import Leader, LeaderState, Manager, ManagerList, Part, View, ViewList, ViewMember
from .members import LeaveOutcome, Member, MemberState, Role, SelfInfo, Why, WhyEntry
from .members import MemberList as MemberList
from .recovery import GivenUp, Recovered, RecoveredCluster, SharedChoice
from .security import KeyList, KeyRange, KeyUse, MemberKeys, Rights
from .services import CheckStatus, Instance, InstanceCheck, InstanceList
from .shared import BatchResult, Entry, Operation, Page, Written
from .shared import BatchResults as BatchResults
from .status import (
    Check,
    ClusterStatus,
    Diagnosis,
    Discovery,
    DiskUse,
    Finding,
    MemberCounts,
    NodeStatus,
    ProviderInfo,
    SharedUse,
)

__all__ = [
    "AskedQuery", "BatchResult", "Check", "CheckStatus", "ClusterStatus", "Compare", "Comparison", "ConsistentEntry",
    "ConsistentList", "ConsistentWritten", "Diagnosis", "Discovery", "DiskUse", "Entry", "Finding", "GivenUp",
    "Instance", "InstanceCheck", "InstanceList", "KeyList", "KeyRange", "KeyUse", "Leader", "LeaderState", "Lease",
    "LeaveOutcome", "LockPlace", "LockQueue", "Manager", "ManagerList", "Member", "MemberCounts", "MemberKeys",
    "MemberState", "NodeStatus", "Operation", "Page", "Part", "ProviderInfo", "QueryAnswer", "QueryResult", "Recovered",
    "RecoveredCluster", "Rights", "Role", "SelfInfo", "SharedChoice", "SharedUse", "SilentMember", "TxnOperation",
    "TxnOperationResult", "TxnResult", "UserEvent", "View", "ViewList", "ViewMember", "Why", "WhyEntry", "Written",
]  # fmt: skip

# A pickle names the module of its class, and every release can load `dui.types`. Annotations that
# are text would be looked up here too, so the modules of this package do not postpone theirs.
for _kind in list(globals().values()):
    if isinstance(_kind, type):
        _kind.__module__ = __name__
