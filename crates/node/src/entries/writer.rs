//! Writer: a thread that makes all waiting entries durable with one sync.
//!
//! Entries that arrive during a sync are written together in the next group. So groups are larger
//! on a slow disk, and no write waits much longer than two syncs.
//!
//! A client often sends its next write as soon as the previous write is acknowledged. So if there
//! are several clients, the thread waits briefly to collect their next writes in one group. This
//! reduces the number of syncs.
//!
//! If another process removes the log files, the thread writes all entries again as soon as the log
//! directory exists. Client writes are reported as stored only after this rewrite is complete.
//!
//! A sync blocks its thread. So the writer has its own thread, and the node can answer probes
//! during a sync.

use std::io;
use std::sync::Arc;
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use dui_core::Entry;
use dui_disk::{FILES_REMEDY, Missing, is_full, is_out_of_files};
use tokio::sync::mpsc;

use super::log::Log;
use super::progress::Progress;
use super::queue::Queue;
use super::{Kept, format};
use crate::storage::{GONE_REMEDY, Store};
use crate::timings::Timings;

/// When the collected entries reach this size in bytes, the writer writes them as one log record.
/// Entries are never split, so a record can exceed this size by up to one entry.
const GROUP_BYTES: usize = 4 << 20;
/// Time between two attempts to write all entries again, after another process has removed files of
/// the log.
const ANEW_INTERVAL: Duration = Duration::from_millis(500);

/// A job for the writer thread.
#[derive(Debug)]
enum Job {
    Store {
        batch: u64,
        entries: Vec<Entry>,
        removed: Vec<Entry>,
        requests: usize,
    },
    /// Write a part of the checkpoint. `last` is `true` for the last part.
    Copy { entries: Vec<Entry>, last: bool },
}

/// A result that the writer thread reports. Results arrive in the order in which they occurred.
#[derive(Debug)]
pub(crate) enum Outcome {
    /// All batches up to and including `batch` are durable, except those that were already reported
    /// as failed.
    Stored { batch: u64 },
    /// All batches since the last report, up to and including `batch`, have failed. They are not
    /// durable.
    Failed {
        batch: u64,
        reason: String,
        /// Whether the disk is full.
        full: bool,
    },
    /// The writer thread has begun a checkpoint, and now needs copies of all entries. The results
    /// of all earlier batches were already reported.
    Checkpoint,
    /// The thread has written a part of the checkpoint, and needs the next one.
    Copied,
}

/// Sends entries to the thread that writes them.
#[derive(Debug)]
pub(crate) struct Writer {
    jobs: Arc<Queue<Job>>,
    outcomes: mpsc::UnboundedReceiver<Outcome>,
    thread: Option<JoinHandle<()>>,
    syncs: Timings,
    progress: Progress,
}

impl Writer {
    /// Starts the thread. The data directory stays locked until the thread has finished its last
    /// write.
    ///
    /// # Errors
    /// If the system cannot start a thread.
    pub(crate) fn start(kept: Kept, store: Arc<Store>) -> io::Result<(Self, Vec<Entry>)> {
        let jobs = Arc::<Queue<Job>>::default();
        let (outgoing, outcomes) = mpsc::unbounded_channel();
        let Kept { entries, log, path } = kept;
        let (syncs, progress) = (Timings::default(), Progress::default());
        let desk = Desk {
            log,
            path: path.display().to_string(),
            outcomes: outgoing,
            failing: None,
            copying: false,
            copies_fail: false,
            anew_at: Instant::now(),
            pace: Pace::default(),
            syncs: syncs.clone(),
            progress: progress.clone(),
        };
        let incoming = jobs.clone();
        let work = move || {
            desk.work(&incoming);
            drop(store);
        };
        let thread = thread::Builder::new()
            .name("dui-entries".into())
            .spawn(work)?;
        let writer = Self {
            jobs,
            outcomes,
            thread: Some(thread),
            syncs,
            progress,
        };
        Ok((writer, entries))
    }

    /// How long it took to make each record durable.
    pub(crate) fn syncs(&self) -> Timings {
        self.syncs.clone()
    }

    /// Tells whether the thread hangs or fails.
    pub(crate) fn progress(&self) -> Progress {
        self.progress.clone()
    }

