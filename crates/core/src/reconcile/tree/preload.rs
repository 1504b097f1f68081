//! Preload: prefetches the memory for many tree searches at the same time.
//!
//! A search in a large tree has about five cache misses, one after the other. But a CPU
//! can wait for many reads at once, if no read needs the result of another. So this
//! module descends one level for all keys before it descends to the next level. After
//! that, the searches find their data in the cache. The method is group prefetching (Chen
//! et al., "Improving Hash Join Performance through Prefetching", ICDE 2004).

use std::hint::black_box;

use super::{Key, Node, Tree, child_of, guess, place_of};

/// A tree uses prefetching only if it has at least this many items. A smaller tree stays in the CPU
/// cache.
const ITEMS_MIN: usize = 4_096;
/// The number of items to prefetch on each side of the estimated index. Most searches end
/// within this distance.
const NEAR: usize = 3;

impl<V> Tree<V> {
    /// Prefetches the memory that is needed to search the ranges that start at these keys. `read`
    /// is called with the first value that each search finds. `read` can prefetch the memory to
    /// which the value points.
    pub fn preload<T>(&self, keys: impl ExactSizeIterator<Item = Key>, read: impl Fn(&V) -> T) {
        if keys.len() < 2 || self.len() < ITEMS_MIN {
            return;
        }
        let mut searches: Vec<(Key, &Node<V>)> = keys.map(|key| (key, &self.root)).collect();
        let mut found = Vec::with_capacity(searches.len());
        // All leaves have the same depth, so all searches end in the same round.
        while !searches.is_empty() {
            for (key, node) in &searches {
                match node {
                    Node::Inner(children) => read_near(children, |child| &child.lo, key),
                    Node::Leaf(items) => read_near(items, |(own, _)| own, key),
                }
            }
            searches.retain_mut(|(key, node)| match *node {
                Node::Inner(children) => {
                    *node = &children[child_of(children, key)].node;
                    true
                }
                Node::Leaf(items) => {
                    let (Ok(place) | Err(place)) = place_of(items, |(own, _)| own, key);
                    found.extend(items.get(place));
                    false
                }
            });
        }
        for (_, value) in found {
            black_box(read(value));
        }
    }
}

/// Reads the items around the estimated index of a key. No conditional jump depends on
/// the data, so the CPU does not have to wait for the reads.
fn read_near<T>(items: &[T], key_of: impl Fn(&T) -> &Key, key: &Key) {
    let first = guess(items, &key_of, key).saturating_sub(NEAR);
    let last = items.len().saturating_sub(1);
    let near = (first..=first + 2 * NEAR).filter_map(|place| items.get(place.min(last)));
    black_box(near.fold(0, |all, item| all ^ key_of(item)[0]));
}
