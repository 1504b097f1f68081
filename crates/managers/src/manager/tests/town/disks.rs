//! Disks: the disks of the simulated managers. Some managers have no disk, and some
//! have a slow disk.
//!
//! The id of a manager decides which disk it has. So a restarted manager has the same disk as
//! before.

use std::time::Duration;

use dui_core::{MemberState, NodeId};

use super::Town;
use crate::ids::ClusterId;

/// How long a sync of a slow disk takes.
const SLOW: Duration = Duration::from_secs(1);

/// Whether the manager has no disk.
pub(super) fn is_ephemeral(id: NodeId) -> bool {
    id.0 % 2 == 1
}

impl Town {
    /// Returns an id for a new manager. The id encodes whether the manager has a fast disk, a slow
    /// disk or no disk.
    pub(super) fn equip(&mut self, number: u128) -> NodeId {
        let ephemeral = self.loopback || (self.unlike && self.chance(2) == 0);
        NodeId(2 * number + u128::from(ephemeral))
    }

    /// How long a sync of this manager's disk takes.
    pub(super) fn sync_of(&self, id: NodeId) -> Duration {
        let slow = self.unlike && !is_ephemeral(id) && (id.0 / 2).is_multiple_of(3);
        if slow { SLOW } else { Duration::ZERO }
    }

    /// Whether this candidate is elected before an election timeout expires. The candidate
    /// syncs its own vote before it asks for other votes, and each voter syncs its vote
    /// before it answers. If a voter does not learn of the new leader in time, this voter
    /// becomes a candidate too.
    pub(super) fn outwaits(&self, cluster: ClusterId, candidate: NodeId) -> bool {
        let voters = &self.groups[&cluster].voters;
        let own = self.sync_of(candidate);
        let wait = |id: NodeId| Duration::from_millis(self.nodes[&id].election_timeout.min_ms());
        let follows = |id: &&NodeId| {
            let asked = **id != candidate && self.runs(cluster, **id);
            let late = || own + self.sync_of(**id) > wait(candidate) || 2 * own > wait(**id);
            **id == candidate || (asked && !late())
        };
        voters.iter().filter(follows).count() > voters.len() / 2
    }

    /// Simulates an operator. A manager can report that managers with and without a disk cannot
    /// bootstrap together. The operator then replaces each manager that has no disk, no cluster and
    /// no proposal.
    pub(super) fn heed(&mut self) {
        let fresh = |id: &NodeId| self.nodes[id].manager.bootstrap.is_fresh();
        let refused =
            |id: &NodeId| fresh(id) && self.nodes[id].manager.why().contains("all with --data-dir");
        if !self.ids().iter().any(refused) {
            return;
        }
        self.tell("an operator gives each a disk".into());
        for id in self.ids() {
            let fresh = self.nodes[&id].manager.bootstrap.is_fresh();
            if is_ephemeral(id) && fresh {
                self.end(id, MemberState::Left, false);
                while self.nodes.len() < 3 {
                    self.start();
                }
            }
        }
    }
}
