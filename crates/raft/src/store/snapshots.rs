//! Snapshots: stores the latest snapshot of a group's state machine in one file
//! with checksums.
//!
//! The state machine defines the meaning of the bytes. A snapshot is written and read in pieces, so
//! the encoded snapshot is never in memory as a whole. Each piece is stored in its own frames. A
//! snapshot replaces the previous one only after the new file is complete and synced.
//!
//! A snapshot from another manager is first written to a temporary file (it is
//! [prepared](Snapshots::prepare)). If the disk is too full for this file, the previous snapshot
//! stays in use, and the group keeps running.
//!
//! In version 1 of the format, the file has one checksum and is read as a single piece:
//!
//! ```text
//!   magic 8 · version 4 · zeros 4 · length 8 · check 32 (BLAKE3 of all else) · body
//! ```

use std::io::{self, Cursor, Read};
use std::iter;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

use dui_core::mutex::lock;
use dui_disk::{
    Disk, DiskFile, Format, Frames, HEADER_BYTES, Header, ReadError, Reader, SPARE_BYTES, Wrong,
    frame_head, is_full, leave_space, unfinished,
};
use dui_managers::version::ClusterVersion;

use super::attempts::Attempts;
use super::error::{StoreError, remedy};
use super::file::salt;
use super::format::StoreFormat;

pub(super) const NAME: &str = "snapshot";
/// The base name of the temporary file for a snapshot from another manager.
const RECEIVED: &str = "received";
/// The beginning of the name of a [spool](super::spool).
pub(super) const ARRIVING: &str = "arriving-";
const FORMAT: Format = Format {
    magic: *b"duisnap\0",
    version: ClusterVersion::NEWEST.0,
    mismatch: "not a snapshot of managers",
};
/// The beginning of a file of version 1.
const VERSION_1: &[u8] = b"duisnap\0\x01\0\0\0";
/// The position of the checksum in a file of version 1.
const CHECK: std::ops::Range<usize> = 24..56;
/// The values of the header fields `kind` and `number`. They are constant, because there
/// is only one snapshot file.
const KIND: u32 = 0;
const NUMBER: u64 = 0;

/// The maximum size of a frame body, in bytes. A larger piece is split into several frames.
const FRAME_BYTES: usize = 1 << 20;
/// The number of bytes that are written between two syncs of the snapshot file. During a sync of
/// the snapshot, a sync of the log has to wait. So several short syncs are better than one long
/// sync.
pub(crate) const SYNC_BYTES: u64 = 4 << 20;
/// The maximum size of a snapshot from another manager, in bytes. Real snapshots are far smaller,
/// because their contents must fit into memory.
pub(crate) const SNAPSHOT_BYTES_MAX: u64 = 64 << 30;

/// The pieces of a saved snapshot, from first to last.
pub(crate) type Pieces = Box<dyn Iterator<Item = Result<Vec<u8>, StoreError>> + Send>;

/// The storage for a group's latest snapshot. Clones share the same storage.
#[derive(Clone, Debug)]
pub struct Snapshots {
    place: Arc<Place>,
    /// The index of the last record in the latest snapshot that `save` has stored. The value is
    /// `None` after `close`. The mutex is held during a save, because two concurrent saves would
    /// write to the same file.
    latest: Arc<Mutex<Option<u64>>>,
    /// A snapshot that another manager has sent. It is on disk, but not in use yet. The mutex is
    /// held while a snapshot is written.
    prepared: Arc<Mutex<Option<Prepared>>>,
    /// Set when `close` begins. If a save is in progress, it then fails at once.
    is_closing: Arc<AtomicBool>,
    /// The size of the most recently saved or loaded snapshot.
    bytes: Arc<AtomicU64>,
    attempts: Attempts,
    pub(crate) format: StoreFormat,
}

/// A snapshot that is on the disk, but not in use yet.
#[derive(Debug)]
struct Prepared {
    /// The index of the last record in the snapshot.
    index: u64,
    /// The size of the snapshot file.
    bytes: u64,
}

#[derive(Debug)]
enum Place {
    Disk { disk: Arc<dyn Disk>, dir: PathBuf },
    Memory(Mutex<Option<Arc<Vec<Vec<u8>>>>>),
}

