//! Format: which format the files of a store are written in.
//!
//! Formats have the numbers of cluster versions. A store keeps the format that it was opened with
//! until it holds a record or a state of a later version. Up to then, the previous binary can open
//! the files. From then on, their headers make it refuse them.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use dui_disk::Format;
use dui_managers::version::ClusterVersion;

/// The format of one store. Clones share it.
#[derive(Clone, Debug)]
pub(crate) struct StoreFormat(Arc<AtomicU32>);

impl Default for StoreFormat {
    /// The format of a new store.
    fn default() -> Self {
        Self::of(ClusterVersion::ENTRIES.0)
    }
}

impl StoreFormat {
    pub(super) fn of(version: u32) -> Self {
        Self(Arc::new(AtomicU32::new(version)))
    }

    pub(super) fn version(&self) -> u32 {
        self.0.load(Ordering::Relaxed)
    }

    /// Whether this is format 1: a log in one file, and a snapshot in one piece.
    pub(crate) fn is_first(&self) -> bool {
        self.version() == ClusterVersion::FIRST.0
    }

    /// The format to write for this kind of file.
    pub(super) fn of_file(&self, kind: Format) -> Format {
        Format {
            version: self.version(),
            ..kind
        }
    }

    /// Call this before anything of that version is written.
    pub(crate) fn raise(&self, version: ClusterVersion) {
        self.0.fetch_max(version.0, Ordering::Relaxed);
    }
}
