//! Shared: the log and the vote in memory, and the changes that are not on disk yet.
//!
//! Readers see a change at once. A change is applied in memory and queued for the disk under the
//! same lock. So the disk gets the same changes as the memory, in the same order. If a caller must
//! wait for the disk, it passes a callback. The writer thread calls this callback when the change
//! is durable.

use std::collections::{BTreeSet, VecDeque};
use std::path::Path;
use std::sync::{Condvar, Mutex, MutexGuard};
use std::time::Duration;
use std::{fmt, io, mem};

use dui_core::Histogram;
use dui_core::mutex::{lock, unpoisoned};
use dui_disk::BODY_BYTES_MAX;
use dui_managers::status::StoreMetrics;
use openraft::storage::IOFlushed;
use tokio::sync::Notify;
use tokio::time::Instant;

use super::error::remedy;
use super::format::StoreFormat;
use super::held::{Change, Encoded, Held};
use super::kept::Spot;
use super::purged;
use crate::bugs::Bug;
use crate::types::{LogId, Types};

/// The maximum size of a frame, in bytes. A frame can be larger only if a single change exceeds
/// this size.
const FRAME_BYTES: usize = 4 << 20;

/// The maximum size of a change, in bytes. A change of this size still fits into a frame
/// together with the commit index.
const CHANGE_BYTES_MAX: usize = BODY_BYTES_MAX - 1024;

/// How many recent sync durations are stored.
const RECENT_SYNCS: usize = 512;
/// The number of recent syncs that are used to predict the duration of the next sync. The
/// prediction is the longest duration among these syncs.
const LAST_SYNCS: usize = 16;

/// The state that the handles of a store share with its writer. The default value is an empty
/// store without a disk.
#[derive(Debug, Default)]
pub(super) struct Shared {
    state: Mutex<State>,
    /// Notified when the writer has something to do.
    work: Condvar,
    #[cfg(feature = "simulation")]
    simulated_work: Notify,
    /// Notified when the log has changed in memory.
    pub(super) changed: Notify,
    /// The directory of the store, for the error messages of the writer.
    place: String,
    /// Whether the store has a disk. Without a disk, each change completes at once.
    durable: bool,
    pub(super) format: StoreFormat,
}

#[derive(Debug, Default)]
struct State {
    held: Held,
    queue: Vec<Frame>,
    /// Whether the commit index has changed after it was last queued for writing. The index is
    /// written with the next frame, so a commit needs no sync of its own.
    committed_changed: bool,
    /// The indexes of the uncommitted records that change users. Their commit is written at once:
    /// after a crash, a voter without a leader would otherwise judge clients by revoked rights.
    auth_records: BTreeSet<u64>,
    /// Since when changes have waited without any progress of the disk.
    waiting_since: Option<Instant>,
    closing: bool,
    failed: Option<Failure>,
    counts: Counts,
}

/// Changes that are written and synced together.
#[derive(Default)]
pub(super) struct Frame {
    /// The encoded changes. Empty if the frame has callbacks but no changes.
    pub(super) body: Vec<Encoded>,
    /// The size of the body.
    pub(super) bytes: usize,
    /// The number of log entries in this frame.
    pub(super) records: u64,
    pub(super) waiting: Vec<IOFlushed<Types>>,
}

impl fmt::Debug for Frame {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Frame")
            .field("bytes", &self.bytes)
            .field("records", &self.records)
            .field("waiting", &self.waiting.len())
            .finish()
    }
}

/// The reason why the store has failed. Every caller gets a copy as its error.
#[derive(Clone, Debug)]
pub(super) struct Failure {
    kind: io::ErrorKind,
    reason: String,
}

impl Failure {
    pub(super) fn error(&self) -> io::Error {
        io::Error::new(self.kind, self.reason.clone())
    }
}

