//! Pending: writes that are not durable on this node yet.
//!
//! A write of this node becomes visible only after it is durable on this node. This rule also
//! applies to local readers. So a write that fails has no effect. A write of a peer is already
//! durable on another node, so readers see it at once. This node also writes the peer's entry to
//! disk, and retries if the disk write fails.

use std::collections::BTreeMap;
use std::time::Duration;

use super::held::Cost;
use super::tickets::Opened;
use crate::clock::Mono;
use crate::entry::{Acks, Entry};
use crate::id::NodeId;
use crate::reconcile::Key;

/// Delay before a failed write to the disk is retried.
const RETRY: Duration = Duration::from_secs(1);
/// A write of this node that is not durable yet.
#[derive(Debug)]
pub(crate) struct Taken {
    pub(crate) opened: Opened,
    pub(crate) entry: Entry,
    pub(crate) acks: Acks,
}

/// The contents of one [`Output::Store`](crate::Output::Store).
#[derive(Debug, Default)]
pub(crate) struct Batch {
    own: Vec<Taken>,
    foreign: Vec<Entry>,
    gone: Vec<Entry>,
    /// Acks to send when this batch is durable. Each item is a pair: the receiver of the ack, and
    /// the name of the write.
    confirm: Vec<(NodeId, Key)>,
}

/// Writes that have become durable.
#[derive(Debug, Default)]
pub(crate) struct Durable {
    pub(crate) own: Vec<Taken>,
    /// Acks that can be sent now. Each item is a pair: the receiver of the ack, and the name of the
    /// write.
    pub(crate) confirm: Vec<(NodeId, Key)>,
}

/// See the [module](self).
#[derive(Debug, Default)]
pub(crate) struct Pending {
    batches: u64,
    next: Batch,
    stored: BTreeMap<u64, Batch>,
    /// The memory used by this node's own writes that are not durable yet. In contrast, `bytes`
    /// covers all entries that are not durable yet, including entries from other nodes.
    own: Cost,
    bytes: u64,
    retry_at: Option<Mono>,
    /// The entries that could not be written to disk, indexed by name. `failed_gone` has the
    /// entries that could not be removed from disk.
    failed: BTreeMap<Key, Entry>,
    failed_gone: Vec<Entry>,
}

impl Pending {
    // --- getters ---

    /// Memory of this node's writes that are not durable yet.
    pub(crate) fn own(&self) -> Cost {
        self.own
    }

    /// Number of entries that are not durable yet.
    pub(crate) fn unstored(&self) -> usize {
        let batches = self.stored.values().chain([&self.next]);
        let stored: usize = batches
            .map(|batch| batch.own.len() + batch.foreign.len())
            .sum();
        stored + self.failed.len()
    }

    /// Memory of entries that are not durable yet.
    pub(crate) fn bytes(&self) -> u64 {
        self.bytes
    }

    /// When to retry the disk writes that have failed.
    pub(crate) fn deadline(&self) -> Option<Mono> {
        self.retry_at
    }

    // --- durability ---

    /// Adds a write of this node.
    pub(crate) fn take(&mut self, opened: Opened, entry: Entry, acks: Acks) {
        self.own = self.own + Cost::of(&entry);
        self.bytes += bytes_of(&entry);
        self.next.own.push(Taken {
            opened,
            entry,
            acks,
        });
    }

    /// Queues an entry for the disk. The entry is a write of another node, or the marker of an
    /// expired value (a stub).
    pub(crate) fn keep(&mut self, entry: Entry) {
        self.bytes += bytes_of(&entry);
        self.next.foreign.push(entry);
    }

    /// Queues an ack to node `to` for the write `name`. The ack is sent when the next batch of disk
    /// writes is durable. At that time all earlier batches are durable too, including the batch
    /// with this write.
    pub(crate) fn confirm(&mut self, to: NodeId, name: Key) {
        self.next.confirm.push((to, name));
    }

    /// Schedules the removal of an entry from the disk. The store no longer holds this
    /// entry.
    pub(crate) fn drop(&mut self, entry: Entry) {
        self.next.gone.push(entry);
    }

    /// Returns the next batch, if there is one: its sequence number, the entries to store, and the
    /// entries to remove. A failed disk write is retried only if `held` reports that the entry is
    /// still in the in-memory store. Without this check, the retry could overwrite a newer entry.
    pub(crate) fn next_batch(
        &mut self,
        now: Mono,
        held: impl Fn(&Entry) -> bool,
    ) -> Option<(u64, Vec<Entry>, Vec<Entry>)> {
        if self.retry_at.is_some_and(|at| at <= now) {
            self.retry_at = None;
            for entry in std::mem::take(&mut self.failed).into_values() {
                if held(&entry) {
                    self.next.foreign.push(entry);
                } else {
                    self.bytes -= bytes_of(&entry);
                }
            }
            self.next.gone.append(&mut self.failed_gone);
        }
        let batch = std::mem::take(&mut self.next);
        let nothing = batch.own.is_empty() && batch.foreign.is_empty() && batch.gone.is_empty();
        if nothing && batch.confirm.is_empty() {
            return None;
        }
        let own = batch.own.iter().map(|taken| &taken.entry);
        let entries = own.chain(&batch.foreign).cloned().collect();
        let gone = batch.gone.clone();
        self.batches += 1;
        self.stored.insert(self.batches, batch);
        Some((self.batches, entries, gone))
    }

