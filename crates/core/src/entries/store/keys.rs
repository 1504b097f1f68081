//! Keys: an ordered set of strings that needs little memory.
//!
//! Neighbouring keys form a block. A block stores their common prefix once, and all their suffixes
//! in one string. So a key needs its suffix and about eight bytes. In a set of the standard library,
//! it needs its whole text and about thirty bytes.

use std::collections::BTreeMap;
use std::ops::Bound::{Included, Unbounded};

/// A block is split when it has this many keys.
const BLOCK_KEYS_MAX: usize = 128;
/// A block with fewer keys gives them to the block before it.
const BLOCK_KEYS_MIN: usize = BLOCK_KEYS_MAX / 4;

/// See the [module](self).
#[derive(Debug)]
pub(super) struct Keys {
    /// The blocks, by a lower bound of their keys. The first bound is always the empty string.
    blocks: BTreeMap<Box<str>, Block>,
    len: usize,
}

#[derive(Debug, Default)]
struct Block {
    prefix: Box<str>,
    suffixes: String,
    /// Where each suffix ends in `suffixes`.
    ends: Vec<u32>,
}

impl Keys {
    /// The keys must ascend strictly.
    pub(super) fn from_sorted(keys: &[&str]) -> Self {
        // Only the first block may be short.
        let mut chunks = keys.rchunks(BLOCK_KEYS_MAX * 3 / 4).rev();
        let first = ("".into(), Block::of(chunks.next().unwrap_or_default()));
        let others = chunks.map(|chunk| (chunk[0].into(), Block::of(chunk)));
        Self {
            blocks: [first].into_iter().chain(others).collect(),
            len: keys.len(),
        }
    }

    pub(super) fn len(&self) -> usize {
        self.len
    }

    /// The keys that are not less than `start`, in ascending order.
    pub(super) fn starting_at<'a>(&'a self, start: &str) -> impl Iterator<Item = String> + use<'a> {
        let mut below = self.blocks.range::<str, _>((Unbounded, Included(start)));
        let (bound, first) = below.next_back().expect("the first bound is the lowest");
        let (Ok(mut skipped) | Err(mut skipped)) = first.search(start);
        let blocks = self.blocks.range::<str, _>((Included(&**bound), Unbounded));
        blocks.flat_map(move |(_, block)| block.keys(std::mem::take(&mut skipped)))
    }

    pub(super) fn insert(&mut self, key: &str) {
        let (_, block) = self.block_of(key);
        let Err(index) = block.search(key) else {
            return;
        };
        block.insert(index, key);
        if block.ends.len() == BLOCK_KEYS_MAX {
            let keys: Vec<String> = block.keys(0).collect();
            let (low, high) = keys.split_at(BLOCK_KEYS_MAX / 2);
            *block = Block::of(low);
            self.blocks.insert(high[0].as_str().into(), Block::of(high));
        }
        self.len += 1;
    }

    pub(super) fn remove(&mut self, key: &str) {
        let (bound, block) = self.block_of(key);
        let Ok(index) = block.search(key) else {
            return;
        };
        block.remove(index);
        if block.ends.len() < BLOCK_KEYS_MIN && !bound.is_empty() {
            let (bound, block) = (bound.to_owned(), std::mem::take(block));
            self.blocks.remove(&*bound);
            self.len -= block.ends.len();
            block.keys(0).for_each(|key| self.insert(&key));
        }
        self.len -= 1;
    }

    fn block_of(&mut self, key: &str) -> (&str, &mut Block) {
        let mut below = self.blocks.range_mut::<str, _>((Unbounded, Included(key)));
        let (bound, block) = below.next_back().expect("the first bound is the lowest");
        (bound, block)
    }
}

impl Block {
    fn of(sorted: &[impl AsRef<str>]) -> Self {
        let (Some(first), Some(last)) = (sorted.first(), sorted.last()) else {
            return Self::default();
        };
        let pairs = first.as_ref().chars().zip(last.as_ref().chars());
        let equal = pairs.take_while(|(one, other)| one == other);
        let common: usize = equal.map(|(it, _)| it.len_utf8()).sum();
        let all = sorted.iter().map(|key| &key.as_ref()[common..]);
        let mut suffixes = String::with_capacity(all.clone().map(str::len).sum());
        let ends = all.map(|suffix| {
            suffixes.push_str(suffix);
            suffixes.len() as u32
        });
        Self {
            prefix: first.as_ref()[..common].into(),
            ends: ends.collect(),
            suffixes,
        }
    }

