//! These tests compare a group's store with a simple model.
//!
//! This file defines the steps that the tests use. It also has the tests of writing, and runs the
//! Raft library's own test suite for stores. The tests for each kind of disk failure are in a
//! separate file.

#![allow(clippy::unwrap_used)]

mod cluster;
mod crashes;
mod damage;
mod files;
mod full;
mod half_changed;
mod large;
mod no_space;
mod removed;
mod repair;
mod restarts;
mod slow;
mod taken;

use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::sync::Arc;

use dui_core::NodeId;
use dui_disk::Directory;
use dui_disk::memory::Memory;
use dui_managers::state::{Command, ViewMember};
use openraft::storage::{IOFlushed, RaftLogReader, RaftLogStorage};
use openraft::testing::log::{StoreBuilder, Suite};
use openraft::type_config::TypeConfigExt;
use openraft::type_config::alias::OneshotReceiverOf;
use openraft::{EntryPayload, StorageError};

use super::held::{Change, Held};
use super::kept::Kept;
use super::{LogStore, Opened, Snapshots, StoreError, open_on};
use crate::codec::encode_entry;
use crate::state_machine::StateMachine;
use crate::types::{Entry, LogId, RaftId, Types, Vote};

/// The next log file begins only after the current file exceeds this size in bytes. The value is
/// small, so that even a short test creates several files.
const FILE_BYTES_MIN: u64 = 6_000;

// --- the steps ---

#[derive(Clone, Debug)]
enum Step {
    Vote(u64),
    /// Appends entries. The values are the number of entries, and the approximate size of
    /// each entry in bytes.
    Append(usize, usize),
    /// Removes this many entries from the end.
    Truncate(u64),
    /// Removes this many entries from the beginning.
    Purge(u64),
}

/// The expected contents of a store, computed naively.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Model {
    vote: Option<Vote>,
    purged: Option<LogId>,
    entries: BTreeMap<u64, (LogId, Vec<u8>)>,
}

impl Model {
    fn term(&self) -> u64 {
        self.vote.map_or(1, |vote| vote.leader_id().term)
    }

    fn last(&self) -> Option<LogId> {
        let last = self.entries.values().next_back();
        last.map(|(id, _)| *id).or(self.purged)
    }

    fn next_index(&self) -> u64 {
        self.last().map_or(0, |id| id.index + 1)
    }

    fn new_entries(&self, count: usize, bytes: usize) -> Vec<Entry> {
        let next = self.next_index();
        let indices = next..next + count as u64;
        indices.map(|at| entry(self.term(), at, bytes)).collect()
    }

    /// The last entry that stays after a truncation.
    fn truncated_behind(&self, count: u64) -> Option<LogId> {
        let ids: Vec<_> = self.entries.values().map(|(id, _)| *id).collect();
        let kept = ids.len().saturating_sub(count as usize);
        ids[..kept].last().copied().or(self.purged)
    }

    fn purged_to(&self, count: u64) -> Option<LogId> {
        let ids = self.entries.values().map(|(id, _)| *id);
        ids.take(count as usize).next_back()
    }

    fn after(&self, step: &Step) -> Self {
        let mut next = self.clone();
        match *step {
            Step::Vote(term) => next.vote = Some(vote(term)),
            Step::Append(count, bytes) => {
                for entry in self.new_entries(count, bytes) {
                    let kept = (entry.log_id, encode_entry(&entry));
                    next.entries.insert(entry.log_id.index, kept);
                }
            }
            Step::Truncate(count) => {
                let last = self.truncated_behind(count).map(|id| id.index);
                next.entries.retain(|at, _| Some(*at) <= last);
            }
            Step::Purge(count) => {
                if let Some(id) = self.purged_to(count) {
                    next.purged = Some(id);
                    next.entries.retain(|at, _| *at > id.index);
                }
            }
        }
        next
    }
}

fn vote(term: u64) -> Vote {
    Vote::new(term, RaftId::from(term % 3))
}

fn log_id(term: u64, index: u64) -> LogId {
    let leader = openraft::impls::leader_id_adv::LeaderId {
        term,
        node_id: RaftId::from(term % 3),
    };
    LogId::new(leader, index)
}

fn entry(term: u64, index: u64, bytes: usize) -> Entry {
    let seen = ViewMember {
        id: NodeId(u128::from(index)),
        name: "x".repeat(bytes),
        address: "10.0.0.1:7781".into(),
        manager: false,
    };
    let view = Command::View {
        joined: vec![seen],
        gone: vec![],
    };
    Entry {
        log_id: log_id(term, index),
        payload: EntryPayload::Normal(view),
    }
}

