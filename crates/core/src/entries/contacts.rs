//! Contacts: records, for each peer, when this node last exchanged entries with that peer.
//!
//! Nodes drop a tombstone after 30 days. If a node was away for longer, it may still hold entries
//! that the other nodes have deleted. It would bring these entries back. Such a node is *lost*.
//! This node stops exchanging entries with a lost node. The exchange resumes after an operator has
//! chosen which side of the partition keeps its entries.
//!
//! If two nodes have never met, they do not consider each other lost. But a new node copies the
//! entries of an existing member, so it also copies that member's list of lost nodes. A node
//! without entries has nothing to bring back, so it normally exchanges entries even with lost
//! nodes.
//!
//! An operator can make this node drop its entries and join the other side of a long partition. The
//! nodes that were on this node's side of the partition still hold the dropped entries, and would
//! send them back. So this node treats those nodes as lost. Such a node stays lost until it also
//! drops its entries, or until it holds the same entries as this node.

use std::collections::BTreeMap;

use crate::entry::SharedChoice;
use crate::id::NodeId;
use crate::wire::Contact;

/// Maximum number of stored contact times, one for each node. The oldest contact is dropped first.
const CONTACTS_MAX: usize = 4_096;
/// Maximum number of nodes in one report to a peer. The report lists the nodes with which this node
/// has had no contact for a long time.
const LOST_MAX: usize = 16;

/// A special value for the time of the last contact. After a long partition, an operator can make
/// this node drop its entries. All nodes that were on our side of the partition then get this
/// value, so this node stops exchanging entries with them.
const RENOUNCED_MS: u64 = 0;

/// See the [module](self).
#[derive(Debug)]
pub(crate) struct Contacts {
    /// The time of the last contact with each node. The item with this node's own id is special: it
    /// holds the time at which an operator last chose which entries to keep after a long partition.
    at_ms: BTreeMap<NodeId, u64>,
    life_ms: u64,
    me: NodeId,
}

impl Contacts {
    pub(crate) fn new(
        me: NodeId,
        life_ms: u64,
        remembered: impl IntoIterator<Item = (NodeId, u64)>,
    ) -> Self {
        let at_ms = remembered.into_iter().take(CONTACTS_MAX).collect();
        Self { at_ms, life_ms, me }
    }

    /// Whether the last contact with node `id` is older than the lifetime of a tombstone.
    pub(crate) fn is_lost(&self, now_ms: u64, id: NodeId) -> bool {
        let last = self.at_ms.get(&id);
        last.is_some_and(|last| now_ms.saturating_sub(*last) >= self.life_ms)
    }

    /// Whether this node has dropped its entries after a long partition, and node `id` was on our
    /// side of that partition.
    pub(crate) fn has_renounced(&self, id: NodeId) -> bool {
        self.at_ms.get(&id) == Some(&RENOUNCED_MS)
    }

    /// Records that this node is exchanging entries with node `id` now. Returns `true` if the
    /// stored contact times have changed and must be persisted.
    pub(crate) fn touch(&mut self, now_ms: u64, id: NodeId) -> bool {
        let last = self.at_ms.get(&id).copied();
        if last.is_some_and(|last| now_ms.saturating_sub(last) < self.life_ms / 128) {
            return false;
        }
        self.at_ms.insert(id, now_ms);
        if self.at_ms.len() > CONTACTS_MAX {
            let oldest = self.at_ms.iter().min_by_key(|(_, at_ms)| **at_ms);
            if let Some((oldest, _)) = oldest.map(|(id, at_ms)| (*id, *at_ms)) {
                self.at_ms.remove(&oldest);
            }
        }
        true
    }

    /// Handles a report from the peer `by`. The report says that an operator has chosen which
    /// entries to keep after a long partition. `at_ms` is the time of that choice. If `at_ms` is
    /// later than our last contact with `by`, this node is allowed to exchange entries with `by`
    /// again.
    pub(crate) fn decided(&mut self, now_ms: u64, by: NodeId, at_ms: u64) {
        if self.at_ms.get(&by).is_some_and(|last| *last < at_ms) {
            self.at_ms.insert(by, now_ms);
        }
    }

    /// Copies a contact time from a peer: the time of that peer's last contact with a third node.
    /// Does nothing if we already have a contact time for the third node.
    pub(crate) fn inherit(&mut self, contact: Contact) {
        if contact.id != self.me && self.at_ms.len() < CONTACTS_MAX {
            self.at_ms.entry(contact.id).or_insert(contact.at_ms);
        }
    }