    fn keys(&self, skipped: usize) -> impl Iterator<Item = String> {
        (skipped..self.ends.len()).map(|index| [&*self.prefix, self.suffix(index)].concat())
    }

    /// The index of a key, or the index at which it has to be inserted.
    fn search(&self, key: &str) -> Result<usize, usize> {
        let (mut low, mut high) = (0, self.ends.len());
        let Some(suffix) = key.strip_prefix(&*self.prefix) else {
            return Err(if key < &*self.prefix { low } else { high });
        };
        while low < high {
            let middle = low.midpoint(high);
            match self.suffix(middle).cmp(suffix) {
                std::cmp::Ordering::Less => low = middle + 1,
                std::cmp::Ordering::Equal => return Ok(middle),
                std::cmp::Ordering::Greater => high = middle,
            }
        }
        Err(low)
    }

    fn insert(&mut self, index: usize, key: &str) {
        let Some(suffix) = key.strip_prefix(&*self.prefix) else {
            let mut keys: Vec<String> = self.keys(0).collect();
            keys.insert(index, key.into());
            *self = Self::of(&keys);
            return;
        };
        let (start, bytes) = (self.start(index), self.suffixes.len());
        if bytes + suffix.len() > self.suffixes.capacity() {
            // By itself, the string would double.
            self.suffixes.reserve_exact(suffix.len() + bytes / 4);
        }
        self.suffixes.insert_str(start, suffix);
        self.ends.insert(index, start as u32);
        for end in &mut self.ends[index..] {
            *end += suffix.len() as u32;
        }
    }

    fn remove(&mut self, index: usize) {
        let removed = self.start(index)..self.ends.remove(index) as usize;
        for end in &mut self.ends[index..] {
            *end -= removed.len() as u32;
        }
        self.suffixes.drain(removed);
        if self.suffixes.len() < self.suffixes.capacity() * 2 / 3 {
            // An allocator may ignore `shrink_to_fit`.
            self.suffixes = self.suffixes.as_str().into();
        }
    }

    fn suffix(&self, index: usize) -> &str {
        &self.suffixes[self.start(index)..self.ends[index] as usize]
    }

    fn start(&self, index: usize) -> usize {
        self.ends[..index].last().map_or(0, |end| *end as usize)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::collection::{btree_set, vec};
    use proptest::prelude::*;

    use super::*;

    /// `ä` and `ö` have the same first byte.
    const KEY: &str = "[aäö]{1,7}";

    #[test]
    fn only_the_first_loaded_block_is_short() {
        let all = Vec::from_iter((100..197).map(|it| it.to_string()));
        let keys = Keys::from_sorted(&Vec::from_iter(all.iter().map(String::as_str)));
        assert!(keys.blocks.values().map(|it| it.ends.len()).eq([1, 96]));
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(24))]
        #[test]
        fn it_is_an_ordered_set_while_it_grows_and_shrinks(
            loaded in btree_set(KEY, 0..300),
            added in vec(KEY, 0..2_000),
        ) {
            let mut keys = Keys::from_sorted(&Vec::from_iter(loaded.iter().map(String::as_str)));
            let mut model: BTreeSet<String> = loaded.clone();
            let removals = added.iter().chain(&loaded).map(|key| (false, key));
            for (adds, key) in added.iter().map(|key| (true, key)).chain(removals) {
                if adds {
                    keys.insert(key);
                    model.insert(key.clone());
                } else {
                    keys.remove(key);
                    model.remove(key);
                }
                prop_assert_eq!(keys.len(), model.len());
                let expected = model.range(key.clone()..).take(5).cloned();
                prop_assert!(keys.starting_at(key).take(5).eq(expected));
                prop_assert!(keys.blocks.len() <= 1 + keys.len() / BLOCK_KEYS_MIN);
                if model.len().is_multiple_of(100) {
                    prop_assert!(keys.starting_at("").eq(model.iter().cloned()));
                }
            }
        }
    }
}
