//! Claims: how a node verifies leader news, which is the gossip that announces a leader.
//!
//! Any node with the cluster key can send leader news, so the news can be forged. A node compares
//! incoming news with its current news. If the difference is implausibly large, the node first asks
//! managers to confirm the incoming news ([`Request::News`](crate::rpc::Request::News)). Each
//! manager answers with its own confirmed news.
//!
//! A *claim* is leader news that is not confirmed yet. A claim lists voters, but this list can be
//! forged too. So for a claim about its own cluster, a node asks the voters that it already knows.
//! The node asks the voters in the claim in just two cases: all known voters are down, or the claim
//! is about another cluster.

use dui_core::{LeaderNews, NodeId};

use crate::backup::Backup;

/// Returns the managers to ask about `claim` (unconfirmed leader news). Ask them in the returned
/// order. `here` lists the managers that are alive. The result contains only managers from `here`,
/// and never `me`. `held` is the news that this node has already confirmed.
pub fn witnesses(
    claim: &LeaderNews,
    held: Option<&LeaderNews>,
    here: &[NodeId],
    me: NodeId,
) -> Vec<NodeId> {
    let named = |news: &LeaderNews| {
        let mut named = vec![news.leader];
        let voters = news.voters.iter().copied();
        named.extend(voters.filter(|id| *id != news.leader));
        named.retain(|id| *id != me && here.contains(id));
        named
    };
    let held = held.filter(|held| held.cluster_id == claim.cluster_id);
    let known = held.map(named).unwrap_or_default();
    if known.is_empty() {
        named(claim)
    } else {
        known
    }
}

/// Whether `reported` confirms `claim`. `claim` is unconfirmed leader news, and `reported` is the
/// news that a manager knows to be true. Both must be about the same cluster. If `claim` is newer
/// than `reported`, it must also be a plausible update of `reported` (`LeaderNews::follows`).
pub fn confirms(reported: &LeaderNews, claim: &LeaderNews, me: NodeId) -> bool {
    let same = reported.cluster_id == claim.cluster_id;
    reported.is_decodable()
        && same
        && (!claim.is_newer_than(reported) || claim.follows(reported, me))
}

/// Whether `copy` confirms `claim`. `claim` is unconfirmed leader news, and `copy` is a backup from
/// the leader in that news. This check is needed only for managers that run an older version of dui
/// and do not support [`Request::News`](crate::rpc::Request::News).
pub fn copy_confirms(copy: &Backup, claim: &LeaderNews) -> bool {
    let election = copy.state.election();
    let elected = election.is_some_and(|election| {
        election.leader == claim.leader && election.revision == claim.elected_at
    });
    let far = copy.state.revision() >= claim.revision && copy.state.view() >= claim.view;
    elected && far && copy.cluster.0 == claim.cluster_id
}

#[cfg(test)]
mod tests {
    use super::*;

    const ME: NodeId = NodeId(9);

    fn news(cluster_id: u128, revision: u64, voters: &[u128]) -> LeaderNews {
        LeaderNews {
            cluster_id,
            revision,
            leader: NodeId(voters[0]),
            term: 1,
            elected_at: 2,
            view: 1,
            voters: voters.iter().copied().map(NodeId).collect(),
            ephemeral: false,
        }
    }

    fn asked(claim: &LeaderNews, held: Option<&LeaderNews>, here: &[u128]) -> Vec<u128> {
        let here: Vec<NodeId> = here.iter().copied().map(NodeId).collect();
        let asked = witnesses(claim, held, &here, ME);
        asked.into_iter().map(|id| id.0).collect()
    }

    #[test]
    fn known_voters_are_asked_instead_of_those_that_a_claim_names() {
        let held = news(1, 10, &[2, 1, 3]);
        let claim = news(1, 1 << 60, &[7, 8]);
        let here = [1, 2, 3, 7, 8, 9];
        assert_eq!(asked(&claim, Some(&held), &here), [2, 1, 3]);
        assert_eq!(asked(&claim, Some(&held), &[3, 7]), [3]);
        // None of the known voters is alive. Other managers may have replaced these voters,
        // so the node asks the managers in the claim.
        assert_eq!(asked(&claim, Some(&held), &[7, 9]), [7]);
        assert_eq!(asked(&claim, None, &here), [7, 8]);
        let stranger = news(2, 11, &[8, 9]);
        assert_eq!(asked(&stranger, Some(&held), &here), [8]);
        assert_eq!(asked(&stranger, Some(&held), &[1, 9]), Vec::<u128>::new());
    }

    #[test]
    fn an_answer_confirms_what_it_covers_and_what_follows_from_it() {
        let claim = news(1, 1 << 41, &[1]);
        let of = |cluster, revision| confirms(&news(cluster, revision, &[1]), &claim, ME);
        assert!(of(1, 1 << 41) && of(1, 1 << 42));
        assert!(
            of(1, (1 << 41) - 5),
            "the manager has just received the claim"
        );
        assert!(!of(1, 10) && !of(2, 1 << 42));
        assert!(!of(1, u64::MAX), "no manager can pass that on");
    }
}