/// A sequence of steps with every kind of change.
fn story() -> Vec<Step> {
    use Step::{Append, Purge, Truncate, Vote};
    let season = |term: u64| {
        [
            Vote(term),
            Append(1, 20),
            Append(3, 700),
            Vote(term + 1),
            Truncate(2),
            Append(2, 90),
            Append(1, 2_000),
            Purge(4),
            Append(2, 1_200),
            Truncate(1),
            Append(1, 3),
        ]
    };
    (0..4).flat_map(|year| season(1 + 2 * year)).collect()
}

// --- helpers that run the steps ---

fn block_on<T>(future: impl Future<Output = T>) -> T {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_time()
        .build();
    runtime.unwrap().block_on(future)
}

fn open(disk: &Memory) -> Result<Opened, StoreError> {
    open_with(disk, FILE_BYTES_MIN)
}

/// The names of all files but the note of the log's end.
fn names(disk: &Memory) -> Vec<String> {
    let mut names = disk.names();
    names.retain(|name| name != super::end::NAME);
    names
}

fn open_with(disk: &Memory, file_bytes_min: u64) -> Result<Opened, StoreError> {
    open_on(Arc::new(disk.clone()), Path::new("raft"), file_bytes_min)
}

/// The bytes of the saved snapshot.
fn load(snapshots: &Snapshots) -> Result<Option<Vec<u8>>, StoreError> {
    let Some(pieces) = snapshots.load()? else {
        return Ok(None);
    };
    let pieces = pieces.collect::<Result<Vec<_>, _>>()?;
    Ok(Some(pieces.concat()))
}

/// Queues entries; the receiver is notified when they are durable.
async fn append(
    log: &mut LogStore,
    entries: Vec<Entry>,
) -> io::Result<OneshotReceiverOf<Types, io::Result<()>>> {
    let (done, is_done) = Types::oneshot();
    log.append(entries, IOFlushed::signal(done)).await?;
    Ok(is_done)
}

/// Runs the step. Returns `true` if the store has acknowledged the step as durable.
async fn take(log: &mut LogStore, model: &Model, step: &Step) -> io::Result<bool> {
    match *step {
        Step::Vote(term) => log.save_vote(&vote(term)).await?,
        Step::Append(count, bytes) => {
            let done = append(log, model.new_entries(count, bytes)).await?;
            done.await.unwrap()?;
        }
        Step::Truncate(count) => log.truncate_after(model.truncated_behind(count)).await?,
        Step::Purge(count) => {
            if let Some(id) = model.purged_to(count) {
                log.purge(id).await?;
            }
            return Ok(false);
        }
    }
    Ok(true)
}

/// The expected state after each step, and the index of the last acknowledged state.
struct History {
    states: Vec<Model>,
    acknowledged: usize,
}

impl History {
    fn now(&self) -> &Model {
        self.states.last().unwrap()
    }
}

/// Runs the steps, and stops early if the disk fails.
async fn live(log: &mut LogStore, steps: &[Step]) -> History {
    let mut history = History {
        states: vec![Model::default()],
        acknowledged: 0,
    };
    for step in steps {
        let before = history.now().clone();
        history.states.push(before.after(step));
        match take(log, &before, step).await {
            Ok(true) => history.acknowledged = history.states.len() - 1,
            Ok(false) => {}
            Err(_) => break,
        }
    }
    history
}

/// Reads the contents of the store.
async fn contents(log: &mut LogStore) -> Model {
    let state = log.get_log_state().await.unwrap();
    let entries = log.try_get_log_entries(..).await.unwrap();
    let entries = entries.iter().map(|entry| {
        let id = entry.log_id;
        (id.index, (id, encode_entry(entry)))
    });
    let model = Model {
        vote: log.read_vote().await.unwrap(),
        purged: state.last_purged_log_id,
        entries: entries.collect(),
    };
    assert_eq!(state.last_log_id, model.last());
    model
}

/// Returns a disk with a closed log that has one file, and the history of this log.
fn closed() -> (Memory, History) {
    let disk = Memory::default();
    let history = block_on(async {
        let mut log = open_with(&disk, u64::MAX).unwrap().log;
        let history = live(&mut log, &story()[..20]).await;
        log.close();
        history
    });
    (disk, history)
}

// --- openraft's test suite for stores ---

struct OnDisk;
struct InMemory;

