//! Store: the durable log and vote of a manager in a Raft group.
//!
//! Memory has the recent entries, and knows where the older ones are on disk. So the files are just
//! a sequence of changes, without an index:
//!
//! ```text
//!   log-0000000007.full   changes. The file is removed when all of its entries are purged
//!   log-0000000008        first the vote, and then the changes after those in the file before
//!   snapshot              the agreed state, which has at least all purged entries
//!   end                   how long the log is, at least
//! ```
//!
//! One thread writes all queued changes, and then syncs them together. No change is acknowledged
//! before it is synced. After a failed sync, the contents of the disk are unknown, and the page
//! cache may have data that is not on the disk. So after a disk error, the store refuses all
//! further operations. At startup, the store rewrites the newest file, because an earlier sync of
//! this file might have failed (Rebello et al., "Can Applications Recover from fsync Failures?",
//! USENIX ATC 2020). The older files need no rewrite: they were synced before the newest file was
//! created.
//!
//! A sync succeeds even if the file was deleted or renamed. So after each sync, the store checks
//! that all its files still exist. If a file is missing, the store fails and does not acknowledge
//! the changes.
//!
//! A manager must not continue from an empty directory or from an old copy, because it could vote
//! twice. So if files are missing, a running process restores them from its memory
//! ([`open_again`]). A new process does not have this data in memory, so it refuses to use the
//! store ([`is_in`]). Every log file except the newest has the suffix `.full`. If all files have
//! this suffix at startup, the store knows that the newest file is missing.

mod attempts;
mod end;
mod error;
mod file;
mod format;
mod gauge;
mod held;
mod kept;
mod log;
mod purged;
mod replace;
mod restore;
mod shared;
mod snapshots;
mod spool;
#[cfg(test)]
mod tests;
mod writer;

use std::io;
use std::path::Path;
use std::sync::Arc;

use dui_disk::{Directory, Disk, Missing, is_own_directory, prepare};
use dui_managers::election_timeout::ElectionTimeout;
use dui_managers::version::ClusterVersion;
// Use tokio's `Instant`, because it follows the virtual time in simulations.
use tokio::time::Instant;

use crate::types::LogId;
use end::End;
pub(crate) use error::failed_at;
pub use error::{LogFault, StoreError};
use file::{Prepared, files_in};
use held::Held;
pub use log::LogStore;
pub(crate) use log::Replay;
pub(crate) use replace::replace;
use replace::{BARRIER, CONDEMNED};
use restore::Restored;
pub(crate) use restore::remains;
pub use snapshots::Snapshots;
pub(crate) use snapshots::{Pieces, SNAPSHOT_BYTES_MAX, SYNC_BYTES};
pub(crate) use spool::Spool;
use writer::Writer;

/// The store begins the next log file only after the current file exceeds this size in bytes.
pub(crate) const FILE_BYTES_MIN: u64 = 1 << 20;

/// The open store of a group. Clones are handles of the same store.
#[derive(Clone, Debug)]
pub struct Opened {
    /// The log and the vote of the group.
    pub log: LogStore,
    /// The snapshots of the group's state machine.
    pub snapshots: Snapshots,
}

/// Opens the store of a group, or creates it. A missing directory is created with mode 0700. The
/// caller ensures that the store is not already open.
///
/// # Errors
/// [`StoreError`]. A damaged log is an error, and no part of it is returned.
pub fn open(directory: Directory) -> Result<Opened, StoreError> {
    let dir = directory.path().to_owned();
    make(&directory).map_err(failed_at(&dir))?;
    open_on(Arc::new(directory), &dir, FILE_BYTES_MIN)
}

/// The same as [`open`], for a log that must exist.
///
/// # Errors
/// [`StoreError`]. A missing log is an error, because the manager's earlier votes are then unknown.
pub fn open_written(directory: Directory) -> Result<Opened, StoreError> {
    let dir = directory.path();
    if !is_in(dir).map_err(failed_at(dir))? {
        return Err(StoreError::Gone { dir: dir.into() });
    }
    open(directory)
}

