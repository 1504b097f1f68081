//! Tree: an ordered map that can quickly compute the fingerprint of any range.
//!
//! This is a B+-tree. For each child, an inner node stores the number of keys and the sum of their
//! hashes. So the tree can compute the fingerprint of a range by searching only for the two ends of
//! the range. To compare two sets of a million keys, dui reads only a few hundred keys. The map of
//! the standard library has no such sums, and would have to read the whole set for each message.
//!
//! A leaf has room for 64 items. A full leaf first moves some items to a neighbour. It is split
//! only if the neighbours have no room. So leaves are about five sixths full, and the memory
//! overhead per item is small. Leaves do not grow in small steps, because frequent reallocations
//! would fragment the memory.

mod due;
mod preload;

use std::cmp::Ordering;

use super::{Fingerprint, Key, LOWEST, Set, predecessor};

/// The value of `due_ms` for a branch in which no item has a deadline.
const NEVER: u64 = u64::MAX;

/// Maximum number of items in one tree node.
const CAP: usize = 64;
/// The smallest number of items that a tree node should have. If a node has fewer items, it is
/// merged with a neighbour that has room.
const FEW: usize = CAP / 4;
/// Number of items per leaf when the tree is built from sorted items. The remaining slots are free
/// for later inserts.
const FILL: usize = CAP * 3 / 4;
/// A leaf takes items from a full neighbour only if the leaf has at least this many free slots.
const ROOM: usize = CAP / 8;

/// An ordered map that can quickly compute the fingerprint of any range.
#[derive(Debug)]
pub struct Tree<V> {
    root: Node<V>,
    print: Fingerprint,
    /// No item is due before this time; see [`due`].
    due_ms: u64,
}

#[derive(Debug)]
enum Node<V> {
    Leaf(Vec<(Key, V)>),
    Inner(Vec<Child<V>>),
}

#[derive(Debug)]
struct Child<V> {
    /// A lower bound for the keys in this child. The bounds of the children of a node ascend.
    lo: Key,
    print: Fingerprint,
    /// No item of this child is due before this time; see [`due`].
    due_ms: u64,
    node: Node<V>,
}

/// The replacement of one key by another: the old key, the new key, and the
/// fingerprint of each.
type Change<'a> = (&'a Key, Key, Fingerprint, Fingerprint);

impl<V> Default for Tree<V> {
    fn default() -> Self {
        Self {
            root: Node::Leaf(Vec::new()),
            print: Fingerprint::default(),
            due_ms: NEVER,
        }
    }
}

impl<V> Tree<V> {
    /// Makes a tree of these items. They must be sorted by key, and each key
    /// must occur only once. Then call [`due_by`](Self::due_by) once, so that
    /// the tree learns when its items are due.
    pub fn from_sorted(items: Vec<(Key, V)>) -> Self {
        assert!(
            items.is_sorted_by(|(one, _), (other, _)| one < other),
            "from_sorted is given what is sorted"
        );
        let mut level: Vec<Child<V>> = Vec::new();
        let mut leaf = Vec::with_capacity(FILL);
        for item in items {
            leaf.push(item);
            if leaf.len() == FILL {
                let full = std::mem::replace(&mut leaf, Vec::with_capacity(FILL));
                level.extend(Child::of(Node::Leaf(full)));
            }
        }
        leaf.shrink_to_fit();
        level.extend(Child::of(Node::Leaf(leaf)));
        // Lower keys may come later. When they split the first leaf, the bounds must stay sorted.
        if let Some(first) = level.first_mut() {
            first.lo = LOWEST;
        }
        while level.len() > 1 {
            let mut above = Vec::new();
            let mut inner = Vec::new();
            for child in level {
                inner.push(child);
                if inner.len() == FILL {
                    above.extend(Child::of(Node::Inner(std::mem::take(&mut inner))));
                }
            }
            above.extend(Child::of(Node::Inner(inner)));
            level = above;
        }
        match level.pop() {
            Some(child) => Self {
                root: child.node,
                print: child.print,
                due_ms: child.due_ms,
            },
            None => Self::default(),
        }
    }

    // --- getters ---

    /// The number of keys.
    pub fn len(&self) -> usize {
        self.print.count as usize
    }

    /// Whether the tree is empty.
    pub fn is_empty(&self) -> bool {
        self.print.count == 0
    }

    /// The fingerprint of all keys.
    pub fn print(&self) -> Fingerprint {
        self.print
    }

    /// The value of a key.
    pub fn get(&self, key: &Key) -> Option<&V> {
        let mut node = &self.root;
        loop {
            match node {
                Node::Inner(children) => node = &children[child_of(children, key)].node,
                Node::Leaf(items) => {
                    let place = place_of(items, |(own, _)| own, key).ok()?;
                    return Some(&items[place].1);
                }
            }
        }
    }