impl Snapshots {
    pub(crate) fn on(disk: Arc<dyn Disk>, dir: &Path) -> Self {
        let dir = dir.to_owned();
        Self::of(Place::Disk { disk, dir })
    }

    pub(super) fn in_format(self, format: StoreFormat) -> Self {
        Self { format, ..self }
    }

    pub(super) fn in_memory() -> Self {
        Self::of(Place::Memory(Mutex::new(None)))
    }

    fn of(place: Place) -> Self {
        Self {
            place: Arc::new(place),
            latest: Arc::new(Mutex::new(Some(0))),
            prepared: Arc::default(),
            is_closing: Arc::default(),
            bytes: Arc::default(),
            attempts: Attempts::default(),
            format: StoreFormat::default(),
        }
    }

    /// The pieces of the latest saved snapshot, if there is one. Each piece is read from
    /// the disk only when the iterator returns it.
    ///
    /// # Errors
    /// [`StoreError`], if the snapshot exists and cannot be read. The files stay unchanged.
    pub(crate) fn load(&self) -> Result<Option<Pieces>, StoreError> {
        match &*self.place {
            Place::Memory(kept) => {
                let Some(all) = lock(kept).clone() else {
                    return Ok(None);
                };
                let pieces = (0..all.len()).map(move |at| Ok(all[at].clone()));
                Ok(Some(Box::new(pieces)))
            }
            Place::Disk { disk, dir } => {
                let file = dir.join(NAME);
                let reader = match disk.read(NAME) {
                    Ok(reader) => reader,
                    Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
                    Err(source) => return Err(StoreError::Io { path: file, source }),
                };
                let failed = move |error| StoreError::of(&file, &FORMAT, error);
                let (bytes, pieces) = read(reader).map_err(&failed)?;
                self.bytes.store(bytes, Ordering::Relaxed);
                let pieces = pieces.map(move |piece| piece.map_err(&failed));
                Ok(Some(Box::new(pieces)))
            }
        }
    }

    /// The size in bytes of the snapshot that this process has most recently saved or loaded.
    pub(crate) fn bytes(&self) -> u64 {
        self.bytes.load(Ordering::Relaxed)
    }

    /// Whether the store is closing. Long work on a state ends then.
    pub(crate) fn is_closing(&self) -> bool {
        self.is_closing.load(Ordering::Relaxed)
    }

    /// The results of the attempts to save a snapshot.
    pub(crate) fn attempts(&self) -> &Attempts {
        &self.attempts
    }

    /// The error for a record after the snapshot that cannot be read.
    pub(crate) fn unreadable(&self, source: io::Error) -> StoreError {
        let path = match &*self.place {
            Place::Memory(_) => PathBuf::new(),
            Place::Disk { dir, .. } => dir.clone(),
        };
        StoreError::Io { path, source }
    }

    /// The error for a snapshot whose checksums are right, but which cannot be decoded.
    pub(crate) fn damaged(&self, what: &'static str) -> StoreError {
        let file = match &*self.place {
            Place::Memory(_) => PathBuf::from(NAME),
            Place::Disk { dir, .. } => dir.join(NAME),
        };
        StoreError::Damaged {
            file,
            offset: HEADER_BYTES as u64,
            what,
        }
    }

