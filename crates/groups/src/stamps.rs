//! Stamps: each copy keeps who has written a value, and when.
//!
//! Each value is a number of its own, which also serves as its time and as the name of its caller.

use dui_kv::history::{Ask, Moment};
use dui_kv::{Change, PutRequest, Rights, Store};
use dui_managers::version::ClusterVersion;

use crate::client::KEYS;
use crate::process::Process;
use crate::world::World;

/// The change as this leader writes it.
pub(crate) fn stamped(change: Change, version: ClusterVersion) -> Change {
    let number = match &change {
        Change::Put(put) => number_in(&put.value).unwrap_or(0),
        _ => 0,
    };
    version.stamp(change, number, || number.to_string())
}

/// Call this before `process` puts that value.
pub(crate) fn expect(world: &World, process: &Process, value: u64) {
    if process.group.version() >= ClusterVersion::STAMPS {
        world.record().stamped.insert(value);
    }
}

pub(crate) fn check(world: &World, store: &Store, key: &str) {
    let ask = Ask {
        key: key.into(),
        at: Some(Moment::Revision(0)),
        ..Ask::default()
    };
    for it in store.history(&ask, Rights::ALL.readable(), 0).versions {
        let value = number_in(&it.value).filter(|it| world.record().stamped.contains(it));
        if value.is_some() && [it.at_ms, number_in(it.caller.as_bytes())] != [value; 2] {
            world
                .record()
                .complain("stamps", format!("a wrong time or caller: {it:?}"));
        }
    }
}

/// A planted bug: the values stay, but their stamps do not.
pub(crate) async fn rewrite(process: &Process) {
    for key in KEYS {
        let put = PutRequest {
            key: key.into(),
            ignore_value: true,
            ..PutRequest::default()
        };
        let _ = process.write(Change::Put(put)).await;
    }
}

fn number_in(bytes: &[u8]) -> Option<u64> {
    str::from_utf8(bytes).ok()?.parse().ok()
}