    /// Stores some entries and removes others. The result is reported later as an [`Outcome`].
    /// `requests` is the number of client requests that wait for this batch.
    pub(crate) fn store(
        &self,
        batch: u64,
        entries: Vec<Entry>,
        removed: Vec<Entry>,
        requests: usize,
    ) {
        let job = Job::Store {
            batch,
            entries,
            removed,
            requests,
        };
        self.jobs.push(job, Some(requests));
    }

    /// Sends one part of a checkpoint (a copy of all entries) to the writer thread. The result is
    /// reported later as an [`Outcome`].
    pub(crate) fn copy(&self, entries: Vec<Entry>, last: bool) {
        self.jobs.push(Job::Copy { entries, last }, None);
    }

    /// Waits for the next outcome.
    pub(crate) async fn outcome(&mut self) -> Option<Outcome> {
        self.outcomes.recv().await
    }

    /// The next outcome; `None` if there is none yet.
    pub(crate) fn try_outcome(&mut self) -> Option<Outcome> {
        self.outcomes.try_recv().ok()
    }

    /// Writes all queued entries, and then unlocks the data directory.
    pub(crate) async fn finish(mut self) {
        self.jobs.close();
        if let Some(thread) = self.thread.take() {
            // Ignore the result. If the thread has panicked, the panic was already reported.
            let _ = tokio::task::spawn_blocking(|| thread.join()).await;
        }
    }
}

impl Drop for Writer {
    fn drop(&mut self) {
        self.jobs.close();
    }
}

/// The state of the writer thread.
struct Desk {
    log: Log,
    path: String,
    outcomes: mpsc::UnboundedSender<Outcome>,
    /// The size in bytes of the largest record that could not be written. The value becomes `None`
    /// again when the disk can store a record of this size.
    failing: Option<usize>,
    /// Whether this thread is receiving the parts of a checkpoint. The flag stays set until the
    /// final part arrives, even if writing the checkpoint has failed.
    copying: bool,
    /// Whether the most recent checkpoint has failed.
    copies_fail: bool,
    /// If another process has removed files of the log, all entries must be written again. This is
    /// the time of the next attempt.
    anew_at: Instant,
    pace: Pace,
    syncs: Timings,
    progress: Progress,
}

/// Decides how long the writer waits for more writes, so that it can sync them as one group.
#[derive(Debug, Default)]
struct Pace {
    /// How many client requests the writer wants to collect for the next group. This is the sum of
    /// two numbers: the requests in the previous group, and the requests that arrived while that
    /// group was being written.
    expected: usize,
    /// How long it took to write and sync the previous group of writes.
    sync: Duration,
}

impl Pace {
    /// Returns the longest time that the writer waits for more writes: a quarter of the duration of
    /// the last sync. With a fast disk, the writer does not wait, because the CPU is then the
    /// bottleneck.
    fn wait(&self) -> Duration {
        const SYNC_MIN: Duration = Duration::from_millis(1);
        const WAIT_MAX: Duration = Duration::from_millis(5);
        if self.expected <= 2 || self.sync < SYNC_MIN {
            return Duration::ZERO;
        }
        (self.sync / 4).min(WAIT_MAX)
    }
}

impl Desk {
    fn work(mut self, queue: &Queue<Job>) {
        let mut group = Group::default();
        while let Some(jobs) = self.next(queue) {
            for job in jobs {
                self.progress.set_busy(true);
                match job {
                    Job::Store {
                        batch,
                        entries,
                        removed,
                        requests,
                    } => {
                        let all = entries.iter().chain(&removed);
                        let bytes: usize = all.map(|entry| entry.as_bytes().len()).sum();
                        if group.record.len() + bytes > GROUP_BYTES {
                            self.write(&mut group, queue);
                        }
                        for (removed, kept) in format::in_order(&entries, &removed) {
                            self.make_way(&mut group);
                            if let Some(entry) = removed {
                                format::remove(&mut group.record, entry);
                            }
                            if let Some(entry) = kept {
                                format::keep(&mut group.record, entry);
                            }
                        }
                        group.batch = Some(batch);
                        group.requests += requests;
                    }
                    Job::Copy { entries, last } => {
                        self.write(&mut group, queue);
                        self.copy(&entries, last);
                    }
                }
            }
            self.write(&mut group, queue);
            self.progress.set_busy(false);
        }
        self.log.close();
    }

