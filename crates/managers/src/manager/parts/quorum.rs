//! Quorum: checks whether a cluster still works, before an operator recovers it.

use std::collections::BTreeSet;
use std::time::Duration;

use dui_core::NodeId;

use crate::ids::ClusterId;
use crate::join::Observed;
use crate::manager::{GroupFacts, NotDone};
use crate::status::RaftStatus;

/// The shortest time that a recovery waits for the live voters to elect a leader. The recovery also
/// waits for at least `ELECTION_TIMEOUTS` times the election timeout.
const ELECTION_MAX: Duration = Duration::from_secs(3);
const ELECTION_TIMEOUTS: u32 = 4;
/// How long a manager remembers the time of an operator's first recovery request. After this time,
/// the next request counts as a first request, so the recovery must wait for an election again.
const ASKED_MAX: Duration = Duration::from_secs(600);

/// Evidence that a majority of the voters is alive, according to this manager's member list.
#[derive(Debug)]
pub(crate) struct Quorum {
    /// This manager's cluster.
    own: Option<ClusterId>,
    alive: usize,
    voters: usize,
    /// The leader according to this manager's log, and the leader according to the leader news. A
    /// leader is listed only if it is alive.
    pub(crate) leaders: Vec<NodeId>,
    /// The leader according to this manager's log.
    leads: Option<NodeId>,
}

impl Quorum {
    /// Returns `Some` if a majority of the voters of the cluster `own` is alive. `raft` is the
    /// status of the group that this manager runs.
    pub(crate) fn find(
        own: Option<ClusterId>,
        raft: Option<&RaftStatus>,
        observed: &Observed,
    ) -> Option<Self> {
        let news = observed.news.as_ref();
        let news = news.filter(|news| own == Some(ClusterId(news.cluster_id)));
        let by_log = raft.map(|raft| raft.voters.iter().copied().collect::<Vec<NodeId>>());
        let by_news = news.map(|news| news.voters.clone());
        let alive = |voters: &[NodeId]| voters.iter().filter(|id| observed.is_here(**id)).count();
        let mut groups = by_log.into_iter().chain(by_news);
        let voters = groups.find(|voters| alive(voters) > voters.len() / 2)?;
        let leads = raft.and_then(|raft| raft.leader);
        let reported = news.map(|news| news.leader);
        let leaders: BTreeSet<NodeId> = leads.into_iter().chain(reported).collect();
        Some(Self {
            own,
            alive: alive(&voters),
            voters: voters.len(),
            leaders: leaders
                .into_iter()
                .filter(|id| observed.is_here(*id))
                .collect(),
            leads,
        })
    }

    /// Returns an error if the cluster has a working leader, or may soon elect one. In
    /// both cases, the cluster must not be recovered.
    ///
    /// - `led`: whether a manager in `self.leaders` leads and can reach a majority.
    /// - `hasty`: whether to ignore an election that may be in progress.
    /// - `wanted_at`: when an operator first requested the recovery. This function sets the
    ///   time if it refuses the recovery because of a possible election.
    pub(crate) fn judge(
        &self,
        led: bool,
        hasty: bool,
        group: Option<&GroupFacts>,
        wanted_at: &mut Option<Duration>,
        now: Duration,
    ) -> Result<(), NotDone> {
        let wanted = wanted_at.take().filter(|at| now < *at + ASKED_MAX);
        if led {
            let why = format!(
                "{} of the {} managers that vote in cluster {} are alive, and it has a leader: \
                 nothing has to be recovered. Demote or forget the lost managers, and others vote \
                 in their place. --force (force=true) creates another cluster all the same, which \
                 the managers of this one do not join",
                self.alive,
                self.voters,
                self.own.map_or_else(String::new, |id| id.to_string())
            );
            return Err(NotDone::new("has_quorum", why));
        }
        // Check whether the leader has changed since `find` was called. If so, the voters
        // have just held an election, and the recovery must wait.
        let elected = group.and_then(|group| group.raft.leader) != self.leads;
        let wait = group.map_or(ELECTION_MAX, |group| {
            ELECTION_MAX.max(group.elections.longest() * ELECTION_TIMEOUTS)
        });
        let since = now - wanted.unwrap_or(now);
        if hasty || (!elected && since >= wait) {
            return Ok(());
        }
        *wanted_at = wanted.or(Some(now));
        let more = wait.saturating_sub(since).as_secs() + 1;
        let why = format!(
            "a majority of the managers is alive and may be electing a leader: try again in \
             {more} s, or use --force (force=true) now"
        );
        Err(NotDone::new("busy", why))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_alive_majority_without_a_leader_has_three_seconds_to_elect_one() {
        let quorum = Quorum {
            own: Some(ClusterId(7)),
            alive: 2,
            voters: 3,
            leaders: Vec::new(),
            leads: None,
        };
        let mut wanted_at = None;
        let mut judge = |secs, led, hasty| {
            let now = Duration::from_secs(secs);
            let judged = quorum.judge(led, hasty, None, &mut wanted_at, now);
            judged.map_err(|refused| refused.code)
        };
        let (busy, works) = (Err("busy".to_owned()), Err("has_quorum".to_owned()));
        assert_eq!(judge(10, false, false), busy);
        assert_eq!(judge(12, false, false), busy);
        assert_eq!(judge(13, false, false), Ok(()));
        assert_eq!(judge(20, false, false), busy, "this is another order");
        assert_eq!(judge(21, true, false), works);
        assert_eq!(judge(23, false, false), busy, "there was a leader");
        assert_eq!(
            judge(700, false, false),
            busy,
            "the last order is forgotten"
        );
        assert_eq!(judge(701, false, true), Ok(()));
        assert_eq!(judge(702, true, true), works);
    }
}
