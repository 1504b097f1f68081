//! Parts: the in-memory state of a manager. This state is not stored on disk.
//!
//! The [`Manager`](super::Manager) combines these parts. No part uses another
//! part's data.

mod confirming;
mod group;
mod quorum;
mod recovery;
mod rivals;
mod trouble;

use std::collections::BTreeSet;
use std::time::Duration;

use dui_core::{LeaderNews, NodeId};

use crate::polling::Polling;
pub(super) use confirming::Confirming;
pub(super) use group::GroupPart;
pub(super) use quorum::Quorum;
pub(super) use recovery::{By, Recovery, Reset, Source, Step};
pub(super) use rivals::{Rival, Rivals};
pub(super) use trouble::RETRY;

/// The progress of a manager that is leaving or was reset.
#[derive(Debug, Default)]
pub(super) struct Leaving {
    /// Whether this manager is leaving. If so, it does not become a voter, makes no proposal and
    /// starts no election.
    pub(super) departing: bool,
    /// Whether this manager was reset. If so, it becomes a new node at its next
    /// start.
    pub(super) given_up: bool,
    /// Whether it has given up by itself, because its cluster has a successor.
    pub(super) is_replaced: bool,
    /// Whether this manager is waiting for another manager to replace it as a voter.
    pub(super) prepares: bool,
}

/// What this manager has reported before.
#[derive(Debug, Default)]
pub(super) struct Reported {
    /// The reason why there is no leader.
    pub(super) why: String,
    /// The leader news that this leader published most recently.
    pub(super) news: Option<LeaderNews>,
    /// The leader news that was logged most recently.
    pub(super) logged: Option<LeaderNews>,
    /// The term of the last line `lead_taken`, until `lead_lost` follows it.
    pub(super) lead: Option<u64>,
    /// The two clusters that this node sees, while it sees two.
    pub(super) rivalry: Option<String>,
    /// When this manager found that the log had gone back in time, and what it found.
    pub(super) rewind: Option<(Duration, String)>,
}

/// This manager's unanswered requests to other managers.
#[derive(Debug, Default)]
pub(super) struct Asked {
    pub(super) statuses: BTreeSet<NodeId>,
    /// When to ask each manager again.
    pub(super) polling: Polling,
    pub(super) views: bool,
}
