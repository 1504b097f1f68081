//! Read: reads ranges of keys, in the newest state or at an earlier revision.

use std::cmp::Ordering;
use std::iter::{Peekable, Take};
use std::ops;

use super::Versions;
use crate::error::Error;
use crate::keys::Keys;
use crate::record::Record;
use crate::request::{RangeRequest, SortOrder, SortTarget};
use crate::response::Range;
use crate::sequence::{Iter, Sequence};

impl Versions {
    /// Refuses a revision that cannot be read.
    pub(crate) fn check(&self, revision: i64) -> Result<(), Error> {
        if revision > self.revision() {
            Err(Error::FutureRevision)
        } else if revision > 0 && revision < self.compacted {
            Err(Error::Compacted)
        } else {
            Ok(())
        }
    }

    /// Reads a range. The caller must have checked the revision of `request` with [`Self::check`].
    pub(crate) fn range(&self, request: &RangeRequest) -> Range {
        let keys = Keys::new(&request.key, &request.range_end);
        let revision = match request.revision {
            ..=0 => self.revision(),
            revision => revision,
        };
        if request.count_only {
            return Range {
                count: self.count(keys, revision),
                ..Range::default()
            };
        }
        let limit = limit(request);
        // Read one key more than the limit. This shows whether the range has more keys.
        let most = match is_sorted_by_key(request) {
            true => limit.saturating_add(1),
            false => usize::MAX,
        };
        let read = self.read(keys, revision);
        let read = read.filter(|record| passes(request, record));
        let mut kvs: Vec<Record> = read.take(most).cloned().collect();
        let is_whole = kvs.len() < most && !has_filter(request);
        let count = if is_whole {
            kvs.len()
        } else {
            self.count(keys, revision)
        };
        let more = kvs.len() > limit;
        sort_first(&mut kvs, limit, request);
        kvs.truncate(limit);
        Range {
            kvs,
            keys_only: request.keys_only,
            more,
            count,
        }
    }

    /// Returns an upper bound for the number of versions that [`Self::range`] visits for
    /// this request. The bound assumes that `added` new keys are written to the range
    /// before the read. This function itself does not visit the versions.
    pub(crate) fn visits(&self, request: &RangeRequest, added: usize) -> usize {
        let keys = Keys::new(&request.key, &request.range_end);
        if matches!(keys, Keys::One(_)) {
            return 1;
        }
        let all = self.places(keys).len() + added;
        if request.revision > 0 {
            return all + places(&self.older, keys).len();
        }
        let ends_early = is_sorted_by_key(request) && !has_filter(request);
        match usize::try_from(request.limit) {
            _ if request.count_only => 1,
            Ok(limit @ 1..) if ends_early => all.min(limit),
            _ => all,
        }
    }

    /// The versions of these keys at the given revision, sorted by key.
    pub(crate) fn read<'a>(&'a self, keys: Keys<'a>, revision: i64) -> Read<'a> {
        let range = self.places(keys);
        let now = self.current.iter_from(range.start).take(range.len());
        let is_past = revision < self.revision();
        Read {
            versions: self,
            keys,
            revision,
            now: now.peekable(),
            older: is_past.then(|| places(&self.older, keys).start),
        }
    }

    /// The version of a key at a revision.
    pub(super) fn get_at(&self, key: &[u8], revision: i64) -> Option<&Record> {
        let now = self.get(key);
        let now = now.filter(|now| now.mod_revision() <= revision);
        now.or_else(|| self.older_at(key, revision))
            .filter(|record| !record.is_deletion())
    }

    /// Searches `older` for the last version of `key` that was written at or before `revision`.
    fn older_at(&self, key: &[u8], revision: i64) -> Option<&Record> {
        let behind = self.older.partition_point(|record| {
            let fields = record.fields();
            (fields.key, fields.mod_revision) <= (key, revision)
        });
        let last = self.older.get(behind.checked_sub(1)?);
        last.filter(|record| record.key() == key)
    }

    /// The number of keys at a revision.
    pub(super) fn count(&self, keys: Keys<'_>, revision: i64) -> usize {
        let now = self.places(keys).len();
        if revision >= self.revision() {
            return now;
        }
        let since = self.since(revision + 1);
        if self.history.len() - since > now {
            return self.read(keys, revision).count();
        }
        // Start from the current count, and undo the effect of all changes after
        // `revision`. A change with the version number 1 created a key. A change with the
        // version number 0 deleted a key.
        let changes = self.history.iter_from(since);
        let changes = changes.filter(|record| keys.contain(record.key()));
        let more = changes.map(|record| match record.fields().version {
            0 => -1_i64,
            1 => 1,
            _ => 0,
        });
        (now as i64 - more.sum::<i64>()) as usize
    }

    /// Size of the old versions and deletions of `keys`.
    pub(crate) fn old_bytes_of(&self, keys: Keys<'_>) -> u64 {
        self.older.bytes(places(&self.older, keys))
    }