    /// Returns the items whose keys are in `lo..=hi`, in ascending order.
    pub fn range<'a>(&'a self, lo: &Key, hi: &Key) -> impl Iterator<Item = (&'a Key, &'a V)> {
        let (leaf, next) = self.leaf_from(lo);
        let tree = self;
        let hi = *hi;
        Items { tree, leaf, next }.take_while(move |(key, _)| **key <= hi)
    }

    // --- changes ---

    /// Adds an item, and returns the old value of its key.
    pub fn insert(&mut self, key: Key, value: V) -> Option<V> {
        let (before, split) = self.root.insert(key, value);
        if before.is_none() {
            self.print.add(&key);
        }
        if let Some(right) = split {
            let left = std::mem::replace(&mut self.root, Node::Inner(Vec::new()));
            let left = Child {
                lo: LOWEST,
                print: left.print(),
                due_ms: self.due_ms,
                node: left,
            };
            let right = Child {
                due_ms: self.due_ms,
                ..right
            };
            self.root = Node::Inner(vec![left, right]);
        }
        before
    }

    /// Replaces one item by another, and returns the old value. If there is no
    /// other key between the two keys, no other item has to move.
    pub fn replace(&mut self, before: &Key, key: Key, value: V) -> Option<V> {
        let change = (
            before,
            key,
            Fingerprint::of([before]),
            Fingerprint::of([&key]),
        );
        match self.root.replace(change, value) {
            Ok(old) => {
                self.print.part(change.2);
                self.print.join(change.3);
                Some(old)
            }
            Err(value) => {
                let old = self.remove(before);
                self.insert(key, value);
                old
            }
        }
    }

    /// Removes an item.
    pub fn remove(&mut self, key: &Key) -> Option<V> {
        let before = self.root.remove(key)?;
        self.print.remove(key);
        if let Node::Inner(children) = &mut self.root
            && children.len() == 1
            && let Some(only) = children.pop()
        {
            self.root = only.node;
        }
        Some(before)
    }

    // --- helpers ---

    /// Finds the leaf for `lo`, and returns its items from `lo` to the end. Also returns the lower
    /// bound of the next leaf, or `None` if this is the last leaf.
    fn leaf_from(&self, lo: &Key) -> (&[(Key, V)], Option<&Key>) {
        let (mut node, mut next) = (&self.root, None);
        loop {
            match node {
                Node::Inner(children) => {
                    let place = child_of(children, lo);
                    next = children.get(place + 1).map(|child| &child.lo).or(next);
                    node = &children[place].node;
                }
                Node::Leaf(items) => {
                    let (Ok(place) | Err(place)) = place_of(items, |(own, _)| own, lo);
                    return (&items[place..], next);
                }
            }
        }
    }

    /// Returns the number of keys in the tree that are less than `key`.
    fn rank(&self, key: &Key) -> u64 {
        if *key == LOWEST {
            return 0;
        }
        self.fingerprint(&LOWEST, &predecessor(*key)).count
    }
}

impl<V> Set for Tree<V> {
    fn fingerprint(&self, lo: &Key, hi: &Key) -> Fingerprint {
        let mut sum = Fingerprint::default();
        if lo <= hi {
            self.root.add_range(lo, hi, (false, false), &mut sum);
        }
        sum
    }

    fn nth(&self, lo: &Key, hi: &Key, n: usize) -> Option<Key> {
        let mut place = self.rank(lo).saturating_add(n as u64);
        let mut node = &self.root;
        loop {
            match node {
                Node::Inner(children) => {
                    let child = children.iter().find(|child| {
                        let here = place < child.print.count;
                        if !here {
                            place -= child.print.count;
                        }
                        here
                    });
                    node = &child?.node;
                }
                Node::Leaf(items) => {
                    let (key, _) = items.get(place as usize)?;
                    return (key <= hi).then_some(*key);
                }
            }
        }
    }

    fn keys(&self, lo: &Key, hi: &Key) -> impl Iterator<Item = Key> {
        self.range(lo, hi).map(|(key, _)| *key)
    }
}

/// The index of the child whose key range contains `key`.
fn child_of<V>(children: &[Child<V>], key: &Key) -> usize {
    match place_of(children, |child| &child.lo, key) {
        Ok(place) => place,
        Err(after) => after.saturating_sub(1),
    }
}

/// Estimates the index of a key by interpolation. Keys are hashes, so they are spread
/// evenly.
fn guess<T>(items: &[T], key_of: impl Fn(&T) -> &Key, key: &Key) -> usize {
    let (Some(first), Some(last)) = (items.first(), items.last()) else {
        return 0;
    };
    let last_place = items.len() - 1;
    let lowest = head(key_of(first));
    // Drop the lowest bits, so that the multiplication below cannot overflow.
    let span = head(key_of(last)).saturating_sub(lowest) >> 6;
    let far = head(key).saturating_sub(lowest) >> 6;
    let guess = far.saturating_mul(last_place as u64) / span.max(1);
    (guess as usize).min(last_place)
}

