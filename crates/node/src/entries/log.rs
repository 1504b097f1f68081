//! Log: stores the shared entries on disk, as a checkpoint (a full copy) and numbered log files
//! with later changes. The file format makes it possible to detect damage from crashes and bad
//! disks.
//!
//! ```text
//!   checkpoint-7   all entries after log 7
//!   log-8          later changes; log 9 says where log 8 ends
//!   log-9          later changes; only its last record may be torn
//! ```
//!
//! Each record is synced before the next one is written. So a crash leaves at most one incomplete
//! record, at the end of the last log. Such a record was never acknowledged to a client. Any other
//! defect means that a file is damaged, so opening the log fails with an error that names the file.
//! After a failed write, the contents of the file are unknown, so the log continues in a new file.
//! The header of the new file stores the valid length of the old file. A full disk is an exception:
//! the log then continues in the same file, because new files would use even more disk space.
//!
//! When the log files have become larger than the checkpoint, the node writes all current entries
//! to a new checkpoint. Meanwhile, new changes go to the next log file. A change can end up in both
//! files. This does no harm, because applying a change twice has the same result as applying it
//! once.
//!
//! If another process removes a file while the node runs, the node can still write to the open
//! file, but the data can never be read again. So a record counts as durable only if it is synced
//! and all files of the log still exist. If a file is missing, the log is *lost*: it accepts no
//! records until a new checkpoint of all entries is written.

use std::io;

use dui_disk::{
    Appender, Disk, Frames, HEADER_BYTES, Header, Missing, ReadError, UNFINISHED, Wrong, give_name,
    is_full, leave_space, prepare, unfinished,
};

use super::segment::{self, AHEAD_BYTES, End, FORMAT, Kind};
use crate::clock;

/// The initial value of `bytes_max`, in bytes. A new checkpoint is due when the total size of the
/// log files exceeds `bytes_max`.
const LOG_BYTES_MIN: u64 = 64 << 20;

/// How many bytes of a checkpoint are written between two syncs. A sync delays all writes of
/// entries, so several short syncs are better than one long sync.
const SYNC_BYTES: u64 = 4 << 20;

/// The largest number of log files after a checkpoint. If there are more files, the node makes a
/// new checkpoint. Each disk error can add a log file, and each write checks that all log files
/// exist. So without this limit, repeated errors could make writes slow.
const LOGS_MAX: u64 = 16;

/// The last record of a checkpoint. It shows that the checkpoint is complete.
pub(crate) const END_OF_CHECKPOINT: &[u8] = b"\0end";

/// The reason why the log cannot be read.
#[derive(Debug)]
pub(crate) enum LogError {
    /// An error of the disk.
    Io(io::Error),
    /// This file has changed since it was written.
    Wrong { file: String, wrong: Wrong },
}

/// The problems that `Log::open` has found. They must be reported to the operator.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Opened {
    /// Set if a crash has left an incomplete record at the end of a file. Contains the file name
    /// and the length of the incomplete record in bytes. That record is ignored.
    pub(crate) torn: Option<(String, u64)>,
}

/// The log of the shared entries.
#[derive(Debug)]
pub(crate) struct Log {
    disk: Box<dyn Disk>,
    /// The file to which records are appended. The value is `None` before the first write, and
    /// after a failed one.
    current: Option<Appender>,
    /// The sequence number of the newest log file. It is 0 if there is no log file yet.
    number: u64,
    /// The valid length of the newest log file, in bytes.
    end: u64,
    /// The total size of all log files since the checkpoint, in bytes.
    bytes: u64,
    /// The limit for `bytes`. Above this limit, a new checkpoint is due.
    bytes_max: u64,
    /// The limit for `number`. Above this limit, a new checkpoint is due.
    number_max: u64,
    /// Set while a checkpoint is being written. The `u64` is the sequence number of the last log
    /// file that the checkpoint replaces. The `Appender` writes the checkpoint's file.
    making: Option<(u64, Appender)>,
    /// Whether another process has removed files of the log. If so, the log accepts no records
    /// until all entries are written again.
    lost: bool,
    /// How many bytes are allocated in advance for records.
    room_bytes: usize,
    /// Whether the disk had enough space to allocate `room_bytes` when the last record was written.
    roomy: bool,
}

