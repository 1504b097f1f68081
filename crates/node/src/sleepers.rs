//! Sleepers: the waiting readers of the history that want only some keys and some user events.
//!
//! There can be thousands. A change of an entry finds those that want it, and visits no other.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::ops::Bound::{Included, Unbounded};

/// What the text of an event is.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Topic {
    Key,
    UserEvent,
}

/// For each [`Topic`], how the wanted texts begin.
pub(crate) type Prefixes = [Option<Vec<u8>>; 2];

#[derive(Debug)]
pub(crate) struct Sleepers<T> {
    all: HashMap<u64, (Prefixes, T)>,
    by_prefix: [BTreeMap<Vec<u8>, BTreeSet<u64>>; 2],
}

impl<T> Default for Sleepers<T> {
    fn default() -> Self {
        Self {
            all: HashMap::new(),
            by_prefix: Default::default(),
        }
    }
}

impl<T> Sleepers<T> {
    pub(crate) fn get(&mut self, reader: u64) -> Option<&mut T> {
        self.all.get_mut(&reader).map(|it| &mut it.1)
    }

    pub(crate) fn add(&mut self, reader: u64, prefixes: Prefixes, sleeper: T) {
        for (index, prefix) in self.by_prefix.iter_mut().zip(&prefixes) {
            if let Some(prefix) = prefix {
                index.entry(prefix.clone()).or_default().insert(reader);
            }
        }
        self.all.insert(reader, (prefixes, sleeper));
    }

    pub(crate) fn remove(&mut self, reader: u64) -> Option<T> {
        let (prefixes, sleeper) = self.all.remove(&reader)?;
        for (index, prefix) in self.by_prefix.iter_mut().zip(prefixes) {
            if let Some(prefix) = prefix
                && let Some(readers) = index.get_mut(&prefix)
                && readers.remove(&reader)
                && readers.is_empty()
            {
                index.remove(&prefix);
            }
        }
        Some(sleeper)
    }

    pub(crate) fn take_all(&mut self) -> Vec<T> {
        std::mem::take(self)
            .all
            .into_values()
            .map(|it| it.1)
            .collect()
    }

    /// Removes those whose prefix begins `text`.
    pub(crate) fn take(&mut self, topic: Topic, mut text: &[u8]) -> Vec<T> {
        let mut found = Vec::new();
        // Each prefix of a text also begins the nearest key below that text.
        while let Some((nearest, readers)) = self.by_prefix[topic as usize]
            .range::<[u8], _>((Unbounded, Included(text)))
            .next_back()
        {
            text = &text[..nearest
                .iter()
                .zip(text)
                .take_while(|(one, other)| one == other)
                .count()];
            if nearest == text {
                found.extend(readers.clone().into_iter().filter_map(|it| self.remove(it)));
            }
        }
        found
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_text_finds_exactly_its_prefixes_and_nothing_stays_behind() {
        let texts = ["", "a", "aa", "aab", "ab", "abc", "b", "ba"];
        for (chosen, text) in (0..256).flat_map(|it| texts.map(|text| (it, text))) {
            let mut sleepers = Sleepers::default();
            let all = (0..).zip(texts).filter(|it| chosen >> it.0 & 1 == 1);
            for (reader, it) in all.clone() {
                sleepers.add(reader, [Some(it.into()), Some(Vec::new())], it);
            }
            let (wanted, others): (Vec<_>, Vec<_>) =
                all.map(|it| it.1).partition(|it| text.starts_with(it));
            assert!(
                sleepers
                    .take(Topic::Key, text.as_bytes())
                    .iter()
                    .rev()
                    .eq(&wanted)
            );
            assert_eq!(sleepers.take(Topic::UserEvent, b"any"), others);
            assert!(sleepers.by_prefix.iter().all(BTreeMap::is_empty));
        }
    }
}
