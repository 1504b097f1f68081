//! Delete: removes keys from the newest state.
//!
//! A single deletion searches each index. Many deletions are sorted as the indexes are, so they are
//! merged into each in one pass. Both ways give the same versions.

use std::iter::from_fn;
use std::ops::Range;

use super::Versions;
use crate::keys::Keys;
use crate::record::{KeyValue, Record};
use crate::sequence::Sequence;

/// Fewer keys are deleted one by one.
const MERGED_MIN: usize = 256;
/// A single deletion takes about as long as passing this many items in a merge.
const PASSED_PER_KEY: usize = 16;
/// An item outside of the merged range costs this many times less than one inside.
const SHARED: usize = 32;

impl Versions {
    /// Deletes keys. Returns their last versions.
    pub(crate) fn delete(&mut self, keys: Keys<'_>) -> Vec<Record> {
        let places = self.places(keys);
        let all = self.current.iter_from(places.start).take(places.len());
        let gone: Vec<_> = all.cloned().collect();
        self.delete_all(&gone);
        gone
    }

    /// `gone` are newest versions, sorted by key.
    pub(crate) fn delete_all(&mut self, gone: &[Record]) {
        match gone.len() >= MERGED_MIN && self.passed(gone) <= gone.len() * PASSED_PER_KEY {
            true => self.delete_merging(gone),
            false => self.delete_singly(gone),
        }
    }

    /// The cost of a merge.
    fn passed(&self, gone: &[Record]) -> usize {
        let all = self.current.len() + self.older.len() + self.history.len();
        span(&self.current, gone).len() + span(&self.older, gone).len() + all / SHARED
    }

    fn delete_singly(&mut self, gone: &[Record]) {
        for old in gone {
            self.current.remove(self.find(old.key()).0);
            let deletion = self.change(self.deletion(old));
            self.retire(old.clone());
            self.keep_old(deletion);
        }
    }

    fn delete_merging(&mut self, gone: &[Record]) {
        let mut deletions = Vec::with_capacity(gone.len());
        for old in gone {
            let deletion = self.record(self.deletion(old));
            self.detach(old);
            self.old_bytes += old.size() + deletion.size();
            deletions.push(deletion);
        }

        let (places, mut next) = (span(&self.current, gone), gone.iter().peekable());
        let within = self.current.iter_from(places.start).take(places.len());
        let kept = within.filter(|it| next.next_if(|old| old.key() == it.key()).is_none());
        self.current = self.current.spliced(places, kept.cloned());

        let places = span(&self.older, gone);
        let mut earlier = self
            .older
            .iter_from(places.start)
            .take(places.len())
            .peekable();
        let mut added = gone
            .iter()
            .zip(&deletions)
            .flat_map(<[_; 2]>::from)
            .peekable();
        let merged = from_fn(move || {
            let is_next = |it: &&Record| added.peek().is_none_or(|new| it.key() <= new.key());
            earlier.next_if(is_next).or_else(|| added.next()).cloned()
        });
        self.older = self.older.spliced(places, merged);

        let end = self.history.len();
        self.history = self.history.spliced(end..end, deletions.into_iter());
    }

    fn deletion<'a>(&self, old: &'a Record) -> KeyValue<'a> {
        KeyValue {
            key: old.key(),
            mod_revision: self.committed + 1,
            ..KeyValue::default()
        }
    }
}

/// The places in `index` from the first key of `sorted` to its last.
fn span(index: &Sequence<Record>, sorted: &[Record]) -> Range<usize> {
    let (Some(first), Some(last)) = (sorted.first(), sorted.last()) else {
        return 0..0;
    };
    let start = index.partition_point(|it| it.key() < first.key());
    start..index.partition_point(|it| it.key() <= last.key())
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(64))]
        #[test]
        fn a_merge_gives_the_same_versions_as_single_deletions(
            writes in prop::collection::vec((0_u16..300, 0_i64..4), 0..1_500),
            (from, count, step) in (0_usize..200, 0_usize..300, 1_usize..4),
        ) {
            let mut singly = Versions::default();
            for (key, lease) in writes {
                singly.commit();
                match lease {
                    3 => drop(singly.delete(Keys::One(&key.to_be_bytes()))),
                    _ => singly.put(&key.to_be_bytes(), b"value", lease),
                }
            }
            let gone = singly.current.iter_from(from).step_by(step).take(count);
            let gone: Vec<_> = gone.cloned().collect();
            let mut merging = singly.clone();
            singly.delete_singly(&gone);
            merging.delete_merging(&gone);
            prop_assert_eq!(merging, singly);
        }
    }
}
