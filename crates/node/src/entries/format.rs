//! Format: how a record of the log stores changes of entries.
//!
//! A record is a list of changes. Each change has three parts: a byte for the kind of the change,
//! the length of the entry as four bytes (little-endian), and the entry itself, as the core encodes
//! it. If the change is a removal, the third part is a tombstone with the key and the version of
//! the removed entry.

use std::collections::{HashMap, HashSet};

use dui_core::{Entry, Version};

use super::log::END_OF_CHECKPOINT;

const KEPT: u8 = 1;
const REMOVED: u8 = 2;

const _: () = assert!(END_OF_CHECKPOINT[0] != KEPT && END_OF_CHECKPOINT[0] != REMOVED);

/// Adds an entry to a record.
pub(crate) fn keep(record: &mut Vec<u8>, entry: &Entry) {
    push(record, KEPT, entry);
}

/// Adds a change to a record. The change removes this version of the entry, and the older versions
/// that it has replaced.
pub(crate) fn remove(record: &mut Vec<u8>, entry: &Entry) {
    let name = Entry::tombstone(entry.key(), entry.version());
    push(record, REMOVED, &name);
}

/// Orders the changes of one batch. Each item has a removal, an entry to keep, or both in this
/// order, and belongs into one record.
///
/// A removal takes all lower versions before it along. So it must precede an entry that takes the
/// place of the removed one with a corrected, earlier timestamp. Other removals come last.
pub(crate) fn in_order<'a>(
    entries: &'a [Entry],
    removed: &'a [Entry],
) -> impl Iterator<Item = (Option<&'a Entry>, Option<&'a Entry>)> {
    let (mut before, mut last) = (HashMap::new(), Vec::new());
    if !removed.is_empty() {
        let keys: HashSet<&str> = entries.iter().map(Entry::key).collect();
        let names: HashSet<_> = entries.iter().map(Entry::name).collect();
        for entry in removed {
            let is_replaced = keys.contains(entry.key()) && !names.contains(&entry.name());
            if is_replaced && !before.contains_key(entry.key()) {
                before.insert(entry.key(), entry);
            } else {
                last.push((Some(entry), None));
            }
        }
    }
    let kept = entries
        .iter()
        .map(move |it| (before.remove(it.key()), Some(it)));
    kept.chain(last)
}

fn push(record: &mut Vec<u8>, change: u8, entry: &Entry) {
    let bytes = entry.as_bytes();
    record.push(change);
    record.extend_from_slice(&(bytes.len() as u32).to_le_bytes());
    record.extend_from_slice(bytes);
}

/// Rebuilds the entries by applying the records of the log in order.
#[derive(Debug, Default)]
pub(crate) struct Loader {
    /// All writes in their order, including older writes of the same key. The core later selects
    /// the newest write of each key. That is faster than using a map here.
    entries: Vec<Entry>,
    /// Maps each removed version of an entry to an index in `entries`. The index is the length of
    /// `entries` at the time of the removal. The removal applies only to the items before this
    /// index. This map stays small, because removals are rare.
    removed: HashMap<[u8; 24], usize>,
}

impl Loader {
    /// Applies a record.
    ///
    /// # Errors
    /// Returns a description of the defect if the record is invalid.
    pub(crate) fn take(&mut self, record: &[u8]) -> Result<(), &'static str> {
        let mut rest = record;
        while let Some((change, after)) = rest.split_first() {
            let (length, after) = after.split_first_chunk().ok_or("a length is cut short")?;
            let length = u32::from_le_bytes(*length) as usize;
            let (bytes, after) = after
                .split_at_checked(length)
                .ok_or("an entry is cut short")?;
            let entry =
                Entry::from_bytes(bytes).map_err(|_| "an entry that this dui cannot read")?;
            match *change {
                KEPT => self.entries.push(entry),
                REMOVED => drop(self.removed.insert(entry.name(), self.entries.len())),
                _ => return Err("a change that this dui does not know"),
            }
            rest = after;
        }
        Ok(())
    }

    /// Returns the loaded entries, without the removed ones. Call this after the last record.
    pub(crate) fn finish(self) -> Vec<Entry> {
        let Self {
            mut entries,
            removed,
        } = self;
        if removed.is_empty() {
            return entries;
        }
        // The log can still have the writes that a removed entry has replaced. They must go too.
        // Otherwise a deleted value would return when its tombstone is removed.
        let mut by_key: HashMap<String, Vec<(Version, usize)>> = HashMap::new();
        for entry in &entries {
            if let Some(until) = removed.get(&entry.name()) {
                let removals = by_key.entry(entry.key().to_owned()).or_default();
                removals.push((entry.version(), *until));
            }
        }
        let mut index = 0;
        entries.retain(|entry| {
            index += 1;
            let mut removals = by_key.get(entry.key()).into_iter().flatten();
            !removals.any(|(version, until)| index <= *until && entry.version() <= *version)
        });
        entries
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use dui_core::{NodeId, Timestamp};

    use super::*;

    fn entry(key: &str, at: u64) -> Entry {
        let version = Version {
            timestamp: Timestamp(at),
            origin: NodeId(1),
        };
        Entry::value_of(key, version, b"value", None, None)
    }

    #[test]
    fn a_removal_takes_this_write_away_and_no_other() {
        let mut record = Vec::new();
        keep(&mut record, &entry("a", 1));
        keep(&mut record, &entry("b", 1));
        remove(&mut record, &entry("a", 1));
        remove(&mut record, &entry("b", 2));
        let mut loader = Loader::default();
        loader.take(&record).unwrap();
        // Store the removed entry again. This happens if another node still had the entry after a
        // partition, and sent it back.
        let mut later = Vec::new();
        keep(&mut later, &entry("a", 1));
        loader.take(&later).unwrap();
        assert_eq!(loader.finish(), [entry("b", 1), entry("a", 1)]);
    }

    #[test]
    fn a_replaced_write_does_not_return_when_its_successor_is_removed() {
        let tombstone = Entry::tombstone("a", entry("a", 2).version());
        for successor in [tombstone, entry("a", 2)] {
            let mut record = Vec::new();
            keep(&mut record, &entry("a", 1));
            keep(&mut record, &successor);
            // In one batch, a new write comes before the removals.
            keep(&mut record, &entry("a", 3));
            remove(&mut record, &successor);
            let mut loader = Loader::default();
            loader.take(&record).unwrap();
            assert_eq!(loader.finish(), [entry("a", 3)]);
        }
    }

    #[test]
    fn an_entry_with_a_corrected_timestamp_outlives_the_removal_of_the_wrong_one() {
        let mut record = Vec::new();
        keep(&mut record, &entry("a", 8));
        keep(&mut record, &entry("a", 9));
        let entries = [entry("a", 3), entry("a", 2), entry("b", 4), entry("b", 5)];
        for (removed, kept) in in_order(&entries, &[entry("a", 9), entry("b", 5)]) {
            removed.inspect(|it| remove(&mut record, it));
            kept.inspect(|it| keep(&mut record, it));
        }
        let mut loader = Loader::default();
        loader.take(&record).unwrap();
        assert_eq!(loader.finish(), [entry("a", 3), entry("a", 2)]);
    }

    #[test]
    fn what_is_no_record_is_refused() {
        let mut record = Vec::new();
        keep(&mut record, &entry("a", 1));
        for length in 1..record.len() {
            Loader::default().take(&record[..length]).unwrap_err();
        }
        let mut strange = record.clone();
        strange[0] = 9;
        Loader::default().take(&strange).unwrap_err();
        let mut strange = record;
        strange[5] = 99;
        Loader::default().take(&strange).unwrap_err();
    }
}
