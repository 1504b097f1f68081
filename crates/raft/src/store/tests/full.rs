//! Tests with a full disk, or with no free file descriptors. The store must not lose any
//! acknowledged change.

use std::time::Duration;
use std::{io, thread};

use dui_disk::memory::Memory;
use openraft::storage::RaftLogStorage;

use super::{Model, Step, StoreError, block_on, closed, contents, open, open_with, take, vote};

#[test]
fn a_store_on_a_full_disk_keeps_acknowledged_changes_and_no_refused_ones() {
    let disk = Memory::default();
    block_on(async {
        let mut log = open_with(&disk, u64::MAX).unwrap().log;
        disk.room(Some(20_000));
        let mut model = Model::default();
        let step = Step::Append(1, 1_000);
        let error = loop {
            match take(&mut log, &model, &step).await {
                Ok(_) => model = model.after(&step),
                Err(error) => break error,
            }
        };
        assert_eq!(error.kind(), io::ErrorKind::StorageFull);
        assert!(error.to_string().ends_with("free some space"), "{error}");
        assert!(model.entries.len() > 10, "{}", model.entries.len());
        assert!(disk.used() < 20_000, "what was refused was cut off");
        // The store keeps refusing writes even when there is space again. The group has to
        // restart.
        disk.room(None);
        let error = log.save_vote(&vote(1)).await.unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::StorageFull);

        // Even a crash does not bring back a refused change.
        let disk = disk.after_crash(|below| below - 1);
        let mut log = open(&disk).unwrap().log;
        assert_eq!(contents(&mut log).await, model);
    });
}

#[test]
fn if_the_disk_has_no_room_for_a_new_file_the_old_one_grows() {
    let disk = Memory::default();
    block_on(async {
        let mut log = open_with(&disk, 2_000).unwrap().log;
        log.save_vote(&vote(1)).await.unwrap();
        // The current file has preallocated space, but there is no space for another file.
        disk.room(Some(disk.used()));
        let mut model = Model::default().after(&Step::Vote(1));
        for _ in 0..20 {
            for step in [Step::Append(1, 500), Step::Purge(9)] {
                take(&mut log, &model, &step).await.unwrap();
                model = model.after(&step);
            }
        }
        log.save_vote(&vote(2)).await.unwrap();
        assert!(!disk.names().contains(&"log-0000000002".into()));
        disk.room(None);
        for term in 3..100 {
            log.save_vote(&vote(term)).await.unwrap();
        }
        log.close();
        let names = super::names(&disk);
        assert_eq!(names.len(), 1, "{names:?}");
        assert!(names[0].as_str() > "log-0000000001", "{names:?}");
        let mut log = open(&disk).unwrap().log;
        assert_eq!(contents(&mut log).await, model.after(&Step::Vote(99)));
    });
}

#[test]
fn a_log_that_cannot_be_opened_on_a_full_disk_stays_as_it_is() {
    let (disk, history) = closed();
    let before = disk.contents("log-0000000001");
    disk.room(Some(disk.used()));
    let error = open(&disk).unwrap_err();
    assert!(matches!(error, StoreError::Io { .. }), "{error}");
    assert_eq!(super::names(&disk), ["log-0000000001"]);
    assert_eq!(disk.contents("log-0000000001"), before);
    disk.room(None);
    let mut log = open(&disk).unwrap().log;
    assert_eq!(&block_on(contents(&mut log)), history.now());
}

#[test]
fn a_process_that_can_open_no_more_files_goes_on_with_the_log_that_it_has_open() {
    // With no free file descriptor, the new file cannot be created. With one free
    // descriptor, the file is created, but the sync of the directory needs a second
    // descriptor.
    for left in 0..2 {
        let disk = Memory::default();
        block_on(async {
            let mut log = open_with(&disk, 2_000).unwrap().log;
            disk.files_left(Some(left));
            let freeing = thread::spawn({
                let disk = disk.clone();
                move || {
                    thread::sleep(Duration::from_millis(300));
                    disk.files_left(None);
                }
            });
            for term in 1..100 {
                log.save_vote(&vote(term)).await.unwrap();
            }
            freeing.join().unwrap();
            for term in 100..200 {
                log.save_vote(&vote(term)).await.unwrap();
            }
            assert!(super::names(&disk)[0].as_str() >= "log-0000000002");
            let disk = disk.after_crash(|_| 0);
            let mut log = open(&disk).unwrap().log;
            assert_eq!(contents(&mut log).await.vote, Some(vote(199)));
        });
    }
}

/// A file system on another host or in another process can report this for a rename too.
#[test]
fn nothing_is_acknowledged_in_a_file_whose_rename_found_no_file_descriptor() {
    const ENFILE: i32 = 23;
    let disk = Memory::default();
    block_on(async {
        let mut log = open_with(&disk, 2_000).unwrap().log;
        disk.fail_renames(Some(ENFILE));
        let mut acknowledged = 0;
        while acknowledged < 100 && log.save_vote(&vote(acknowledged + 1)).await.is_ok() {
            acknowledged += 1;
        }
        let mut log = open(&disk.after_crash(|_| 0)).unwrap().log;
        assert_eq!(contents(&mut log).await.vote, Some(vote(acknowledged)));
    });
}