impl Log {
    /// Opens the log, and passes every record to `take` in order. Temporary files that a
    /// crash left behind are removed. Nothing else on the disk changes.
    ///
    /// # Errors
    /// [`LogError`]. Then the records that `take` has received must not be used.
    pub(crate) fn open(
        disk: Box<dyn Disk>,
        mut take: impl FnMut(&[u8]) -> Result<(), &'static str>,
    ) -> Result<(Self, Opened), LogError> {
        let found = Found::of(disk.list().map_err(LogError::Io)?);
        let mut log = Self {
            disk,
            current: None,
            number: found.checkpoint.unwrap_or(0),
            end: HEADER_BYTES as u64,
            bytes: 0,
            bytes_max: LOG_BYTES_MIN,
            number_max: found.checkpoint.unwrap_or(0) + LOGS_MAX,
            making: None,
            lost: false,
            room_bytes: AHEAD_BYTES,
            roomy: true,
        };
        if let Some(number) = found.checkpoint {
            let name = name_of(Kind::Checkpoint, number);
            let bytes = log.read_checkpoint(&name, number, &mut take)?;
            log.bytes_max = LOG_BYTES_MIN.max(bytes);
        }
        let mut opened = Opened::default();
        let last = found.logs.last().copied();
        for number in log.number + 1..=last.unwrap_or(0) {
            let name = name_of(Kind::Log, number);
            if !found.logs.contains(&number) {
                return Err(wrong(&name, damaged(0, "the file is missing")));
            }
            // The header of the next log file stores the valid length of this file. For the last
            // log file, the valid length is unknown.
            let end = match last {
                Some(last) if number < last => {
                    let next = name_of(Kind::Log, number + 1);
                    if !found.logs.contains(&(number + 1)) {
                        return Err(wrong(&next, damaged(0, "the file is missing")));
                    }
                    let frames = log.open_segment(&next, Kind::Log, number + 1)?;
                    Some(frames.header().mark)
                }
                _ => None,
            };
            let ended = log.read_log(&name, number, end, &mut take)?;
            if ended.torn_bytes > 0 {
                opened.torn = Some((name, ended.torn_bytes));
            }
            log.number = number;
            log.end = ended.offset;
            log.bytes += ended.offset;
        }
        for name in found.useless {
            log.disk.remove(&name).map_err(LogError::Io)?;
        }
        Ok((log, opened))
    }

    /// Checks that no file of the log has been removed.
    ///
    /// # Errors
    /// An error of the disk.
    pub(crate) fn check(&mut self) -> io::Result<()> {
        if self.lost {
            let what = "files were removed, and have not been rewritten yet";
            return Err(io::Error::new(io::ErrorKind::NotFound, what));
        }
        let checked = self.disk.check();
        self.note_loss(checked.as_ref().is_err_and(is_loss));
        checked
    }

    /// Whether another process has removed files of the log. If so, the log accepts no records now.
    pub(crate) fn is_lost(&self) -> bool {
        self.lost
    }

    /// Whether a checkpoint is being made.
    pub(crate) fn is_making(&self) -> bool {
        self.making.is_some()
    }

    /// From now on, the log allocates at least this many bytes of disk space in advance.
    pub(crate) fn want_room(&mut self, bytes: usize) {
        self.room_bytes = bytes.max(AHEAD_BYTES);
    }

    /// Whether the log has succeeded in reserving disk space for future records. If not, the disk
    /// is almost full, even if writing a small record still succeeds.
    pub(crate) fn is_roomy(&self) -> bool {
        self.roomy
    }

