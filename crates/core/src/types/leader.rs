//! Leader news: the message that tells all nodes who the leader and the voters are. It
//! contains the latest state on which the managers have agreed.
//!
//! All nodes receive this state as one small message. Newer news replaces older news, and two
//! messages are never merged. So two nodes hold the same news if they have received the same
//! messages. The order of arrival does not matter.
//!
//! Any node with the cluster key can send leader news. So a node checks all received news:
//!
//! | the stored news is | the received, newer news | the node accepts the received news |
//! |---|---|---|
//! | missing or unconfirmed | [has plausible values] | at once, as unconfirmed |
//! | confirmed | [is a plausible update] | at once, as confirmed |
//! | in any state | fits neither of the rows above | when a manager confirms it |
//!
//! [has plausible values]: LeaderNews::may_be_first
//! [is a plausible update]: LeaderNews::follows
//!
//! In the second row, the revision, the term and the view number can grow only by a limited step.
//! So forged news cannot use up the range of revisions. The real leader can still replace forged
//! news by sending a higher revision.

use crate::id::NodeId;

/// Maximum number of voters in leader news.
pub const VOTERS_MAX: usize = 16;
/// The highest revision, term or view number that every version of dui can decode in a
/// `LeaderNews`.
pub const LEADER_NUMBER_MAX: u64 = 1 << 62;
/// A node asks a manager for confirmation if the revision, the term or the view number grows by
/// more than this value. With this limit, a node can miss about a million updates and still accept
/// the next `LeaderNews`.
const STEP_MAX: u64 = 1 << 20;
/// The highest revision and term that a node accepts in its first `LeaderNews`. A cluster starts
/// with a revision of at most 1,024 times the wall clock in ms, which is about 2^51. Each recovery
/// of such a cluster adds about 2^40. So a real cluster stays below this limit for at least a thousand
/// recoveries.
const FIRST_MAX: u64 = 1 << 52;

/// The leader, the voters and the view on which the managers have agreed. Every node
/// holds the newest leader news.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LeaderNews {
    /// The id of the cluster.
    pub cluster_id: u128,
    /// The revision of the latest change. The news with the higher revision is newer. If the
    /// revisions are equal, the cluster ids are compared.
    pub revision: u64,
    /// The id of the leader.
    pub leader: NodeId,
    /// The term of the leader.
    pub term: u64,
    /// The revision at which the leader was elected. This is the fencing token.
    pub elected_at: u64,
    /// The sequence number of the newest view.
    pub view: u64,
    /// The ids of the voters, at most 16, in ascending order.
    pub voters: Vec<NodeId>,
    /// Whether all voters run without a disk. Such a cluster ceases to exist when all voters are
    /// gone.
    pub ephemeral: bool,
}

impl LeaderNews {
    /// Whether this news replaces `other`.
    ///
    /// Compares the revisions first, and then the cluster ids. Usually, two messages with the same
    /// revision and cluster id are identical. If they differ, the other fields break the tie.
    /// Without this tie-break, two groups of nodes could keep different news, and would compare
    /// their data forever.
    pub fn is_newer_than(&self, other: &LeaderNews) -> bool {
        self.rank() > other.rank()
    }

    /// Whether every version of dui can decode this news.
    pub fn is_decodable(&self) -> bool {
        let numbers = [self.revision, self.term, self.elected_at, self.view];
        numbers.iter().all(|number| *number <= LEADER_NUMBER_MAX)
    }

    /// Whether a node can accept this news if the node has no confirmed news yet. The revision,
    /// term and view must have values that a real cluster can reach.
    pub fn may_be_first(&self) -> bool {
        self.is_consistent() && self.revision.max(self.term) <= FIRST_MAX
    }

    /// Whether node `me` can accept this news as the successor of `held`. The news must be
    /// [near](Self::is_near) `held`, and must not remove `me` as a voter. Without the second
    /// condition, a forged rumor could stop a voter from starting elections.
    pub fn follows(&self, held: &LeaderNews, me: NodeId) -> bool {
        let removes_me = held.voters.contains(&me) && !self.voters.contains(&me);
        self.is_near(held) && !removes_me
    }

    /// Whether this news is a plausible update of `held`. The cluster id must be the same. The
    /// revision, the term and the view number must each grow by at most `STEP_MAX`.
    pub fn is_near(&self, held: &LeaderNews) -> bool {
        let step = |before: u64, after: u64| after <= before.saturating_add(STEP_MAX);
        self.cluster_id == held.cluster_id
            && self.is_consistent()
            && step(held.revision, self.revision)
            && step(held.term, self.term)
            && step(held.view, self.view)
    }

    /// Whether `elected_at` and `view` are at most `revision`. This is always true for
    /// real news, because each election and each view gets its own revision.
    fn is_consistent(&self) -> bool {
        self.elected_at.max(self.view) <= self.revision
    }

