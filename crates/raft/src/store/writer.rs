//! Writer: one thread that makes all queued changes durable together.
//!
//! If changes arrive during a sync, they are collected in the next frame. So a slower disk leads to
//! larger frames. No change waits much longer than two syncs. A sync blocks the thread, so the
//! writer has a thread of its own. During a sync, other threads can still answer heartbeats.
//!
//! When a file is large enough, the next frames go to a new file. A file is removed when
//! all of its entries are purged. So an open log never copies entries from one file to
//! another, and no change has to wait for such a copy.
//!
//! A new file needs two syncs of its own, which no change must wait for in addition. So its contents
//! are synced beside the last frames of the old file, and its name beside its own first frame.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;
use std::{io, mem, panic, thread};

use dui_disk::{Disk, Missing, is_full, is_out_of_files};
// The time of a sync decides when a round begins, so in simulations it must be virtual.
use tokio::time::Instant;

use super::end::End;
use super::file::{self, NEXT, Newest, Prepared};
use super::held::{Encoded, Held};
use super::shared::{Frame, Shared};

/// The maximum size in bytes of a frame that `bodies_of` creates. A frame can be larger only if a
/// single change exceeds this size.
const SEALED_BYTES: usize = 1 << 20;
/// The approximate number of files into which a large log is split.
///
/// A file is full only if it is larger than the total size of all entries divided by `FILES`. The
/// value of `FILES` is a compromise. The writer checks after each sync that all files exist, so
/// there must be few files. The newest file is rewritten at startup, so each file must be small.
const FILES: u64 = 8;
/// The files are rarely read. So they leave the page cache in steps of this size, and later
/// frames can use the same pages of memory.
const CACHED_BYTES: u64 = 1 << 20;
/// The writer checks that its files exist. If this check fails, the writer pauses this long before
/// it checks again.
const CHECK_AGAIN: Duration = Duration::from_millis(100);
/// The maximum number of retries after a failed check of the files.
const CHECKS_MAX: usize = 20;
const NO_NEXT_FILE: &str = "the next file of the log cannot be made";

/// Writes the queued changes to the log files, and syncs them. See the [module](self).
#[derive(Debug)]
pub(super) struct Writer {
    disk: Arc<dyn Disk>,
    /// The files before the current one, oldest first.
    older: VecDeque<Older>,
    /// The file before the current one, until the name of the current one is durable.
    finished: Option<Older>,
    file: Newest,
    end: End,
    /// The writer begins the next file only after the current file exceeds this size in bytes.
    file_bytes_min: u64,
    /// Normally 0. Set when the writer cannot create the next file, because no space or no file
    /// descriptor is free. The writer tries again when the current file exceeds this size in bytes.
    next_attempt: u64,
}

/// A log file that is complete. No more frames are appended to it.
#[derive(Debug)]
pub(super) struct Older {
    name: String,
    /// The index of the last entry in the log at the time when this file was finished.
    last: Option<u64>,
}

impl Older {
    /// `held` is the state of the log at the time when the file was finished.
    pub(super) fn new(name: String, held: &Held) -> Self {
        let last = held.last().map(|id| id.index);
        Self { name, last }
    }
}

