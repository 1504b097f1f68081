//! Table: a map by name whose copies share their rows, so that a change copies few of them.

use std::sync::Arc;

use crate::sequence::Sequence;

#[derive(Clone, PartialEq, Eq)]
pub(super) struct Table<T: Clone>(Sequence<(Arc<str>, T)>);

impl<T: Clone> Default for Table<T> {
    fn default() -> Self {
        Self(Sequence::default())
    }
}

impl<T: Clone> Table<T> {
    pub(super) fn is_empty(&self) -> bool {
        self.0.len() == 0
    }

    pub(super) fn names(&self) -> impl Iterator<Item = &Arc<str>> {
        self.0.iter_from(0).map(|row| &row.0)
    }

    pub(super) fn values(&self) -> impl Iterator<Item = &T> {
        self.0.iter_from(0).map(|row| &row.1)
    }

    pub(super) fn get(&self, name: &str) -> Option<&T> {
        self.get_key_value(name).map(|row| &row.1)
    }

    pub(super) fn get_key_value(&self, name: &str) -> Option<&(Arc<str>, T)> {
        self.0.get(self.place(name)).filter(|row| *row.0 == *name)
    }

    pub(super) fn insert(&mut self, name: Arc<str>, value: T) -> Option<T> {
        let old = self.remove(&name);
        self.0.insert(self.place(&name), (name, value));
        old
    }

    pub(super) fn remove(&mut self, name: &str) -> Option<T> {
        self.get(name)?;
        Some(self.0.remove(self.place(name)).1)
    }

    fn place(&self, name: &str) -> usize {
        self.0.partition_point(|row| *row.0 < *name)
    }
}
