//! Seen: what a node's manager knows about the cluster and its leader.

use dui_core::{LeaderNews, NodeId};
use dui_managers::bootstrap::Decision;
use dui_managers::ids::ClusterId;
use dui_managers::join::Observed;
use dui_managers::manager::{Facts, Manager};
use dui_managers::status::RaftStatus;

/// What a node's manager knows about the cluster and its leader.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Seen {
    /// The id of the cluster; `None` if no cluster is known yet.
    pub(super) cluster: Option<ClusterId>,
    pub(super) term: u64,
    /// The leader in `term`; `None` if no leader is known for this term.
    pub(super) leader: Option<NodeId>,
    /// Whether the leader is alive.
    pub(super) is_here: bool,
    /// Whether this manager leads.
    pub(super) leads: bool,
    /// Whether this manager's own Raft state contradicts the leader news (the gossip about the
    /// leader). For example, this manager leads, but no majority answers.
    pub(super) is_doubted: bool,
    /// Whether this manager votes. A voter receives all records of the Raft log.
    pub(super) votes: bool,
}

impl Seen {
    /// Extracts the cluster and its leader from the facts of a manager.
    pub(crate) fn of(facts: &Facts) -> Self {
        // Ignore the Raft group until its cluster is created. Until then, the managers may still
        // decide not to create the cluster.
        let group = facts.group.as_ref();
        let group = group.filter(|group| group.state.decision() == Some(Decision::Created));
        let group = group.map(|group| (group.cluster, &group.raft));
        Self::in_group(group, &facts.observed)
    }

    /// The same as [`Self::of`], with separate arguments. `group` is the Raft group of this
    /// manager. `group` must be `None` until the Raft group has created its cluster.
    pub(super) fn in_group(group: Option<(ClusterId, &RaftStatus)>, observed: &Observed) -> Self {
        let seen = Self::newest(group, observed.news.as_ref());
        Self {
            is_here: seen.leader.is_some_and(|id| observed.is_here(id)),
            ..seen
        }
    }

    /// Returns a copy in which `is_doubted` and `votes` come from `manager`. Call this after
    /// `manager` has handled its latest input, so that both values are current.
    pub(crate) fn with(self, manager: &Manager) -> Self {
        Self {
            is_doubted: manager.doubts(),
            votes: manager.votes(),
            ..self
        }
    }

    /// Determines the leader from this manager's Raft status (`group`) or from gossip (`news`). If
    /// `news` has a later term than the Raft status, uses `news`. Otherwise, uses the Raft status.
    /// For example, a former voter no longer receives Raft messages, so its Raft status can be
    /// outdated.
    fn newest(group: Option<(ClusterId, &RaftStatus)>, news: Option<&LeaderNews>) -> Self {
        let is_old = |cluster: ClusterId, raft: &RaftStatus| {
            news.is_some_and(|news| news.cluster_id == cluster.0 && news.term > raft.term)
        };
        match (group, news) {
            (Some((cluster, raft)), _) if !is_old(cluster, raft) => Self {
                cluster: Some(cluster),
                term: raft.term,
                leader: raft.leader,
                leads: raft.leads,
                ..Self::default()
            },
            (_, Some(news)) => Self {
                cluster: Some(ClusterId(news.cluster_id)),
                term: news.term,
                leader: Some(news.leader),
                ..Self::default()
            },
            (_, None) => Self::default(),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use super::*;

    const ANN: NodeId = NodeId(1);
    const BO: NodeId = NodeId(2);

    fn raft(term: u64) -> RaftStatus {
        RaftStatus {
            leader: Some(ANN),
            leads: true,
            term,
            voters: BTreeSet::new(),
            configs: Vec::new(),
            learners: BTreeSet::new(),
            ephemeral: BTreeSet::new(),
            last: 1,
            committed: 1,
            applied: 1,
            matched: BTreeMap::new(),
            quorum_heard: None,
            stopped: None,
        }
    }

    fn news(cluster_id: u128, term: u64) -> LeaderNews {
        LeaderNews {
            cluster_id,
            revision: 9,
            leader: BO,
            term,
            elected_at: 9,
            view: 1,
            voters: vec![BO],
            ephemeral: false,
        }
    }

    #[test]
    fn a_manager_believes_its_own_log_unless_there_is_news_of_a_later_term() {
        let leader = |log: Option<u64>, news: Option<LeaderNews>| {
            let raft = log.map(raft);
            let group = raft.as_ref().map(|raft| (ClusterId(7), raft));
            Seen::newest(group, news.as_ref()).leader
        };
        assert_eq!(leader(Some(5), None), Some(ANN));
        assert_eq!(leader(Some(5), Some(news(7, 5))), Some(ANN));
        assert_eq!(leader(Some(5), Some(news(7, 6))), Some(BO));
        assert_eq!(leader(Some(5), Some(news(8, 6))), Some(ANN));
        assert_eq!(leader(None, Some(news(8, 6))), Some(BO));
        assert_eq!(leader(None, None), None);
    }
}
