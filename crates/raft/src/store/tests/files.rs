//! Tests for the files of a log and its snapshot: when they are created and
//! removed, and how files of version 1 are read.

use std::sync::mpsc;
use std::thread;
use std::time::Duration;

use dui_disk::memory::Memory;
use dui_disk::{Disk, Format, Header};
use dui_managers::version::ClusterVersion;
use openraft::EntryPayload;
use openraft::storage::{RaftLogReader, RaftLogStorage};

use super::super::file::{FORMAT, Prepared, WHOLE, name_of};
use super::super::format::StoreFormat;
use super::super::held::Change;
use super::{
    Model, Step, block_on, contents, encode_entry, entry, live, load, log_id, open, open_with,
    story, take, vote,
};
use crate::state_machine::StateMachine;
use crate::types::{Entry, raise_to};

#[test]
fn a_long_log_does_not_fill_the_page_cache() {
    let disk = Memory::default();
    let mut log = open_with(&disk, u64::MAX).unwrap().log;
    block_on(live(&mut log, &vec![Step::Append(1, 300_000); 20]));
    log.close();
    assert!(disk.used() > 5 << 20 && disk.cached() < 1 << 20);
}

#[test]
fn other_tasks_and_the_writer_go_on_while_purged_entries_are_freed() {
    for mut log in [
        open(&Memory::default()).unwrap().log,
        super::super::in_memory().log,
    ] {
        block_on(async {
            let history = live(&mut log, &[Step::Append(1_000, 1_000)]).await;
            let last = history.now().last().unwrap();
            log.save_committed(Some(last)).await.unwrap();
            let entries = log.try_get_log_entries(..).await.unwrap();
            let records = log.records(&entries).await.unwrap();
            let left = || records.iter().filter(|it| !it.bytes.is_unique()).count();
            log.purge(last).await.unwrap();
            log.close();
            assert_eq!(left(), 1_000, "the caller and the writer free none");
            let mut turns = 0;
            while left() > 0 {
                tokio::task::yield_now().await;
                turns += 1;
                assert!(turns < 10_000, "{} entries are left", left());
            }
            assert!(turns > 10, "{turns}");
        });
    }
}

#[test]
fn a_file_is_removed_when_all_of_its_entries_are_purged() {
    let disk = Memory::default();
    block_on(async {
        let mut log = open(&disk).unwrap().log;
        let history = live(&mut log, &story()).await;
        let committed = history.now().last();
        log.save_committed(committed).await.unwrap();
        log.close();
        let files = super::names(&disk);
        assert!(files.len() > 1, "{files:?}");
        assert!(files[0].as_str() >= "log-0000000002", "{files:?}");
        for leftover in [
            "log-0000000000",
            "log-0000000099.new",
            "received.new",
            "snapshot.new",
        ] {
            disk.create(leftover).unwrap();
        }
        disk.create("other.new").unwrap();

        let mut log = open(&disk).unwrap().log;
        assert_eq!(&contents(&mut log).await, history.now());
        assert_eq!(log.read_committed().await.unwrap(), committed);
        let names = super::names(&disk);
        assert_eq!(names[..files.len()], files);
        assert_eq!(
            names[files.len()..],
            ["other.new"],
            "what is not ours is left alone"
        );
    });
}

/// The first file has entries that were replaced later, and the second file has their replacements.
/// The test purges enough entries to remove the first file. Then the test opens the log again.
#[test]
fn entries_that_were_replaced_in_a_later_file_do_not_come_back() {
    let disk = Memory::default();
    block_on(async {
        let mut log = open_with(&disk, 1_000).unwrap().log;
        let mut model = Model::default();
        for step in [
            Step::Vote(1),
            Step::Append(4, 400),
            // The first file now exceeds its size limit. The writer appends the next vote to this
            // file, and then starts the second file.
            Step::Vote(2),
            Step::Truncate(3),
            Step::Append(5, 10),
            Step::Purge(4),
            Step::Vote(3),
        ] {
            take(&mut log, &model, &step).await.unwrap();
            model = model.after(&step);
        }
        log.close();
        assert_eq!(super::names(&disk), [name_of(2)]);
        let mut log = open(&disk).unwrap().log;
        assert_eq!(contents(&mut log).await, model);
    });
}

/// A closed log that has several files.
fn in_several_files() -> Memory {
    let disk = Memory::default();
    block_on(async {
        let mut log = open_with(&disk, 1_000).unwrap().log;
        let mut model = Model::default();
        for _ in 0..9 {
            let step = Step::Append(1, 600);
            take(&mut log, &model, &step).await.unwrap();
            model = model.after(&step);
        }
        log.close();
    });
    disk
}

#[test]
fn a_log_without_one_of_its_files_is_not_taken_for_a_whole_one() {
    let disk = in_several_files();
    let files = super::names(&disk);
    disk.remove(&files[1]).unwrap();
    // The log now begins after the missing file, and no snapshot has the earlier entries.
    // So the state machine must refuse to open.
    let opened = open(&disk).unwrap();
    let started = StateMachine::open(&opened.log, opened.snapshots);
    let refused = started.map(drop).unwrap_err().to_string();
    assert!(refused.contains("begins behind it"), "{refused}");
}