#[derive(Debug, Default)]
struct Counts {
    records: u64,
    bytes: u64,
    syncs: Histogram,
    /// The duration of the sync that was made when the store was opened.
    first_sync: Duration,
    /// The durations of the recent syncs, newest first.
    recent: VecDeque<Duration>,
}

/// The next task of the writer.
#[derive(Debug)]
pub(super) struct Work {
    pub(super) frames: Vec<Frame>,
    /// The initial contents of the next log file. `None` if the writer keeps using the current file
    /// after it has written `frames`.
    pub(super) next_file: Option<Held>,
    /// The index of the last purged entry. This purge is durable after `frames` has been written.
    pub(super) purged: Option<u64>,
    /// Whether this is the writer's last task.
    pub(super) last: bool,
}

// --- the handles' side ---

impl Shared {
    pub(super) fn in_memory(held: Held) -> Self {
        let shared = Self::default();
        lock(&shared.state).held = held;
        shared
    }

    /// Creates the state of a store on disk. `sync` is the duration of the last sync.
    pub(super) fn on_disk(held: Held, format: StoreFormat, dir: &Path, sync: Duration) -> Self {
        let counts = Counts {
            first_sync: sync,
            ..Counts::default()
        };
        Self {
            state: Mutex::new(State {
                held,
                counts,
                ..State::default()
            }),
            place: dir.display().to_string(),
            durable: true,
            format,
            ..Self::default()
        }
    }

    /// Passes the in-memory log to `look`, even if the store has failed.
    pub(super) fn look<T>(&self, look: impl FnOnce(&Held) -> T) -> T {
        look(&lock(&self.state).held)
    }

    /// Passes the in-memory log to `look`.
    ///
    /// # Errors
    /// The store has failed.
    pub(super) fn read<T>(&self, look: impl FnOnce(&mut Held) -> T) -> io::Result<T> {
        let mut state = lock(&self.state);
        match &state.failed {
            // Refuse reads after a failure, because the memory may contain changes that were never
            // written to the disk.
            Some(failure) => Err(failure.error()),
            None => Ok(look(&mut state.held)),
        }
    }

    /// For how long the disk has not finished a write that it was given.
    pub(super) fn waited(&self) -> Duration {
        lock(&self.state)
            .waiting_since
            .map_or(Duration::ZERO, |since| since.elapsed())
    }

    pub(super) fn note_committed(&self, committed: Option<LogId>) -> io::Result<()> {
        let mut state = lock(&self.state);
        state.writable()?;
        state.committed_changed = true;
        let is_committed = |index: &u64| committed.is_some_and(|id| *index <= id.index);
        if state.auth_records.first().is_some_and(is_committed) {
            state.auth_records.retain(|index| !is_committed(index));
            state.last_frame();
            self.wake_writer();
        }
        let applied = state.held.apply(Change::Committed(committed));
        applied.map(drop).map_err(refused)
    }

    /// Applies the changes in memory, and queues them for writing. The callback is called when the
    /// changes are durable. If this method returns an error, no change was applied, and the
    /// callback has already been called.
    pub(super) fn change(
        &self,
        changes: Vec<Change>,
        callback: IOFlushed<Types>,
    ) -> io::Result<()> {
        match self.take(changes) {
            Ok(mut state) if self.durable => {
                state.waiting_since.get_or_insert_with(Instant::now);
                if Bug::EarlyAcknowledgement.is_made() {
                    callback.io_completed(Ok(()));
                } else {
                    state.last_frame().waiting.push(callback);
                }
                drop(state);
                self.wake_writer();
                Ok(())
            }
            Ok(state) => {
                drop(state);
                callback.io_completed(Ok(()));
                Ok(())
            }
            Err(error) => {
                let copy = io::Error::new(error.kind(), error.to_string());
                callback.io_completed(Err(copy));
                Err(error)
            }
        }
    }