    /// The index range of these keys in `current`.
    pub(crate) fn places(&self, keys: Keys<'_>) -> ops::Range<usize> {
        match keys {
            Keys::One(key) => {
                let (place, exists) = self.find(key);
                place..place + usize::from(exists)
            }
            keys => places(&self.current, keys),
        }
    }

    /// The index in `history` of the first change with this revision or a higher one.
    pub(super) fn since(&self, revision: i64) -> usize {
        self.history
            .partition_point(|record| record.mod_revision() < revision)
    }
}

/// The index range of these keys in a list that is sorted by key.
pub(super) fn places(list: &Sequence<Record>, keys: Keys<'_>) -> ops::Range<usize> {
    let start = list.partition_point(|record| record.key() < keys.first());
    let end = list.partition_point(|record| !keys.end_before(record.key()));
    start..end.max(start)
}

/// An iterator over the versions that some keys had at a given revision.
pub(crate) struct Read<'a> {
    versions: &'a Versions,
    keys: Keys<'a>,
    revision: i64,
    /// The versions that are current now.
    now: Peekable<Take<Iter<'a, Record>>>,
    /// The index in `older` of the next key that may have changed since `revision`. This is
    /// `None` if the iterator reads the newest revision, because it then needs no older
    /// versions.
    older: Option<usize>,
}

impl<'a> Iterator for Read<'a> {
    type Item = &'a Record;

    fn next(&mut self) -> Option<&'a Record> {
        let older = &self.versions.older;
        while let Some(place) = self.older {
            let old = older.get(place).map(Record::key);
            let old = old.filter(|key| self.keys.contain(key));
            let now = self.now.peek().copied().map(Record::key);
            let key = match (now, old) {
                (Some(now), Some(old)) => now.min(old),
                (now, old) => now.or(old)?,
            };
            let mut found = self.now.next_if(|record| record.key() == key);
            found = found.filter(|record| record.mod_revision() <= self.revision);
            if old == Some(key) {
                found = found.or_else(|| self.versions.older_at(key, self.revision));
                self.older = Some(older.partition_point(|record| record.key() <= key));
            }
            if let Some(found) = found.filter(|record| !record.is_deletion()) {
                return Some(found);
            }
        }
        self.now.next()
    }
}

/// The most records that a request wants.
pub(super) fn limit(request: &RangeRequest) -> usize {
    match usize::try_from(request.limit) {
        Ok(limit @ 1..) => limit,
        _ => usize::MAX,
    }
}

pub(super) fn is_sorted_by_key(request: &RangeRequest) -> bool {
    request.sort_target() == SortTarget::Key && request.sort_order() != SortOrder::Descend
}

/// Sorts `kvs` partially, so that it begins with the first `limit` records in the requested order.
/// The other records stay unsorted. This is faster than a full sort if `limit` is small. For
/// example, a client of a lock requests only the oldest key in the lock's queue.
fn sort_first(kvs: &mut [Record], limit: usize, request: &RangeRequest) {
    if is_sorted_by_key(request) {
        return;
    }
    let compare = |one: &Record, other: &Record| order(request, one, other);
    let unsorted = match limit < kvs.len() {
        true => kvs.select_nth_unstable_by(limit - 1, compare).0,
        false => kvs,
    };
    unsorted.sort_unstable_by(compare);
}

/// The requested order of two records. Records of different keys are never equal.
pub(super) fn order(request: &RangeRequest, one: &Record, other: &Record) -> Ordering {
    let (one, other) = (one.fields(), other.fields());
    let ordering = match request.sort_target() {
        SortTarget::Key => one.key.cmp(other.key),
        SortTarget::Version => one.version.cmp(&other.version),
        SortTarget::Create => one.create_revision.cmp(&other.create_revision),
        SortTarget::Mod => one.mod_revision.cmp(&other.mod_revision),
        SortTarget::Value => one.value.cmp(other.value),
    };
    let ordering = match request.sort_order() {
        SortOrder::Descend => ordering.reverse(),
        SortOrder::None | SortOrder::Ascend => ordering,
    };
    ordering.then_with(|| one.key.cmp(other.key))
}

fn has_filter(request: &RangeRequest) -> bool {
    let limits = [
        request.min_mod_revision,
        request.max_mod_revision,
        request.min_create_revision,
        request.max_create_revision,
    ];
    limits.iter().any(|limit| *limit != 0)
}

pub(super) fn passes(request: &RangeRequest, record: &Record) -> bool {
    if !has_filter(request) {
        return true;
    }
    let fields = record.fields();
    let within = |revision: i64, min: i64, max: i64| {
        (min == 0 || revision >= min) && (max == 0 || revision <= max)
    };
    let (changed, created) = (fields.mod_revision, fields.create_revision);
    within(changed, request.min_mod_revision, request.max_mod_revision)
        && within(
            created,
            request.min_create_revision,
            request.max_create_revision,
        )
}
