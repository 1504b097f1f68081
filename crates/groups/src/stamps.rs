//! Stamps: each copy keeps who has written a value, and when.
//!
//! Each value is a number of its own, which also serves as its time and as the name of its caller.

use dui_kv::history::{Ask, Moment};
use dui_kv::{Change, Keys, PutRequest, Rights, Store};
use dui_managers::version::ClusterVersion;

use crate::record::Record;

/// The change as this leader writes it.
pub(crate) fn stamped(change: Change, version: ClusterVersion) -> Change {
    let number = match &change {
        Change::Put(put) => number_in(&put.value).unwrap_or(0),
        _ => 0,
    };
    version.stamp(change, number, || number.to_string())
}

/// Call this before a leader of this version puts that value.
pub(crate) fn expect(record: &mut Record, version: ClusterVersion, value: u64) {
    if version >= ClusterVersion::STAMPS {
        record.stamped.insert(value);
    }
}

pub(crate) fn check(record: &mut Record, store: &Store, key: &str) {
    let ask = Ask {
        key: key.into(),
        at: Some(Moment::Revision(0)),
        ..Ask::default()
    };
    for it in store.history(&ask, Rights::ALL.readable(), 0).versions {
        let value = number_in(&it.value).filter(|it| record.stamped.contains(it));
        if value.is_some() && [it.at_ms, number_in(it.caller.as_bytes())] != [value; 2] {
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

fn number_in(bytes: &[u8]) -> Option<u64> {
    str::from_utf8(bytes).ok()?.parse().ok()
}