    /// Appends a record. The record is durable when this function returns.
    ///
    /// # Errors
    /// An error of the disk. The record is then not stored.
    pub(crate) fn append(&mut self, body: &[u8]) -> io::Result<()> {
        if self.lost {
            self.check()?;
        }
        if self.current.is_none()
            && let Err(error) = self.begin_log()
        {
            // `NotFound` means that the directory is missing. Then all earlier files of the log are
            // gone too, so mark the log as lost.
            self.note_loss(error.kind() == io::ErrorKind::NotFound || is_loss(&error));
            return Err(error);
        }
        let Some(current) = &mut self.current else {
            return Err(io::Error::other("no log was begun"));
        };
        let before = current.end();
        let written = current.make_room(self.room_bytes).and_then(|roomy| {
            self.roomy = roomy;
            current.write(body)?;
            current.sync()?;
            self.disk.check()
        });
        match written {
            Ok(()) => {
                self.end = current.end();
                self.bytes += self.end - before;
                Ok(())
            }
            Err(error) => {
                let lacked_space = is_full(&error) && current.unsynced() == 0;
                // Continue in the same file only if two conditions are true: the disk was full, and
                // the failed record was removed by truncating the file. After any other error, the
                // contents of the file are unknown.
                if !current.cut() || !lacked_space {
                    self.current = None;
                }
                self.note_loss(is_loss(&error));
                Err(error)
            }
        }
    }

    /// Allocates disk space for further records, if little allocated space is left. Allocating
    /// takes much longer than writing a record. So acknowledge the latest record first, and then
    /// call this function.
    pub(crate) fn make_room(&mut self) {
        let Some(current) = self.current.as_mut().filter(|_| self.roomy) else {
            return;
        };
        let before = current.room();
        // Allocate twice as much as `append` asks for. Then the next call of `append` has to
        // allocate space only for a large record.
        let made = current.make_room(2 * self.room_bytes).and_then(|_| {
            if current.room() > before {
                current.sync()?;
                current.uncache();
            }
            Ok(())
        });
        if made.is_err() {
            // Ignore the error, and close the file. The next call of `append` begins a new file,
            // and reports an error if the disk still fails.
            self.close_log();
        }
    }

    /// Whether it is time for a new checkpoint.
    pub(crate) fn wants_checkpoint(&self) -> bool {
        let outgrown = self.bytes > self.bytes_max || self.number > self.number_max;
        self.making.is_none() && !self.lost && outgrown
    }

    /// Begins to write all entries again, after another process has removed files. This starts a
    /// checkpoint that will replace all remaining files. The log accepts records again when the
    /// checkpoint is finished.
    ///
    /// # Errors
    /// An error of the disk. Then nothing has changed.
    pub(crate) fn begin_anew(&mut self) -> io::Result<()> {
        self.disk.renew()?;
        let found = Found::of(self.disk.list()?);
        let checkpoint = found.checkpoint.unwrap_or(0);
        let last = found.logs.last().copied().unwrap_or(checkpoint);
        let number = self.number.max(last).max(1);
        let file = self.begin_segment(Kind::Checkpoint, number, 0)?;
        self.number = number;
        self.making = Some((number, file));
        Ok(())
    }

    /// Begins a checkpoint. The caller must then add all current entries to the checkpoint. The
    /// entries can keep changing while the caller adds them.
    ///
    /// # Errors A disk error. The existing log files remain valid.
    pub(crate) fn begin_checkpoint(&mut self) -> io::Result<()> {
        let replaced = self.number;
        self.close_log();
        let begun = self
            .begin_log()
            .and_then(|()| self.begin_segment(Kind::Checkpoint, replaced, 0));
        match begun {
            Ok(file) => {
                self.making = Some((replaced, file));
                Ok(())
            }
            Err(error) => {
                self.give_up_checkpoint(replaced);
                Err(error)
            }
        }
    }

    /// Adds a record to the checkpoint.
    ///
    /// # Errors
    /// A disk error. The checkpoint is then aborted, and the existing log files remain valid.
    pub(crate) fn add_to_checkpoint(&mut self, body: &[u8]) -> io::Result<()> {
        let Some((replaced, file)) = &mut self.making else {
            return Ok(());
        };
        let replaced = *replaced;
        let added = file.write(body).and_then(|()| {
            if file.unsynced() >= SYNC_BYTES {
                file.sync()?;
                file.uncache();
                // Make sure that the checkpoint leaves free disk space for new records. Skip this
                // check if `lost` is set, because the log then accepts no records.
                if !self.lost {
                    leave_space(&*self.disk)?;
                }
            }
            Ok(())
        });
        if added.is_err() {
            self.give_up_checkpoint(replaced);
        }
        added
    }

