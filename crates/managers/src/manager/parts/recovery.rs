//! Recovery: which step of a recovery a manager has reached.

use std::time::Duration;

use super::quorum::Quorum;
use crate::backup::Backup;
use crate::ids::ClusterId;
use crate::manager::{NewCluster, NotDone, Ticket};

/// The state that a manager keeps while it recovers a cluster or abandons a proposal.
#[derive(Debug, Default)]
pub(crate) struct Recovery {
    /// The id of the proposal that this manager holds, if an operator wants to abandon this
    /// proposal.
    pub(crate) abandons: Option<ClusterId>,
    /// The time of an operator's first recovery request. This field is set only if the request was
    /// refused because the voters might still elect a leader.
    pub(crate) wanted_at: Option<Duration>,
    /// The latest `Request::Origins` that this manager has sent: the cluster that was asked, and
    /// the time of the request.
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
    /// This manager's local copy of the given cluster's data. If the data cannot be used, the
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
    /// Another manager has recovered this node's cluster (`own`), and has created the cluster
    /// `other` to replace it.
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
