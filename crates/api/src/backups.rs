//! Backups: what the metrics say about the scheduled backups of a node.

use std::time::SystemTime;

/// The state of a node's scheduled backups.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Backups {
    /// When the newest backup was made. Without one, when its directory was.
    pub(crate) newest: SystemTime,
    pub(crate) failures: u64,
}
