//! Reads: a follower answers a linearizable read from its own copy.
//!
//! The follower asks the leader for the *read index*, the last committed record, and waits until it
//! has applied that record (Raft dissertation, section 6.4).
//!
//! The index is valid if a majority still followed this leader after the read began. Normally a
//! round of heartbeats shows that. But the question contains the follower's vote, which shows as
//! much as its answer to a heartbeat. So if the two managers are a majority, as in a group of
//! three, the leader answers at once, and the read takes one round trip instead of two.

use std::collections::BTreeSet;
use std::time::Duration;

use dui_core::NodeId;
use dui_core::mutex::lock;
use openraft::async_runtime::watch::WatchReceiver;
use openraft::{ReadPolicy, ServerState};
use tokio::time::{Instant, timeout};

use super::{Fitness, Group, GroupError};
use crate::bugs::CopyBug;
use crate::rpc::call::Question;
use crate::types::{RaftId, Vote};

/// After a failed read, the next ones go to the leader at once for this long.
const FORWARD_FOR: Duration = Duration::from_secs(3);

impl Group {
    /// Waits until this manager's copy has every record that was committed before this call.
    ///
    /// # Errors
    /// On the leader, those of [`Self::confirm`]. On a follower, [`GroupError::NotLeader`]: the
    /// leader must do the read, because this copy lags, or the leader gives no index.
    pub async fn catch_up(&self) -> Result<(), GroupError> {
        if self.raft.is_leader() {
            return self.confirm().await;
        }
        // The log has each vote before any other manager learns of it.
        let (vote, _) = self.store.log.position();
        let vote = vote.filter(|vote| vote.committed && vote.leader_id.node_id.0 != self.me());
        let Some(vote) = vote.filter(|_| self.fitness() == Fitness::Fit) else {
            return Err(GroupError::NotLeader(None));
        };
        let unread = lock(&self.following).unread;
        if unread.is_some_and(|(at, under)| under == vote && at.elapsed() < FORWARD_FOR) {
            return Err(GroupError::NotLeader(None));
        }
        let mut metrics = self.raft.server_metrics();
        let replaced = async {
            while metrics.borrow_watched().vote <= vote && metrics.changed().await.is_ok() {}
        };
        let reached = tokio::select! {
            biased;
            reached = timeout(Question::ReadIndex.timeout(), self.reach_index(vote)) => reached,
            () = replaced => Ok(None),
        };
        match reached {
            Ok(Some(())) => self.trusted(),
            _ => {
                lock(&self.following).unread = Some((Instant::now(), vote));
                Err(GroupError::NotLeader(None))
            }
        }
    }

    async fn reach_index(&self, vote: Vote) -> Option<()> {
        let transport = &*self.network.transport;
        let index = Question::read_index(transport, self.cluster(), vote).await?;
        let mut metrics = self.raft.data_metrics();
        while self.agreed.borrow().index() < index && !CopyBug::UnappliedRead.is_made() {
            metrics.changed().await.ok()?;
        }
        Some(())
    }

    /// The read index for the follower `from`, which had `vote` after its read began. `None` if
    /// this manager cannot show that it leads.
    pub(super) async fn read_index(&self, from: NodeId, vote: Vote) -> Option<u64> {
        self.trusted().ok()?;
        let pair = BTreeSet::from([RaftId(self.me()), RaftId(from)]);
        let is_majority = move |voters: &BTreeSet<RaftId>| {
            voters.intersection(&pair).count() * 2 > voters.len() || CopyBug::MinorityRead.is_made()
        };
        let proven = self.raft.with_raft_state(move |state| {
            let membership = state.membership_state.effective().membership();
            let leads = state.server_state == ServerState::Leader
                && *state.vote_ref() == vote
                && membership.get_joint_config().iter().all(is_majority);
            // A leader knows what is committed only when it has committed a record of its own.
            let committed = state.cluster_committed();
            let committed = committed.filter(|id| leads && id.leader_id == vote.leader_id);
            committed.map(|id| id.index)
        });
        if let Some(index) = proven.await.ok()? {
            return Some(index);
        }
        let confirmed = self.raft.get_read_linearizer(ReadPolicy::ReadIndex).await;
        Some(confirmed.ok()?.read_log_id().index())
    }
}
