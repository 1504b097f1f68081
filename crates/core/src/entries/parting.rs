//! Parting: decides whether this node is allowed to exchange entries with a peer.
//!
//! If the last contact with a peer was too long ago, the peer could bring deleted entries
//! back. So this node does not exchange entries with that peer. The two nodes are then
//! *parted*. See [`contacts`](super::contacts).

use std::collections::BTreeSet;

use super::contacts::Contacts;
use crate::entry::SharedChoice;
use crate::id::NodeId;
use crate::wire::Contact;

/// See the [module](self).
#[derive(Debug)]
pub(super) struct Parting {
    contacts: Contacts,
    /// The nodes with which this node exchanges no entries. Each of these nodes has
    /// already been reported to the application.
    parted: BTreeSet<NodeId>,
    /// The nodes in `parted` whose latest digest was equal to ours.
    seemed_equal: BTreeSet<NodeId>,
}

impl Parting {
    pub(super) fn new(contacts: Contacts) -> Self {
        Self {
            contacts,
            parted: BTreeSet::new(),
            seemed_equal: BTreeSet::new(),
        }
    }

    // --- getters ---

    /// Returns the time of the last contact with each node. The caller persists this list.
    pub(super) fn contacts(&self) -> Vec<(NodeId, u64)> {
        self.contacts.list()
    }

    /// The nodes with which this node exchanges no entries.
    pub(super) fn parted(&self) -> &BTreeSet<NodeId> {
        &self.parted
    }

    /// Returns a report for our peers. The report lists the nodes that have been out of contact for
    /// a long time. After a partition, an operator can tell this node which entries to keep. If
    /// that happened recently, the report also says when.
    pub(super) fn lost(&self, at_ms: u64) -> Vec<Contact> {
        self.contacts.lost(at_ms)
    }

    /// Whether an exchange with node `id` could bring deleted entries back. `holds` is true if this
    /// node has any entries.
    pub(super) fn parts(&self, at_ms: u64, id: NodeId, holds: bool) -> bool {
        (holds || self.contacts.has_renounced(id)) && self.contacts.is_lost(at_ms, id)
    }

    // --- inputs ---

    /// Marks node `id` as no longer parted, so that this node exchanges entries with it again.
    pub(super) fn meet(&mut self, id: NodeId) {
        self.parted.remove(&id);
    }

    /// Marks node `id` as parted, so that this node exchanges no entries with it. Returns `true` if
    /// node `id` was not parted before.
    pub(super) fn part(&mut self, id: NodeId) -> bool {
        self.parted.insert(id)
    }

    /// Records that this node is exchanging entries with node `id` now. Returns `true` if the
    /// stored contact times have changed and must be persisted.
    pub(super) fn touch(&mut self, at_ms: u64, id: NodeId) -> bool {
        self.contacts.touch(at_ms, id)
    }

    /// Records that the digest of node `id` differs from ours.
    pub(super) fn differs(&mut self, id: NodeId) {
        self.seemed_equal.remove(&id);
    }

    /// Records that the digest of node `id` is equal to ours. Returns `true` if the previous digest
    /// of node `id` was also equal to ours.
    pub(super) fn is_equal_again(&mut self, id: NodeId) -> bool {
        !self.seemed_equal.insert(id)
    }

    /// Marks node `id` as no longer parted, because it has the same entries as this node.
    pub(super) fn agrees(&mut self, id: NodeId) {
        self.seemed_equal.remove(&id);
        self.parted.remove(&id);
    }

    /// Handles a peer's report that an operator has chosen which entries to keep after a long
    /// partition; see [`Contacts::decided`].
    pub(super) fn decided(&mut self, at_ms: u64, by: NodeId, decided_ms: u64) {
        self.contacts.decided(at_ms, by, decided_ms);
    }

    /// See [`Contacts::inherit`].
    pub(super) fn inherit(&mut self, contact: Contact) {
        self.contacts.inherit(contact);
    }

    /// Applies an operator's choice of which entries to keep after a long partition, and clears
    /// `parted`. `live` contains all members that are alive now.
    pub(super) fn settle(&mut self, at_ms: u64, choice: SharedChoice, live: &[NodeId]) {
        self.contacts.settle(at_ms, choice, live);
        self.parted.clear();
        self.seemed_equal.clear();
    }
}
