//! A log that has lost its tail, and the steps of a repair on disk.

use std::path::Path;
use std::sync::Arc;

use dui_disk::memory::{Memory, dice};
use dui_disk::{Disk, put};
use dui_managers::version::ClusterVersion;

use super::super::replace;
use super::{StoreError, append, block_on, closed, entry, live, log_id, open, open_with, story};
use crate::repair::salvage;

const VERSION: ClusterVersion = ClusterVersion::NEWEST;
const LOG: &str = "log-0000000001";

fn after_kill(disk: &Memory) -> Memory {
    disk.after_crash(|choices| choices - 1)
}

#[test]
fn a_log_that_is_cut_anywhere_after_a_stop_or_a_kill_is_damaged() {
    let killed = block_on(async {
        let disk = Memory::default();
        let mut log = open_with(&disk, u64::MAX).unwrap().log;
        live(&mut log, &story()[..6]).await;
        after_kill(&disk)
    });
    for disk in [killed, closed().0.after_crash(|_| 0)] {
        let bytes = disk.contents(LOG);
        let last = bytes.iter().rposition(|byte| *byte != 0).unwrap();
        for length in (0..=last).rev().step_by(13) {
            put(&disk, LOG, &bytes[..length]).unwrap();
            assert!(
                matches!(open(&disk), Err(StoreError::Damaged { .. })),
                "{length}"
            );
        }
    }
}

#[test]
fn a_crash_during_a_repair_never_leaves_an_empty_log_that_votes() {
    let (old, history) = closed();
    let barrier = log_id(9, 90);
    for (calls, seed) in (0..30).flat_map(|calls| (0..8).map(move |seed| (calls, seed))) {
        let disk = after_kill(&old);
        disk.crash_after(Some(calls));
        let is_done = replace(&disk, barrier, VERSION, 0).is_ok();
        assert!(is_done || calls < 29, "every step is tried");
        let disk = disk.after_crash(dice(seed));
        match open(&disk) {
            Ok(opened) if opened.log.is_repairing() => assert_eq!(
                opened.log.position().0.unwrap().leader_id,
                barrier.leader_id
            ),
            _ if is_done => panic!("a finished replacement is lost"),
            Ok(opened) => assert_eq!(opened.log.position().1, history.now().last()),
            Err(error) => {
                assert!(matches!(error, StoreError::Damaged { .. }), "{error}");
                replace(&disk, barrier, VERSION, 0).unwrap();
                assert_eq!(disk.contents("damaged-log-0000000001"), old.contents(LOG));
            }
        }
    }
}

#[test]
fn damaged_files_are_kept_unless_the_new_copy_needs_their_space() {
    let (disk, _) = closed();
    let bytes = disk.contents(LOG);
    disk.room(Some(1 << 20));
    assert!(replace(&disk, log_id(9, 90), VERSION, 1 << 10).unwrap());
    assert_eq!(disk.contents("damaged-log-0000000001"), bytes);
    assert!(!replace(&disk, log_id(9, 91), VERSION, 1 << 20).unwrap());
    assert_eq!(disk.names(), ["barrier", LOG]);
}

#[test]
fn a_salvage_ends_at_the_first_record_that_is_lost() {
    let disk = Memory::default();
    block_on(async {
        let mut log = open(&disk).unwrap().log;
        for index in 0..20 {
            append(&mut log, vec![entry(1, index, 2_000)])
                .await
                .unwrap()
                .await
                .unwrap()
                .unwrap();
        }
    });
    let after_the_first = || {
        salvage(Arc::new(disk.clone()), Path::new("raft"))
            .unwrap()
            .unknown
    };
    assert_eq!(after_the_first(), 19);
    disk.remove("log-0000000002.full").unwrap();
    assert_eq!(after_the_first(), 3, "a file has four records");
}