    /// Waits for jobs, and returns all queued jobs together. Returns `None` if the thread must
    /// exit.
    fn next(&mut self, queue: &Queue<Job>) -> Option<Vec<Job>> {
        while self.log.is_lost() && !self.copying {
            if Instant::now() < self.anew_at && queue.wait(0, Some(self.anew_at)) {
                break;
            }
            self.begin_anew();
        }
        queue.wait(0, None);
        queue.wait(self.pace.expected, Some(Instant::now() + self.pace.wait()));
        let jobs = queue.take();
        (!jobs.is_empty()).then_some(jobs)
    }

    fn begin_anew(&mut self) {
        self.anew_at = Instant::now() + ANEW_INTERVAL;
        match self.log.begin_anew() {
            Ok(()) => self.ask_for_copy(),
            // Debug level is enough. The cause was already reported when the log files were lost.
            Err(error) => tracing::debug!(
                target: "dui", event = "entries_not_begun_anew", dir = self.path, %error,
            ),
        }
    }

    fn ask_for_copy(&mut self) {
        self.copying = true;
        self.tell(Outcome::Checkpoint);
    }

    /// If `group.record` is full, appends it to the log now. This splits a large batch into several
    /// records. The batch is durable after its last record is written.
    fn make_way(&mut self, group: &mut Group) {
        if group.batch.is_none() && group.record.len() >= GROUP_BYTES {
            self.append(group);
        }
    }

    fn append(&mut self, group: &mut Group) {
        if !group.record.is_empty() && group.failed.is_none() {
            let began = Instant::now();
            match self.log.append(&group.record) {
                Ok(()) => {
                    self.syncs.note(began.elapsed());
                    self.note_success(group.record.len());
                }
                Err(error) => {
                    let largest = self.failing.unwrap_or(0).max(group.record.len());
                    group.failed = Some(self.complain(&error));
                    self.failing = Some(largest);
                    self.log.want_room(largest);
                }
            }
        }
        group.record.clear();
    }

    /// Writes the changes in `group` to the log, and reports the outcome.
    fn write(&mut self, group: &mut Group, queue: &Queue<Job>) {
        let began = Instant::now();
        let empty = group.record.is_empty();
        self.append(group);
        let Some(batch) = group.batch.take() else {
            return;
        };
        // The core sends an empty batch to ask whether earlier entries are durable. So check that
        // the files of the log still exist.
        if empty
            && group.failed.is_none()
            && let Err(error) = self.log.check()
        {
            group.failed = Some(self.complain(&error));
            self.failing.get_or_insert(0);
        }
        self.pace = Pace {
            expected: std::mem::take(&mut group.requests) + queue.requests(),
            sync: began.elapsed(),
        };
        let outcome = match group.failed.take() {
            None => Outcome::Stored { batch },
            Some((reason, full)) => Outcome::Failed {
                batch,
                reason,
                full,
            },
        };
        self.tell(outcome);
        if self.log.wants_checkpoint() && !self.copying {
            match self.log.begin_checkpoint() {
                Ok(()) => self.ask_for_copy(),
                Err(error) => self.note_copy(Err(error)),
            }
        }
        self.log.make_room();
    }

    fn copy(&mut self, entries: &[Entry], last: bool) {
        let mut record = Vec::new();
        for entry in entries {
            format::keep(&mut record, entry);
        }
        let (making, lost) = (self.log.is_making(), self.log.is_lost());
        let copied = match record.is_empty() {
            true => Ok(()),
            false => self.log.add_to_checkpoint(&record),
        };
        let copied = match last {
            true => copied.and_then(|()| self.log.finish_checkpoint()),
            false => copied,
        };
        // If the checkpoint has already failed, do not report success for its last part.
        if making && (last || copied.is_err()) {
            self.note_copy(copied);
        }
        if lost && !self.log.is_lost() {
            self.note_recovery();
        }
        self.copying &= !last;
        self.tell(Outcome::Copied);
    }

    /// Stores whether the most recent checkpoint has succeeded. Logs the first failure, and the
    /// first success after a failure.
    fn note_copy(&mut self, copied: io::Result<()>) {
        match &copied {
            Err(error) if !self.copies_fail => tracing::warn!(
                target: "dui", event = "entries_not_compacted", dir = self.path, %error,
                remedy = remedy(error), kept = "everything is in the logs, which grow",
            ),
            Ok(()) if self.copies_fail => {
                tracing::info!(target: "dui", event = "entries_compacted", dir = self.path);
            }
            _ => {}
        }
        self.copies_fail = copied.is_err();
    }

