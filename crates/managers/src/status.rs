//! Status: the state of a group, as one of its managers sees it.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use dui_core::{Histogram, NodeId};

use crate::state::State;
use crate::voters::has_caught_up;

/// If no majority has answered a leader for this long, the leader stops reporting that it leads.
const SILENT_MAX: Duration = Duration::from_secs(2);

/// The position of a log's last record. If voter A has a higher position than voter
/// B, then A has every committed record that B has.
///
/// Managers send this type to one another, so its field numbers never change.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, prost::Message)]
pub struct LogEnd {
    /// The term of the leader that wrote the record.
    #[prost(uint64, tag = "1")]
    pub term: u64,
    /// The index of the record in the log.
    #[prost(uint64, tag = "2")]
    pub index: u64,
}

/// The state of a group, as one of its managers sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RaftStatus {
    /// The leader, as far as this manager knows.
    pub leader: Option<NodeId>,
    /// Whether this manager leads.
    pub leads: bool,
    /// The newest term that this manager knows.
    pub term: u64,
    /// The voters. During a change, these are the old and the new voters.
    pub voters: BTreeSet<NodeId>,
    /// The sets of voters. A decision needs a majority in each set. Normally there is one set.
    /// While the voters change, there are two sets: the old voters and the new voters.
    pub configs: Vec<BTreeSet<NodeId>>,
    /// The managers that get all records, but do not vote yet.
    pub learners: BTreeSet<NodeId>,
    /// The voters and learners without a data directory.
    pub ephemeral: BTreeSet<NodeId>,
    /// The index of the last record in the log.
    pub last: u64,
    /// The index of the last committed record, as far as this manager knows.
    pub committed: u64,
    /// The index of the last record that this manager has applied.
    pub applied: u64,
    /// Only on a leader: for each other manager, the highest log index that is replicated to that
    /// manager.
    pub matched: BTreeMap<NodeId, u64>,
    /// On a leader: how long ago a majority last answered.
    pub quorum_heard: Option<Duration>,
    /// The reason why the Raft library has stopped; `None` while it runs.
    pub stopped: Option<String>,
}

impl RaftStatus {
    /// Whether a change of the voters is in progress.
    pub fn is_changing(&self) -> bool {
        self.configs.len() > 1
    }

    /// Whether this manager leads, but no majority answers it.
    #[doc(hidden)]
    pub fn lacks_majority(&self) -> bool {
        self.leads && self.voters.len() > 1 && self.quorum_heard.is_none_or(|ago| ago > SILENT_MAX)
    }

    /// Whether the managers for which `able` returns true are a majority of each
    /// set of voters.
    pub fn can_decide(&self, able: impl Fn(NodeId) -> bool) -> bool {
        self.configs.iter().all(|voters| {
            let count = voters.iter().filter(|id| able(**id)).count();
            count > voters.len() / 2
        })
    }

    /// Compares this status with `before`. Returns `true` if the manager does not have to react to
    /// the differences. New log records count as a difference only if a learner has caught up or
    /// fallen behind.
    pub fn is_like(&self, before: &Option<RaftStatus>) -> bool {
        let what = |raft: &RaftStatus| {
            let lead = (raft.leader, raft.leads, raft.term, raft.stopped.clone());
            let learner = |id: &NodeId| (*id, has_caught_up(raft.matched.get(id), raft.last));
            let learners: Vec<(NodeId, bool)> = raft.learners.iter().map(learner).collect();
            (lead, raft.configs.clone(), learners)
        };
        before.as_ref().map(what) == Some(what(self))
    }
}

/// All data that one manager has of a cluster.
#[derive(Clone, Debug)]
pub struct FullCopy {
    /// The state after applying every record in the manager's log, including uncommitted records.
    pub state: State,
    /// The number of records that might not be committed. This manager does not know
    /// whether a majority has stored them.
    pub unknown: u64,
}

/// The metrics of a log's store.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StoreMetrics {
    /// The number of log records (Raft entries) that this process has made durable.
    pub records_appended: u64,
    /// The total number of bytes written to the log. This includes data other than records.
    pub appended_bytes: u64,
    /// How often the log was synced, and how long the syncs took.
    pub fsyncs: Histogram,
    /// The 99th percentile of the durations of the last 512 syncs.
    pub fsync_time_p99: Duration,
    /// How long the latest sync took. Initially, this is the sync that was made
    /// when the log was opened.
    pub fsync_time_last: Duration,
    /// The longest duration among the last 16 syncs. The sync during the opening of the log counts
    /// as one of them.
    pub fsync_time_max: Duration,
    /// The reason why the store has failed; `None` while it works.
    pub failed: Option<String>,
    /// The result of the last attempt to save a snapshot. `None` before the first
    /// attempt.
    pub snapshot: Option<Result<(), String>>,
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::join::tests::raft_status;

    #[test]
    fn new_records_need_a_decision_only_when_a_learner_has_caught_up() {
        let (ann, bo) = (NodeId(1), NodeId(2));
        let mut raft = raft_status(&BTreeSet::from([ann]));
        let mut needs_decision = |change: &dyn Fn(&mut RaftStatus)| {
            let before = Some(raft.clone());
            change(&mut raft);
            !raft.is_like(&before)
        };
        assert!(!needs_decision(&|raft| raft.last = 5_000));
        assert!(needs_decision(&|raft| raft.learners = BTreeSet::from([bo])));
        assert!(!needs_decision(
            &|raft| raft.matched = BTreeMap::from([(bo, 1_000)])
        ));
        assert!(needs_decision(
            &|raft| raft.matched = BTreeMap::from([(bo, 4_990)])
        ));
        assert!(!needs_decision(&|raft| raft.last = 5_010));
    }
}
