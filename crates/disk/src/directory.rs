//! Directory: the few operations that a log needs from a file system.
//!
//! The operations form a trait, so that tests can replace the disk. The disk for tests can lose
//! unsynced data, store only part of a write, become full, and delay syncs. It can also crash
//! between any two calls. The module `real` implements the trait for a real disk. File names are
//! relative to one directory.

use std::fmt;
use std::io::{self, Read};

use crate::limited::limited;
use crate::placed::ReadAt;

/// An open file, for reading.
pub type Reader = Box<dyn Read + Send>;

/// A directory, and the operations on its files.
pub trait Disk: fmt::Debug + Send + Sync {
    /// The names of all files.
    ///
    /// # Errors
    /// An error of the disk.
    fn list(&self) -> io::Result<Vec<String>>;
    /// Creates an empty file. If a file of this name exists, it becomes empty.
    ///
    /// # Errors
    /// An error of the disk.
    fn create(&self, name: &str) -> io::Result<Box<dyn DiskFile>>;
    /// Reads the file from its beginning.
    ///
    /// # Errors
    /// An error of the disk; `NotFound` if no file has this name.
    fn read(&self, name: &str) -> io::Result<Reader>;

    /// Opens the file for reads at any offset.
    #[doc(hidden)]
    fn open(&self, _name: &str) -> io::Result<Box<dyn ReadAt>> {
        Err(io::ErrorKind::Unsupported.into())
    }
    /// Renames a file. An existing file with the name `to` is replaced.
    ///
    /// # Errors
    /// An error of the disk.
    fn rename(&self, from: &str, to: &str) -> io::Result<()>;
    /// Removes a file.
    ///
    /// # Errors
    /// An error of the disk; `NotFound` if no file has this name.
    fn remove(&self, name: &str) -> io::Result<()>;
    /// Makes the names of all files durable, after files were created, renamed or
    /// removed.
    ///
    /// # Errors
    /// An error of the disk. It is then unknown which names are durable.
    fn sync_names(&self) -> io::Result<()>;
    /// Checks that no other process has removed, moved or replaced a file. The check covers the
    /// files that were created or read through this `Disk`. If another process removes a file, all
    /// later writes to the file are lost, although syncing the file still succeeds. So call this
    /// before you acknowledge a write.
    ///
    /// # Errors
    /// An error of the disk. It contains a [`Missing`](crate::Missing) if a file was
    /// removed, moved or replaced.
    fn check(&self) -> io::Result<()>;
    /// Resets this `Disk` after files were lost. Creates the directory if it is missing.
    /// After this call, [`Self::check`] no longer expects the earlier files to exist.
    ///
    /// # Errors
    /// An error of the disk. It is also an error if the outer directory, which contains
    /// this directory, is missing.
    fn renew(&self) -> io::Result<()>;
    /// How many bytes are free on the disk. [`u64::MAX`] if this is unknown.
    ///
    /// # Errors
    /// An error of the disk.
    fn free_bytes(&self) -> io::Result<u64>;
    /// How many bytes of the disk the files in this directory use. The argument selects the files
    /// by name.
    ///
    /// # Errors
    /// An error of the disk, or [`io::ErrorKind::Unsupported`] if this disk cannot tell.
    fn used_bytes(&self, _counts: fn(&str) -> bool) -> io::Result<u64> {
        Err(io::ErrorKind::Unsupported.into())
    }
}

/// An open file, for writing.
pub trait DiskFile: fmt::Debug + Send {
    /// Writes these bytes at this offset. The file grows if necessary.
    ///
    /// # Errors
    /// An error of the disk. A part of the bytes may have been written.
    fn write_at(&mut self, bytes: &[u8], offset: u64) -> io::Result<()>;
    /// Cuts the file to this length.
    ///
    /// # Errors
    /// An error of the disk.
    fn truncate(&mut self, length: u64) -> io::Result<()>;
    /// Makes the contents durable.
    ///
    /// # Errors
    /// An error of the disk. It is then unknown which contents are durable. A later
    /// sync may succeed even if contents are lost.
    fn sync(&mut self) -> io::Result<()>;
    /// Advises the system to drop the synced bytes before this offset from the page
    /// cache. The file does not change.
    fn uncache(&mut self, _end: u64) {}
}

/// Whether `error` means that the disk is full or that the user has reached a quota.
pub fn is_full(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded
    )
}