/// Returns the index of a key, or the index at which it has to be inserted. The search is
/// linear, and begins at the estimated index. It touches less memory than a binary
/// search. If the keys are not hashes, it may have to scan the whole node.
fn place_of<T>(items: &[T], key_of: impl Fn(&T) -> &Key, key: &Key) -> Result<usize, usize> {
    let mut place = guess(items, &key_of, key);
    let order = |place: usize| order(key_of(&items[place]), key);
    while place > 0 && order(place).is_gt() {
        place -= 1;
    }
    while place < items.len() && order(place).is_lt() {
        place += 1;
    }
    if place < items.len() && order(place).is_eq() {
        Ok(place)
    } else {
        Err(place)
    }
}

/// Compares two keys. The first eight bytes are compared first, which takes only one instruction.
/// These bytes almost always differ.
fn order(one: &Key, other: &Key) -> Ordering {
    let heads = head(one).cmp(&head(other));
    heads.then_with(|| one.cmp(other))
}

/// The first eight bytes of a key as a number. The numbers have the same order
/// as the keys.
fn head(key: &Key) -> u64 {
    key.first_chunk()
        .map_or(0, |head| u64::from_be_bytes(*head))
}

impl<V> Child<V> {
    /// Makes a child from a node. Returns `None` if the node is empty. The child's due
    /// time is 0 until the first search for due items corrects it.
    fn of(node: Node<V>) -> Option<Self> {
        let lo = match &node {
            Node::Leaf(items) => items.first()?.0,
            Node::Inner(children) => children.first()?.lo,
        };
        Some(Self {
            lo,
            print: node.print(),
            due_ms: 0,
            node,
        })
    }
}

impl<V> Node<V> {
    fn len(&self) -> usize {
        match self {
            Node::Leaf(items) => items.len(),
            Node::Inner(children) => children.len(),
        }
    }

    /// Computes the fingerprint of this tree node from its items or children.
    fn print(&self) -> Fingerprint {
        let mut sum = Fingerprint::default();
        match self {
            Node::Leaf(items) => items.iter().for_each(|(key, _)| sum.add(key)),
            Node::Inner(children) => children.iter().for_each(|child| sum.join(child.print)),
        }
        sum
    }

    /// Inserts an item, and returns the old value. If this tree node had to be split, also returns
    /// the new node with the higher keys.
    fn insert(&mut self, key: Key, value: V) -> (Option<V>, Option<Child<V>>) {
        let before = match self {
            Node::Leaf(items) => match place_of(items, |(own, _)| own, &key) {
                Ok(place) => Some(std::mem::replace(&mut items[place].1, value)),
                Err(place) => {
                    if items.len() == items.capacity() {
                        let grown = if items.is_empty() { FEW } else { CAP };
                        items.reserve_exact(grown - items.len());
                    }
                    items.insert(place, (key, value));
                    None
                }
            },
            Node::Inner(children) => {
                let mut place = child_of(children, &key);
                if shares_with_neighbour(children, place) {
                    place = child_of(children, &key);
                }
                let (before, split) = children[place].node.insert(key, value);
                if before.is_none() {
                    children[place].print.add(&key);
                }
                if let Some(right) = split {
                    let left = &mut children[place];
                    left.print.part(right.print);
                    let due_ms = left.due_ms;
                    children.insert(place + 1, Child { due_ms, ..right });
                }
                before
            }
        };
        let right = (self.len() == CAP).then(|| match self {
            Node::Leaf(items) => Node::Leaf(items.split_off(CAP / 2)),
            Node::Inner(children) => Node::Inner(children.split_off(CAP / 2)),
        });
        (before, right.and_then(Child::of))
    }

    /// Replaces an item in place, and returns the old value. If the new key does not
    /// belong at the position of the old key, changes nothing and returns `Err` with the
    /// new value.
    fn replace(&mut self, change: Change<'_>, value: V) -> Result<V, V> {
        let (before, key, gone, come) = change;
        match self {
            Node::Leaf(items) => {
                let Ok(place) = place_of(items, |(own, _)| own, before) else {
                    return Err(value);
                };
                let after_others = place == 0 || items[place - 1].0 < key;
                let before_others = items.get(place + 1).is_none_or(|(next, _)| key < *next);
                if !after_others || !before_others {
                    return Err(value);
                }
                let (_, old) = std::mem::replace(&mut items[place], (key, value));
                Ok(old)
            }
            Node::Inner(children) => {
                let place = child_of(children, before);
                if child_of(children, &key) != place {
                    return Err(value);
                }
                let child = &mut children[place];
                let old = child.node.replace(change, value)?;
                child.print.part(gone);
                child.print.join(come);
                Ok(old)
            }
        }
    }

