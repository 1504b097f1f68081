//! Store: the entries that a node holds, and the order of their keys.
//!
//! One tree contains all entries, sorted by name (a hash of the key, then a hash of the version).
//! This tree also stores the fingerprints that nodes use to compare their entries. The store uses
//! this tree to read or write a single key, because searching for a hash is much faster than
//! searching for a string. A second tree contains the keys of all values, sorted by key, and is
//! used for listings. Overwriting an existing value does not change the second tree.
//!
//! A delete leaves a tombstone, and an expiry leaves a similar marker, called a stub. Tombstones
//! and stubs are included in fingerprints, like values. Every node refuses writes that are older
//! than a fixed limit. When a tombstone or stub becomes older than this limit, it is no longer
//! needed and is dropped.
//!
//! The expiry of a ttl is not a write. Each node detects the expiry of an entry independently. The
//! node uses the hybrid logical clock, which shows almost the same time on all nodes.

mod keys;

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use super::held::{Cost, Held, Origins};
use super::steady::Jump;
use crate::clock::Timestamp;
use crate::entry::{Entry, Kind, names_of};
use crate::reconcile::{HIGHEST, Key, LOWEST, Set, Tree};
use keys::Keys;

/// Maps the name of a value to the delay of its expiry, in ms. The delay compensates for clock
/// jumps.
type Spared = BTreeMap<Key, u64>;

/// See the [module](self).
#[derive(Debug)]
pub(crate) struct Store {
    /// All entries, by name. The tree also tracks when each value expires, and when each tombstone
    /// or stub (the marker of an expired value) must be dropped.
    by_name: Tree<Held>,
    /// The keys of values.
    keys: Keys,
    /// The ids of the nodes that wrote the packed entries.
    origins: Origins,
    cost: Cost,
    /// Values whose expiry was postponed because of a clock jump; see
    /// [`steady`](super::steady).
    spared: Spared,
    life_ms: u64,
    /// An upper bound for the timestamps of all entries. The bound does not decrease when the
    /// newest entry is removed.
    latest: Timestamp,
}

/// The result of a search for a key. It is valid until the store changes.
#[derive(Debug)]
pub(crate) struct Found {
    /// The lowest name that an entry with the searched key can have. A name is a hash of the key,
    /// followed by a hash of the version.
    lowest: Key,
    /// The stored entry for the key, with its name. The entry may be a tombstone.
    held: Option<(Key, Entry)>,
}

impl Found {
    /// Returns the stored entry for the key. The entry may be a tombstone.
    pub(crate) fn entry(&self) -> Option<&Entry> {
        self.held.as_ref().map(|(_, entry)| entry)
    }

    /// Computes the name of `entry`, which must have the key that was searched for.
    pub(crate) fn name_of(&self, entry: &Entry) -> Key {
        entry.name_within(self.lowest)
    }
}

/// The result of merging an entry.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Merged {
    /// The store has accepted the entry. `now` is the stored entry, and `before` is the
    /// entry that it replaced.
    News { now: Entry, before: Option<Entry> },
    /// The store has ignored the entry. Either the store has the same or a newer entry for
    /// this key, or the entry is too old.
    Old,
}

/// A change that the store makes because an entry has expired or is too old.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Due {
    /// A value has expired, and was replaced with this stub (a marker similar to a tombstone).
    Expired(Entry),
    /// This marker of a deleted or expired value was dropped.
    Gone(Entry),
}

impl Store {
    /// Creates an empty store. Tombstones are kept for `tombstone_life`.
    pub(crate) fn new(tombstone_life: Duration) -> Self {
        Self {
            by_name: Tree::default(),
            keys: Keys::from_sorted(&[]),
            origins: Origins::default(),
            cost: Cost::default(),
            spared: Spared::new(),
            life_ms: tombstone_life.as_millis() as u64,
            latest: Timestamp(0),
        }
    }

    /// Loads all entries of a data directory in one step. `entries` does not have to be sorted.
    pub(crate) fn load(&mut self, entries: Vec<Entry>) {
        // Pack the entries in the order of their allocation, so that their memory is soon reused.
        let all = entries.into_iter().chain(self.drain()).map(|entry| {
            self.cost = self.cost + Cost::of(&entry);
            (entry.name(), self.origins.hold(&entry))
        });
        let mut named: Vec<(Key, Held)> = all.collect();
        named.sort_unstable_by(|(_, one), (_, other)| one.key_bytes().cmp(other.key_bytes()));
        named.dedup_by(|next, kept| {
            if next.1.key_bytes() != kept.1.key_bytes() {
                return false;
            }
            let (mut loser, other) = (next.1.entry(&self.origins), kept.1.entry(&self.origins));
            if loser.beats(&other) {
                std::mem::swap(next, kept);
                loser = other;
            }
            self.release(&next.0, &next.1, &loser);
            true
        });
        let all = named.iter().map(|(_, held)| held);
        self.latest = all.clone().map(Held::timestamp).max().unwrap_or_default();
        let values = all.filter(|held| held.is_value());
        let keys = values.filter_map(|held| str::from_utf8(held.key_bytes()).ok());
        self.keys = Keys::from_sorted(&keys.collect::<Vec<_>>());
        named.sort_unstable_by_key(|(name, _)| *name);
        named.dedup_by_key(|(name, _)| *name);
        self.by_name = Tree::from_sorted(named);
        // No entry is due at time 0. This call only makes the tree compute the next due time.
        self.due_by(0, usize::MAX);
    }