/// The number of free bytes that [`leave_space`] reserves for the logs.
pub const SPARE_BYTES: u64 = 8 << 20;

/// Checks that the disk still has enough free space for the node's logs. Call this repeatedly while
/// you write a large file that is not urgent. Otherwise that file could fill the disk, and writes
/// to the logs would fail.
///
/// # Errors
/// If fewer than [`SPARE_BYTES`] are free.
pub fn leave_space(disk: &dyn Disk) -> io::Result<()> {
    match disk.free_bytes() {
        Ok(free) if free < SPARE_BYTES => {
            let what = format!(
                "the last {} KiB of the disk are left to the logs",
                free >> 10
            );
            Err(io::Error::new(io::ErrorKind::StorageFull, what))
        }
        // If the free space cannot be read, continue. If the disk has failed, the next write will
        // report the failure.
        _ => Ok(()),
    }
}

/// The advice to show when no file descriptors are left; see [`is_out_of_files`].
pub const FILES_REMEDY: &str = "raise the limit of open files (ulimit -n)";

/// Whether `error` means that the process or the whole system has run out of file descriptors. Such
/// an error is not a disk failure.
pub fn is_out_of_files(error: &io::Error) -> bool {
    const ENFILE: i32 = 23;
    const EMFILE: i32 = 24;
    matches!(error.raw_os_error(), Some(ENFILE | EMFILE))
}

// --- whole files ---

/// Suffix of the name of a temporary file that is still being written.
pub const UNFINISHED: &str = ".new";

/// The temporary name under which the file `name` is written until it is complete.
pub fn unfinished(name: &str) -> String {
    format!("{name}{UNFINISHED}")
}

/// Writes a file atomically: writes `contents` to a temporary file, and then renames this file to
/// `name`. The file is durable when this function returns.
///
/// # Errors
/// An error of the disk. `name` then refers either to the new file or to the old file.
pub fn put(disk: &dyn Disk, name: &str, contents: &[u8]) -> io::Result<Box<dyn DiskFile>> {
    let file = prepare(disk, name, contents)?;
    give_name(disk, name)?;
    Ok(file)
}

/// The first half of [`put`]: writes the file under a temporary name. An existing file
/// with the final name is not touched.
///
/// # Errors
/// An error of the disk. After an error, the file `name` is unchanged.
pub fn prepare(disk: &dyn Disk, name: &str, contents: &[u8]) -> io::Result<Box<dyn DiskFile>> {
    let unfinished = unfinished(name);
    let prepared = disk.create(&unfinished).and_then(|mut file| {
        file.write_at(contents, 0)?;
        file.sync()?;
        Ok(file)
    });
    if prepared.is_err() {
        // Ignore a failed removal, because the next start removes the temporary file.
        let _ = disk.remove(&unfinished);
    }
    prepared
}

/// The second half of [`put`]: gives the file its final name.
///
/// # Errors
/// An error of the disk. It is then unknown whether `name` refers to the old file or to
/// the new file.
pub fn give_name(disk: &dyn Disk, name: &str) -> io::Result<()> {
    disk.rename(&unfinished(name), name)?;
    disk.sync_names()
}

/// Removes temporary files that remain after a crash. `is_own` is called with the final name of
/// each such file, and returns whether the file can be removed. Returns how many files were
/// removed. Do not call this function while a file is being written.
///
/// # Errors
/// An error of the disk.
pub fn remove_unfinished(disk: &dyn Disk, is_own: impl Fn(&str) -> bool) -> io::Result<usize> {
    let mut removed = 0;
    for name in disk.list()? {
        if name.strip_suffix(UNFINISHED).is_some_and(&is_own) {
            disk.remove(&name)?;
            removed += 1;
        }
    }
    Ok(removed)
}

/// The whole contents of a file; `None` if no file has this name.
///
/// # Errors
/// An error of the disk; `InvalidData` if the file exceeds `bytes_max`.
pub fn read_whole(disk: &dyn Disk, name: &str, bytes_max: u64) -> io::Result<Option<Vec<u8>>> {
    let reader = match disk.read(name) {
        Ok(reader) => reader,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(error),
    };
    let mut bytes = Vec::new();
    match limited(reader, bytes_max).read_to_end(&mut bytes) {
        Err(error) if error.kind() == io::ErrorKind::FileTooLarge => {
            Err(io::Error::new(io::ErrorKind::InvalidData, error))
        }
        read => read.map(|_| Some(bytes)),
    }
}
