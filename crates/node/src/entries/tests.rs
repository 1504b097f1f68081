//! Tests: the log on a disk that crashes, fills up and damages files.

#![allow(clippy::unwrap_used)]

use std::collections::BTreeMap;
use std::io;

use dui_disk::memory::{Memory, dice};
use dui_disk::{Disk, Wrong};
use proptest::prelude::*;

use super::log::{Log, LogError, Opened};

/// The expected entries: the newest value of each key.
type Model = BTreeMap<u8, Vec<u8>>;

fn record(key: u8, value: &[u8]) -> Vec<u8> {
    [&[key], value].concat()
}

fn open(disk: &Memory) -> Result<(Log, Opened, Model), LogError> {
    let mut model = Model::new();
    let (log, opened) = Log::open(Box::new(disk.clone()), |body| {
        let (key, value) = body.split_first().ok_or("empty")?;
        model.insert(*key, value.to_vec());
        Ok(())
    })?;
    Ok((log, opened, model))
}

/// Writes records of many sizes, and two checkpoints. One more record is written in the middle of
/// each checkpoint. Returns the acknowledged entries. If the disk has failed, also returns the
/// entry that was being written.
fn live(disk: &Memory) -> (Model, Option<(u8, Vec<u8>)>) {
    let mut kept = Model::new();
    let Ok((mut log, ..)) = open(disk) else {
        return (kept, None);
    };
    for step in 0..40_u8 {
        if step == 12 || step == 29 {
            let copied: Vec<_> = kept.clone().into_iter().collect();
            if log.begin_checkpoint().is_err() {
                return (kept, None);
            }
            for (index, (key, value)) in copied.into_iter().enumerate() {
                if log.add_to_checkpoint(&record(key, &value)).is_err() {
                    return (kept, None);
                }
                if index == 3 {
                    let value = vec![step; 700];
                    if log.append(&record(100, &value)).is_err() {
                        return (kept, Some((100, value)));
                    }
                    kept.insert(100, value);
                }
            }
            if log.finish_checkpoint().is_err() {
                return (kept, None);
            }
        }
        let (key, value) = (step % 7, vec![step; usize::from(step) * 97 % 3_000 + 1]);
        if log.append(&record(key, &value)).is_err() {
            return (kept, Some((key, value)));
        }
        kept.insert(key, value);
    }
    log.close();
    (kept, None)
}

#[test]
fn what_was_acknowledged_survives_a_crash_at_every_call_to_the_disk() {
    let whole = Memory::default();
    live(&whole);
    let calls = whole.calls();
    assert!(calls > 100, "the story is long enough: {calls}");
    for crash_at in 0..calls {
        for seed in 0..6 {
            let disk = Memory::crashing_at(crash_at);
            let (kept, in_flight) = live(&disk);
            let disk = disk.after_crash(dice(seed));
            let story = format!("crash at call {crash_at}, seed {seed}");
            let (mut log, _, found) = open(&disk).unwrap_or_else(|e| panic!("{story}: {e:?}"));
            let mut with_last = kept.clone();
            with_last.extend(in_flight);
            assert!(found == kept || found == with_last, "{story}");

            // The next record is appended after the valid records. The incomplete record is never
            // read again.
            log.append(&record(200, b"after")).unwrap();
            let (_, _, again) = open(&disk).unwrap();
            let mut expected = found;
            expected.insert(200, b"after".to_vec());
            assert_eq!(again, expected, "{story}");
        }
    }
}

#[test]
fn a_record_does_not_wait_until_there_is_room_for_it() {
    let disk = Memory::default();
    let (mut log, ..) = open(&disk).unwrap();
    log.append(&record(0, b"the first one makes room")).unwrap();
    for key in 1..40 {
        log.make_room();
        let before = disk.used();
        log.append(&record(key, &[key; 50_000])).unwrap();
        assert_eq!(disk.used(), before, "record {key}");
    }
}

#[test]
fn logs_and_checkpoints_leave_the_cache_while_they_grow() {
    let disk = Memory::default();
    let (mut log, ..) = open(&disk).unwrap();
    let part = record(1, &[1; 100_000]);
    for _ in 0..100 {
        log.append(&part).unwrap();
        log.make_room();
        assert!(disk.cached() < 3 << 20, "{}", disk.cached());
    }
    log.begin_checkpoint().unwrap();
    for _ in 0..100 {
        log.add_to_checkpoint(&part).unwrap();
        assert!(disk.cached() < 7 << 20, "{}", disk.cached());
    }
}

