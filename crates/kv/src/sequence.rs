//! Sequence: a list that is very cheap to copy. Items are accessed by their index (*place*).
//!
//! The list is a B+ tree. Each node stores the number of items in its subtree. Copies of the list
//! share all nodes. When an item is modified, only the shared nodes on the path to this item are
//! cloned. So a snapshot of a million keys costs only one pointer, and writes can continue while
//! the snapshot exists.
//!
//! The list does not sort its items. If the caller keeps them sorted, `partition_point`
//! finds the index of an item. Then the list works as a sorted map. The caller can also
//! count the items in a range without reading them.

mod splice;
mod totals;

use std::slice;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

/// The largest number of items in a node. So when the list is modified, at most this many items are
/// cloned on each level of the tree.
const WIDTH: usize = 32;
/// The threshold for merging tree nodes. If a node has at most this many items, it is merged with a
/// neighbour that has enough room.
const FEW: usize = WIDTH / 4;
/// The length of a jump in [`search`]: about the square root of `WIDTH`.
const STRIDE: usize = 6;

/// A list whose copies share their items.
#[derive(Clone, Debug)]
pub(crate) struct Sequence<T> {
    root: Arc<Node<T>>,
    len: usize,
}

#[derive(Debug)]
enum Node<T> {
    Leaf(Vec<T>),
    /// An inner node has at least one child, and each child has at least one item.
    Inner(Vec<Child<T>>),
}

#[derive(Clone, Debug)]
struct Child<T> {
    /// The first item in this child. A search uses it to choose a child without reading the
    /// child's node.
    first: T,
    len: usize,
    totals: Totals,
    node: Arc<Node<T>>,
}

/// The bytes and the newest revision of a subtree. 0 means unknown.
#[derive(Debug, Default)]
struct Totals([AtomicU64; 2]);

impl Clone for Totals {
    fn clone(&self) -> Self {
        Self(self.0.each_ref().map(|it| it.load(Relaxed).into()))
    }
}

impl<T> Default for Sequence<T> {
    fn default() -> Self {
        Self {
            root: Arc::new(Node::Leaf(Vec::new())),
            len: 0,
        }
    }
}

impl<T: Clone> Sequence<T> {
    // --- getters ---

    /// Number of items.
    pub(crate) fn len(&self) -> usize {
        self.len
    }

    /// The item at this index.
    pub(crate) fn get(&self, mut place: usize) -> Option<&T> {
        let mut node = self.root.as_ref();
        loop {
            match node {
                Node::Leaf(items) => return items.get(place),
                Node::Inner(children) => {
                    node = children[child_with(children, &mut place)].node.as_ref();
                }
            }
        }
    }

    /// The last item.
    pub(crate) fn last(&self) -> Option<&T> {
        self.get(self.len.checked_sub(1)?)
    }

    /// The index of the first item for which `is_before` is false, as in
    /// `slice::partition_point`. `is_before` must also be false for all later items.
    pub(crate) fn partition_point(&self, is_before: impl Fn(&T) -> bool) -> usize {
        let mut node = self.root.as_ref();
        let mut place = 0;
        loop {
            match node {
                Node::Leaf(items) => return place + search(items, &is_before),
                Node::Inner(children) => {
                    let behind = search(children, |child| is_before(&child.first));
                    let at = behind.saturating_sub(1);
                    place += children[..at].iter().map(|child| child.len).sum::<usize>();
                    node = children[at].node.as_ref();
                }
            }
        }
    }

    /// The items from this index to the end.
    pub(crate) fn iter_from(&self, mut place: usize) -> Iter<'_, T> {
        let mut above = Vec::new();
        let mut node = self.root.as_ref();
        loop {
            match node {
                Node::Leaf(items) => {
                    let leaf = items.get(place..).unwrap_or_default().iter();
                    return Iter { leaf, above };
                }
                Node::Inner(children) => {
                    let at = child_with(children, &mut place);
                    above.push(children[at + 1..].iter());
                    node = children[at].node.as_ref();
                }
            }
        }
    }

    // --- changes ---

    /// Adds an item after the last one.
    pub(crate) fn push(&mut self, item: T) {
        self.insert(self.len, item);
    }

    /// Inserts an item at this index. The index of each later item grows by 1.
    pub(crate) fn insert(&mut self, place: usize, item: T) {
        assert!(place <= self.len, "a list has no gaps");
        self.len += 1;
        let root = Arc::make_mut(&mut self.root);
        if let Some(right) = root.insert(place, item) {
            let left = std::mem::replace(root, Node::Leaf(Vec::new()));
            *root = Node::Inner(vec![Child::new(left), Child::new(right)]);
        }
    }

    /// Replaces the item at this index, and returns the old one.
    pub(crate) fn replace(&mut self, place: usize, item: T) -> T {
        assert!(place < self.len, "only an item can be replaced");
        Arc::make_mut(&mut self.root).replace(place, item)
    }

    /// Removes the item at this index. The index of each later item shrinks by 1.
    pub(crate) fn remove(&mut self, place: usize) -> T {
        assert!(place < self.len, "only an item can be removed");
        self.len -= 1;
        let root = Arc::make_mut(&mut self.root);
        let removed = root.remove(place);
        if let Node::Inner(children) = root
            && children.len() < 2
        {
            let only = children.pop();
            self.root = only.map_or_else(|| Self::default().root, |child| child.node);
        }
        removed
    }
}

