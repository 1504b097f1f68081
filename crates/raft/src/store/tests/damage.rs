//! Tests that corrupted files are reported, and that damaged data is never served.

use std::path::Path;
use std::sync::Arc;

use dui_disk::Disk;
use dui_disk::memory::Memory;
use openraft::storage::RaftLogStorage;
use proptest::prelude::*;

use super::{
    Snapshots, StoreError, block_on, closed, contents, live, load, open, open_with, story, vote,
};

proptest! {
    #![proptest_config(ProptestConfig::with_cases(300))]

    /// The store must detect a flipped bit anywhere, except in the last frame. A damaged last frame
    /// can look like a write that a crash interrupted. This log was closed cleanly, so its last
    /// frame contains no entry and no vote.
    #[test]
    fn a_flipped_bit_is_reported_and_never_served(at in any::<prop::sample::Index>(), bit in 0..8_u8) {
        let (disk, history) = closed();
        let mut bytes = disk.contents("log-0000000001");
        let at = at.index(bytes.len());
        bytes[at] ^= 1 << bit;
        let disk = Memory::with_file("log-0000000001", &bytes);
        match open(&disk) {
            Err(StoreError::Damaged { file, .. }) => {
                prop_assert_eq!(file, Path::new("raft/log-0000000001"));
                prop_assert_eq!(disk.contents("log-0000000001"), bytes);
            }
            Err(error) => return Err(TestCaseError::fail(error.to_string())),
            Ok(mut opened) => {
                // The store has opened without an error. This is allowed only if the flipped bit is
                // in the last frame. This frame has a header of 16 bytes, and a body of 5 bytes.
                prop_assert!(at >= bytes.len() - (16 + 5), "{}", at);
                prop_assert_eq!(&block_on(contents(&mut opened.log)), history.now());
            }
        }
    }

    /// Flips a bit in a log that was not closed cleanly. Damage to the last frame of such a log can
    /// go undetected. In this test, the last frame contains only the last step of the test. The
    /// store must not silently lose any earlier step.
    #[test]
    fn a_bit_that_flips_behind_a_crash_costs_the_last_frame_at_most(at in any::<prop::sample::Index>(), bit in 0..8_u8) {
        let disk = Memory::default();
        let (history, crashed) = block_on(async {
            let mut log = open_with(&disk, u64::MAX).unwrap().log;
            let history = live(&mut log, &story()[..18]).await;
            (history, disk.after_crash(|_| 0))
        });
        let mut bytes = crashed.contents("log-0000000001");
        let used = bytes.iter().rposition(|byte| *byte != 0).unwrap() + 1;
        let at = at.index(used + 300);
        bytes[at] ^= 1 << bit;
        match open(&Memory::with_file("log-0000000001", &bytes)) {
            Err(StoreError::Damaged { .. }) => prop_assert!(at < used),
            Err(error) => return Err(TestCaseError::fail(error.to_string())),
            Ok(mut opened) => {
                let found = block_on(contents(&mut opened.log));
                let last_two = &history.states[history.states.len() - 2..];
                prop_assert!(last_two.contains(&found));
                prop_assert!(at < used || found == last_two[1]);
            }
        }
    }
}

/// The disk after `kill -9`, which loses no write.
fn killed(disk: &Memory) -> Memory {
    disk.after_crash(|choices| choices - 1)
}

fn notices_damage_to_the_last_frame(disk: &Memory) -> bool {
    let disk = killed(disk);
    disk.rot("log-0000000001", |bytes| {
        let last = bytes.iter().rposition(|byte| *byte != 0).unwrap();
        bytes[last] ^= 0x80;
    });
    matches!(open(&disk), Err(StoreError::Damaged { .. }))
}

/// Opens a log that ends with a vote, and tries another vote. `trouble` makes the disk fail.
/// Returns whether that vote was acknowledged.
fn vote_after_start(trouble: impl FnOnce(&Memory)) -> (bool, Memory) {
    block_on(async {
        let disk = Memory::default();
        let mut log = open(&disk).unwrap().log;
        log.save_vote(&vote(1)).await.unwrap();
        let disk = killed(&disk);
        trouble(&disk);
        let Ok(mut opened) = open(&disk) else {
            return (false, disk);
        };
        (opened.log.save_vote(&vote(2)).await.is_ok(), killed(&disk))
    })
}

#[test]
fn a_start_that_fails_at_any_call_does_not_forget_the_end_of_the_log() {
    for calls in 0.. {
        let (has_voted, disk) = vote_after_start(|disk| disk.crash_after(Some(calls)));
        let mut log = open(&killed(&disk)).unwrap().log;
        // A frame that was written, but never acknowledged, may be lost.
        if has_voted || block_on(contents(&mut log)).vote == Some(vote(1)) {
            assert!(notices_damage_to_the_last_frame(&disk), "call {calls}");
        }
        if has_voted {
            break;
        }
    }
}

#[test]
fn no_vote_is_acknowledged_without_space_to_note_the_end_of_the_log() {
    let mut acknowledged = 0;
    for room in 0..200 {
        let disk = Memory::default();
        disk.room(Some(room));
        if let Ok(mut opened) = open(&disk)
            && block_on(opened.log.save_vote(&vote(1))).is_ok()
        {
            assert!(notices_damage_to_the_last_frame(&disk), "{room} bytes");
            acknowledged += 1;
        }
    }
    assert!((1..200).contains(&acknowledged));
}

fn save(disk: &Memory) {
    let snapshots = open(disk).unwrap().snapshots;
    snapshots.save(1, [b"state".to_vec()]).unwrap();
}

#[test]
fn a_newer_format_is_told_apart_from_damage() {
    let (disk, _) = closed();
    let mut bytes = disk.contents("log-0000000001");
    bytes[8] = 9;
    let check = blake3::hash(&bytes[..48]);
    bytes[48..56].copy_from_slice(&check.as_bytes()[..8]);
    let error = open(&Memory::with_file("log-0000000001", &bytes)).unwrap_err();
    assert!(
        matches!(error, StoreError::Newer { found: 9, .. }),
        "{error}"
    );
}

#[test]
fn a_log_that_is_missing_beside_its_snapshot_is_not_created_again() {
    let disk = Memory::default();
    save(&disk);
    disk.remove("log-0000000001").unwrap();
    let error = open(&disk).unwrap_err();
    assert!(matches!(error, StoreError::Damaged { .. }), "{error}");
}

#[test]
fn a_damaged_snapshot_is_reported() {
    let disk = Memory::default();
    save(&disk);
    for at in 0..disk.contents("snapshot").len() {
        let mut bytes = disk.contents("snapshot");
        bytes[at] ^= 4;
        let snapshots = Snapshots::on(
            Arc::new(Memory::with_file("snapshot", &bytes)),
            Path::new("raft"),
        );
        let error = load(&snapshots).unwrap_err();
        assert!(
            error.to_string().starts_with("raft/snapshot is damaged"),
            "{error}"
        );
    }
}
