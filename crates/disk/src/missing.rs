//! Missing: the error for a file that was removed or replaced while the process used it.

use std::path::PathBuf;
use std::{fmt, io};

/// Reports that a file was removed, moved or replaced.
#[derive(Debug)]
pub struct Missing {
    /// The path that the file had.
    pub file: PathBuf,
    /// `true` if the file was in the directory that was checked. `false` if the file was in a
    /// parent of that directory.
    pub here: bool,
}

impl fmt::Display for Missing {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{} was removed, moved or replaced while the node ran",
            self.file.display()
        )
    }
}

impl std::error::Error for Missing {}

impl Missing {
    /// The missing file that this error reports; `None` if the error is not about a missing file.
    pub fn of(error: &io::Error) -> Option<&Self> {
        error.get_ref()?.downcast_ref()
    }
}
