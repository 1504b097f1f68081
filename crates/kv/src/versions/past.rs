//! Past: searches the versions backwards, and by time.

use std::collections::BTreeMap;

use super::Versions;
use super::read::places;
use crate::auth::KeySet;
use crate::history::Gap;
use crate::keys::Keys;
use crate::record::{Place, Record};

impl Versions {
    /// The last `count` changes of `keys` before a place, newest first. The time grows at most with
    /// the versions of these keys.
    pub(crate) fn latest(&self, keys: &KeySet, before: Place, count: usize) -> Vec<&Record> {
        let spans = keys.spans();
        let versions = spans.iter().map(|it| self.count_all(it.keys())).sum();
        let end = self.history.partition_point(|it| it.place() < before);
        let recent = (self.since(self.compacted)..end).rev().take(versions);
        let recent = recent.filter_map(|place| self.history.get(place));
        let recent = Vec::from_iter(
            recent
                .filter(|it| keys.covers(Keys::One(it.key())))
                .take(count),
        );
        if recent.len() == count {
            return recent;
        }
        let mut found = BTreeMap::new();
        for record in spans.iter().flat_map(|it| self.readable(it.keys())) {
            if record.place() < before {
                found.insert(record.place(), record);
            }
            if found.len() > count {
                found.pop_first();
            }
        }
        found.into_values().rev().collect()
    }

    /// The version or deletion that has replaced `record`.
    pub(crate) fn after(&self, record: &Record) -> Option<&Record> {
        let (key, place) = (record.key(), record.place());
        let next = self
            .older
            .partition_point(|it| (it.key(), it.place()) <= (key, place));
        let next = self.older.get(next).filter(|it| it.key() == key);
        next.or_else(|| self.get(key).filter(|it| it.place() > place))
    }

    /// The time from which on all changes are kept, and have stamps.
    pub(crate) fn oldest_ms(&self) -> Option<u64> {
        let is_before = |it: &Record| it.mod_revision() < self.compacted || it.stamp().is_none();
        let first = self.history.get(self.history.partition_point(is_before))?;
        Some(first.stamp()?.at_ms)
    }

    /// The last revision at which `keys` were as at this time.
    pub(crate) fn revision_at(&self, keys: Keys<'_>, at_ms: u64) -> Result<i64, Gap> {
        let (mut earlier, mut later, mut is_whole) = (0, self.revision() + 1, self.compacted <= 1);
        for record in self.readable(keys) {
            let revision = record.mod_revision();
            match record.stamp() {
                None => is_whole = false,
                Some(_) if revision < self.compacted => {}
                Some(it) if it.at_ms <= at_ms => earlier = earlier.max(revision),
                Some(_) => later = later.min(revision),
            }
        }
        if earlier > later {
            return Err(Gap::Clocks);
        }
        let reaches = is_whole || earlier > 0 || self.oldest_ms().is_some_and(|it| it <= at_ms);
        reaches.then_some(later - 1).ok_or(Gap::Past)
    }

    /// The versions and deletions of `keys`, without those that only wait for a sweep.
    fn readable<'a>(&'a self, keys: Keys<'_>) -> impl Iterator<Item = &'a Record> + use<'a> {
        let (now, old) = (self.places(keys), places(&self.older, keys));
        let old = self
            .older
            .iter_from(old.start)
            .take(old.len())
            .filter(|it| {
                it.mod_revision() >= self.compacted
                    || self.get_at(it.key(), self.compacted) == Some(it)
            });
        self.current.iter_from(now.start).take(now.len()).chain(old)
    }
}
