//! Index: finds all watches of a key.
//!
//! Each watch covers a range of keys. A single key counts as a range, too. The index is a
//! search tree, sorted by the first key of each range. Each node stores the highest range
//! end in its subtree. So a search can skip a subtree if all ranges in the subtree end
//! before the searched key. Random priorities keep the tree balanced for any insertion
//! order (a treap: Seidel and Aragon, Algorithmica 1996).

use std::sync::Arc;

use crate::keys::Keys;

/// All watches, sorted by their keys.
#[derive(Debug)]
pub(super) struct Index {
    root: Tree,
    /// The state of the random number generator for the priorities.
    random: u64,
}

type Tree = Option<Box<Node>>;

#[derive(Debug)]
struct Node {
    first: Vec<u8>,
    id: u64,
    end: End,
    priority: u64,
    /// The highest range end in the subtree of this node.
    last_end: End,
    left: Tree,
    right: Tree,
}

/// The exclusive end of a key range.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum End {
    Before(Arc<[u8]>),
    /// The range has no end.
    Never,
}

impl End {
    fn of(keys: Keys<'_>) -> Self {
        match keys {
            Keys::One(key) => End::Before([key, &[0]].concat().into()),
            Keys::Between(_, end) => End::Before(end.into()),
            Keys::From(_) => End::Never,
        }
    }

    fn is_after(&self, key: &[u8]) -> bool {
        match self {
            End::Before(end) => key < &**end,
            End::Never => true,
        }
    }
}

impl Index {
    pub(super) fn new(seed: u64) -> Self {
        Self {
            root: None,
            random: seed,
        }
    }

    /// Adds a watch.
    pub(super) fn insert(&mut self, id: u64, keys: Keys<'_>) {
        let end = End::of(keys);
        let node = Box::new(Node {
            first: keys.first().into(),
            id,
            last_end: end.clone(),
            end,
            priority: self.priority(),
            left: None,
            right: None,
        });
        let place = (keys.first(), id);
        let (left, right) = split(self.root.take(), place);
        self.root = merge(merge(left, Some(node)), right);
    }

    /// Removes a watch.
    pub(super) fn remove(&mut self, id: u64, keys: Keys<'_>) {
        let (left, rest) = split(self.root.take(), (keys.first(), id));
        let (_, right) = split(rest, (keys.first(), id + 1));
        self.root = merge(left, right);
    }

    /// The ids of all watches of this key.
    pub(super) fn find(&self, key: &[u8]) -> Vec<u64> {
        let mut found = Vec::new();
        find(self.root.as_deref(), key, &mut found);
        found
    }

    /// Generates the next random number with SplitMix64.
    fn priority(&mut self) -> u64 {
        self.random = self.random.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut mixed = self.random;
        mixed = (mixed ^ mixed >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        mixed = (mixed ^ mixed >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ mixed >> 31
    }
}

fn find(tree: Option<&Node>, key: &[u8], found: &mut Vec<u64>) {
    let Some(node) = tree.filter(|node| node.last_end.is_after(key)) else {
        return;
    };
    find(node.left.as_deref(), key, found);
    if node.first.as_slice() <= key {
        if node.end.is_after(key) {
            found.push(node.id);
        }
        find(node.right.as_deref(), key, found);
    }
}

/// Splits a tree in two: the nodes that sort before `place`, and the remaining nodes.
fn split(tree: Tree, place: (&[u8], u64)) -> (Tree, Tree) {
    let Some(mut node) = tree else {
        return (None, None);
    };
    if (node.first.as_slice(), node.id) < place {
        let (left, right) = split(node.right.take(), place);
        node.right = left;
        node.note_end();
        (Some(node), right)
    } else {
        let (left, right) = split(node.left.take(), place);
        node.left = right;
        node.note_end();
        (left, Some(node))
    }
}

/// Joins two trees. All nodes of the left tree must be before the nodes of the right tree.
fn merge(left: Tree, right: Tree) -> Tree {
    match (left, right) {
        (None, tree) | (tree, None) => tree,
        (Some(mut left), Some(right)) if left.priority > right.priority => {
            left.right = merge(left.right.take(), Some(right));
            left.note_end();
            Some(left)
        }
        (left, Some(mut right)) => {
            right.left = merge(left, right.left.take());
            right.note_end();
            Some(right)
        }
    }
}

impl Node {
    fn note_end(&mut self) {
        let below = [&self.left, &self.right];
        let below = below.into_iter().flatten().map(|node| &node.last_end);
        let last = below.chain([&self.end]).max();
        if let Some(last) = last.cloned() {
            self.last_end = last;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn each_key_finds_the_ranges_that_contain_it(
            steps in prop::collection::vec((0_u8..40, 0_u8..42, any::<bool>()), 1..120),
            seed in any::<u64>(),
        ) {
            let keys: Vec<[u8; 1]> = (0..42).map(|key| [key]).collect();
            let mut index = Index::new(seed);
            let mut model = BTreeMap::new();
            for (id, (first, end, removes)) in (0..).zip(steps) {
                let first = &keys[usize::from(first)];
                let range = match end {
                    40 => Keys::One(first),
                    41 => Keys::From(first),
                    end => Keys::Between(first, &keys[usize::from(end)]),
                };
                index.insert(id, range);
                model.insert(id, range);
                if removes && let Some((id, range)) = model.pop_first() {
                    index.remove(id, range);
                }
            }
            for key in &keys {
                let mut found = index.find(key);
                found.sort_unstable();
                let expected = model.iter().filter(|(_, range)| range.contain(key));
                let expected: Vec<u64> = expected.map(|(id, _)| *id).collect();
                prop_assert_eq!(found, expected);
            }
        }
    }
}