#[test]
fn a_log_without_its_newest_file_is_refused_since_it_has_forgotten_votes() {
    let disk = in_several_files();
    let newest = super::names(&disk).pop().unwrap();
    disk.remove(&newest).unwrap();
    let refused = open(&disk).unwrap_err().to_string();
    let expected = format!("raft/{newest} is damaged at byte 0 (it is missing");
    assert!(refused.starts_with(&expected), "{refused}");
}

#[test]
fn a_log_of_version_1_is_read_and_replaced() {
    let disk = Memory::default();
    let version_1 = Format {
        version: 1,
        ..FORMAT
    };
    let entries = [entry(1, 7, 20), entry(3, 8, 20)];
    let appended = entries.clone().map(|entry| Change::append(entry, None));
    let [first, second] = appended;
    let live = [
        Change::Vote(vote(3)),
        Change::Purge(log_id(1, 6)),
        Change::Committed(Some(log_id(1, 7))),
        first,
        second,
    ];
    // Write two files. File 4 is a leftover from a crash, and must be ignored.
    for (number, changes) in [(4, &[Change::Vote(vote(2))][..]), (5, &live[..])] {
        let mut body = Vec::new();
        for change in changes {
            change.encode(&mut body);
        }
        let file = Prepared::write(&disk, &StoreFormat::of(1), WHOLE, number, &[body]).unwrap();
        file.publish(&disk).unwrap();
    }
    let entries = entries.iter().map(|entry| {
        let id = entry.log_id;
        (id.index, (id, encode_entry(entry)))
    });
    let expected = Model {
        vote: Some(vote(3)),
        purged: Some(log_id(1, 6)),
        entries: entries.collect(),
    };
    for _ in 0..2 {
        let mut log = open(&disk).unwrap().log;
        assert_eq!(block_on(contents(&mut log)), expected);
        assert_eq!(super::names(&disk), [name_of(5)]);
    }
    // The old binary can open the log until it has a record of a later version.
    Header::decode(&disk.contents(&name_of(5)), &version_1).unwrap();
    block_on(async {
        let mut log = open(&disk).unwrap().log;
        let payload = EntryPayload::Normal(raise_to(ClusterVersion::ANNOUNCED));
        let raise = Entry {
            log_id: log_id(3, 9),
            payload,
        };
        super::append(&mut log, vec![raise])
            .await
            .unwrap()
            .await
            .unwrap()
            .unwrap();
        let left = disk.after_crash(|_| 0).contents(&name_of(5));
        assert_eq!(
            Header::decode(&left, &version_1),
            Err(dui_disk::Wrong::Newer(3))
        );
    });
}

#[test]
fn a_snapshot_of_version_1_is_read_as_one_piece() {
    let body = vec![7; 3_000];
    let head = [
        &b"duisnap\0\x01\0\0\0\0\0\0\0"[..],
        &3_000_u64.to_le_bytes(),
    ]
    .concat();
    let check = blake3::hash(&[&head[..], &body].concat());
    let file = [&head[..], check.as_bytes(), &body].concat();
    for damaged in [None, Some(30), Some(56), Some(3_055)] {
        let disk = Memory::default();
        let snapshots = open(&disk).unwrap().snapshots;
        let mut file = file.clone();
        if let Some(at) = damaged {
            file[at] ^= 1;
        }
        dui_disk::put(&disk, "snapshot", &file).unwrap();
        let read = load(&snapshots);
        assert_eq!(read.is_err(), damaged.is_some(), "{damaged:?}");
        assert!(damaged.is_some() || read.unwrap().unwrap() == body);
    }
}

#[test]
fn a_snapshot_in_pieces_of_any_size_is_read_as_it_was_saved() {
    let disk = Memory::default();
    for opened in [open(&disk).unwrap(), super::super::in_memory()] {
        let sizes = [5, 0, 3 << 20, 1, 2 << 20];
        let pieces = (1_u8..).zip(sizes).map(|(byte, size)| vec![byte; size]);
        let pieces: Vec<_> = pieces.collect();
        opened.snapshots.save(1, pieces.clone()).unwrap();
        let found = load(&opened.snapshots).unwrap().unwrap();
        assert!(found == pieces.concat());
        assert!(opened.snapshots.bytes() >= found.len() as u64);
    }
}

/// A process supervisor has a time limit for a shutdown. Saving a large snapshot may take longer
/// than this limit. So `close` must not wait for the snapshot.
#[test]
fn a_store_that_closes_does_not_wait_until_a_snapshot_is_saved() {
    let disk = Memory::default();
    let snapshots = open(&disk).unwrap().snapshots;
    let (sender, begun) = mpsc::channel();
    let saving = thread::spawn({
        let snapshots = snapshots.clone();
        // Saving all these pieces would take ten seconds.
        let pieces = (0..10_000).map(move |_| {
            sender.send(()).unwrap();
            thread::sleep(Duration::from_millis(1));
            vec![7]
        });
        move || snapshots.save(1, pieces)
    });
    begun.recv().unwrap();
    snapshots.close();
    saving.join().unwrap().unwrap_err();
    assert_eq!(super::names(&disk), ["log-0000000001"]);
}
