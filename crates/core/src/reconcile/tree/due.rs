//! Due: finds the items whose deadline has passed, without a second index.
//!
//! Each branch stores a lower bound for the due times of its items. A new item lowers the bounds on
//! its path from the root. If an item is removed or postponed, the bounds do not change. So a bound
//! may be too early, but never too late. A search visits only the branches whose bound is not in
//! the future, and corrects their bounds. A separate ordered set of due times would need another 45
//! bytes for each item.

use super::{Child, Key, NEVER, Node, Tree, child_of};

impl<V> Tree<V> {
    /// Returns a lower bound for the due times of all items, or `None` if no item has a
    /// due time.
    pub fn due_ms(&self) -> Option<u64> {
        (self.due_ms != NEVER).then_some(self.due_ms)
    }

    /// Records the due time of the item with this key. Call this method after each insertion.
    pub fn note_due(&mut self, key: &Key, due_ms: u64) {
        self.due_ms = self.due_ms.min(due_ms);
        let mut node = &mut self.root;
        while let Node::Inner(children) = node {
            let place = child_of(children, key);
            let child = &mut children[place];
            child.due_ms = child.due_ms.min(due_ms);
            node = &mut child.node;
        }
    }

    /// Returns at most `most` items that are due at `at_ms`, each as its due time and its
    /// key. `due_of` computes when an item is due. The caller must replace or remove each
    /// returned item, because the tree does not return it again.
    pub fn due_by(
        &mut self,
        at_ms: u64,
        most: usize,
        due_of: impl Fn(&Key, &V) -> Option<u64>,
    ) -> Vec<(u64, Key)> {
        let mut found = Vec::new();
        if self.due_ms <= at_ms {
            self.due_ms = self.root.due_by(at_ms, most, &due_of, &mut found);
        }
        found
    }
}

impl<V> Node<V> {
    /// Appends each due item to the list `found`. Returns a lower bound for the due times of the
    /// remaining items.
    fn due_by(
        &mut self,
        at_ms: u64,
        most: usize,
        due_of: &impl Fn(&Key, &V) -> Option<u64>,
        found: &mut Vec<(u64, Key)>,
    ) -> u64 {
        let mut rest_ms = NEVER;
        match self {
            Node::Leaf(items) => {
                for (key, value) in items {
                    match due_of(key, value) {
                        Some(due_ms) if due_ms <= at_ms && found.len() < most => {
                            found.push((due_ms, *key));
                        }
                        Some(due_ms) => rest_ms = rest_ms.min(due_ms),
                        None => {}
                    }
                }
            }
            Node::Inner(children) => {
                for Child { due_ms, node, .. } in children {
                    if *due_ms <= at_ms && found.len() < most {
                        *due_ms = node.due_by(at_ms, most, due_of, found);
                    }
                    rest_ms = rest_ms.min(*due_ms);
                }
            }
        }
        rest_ms
    }
}