    /// Replaces the snapshot with these pieces, which contain the records up to `index`. The new
    /// snapshot is durable when this method returns. Does nothing if a newer snapshot was already
    /// saved. Going back to an older snapshot could lose records that were already purged from the
    /// log.
    ///
    /// # Errors
    /// An error of the disk. After an error, the disk has either the complete old snapshot or the
    /// complete new snapshot.
    pub(crate) fn save(
        &self,
        index: u64,
        pieces: impl IntoIterator<Item = Vec<u8>>,
    ) -> io::Result<()> {
        let mut latest = lock(&self.latest);
        match *latest {
            None => return Err(closed()),
            Some(latest) if latest > index => return Ok(()),
            Some(_) => {}
        }
        let bytes = match &*self.place {
            Place::Memory(kept) => {
                let pieces: Vec<_> = pieces.into_iter().collect();
                let bytes = pieces.iter().map(Vec::len).sum::<usize>();
                *lock(kept) = Some(Arc::new(pieces));
                bytes as u64
            }
            Place::Disk { disk, dir } => {
                // Hold this lock until the file has its final name, so that `prepare`
                // cannot write another snapshot in the meantime.
                let mut prepared = lock(&self.prepared);
                let (written, name) = match prepared.take_if(|it| it.index == index) {
                    Some(prepared) => (Ok(prepared.bytes), RECEIVED),
                    None => (self.write(&**disk, NAME, pieces), NAME),
                };
                let saved = written.and_then(|bytes| publish(&**disk, name).map(|()| bytes));
                self.note(dir, &saved);
                saved?
            }
        };
        *latest = Some(index);
        self.bytes.store(bytes, Ordering::Relaxed);
        Ok(())
    }

    /// Writes a snapshot that another manager has sent, but does not use it yet. A later
    /// [`Self::save`] with the same `index` only has to rename the file.
    ///
    /// # Errors
    /// An error of the disk. After an error, the previous snapshot stays in use.
    pub(crate) fn prepare(
        &self,
        index: u64,
        pieces: impl IntoIterator<Item = Vec<u8>>,
    ) -> io::Result<()> {
        let Place::Disk { disk, dir } = &*self.place else {
            return Ok(());
        };
        let mut prepared = lock(&self.prepared);
        if self.is_closing.load(Ordering::Relaxed) {
            return Err(closed());
        }
        *prepared = None;
        let written = self.write(&**disk, RECEIVED, pieces);
        if written.is_err() {
            self.note(dir, &written);
        }
        let bytes = written?;
        *prepared = Some(Prepared { index, bytes });
        Ok(())
    }

    /// Like [`Self::prepare`], for a snapshot that is in the file `name` already.
    pub(super) fn adopt(&self, index: u64, name: &str, file: &mut Writing) -> io::Result<()> {
        // Format 1 has no frames, so `save` writes it anew.
        if self.format.is_first() {
            return Ok(());
        }
        let mut prepared = lock(&self.prepared);
        self.attempt(|disk| {
            let bytes = file.finish(&self.format.of_file(FORMAT))?;
            disk.rename(name, &unfinished(RECEIVED))?;
            *prepared = Some(Prepared { index, bytes });
            Ok(())
        })
    }

    pub(super) fn disk(&self) -> Option<&Arc<dyn Disk>> {
        match &*self.place {
            Place::Disk { disk, .. } => Some(disk),
            Place::Memory(_) => None,
        }
    }

    /// Does a part of the work on a snapshot. An error counts as a failed attempt to save it.
    pub(super) fn attempt<T>(
        &self,
        work: impl FnOnce(&dyn Disk) -> io::Result<T>,
    ) -> io::Result<T> {
        let (Place::Disk { disk, dir }, false) = (&*self.place, self.is_closing()) else {
            return Err(closed());
        };
        let done = work(&**disk).map_err(|error| match is_full(&error) {
            true => with_needed_space(&error, &**disk, self.bytes()),
            false => error,
        });
        if done.is_err() {
            self.note(dir, &done);
        }
        done
    }

    /// Removes the prepared snapshot with this index, if it was not saved.
    pub(crate) fn drop_prepared(&self, index: u64) {
        let mut prepared = lock(&self.prepared);
        let unused = prepared.take_if(|it| it.index == index);
        if let (Some(_), Place::Disk { disk, .. }) = (unused, &*self.place) {
            // If the file cannot be removed now, it is removed at the next start.
            let _ = disk.remove(&unfinished(RECEIVED));
        }
    }

    /// Writes a snapshot to a temporary file whose name is derived from `name`.
    /// Fails if the store is closing. Returns the file size.
    fn write(
        &self,
        disk: &dyn Disk,
        name: &str,
        pieces: impl IntoIterator<Item = Vec<u8>>,
    ) -> io::Result<u64> {
        let mut bytes = 0;
        let pieces = pieces.into_iter().map(|piece| {
            bytes += piece.len() as u64;
            let is_closing = self.is_closing.load(Ordering::Relaxed);
            if is_closing { Err(closed()) } else { Ok(piece) }
        });
        let written = write_unfinished(disk, &self.format, name, pieces);
        let least = bytes.max(self.bytes());
        written.map_err(|error| match is_full(&error) {
            true => with_needed_space(&error, disk, least),
            false => error,
        })
    }