/// Reopens a store that has failed or was closed in this process. See also [`open`]. If the files
/// of the store still exist, the store uses them. If not, the store is rebuilt from the log in
/// memory and from the state machine's `snapshot`. Together, this log and this snapshot contain
/// every change that the store has acknowledged.
///
/// # Errors
/// [`StoreError`].
pub fn open_again<Snapshot: IntoIterator<Item = Vec<u8>>>(
    directory: Directory,
    before: &LogStore,
    snapshot: impl FnOnce() -> Snapshot,
) -> Result<Opened, StoreError> {
    let dir = directory.path().to_owned();
    match before.check() {
        Ok(()) => open_written(directory),
        Err(error) if Missing::of(&error).is_some_and(|missing| missing.here) => {
            // Recreate the directory of this group, but not its parent. The parent is the node's
            // data directory, and other code is responsible for it.
            directory.renew().map_err(failed_at(&dir))?;
            let opened = write_anew(Arc::new(directory), &dir, before, snapshot())?;
            tracing::warn!(
                target: "dui", event = "managers_log_written_anew", dir = %dir.display(), %error,
                reason = "this process still holds all of it",
            );
            Ok(opened)
        }
        Err(source) => Err(StoreError::Io { path: dir, source }),
    }
}

/// Whether this directory contains a Raft log, or what is left of a damaged one. The log is the
/// only record of the manager's votes.
///
/// # Errors
/// An error of the file system. After such an error, it is unknown whether the log exists.
pub fn is_in(dir: &Path) -> io::Result<bool> {
    if !is_own_directory(dir)? {
        return Ok(false);
    }
    let directory = Directory::new(dir);
    let names = directory.list()?;
    Ok(names
        .iter()
        .any(|name| file::number_of(name).is_some() || name == CONDEMNED)
        || trace_of_log(&directory, &names)?.is_some())
}

/// The name of a file that exists only after a log was written.
fn trace_of_log(disk: &dyn Disk, names: &[String]) -> io::Result<Option<&'static str>> {
    if names.iter().any(|name| name == snapshots::NAME) {
        return Ok(Some(snapshots::NAME));
    }
    Ok(End::read(disk)?.map(|_| end::NAME))
}

fn make(directory: &Directory) -> io::Result<()> {
    directory.make()?;
    // Also sync the parent directory. Otherwise, a crash could lose the new directory, and
    // the votes in it.
    match directory.path().parent() {
        Some(parent) if parent.as_os_str().is_empty() => Directory::new(".").sync_names(),
        Some(parent) => Directory::new(parent).sync_names(),
        None => Ok(()),
    }
}

/// Writes the log and the snapshot from memory to the directory. The new files replace the
/// old files of the log.
fn write_anew(
    disk: Arc<dyn Disk>,
    dir: &Path,
    before: &LogStore,
    snapshot: impl IntoIterator<Item = Vec<u8>>,
) -> Result<Opened, StoreError> {
    let names = disk.list().map_err(failed_at(dir))?;
    let held = before.held();
    let format = before.format().clone();
    format.raise(ClusterVersion::ENTRIES);
    if names.iter().any(|name| name == end::NAME) {
        disk.remove(end::NAME).map_err(failed_at(dir))?;
    }
    if let Some(barrier) = held.barrier.filter(|_| held.is_repairing()) {
        replace::write_barrier(&*disk, barrier).map_err(failed_at(dir))?;
    }
    if held.purged().is_some() {
        // Write the snapshot before the log, because only the snapshot contains the purged entries.
        snapshots::write(&*disk, &format, snapshot.into_iter()).map_err(failed_at(dir))?;
    }
    let newest = files_in(&names).into_keys().next_back();
    let log = Restored {
        format,
        ..Restored::in_one_file(held, newest.unwrap_or(0) + 1).map_err(failed_at(dir))?
    };
    go_on(disk, dir, &names, log, FILE_BYTES_MIN)
}

/// Removes the temporary files that a crash has left in the store of a group. Returns the number of
/// these files. The caller ensures that the store is not open.
///
/// # Errors
/// An error of the disk.
pub fn remove_unfinished(disk: &dyn Disk) -> io::Result<usize> {
    let is_own = |name: &str| {
        file::number_of(name).is_some() || snapshots::is_own(name) || name == end::NAME
    };
    dui_disk::remove_unfinished(disk, is_own)
}

