//! Restore: rebuilds all versions from the parts of a snapshot.
//!
//! A snapshot has each record only once, sorted by key. This module builds the other
//! indexes from these records.

use prost::Message;

use super::Versions;
use super::graves::Graves;
use crate::record::Record;
use crate::sequence::Sequence;

/// The revisions and counters that a snapshot stores in addition to the records.
#[derive(Clone, Copy, PartialEq, Message)]
pub(crate) struct Counts {
    #[prost(int64, tag = "1")]
    pub(crate) revision: i64,
    #[prost(int64, tag = "2")]
    compacted: i64,
    /// Number of changes in the history.
    #[prost(uint64, tag = "3")]
    history: u64,
    /// The revision of the first change in the history.
    #[prost(int64, tag = "4")]
    since: i64,
    #[prost(uint64, tag = "5")]
    swept: u64,
    #[prost(int64, tag = "6")]
    removed: i64,
}

impl Versions {
    /// The revisions and counters that a snapshot stores in addition to the records.
    pub(crate) fn counts(&self) -> Counts {
        let first = self.history.get(0);
        Counts {
            revision: self.committed,
            compacted: self.compacted,
            history: self.history.len() as u64,
            since: first.map_or(i64::MAX, Record::mod_revision),
            swept: self.swept as u64,
            removed: self.removed,
        }
    }

    /// Returns the current versions and the older versions. Both lists are sorted by key. Among the
    /// older versions of a key, the oldest comes first.
    pub(crate) fn lists(&self) -> [&Sequence<Record>; 2] {
        [&self.current, &self.older]
    }

    pub(crate) fn without_records(&self) -> Self {
        let [current, older, history, leased] = Default::default();
        Self {
            current,
            older,
            history,
            leased,
            pen: None,
            graves: Graves::default(),
            ..*self
        }
    }

    /// Rebuilds all indexes from the records of a snapshot. Returns `None` if the records
    /// do not match `counts`.
    pub(crate) fn restore(
        counts: Counts,
        current: Vec<Record>,
        older: Vec<Record>,
    ) -> Option<Self> {
        let old_bytes = older.iter().map(Record::size).sum::<u64>();
        let bytes = current.iter().map(Record::size).sum::<u64>();

        let all = current.iter().chain(&older);
        let all = all.map(|record| (record.place(), record));
        let mut changes: Vec<_> = all.filter(|(place, _)| place.0 >= counts.since).collect();
        changes.sort_unstable_by_key(|(place, _)| *place);
        let before = changes.len().checked_sub(counts.history as usize)?;
        let history = changes.into_iter().skip(before);
        let history = history.map(|(_, record)| record.clone()).collect();

        let leased = current.iter();
        let mut leased: Vec<_> = leased.filter(|record| record.fields().lease != 0).collect();
        leased.sort_by_key(|record| record.fields().lease);
        let leased = leased.into_iter().cloned().collect();

        Some(Self {
            current: current.into_iter().collect(),
            older: older.into_iter().collect(),
            history,
            leased,
            committed: counts.revision,
            changes: 0,
            compacted: counts.compacted,
            swept: counts.swept as usize,
            removed: counts.removed,
            bytes: bytes + old_bytes,
            pen: None,
            graves: Graves::unknown_until(counts.compacted),
            old_bytes,
        })
    }
}