impl<T: Clone> Node<T> {
    fn first(&self) -> &T {
        match self {
            Node::Leaf(items) => &items[0],
            Node::Inner(children) => &children[0].first,
        }
    }

    fn width(&self) -> usize {
        match self {
            Node::Leaf(items) => items.len(),
            Node::Inner(children) => children.len(),
        }
    }

    /// Adds an item. If the node is full, splits the node and returns the new right sibling.
    fn insert(&mut self, place: usize, item: T) -> Option<Node<T>> {
        match self {
            Node::Leaf(items) => add(items, place, item).map(Node::Leaf),
            Node::Inner(children) => {
                // Put the new item into the same node as its predecessor, and not into the next
                // node. This way, the nodes become completely full when items are added in order.
                let mut before = place.saturating_sub(1);
                let at = child_with(children, &mut before);
                let within = if place == 0 { 0 } else { before + 1 };
                let child = &mut children[at];
                if within == 0 {
                    child.first = item.clone();
                }
                child.len += 1;
                let right = Child::new(child.node_mut().insert(within, item)?);
                child.len -= right.len;
                add(children, at + 1, right).map(Node::Inner)
            }
        }
    }

    fn replace(&mut self, mut place: usize, item: T) -> T {
        match self {
            Node::Leaf(items) => std::mem::replace(&mut items[place], item),
            Node::Inner(children) => {
                let at = child_with(children, &mut place);
                let child = &mut children[at];
                if place == 0 {
                    child.first = item.clone();
                }
                child.node_mut().replace(place, item)
            }
        }
    }

    fn remove(&mut self, mut place: usize) -> T {
        match self {
            Node::Leaf(items) => items.remove(place),
            Node::Inner(children) => {
                let at = child_with(children, &mut place);
                let child = &mut children[at];
                let removed = child.node_mut().remove(place);
                child.len -= 1;
                if child.len == 0 {
                    children.remove(at);
                } else {
                    if place == 0 {
                        child.first = child.node.first().clone();
                    }
                    join(children, at);
                }
                removed
            }
        }
    }
}

/// Clones a node. Allocates the full capacity of the new vector immediately, because growing it in
/// steps would fragment the heap.
impl<T: Clone> Clone for Node<T> {
    fn clone(&self) -> Self {
        match self {
            Node::Leaf(items) => Node::Leaf(roomy(items.iter().cloned())),
            Node::Inner(children) => Node::Inner(roomy(children.iter().cloned())),
        }
    }
}

impl<T: Clone> Child<T> {
    fn new(node: Node<T>) -> Self {
        let len = match &node {
            Node::Leaf(items) => items.len(),
            Node::Inner(children) => children.iter().map(|child| child.len).sum(),
        };
        Self {
            first: node.first().clone(),
            len,
            totals: Totals::default(),
            node: Arc::new(node),
        }
    }

    fn node_mut(&mut self) -> &mut Node<T> {
        self.totals = Totals::default();
        Arc::make_mut(&mut self.node)
    }
}

/// The same as `slice::partition_point`, for the items of a node.
///
/// Each comparison reads a record that is rarely in the cache. A binary search waits for five such
/// reads in turn. This search jumps and then walks, so the processor can begin the next reads early.
fn search<U>(items: &[U], is_before: impl Fn(&U) -> bool) -> usize {
    let last_of_each = items.iter().skip(STRIDE - 1).step_by(STRIDE);
    let passed = STRIDE * last_of_each.take_while(|item| is_before(item)).count();
    let rest = items[passed..].iter().take(STRIDE - 1);
    passed + rest.take_while(|item| is_before(item)).count()
}