#[test]
fn a_disk_that_fails_while_it_makes_room_loses_nothing() {
    let large = record(1, &[1; 300_000]);
    for calls in 0..2 {
        let disk = Memory::default();
        let (mut log, ..) = open(&disk).unwrap();
        log.append(&large).unwrap();
        disk.crash_after(Some(calls));
        log.make_room();
        assert!(disk.has_crashed());
        for seed in 0..6 {
            let (.., found) = open(&disk.after_crash(dice(seed))).unwrap();
            assert_eq!(found.len(), 1, "crash after {calls} calls, seed {seed}");
        }
    }
    let disk = Memory::default();
    let (mut log, ..) = open(&disk).unwrap();
    log.append(&large).unwrap();
    disk.fail_syncs(true);
    log.make_room();
    disk.fail_syncs(false);
    log.append(&record(2, b"after")).unwrap();
    assert_eq!(open(&disk).unwrap().2.len(), 2);
}

#[test]
fn a_full_disk_loses_only_what_it_refused_and_goes_on_when_there_is_room() {
    let disk = Memory::default();
    let (mut log, ..) = open(&disk).unwrap();
    disk.room(Some(20_000));
    let mut kept = Model::new();
    let mut refused = 0;
    for key in 0..60 {
        match log.append(&record(key, &[key; 1_000])) {
            Ok(()) => drop(kept.insert(key, vec![key; 1_000])),
            Err(error) => {
                assert_eq!(error.kind(), io::ErrorKind::StorageFull);
                refused += 1;
            }
        }
    }
    assert!(refused > 0 && kept.len() >= 15, "{} kept", kept.len());
    assert_eq!(open(&disk).unwrap().2, kept);

    disk.room(None);
    log.append(&record(70, b"room")).unwrap();
    kept.insert(70, b"room".to_vec());
    assert_eq!(open(&disk).unwrap().2, kept);
}

/// Tests that a full disk does not cause new log files. Each file would take a disk block, and each
/// write would have to check that all these files exist.
#[test]
fn a_disk_that_stays_full_does_not_get_a_new_log_for_each_refused_record() {
    let disk = Memory::default();
    let (mut log, ..) = open(&disk).unwrap();
    log.append(&record(1, b"one")).unwrap();
    disk.room(Some(disk.used() + 10_000));
    for _ in 0..40 {
        log.append(&record(2, &[2; 1 << 20])).unwrap_err();
    }
    assert_eq!(disk.names(), ["log-0000000001"]);
    log.append(&record(3, b"small")).unwrap();
    let found = open(&disk.after_crash(|_| 0)).unwrap().2;
    let kept = [(1, b"one".to_vec()), (3, b"small".to_vec())];
    assert_eq!(found, Model::from(kept));
}

#[test]
fn a_large_checkpoint_leaves_the_last_space_to_the_log() {
    let disk = Memory::default();
    let (mut log, ..) = open(&disk).unwrap();
    log.append(&record(1, b"one")).unwrap();
    log.begin_checkpoint().unwrap();
    let part = record(1, &[1; 5 << 20]);
    disk.room(Some(disk.used() + (16 << 20)));
    log.add_to_checkpoint(&part).unwrap();
    let error = log.add_to_checkpoint(&part).unwrap_err();
    assert_eq!(error.kind(), io::ErrorKind::StorageFull);
    assert!(!log.is_making());
    log.append(&part).unwrap();
}

#[test]
fn a_checkpoint_that_fails_leaves_the_logs_as_they_are() {
    let disk = Memory::default();
    let (mut log, ..) = open(&disk).unwrap();
    log.append(&record(1, b"one")).unwrap();
    log.begin_checkpoint().unwrap();
    disk.room(Some(0));
    log.add_to_checkpoint(&record(1, b"one")).unwrap_err();
    log.finish_checkpoint().unwrap();
    assert_eq!(disk.names(), ["log-0000000001", "log-0000000002"]);
    assert_eq!(open(&disk).unwrap().2, Model::from([(1, b"one".to_vec())]));
}

#[test]
fn a_checkpoint_takes_the_place_of_what_it_replaces() {
    let disk = Memory::default();
    let (kept, _) = live(&disk);
    assert_eq!(disk.names(), ["checkpoint-0000000002", "log-0000000003"]);
    assert_eq!(open(&disk).unwrap().2, kept);
}

#[test]
fn a_missing_file_is_named() {
    let disk = Memory::default();
    let (mut log, ..) = open(&disk).unwrap();
    for key in 0..3 {
        log.append(&record(key, b"x")).unwrap();
        log = open(&disk).unwrap().0;
    }
    disk.remove("log-0000000002").unwrap();
    let error = open(&disk).unwrap_err();
    let LogError::Wrong { file, .. } = error else {
        panic!("{error:?}");
    };
    assert_eq!(file, "log-0000000002");
}

