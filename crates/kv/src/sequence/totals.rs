//! Totals: the size and the newest revision of a range of records, without a walk through it.
//!
//! Each subtree remembers its totals from the first time that they were asked for. A write only
//! forgets those on its path, so it costs nothing if nobody asks.

use std::ops::Range;
use std::sync::atomic::Ordering::Relaxed;

use super::{Node, Sequence};
use crate::record::Record;

#[derive(Clone, Copy)]
enum Measure {
    Bytes,
    Revision,
}

impl Sequence<Record> {
    pub(crate) fn bytes(&self, places: Range<usize>) -> u64 {
        self.root.total(places, Measure::Bytes)
    }

    /// The record that has the byte at `offset`, if all were laid end to end.
    pub(crate) fn at_byte(&self, offset: u64) -> Option<&Record> {
        let (mut first, mut end) = (0, self.len);
        while end - first > 1 {
            let middle = first.midpoint(end);
            match self.bytes(0..middle) <= offset {
                true => first = middle,
                false => end = middle,
            }
        }
        self.get(first)
    }

    /// 0 if the range is empty.
    pub(crate) fn newest_revision(&self, places: Range<usize>) -> i64 {
        self.root.total(places, Measure::Revision).cast_signed()
    }
}

impl Node<Record> {
    fn total(&self, Range { mut start, mut end }: Range<usize>, measure: Measure) -> u64 {
        match self {
            Self::Leaf(records) => {
                measure.join(records[start..end].iter().map(|it| measure.of(it)))
            }
            Self::Inner(children) => measure.join(children.iter().map(|child| {
                let within = start.min(child.len)..end.min(child.len);
                (start, end) = (start - within.start, end - within.end);
                let known = &child.totals.0[measure as usize];
                if within.is_empty() {
                    return 0;
                } else if within.len() < child.len {
                    return child.node.total(within, measure);
                } else if known.load(Relaxed) == 0 {
                    known.store(child.node.total(within, measure), Relaxed);
                }
                known.load(Relaxed)
            })),
        }
    }
}

impl Measure {
    fn of(self, record: &Record) -> u64 {
        match self {
            Self::Bytes => record.size(),
            Self::Revision => record.mod_revision().unsigned_abs(),
        }
    }

    fn join(self, parts: impl Iterator<Item = u64>) -> u64 {
        match self {
            Self::Bytes => parts.sum(),
            Self::Revision => parts.max().unwrap_or(0),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::KeyValue;

    #[test]
    fn totals_equal_a_walk_after_each_change_and_in_older_copies() {
        let (mut list, mut copy, mut seed) = (Sequence::default(), Sequence::default(), 1_usize);
        let mut below = |end: usize| {
            seed = seed * 48_271 % 0x7fff_ffff;
            seed % end
        };
        for turn in 0..3_000 {
            let version = KeyValue {
                key: &[1; 99][below(99)..],
                mod_revision: turn + 1,
                ..KeyValue::default()
            };
            match (below(4), list.len()) {
                (0, len @ 1..) => drop(list.replace(below(len), Record::new(0, version))),
                (_, len @ 1..) if turn > 1_500 => drop(list.remove(below(len))),
                (_, len) => list.insert(below(len + 1), Record::new(0, version)),
            }
            if turn % 50 == 0 {
                copy = list.clone();
            }
            for list in [&list, &copy] {
                let end = below(list.len() + 1);
                let start = below(end + 1);
                let walk = || list.iter_from(start).take(end - start);
                assert_eq!(
                    list.bytes(start..end),
                    walk().map(Record::size).sum::<u64>()
                );
                let newest = walk().map(Record::mod_revision).max().unwrap_or(0);
                assert_eq!(list.newest_revision(start..end), newest);
            }
        }
    }
}
