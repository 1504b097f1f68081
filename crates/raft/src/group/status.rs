//! Status: the state of a group, as one of its managers sees it.
//!
//! The Raft library reports its state after each batch of records. In almost all of these
//! reports, only counters have changed, such as the last index. A [`StatusWatch`] ignores
//! such reports. So a task that waits for a change does not wake up for each record.

use std::collections::BTreeSet;

use dui_managers::status::RaftStatus;
use openraft::async_runtime::watch::WatchReceiver;
use openraft::metrics::{RaftMetrics, RaftServerMetrics};
use openraft::type_config::alias::WatchReceiverOf;
use openraft::{Instant as _, ServerState};

use crate::state_machine::Raft;
use crate::types::{LogId, RaftId, Types};

/// The state of a group, as one of its managers sees it.
pub struct StatusWatch {
    all: WatchReceiverOf<Types, RaftMetrics<Types>>,
    /// The metrics without counters. On a follower, each message of the leader changes them.
    server: WatchReceiverOf<Types, RaftServerMetrics<Types>>,
    /// Whether `server` has changed after the last call of [`Self::changed`] returned.
    is_pending: bool,
    /// What `server` showed at its last change, without the time of the leader's last message.
    seen: Option<RaftServerMetrics<Types>>,
}

impl StatusWatch {
    pub(super) fn new(raft: &Raft) -> Self {
        Self {
            all: raft.metrics(),
            server: raft.server_metrics(),
            is_pending: false,
            seen: None,
        }
    }

    /// Waits until the leader, the term, the voters or the learners change. If the group has a
    /// learner, this method also returns when there are new records, because the learner may have
    /// caught up. Returns `false` if there will be no further change. This method is cancel safe.
    pub async fn changed(&mut self) -> bool {
        if self.has_learners() {
            return self.all.changed().await.is_ok();
        }
        while !self.is_pending {
            if self.server.changed().await.is_err() {
                return false;
            }
            let mut now = self.server.borrow_watched().clone();
            now.last_leader_contact = None;
            self.is_pending = self.seen.as_ref() != Some(&now);
            self.seen = Some(now);
        }
        // openraft updates the channel `server` first, and the channel `all` later. Wait until
        // `all` shows the change too, because `status` reads `all`.
        while !self.is_current() {
            if self.all.changed().await.is_err() {
                return false;
            }
        }
        self.is_pending = false;
        true
    }

    fn has_learners(&self) -> bool {
        let server = self.server.borrow_watched();
        let mut learners = server.membership_config.membership().non_write_voter_ids();
        learners.next().is_some()
    }

    fn is_current(&self) -> bool {
        let (all, server) = (self.all.borrow_watched(), self.server.borrow_watched());
        all.vote == server.vote
            && all.state == server.state
            && all.current_leader == server.current_leader
            && all.membership_config == server.membership_config
    }

    /// The current state.
    pub fn status(&mut self) -> RaftStatus {
        let metrics = self.all.borrow_watched();
        let membership = metrics.membership_config.membership();
        let replication = metrics.replication.iter().flatten();
        let index = |id: &Option<LogId>| id.as_ref().map_or(0, |id| id.index);
        let ids = |config: &BTreeSet<RaftId>| config.iter().map(|id| id.0).collect();
        let ephemeral = membership.nodes().filter(|(_, kind)| kind.ephemeral);
        let fatal = metrics.running_state.as_ref().err();
        RaftStatus {
            leader: metrics.current_leader.map(|id| id.0),
            leads: metrics.state == ServerState::Leader,
            term: metrics.current_term,
            voters: membership.voter_ids().map(|id| id.0).collect(),
            configs: membership.get_joint_config().iter().map(ids).collect(),
            learners: membership.non_write_voter_ids().map(|id| id.0).collect(),
            ephemeral: ephemeral.map(|(id, _)| id.0).collect(),
            last: metrics.last_log_index.unwrap_or(0),
            committed: index(&metrics.local_committed),
            applied: index(&metrics.last_applied),
            matched: replication.map(|(id, at)| (id.0, index(at))).collect(),
            quorum_heard: metrics.last_quorum_acked.map(|at| at.elapsed()),
            stopped: fatal.map(ToString::to_string),
        }
    }
}

impl std::fmt::Debug for StatusWatch {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("StatusWatch").finish_non_exhaustive()
    }
}