/// Returns the index of the child that contains the item at index `place`. Changes `place`
/// to the index within that child. If there is no such item, returns the last child.
fn child_with<T>(children: &[Child<T>], place: &mut usize) -> usize {
    let mut at = 0;
    while at + 1 < children.len() && *place >= children[at].len {
        *place -= children[at].len;
        at += 1;
    }
    at
}

fn roomy<U>(items: impl Iterator<Item = U>) -> Vec<U> {
    let mut list = Vec::with_capacity(WIDTH);
    list.extend(items);
    list
}

/// Inserts an item into the vector of a node. If the vector is full, splits it and returns
/// the new vector for the right sibling.
fn add<U>(list: &mut Vec<U>, place: usize, item: U) -> Option<Vec<U>> {
    if list.len() < WIDTH {
        list.reserve_exact(WIDTH - list.len());
        list.insert(place, item);
        return None;
    }
    if place == WIDTH {
        return Some(roomy(std::iter::once(item)));
    }
    let mut right = roomy(list.drain(WIDTH / 2..));
    match place.checked_sub(WIDTH / 2) {
        Some(place) => right.insert(place, item),
        None => list.insert(place, item),
    }
    Some(right)
}

/// Merges the child at index `at` with a neighbour. Does nothing if the child has more than `FEW`
/// items, or if the merged node would be too large.
fn join<T: Clone>(children: &mut Vec<Child<T>>, at: usize) {
    if children[at].node.width() > FEW {
        return;
    }
    let fit = |left: &usize| match children.get(*left..*left + 2) {
        Some([left, right]) => left.node.width() + right.node.width() <= WIDTH,
        _ => false,
    };
    let Some(left) = [at, at.saturating_sub(1)].into_iter().find(fit) else {
        return;
    };
    let right = children.remove(left + 1);
    let left = &mut children[left];
    left.len += right.len;
    let right = Arc::unwrap_or_clone(right.node);
    match (left.node_mut(), right) {
        (Node::Leaf(items), Node::Leaf(more)) => items.extend(more),
        (Node::Inner(children), Node::Inner(more)) => children.extend(more),
        _ => unreachable!("children of one node are of one height"),
    }
}

/// Builds the tree from the leaves to the root. This is much faster than inserting the
/// items one by one, because no search is needed.
impl<T: Clone> FromIterator<T> for Sequence<T> {
    fn from_iter<I: IntoIterator<Item = T>>(items: I) -> Self {
        Self::above(nodes(items, Node::Leaf))
    }
}

impl<T: Clone> Sequence<T> {
    /// The list with these leaves.
    fn above(mut level: Vec<Child<T>>) -> Self {
        while level.len() > 1 {
            level = nodes(level, Node::Inner);
        }
        level.pop().map_or_else(Self::default, |root| Self {
            root: root.node,
            len: root.len,
        })
    }
}

/// Builds one level of the tree: distributes the elements of `list` over new nodes. All new
/// nodes except the last node are full.
fn nodes<T: Clone, U>(
    list: impl IntoIterator<Item = U>,
    node: fn(Vec<U>) -> Node<T>,
) -> Vec<Child<T>> {
    let mut rest = list.into_iter().peekable();
    let mut nodes = Vec::new();
    while rest.peek().is_some() {
        nodes.push(Child::new(node(roomy(rest.by_ref().take(WIDTH)))));
    }
    nodes
}

impl<T: Clone + PartialEq> PartialEq for Sequence<T> {
    fn eq(&self, other: &Self) -> bool {
        let same = || self.iter_from(0).eq(other.iter_from(0));
        self.len == other.len && (Arc::ptr_eq(&self.root, &other.root) || same())
    }
}

impl<T: Clone + Eq> Eq for Sequence<T> {}

/// The items of a [`Sequence`], in their order.
#[derive(Debug)]
pub(crate) struct Iter<'a, T> {
    leaf: slice::Iter<'a, T>,
    /// For each level of the tree, the siblings that the iterator has not visited yet. The lowest
    /// level comes last.
    above: Vec<slice::Iter<'a, Child<T>>>,
}

impl<'a, T> Iterator for Iter<'a, T> {
    type Item = &'a T;