    /// Records the result of an attempt to save a snapshot.
    fn note<T>(&self, dir: &Path, saved: &io::Result<T>) {
        self.attempts.note(match saved {
            // The save was stopped by `close`, and not by a disk error. So do not record a
            // failed attempt.
            Err(_) if self.is_closing.load(Ordering::Relaxed) => return,
            Err(error) => Err(format!("{}: {error}; {}", dir.display(), remedy(error))),
            Ok(_) => Ok(()),
        });
    }

    /// Stops a save that is in progress, and refuses later saves. A restarted group opens a new
    /// store. Without this method, the old store could overwrite a snapshot of the new store.
    pub(crate) fn close(&self) {
        self.is_closing.store(true, Ordering::Relaxed);
        *lock(&self.latest) = None;
        *lock(&self.prepared) = None;
    }
}

fn closed() -> io::Error {
    io::Error::other("the managers' log is closed")
}

/// Extends the message of a disk-full error, so that it says how much space a snapshot needs.
/// `bytes` is a lower bound for the size of the snapshot.
fn with_needed_space(error: &io::Error, disk: &dyn Disk, bytes: u64) -> io::Error {
    const MIB: u64 = 1 << 20;
    let spare = if bytes < SYNC_BYTES { 0 } else { SPARE_BYTES };
    let needed = (bytes + spare).div_ceil(MIB);
    let what = match disk.free_bytes() {
        Ok(free) if free / MIB < needed => format!(
            "{error}: a snapshot of the managers' log needs at least {needed} MiB, and {} MiB are \
             free",
            free / MIB
        ),
        // The free space is unknown, or seems large enough. If the disk has enough space, the user
        // may have exceeded a disk quota.
        _ => format!("{error}: there is no space for a snapshot of the managers' log"),
    };
    io::Error::new(error.kind(), what)
}

/// Whether a file with this name belongs to the snapshots.
pub(super) fn is_own(name: &str) -> bool {
    [NAME, RECEIVED].contains(&name) || name.starts_with(ARRIVING)
}

// --- writing ---

/// Replaces the snapshot on this disk.
pub(super) fn write(
    disk: &dyn Disk,
    format: &StoreFormat,
    pieces: impl Iterator<Item = Vec<u8>>,
) -> io::Result<()> {
    write_unfinished(disk, format, NAME, pieces.map(Ok))?;
    publish(disk, NAME)
}

/// Replaces the snapshot with the complete temporary file whose name is derived from `name`.
fn publish(disk: &dyn Disk, name: &str) -> io::Result<()> {
    disk.rename(&unfinished(name), NAME)?;
    disk.sync_names()
}

/// Writes a snapshot to a temporary file whose name is derived from `name`. Returns the file size.
fn write_unfinished(
    disk: &dyn Disk,
    format: &StoreFormat,
    name: &str,
    pieces: impl Iterator<Item = io::Result<Vec<u8>>>,
) -> io::Result<u64> {
    let name = unfinished(name);
    let written = match format.is_first() {
        true => write_version_1(disk, &name, pieces),
        false => write_file(disk, &format.of_file(FORMAT), &name, pieces),
    };
    if written.is_err() {
        // If the file cannot be removed now, it is removed at the next start.
        let _ = disk.remove(&name);
    }
    written
}

fn write_version_1(
    disk: &dyn Disk,
    name: &str,
    pieces: impl Iterator<Item = io::Result<Vec<u8>>>,
) -> io::Result<u64> {
    let body = pieces.collect::<io::Result<Vec<_>>>()?.concat();
    let head = [VERSION_1, &[0; 4], &(body.len() as u64).to_le_bytes()].concat();
    let check = blake3::Hasher::new().update(&head).update(&body).finalize();
    let bytes = [&head[..], check.as_bytes(), &body].concat();
    let mut file = disk.create(name)?;
    file.write_at(&bytes, 0)?;
    file.sync()?;
    Ok(bytes.len() as u64)
}

