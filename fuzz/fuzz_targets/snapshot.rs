//! Snapshot: fuzzes the reader of etcd's snapshots. It must refuse a file, or give a store that the
//! managers can save and load.

#![no_main]

use std::io::Cursor;

use dui_etcd::SnapshotFile;
use dui_kv::Loading;
use libfuzzer_sys::fuzz_target;

fuzz_target!(|file: &[u8]| {
    let Ok(content) = SnapshotFile(Cursor::new(file)).read(drop) else {
        return;
    };
    let mut loading = Loading::default();
    for part in content.store.snapshot() {
        loading.read(&part).expect("a part of the store");
    }
    assert_eq!(loading.finish(), Ok(content.store));
});