    fn next(&mut self) -> Option<&'a T> {
        loop {
            if let Some(item) = self.leaf.next() {
                return Some(item);
            }
            let Some(child) = self.above.last_mut()?.next() else {
                self.above.pop();
                continue;
            };
            match child.node.as_ref() {
                Node::Leaf(items) => self.leaf = items.iter(),
                Node::Inner(children) => self.above.push(children.iter()),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn check(list: &Sequence<u32>, model: &[u32]) {
        assert_eq!(list.len(), model.len());
        assert!(list.iter_from(0).eq(model));
        for place in [0, 1, model.len() / 2, model.len(), model.len() + 1] {
            assert_eq!(list.get(place), model.get(place));
            let rest = model.get(place..).unwrap_or_default();
            assert!(list.iter_from(place).eq(rest), "from {place}");
        }
        assert_eq!(list.last(), model.last());
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(64))]
        #[test]
        fn whatever_comes_and_goes_it_is_a_list_and_copies_stay_as_they_were(
            steps in prop::collection::vec((any::<prop::sample::Index>(), 0_u8..10), 1..3_000),
            filled in 0_u32..3_000,
            is_growing in any::<bool>(),
        ) {
            let mut model: Vec<u32> = (0..filled).collect();
            let mut list: Sequence<u32> = model.iter().copied().collect();
            let mut copies = Vec::new();
            for (number, (place, dice)) in (filled..).zip(&steps) {
                // The list first grows and then shrinks, or first shrinks and then grows.
                let first_half = (number - filled) as usize * 2 < steps.len();
                let grows = if first_half == is_growing { *dice < 8 } else { *dice < 2 };
                if grows {
                    let place = place.index(model.len() + 1);
                    list.insert(place, number);
                    model.insert(place, number);
                } else if !model.is_empty() {
                    let place = place.index(model.len());
                    if *dice == 9 {
                        let old = std::mem::replace(&mut model[place], number);
                        prop_assert_eq!(list.replace(place, number), old);
                    } else {
                        prop_assert_eq!(list.remove(place), model.remove(place));
                    }
                }
                if number % 500 == 0 {
                    copies.push((list.clone(), model.clone()));
                }
            }
            check(&list, &model);
            for (copy, model) in &copies {
                check(copy, model);
            }
        }

        #[test]
        fn a_spliced_list_has_the_new_items_and_can_be_changed_further(
            filled in prop_oneof![0_u32..70, 0_u32..3_000],
            splices in prop::collection::vec((any::<[prop::sample::Index; 2]>(), 0_u32..1_500), 1..5),
        ) {
            let mut model: Vec<u32> = (0..filled).collect();
            let mut list: Sequence<u32> = model.iter().copied().collect();
            for (ends, added) in splices {
                let [one, other] = ends.map(|it| it.index(model.len() + 1));
                let places = one.min(other)..one.max(other);
                let spliced = list.spliced(places.clone(), 0..added);
                check(&list, &model);
                list = spliced;
                model.splice(places.clone(), 0..added);
                list.insert(places.start, 7);
                model.insert(places.start, 7);
                prop_assert_eq!(list.remove(model.len() / 2), model.remove(model.len() / 2));
                check(&list, &model);
            }
        }

        #[test]
        fn the_place_of_a_number_is_found_among_sorted_ones(
            mut numbers in prop::collection::vec(0_u32..500, 0..2_000),
            wanted in 0_u32..510,
        ) {
            numbers.sort_unstable();
            let list: Sequence<u32> = numbers.iter().copied().collect();
            let is_before = |number: &u32| *number < wanted;
            prop_assert_eq!(list.partition_point(is_before), numbers.partition_point(is_before));
        }
    }

    #[test]
    fn items_that_come_in_order_fill_their_nodes() {
        let collected: Sequence<u32> = (0..100_000).collect();
        let mut pushed = Sequence::default();
        for number in 0..100_000 {
            pushed.push(number);
        }
        for list in [collected, pushed] {
            let mut leaves = 0;
            let mut next = vec![&list.root];
            while let Some(node) = next.pop() {
                match node.as_ref() {
                    Node::Leaf(_) => leaves += 1,
                    Node::Inner(children) => next.extend(children.iter().map(|child| &child.node)),
                }
            }
            assert_eq!(leaves, 100_000 / WIDTH);
        }
    }

    #[test]
    fn a_list_that_loses_everything_is_empty() {
        let mut list: Sequence<u32> = (0..5_000).collect();
        for number in 0..5_000 {
            assert_eq!(list.remove(0), number);
        }
        assert_eq!((list.len(), list.get(0), list.last()), (0, None, None));
        list.push(7);
        assert_eq!(list.get(0), Some(&7));
    }
}