impl StoreBuilder<Types, LogStore, StateMachine, tempfile::TempDir> for OnDisk {
    async fn build(
        &self,
    ) -> Result<(tempfile::TempDir, LogStore, StateMachine), StorageError<Types>> {
        let dir = tempfile::tempdir().unwrap();
        let opened = super::open(Directory::new(dir.path().join("raft"))).unwrap();
        let (machine, _) = StateMachine::open(&opened.log, opened.snapshots).unwrap();
        Ok((dir, opened.log, machine))
    }
}

impl StoreBuilder<Types, LogStore, StateMachine> for InMemory {
    async fn build(&self) -> Result<((), LogStore, StateMachine), StorageError<Types>> {
        let opened = super::in_memory();
        let (machine, _) = StateMachine::open(&opened.log, opened.snapshots).unwrap();
        Ok(((), opened.log, machine))
    }
}

#[test]
fn the_librarys_own_tests_pass_with_a_store_on_disk() {
    block_on(Suite::test_all(OnDisk)).unwrap();
}

#[test]
fn the_librarys_own_tests_pass_with_a_store_in_memory() {
    block_on(Suite::test_all(InMemory)).unwrap();
}

#[test]
fn a_directory_is_created_for_its_owner_alone_and_opened_again() {
    use std::os::unix::fs::PermissionsExt;

    let parent = tempfile::tempdir().unwrap();
    let dir = parent.path().join("raft");
    block_on(async {
        let mut opened = super::open(Directory::new(&dir)).unwrap();
        let history = live(&mut opened.log, &story()).await;
        opened.snapshots.save(1, [b"state".to_vec()]).unwrap();
        // Drop the store without calling `close`.
        drop(opened);
        let mode = |path: &Path| path.metadata().unwrap().permissions().mode() & 0o777;
        assert_eq!(mode(&dir), 0o700);
        for file in std::fs::read_dir(&dir).unwrap() {
            assert_eq!(mode(&file.unwrap().path()), 0o600);
        }
        let mut opened = super::open(Directory::new(&dir)).unwrap();
        assert_eq!(&contents(&mut opened.log).await, history.now());
        assert_eq!(load(&opened.snapshots).unwrap().unwrap(), b"state");
    });
}

// --- tests of writing ---

#[test]
fn changes_that_arrive_during_a_sync_are_synced_together() {
    let disk = Memory::default();
    block_on(async {
        let mut log = open(&disk).unwrap().log;
        disk.hold_syncs();
        let mut waiting = vec![append(&mut log, vec![entry(1, 0, 9)]).await.unwrap()];
        disk.wait_for_sync();
        for index in 1..100 {
            waiting.push(append(&mut log, vec![entry(1, index, 9)]).await.unwrap());
        }
        // The entries are visible at once, but are acknowledged only after the sync.
        assert_eq!(log.try_get_log_entries(40..).await.unwrap().len(), 60);
        assert_eq!(log.metrics().records_appended, 0);
        disk.release_syncs();
        for done in waiting {
            done.await.unwrap().unwrap();
        }
        let metrics = log.metrics();
        assert_eq!(metrics.fsyncs.count(), 2);
        assert_eq!(metrics.records_appended, 100);
        assert!(metrics.fsync_time_p99 <= metrics.fsyncs.sum());
        assert!(metrics.appended_bytes > 100 * 9);
    });
}

#[test]
fn a_commit_costs_no_sync_of_its_own() {
    let disk = Memory::default();
    block_on(async {
        let mut log = open(&disk).unwrap().log;
        for index in 0..3 {
            let done = append(&mut log, vec![entry(1, index, 9)]).await.unwrap();
            done.await.unwrap().unwrap();
            log.save_committed(Some(log_id(1, index))).await.unwrap();
        }
        assert_eq!(log.metrics().fsyncs.count(), 3);
        let mut after_crash = open(&disk.after_crash(|_| 0)).unwrap().log;
        let committed = after_crash.read_committed().await.unwrap();
        assert_eq!(
            committed,
            Some(log_id(1, 1)),
            "with the record that followed"
        );
        log.close();
        let mut log = open(&disk).unwrap().log;
        assert_eq!(log.read_committed().await.unwrap(), Some(log_id(1, 2)));
    });
}

