//! Route: to which leader a node sends the requests of its clients.

use dui_core::{LeaderNews, NodeId};

use super::{Facts, Manager};
use crate::bootstrap::Decision;
use crate::bugs::Bug;
use crate::ids::ClusterId;
use crate::status::RaftStatus;

/// A cluster and its leader, as far as one node knows.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Route {
    /// The cluster.
    pub cluster: ClusterId,
    /// Its newest term.
    pub term: u64,
    /// The leader in that term, if there is one.
    pub leader: Option<NodeId>,
    /// Whether this manager leads.
    pub leads: bool,
}

impl Route {
    /// The route according to gossip alone.
    pub fn of(news: &LeaderNews) -> Self {
        Self {
            cluster: ClusterId(news.cluster_id),
            term: news.term,
            leader: Some(news.leader),
            leads: false,
        }
    }

    /// The route according to this manager's log, unless `news` has a later term.
    fn newest(group: Option<(ClusterId, &RaftStatus)>, news: Option<&LeaderNews>) -> Option<Self> {
        let is_current = |(cluster, raft): &(ClusterId, &RaftStatus)| {
            news.is_none_or(|news| news.cluster_id != cluster.0 || news.term <= raft.term)
        };
        let own = group.filter(is_current).map(|(cluster, raft)| Self {
            cluster,
            term: raft.term,
            leader: raft.leader,
            leads: raft.leads,
        });
        own.or(news.map(Self::of))
    }
}

impl Manager {
    /// Where requests go, given these facts. `None` if this node follows no cluster.
    #[doc(hidden)]
    pub fn route(&self, facts: &Facts) -> Option<Route> {
        // Until the decision, the managers may still abandon the cluster.
        let group = facts.group.as_ref();
        let group = group.filter(|group| group.state.decision() == Some(Decision::Created));
        let group = group.filter(|_| !self.is_dismissed(facts));
        let news = facts.observed.news.as_ref().filter(|_| self.trusts(facts));
        Route::newest(group.map(|group| (group.cluster, &group.raft)), news)
    }

    /// Whether the news shows that this manager is no voter. The leader sends nothing to a former
    /// voter, so its log can end before its removal, and name an old leader.
    pub(super) fn is_dismissed(&self, facts: &Facts) -> bool {
        let both = facts.observed.confirmed().zip(facts.group.as_ref());
        both.is_some_and(|(news, group)| {
            news.cluster_id == group.cluster.0
                && news.revision >= group.state.revision()
                && !news.voters.contains(&self.setup.me)
                && !self.join.bugs.has(Bug::FormerVoterTrustsLog)
        })
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::join::tests::{ANN, BO, news, raft_status};

    #[test]
    fn a_manager_believes_its_own_log_unless_there_is_news_of_a_later_term() {
        let leader = |log: Option<u64>, told: Option<(u128, u64)>| {
            let raft = log.map(|term| RaftStatus {
                term,
                leader: Some(ANN),
                ..raft_status(&BTreeSet::new())
            });
            let told = told.map(|(cluster, term)| LeaderNews {
                term,
                leader: BO,
                ..news(cluster, &[BO], false)
            });
            let group = raft.as_ref().map(|raft| (ClusterId(7), raft));
            Route::newest(group, told.as_ref())?.leader
        };
        assert_eq!(leader(Some(5), None), Some(ANN));
        assert_eq!(leader(Some(5), Some((7, 5))), Some(ANN));
        assert_eq!(leader(Some(5), Some((7, 6))), Some(BO));
        assert_eq!(leader(Some(5), Some((8, 6))), Some(ANN));
        assert_eq!(leader(None, Some((8, 6))), Some(BO));
        assert_eq!(leader(None, None), None);
    }
}
