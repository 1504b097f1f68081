//! Graves: about where and when keys were deleted, after a compaction has removed those deletions.
//!
//! Consul's index of a prefix must rise with a deletion below it, and with nothing else. Graves give
//! an upper bound for that. They are in no snapshot, so nothing that is replicated may depend on them.

use std::sync::Arc;

use crate::keys::Keys;
use crate::sequence::Sequence;

const GRAVES_MAX: usize = 4_096;
const START_BYTES_MAX: usize = 128;

#[derive(Debug)]
struct Grave {
    start: Box<[u8]>,
    /// Whether it stands for all keys with this start, and not for that key alone.
    is_cut: bool,
    /// That of the last deletion.
    revision: i64,
}

/// Sorted by their start.
#[derive(Clone, Debug, Default)]
pub(super) struct Graves {
    all: Sequence<Arc<Grave>>,
    /// Any key may have been deleted up to this revision.
    unknown: i64,
}

impl Graves {
    pub(super) fn unknown_until(unknown: i64) -> Self {
        Self {
            unknown,
            ..Self::default()
        }
    }

    pub(super) fn add(&mut self, key: &[u8], revision: i64) {
        let start = cut(key, START_BYTES_MAX);
        let (place, known) = self.find(start);
        let grave = Arc::new(Grave {
            start: start.into(),
            is_cut: start != key || known.is_some_and(|it| it.is_cut),
            revision: revision.max(known.map_or(0, |it| it.revision)),
        });
        match known {
            Some(_) => _ = self.all.replace(place, grave),
            None => self.all.insert(place, grave),
        }
        if self.all.len() > GRAVES_MAX {
            self.halve();
        }
    }

    pub(super) fn last(&self, keys: Keys<'_>) -> i64 {
        let (Keys::One(first) | Keys::Between(first, _) | Keys::From(first)) = keys;
        let above =
            (0..=first.len().min(START_BYTES_MAX)).filter_map(|end| self.find(&first[..end]).1);
        let among = self
            .all
            .iter_from(self.find(first).0)
            .take_while(|it| keys.contain(&it.start));
        above
            .filter(|it| it.is_cut)
            .chain(among)
            .fold(self.unknown, |last, it| it.revision.max(last))
    }

    fn find(&self, start: &[u8]) -> (usize, Option<&Arc<Grave>>) {
        let place = self.all.partition_point(|it| *it.start < *start);
        (place, self.all.get(place).filter(|it| *it.start == *start))
    }

    /// Merges the half of the neighbours that have the most in common.
    fn halve(&mut self) {
        let old = Vec::from_iter(self.all.iter_from(0));
        let common = |it: &[&Arc<Grave>]| {
            it[0]
                .start
                .iter()
                .zip(&it[1].start)
                .take_while(|(a, b)| a == b)
                .count()
        };
        let length = *Vec::from_iter(old.windows(2).map(common))
            .select_nth_unstable(GRAVES_MAX / 2)
            .1;
        let groups = old.chunk_by(|a, b| cut(&a.start, length) == cut(&b.start, length));
        let merged = groups.map(|all| match all {
            [one] => Arc::clone(one),
            _ => Arc::new(Grave {
                start: cut(&all[0].start, length).into(),
                is_cut: true,
                revision: all.iter().fold(0, |last, it| it.revision.max(last)),
            }),
        });
        self.all = merged.collect();
    }
}

/// Stores with the same contents are equal, whatever they remember.
impl PartialEq for Graves {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl Eq for Graves {}

fn cut(key: &[u8], length: usize) -> &[u8] {
    &key[..key.len().min(length)]
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::auth::Span;

    #[test]
    fn many_deletions_are_all_remembered_in_bounded_space_and_spare_other_prefixes() {
        let (mut graves, key) = (Graves::unknown_until(2), |n: i64| {
            format!("locks/{:x}/a", n * 7_919)
        });
        graves.add(b"config/shop/old", 3);
        (4..20_000).for_each(|n| graves.add(key(n).as_bytes(), n));
        let last = |prefix: &str| graves.last(Span::prefix(prefix.as_bytes()).keys());
        assert!(graves.all.len() <= GRAVES_MAX && (4..20_000).all(|n| last(&key(n)) >= n));
        assert_eq!(
            ["config/shop/", "config/shop/older/", "l", ""].map(last),
            [3, 2, 19_999, 19_999]
        );
    }
}
