//! All versions: lists the versions of all keys, oldest first. Etcd stores versions in the same
//! order.
//!
//! The index `history` already contains the recent versions in this order. Only the
//! versions before the start of `history` must be sorted. The sort moves pointers, and does
//! not copy any version.

use super::Versions;
use crate::record::Record;
use crate::sequence::Sequence;

/// All versions of all keys, and all deletions, the oldest first.
#[derive(Debug)]
pub struct AllVersions {
    /// Versions that are older than the first change in the history.
    early: Vec<Record>,
    history: Sequence<Record>,
}

impl Versions {
    /// All versions, the oldest first.
    pub(crate) fn all(&self) -> AllVersions {
        let first = self.history.get(0).map(Record::place);
        let is_early = |record: &&Record| first.is_none_or(|first| record.place() < first);
        let all = self.current.iter_from(0).chain(self.older.iter_from(0));
        let mut early: Vec<Record> = all.filter(is_early).cloned().collect();
        early.sort_by_cached_key(Record::place);
        let history = self.history.clone();
        AllVersions { early, history }
    }
}

impl AllVersions {
    /// Iterates over the versions, and skips the first `skipped` versions.
    pub fn iter_from(&self, skipped: usize) -> impl Iterator<Item = &Record> {
        let early = self.early.get(skipped..).unwrap_or_default();
        let skipped = skipped.saturating_sub(self.early.len());
        early.iter().chain(self.history.iter_from(skipped))
    }
}
