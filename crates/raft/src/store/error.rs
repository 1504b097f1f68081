//! Error: why a group's store cannot be opened, and what to do about it.

use std::io;
use std::path::{Path, PathBuf};

use dui_disk::{FILES_REMEDY, Format, Missing, ReadError, Wrong, is_out_of_files};
use dui_managers::state::format::BadRecord;

/// Why a group's store cannot be opened. The failed attempt has not changed the stored data.
#[derive(Debug, thiserror::Error)]
pub enum StoreError {
    /// The disk failed or refused the access.
    #[error("the managers' log cannot be opened: {}: {source}; {}", path.display(), remedy(source))]
    Io {
        /// The path that was opened, read or written.
        path: PathBuf,
        /// The error from the operating system.
        source: io::Error,
    },
    /// A newer version of dui has written the file.
    #[error("{} has format {found}, this dui reads up to {supported}: upgrade it", file.display())]
    Newer {
        /// The file.
        file: PathBuf,
        /// The format version of the file.
        found: u32,
        /// The newest format version that this version of dui can read.
        supported: u32,
    },
    /// The log existed before, but is missing now. So the manager's earlier votes are unknown.
    #[error(
        "the managers' log in {} is gone: put it back; or start this node again, which makes it \
         a new one, and forget the old one", dir.display()
    )]
    Gone {
        /// The directory that contained the log.
        dir: PathBuf,
    },
    /// A file is damaged. It must not be restored from a backup. A backup can lack the manager's
    /// latest vote, and then the manager could vote twice.
    #[error("{}", damage(file, *offset, what))]
    Damaged {
        /// The file.
        file: PathBuf,
        /// The position in the file.
        offset: u64,
        /// What is wrong.
        what: &'static str,
    },
}

impl StoreError {
    /// Converts an error from reading `file`, which has the given format.
    pub(super) fn of(file: &Path, format: &Format, error: ReadError) -> Self {
        let file = file.to_owned();
        match error {
            ReadError::Io(source) => Self::Io { path: file, source },
            ReadError::Wrong(Wrong::Newer(found)) => Self::Newer {
                file,
                found,
                supported: format.version,
            },
            ReadError::Wrong(Wrong::Damaged { offset, what }) => {
                Self::Damaged { file, offset, what }
            }
        }
    }
}

fn damage(file: &Path, offset: u64, what: &str) -> String {
    let file = file.display();
    match what == BadRecord::UNKNOWN.0 {
        true => format!("{file} cannot be read whole ({what}): upgrade it"),
        false => format!("{file} is damaged at byte {offset} ({what})"),
    }
}

/// Returns a function that converts an error of the disk at `path` to a [`StoreError`].
pub(crate) fn failed_at(path: &Path) -> impl Fn(io::Error) -> StoreError + Copy {
    move |source| StoreError::Io {
        path: path.to_owned(),
        source,
    }
}

const GONE: &str = "put the data directory back or make it again, and it is written anew";

/// Returns advice for the operator about this disk error.
pub(super) fn remedy(error: &io::Error) -> &'static str {
    match error.kind() {
        io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => "free some space",
        io::ErrorKind::ReadOnlyFilesystem => "mount it writable",
        io::ErrorKind::PermissionDenied => "change its owner or its mode",
        io::ErrorKind::NotFound => GONE,
        _ if is_out_of_files(error) => FILES_REMEDY,
        _ if Missing::of(error).is_some() => GONE,
        _ => "look at the disk",
    }
}

/// Why a manager cannot run its group.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum LogFault {
    /// Its copy is wrong. A repair helps.
    #[error("{0}")]
    Damaged(String),
    /// A newer dui has written its files. They must stay as they are.
    #[error("{0}")]
    Newer(String),
    /// Its disk has failed or is full.
    #[error("{0}")]
    Failed(String),
}

impl From<&StoreError> for LogFault {
    fn from(error: &StoreError) -> Self {
        let why = error.to_string();
        match error {
            StoreError::Damaged { what, .. } if BadRecord(what) != BadRecord::UNKNOWN => {
                Self::Damaged(why)
            }
            StoreError::Damaged { .. } | StoreError::Newer { .. } => Self::Newer(why),
            StoreError::Io { .. } | StoreError::Gone { .. } => Self::Failed(why),
        }
    }
}
