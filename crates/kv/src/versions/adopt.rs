//! Adopt: adds versions that another store has written.
//!
//! An adopted version is only in `current`. A snapshot rebuilds `history` from all versions since
//! its first change, so an adopted version must be older than that change. It must not replace a
//! version that `history` points to, either. If it would break one of these rules, the store first
//! gives up its history.

use super::Versions;
use super::read::places;
use crate::adoption::Entry;
use crate::keys::Keys;
use crate::record::Record;
use crate::sequence::Sequence;

impl Versions {
    /// Takes over `entries`. Afterwards their revisions and `above` are compacted.
    pub(crate) fn adopt(&mut self, above: i64, entries: &[Entry]) {
        let revisions = entries.iter().map(|entry| entry.mod_revision);
        let newest = revisions.fold(above, i64::max);
        let since = self.history.get(0).map_or(i64::MAX, Record::mod_revision);
        let has_history = |entry: &Entry| {
            let current = self.get(&entry.key).map(Record::mod_revision);
            current.is_some_and(|revision| revision >= since)
                || !places(&self.older, Keys::One(&entry.key)).is_empty()
        };
        if newest >= self.removed.min(since) || entries.iter().any(has_history) {
            self.forget_history(self.committed.max(newest) + 2);
        }
        entries.iter().for_each(|entry| self.replace(entry));
    }

    /// The versions of a store without history. `entries` are sorted by key.
    pub(crate) fn of(revision: i64, entries: impl Iterator<Item = Entry>) -> Self {
        let mut versions = Self::default();
        for (number, entry) in (0..).zip(entries) {
            versions.insert(versions.current.len(), Record::new(number, entry.fields()));
        }
        versions.raise(revision);
        versions
    }

    /// How many changes an adoption may have to free.
    pub(crate) fn history_len(&self) -> usize {
        self.history.len()
    }

    fn forget_history(&mut self, revision: i64) {
        self.history = Sequence::default();
        self.older = Sequence::default();
        self.bytes -= self.old_bytes;
        self.old_bytes = 0;
        self.raise(revision);
    }

    fn replace(&mut self, entry: &Entry) {
        let (place, exists) = self.find(&entry.key);
        if exists {
            let old = self.current.remove(place);
            self.bytes -= old.size();
            self.detach(&old);
        }
        // Each version needs a number of its own within its revision, because etcd's file is sorted
        // by both. The source does not tell its numbers, so each entry uses up a revision.
        self.committed += 1;
        if entry.version != 0 {
            self.insert(place, Record::new(self.committed as u64, entry.fields()));
        }
    }

    fn insert(&mut self, place: usize, record: Record) {
        self.bytes += record.size();
        let fields = record.fields();
        if fields.lease != 0 {
            let place = self.place_of_lease(fields.lease, fields.key);
            self.leased.insert(place, record.clone());
        }
        self.current.insert(place, record);
    }
}