    /// Marks this batch and all earlier batches as durable. Returns this node's own
    /// writes from these batches, and the acks that can be sent now.
    pub(crate) fn stored(&mut self, batch: u64) -> Durable {
        let mut durable = Durable::default();
        for done in self.up_to(batch) {
            self.forget(&done.own, &done.foreign);
            durable.own.extend(done.own);
            durable.confirm.extend(done.confirm);
        }
        // Do not acknowledge entries that could not be written to disk in an earlier batch. The
        // nodes that wait for these acks will ask again.
        let failed = &self.failed;
        durable
            .confirm
            .retain(|(_, name)| !failed.contains_key(name));
        durable
    }

    /// Marks this batch and all earlier pending batches as failed. Returns this node's
    /// own writes from these batches. The other entries are retried later.
    pub(crate) fn failed(&mut self, now: Mono, batch: u64) -> Vec<Taken> {
        let mut lost = Vec::new();
        for done in self.up_to(batch) {
            self.forget(&done.own, &[]);
            lost.extend(done.own);
            for entry in done.foreign {
                let bytes = bytes_of(&entry);
                if self.failed.insert(entry.name(), entry).is_some() {
                    self.bytes -= bytes;
                }
            }
            self.failed_gone.extend(done.gone);
            self.retry_at.get_or_insert(now + RETRY);
        }
        lost
    }

    // --- helpers ---

    fn up_to(&mut self, batch: u64) -> impl Iterator<Item = Batch> + use<> {
        let later = self.stored.split_off(&batch.saturating_add(1));
        std::mem::replace(&mut self.stored, later).into_values()
    }

    /// Subtracts the size of entries from the memory counters. Called when the disk write of these
    /// entries has succeeded or failed.
    fn forget(&mut self, own: &[Taken], foreign: &[Entry]) {
        for Taken { entry, .. } in own {
            self.own = self.own - Cost::of(entry);
            self.bytes -= bytes_of(entry);
        }
        self.bytes -= foreign.iter().map(bytes_of).sum::<u64>();
    }
}

/// Memory of an entry that is not durable yet.
fn bytes_of(entry: &Entry) -> u64 {
    Cost::of(entry).total()
}

#[cfg(test)]
mod tests {
    use super::super::tickets::Tickets;
    use super::*;
    use crate::clock::Timestamp;
    use crate::entry::Version;

    fn entry(key: &str, ms: u64) -> Entry {
        let version = Version {
            timestamp: Timestamp::from_ms(ms),
            origin: NodeId(1),
        };
        Entry::value_of(key, version, b"v", None, None)
    }

    fn batch(writes: &mut Pending, now: Mono) -> Option<(u64, Vec<Entry>)> {
        let batch = writes.next_batch(now, |_| true);
        batch.map(|(number, entries, _)| (number, entries))
    }

    #[test]
    fn nobody_is_told_that_a_write_is_durable_which_could_not_be_stored() {
        let mut writes = Pending::default();
        let (k, peer) = (entry("k", 1), NodeId(7));
        writes.keep(k.clone());
        assert_eq!(batch(&mut writes, Mono::ZERO), Some((1, vec![k.clone()])));
        // The request for an ack arrives while the entry is being stored, so the ack
        // waits for the next batch.
        writes.confirm(peer, k.name());
        assert_eq!(batch(&mut writes, Mono::ZERO), Some((2, vec![])));
        assert!(writes.failed(Mono::ZERO, 1).is_empty());
        assert!(writes.stored(2).confirm.is_empty());
        assert_eq!(writes.unstored(), 1);

        assert_eq!(writes.deadline(), Some(RETRY));
        assert_eq!(batch(&mut writes, RETRY), Some((3, vec![k.clone()])));
        writes.confirm(peer, k.name());
        assert_eq!(batch(&mut writes, RETRY), Some((4, vec![])));
        assert_eq!(writes.stored(4).confirm, [(peer, k.name())]);
        assert_eq!((writes.unstored(), writes.bytes()), (0, 0));
    }

    #[test]
    fn what_was_replaced_meanwhile_is_not_stored_again() {
        let mut writes = Pending::default();
        let (old, new) = (entry("k", 1), entry("k", 2));
        writes.keep(old.clone());
        batch(&mut writes, Mono::ZERO);
        writes.keep(new.clone());
        batch(&mut writes, Mono::ZERO);
        writes.failed(Mono::ZERO, 1);
        writes.stored(2);
        let again = writes.next_batch(RETRY, |entry| *entry == new);
        assert!(again.is_none(), "{again:?}");
        assert_eq!((writes.unstored(), writes.bytes()), (0, 0));
    }

    #[test]
    fn an_own_write_that_failed_has_not_happened() {
        let mut writes = Pending::default();
        let opened = Tickets::default().open(RETRY);
        writes.take(opened, entry("k", 1), Acks::All);
        let (number, _) = batch(&mut writes, Mono::ZERO).unwrap_or_default();
        let lost = writes.failed(Mono::ZERO, number);
        assert!(matches!(&lost[..], [taken] if taken.opened.ticket == opened.ticket));
        assert_eq!(
            (writes.own(), writes.bytes(), writes.unstored()),
            (Cost::default(), 0, 0)
        );
        assert!(writes.stored(number).own.is_empty());
    }
}
