//! Recovery: which step of a recovery a manager has reached.

use std::time::Duration;

use super::quorum::Quorum;
use crate::backup::Backup;
use crate::ids::ClusterId;
use crate::manager::{NewCluster, NotDone, Ticket};

/// What a manager stores about its recovery.
#[derive(Debug, Default)]
pub(crate) struct Recovery {
    /// The id of the proposal that this manager holds, if an operator wants to abandon this
    /// proposal.
    pub(crate) abandons: Option<ClusterId>,
    /// When an operator first requested a recovery. It is set only if the request was
    /// refused because a majority might still elect a leader.
    pub(crate) wanted_at: Option<Duration>,
    /// The last cluster that this manager has asked for its predecessors, and the
    /// time of that request.
    pub(crate) origins_asked: Option<(ClusterId, Duration)>,
    /// The step whose result this manager waits for.
    pub(crate) step: Option<Step>,
}

/// The steps of a recovery. The manager waits for the result of each step.
#[derive(Debug)]
pub(crate) enum Step {
    /// Find out whether this manager has data from which a new cluster can start.
    Examine { by: By, force: bool },
    /// Find out whether the cluster still has a majority.
    Judge {
        by: By,
        quorum: Quorum,
        source: Source,
    },
    /// Read the log of the stopped group.
    Copy { by: By, origin: ClusterId },
    /// Create the data of the new group.
    CreateGroup { by: By, new_cluster: NewCluster },
    /// Write to disk that this node was reset.
    Mark(Reset),
}

/// Where the state of the new cluster comes from.
#[derive(Debug)]
pub(crate) enum Source {
    /// This manager's own data of the given cluster. If the data cannot be used, the
    /// `Result` contains the reason.
    Copy(ClusterId, Result<(), NotDone>),
    Backup(Box<Backup>),
}

/// The initiator of a recovery: an operator, or this manager itself.
#[derive(Clone, Copy, Debug)]
pub(crate) enum By {
    Operator(Ticket),
    Itself,
}

/// The reason why this node gets a new id.
#[derive(Debug)]
pub(crate) enum Reset {
    Operator(Ticket),
    /// The cluster `other` is the successor of this node's cluster (`own`): a recovery on
    /// another manager has created it.
    Elsewhere {
        own: ClusterId,
        other: ClusterId,
    },
}

impl By {
    pub(crate) fn reason(self) -> &'static str {
        match self {
            By::Operator(_) => {
                "an operator asked for it: this manager creates a new cluster from its own copy"
            }
            By::Itself => {
                "most voters have ended, and none of them had a disk: this manager has the \
                 longest remaining log, and creates a new cluster from it"
            }
        }
    }
}