#[test]
fn a_newer_format_is_told_apart_from_damage() {
    let disk = Memory::default();
    let (mut log, ..) = open(&disk).unwrap();
    log.append(&record(1, b"x")).unwrap();
    disk.rot("log-0000000001", |bytes| {
        bytes[8] = 9;
        let check = blake3::hash(&bytes[..48]);
        bytes[48..56].copy_from_slice(&check.as_bytes()[..8]);
    });
    let error = open(&disk).unwrap_err();
    let newer = matches!(
        &error,
        LogError::Wrong {
            wrong: Wrong::Newer(9),
            ..
        }
    );
    assert!(newer, "{error:?}");
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(400))]

    /// Tests that a flipped bit is reported as damage. The exception is the last record. There, a
    /// flipped bit can look like a write that was interrupted by a crash. In that case, the record
    /// is reported as incomplete and is skipped.
    #[test]
    fn a_flipped_bit_is_named_and_never_served(at in any::<prop::sample::Index>(), bit in 0..8_u8, which in any::<prop::sample::Index>()) {
        let disk = Memory::default();
        let (kept, _) = live(&disk);
        let mut without_last = kept.clone();
        // Compute the entries that are expected if the last record is lost. `live` wrote that
        // record in step 39. The previous write to the same key was in step 32.
        without_last.insert(39 % 7, vec![32; 32 * 97 % 3_000 + 1]);
        let names = disk.names();
        let name = &names[which.index(names.len())];
        disk.rot(name, |bytes| {
            let at = at.index(bytes.len());
            bytes[at] ^= 1 << bit;
        });
        match open(&disk) {
            Err(LogError::Wrong { file, .. }) => prop_assert_eq!(&file, name),
            Err(error) => return Err(TestCaseError::fail(format!("{error:?}"))),
            Ok((_, opened, found)) => {
                prop_assert!(opened.torn.is_some_and(|(file, _)| &file == name));
                prop_assert_eq!(found, without_last);
            }
        }
    }
}

// --- files that another process removes ---

#[test]
fn a_log_whose_files_are_taken_away_keeps_nothing_before_all_of_it_is_written_anew() {
    let disk = Memory::default();
    let (mut log, ..) = open(&disk).unwrap();
    log.append(&record(1, b"one")).unwrap();
    log.append(&record(2, b"two")).unwrap();
    disk.take_away();
    // The write and the sync of this record succeed. But `append` must fail, because the file was
    // removed, and no later process would find the record.
    log.append(&record(3, b"three")).unwrap_err();
    assert!(log.is_lost());
    log.append(&record(3, b"three")).unwrap_err();
    log.check().unwrap_err();

    log.begin_anew().unwrap();
    log.add_to_checkpoint(&record(1, b"one")).unwrap();
    log.append(&record(3, b"three")).unwrap_err();
    // If the node crashed now, the incomplete checkpoint would be ignored.
    let (_, _, half) = open(&disk.after_crash(|_| 0)).unwrap();
    assert!(half.is_empty());
    log.add_to_checkpoint(&record(2, b"two")).unwrap();
    log.finish_checkpoint().unwrap();
    assert!(!log.is_lost());
    log.append(&record(3, b"three")).unwrap();
    let (_, _, found) = open(&disk.after_crash(|_| 0)).unwrap();
    let all = [
        (1, b"one".to_vec()),
        (2, b"two".to_vec()),
        (3, b"three".to_vec()),
    ];
    assert_eq!(found, Model::from(all));
}

/// The directory was removed and created again, and an operator has copied old files into it. The
/// new checkpoint must replace these files.
#[test]
fn a_log_is_written_anew_behind_whatever_lies_there() {
    let disk = Memory::default();
    let (mut log, ..) = open(&disk).unwrap();
    log.append(&record(1, b"new")).unwrap();
    disk.take_away();
    log.append(&record(2, b"two")).unwrap_err();
    disk.renew().unwrap();
    let (mut old, ..) = open(&disk).unwrap();
    for _ in 0..3 {
        old.append(&record(1, b"old")).unwrap();
        old.begin_checkpoint().unwrap();
    }
    drop(old);
    log.begin_anew().unwrap();
    log.add_to_checkpoint(&record(1, b"new")).unwrap();
    log.finish_checkpoint().unwrap();
    let (_, _, found) = open(&disk.after_crash(|_| 0)).unwrap();
    assert_eq!(found, Model::from([(1, b"new".to_vec())]));
}

#[test]
fn a_disk_that_fails_again_and_again_leaves_few_logs() {
    let disk = Memory::default();
    let (mut log, ..) = open(&disk).unwrap();
    let mut begun = 0;
    while !log.wants_checkpoint() {
        disk.fail_syncs(true);
        log.append(&record(1, b"lost")).unwrap_err();
        disk.fail_syncs(false);
        let _ = log.append(&record(1, b"kept"));
        begun += 1;
        assert!(begun < 40, "every one of them is looked for at each write");
    }
}
