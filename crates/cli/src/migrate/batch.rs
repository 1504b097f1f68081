//! Batch: changes that are written in one transaction.

use std::collections::BTreeMap;

use super::wire::{Entry, Lease};

/// The maximum number of changes in a batch. etcd accepts 128 operations in a transaction. One of
/// them is reserved for the migration's progress marker (`Note`).
const CHANGES_MAX: usize = 127;
/// The maximum size of a batch in bytes, with the values encoded as base64. After decoding, a batch
/// of this size is well below etcd's request limit of 1.5 MiB.
const BYTES_MAX: usize = 1 << 20;

/// What one transaction writes. Each key appears at most once.
#[derive(Debug, Default)]
pub(super) struct Batch {
    entries: BTreeMap<Vec<u8>, Entry>,
    leases: BTreeMap<i64, Lease>,
    bytes: usize,
    /// A destination that adopts the batch continues above this revision, and compacts it.
    pub(super) above: i64,
}

impl Batch {
    /// A batch that only raises the revision.
    pub(super) fn above(above: i64) -> Self {
        Self {
            above,
            ..Self::default()
        }
    }

    /// Adds an entry or a deletion. It replaces any earlier change of the same key in this batch.
    pub(super) fn add(&mut self, entry: Entry) {
        self.bytes += size(&entry);
        self.entries.insert(entry.key.clone(), entry);
    }

    pub(super) fn add_lease(&mut self, lease: &Lease) {
        let keys = Vec::new();
        self.leases.insert(lease.id, Lease { keys, ..*lease });
    }

    /// Whether the batch still has room for `entries`. An empty batch accepts any, even if they
    /// exceed the limits.
    pub(super) fn has_room<'a>(&self, entries: impl IntoIterator<Item = &'a Entry>) -> bool {
        let (mut count, mut bytes) = (self.entries.len(), self.bytes);
        for entry in entries {
            count += 1;
            bytes += size(entry);
        }
        self.entries.is_empty() || count <= CHANGES_MAX && bytes <= BYTES_MAX
    }

    pub(super) fn entries(&self) -> impl Iterator<Item = &Entry> {
        self.entries.values()
    }

    pub(super) fn leases(&self) -> impl Iterator<Item = &Lease> {
        self.leases.values()
    }
}

fn size(entry: &Entry) -> usize {
    entry.key.len() + entry.value.len()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_batch_has_the_last_change_of_each_key_and_a_limit() {
        let mut batch = Batch::default();
        let small = |key: &[u8]| Entry::deletion(key.into());
        let large = Entry {
            value: "x".repeat(2 << 20),
            ..small(b"a")
        };
        assert!(batch.has_room([&large]));
        batch.add(Entry {
            version: 1,
            ..small(b"a")
        });
        batch.add(small(b"a"));
        assert!(batch.entries().eq([&small(b"a")]));
        assert!(!batch.has_room([&large]));
        for number in 1..CHANGES_MAX as u8 {
            assert!(batch.has_room([&small(b"x")]));
            batch.add(small(&[0, number]));
        }
        assert!(!batch.has_room([&small(b"x")]));
    }
}