    /// Checks whether the disk has recovered from a failure. Called after a successful write. A
    /// full disk may still accept small records. So look at the largest record that could not be
    /// written. The disk has recovered only if it has room for a record of this size.
    fn note_success(&mut self, bytes: usize) {
        let Some(largest) = self.failing else {
            return;
        };
        if bytes >= largest || self.log.is_roomy() {
            self.note_recovery();
        }
    }

    fn note_recovery(&mut self) {
        self.failing = None;
        self.progress.set_error(None);
        self.log.want_room(0);
        tracing::info!(target: "dui", event = "entries_stored", dir = self.path);
    }

    /// Returns a human-readable description of `error`, and whether the disk is full. Also logs the
    /// error if `failing` is not set yet. So a disk failure is logged only once.
    fn complain(&mut self, error: &io::Error) -> (String, bool) {
        let remedy = remedy(error);
        if self.failing.is_none() {
            tracing::warn!(
                target: "dui", event = "entries_not_stored", dir = self.path, %error, remedy,
            );
        }
        let reason = format!("{}: {error}; {remedy}", self.path);
        self.progress.set_error(Some(reason.clone()));
        (reason, is_full(error))
    }

    fn tell(&self, outcome: Outcome) {
        // Sending fails only when the node is stopping, and then the outcome is no longer needed.
        let _ = self.outcomes.send(outcome);
    }
}

/// Returns advice for the operator on how to fix this disk error.
fn remedy(error: &io::Error) -> &'static str {
    match error.kind() {
        _ if is_full(error) => "free some space",
        _ if is_out_of_files(error) => FILES_REMEDY,
        io::ErrorKind::ReadOnlyFilesystem => "mount it writable",
        io::ErrorKind::NotFound => GONE_REMEDY,
        _ if Missing::of(error).is_some() => GONE_REMEDY,
        _ => "check the disk",
    }
}

/// Changes that are written and synced together.
#[derive(Debug, Default)]
struct Group {
    record: Vec<u8>,
    /// The id of the newest batch among these changes.
    batch: Option<u64>,
    /// The number of client requests that wait for these changes.
    requests: usize,
    /// Set if an earlier part of the batch has failed. Contains the reason, and whether the disk
    /// was full.
    failed: Option<(String, bool)>,
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use dui_disk::memory::Memory;

    use super::*;
    use crate::entries::load;

    fn entry(key: &str, value: &[u8]) -> Entry {
        let version = dui_core::Version {
            timestamp: dui_core::Timestamp(1),
            origin: dui_core::NodeId(1),
        };
        Entry::value_of(key, version, value, None, None)
    }

    fn writer(dir: &std::path::Path) -> (Writer, Vec<Entry>) {
        let store = Arc::new(Store::open(dir).unwrap().0);
        Writer::start(load(&store).unwrap(), store).unwrap()
    }

    #[tokio::test]
    async fn what_is_told_to_be_stored_is_there_after_a_restart_however_large() {
        let dir = tempfile::tempdir().unwrap();
        let (mut writer, _) = writer(dir.path());
        // The second batch does not fit into one record.
        let large: Vec<_> = (0..20)
            .map(|n| entry(&format!("large/{n:02}"), &vec![n; 1 << 20]))
            .collect();
        writer.store(1, vec![entry("a", b"1"), entry("gone", b"2")], vec![], 1);
        writer.store(2, large.clone(), vec![entry("gone", b"2")], 1);
        loop {
            match writer.outcome().await.unwrap() {
                Outcome::Stored { batch: 2 } => break,
                Outcome::Stored { batch: 1 } => {}
                other => panic!("{other:?}"),
            }
        }
        assert!(writer.syncs().read().count() > 1, "each record is synced");
        assert_eq!(writer.jobs.requests(), 0);
        writer.finish().await;
        let (_, found) = self::writer(dir.path());
        assert_eq!(found.len(), 21);
        assert_eq!(found[0], entry("a", b"1"));
        assert!(found[1..] == large);
    }

    /// Creates the state of a writer on this disk, without starting a thread.
    fn desk(disk: &Memory) -> Desk {
        let (log, _) = Log::open(Box::new(disk.clone()), |_| Ok(())).unwrap();
        Desk {
            log,
            path: "entries".into(),
            outcomes: mpsc::unbounded_channel().0,
            failing: None,
            copying: false,
            copies_fail: false,
            anew_at: Instant::now(),
            pace: Pace::default(),
            syncs: Timings::default(),
            progress: Progress::default(),
        }
    }

