//! Forgotten: the ids that an operator has removed permanently.
//!
//! A node refuses a forgotten id at every incarnation, so it must never drop an id from this list.
//! Operators can forget up to [`ASKED_MAX`] ids. Requests to forget more ids fail. But a node
//! accepts further ids from other nodes, up to [`HELD_MAX`]. This reserve is needed because two
//! nodes may accept requests at the same time, and together exceed `ASKED_MAX`.
//!
//! The list is sorted in the order that [reconciliation](crate::reconcile) needs. If a node has
//! missed the rumor about a forgotten id, it learns the id by reconciliation.

use crate::id::{Incarnation, NodeId};
use crate::reconcile::{Fingerprint, Key};
use crate::wire::{Subject, member_key, member_of_key};

/// Maximum number of ids that operators can forget.
pub(super) const ASKED_MAX: usize = 10_000;
/// Maximum number of ids in the list.
const HELD_MAX: usize = ASKED_MAX + ASKED_MAX / 10;

/// The ids that were forgotten.
#[derive(Debug, Default)]
pub(crate) struct Forgotten {
    /// The keys of the ids, in ascending order.
    keys: Vec<Key>,
    print: Fingerprint,
}

impl Forgotten {
    /// Creates the list from the ids that earlier runs of this node have persisted.
    pub(super) fn new(ids: impl IntoIterator<Item = NodeId>) -> Self {
        let mut keys: Vec<Key> = ids.into_iter().map(key).collect();
        keys.sort_unstable();
        keys.dedup();
        keys.truncate(HELD_MAX);
        let print = Fingerprint::of(&keys);
        Self { keys, print }
    }

    // --- getters ---

    pub(crate) fn has(&self, id: NodeId) -> bool {
        self.keys.binary_search(&key(id)).is_ok()
    }

    /// Whether the list is so long that an operator cannot add more ids.
    pub(super) fn is_full(&self) -> bool {
        self.keys.len() >= ASKED_MAX
    }

    /// All ids, to be persisted.
    pub(crate) fn ids(&self) -> impl Iterator<Item = NodeId> {
        self.keys.iter().map(|key| member_of_key(key).id)
    }

    /// The keys of all ids, in ascending order. Reconciliation compares these keys.
    pub(crate) fn keys(&self) -> &[Key] {
        &self.keys
    }

    /// The fingerprint of all forgotten ids.
    pub(crate) fn print(&self) -> Fingerprint {
        self.print
    }

    /// A hash of the forgotten ids. Nodes compare such hashes to detect that their lists differ.
    /// The result is 0 if there are no ids. The result is also 0 if the list is full. A full list
    /// accepts no more ids, so two nodes with different full lists would otherwise reconcile
    /// forever.
    pub(crate) fn fingerprint(&self) -> u64 {
        if self.keys.len() < HELD_MAX {
            self.print.sum
        } else {
            0
        }
    }

    // --- commands ---

    /// Adds an id. Returns `false` if the list has the id already, or is full.
    pub(super) fn add(&mut self, id: NodeId) -> bool {
        let key = key(id);
        match self.keys.binary_search(&key) {
            Err(place) if self.keys.len() < HELD_MAX => {
                self.keys.insert(place, key);
                self.print.add(&key);
                true
            }
            _ => false,
        }
    }
}

/// The reconciliation key of an id. The key always has incarnation 0, because all
/// incarnations of the id are forgotten.
fn key(id: NodeId) -> Key {
    member_key(Subject {
        id,
        incarnation: Incarnation(0),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_two_nodes_hold_looks_the_same_in_whatever_order_it_came() {
        let (mut one, mut other) = (Forgotten::default(), Forgotten::default());
        assert_eq!(one.fingerprint(), 0);
        for id in [7, 3, 5] {
            assert!(one.add(NodeId(id)) && !one.add(NodeId(id)));
        }
        for id in [3, 5, 7] {
            assert_ne!(one.fingerprint(), other.fingerprint());
            other.add(NodeId(id));
        }
        assert_eq!(one.fingerprint(), other.fingerprint());
        assert!(one.ids().eq([3, 5, 7].map(NodeId)));
        let again = Forgotten::new(one.ids().chain([NodeId(5)]));
        assert_eq!(again.fingerprint(), one.fingerprint());
    }

    #[test]
    fn none_is_ever_dropped_and_what_others_have_forgotten_fits_beyond_what_can_be_asked_for() {
        let mut forgotten = Forgotten::new((0..ASKED_MAX as u128).map(NodeId));
        assert!(forgotten.is_full());
        let more = ASKED_MAX as u128..2 * ASKED_MAX as u128;
        let taken = more.filter(|id| forgotten.add(NodeId(*id))).count();
        assert_eq!(taken, HELD_MAX - ASKED_MAX);
        assert!((0..HELD_MAX as u128).all(|id| forgotten.has(NodeId(id))));
        assert_eq!(forgotten.fingerprint(), 0, "a full set is not compared");
    }
}