    /// Finishes the checkpoint, which then replaces the previous checkpoint and the older log
    /// files.
    ///
    /// # Errors
    /// A disk error. The checkpoint is then aborted, and the existing log files remain valid.
    pub(crate) fn finish_checkpoint(&mut self) -> io::Result<()> {
        let Some((replaced, mut file)) = self.making.take() else {
            return Ok(());
        };
        let name = name_of(Kind::Checkpoint, replaced);
        // Rename the file only at the end. So an incomplete file is never used as a checkpoint.
        let finished = file
            .write(END_OF_CHECKPOINT)
            .and_then(|()| file.sync())
            .and_then(|()| give_name(&*self.disk, &name));
        if let Err(error) = finished {
            self.give_up_checkpoint(replaced);
            return Err(error);
        }
        self.bytes_max = LOG_BYTES_MIN.max(file.end());
        self.number_max = replaced + LOGS_MAX;
        self.bytes = match self.current {
            Some(_) => self.end,
            None => 0,
        };
        if self.lost {
            self.disk.check()?;
            self.lost = false;
        }
        let found = Found::of(self.disk.list()?);
        for name in found.useless {
            self.disk.remove(&name)?;
        }
        Ok(())
    }

    /// Closes the log, and frees the disk space that was allocated in advance.
    pub(crate) fn close(mut self) {
        if let Some((replaced, _)) = self.making {
            self.give_up_checkpoint(replaced);
        }
        self.close_log();
    }

    // --- helpers ---

    fn close_log(&mut self) {
        if let Some(mut current) = self.current.take() {
            current.cut();
        }
    }

    /// Aborts the checkpoint. The next checkpoint begins only after the logs have grown further.
    /// Otherwise, each write on a full disk would wait for another attempt to make a checkpoint.
    fn give_up_checkpoint(&mut self, replaced: u64) {
        self.making = None;
        self.bytes_max = self.bytes + LOG_BYTES_MIN / 4;
        self.number_max = self.number + LOGS_MAX;
        // Remove the temporary file. If this fails, the next start of the node removes the file.
        let name = name_of(Kind::Checkpoint, replaced);
        let _ = self.disk.remove(&unfinished(&name));
    }

    fn note_loss(&mut self, loss: bool) {
        if loss {
            self.lost = true;
            self.current = None;
            self.making = None;
        }
    }

    /// Creates a new log file. The file gets its final name only after its header is complete. So
    /// if a log file has an incomplete header, the file is damaged.
    fn begin_log(&mut self) -> io::Result<()> {
        let number = self.number + 1;
        let log = self.begin_segment(Kind::Log, number, self.end)?;
        let name = name_of(Kind::Log, number);
        let temporary = unfinished(&name);
        if let Err(error) = self.disk.rename(&temporary, &name) {
            let _ = self.disk.remove(&temporary);
            return Err(error);
        }
        // The renamed file may survive a crash, even if `sync_names` below fails. So update
        // `self.number` first, to prevent another file from getting the same number.
        self.number = number;
        self.end = log.end();
        self.bytes += self.end;
        self.disk.sync_names()?;
        self.current = Some(log);
        Ok(())
    }

    /// Creates a file under a temporary name, and writes its header.
    fn begin_segment(&self, kind: Kind, number: u64, end_before: u64) -> io::Result<Appender> {
        let header = Header {
            kind: kind as u32,
            number,
            mark: end_before,
            salt: clock::fresh_u128().map_err(io::Error::other)?,
        };
        let contents = header.encode(&FORMAT);
        let file = prepare(&*self.disk, &name_of(kind, number), &contents)?;
        Ok(Appender::new(file, header.salt, HEADER_BYTES as u64))
    }

    fn read_log(
        &self,
        name: &str,
        number: u64,
        end: Option<u64>,
        take: &mut impl FnMut(&[u8]) -> Result<(), &'static str>,
    ) -> Result<End, LogError> {
        let frames = self.open_segment(name, Kind::Log, number)?;
        segment::read(frames, end, take).map_err(|error| of(name, error))
    }