    /// Removes all entries, and returns them.
    pub(crate) fn drain(&mut self) -> Vec<Entry> {
        let all = self.span(&LOWEST, &HIGHEST);
        let all = all.map(|(_, entry)| entry).collect();
        *self = Self::new(Duration::from_millis(self.life_ms));
        all
    }

    // --- getters ---

    /// Returns the stored entry for a key. The entry may be a tombstone.
    pub(crate) fn get(&self, key: &str) -> Option<Entry> {
        self.search(key.as_bytes()).held.map(|(_, entry)| entry)
    }

    /// Looks up a key. The result is needed to [`merge`](Self::merge) an entry.
    pub(crate) fn search(&self, key: &[u8]) -> Found {
        self.search_among(&names_of(key), key)
    }

    /// Like [`Self::search`], for a caller that has already computed [`names_of`] the key.
    pub(crate) fn search_among(&self, names: &(Key, Key), key: &[u8]) -> Found {
        let held = self.find(names, key);
        let held = held.map(|(name, held)| (*name, held.entry(&self.origins)));
        let lowest = names.0;
        Found { lowest, held }
    }

    /// Makes the next searches among these names faster; see [`Tree::preload`].
    pub(crate) fn preload(&self, names: &[(Key, Key)]) {
        let names = names.iter().map(|(lowest, _)| *lowest);
        let last_byte = |held: &Held| held.key_bytes().last().copied();
        self.by_name.preload(names, last_byte);
    }

    /// The entry with this name.
    pub(crate) fn named(&self, name: &Key) -> Option<Entry> {
        let found = self.by_name.get(name);
        found.map(|held| held.entry(&self.origins))
    }

    /// Whether the store has the entry with this name.
    pub(crate) fn has(&self, name: &Key) -> bool {
        self.by_name.get(name).is_some()
    }

    /// All names, with fingerprints.
    pub(crate) fn names(&self) -> &impl Set {
        &self.by_name
    }

    /// The entries whose names are in this span, in ascending order.
    pub(crate) fn span(&self, lo: &Key, hi: &Key) -> impl Iterator<Item = (Key, Entry)> {
        let held = self.by_name.range(lo, hi);
        held.map(|(name, held)| (*name, held.entry(&self.origins)))
    }

    /// Returns the entries whose timestamp is later than `ms`. This scans all entries.
    pub(crate) fn ahead_of(&self, ms: u64) -> Vec<Entry> {
        let ahead = |(_, entry): &(Key, Entry)| entry.version().timestamp.ms() > ms;
        let ahead = self.span(&LOWEST, &HIGHEST).filter(ahead);
        ahead.map(|(_, entry)| entry).collect()
    }

    /// Lists the values whose key begins with `prefix`, in key order. The list starts after
    /// the key `after`. It includes only entries for which `live` returns `true`.
    pub(crate) fn list(
        &self,
        live: impl Fn(&Entry) -> bool,
        prefix: &str,
        after: Option<&str>,
        limit: usize,
    ) -> Vec<Entry> {
        self.keys(prefix, after)
            .filter_map(|key| self.get(&key))
            .filter(|entry| live(entry))
            .take(limit)
            .collect()
    }

