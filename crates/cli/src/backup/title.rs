//! Title: learns what a backup holds from its beginning, while its pieces pass by.

use dui_node::consensus::backup::Loading;

use crate::bar::Bar;

/// Follows a backup, and shows the progress.
#[derive(Default)]
pub(super) struct Title {
    beginning: Loading,
    pub(super) bytes: u64,
}

impl Title {
    /// Takes note of the next piece. Only the pieces up to the first entries are decoded.
    pub(super) fn read(&mut self, piece: &[u8]) {
        self.bytes += piece.len() as u64;
        if self.beginning.entries_revision().is_none() {
            self.beginning.read(piece);
        }
    }

    pub(super) fn show(&self, bar: &mut Bar, doing: &str) {
        let all = self.beginning.announced_bytes().unwrap_or(u64::MAX);
        let megabytes = format_args!("{} MB", self.bytes / 1_000_000);
        bar.show(doing, self.bytes as f64 / all as f64, megabytes);
    }

    /// Whether as many bytes have passed as the backup announces.
    pub(super) fn is_complete(&self) -> bool {
        self.beginning.announced_bytes() == Some(self.bytes)
    }

    /// The name of the cluster, and the revision of its elections and views. `None` for the
    /// unknown format of a newer node.
    pub(super) fn cluster(&self) -> Option<(String, u64)> {
        self.beginning.title()
    }

    /// The revision of the consistent entries. It is 1 if none was ever written.
    pub(super) fn entries_revision(&self) -> i64 {
        self.beginning.entries_revision().unwrap_or(1)
    }
}