    fn take(&self, changes: Vec<Change>) -> io::Result<MutexGuard<'_, State>> {
        let encoded: Vec<_> = changes.iter().map(Change::encoded).collect();
        for length in encoded.iter().map(Encoded::len) {
            if length > CHANGE_BYTES_MAX {
                let reason =
                    format!("an entry of {length} bytes; the log takes up to {CHANGE_BYTES_MAX}");
                return Err(io::Error::new(io::ErrorKind::InvalidInput, reason));
            }
        }

        let mut state = lock(&self.state);
        state.writable()?;
        state.held.check(&changes)?;
        for (change, encoded) in changes.into_iter().zip(encoded) {
            let (is_record, length) = (matches!(change, Change::Append(..)), encoded.len());
            if let Change::Append(record, _) = &change {
                self.format.raise(record.version);
                if record.is_auth && self.durable {
                    state.auth_records.insert(record.id.index);
                }
            }
            purged::free(state.held.apply(change).map_err(refused)?);
            if self.durable {
                let frame = state.frame_for(length);
                frame.push(encoded);
                frame.records += u64::from(is_record);
            } else {
                state.counts.records += u64::from(is_record);
            }
        }
        self.changed.notify_waiters();
        Ok(state)
    }

    /// Refuses later changes, and lets the writer exit.
    pub(super) fn close(&self) {
        lock(&self.state).closing = true;
        self.wake_writer();
    }

    fn wake_writer(&self) {
        self.work.notify_one();
        #[cfg(feature = "simulation")]
        self.simulated_work.notify_one();
    }

    pub(super) fn sync_time(&self) -> Duration {
        let counts = &lock(&self.state).counts;
        counts.recent.front().copied().unwrap_or(counts.first_sync)
    }

    pub(super) fn metrics(&self) -> StoreMetrics {
        let state = lock(&self.state);
        let counts = &state.counts;
        let first = (counts.recent.len() < LAST_SYNCS).then_some(counts.first_sync);
        let last = counts.recent.iter().take(LAST_SYNCS).copied();
        let slowest = last.chain(first).max();
        let mut recent: Vec<_> = counts.recent.iter().copied().collect();
        recent.sort_unstable();
        let p99 = (recent.len() * 99).div_ceil(100).checked_sub(1);
        StoreMetrics {
            records_appended: counts.records,
            appended_bytes: counts.bytes,
            fsyncs: counts.syncs,
            fsync_time_p99: p99.map_or(Duration::ZERO, |at| recent[at]),
            fsync_time_last: counts.recent.front().copied().unwrap_or(counts.first_sync),
            fsync_time_max: slowest.unwrap_or_default(),
            failed: state.failed.as_ref().map(|failure| failure.reason.clone()),
            // The log knows nothing about snapshots. `Group::store_metrics` fills in this
            // field.
            snapshot: None,
        }
    }
}

impl State {
    /// Whether the writer has nothing to do.
    fn is_idle(&self) -> bool {
        self.queue.is_empty() && !self.closing
    }

    fn writable(&self) -> io::Result<()> {
        match &self.failed {
            Some(failure) => Err(failure.error()),
            None if self.closing => Err(io::Error::other("the managers' log is closed")),
            None => Ok(()),
        }
    }

    fn last_frame(&mut self) -> &mut Frame {
        if self.queue.is_empty() {
            self.queue.push(Frame::default());
        }
        let last = self.queue.len() - 1;
        &mut self.queue[last]
    }

    /// Returns the last frame of the queue. If this frame has no space for a change of the size
    /// `bytes`, a new frame is added first.
    fn frame_for(&mut self, bytes: usize) -> &mut Frame {
        let used = self.last_frame().bytes;
        if used > 0 && used + bytes > FRAME_BYTES {
            self.queue.push(Frame::default());
        }
        self.last_frame()
    }
}