    /// The keys of values, in order, that begin with `prefix` and come after `after`. A value may
    /// have just expired.
    pub(crate) fn keys<'a>(
        &'a self,
        prefix: &'a str,
        after: Option<&str>,
    ) -> impl Iterator<Item = String> + use<'a> {
        let start = after.unwrap_or_default().max(prefix);
        let mut keys = self.keys.starting_at(start).peekable();
        keys.next_if(|key| Some(key.as_str()) == after);
        keys.take_while(move |key| key.starts_with(prefix))
    }

    /// The store's own copy of a key.
    pub(crate) fn held_key(&self, key: &str) -> Option<&str> {
        let (_, held) = self.find(&names_of(key.as_bytes()), key.as_bytes())?;
        str::from_utf8(held.key_bytes()).ok()
    }

    /// All entries and tombstones whose name comes after `after`, in the order
    /// of names.
    pub(crate) fn contents(&self, after: Option<&Key>, limit: usize) -> Vec<Entry> {
        let all = self.span(after.unwrap_or(&LOWEST), &HIGHEST);
        let rest = all.filter(|(name, _)| Some(name) != after);
        rest.map(|(_, entry)| entry).take(limit).collect()
    }

    /// The number of values. The count can include values that have just expired.
    pub(crate) fn live(&self) -> usize {
        self.keys.len()
    }

    /// Number of entries, including the markers of deleted and expired values.
    pub(crate) fn len(&self) -> usize {
        self.by_name.len()
    }

    /// Memory of all entries.
    pub(crate) fn cost(&self) -> Cost {
        let origins = Cost {
            values: 0,
            tombstones: self.origins.bytes(),
        };
        self.cost + origins
    }

    /// Returns an upper bound for the timestamps of all entries.
    pub(crate) fn latest(&self) -> Timestamp {
        self.latest
    }

    /// How long a tombstone is kept.
    pub(crate) fn life_ms(&self) -> u64 {
        self.life_ms
    }

    /// Fingerprint of all entries, or 0 if there are none.
    pub(crate) fn fingerprint(&self) -> u64 {
        self.by_name.print().sum
    }

    /// A lower bound for the next time at which an entry expires or must be dropped, in ms of the
    /// hybrid clock.
    pub(crate) fn due_ms(&self) -> Option<u64> {
        self.by_name.due_ms()
    }

    // --- changes ---

    /// Stores an entry if it is newer than the stored entry for its key. `found` is the
    /// result of `search` for this key.
    pub(crate) fn merge(&mut self, at_ms: u64, found: Found, entry: Entry) -> Merged {
        if self.is_outlived(at_ms, &entry) {
            return Merged::Old;
        }
        if found.entry().is_some_and(|held| !entry.beats(held)) {
            return Merged::Old;
        }
        let ran_out = entry.kind() == Kind::Value && !entry.is_live(at_ms);
        let now = if ran_out { entry.expired() } else { entry };
        let before = self.place(found, &now);
        Merged::News { now, before }
    }

    /// Replaces the stored entry for the key of `entry`, even if the stored entry is
    /// newer.
    pub(crate) fn put_in_place(&mut self, entry: Entry) {
        let found = self.search(entry.key_bytes());
        self.place(found, &entry);
    }

    /// Computes [`Self::latest`] anew, after entries have got earlier timestamps.
    pub(crate) fn find_latest(&mut self) {
        let all = self.span(&LOWEST, &HIGHEST);
        let latest = all.map(|(_, entry)| entry.version().timestamp).max();
        self.latest = latest.unwrap_or_default();
    }

    /// Replaces each expired value with a marker (a stub), and drops old tombstones and stubs.
    /// Makes at most `most` changes. `at_ms` is the current time.
    pub(crate) fn tend(&mut self, at_ms: u64, most: usize) -> VecDeque<Due> {
        let mut done = VecDeque::new();
        // Repeat until nothing is due. If a value expired long ago, the stub that replaces the
        // value is already too old. The next iteration then drops the stub.
        while let due = self.due_by(at_ms, most - done.len())
            && !due.is_empty()
        {
            done.extend(due.into_iter().filter_map(|(_, name)| self.pass(name)));
        }
        done
    }

    // --- jumps of the clock ---

    /// Whether an entry of this store has a readable value at this time.
    pub(crate) fn is_live(&self, at_ms: u64, entry: &Entry) -> bool {
        entry.is_live(at_ms)
            || entry.kind() == Kind::Value && entry.is_live(self.time_of(at_ms, entry))
    }

    /// Returns the time to compare with this entry's expiry time. Normally this is the current time
    /// `at_ms`. If clock jumps have postponed the expiry, the postponement is subtracted.
    pub(crate) fn time_of(&self, at_ms: u64, entry: &Entry) -> u64 {
        if self.spared.is_empty() {
            return at_ms;
        }
        at_ms.saturating_sub(self.spared_ms(&entry.name()))
    }

    fn spared_ms(&self, name: &Key) -> u64 {
        self.spared.get(name).copied().unwrap_or(0)
    }

    /// Handles a clock jump. A forward jump postpones the expiry of existing values by
    /// the length of the jump. A backward jump reduces such a postponement.
    pub(crate) fn spare(&mut self, jump: Jump) {
        let by_ms = jump.by_ms.unsigned_abs();
        let values = self.by_name.range(&LOWEST, &HIGHEST);
        let values = values.filter(|(_, held)| held.is_value());
        let values = values
            .filter_map(|(name, held)| Some((*name, held.due_ms(self.life_ms)?, held.timestamp())));
        let before = values.filter(|(.., stamped)| stamped.ms() <= jump.stamped_ms);
        let before: Vec<(Key, u64)> = before.map(|(name, due_ms, _)| (name, due_ms)).collect();
        for (name, expires_ms) in before {
            let before_ms = self.spared_ms(&name);
            let after_ms = if jump.by_ms > 0 {
                before_ms.saturating_add(by_ms)
            } else {
                before_ms.saturating_sub(by_ms)
            };
            if after_ms == 0 {
                self.spared.remove(&name);
            } else {
                self.spared.insert(name, after_ms);
            }
            let due_ms = expires_ms.saturating_add(after_ms);
            self.by_name.note_due(&name, due_ms);
        }
    }

    // --- helpers ---

    fn find(&self, (lowest, highest): &(Key, Key), key: &[u8]) -> Option<(&Key, &Held)> {
        // Normally all entries in this range of names have the same key. But two keys can have the
        // same hash, so compare the key itself, too.
        let mut named = self.by_name.range(lowest, highest);
        named.find(|(_, held)| held.key_bytes() == key)
    }

    /// Handles an entry that has reached its due time. A value is replaced with an expiry marker (a
    /// stub). A tombstone or stub is removed.
    fn pass(&mut self, name: Key) -> Option<Due> {
        let entry = self.named(&name)?;
        if entry.kind() == Kind::Value {
            let stub = entry.expired();
            self.put_in_place(stub.clone());
            return Some(Due::Expired(stub));
        }
        let gone = self.by_name.remove(&name)?;
        self.release(&name, &gone, &entry);
        Some(Due::Gone(entry))
    }

    /// Finds the entries that must expire or be dropped at or before `at_ms`. Returns the due time
    /// and the name of up to `most` entries, sorted by due time.
    fn due_by(&mut self, at_ms: u64, most: usize) -> Vec<(u64, Key)> {
        let life_ms = self.life_ms;
        let spared = &self.spared;
        let due_of = |name: &Key, held: &Held| {
            let due_ms = held.due_ms(life_ms)?;
            let spared_ms = spared.get(name).copied().unwrap_or(0);
            Some(due_ms.saturating_add(spared_ms))
        };
        let mut due = self.by_name.due_by(at_ms, most, due_of);
        due.sort_unstable();
        due
    }

    /// Stores `entry` in place of the entry in `found`. Returns the replaced entry.
    fn place(&mut self, found: Found, entry: &Entry) -> Option<Entry> {
        let name = found.name_of(entry);
        let (held, unpacked) = found.held.unzip();
        self.cost = self.cost + Cost::of(entry);
        self.latest = self.latest.max(entry.version().timestamp);
        let item = self.origins.hold(entry);
        let due_ms = item.due_ms(self.life_ms);
        let before = match held {
            Some(held) => self.by_name.replace(&held, name, item),
            None => self.by_name.insert(name, item),
        };
        if let Some(due_ms) = due_ms {
            self.by_name.note_due(&name, due_ms);
        }
        let replaced = held.unwrap_or(name);
        let before = before.map(|before| {
            let unpacked = unpacked.unwrap_or_else(|| before.entry(&self.origins));
            self.release(&replaced, &before, &unpacked);
            unpacked
        });
        let is_value = |entry: &Entry| entry.kind() == Kind::Value;
        match (before.as_ref().is_some_and(is_value), is_value(entry)) {
            (true, false) => self.keys.remove(entry.key()),
            (false, true) => self.keys.insert(entry.key()),
            (true, true) | (false, false) => {}
        }
        before
    }

    /// Removes the traces of an entry that has left the tree.
    fn release(&mut self, name: &Key, held: &Held, unpacked: &Entry) {
        self.origins.release(held);
        self.cost = self.cost - Cost::of(unpacked);
        self.spared.remove(name);
    }

    /// Whether the entry is so old that every node refuses it.
    fn is_outlived(&self, at_ms: u64, entry: &Entry) -> bool {
        self.end_of(entry).is_some_and(|end_ms| end_ms <= at_ms)
    }

    /// The time in ms at which the entry is dropped completely, including its deletion or expiry
    /// marker. `None` for a value without a ttl.
    fn end_of(&self, entry: &Entry) -> Option<u64> {
        let expires_ms = entry.expires_ms();
        let ends_ms = match entry.kind() {
            Kind::Value => expires_ms,
            Kind::Tombstone | Kind::Expired => {
                Some(expires_ms.unwrap_or(entry.version().timestamp.ms()))
            }
        };
        ends_ms.map(|ends_ms| ends_ms.saturating_add(self.life_ms))
    }
}

#[cfg(test)]
mod jumps;
#[cfg(test)]
mod tests;
