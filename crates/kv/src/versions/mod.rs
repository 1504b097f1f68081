//! Versions: all versions of all keys, except the compacted versions.
//!
//! Each version is one [`Record`]. Several indexes point to these records:
//!
//! - `current`: the newest version of each key, sorted by key.
//! - `older`: replaced versions and deletions, sorted by key and then by age.
//! - `history`: all changes, oldest first. Watches read this index.
//! - `leased`: current versions with a lease, sorted by lease and key.
//!
//! A key that was written only once is not in `older`. A request for the newest state reads only
//! `current`. So old versions do not slow down such a request.

mod adopt;
mod all;
mod changes;
mod delete;
mod graves;
mod hash;
mod past;
mod read;
mod restore;
mod scan;
mod sweep;

use self::graves::Graves;
use crate::keys::Keys;
use crate::record::{KeyValue, Record};
use crate::sequence::Sequence;
use crate::stamp::{Pen, STAMP_BYTES_MAX};

pub use all::AllVersions;
pub use changes::Changes;
pub use hash::KvHash;
pub(crate) use restore::Counts;
pub(crate) use scan::{BATCH, Scan};

/// All versions of all keys, except the compacted versions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Versions {
    current: Sequence<Record>,
    older: Sequence<Record>,
    history: Sequence<Record>,
    leased: Sequence<Record>,
    /// The revision of the last finished transaction.
    committed: i64,
    /// Number of changes in the current transaction.
    changes: u64,
    compacted: i64,
    /// The number of changes at the beginning of `history` that `sweep` has visited but not
    /// removed. These changes belong to the revision `compacted`. They must stay, because a watch
    /// can begin at that revision.
    swept: usize,
    /// The last revision whose changes were removed from `history`.
    removed: i64,
    /// Size of all versions.
    bytes: u64,
    /// Size of the versions in `older`.
    old_bytes: u64,
    graves: Graves,
    /// Only while a command with a stamp is applied.
    pub(crate) pen: Option<Pen>,
}

impl Default for Versions {
    /// An empty store has revision 1, and the first write makes revision 2. Etcd does the same.
    fn default() -> Self {
        Self {
            current: Sequence::default(),
            older: Sequence::default(),
            history: Sequence::default(),
            leased: Sequence::default(),
            committed: 1,
            changes: 0,
            compacted: -1,
            swept: 0,
            removed: 0,
            bytes: 0,
            old_bytes: 0,
            graves: Graves::default(),
            pen: None,
        }
    }
}

impl Versions {
    // --- getters ---

    /// The revision of the newest change.
    pub(crate) fn revision(&self) -> i64 {
        self.committed + i64::from(self.changes > 0)
    }

    /// The first revision that can be read. -1 if nothing was compacted.
    pub(crate) fn compacted(&self) -> i64 {
        self.compacted
    }

    /// No deletion of these keys that a compaction has removed is later.
    pub(crate) fn last_forgotten(&self, keys: Keys<'_>) -> i64 {
        self.graves.last(keys)
    }

    /// Size of all versions.
    pub(crate) fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Size of old versions and deletions.
    pub(crate) fn old_bytes(&self) -> u64 {
        self.old_bytes
    }

    pub(crate) fn current(&self) -> &Sequence<Record> {
        &self.current
    }

    pub(crate) fn all_leased(&self) -> &Sequence<Record> {
        &self.leased
    }

    /// The newest version of a key.
    pub(crate) fn get(&self, key: &[u8]) -> Option<&Record> {
        let (place, exists) = self.find(key);
        self.current.get(place).filter(|_| exists)
    }

    /// The keys with this lease.
    pub(crate) fn leased(&self, lease: i64) -> impl Iterator<Item = &Record> {
        self.leased_from(lease, &[])
    }

    /// The keys with this lease, from `key` on.
    pub(crate) fn leased_from<'a>(
        &'a self,
        lease: i64,
        key: &[u8],
    ) -> impl Iterator<Item = &'a Record> + use<'a> {
        let all = self.leased.iter_from(self.place_of_lease(lease, key));
        all.take_while(move |record| record.fields().lease == lease)
    }

    /// The number of keys with this lease.
    pub(crate) fn count_leased(&self, lease: i64) -> usize {
        let is_before = |record: &Record| record.fields().lease <= lease;
        self.leased.partition_point(is_before) - self.place_of_lease(lease, &[])
    }

    /// The index of a key in `current`, and whether the key exists.
    fn find(&self, key: &[u8]) -> (usize, bool) {
        let place = self.current.partition_point(|record| record.key() < key);
        let found = self.current.get(place);
        (place, found.is_some_and(|record| record.key() == key))
    }

    fn place_of_lease(&self, lease: i64, key: &[u8]) -> usize {
        self.leased.partition_point(|record| {
            let fields = record.fields();
            (fields.lease, fields.key) < (lease, key)
        })
    }

    // --- changes ---

    /// Writes a key.
    pub(crate) fn put(&mut self, key: &[u8], value: &[u8], lease: i64) {
        let (place, exists) = self.find(key);
        let old = self.current.get(place).filter(|_| exists);
        let old = old.map(Record::fields);
        let mod_revision = self.committed + 1;
        let (create_revision, version) = old.map_or((mod_revision, 1), |old| {
            (old.create_revision, old.version + 1)
        });
        let record = self.change(KeyValue {
            key,
            create_revision,
            mod_revision,
            version,
            value,
            lease,
        });
        if exists {
            let old = self.current.replace(place, record.clone());
            self.retire(old);
        } else {
            self.current.insert(place, record.clone());
        }
        if lease != 0 {
            let place = self.place_of_lease(lease, key);
            self.leased.insert(place, record);
        }
    }

    /// Ends the transaction. All of its changes get the same revision.
    pub(crate) fn commit(&mut self) {
        self.committed = self.revision();
        self.changes = 0;
    }

    /// Jumps to a higher revision. All earlier revisions are compacted.
    pub(crate) fn raise(&mut self, revision: i64) {
        self.committed = revision;
        self.compacted = revision;
        self.swept = 0;
        // Raise `removed`, so that existing watches fail with `Compacted`. The restored store might
        // lack changes that these watches have already reported.
        self.removed = revision - 1;
        self.graves = Graves::unknown_until(revision);
    }

    fn change(&mut self, version: KeyValue<'_>) -> Record {
        let record = self.record(version);
        self.history.push(record.clone());
        record
    }

    /// The record of the next change. The caller adds it to the indexes.
    fn record(&mut self, version: KeyValue<'_>) -> Record {
        let mut buffer = [0; STAMP_BYTES_MAX];
        let stamp = self
            .pen
            .as_ref()
            .map(|it| it.write(version.key, &mut buffer));
        let record = Record::stamped(self.changes, stamp.unwrap_or_default(), version);
        self.changes += 1;
        self.bytes += record.size();
        record
    }

    /// Moves `record` to `older`, and removes it from `leased`. Call this when a newer version or a
    /// deletion has replaced `record`.
    fn retire(&mut self, record: Record) {
        self.detach(&record);
        self.keep_old(record);
    }

    /// Removes `record` from `leased`.
    fn detach(&mut self, record: &Record) {
        let fields = record.fields();
        if fields.lease != 0 {
            let place = self.place_of_lease(fields.lease, fields.key);
            self.leased.remove(place);
        }
    }

    fn keep_old(&mut self, record: Record) {
        self.old_bytes += record.size();
        let key = record.key();
        let place = self.older.partition_point(|other| other.key() <= key);
        self.older.insert(place, record);
    }
}
