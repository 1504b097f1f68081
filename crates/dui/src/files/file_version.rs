//! File version: detects whether a file has changed since it was read.

use std::fs::Metadata;
use std::os::unix::fs::MetadataExt;

/// One version of a file. For a symbolic link, this describes the target of the link.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FileVersion {
    device: u64,
    inode: u64,
    bytes: u64,
    /// When the contents or the permissions last changed, in seconds and
    /// nanoseconds.
    changed_at: (i64, i64),
}

impl FileVersion {
    pub fn of(found: &Metadata) -> Self {
        Self {
            device: found.dev(),
            inode: found.ino(),
            bytes: found.len(),
            changed_at: (found.ctime(), found.ctime_nsec()),
        }
    }
}