    /// Returns a report for our peers. The report lists the nodes that have been out of contact for
    /// a long time. After a partition, an operator can tell this node which entries to keep. If
    /// that happened recently, the report also says when.
    pub(crate) fn lost(&self, now_ms: u64) -> Vec<Contact> {
        let lost = self.at_ms.iter().map(|(id, at_ms)| Contact {
            id: *id,
            at_ms: *at_ms,
        });
        let long_ago = |at_ms| now_ms.saturating_sub(at_ms) >= self.life_ms / 2;
        // The item with our own id holds the time at which an operator last chose which entries to
        // keep after a partition. Send that item only if this time is recent. Each other item holds
        // the time of the last contact with a node. Send such an item only if the contact is old.
        lost.filter(|contact| (contact.id == self.me) != long_ago(contact.at_ms))
            .take(LOST_MAX)
            .collect()
    }

    /// Returns the time of the last contact with each node. The caller persists this list.
    pub(crate) fn list(&self) -> Vec<(NodeId, u64)> {
        self.at_ms.iter().map(|(id, at_ms)| (*id, *at_ms)).collect()
    }

    /// Applies an operator's choice of which entries to keep after a long partition, and forgets
    /// all contact times. After `Discard`, this node stops exchanging entries with the nodes that
    /// were on its side of the partition. `live` contains all members that are alive now.
    pub(crate) fn settle(&mut self, now_ms: u64, choice: SharedChoice, live: &[NodeId]) {
        let known = self.at_ms.keys().chain(live).copied();
        let side: Vec<NodeId> = known.filter(|id| !self.is_lost(now_ms, *id)).collect();
        self.at_ms.clear();
        if choice == SharedChoice::Discard {
            let renounced = side.into_iter().take(CONTACTS_MAX);
            self.at_ms.extend(renounced.map(|id| (id, RENOUNCED_MS)));
        }
        self.at_ms.insert(self.me, now_ms);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_contact_is_lost_when_tombstones_from_then_are_gone() {
        let mut contacts = Contacts::new(NodeId(9), 1_000, [(NodeId(1), 500)]);
        assert!(!contacts.is_lost(9_999, NodeId(2)), "never met");
        assert!(!contacts.is_lost(1_499, NodeId(1)));
        assert!(contacts.is_lost(1_500, NodeId(1)));
        assert!(!contacts.touch(505, NodeId(1)), "too little to write down");
        assert!(contacts.touch(1_499, NodeId(1)));
        assert!(!contacts.is_lost(2_400, NodeId(1)));
    }

    #[test]
    fn a_newcomer_takes_over_whom_its_host_has_lost() {
        let host = Contacts::new(NodeId(9), 1_000, [(NodeId(1), 500), (NodeId(2), 1_900)]);
        let mut newcomer = Contacts::new(NodeId(8), 1_000, [(NodeId(3), 7)]);
        for contact in host.lost(2_000) {
            newcomer.inherit(contact);
        }
        assert!(newcomer.is_lost(2_000, NodeId(1)));
        assert!(!newcomer.is_lost(2_000, NodeId(2)));
        newcomer.inherit(Contact {
            id: NodeId(3),
            at_ms: 900,
        });
        assert_eq!(newcomer.list()[1], (NodeId(3), 7), "it knows better");
    }

    #[test]
    fn what_one_side_has_decided_settles_it_for_both() {
        let mut ann = Contacts::new(NodeId(1), 1_000, [(NodeId(2), 500)]);
        let mut bo = Contacts::new(NodeId(2), 1_000, [(NodeId(1), 500)]);
        bo.settle(2_000, SharedChoice::Keep, &[]);
        assert!(ann.is_lost(2_010, NodeId(2)) && !bo.is_lost(2_010, NodeId(1)));
        let [Contact { id, at_ms }] = bo.lost(2_010)[..] else {
            panic!("{:?}", bo.lost(2_010));
        };
        ann.decided(2_010, id, at_ms);
        assert!(!ann.is_lost(2_010, NodeId(2)));
        // If the two nodes later lose contact again, the operator's old decision no longer applies.
        assert!(bo.lost(9_000).is_empty());
        ann.decided(9_000, id, at_ms);
        assert!(ann.is_lost(9_000, NodeId(2)));
    }

    #[test]
    fn who_gives_up_its_entries_changes_sides() {
        let (friend, newcomer, foe) = (NodeId(2), NodeId(3), NodeId(4));
        let mut ann = Contacts::new(NodeId(1), 1_000, [(friend, 1_900), (foe, 500)]);
        ann.settle(2_000, SharedChoice::Discard, &[newcomer, foe]);
        assert!(!ann.is_lost(2_010, foe));
        for lost in [friend, newcomer] {
            assert!(ann.is_lost(2_010, lost) && ann.has_renounced(lost));
        }
        // An operator makes `friend` discard its entries too, so `friend` is no longer lost.
        ann.decided(2_020, friend, 2_015);
        assert!(!ann.is_lost(2_030, friend) && !ann.has_renounced(friend));
    }
}