    /// Reads a checkpoint, and returns its length.
    fn read_checkpoint(
        &self,
        name: &str,
        number: u64,
        take: &mut impl FnMut(&[u8]) -> Result<(), &'static str>,
    ) -> Result<u64, LogError> {
        let frames = self.open_segment(name, Kind::Checkpoint, number)?;
        let mut whole = false;
        let ended = segment::read(frames, None, |body| {
            if std::mem::take(&mut whole) {
                return Err("there is data after the end marker");
            }
            whole = body == END_OF_CHECKPOINT;
            if whole { Ok(()) } else { take(body) }
        });
        let ended = ended.map_err(|error| of(name, error))?;
        // A checkpoint gets its final name only when it is complete. So a missing end
        // marker means damage.
        if !whole || ended.torn_bytes > 0 {
            return Err(wrong(name, damaged(ended.offset, "its end is missing")));
        }
        Ok(ended.offset)
    }

    fn open_segment(&self, name: &str, kind: Kind, number: u64) -> Result<Frames, LogError> {
        let reader = self.disk.read(name).map_err(LogError::Io)?;
        let frames = Frames::open(reader, &FORMAT).map_err(|error| of(name, error))?;
        let header = frames.header();
        if (header.kind, header.number) != (kind as u32, number) {
            return Err(wrong(
                name,
                damaged(0, "its name does not match its content"),
            ));
        }
        Ok(frames)
    }
}

/// The files in the directory of the log.
#[derive(Debug, Default)]
struct Found {
    /// The sequence number of the latest checkpoint.
    checkpoint: Option<u64>,
    /// The sequence numbers of the logs after the checkpoint, in ascending order.
    logs: Vec<u64>,
    /// The names of temporary files, and of files that the checkpoint replaces.
    useless: Vec<String>,
}

impl Found {
    fn of(names: Vec<String>) -> Self {
        let mut found = Self::default();
        let mut checkpoints = Vec::new();
        for name in names {
            if let Some(number) = number_of(Kind::Checkpoint, &name) {
                checkpoints.push(number);
            } else if let Some(number) = number_of(Kind::Log, &name) {
                found.logs.push(number);
            } else if name.strip_suffix(UNFINISHED).is_some_and(is_own) {
                found.useless.push(name);
            }
        }
        found.checkpoint = checkpoints.iter().copied().max();
        let latest = found.checkpoint.unwrap_or(0);
        let old = checkpoints.into_iter().filter(|number| *number < latest);
        let old = old.map(|number| name_of(Kind::Checkpoint, number));
        found.useless.extend(old);
        found.logs.sort_unstable();
        let later = found.logs.partition_point(|number| *number <= latest);
        let replaced = found.logs.drain(..later);
        let replaced = replaced.map(|number| name_of(Kind::Log, number));
        found.useless.extend(replaced);
        found
    }
}

/// Whether the error says that a file in the log's directory is missing or was replaced. Returns
/// `false` for a file in a parent directory.
fn is_loss(error: &io::Error) -> bool {
    Missing::of(error).is_some_and(|missing| missing.here)
}

fn name_of(kind: Kind, number: u64) -> String {
    let word = match kind {
        Kind::Log => "log",
        Kind::Checkpoint => "checkpoint",
    };
    format!("{word}-{number:010}")
}

fn number_of(kind: Kind, name: &str) -> Option<u64> {
    let (_, digits) = name.split_once('-')?;
    let number = digits.parse().ok()?;
    (name_of(kind, number) == name).then_some(number)
}

/// Whether a file with this name belongs to the log.
pub(crate) fn is_own(name: &str) -> bool {
    let kinds = [Kind::Log, Kind::Checkpoint];
    kinds.iter().any(|kind| number_of(*kind, name).is_some())
}

fn damaged(offset: u64, what: &'static str) -> Wrong {
    Wrong::Damaged { offset, what }
}

fn wrong(file: &str, wrong: Wrong) -> LogError {
    LogError::Wrong {
        file: file.into(),
        wrong,
    }
}

fn of(file: &str, error: ReadError) -> LogError {
    match error {
        ReadError::Io(error) => LogError::Io(error),
        ReadError::Wrong(what) => wrong(file, what),
    }
}