#[test]
fn a_group_of_changes_larger_than_a_frame_is_acknowledged_with_its_last_part() {
    let disk = Memory::default();
    block_on(async {
        let mut log = open_with(&disk, u64::MAX).unwrap().log;
        let step = Step::Append(5, 1 << 20);
        let model = Model::default();
        assert!(take(&mut log, &model, &step).await.unwrap());
        assert_eq!(log.metrics().fsyncs.count(), 2);
        let mut log = open(&disk.after_crash(|_| 0)).unwrap().log;
        assert!(contents(&mut log).await == model.after(&step));
        let too_large = entry(1, 5, 17 << 20);
        let error = append(&mut log, vec![too_large]).await.unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::InvalidInput);
    });
}

#[test]
fn the_records_of_a_request_are_limited_by_their_bytes() {
    block_on(async {
        let mut log = super::in_memory().log;
        let sizes = [400_000, 400_000, 400_000, 2_000_000, 5, 5];
        let entries = (0..).zip(sizes).map(|(at, bytes)| entry(1, at, bytes));
        append(&mut log, entries.collect()).await.unwrap();
        for (start, end, count) in [
            (0, 6, 2),
            (1, 6, 2),
            (2, 6, 1),
            (3, 6, 1),
            (4, 6, 2),
            (4, 5, 1),
        ] {
            let read = log.limited_get_log_entries(start, end).await.unwrap();
            let indices: Vec<_> = read.iter().map(|entry| entry.log_id.index).collect();
            assert_eq!(indices, (start..start + count).collect::<Vec<_>>());
        }
        assert_eq!(log.count_within(6, 2_700_000), 4);
        assert_eq!(log.count_within(3, 900_000), 2);
        assert_eq!(log.count_within(3, 9_000_000), 3);
    });
}

#[test]
fn removed_entries_are_not_freed_while_the_log_is_locked() {
    let truncations = [(Some(7), 2), (Some(20), 0), (Some(1), 5), (None, 5)];
    let truncations = truncations.map(|(index, gone)| (Change::TruncateAfter(index), gone));
    let purge = (Change::Purge(log_id(1, 7)), 3);
    for (change, count) in truncations.into_iter().chain([purge]) {
        let mut held = Held::default();
        for index in 5..10 {
            let append = Change::append(entry(1, index, 1), None);
            held.apply(append).unwrap();
        }
        let each = held.entry_bytes() / 5;
        let gone = held.apply(change).unwrap();
        assert_eq!(
            (gone.len() as u64, held.entry_bytes()),
            (count, (5 - count) * each)
        );
    }
}

#[test]
fn entries_that_leave_a_gap_are_refused() {
    block_on(async {
        let mut log = super::in_memory().log;
        append(&mut log, vec![entry(1, 0, 1)]).await.unwrap();
        for wrong in [vec![0], vec![2], vec![1, 3], vec![1, 1]] {
            let entries = wrong.iter().map(|at| entry(1, *at, 1)).collect();
            append(&mut log, entries).await.unwrap_err();
            assert_eq!(
                log.try_get_log_entries(..).await.unwrap().len(),
                1,
                "{wrong:?}"
            );
        }
    });
}

#[test]
fn a_closed_store_refuses_writes_and_answers_reads() {
    let disk = Memory::default();
    block_on(async {
        let mut log = open(&disk).unwrap().log;
        log.save_vote(&vote(1)).await.unwrap();
        log.close();
        log.close();
        let error = log.save_vote(&vote(2)).await.unwrap_err();
        assert_eq!(error.to_string(), "the managers' log is closed");
        assert_eq!(log.read_vote().await.unwrap(), Some(vote(1)));
    });
}

#[test]
fn old_records_are_only_on_disk_and_their_damage_fails_the_store() {
    for restarts in [false, true] {
        let disk = Memory::default();
        block_on(async {
            let mut log = open_with(&disk, u64::MAX).unwrap().log;
            let history = live(&mut log, &vec![Step::Append(2, 500); 50]).await;
            if restarts {
                drop(log);
                log = open_with(&disk, u64::MAX).unwrap().log;
            }
            let memory: usize = log.held().range(..).map(Kept::memory).sum();
            assert!(memory < 4_000 && size_of::<Kept>() == 32, "{memory}");
            assert_eq!(contents(&mut log).await, *history.now());
            disk.rot(&names(&disk)[0], |bytes| bytes[5_000] ^= 1);
            let error = log.try_get_log_entries(..).await.unwrap_err();
            assert!(error.to_string().contains("checksum"), "{error}");
            log.save_vote(&vote(9)).await.unwrap_err();
        });
        assert!(matches!(open(&disk), Err(StoreError::Damaged { .. })));
    }
}