    fn remove(&mut self, key: &Key) -> Option<V> {
        match self {
            Node::Leaf(items) => {
                let place = place_of(items, |(own, _)| own, key).ok()?;
                Some(items.remove(place).1)
            }
            Node::Inner(children) => {
                let place = child_of(children, key);
                let before = children[place].node.remove(key)?;
                children[place].print.remove(key);
                if children[place].node.len() < FEW {
                    join_neighbours(children, place);
                }
                Some(before)
            }
        }
    }

    /// Adds the items of a range to `sum`. `within.0` is `true` if all keys in this subtree are
    /// known to be above `lo`. `within.1` is `true` if they are known to be below `hi`.
    fn add_range(&self, lo: &Key, hi: &Key, within: (bool, bool), sum: &mut Fingerprint) {
        match self {
            Node::Leaf(items) => {
                let start = items.partition_point(|(key, _)| key < lo);
                let end = items.partition_point(|(key, _)| key <= hi);
                items[start..end].iter().for_each(|(key, _)| sum.add(key));
            }
            Node::Inner(children) => {
                let first = if within.0 { 0 } else { child_of(children, lo) };
                let last = if within.1 {
                    children.len() - 1
                } else {
                    child_of(children, hi)
                };
                for (place, child) in children.iter().enumerate().take(last + 1).skip(first) {
                    let within = (within.0 || place > first, within.1 || place < last);
                    if within == (true, true) {
                        sum.join(child.print);
                    } else {
                        child.node.add_range(lo, hi, within, sum);
                    }
                }
            }
        }
    }
}

/// Moves some items of the leaf at index `place` to the neighbour that has the most room. Does
/// nothing and returns `false` if the leaf is not nearly full, or if no neighbour has enough room.
fn shares_with_neighbour<V>(children: &mut [Child<V>], place: usize) -> bool {
    let len = |place: usize| match children.get(place).map(|child| &child.node) {
        Some(Node::Leaf(items)) => items.len(),
        Some(Node::Inner(_)) | None => CAP,
    };
    if len(place) != CAP - 1 {
        return false;
    }
    let (before, after) = (place.wrapping_sub(1), place + 1);
    let left = if len(before) < len(after) {
        before
    } else {
        place
    };
    if len(left) + len(left + 1) > 2 * CAP - 1 - ROOM {
        return false;
    }
    let [one, other] = &mut children[left..left + 2] else {
        return false;
    };
    if let (Node::Leaf(items), Node::Leaf(more)) = (&mut one.node, &mut other.node) {
        let half = (items.len() + more.len()) / 2;
        if let Some(lacking) = half.checked_sub(items.len()) {
            items.reserve_exact(CAP - items.len());
            items.extend(more.drain(..lacking));
        } else {
            more.reserve_exact(CAP - more.len());
            more.splice(..0, items.drain(half..));
        }
        other.lo = more[0].0;
    }
    for child in [&mut *one, &mut *other] {
        child.print = child.node.print();
    }
    let due_ms = one.due_ms.min(other.due_ms);
    (one.due_ms, other.due_ms) = (due_ms, due_ms);
    true
}

/// Merges the small child at index `place` with a neighbour, if their items fit into one tree node.
fn join_neighbours<V>(children: &mut Vec<Child<V>>, place: usize) {
    let left = place.saturating_sub(1);
    let Some(right) = children.get(left + 1) else {
        return; // this is the only child, and the root drops this level
    };
    if children[left].node.len() + right.node.len() >= CAP {
        return;
    }
    let right = children.remove(left + 1);
    children[left].print.join(right.print);
    children[left].due_ms = children[left].due_ms.min(right.due_ms);
    match (&mut children[left].node, right.node) {
        (Node::Leaf(items), Node::Leaf(more)) => items.extend(more),
        (Node::Inner(own), Node::Inner(more)) => own.extend(more),
        _ => unreachable!("children of one node are of one height"),
    }
}

/// An iterator over the items of the leaves, from left to right. It looks up each leaf
/// from the root, so it does not have to store a path. Most ranges end in their first
/// leaf.
struct Items<'a, V> {
    tree: &'a Tree<V>,
    /// The remaining items of the current leaf.
    leaf: &'a [(Key, V)],
    /// The key with which the next leaf begins.
    next: Option<&'a Key>,
}

impl<'a, V> Iterator for Items<'a, V> {
    type Item = (&'a Key, &'a V);

    fn next(&mut self) -> Option<Self::Item> {
        while self.leaf.is_empty() {
            (self.leaf, self.next) = self.tree.leaf_from(self.next?);
        }
        let ((key, value), rest) = self.leaf.split_first()?;
        self.leaf = rest;
        Some((key, value))
    }
}

#[cfg(test)]
mod tests;
