//! Changes: lists all changes to the given keys, in order, starting at a given revision.
//!
//! A reader borrows the versions and copies nothing. If writes must continue
//! meanwhile, read from a clone of the store. A clone costs nothing.

use std::iter::Take;
use std::{ops, vec};

use super::Versions;
use super::read::places;
use crate::error::Error;
use crate::keys::Keys;
use crate::record::Record;
use crate::sequence::Iter;

/// The largest number of changes that a watch visits in one read. Such a read takes less
/// than a millisecond.
const VISITED_MAX: usize = 4_096;

/// The changes of some keys, the oldest first. In the record of a deletion, the field `version` is
/// 0.
#[derive(Debug)]
pub struct Changes<'a>(Source<'a>);

#[derive(Debug)]
enum Source<'a> {
    /// A range of the history. The iterator skips the changes of other keys.
    History(Take<Iter<'a, Record>>, Keys<'a>),
    /// All versions of these keys, sorted by revision.
    Versions(vec::IntoIter<&'a Record>),
}

impl Versions {
    /// The changes to `keys`, starting at the revision `from`.
    pub(crate) fn changes<'a>(&'a self, keys: Keys<'a>, from: i64) -> Result<Changes<'a>, Error> {
        if from < self.compacted || from <= self.removed {
            return Err(Error::Compacted);
        }
        Ok(self.changes_at(self.since(from)..self.history.len(), keys))
    }

    /// Returns the next changes for a watch that has read everything before `from`. Also returns
    /// the last revision that these changes cover. The result includes compacted changes that are
    /// still in memory. A change can be compacted immediately after it was made, and a fast watch
    /// must not fail because of that.
    ///
    /// Each call visits at most `VISITED_MAX` changes, unless a single revision has more changes.
    /// So no call blocks the thread for long, even if ten thousand watches restart at the same
    /// time.
    pub(crate) fn next_changes<'a>(
        &'a self,
        keys: Keys<'a>,
        from: i64,
    ) -> Result<(Changes<'a>, i64), Error> {
        if from <= self.removed {
            return Err(Error::Compacted);
        }
        let since = self.since(from);
        let (now, old) = (self.places(keys), places(&self.older, keys));
        let versions = now.len() + old.len();
        if versions <= VISITED_MAX && versions < self.history.len() - since {
            return Ok((self.changes_among(now, old, from), self.revision()));
        }
        let first = self.history.get(since).map(Record::mod_revision);
        let behind = self.history.get(since + VISITED_MAX);
        let last = first
            .zip(behind)
            .map_or(self.revision(), |(first, behind)| {
                first.max(behind.mod_revision() - 1)
            });
        let changes = self.changes_at(since..self.since(last + 1), keys);
        Ok((changes, last))
    }

    /// Whether a watch at `from` must visit more than `count` changes to reach the present.
    pub(crate) fn is_further(&self, keys: Keys<'_>, from: i64, count: usize) -> bool {
        self.history.len() - self.since(from) > count && self.count_all(keys) > count
    }

    /// The changes of the current transaction.
    pub(crate) fn uncommitted(&self) -> impl Iterator<Item = &Record> {
        self.history
            .iter_from(self.history.len() - self.changes as usize)
    }

    /// How many versions of `keys` there are.
    pub(crate) fn count_all(&self, keys: Keys<'_>) -> usize {
        self.places(keys).len() + places(&self.older, keys).len()
    }

    /// The highest revision among all versions of `keys`, or 0.
    pub(crate) fn last_change(&self, keys: Keys<'_>) -> i64 {
        let (now, mut old) = (self.places(keys), places(&self.older, keys));
        if let Keys::One(_) = keys {
            old.start = old.start.max(old.end.saturating_sub(1));
        }
        (self.current.newest_revision(now)).max(self.older.newest_revision(old))
    }

    /// Returns the changes of `keys` from one part of the history. `places` is the index range of
    /// this part.
    fn changes_at<'a>(&'a self, places: ops::Range<usize>, keys: Keys<'a>) -> Changes<'a> {
        let history = self.history.iter_from(places.start).take(places.len());
        Changes(Source::History(history, keys))
    }

    /// Returns versions from two index ranges, sorted by revision. `now` is a range of
    /// `self.current`, and `old` is a range of `self.older`. Versions before the revision
    /// `from` are omitted.
    fn changes_among(
        &self,
        now: ops::Range<usize>,
        old: ops::Range<usize>,
        from: i64,
    ) -> Changes<'_> {
        let now = self.current.iter_from(now.start).take(now.len());
        let old = self.older.iter_from(old.start).take(old.len());
        let versions = now.chain(old).map(|record| (record.place(), record));
        let mut versions: Vec<_> = versions.filter(|(place, _)| place.0 >= from).collect();
        versions.sort_unstable_by_key(|(place, _)| *place);
        let records: Vec<_> = versions.into_iter().map(|(_, record)| record).collect();
        Changes(Source::Versions(records.into_iter()))
    }

    /// Returns the version that `change` has replaced. Returns `None` if the change created
    /// the key, or if the replaced version was compacted.
    pub(crate) fn before(&self, change: &Record) -> Option<&Record> {
        let fields = change.fields();
        let revision = fields.mod_revision - 1;
        if fields.version == 1 || revision < self.compacted {
            return None;
        }
        self.get_at(fields.key, revision)
    }
}

impl Changes<'_> {
    /// Whether a single revision makes this read longer than the usual limit.
    pub(crate) fn is_long(&self) -> bool {
        self.size_hint().1 > Some(VISITED_MAX)
    }
}

impl<'a> Iterator for Changes<'a> {
    type Item = &'a Record;

    fn next(&mut self) -> Option<&'a Record> {
        match &mut self.0 {
            Source::History(history, keys) => history.find(|record| keys.contain(record.key())),
            Source::Versions(records) => records.next(),
        }
    }

    /// The returned upper bound is also the number of changes that the iterator has to
    /// visit. So callers can use it to estimate the cost of the iteration.
    fn size_hint(&self) -> (usize, Option<usize>) {
        match &self.0 {
            Source::History(history, _) => (0, history.size_hint().1),
            Source::Versions(records) => records.size_hint(),
        }
    }
}