impl Held {
    /// Checks that the changes can be applied. Only an `Append` can be invalid. Callers
    /// never mix `Append` with other kinds of changes in one call.
    fn check(&self, changes: &[Change]) -> io::Result<()> {
        let mut before = None;
        for change in changes {
            let Change::Append(record, _) = change else {
                continue;
            };
            let index = record.id.index;
            match before {
                None => self.fits(index).map_err(refused)?,
                Some(before) if index.checked_sub(1) != Some(before) => {
                    return Err(refused("entries that leave a hole"));
                }
                Some(_) => {}
            }
            before = Some(index);
        }
        Ok(())
    }
}

fn refused(what: &'static str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidInput, what)
}

// --- the writer's side ---

impl Shared {
    /// Blocks until the writer has work, and returns this work. The argument of `is_full` is the
    /// total size of all log entries. If `is_full` returns `true`, the writer must start a new file
    /// after it has written the returned frames.
    pub(super) fn wait(&self, is_full: impl Fn(u64) -> bool) -> Work {
        let state = lock(&self.state);
        let waited = self.work.wait_while(state, |state| state.is_idle());
        let mut state = unpoisoned(waited);

        let last = state.closing;
        if last {
            // When the log is closed, append one extra frame. Suppose that the last real frame is
            // unreadable at the next start. Then the extra frame proves that no crash interrupted
            // the write, so the frame must be damaged.
            state.queue.push(Frame::default());
        }
        if mem::take(&mut state.committed_changed) || last {
            let committed = Change::Committed(state.held.committed());
            state.last_frame().push(committed.encoded());
        }
        let is_full = is_full(state.held.entry_bytes()) && !last;
        Work {
            frames: mem::take(&mut state.queue),
            next_file: is_full.then(|| state.held.next_file()),
            purged: state.held.purged().map(|id| id.index),
            last,
        }
    }

    /// Waits until the writer has work. Unlike [`Self::wait`], this method does not block a thread.
    #[cfg(feature = "simulation")]
    pub(super) async fn wait_in_simulation(&self) {
        while lock(&self.state).is_idle() {
            self.simulated_work.notified().await;
        }
    }

    /// Called after a frame has become durable.
    pub(super) fn note_written(&self, records: u64, spots: Vec<Spot>, bytes: u64, sync: Duration) {
        let mut state = lock(&self.state);
        state.held.note_spots(spots);
        state.waiting_since = Some(Instant::now());
        let counts = &mut state.counts;
        counts.records += records;
        counts.bytes += bytes;
        counts.syncs.note(sync);
        counts.recent.truncate(RECENT_SYNCS - 1);
        counts.recent.push_front(sync);
    }

    /// Called when the writer has done all that [`Self::wait`] gave it.
    pub(super) fn note_work_done(&self) {
        let mut state = lock(&self.state);
        state.waiting_since = (!state.queue.is_empty()).then(Instant::now);
    }

    /// Marks the store as failed. From now on, the store refuses all changes and reads.
    pub(super) fn refuse(&self, what: &str, error: &io::Error) -> Failure {
        let remedy = remedy(error);
        let failure = Failure {
            kind: error.kind(),
            reason: format!("{}: {what}: {error}; {remedy}", self.place),
        };
        lock(&self.state).failed = Some(failure.clone());
        failure
    }

    /// Like [`Self::refuse`], and fails the queued changes too, because the writer ends.
    pub(super) fn fail(&self, what: &str, error: &io::Error) -> Failure {
        let failure = self.refuse(what, error);
        let queued = mem::take(&mut lock(&self.state).queue);
        for frame in queued {
            frame.complete(Some(&failure));
        }
        failure
    }
}

impl Frame {
    fn push(&mut self, change: Encoded) {
        self.bytes += change.len();
        self.body.push(change);
    }

    /// Calls the callbacks of all waiting callers.
    pub(super) fn complete(self, failure: Option<&Failure>) {
        for callback in self.waiting {
            callback.io_completed(failure.map_or(Ok(()), |failure| Err(failure.error())));
        }
    }
}
