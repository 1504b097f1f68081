//! Splice: replaces a range of a list in one pass.
//!
//! The leaves outside of the range are shared with the old list. Only the levels above them are
//! built anew, so the time grows with the new items, and with a 32nd of the others.

use std::ops::Range;

use super::{Child, Node, Sequence, nodes};

impl<T: Clone> Sequence<T> {
    /// This list, with `items` instead of those at `places`.
    pub(crate) fn spliced(&self, places: Range<usize>, items: impl Iterator<Item = T>) -> Self {
        let (mut before, mut after) = (Vec::new(), Vec::new());
        self.root.leaves_around(0, &places, &mut before, &mut after);
        let len = |leaves: &[Child<T>]| leaves.iter().map(|it| it.len).sum::<usize>();
        let (start, end) = (len(&before), self.len - len(&after));
        let head = self.iter_from(start).take(places.start - start);
        let tail = self.iter_from(places.end).take(end - places.end);
        before.extend(nodes(
            head.cloned().chain(items).chain(tail.cloned()),
            Node::Leaf,
        ));
        before.extend(after);
        Self::above(before)
    }
}

impl<T: Clone> Node<T> {
    /// Collects the leaves that end before `places`, and those that begin behind them. `start` is
    /// the place of this node's first item.
    fn leaves_around(
        &self,
        mut start: usize,
        places: &Range<usize>,
        before: &mut Vec<Child<T>>,
        after: &mut Vec<Child<T>>,
    ) {
        let Self::Inner(children) = self else {
            return;
        };
        for child in children {
            match *child.node {
                Self::Inner(_) => child.node.leaves_around(start, places, before, after),
                Self::Leaf(_) if start + child.len <= places.start => before.push(child.clone()),
                Self::Leaf(_) if start >= places.end => after.push(child.clone()),
                Self::Leaf(_) => {}
            }
            start += child.len;
        }
    }
}