/// Creates a store that is lost when the process exits. This is safe, because a node without
/// a disk gets a new id at each start. So the same id never votes twice.
pub fn in_memory() -> Opened {
    in_memory_behind(None)
}

/// The same as [`in_memory`]. With a barrier, the store takes the place of a damaged one.
pub(crate) fn in_memory_behind(barrier: Option<LogId>) -> Opened {
    Opened {
        log: LogStore::in_memory(barrier.map(Held::behind).unwrap_or_default()),
        snapshots: Snapshots::in_memory(),
    }
}

/// The same as [`open`], on the given disk. The store begins a new log file only after the current
/// file exceeds `file_bytes_min` bytes. `dir` is the path for error messages.
///
/// # Errors
/// [`StoreError`].
pub fn open_on(disk: Arc<dyn Disk>, dir: &Path, file_bytes_min: u64) -> Result<Opened, StoreError> {
    let names = disk.list().map_err(failed_at(dir))?;
    let files = files_in(&names);
    if names.iter().any(|name| name == CONDEMNED) {
        return Err(StoreError::Damaged {
            file: dir.to_owned(),
            offset: 0,
            what: "a comparison with the other managers has shown it",
        });
    }
    let mut log = if !files.is_empty() {
        Restored::read(&*disk, dir, &files)?
    } else if let Some(name) = trace_of_log(&*disk, &names).map_err(failed_at(dir))? {
        return Err(StoreError::Damaged {
            file: dir.join(name),
            offset: 0,
            what: "the log that belongs to it is missing",
        });
    } else {
        Restored::in_one_file(Held::default(), 1).map_err(failed_at(dir))?
    };
    if names.iter().any(|name| name == BARRIER) {
        log.held.barrier = Some(replace::read_barrier(&*disk, dir)?);
    }
    go_on(disk, dir, &names, log, file_bytes_min)
}

/// Opens the store with a log that has already been read. `names` lists the files in the directory.
fn go_on(
    disk: Arc<dyn Disk>,
    dir: &Path,
    names: &[String],
    mut log: Restored,
    file_bytes_min: u64,
) -> Result<Opened, StoreError> {
    let failed = failed_at(dir);
    // Remove temporary files first. A crash may have left a large incomplete snapshot, and
    // on a full disk the log needs this space.
    remove_unfinished(&*disk).map_err(failed)?;
    let name = file::name_of(log.number);
    // `measure` writes a small file, to find out how long a sync takes.
    let measure = || {
        let began = Instant::now();
        let written = prepare(&*disk, &name, &[0]);
        written.map(|_| began.elapsed()).map_err(failed)
    };
    let mut sync = measure()?;
    if ElectionTimeout::of(sync).is_stretched() {
        // The sync was so slow that the election timeout would increase. So measure again. The disk
        // may have been busy only for a moment, which often happens when a machine starts.
        sync = sync.min(measure()?);
    }
    // Rewrite the newest file. `publish` also syncs the directory, because an earlier crash may
    // have left a rename that is not durable yet. Without this sync, a later crash could undo the
    // rename.
    let newest = Prepared::write(&*disk, &log.format, log.kind, log.number, &log.bodies);
    let newest = newest.and_then(|prepared| prepared.publish(&*disk));
    let mut newest = newest.map_err(failed)?;
    log.note_rewritten(&mut newest.spots).map_err(failed)?;
    let needed = log.number - log.older.len() as u64..=log.number;
    let is_useless = |name: &str| match file::number_of(name) {
        Some(number) => !needed.contains(&number),
        None => name == BARRIER && !log.held.is_repairing(),
    };
    for name in names.iter().filter(|name| is_useless(name)) {
        disk.remove(name).map_err(failed)?;
    }
    let end = End::create(&*disk, newest.end()).map_err(failed)?;

    let snapshots = Snapshots::on(Arc::clone(&disk), dir).in_format(log.format.clone());
    let writer = Writer::new(Arc::clone(&disk), log.older, newest, end, file_bytes_min);
    let log = LogStore::start(log.held, log.format, writer, dir, disk, sync).map_err(failed)?;
    Ok(Opened { log, snapshots })
}
