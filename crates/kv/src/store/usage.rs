//! Usage: which keys and leases use the store. The time of each answer hardly grows with its size.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use super::Store;
use crate::auth::{KeySet, Span};
use crate::sequence::Sequence;

/// A prefix is found if it has at least one part in so many of all bytes.
const PROBES: u64 = 256;
const PREFIX_BYTES_MAX: usize = 128;

/// Keys at the newest revision.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Prefix {
    pub prefix: Vec<u8>,
    pub keys: u64,
    pub bytes: u64,
}

/// The size of `keys`, without their history.
pub fn bytes_of(store: &Store, keys: &KeySet) -> u64 {
    let all = &store.versions;
    keys.spans()
        .iter()
        .map(|it| all.current().bytes(all.places(it.keys())))
        .sum()
}

/// The large prefixes within `readable`, the largest first. Each ends at the first or second slash,
/// or is a range of `readable`.
pub fn largest_prefixes(store: &Store, readable: &KeySet) -> Vec<Prefix> {
    let all = store.versions.current();
    let starts = readable.spans().into_iter().map(|it| it.start);
    let mut names = BTreeSet::from_iter(starts.take(PROBES as usize));
    let total = all.bytes(0..all.len());
    let found = (0..PROBES).filter_map(|probe| all.at_byte(total * probe / PROBES));
    for record in found.chain(spaced(all, PROBES as usize).map(|it| it.0)) {
        let key = &record.key()[..record.key().len().min(PREFIX_BYTES_MAX)];
        let mut ends = (2..=key.len()).filter(|end| key[end - 1] == b'/');
        names.insert(key[..ends.next().unwrap_or(key.len())].into());
        names.extend(ends.next().map(|end| key[..end].into()));
    }
    let measured = names.into_iter().rev().filter_map(|prefix| {
        let span = Span::prefix(&prefix);
        let places = store.versions.places(span.keys());
        let (keys, bytes) = (places.len() as u64, all.bytes(places));
        (keys > 0 && readable.covers(span.keys())).then_some(Prefix {
            prefix,
            keys,
            bytes,
        })
    });
    let mut largest = Vec::from_iter(measured);
    largest
        .dedup_by(|short, long| long.prefix.starts_with(&short.prefix) && long.keys == short.keys);
    largest.reverse();
    largest.sort_by_key(|it| Reverse(it.bytes));
    largest
}

pub fn session_count(store: &Store) -> usize {
    store.consul.sessions.len()
}

/// The ids of at most `most` leases, each with the number of leases that it stands for.
pub fn some_leases(store: &Store, most: usize) -> Vec<(i64, u64)> {
    spaced(store.leases.all(), most)
        .map(|(it, weight)| (it.id, weight))
        .collect()
}

/// The same for the leases of sessions.
pub fn some_sessions(store: &Store, most: usize) -> Vec<(i64, u64)> {
    spaced(&store.consul.sessions, most)
        .map(|(it, weight)| (it.lease, weight))
        .collect()
}

/// Evenly spaced items, each with the distance to the next.
pub(super) fn spaced<T: Clone>(all: &Sequence<T>, most: usize) -> impl Iterator<Item = (&T, u64)> {
    let step = all.len().div_ceil(most).max(1);
    let places = (0..all.len()).step_by(step);
    places.filter_map(move |at| Some((all.get(at)?, step.min(all.len() - at) as u64)))
}
