//! Batch: changes that are written in one transaction.

use std::collections::BTreeMap;

/// The maximum number of changes in a batch. etcd accepts 128 operations in a transaction. One of
/// them is reserved for the migration's progress marker (`Note`).
const CHANGES_MAX: usize = 127;
/// The maximum size of a batch in bytes, with the values encoded as base64. After decoding, a batch
/// of this size is well below etcd's request limit of 1.5 MiB.
const BYTES_MAX: usize = 1 << 20;

/// The changes that one transaction writes. Each key appears at most once. A change without a value
/// deletes the key.
#[derive(Debug, Default)]
pub(super) struct Batch {
    changes: BTreeMap<Vec<u8>, Option<String>>,
    bytes: usize,
}

impl Batch {
    /// Adds a change. It replaces any earlier change of the same key in this batch.
    pub(super) fn add(&mut self, key: Vec<u8>, value: Option<String>) {
        self.bytes += size(&key, value.as_deref());
        self.changes.insert(key, value);
    }

    /// Whether the batch still has room for `changes`. An empty batch accepts any changes, even if
    /// they exceed the limits.
    pub(super) fn has_room<'a>(
        &self,
        changes: impl Iterator<Item = (&'a [u8], Option<&'a str>)>,
    ) -> bool {
        let (mut count, mut bytes) = (self.changes.len(), self.bytes);
        for (key, value) in changes {
            count += 1;
            bytes += size(key, value);
        }
        self.changes.is_empty() || count <= CHANGES_MAX && bytes <= BYTES_MAX
    }

    pub(super) fn changes(&self) -> impl Iterator<Item = (&[u8], Option<&str>)> {
        let changes = self.changes.iter();
        changes.map(|(key, value)| (&key[..], value.as_deref()))
    }
}

fn size(key: &[u8], value: Option<&str>) -> usize {
    key.len() + value.map_or(0, str::len)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_batch_has_the_last_change_of_each_key_and_a_limit() {
        let mut batch = Batch::default();
        let large = "x".repeat(2 << 20);
        assert!(batch.has_room([(&b"a"[..], Some(&large[..]))].into_iter()));
        batch.add(b"a".into(), Some("MQ==".into()));
        batch.add(b"a".into(), None);
        assert!(batch.changes().eq([(&b"a"[..], None)]));
        assert!(!batch.has_room([(&b"b"[..], Some(&large[..]))].into_iter()));
        for number in 1..CHANGES_MAX as u8 {
            assert!(batch.has_room([(&b"x"[..], None)].into_iter()));
            batch.add(vec![0, number], None);
        }
        assert!(!batch.has_room([(&b"x"[..], None)].into_iter()));
    }
}
