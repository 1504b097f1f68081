//! Stamps: each copy keeps who has written a value, and when.
//!
//! Each value is a number of its own, which also serves as the name of its caller.

use std::sync::Arc;

use dui_kv::history::{Ask, Moment};
use dui_kv::{Change, Keys, PutRequest, Rights, Store};
use dui_managers::version::ClusterVersion;

use crate::record::Record;

pub(crate) fn caller_of(change: &Change) -> Option<Arc<str>> {
    match change {
        Change::Put(put) => Some(number_in(&put.value)?.to_string().into()),
        _ => None,
    }
}

/// Call this before a leader of this version puts that value.
pub(crate) fn expect(record: &mut Record, version: ClusterVersion, value: u64) {
    if version >= ClusterVersion::STAMPS {
        record.stamped.insert(value, now_ms(record)..=u64::MAX);
    }
}

/// The time of a value lies between its call and its first read, and never changes.
pub(crate) fn check(record: &mut Record, store: &Store, key: &str) {
    let ask = Ask {
        key: key.into(),
        at: Some(Moment::Revision(0)),
        ..Ask::default()
    };
    for it in store.history(&ask, Rights::ALL.readable(), 0).versions {
        let now_ms = now_ms(record);
        let Some(value) = number_in(&it.value) else {
            continue;
        };
        let Some(times) = record.stamped.get_mut(&value) else {
            continue;
        };
        let at_ms = it.at_ms.filter(|at| times.contains(at) && *at <= now_ms);
        if let Some(at_ms) = at_ms.filter(|_| it.caller.starts_with(&format!("{value}@"))) {
            *times = at_ms..=at_ms;
        } else {
            record.complain("stamps", format!("a wrong time or caller: {it:?}"));
        }
    }
}

/// A planted bug: the values stay, but their stamps do not.
pub(crate) fn rewrites(store: &Store) -> Vec<Change> {
    let puts = store.newest(Keys::ALL).map(|it| PutRequest {
        key: it.key().into(),
        ignore_value: true,
        ignore_lease: true,
        ..PutRequest::default()
    });
    puts.map(Change::Put).collect()
}

fn now_ms(record: &Record) -> u64 {
    record.began.elapsed().as_millis() as u64
}

fn number_in(bytes: &[u8]) -> Option<u64> {
    str::from_utf8(bytes).ok()?.parse().ok()
}