    /// A 64-bit hash of all fields. It is part of the wire format, because nodes compare
    /// sums of such hashes.
    pub fn fingerprint(&self) -> u64 {
        let mut hasher = blake3::Hasher::new_derive_key("dui v1 leader news");
        hasher.update(&self.cluster_id.to_be_bytes());
        for number in [self.revision, self.term, self.elected_at, self.view] {
            hasher.update(&number.to_be_bytes());
        }
        hasher.update(&self.leader.to_bytes());
        for voter in &self.voters {
            hasher.update(&voter.to_bytes());
        }
        hasher.update(&[self.ephemeral.into()]);
        let mut print = [0; 8];
        hasher.finalize_xof().fill(&mut print);
        u64::from_be_bytes(print)
    }

    fn rank(&self) -> impl Ord + '_ {
        let told_as = (self.term, self.elected_at, self.view, self.leader);
        let voters = (&self.voters, self.ephemeral);
        (self.revision, self.cluster_id, told_as, voters)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn news(revision: u64, cluster_id: u128) -> LeaderNews {
        LeaderNews {
            cluster_id,
            revision,
            leader: NodeId(1),
            term: 3,
            elected_at: 4,
            view: 5,
            voters: vec![NodeId(1), NodeId(2)],
            ephemeral: false,
        }
    }

    #[test]
    fn a_higher_revision_is_newer_then_a_higher_cluster_id_and_nothing_than_itself() {
        assert!(news(8, 1).is_newer_than(&news(7, 2)));
        assert!(!news(7, 2).is_newer_than(&news(8, 1)));
        assert!(news(7, 2).is_newer_than(&news(7, 1)));
        assert!(!news(7, 1).is_newer_than(&news(7, 1)));
    }

    #[test]
    fn what_is_a_little_further_follows_and_nothing_else_does() {
        let held = news(1_000, 1);
        let next = |change: fn(&mut LeaderNews)| {
            let mut next = news(1_001, 1);
            change(&mut next);
            next.follows(&held, NodeId(2))
        };
        assert!(next(|_| {}));
        assert!(next(|news| news.revision = 1_000 + STEP_MAX));
        assert!(next(|news| news.voters = vec![NodeId(2), NodeId(9)]));
        let never: [fn(&mut LeaderNews); 8] = [
            |news| news.revision = 1_001 + STEP_MAX,
            |news| news.revision = 1 << 62,
            |news| news.term = 1 << 40,
            |news| (news.view, news.revision) = (1 << 21, 1 << 21),
            |news| news.view = 1_002,
            |news| news.elected_at = 1_002,
            |news| news.cluster_id = 2,
            |news| news.voters = vec![NodeId(1)],
        ];
        for (place, change) in never.into_iter().enumerate() {
            assert!(!next(change), "change {place}");
        }
    }

    #[test]
    fn a_recovered_cluster_and_one_that_begins_at_the_clock_may_be_the_first_news() {
        let wall_ms = 4_000_000_000_000; // the year 2096
        for revision in [1, 9, wall_ms, wall_ms << 10, (wall_ms << 10) + (100 << 40)] {
            let news = LeaderNews {
                elected_at: 1,
                view: 1,
                ..news(revision, 1)
            };
            assert!(news.may_be_first(), "{revision}");
        }
        assert!(!news(1 << 53, 1).may_be_first());
        let mut huge = news(1 << 40, 1);
        huge.term = 1 << 60;
        assert!(!huge.may_be_first() && huge.is_decodable());
        huge.term = (1 << 62) + 1;
        assert!(!huge.is_decodable());
    }

    #[test]
    fn of_one_revision_told_in_two_ways_all_choose_the_same() {
        let (one, mut other) = (news(7, 1), news(7, 1));
        other.voters.push(NodeId(3));
        assert!(other.is_newer_than(&one) && !one.is_newer_than(&other));
    }

    #[test]
    fn the_fingerprint_depends_on_all_of_it_and_stays_what_it_is() {
        let one = news(7, 1);
        assert_eq!(one.fingerprint(), FINGERPRINT);
        let changes: [fn(&mut LeaderNews); 8] = [
            |news| news.cluster_id += 1,
            |news| news.revision += 1,
            |news| news.leader = NodeId(2),
            |news| news.term += 1,
            |news| news.elected_at += 1,
            |news| news.view += 1,
            |news| news.voters = vec![NodeId(1)],
            |news| news.ephemeral = true,
        ];
        for change in changes {
            let mut other = one.clone();
            change(&mut other);
            assert_ne!(other.fingerprint(), one.fingerprint(), "{other:?}");
        }
    }

    const FINGERPRINT: u64 = 17_657_858_894_746_806_271;
}