/// The error of a failed write: a description of the step that failed, and the I/O error.
type Failed = (&'static str, io::Error);

/// Encodes `held` as a sequence of changes, and splits the changes into frame bodies.
pub(super) fn bodies_of(held: &Held) -> io::Result<Vec<Vec<u8>>> {
    let mut bodies = vec![Vec::new()];
    for change in held.changes() {
        let last = bodies.len() - 1;
        // If the change would make the frame exceed `SEALED_BYTES`, begin a new frame. An empty
        // frame accepts a change of any size.
        let mut bytes = Vec::new();
        change?.encode(&mut bytes);
        if !bodies[last].is_empty() && bodies[last].len() + bytes.len() > SEALED_BYTES {
            bodies.push(bytes);
        } else {
            bodies[last].extend_from_slice(&bytes);
        }
    }
    Ok(bodies)
}

impl Writer {
    pub(super) fn new(
        disk: Arc<dyn Disk>,
        older: VecDeque<Older>,
        file: Newest,
        end: End,
        file_bytes_min: u64,
    ) -> Self {
        Self {
            disk,
            older,
            finished: None,
            file,
            end,
            file_bytes_min,
            next_attempt: 0,
        }
    }

    /// Runs until the store is closed or has failed.
    #[cfg(not(feature = "simulation"))]
    pub(super) fn work(mut self, shared: &Shared) {
        while self.write_next(shared) {}
    }

    /// Waits for changes and makes them durable. Returns `false` if the store is closed or
    /// has failed.
    pub(super) fn write_next(&mut self, shared: &Shared) -> bool {
        let _guard = Guard(shared);
        let end = self.file.appender.end();
        let least = self.file_bytes_min.max(self.next_attempt);
        // A log of format 1 is one file. It holds no consistent entries, so it stays small.
        let splits = !shared.format.is_first() && self.finished.is_none();
        let work = shared.wait(|entries| splits && end > least && end > entries / FILES);
        let (disk, number) = (Arc::clone(&self.disk), self.file.header.number + 1);
        let prepare = work.next_file.as_ref().map(|held| {
            || Prepared::write(&*disk, &shared.format, NEXT, number, &bodies_of(held)?)
        });
        let (is_written, prepared) = together(|| self.write_all(work.frames, shared), prepare);
        if !is_written {
            return false;
        }
        if self.file.appender.end() / CACHED_BYTES > end / CACHED_BYTES {
            self.file.appender.uncache();
        }
        if let Some((held, prepared)) = work.next_file.zip(prepared)
            && let Err(error) = self.begin_next(&held, prepared, work.purged)
        {
            return give_up(shared, [], &(NO_NEXT_FILE, error));
        }
        // Remove the files whose entries are all purged. The purge becomes durable only when the
        // frames are written, so the files must not be removed earlier.
        while let Some(older) = self.older.pop_front_if(|file| file.last <= work.purged) {
            // Ignore an error. If the file cannot be removed now, it is removed after the
            // next start.
            let _ = self.disk.remove(&older.name);
        }
        if work.last {
            self.file.appender.cut();
            self.end.sync();
        }
        shared.note_work_done();
        !work.last
    }

    /// Writes and acknowledges the frames. Returns `false` if the store has failed.
    fn write_all(&mut self, frames: Vec<Frame>, shared: &Shared) -> bool {
        let mut frames = frames.into_iter();
        while let Some(frame) = frames.next() {
            if let Err(failed) = self.write(&frame, shared) {
                let rest = [frame].into_iter().chain(frames);
                return give_up(shared, rest, &failed);
            }
            frame.complete(None);
        }
        true
    }

    /// Makes the frame durable.
    fn write(&mut self, frame: &Frame, shared: &Shared) -> Result<(), Failed> {
        if frame.body.is_empty() {
            return Ok(());
        }
        assert_eq!(
            self.file.appender.unsynced(),
            0,
            "each frame is synced before the next: otherwise a crash tears more than the last"
        );
        // Zeros ahead of large frames would double the bytes that the disk writes.
        if frame.bytes < file::AHEAD_BYTES / 2
            && let Err(error) = self.file.appender.make_room(file::AHEAD_BYTES)
        {
            return Err(("writing failed", error));
        }
        self.file
            .follow(&shared.format)
            .map_err(|error| ("writing failed", error))?;
        let before = self.file.appender.end();
        let pieces: Vec<_> = frame.body.iter().flat_map(Encoded::pieces).collect();
        if let Err(error) = self.file.appender.write_pieces(&pieces) {
            // After a disk-full error, the contents of the file are still known, because the frame
            // was not written. So it is safe to truncate the file. This frees space for the node's
            // other files.
            if is_full(&error) {
                self.file.appender.cut();
            }
            return Err(("writing failed", error));
        }
        let began = Instant::now();
        let is_new = self.finished.is_some();
        let sync_name = is_new.then_some(|| file::sync_names(&*self.disk));
        let (synced, named) = together(|| self.file.appender.sync(), sync_name);
        synced.map_err(|error| ("a sync failed", error))?;
        named.transpose().map_err(|error| (NO_NEXT_FILE, error))?;
        self.note_named();
        self.check()?;
        if let Some(place) = self.file.end() {
            self.end
                .note(place)
                .map_err(|error| ("writing failed", error))?;
        }
        let bytes = self.file.appender.end() - before;
        let spots = Encoded::spots(&frame.body, before, &mut self.file.spots);
        shared.note_written(frame.records, spots, bytes, began.elapsed());
        Ok(())
    }

    /// Checks that the synced files still exist. After an I/O error, the check is retried for two
    /// seconds, because the error can be temporary. The check is also retried if a file is missing
    /// in a parent directory of the store, because the node soon recreates such a file.
    fn check(&self) -> Result<(), Failed> {
        let mut tries = CHECKS_MAX;
        loop {
            match self.disk.check() {
                Ok(()) => return Ok(()),
                Err(error) if tries > 0 && Missing::of(&error).is_none_or(|it| !it.here) => {
                    if tries == CHECKS_MAX {
                        tracing::warn!(
                            target: "dui", event = "managers_log_waits", %error,
                            remedy = "asked again for two seconds; then the log has failed",
                        );
                    }
                    tries -= 1;
                    thread::sleep(CHECK_AGAIN);
                }
                Err(error) => return Err(("what was written cannot be found again", error)),
            }
        }
    }

    /// Starts a new log file, which begins with `held`. If there is no space or no file descriptor
    /// for the new file, the log continues in the current file.
    fn begin_next(
        &mut self,
        held: &Held,
        prepared: io::Result<Prepared>,
        purged: Option<u64>,
    ) -> io::Result<()> {
        let prepared = match prepared {
            Err(error) if is_full(&error) || is_out_of_files(&error) => {
                self.next_attempt = self.file.appender.end() + self.file_bytes_min;
                return Ok(());
            }
            prepared => prepared?,
        };
        let finished = Older::new(file::name_of(self.file.header.number), held);
        // If this fails, it is unknown whether the new file was renamed. This does no
        // harm: the new file has no entries yet, so the log is the same in both cases.
        let next = prepared.rename(&*self.disk)?;
        mem::replace(&mut self.file, next).appender.cut();
        self.next_attempt = 0;
        // The space of a file that is all purged must not wait for another frame.
        if self.finished.insert(finished).last <= purged {
            file::sync_names(&*self.disk)?;
            self.note_named();
        }
        Ok(())
    }

    /// Called when the name of the current file is durable.
    fn note_named(&mut self) {
        if let Some(finished) = self.finished.take() {
            let name = file::note_followed(&*self.disk, self.file.header.number - 1);
            self.older.push_back(Older { name, ..finished });
        }
    }
}

/// Runs `beside` on another thread while `main` runs on this one. It runs afterwards if the system
/// has no thread left, or if a seed must give the same order of writes each time.
fn together<A, B: Send>(
    main: impl FnOnce() -> A,
    beside: Option<impl Fn() -> B + Sync>,
) -> (A, Option<B>) {
    let is_seeded = cfg!(any(test, feature = "simulation"));
    let Some(beside) = beside.as_ref().filter(|_| !is_seeded) else {
        return (main(), beside.map(|run| run()));
    };
    thread::scope(|scope| {
        let thread = thread::Builder::new().spawn_scoped(scope, beside);
        let first = main();
        let second = match thread {
            Ok(thread) => thread.join().unwrap_or_else(|it| panic::resume_unwind(it)),
            Err(_) => beside(),
        };
        (first, Some(second))
    })
}

/// Reports the failure to all callers. Returns `false`, because the writer has no more work.
fn give_up(shared: &Shared, frames: impl IntoIterator<Item = Frame>, failed: &Failed) -> bool {
    let (what, error) = failed;
    let failure = shared.fail(what, error);
    for frame in frames {
        frame.complete(Some(&failure));
    }
    false
}

/// Reports a panic of the writer to all callers, because no change can be written after a panic.
struct Guard<'a>(&'a Shared);

impl Drop for Guard<'_> {
    fn drop(&mut self) {
        if thread::panicking() {
            let error = io::Error::other("a bug, reported above");
            self.0.fail("the writer panicked", &error);
        }
    }
}