    fn write(desk: &mut Desk, bytes: usize) {
        let mut group = Group {
            record: vec![1; bytes],
            batch: Some(1),
            ..Group::default()
        };
        desk.write(&mut group, &Queue::default());
    }

    /// Tests that `failing` stays set while the disk is full, even if small writes succeed. So the
    /// error is logged only once.
    #[test]
    fn a_disk_that_stays_full_is_told_once_whatever_little_it_takes() {
        let disk = Memory::default();
        let mut desk = desk(&disk);
        write(&mut desk, 100);
        assert!(desk.failing.is_none());
        disk.room(Some(disk.used() + 4_000));
        for _ in 0..5 {
            write(&mut desk, 1 << 20);
            assert_eq!(desk.failing, Some(1 << 20));
            // A small record still fits, and an empty batch needs no space. These two writes must
            // not count as a recovery of the disk.
            for bytes in [10, 0] {
                write(&mut desk, bytes);
                assert_eq!(desk.failing, Some(1 << 20));
            }
        }
        disk.room(None);
        write(&mut desk, 10);
        assert!(desk.failing.is_none());
    }

    #[tokio::test]
    async fn a_directory_that_was_removed_takes_nothing_until_all_of_it_is_written_anew() {
        let base = tempfile::tempdir().unwrap();
        let dir = base.path().join("data");
        let store = Arc::new(Store::open(&dir).unwrap().0);
        let kept = load(&store).unwrap();
        let (mut writer, _) = Writer::start(kept, store.clone()).unwrap();
        writer.store(1, vec![entry("a", b"1")], vec![], 1);
        assert!(matches!(
            writer.outcome().await,
            Some(Outcome::Stored { batch: 1 })
        ));
        std::fs::remove_dir_all(&dir).unwrap();
        for batch in 2..4 {
            // Batch 3 is empty, and only checks whether the earlier entries are durable. Their
            // files were removed, so batch 3 must fail like batch 2.
            let entries = (batch == 2).then(|| entry("b", b"1"));
            writer.store(batch, entries.into_iter().collect(), vec![], 1);
            let outcome = writer.outcome().await;
            let Some(Outcome::Failed {
                batch: failed,
                reason,
                full: false,
            }) = outcome
            else {
                panic!("{outcome:?}");
            };
            assert_eq!(failed, batch);
            assert!(reason.contains("put the data directory back"), "{reason}");
        }
        std::fs::create_dir(&dir).unwrap();
        store.heal().unwrap();
        assert!(matches!(writer.outcome().await, Some(Outcome::Checkpoint)));
        writer.store(4, vec![entry("c", b"1")], vec![], 1);
        assert!(matches!(
            writer.outcome().await,
            Some(Outcome::Failed { batch: 4, .. })
        ));
        writer.copy(vec![entry("a", b"1")], true);
        assert!(matches!(writer.outcome().await, Some(Outcome::Copied)));
        writer.store(5, vec![entry("d", b"1")], vec![], 1);
        assert!(matches!(
            writer.outcome().await,
            Some(Outcome::Stored { batch: 5 })
        ));
        writer.finish().await;
        drop(store);
        let (_, found) = self::writer(&dir);
        assert_eq!(found, [entry("a", b"1"), entry("d", b"1")]);
    }

    #[test]
    fn a_group_expects_the_clients_of_the_last_one_and_those_that_wait() {
        let mut desk = desk(&Memory::default());
        let (queue, entries, removed) = (Queue::default(), vec![], vec![]);
        let job = Job::Store {
            batch: 2,
            entries,
            removed,
            requests: 5,
        };
        queue.push(job, Some(5));
        let mut group = Group {
            record: vec![1],
            batch: Some(1),
            requests: 3,
            ..Group::default()
        };
        desk.write(&mut group, &queue);
        assert_eq!(desk.pace.expected, 8);
    }

    #[test]
    fn a_group_never_waits_for_a_single_client_and_for_others_as_the_disk_allows() {
        for (expected, sync_us, wait_us) in [
            (2, 4_000, 0),
            (3, 1_000, 250),
            (64, 900, 0),
            (64, 4_000, 1_000),
            (64, 1_000_000, 5_000),
        ] {
            let sync = Duration::from_micros(sync_us);
            let wait = Pace { expected, sync }.wait();
            assert_eq!(wait, Duration::from_micros(wait_us), "{expected}: {sync:?}");
        }
    }
}
