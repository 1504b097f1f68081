//! Stores shared entries on disk. Several entries are written with one sync. The files are read
//! only when the node starts.
//!
//! A running node keeps all entries in memory, and serves all reads from memory. The disk is needed
//! only to restore the entries after a crash. So the disk stores only a log of the writes and an
//! occasional checkpoint (a copy of all entries). It needs no index.

mod format;
mod log;
mod progress;
mod queue;
mod segment;
#[cfg(test)]
mod tests;
mod writer;

use std::io;
use std::path::PathBuf;

use dui_core::Entry;
use dui_disk::{Directory, Wrong};

use crate::storage::{StorageError, Store};
use format::Loader;
use log::{Log, LogError};
pub(crate) use progress::Progress;
pub(crate) use writer::{Outcome, Writer};

/// The directory of the log, inside of the data directory.
const DIRECTORY: &str = "entries";

/// The entries that were read from a data directory, and the log to which new entries are appended.
#[derive(Debug)]
pub(crate) struct Kept {
    pub(crate) entries: Vec<Entry>,
    log: Log,
    path: PathBuf,
}

/// Removes the temporary files that a crash left behind. Returns how many there were. Call
/// this only before [`load`].
///
/// # Errors
/// An error of the file system.
pub(crate) fn remove_unfinished(store: &Store) -> io::Result<usize> {
    let directory = Directory::inside(store.root(), DIRECTORY);
    match dui_disk::remove_unfinished(&directory, log::is_own) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(0),
        removed => removed,
    }
}

/// Reads the entries of the data directory.
///
/// # Errors
/// [`StorageError`]. If a file is damaged, no entries are returned.
pub(crate) fn load(store: &Store) -> Result<Kept, StorageError> {
    let dir = store.dir();
    let directory = Directory::inside(store.root(), DIRECTORY);
    let path = directory.path().to_owned();
    directory
        .make()
        .map_err(|source| StorageError::of(dir, source))?;
    let mut loader = Loader::default();
    let opened = Log::open(Box::new(directory), |record| loader.take(record));
    let (log, opened) = opened.map_err(|error| match error {
        LogError::Io(source) => StorageError::of(dir, source),
        LogError::Wrong { file, wrong } => {
            let file = path.join(file);
            match wrong {
                Wrong::Newer(found) => StorageError::Newer {
                    file,
                    found,
                    supported: segment::FORMAT.version,
                },
                Wrong::Damaged { offset, what } => StorageError::Entries { file, offset, what },
            }
        }
    })?;
    if let Some((file, bytes)) = opened.torn {
        tracing::warn!(
            target: "dui", event = "entries_cut", file = %path.join(file).display(), bytes,
            reason = "the node or its host stopped during this write; the write was never confirmed as stored",
        );
    }
    let entries = loader.finish();
    Ok(Kept { entries, log, path })
}