fn write_file(
    disk: &dyn Disk,
    format: &Format,
    name: &str,
    pieces: impl Iterator<Item = io::Result<Vec<u8>>>,
) -> io::Result<u64> {
    let mut file = Writing::begin(disk, name)?;
    for piece in pieces {
        file.push(disk, &piece?)?;
    }
    file.finish(format)
}

/// A snapshot file that has no header yet.
#[derive(Debug)]
pub(super) struct Writing {
    pub(super) file: Box<dyn DiskFile>,
    pub(super) salt: u128,
    pub(super) end: u64,
    synced: u64,
}

impl Writing {
    pub(super) fn begin(disk: &dyn Disk, name: &str) -> io::Result<Self> {
        let end = HEADER_BYTES as u64;
        Ok(Self {
            file: disk.create(name)?,
            salt: salt(),
            end,
            synced: end,
        })
    }

    pub(super) fn push(&mut self, disk: &dyn Disk, piece: &[u8]) -> io::Result<()> {
        for body in piece.chunks(FRAME_BYTES) {
            for bytes in [&frame_head(self.salt, self.end, body), body] {
                self.file.write_at(bytes, self.end)?;
                self.end += bytes.len() as u64;
            }
            if self.end - self.synced >= SYNC_BYTES {
                self.file.sync()?;
                // The next pieces can use the same pages of memory.
                self.file.uncache(self.end);
                self.synced = self.end;
                leave_space(disk)?;
            }
        }
        Ok(())
    }

    /// Returns the size of the file.
    fn finish(&mut self, format: &Format) -> io::Result<u64> {
        let header = Header {
            kind: KIND,
            number: NUMBER,
            mark: self.end,
            salt: self.salt,
        };
        self.file.write_at(&header.encode(format), 0)?;
        self.file.sync()?;
        Ok(self.end)
    }
}

// --- reading ---

type ReadPieces = Box<dyn Iterator<Item = Result<Vec<u8>, ReadError>> + Send>;

/// Reads a snapshot file. Returns the size of the snapshot, and its pieces.
fn read(mut reader: Reader) -> Result<(u64, ReadPieces), ReadError> {
    let mut beginning = Vec::new();
    let length = VERSION_1.len() as u64;
    reader.by_ref().take(length).read_to_end(&mut beginning)?;
    if beginning == VERSION_1 {
        reader.read_to_end(&mut beginning)?;
        let whole = body_of_version_1(beginning)?;
        let bytes = whole.len() as u64;
        let pieces: ReadPieces = Box::new(iter::once(Ok(whole)));
        return Ok((bytes, pieces));
    }
    let reader = Cursor::new(beginning).chain(reader);
    let mut frames = Frames::open(Box::new(reader), &FORMAT)?;
    let end = frames.header().mark;
    let pieces: ReadPieces = Box::new(iter::from_fn(move || {
        let from = frames.offset();
        (from < end).then(|| next_frame(&mut frames, from))
    }));
    Ok((end, pieces))
}

/// The body of the frame at this offset.
fn next_frame(frames: &mut Frames, from: u64) -> Result<Vec<u8>, ReadError> {
    let mut next = Vec::new();
    // The method `each` reads all frames that begin before the offset `from + 1`. So it reads only
    // the frame at `from`.
    frames.each(Some(from + 1), |body| {
        next.extend_from_slice(body);
        Ok(())
    })?;
    match next.is_empty() {
        true => Err(frames.damaged("a frame's checksum is wrong").into()),
        false => Ok(next),
    }
}

fn body_of_version_1(mut file: Vec<u8>) -> Result<Vec<u8>, Wrong> {
    let mut hasher = blake3::Hasher::new();
    hasher.update(file.get(..CHECK.start).unwrap_or_default());
    hasher.update(file.get(CHECK.end..).unwrap_or_default());
    if file.get(CHECK) != Some(&hasher.finalize().as_bytes()[..]) {
        let what = "its checksum is wrong";
        return Err(Wrong::Damaged { offset: 0, what });
    }
    Ok(file.split_off(CHECK.end))
}
