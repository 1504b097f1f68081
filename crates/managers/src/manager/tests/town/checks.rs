//! Checks: what must never happen in a simulated cluster, and what must happen in
//! the end.

use std::collections::BTreeSet;

use dui_core::NodeId;

use super::disks::is_ephemeral;
use super::groups::Group;
use super::{End, Node, Town};
use crate::bootstrap::Decision;
use crate::ids::ClusterId;

impl Town {
    /// Checks that at most one cluster has running voters. An old cluster is not counted if
    /// it has a successor and has lost its majority.
    pub(super) fn check_that_there_is_one(&mut self) {
        let over = |cluster: &ClusterId| {
            // During a change of the voters, Raft needs a majority of the old voters and a majority
            // of the new voters.
            let raft = self.groups[cluster].raft();
            let decides = raft.can_decide(|id| self.nodes.contains_key(&id));
            self.successors.contains_key(cluster) && !decides
        };
        let votes = |(id, node): (&NodeId, &Node)| {
            let member = node.manager.record().member;
            let member = member.filter(|cluster| !over(cluster));
            member.filter(|cluster| self.groups[cluster].voters.contains(id))
        };
        let clusters: BTreeSet<ClusterId> = self.nodes.iter().filter_map(votes).collect();
        if clusters.len() > 1 && self.wrong.is_none() {
            self.describe();
            self.complain("there are two clusters");
        }
        // Check that managers with a disk and managers without a disk have not bootstrapped
        // together. Check only groups whose voters have never changed, because these voters
        // are the managers that bootstrapped.
        let just_created = |group: &&Group| {
            group.state.decision() == Some(Decision::Created) && group.changes == 0
        };
        let unlike = |group: &Group| {
            let mut kinds = group.voters.iter().map(|id| is_ephemeral(*id));
            kinds.any(|kind| Some(kind) != group.voters.first().map(|id| is_ephemeral(*id)))
        };
        if self.groups.values().filter(just_created).any(unlike) {
            self.complain("managers with and without a disk have bootstrapped together");
        }
    }

    pub(super) fn rest(&self) -> Option<End> {
        let mut records = self.nodes.values().map(|node| node.manager.record());
        let cluster = records.clone().find_map(|record| record.member)?;
        let group = &self.groups[&cluster];
        let alive = group.voters.iter().filter(|id| self.nodes.contains_key(id));
        let lost = alive.count() <= group.voters.len() / 2;
        // Also count a removed voter if its own leader news still lists it as a voter. This voter
        // might never learn of its removal, because all nodes that knew of the removal can be lost.
        let votes = |(id, node): (&NodeId, &Node)| {
            let news = node.manager.join.own_news();
            let news = news.filter(|news| news.cluster_id == cluster.0);
            group.voters.contains(id) || news.is_some_and(|news| news.voters.contains(id))
        };
        let stuck = lost && !self.loopback && self.nodes.iter().any(votes);
        let led = group.leader.is_some_and(|leader| {
            let reported =
                |node: &Node| node.news.as_ref().is_some_and(|news| news.leader == leader);
            self.works(cluster) && self.nodes.values().all(reported)
        });
        let one = records.all(|record| record.member == Some(cluster));
        match led && one {
            true => Some(End::Led),
            false => stuck.then_some(End::Lost),
        }
    }
}
