//! Title: learns what a backup holds from its beginning, while its pieces pass by.

use dui_node::consensus::backup::Loading;
use dui_node::consensus::ids::ClusterId;

/// Follows a backup.
#[derive(Default)]
pub struct Title {
    beginning: Loading,
    pub bytes: u64,
}

impl Title {
    /// Takes note of the next piece. Only the pieces up to the first entries are decoded.
    pub fn read(&mut self, piece: &[u8]) {
        self.bytes += piece.len() as u64;
        if !self.is_read() {
            self.beginning.read(piece);
        }
    }

    /// Whether further pieces add nothing to the title.
    pub fn is_read(&self) -> bool {
        self.beginning.entries_revision().is_some() || self.beginning.has_state()
    }

    /// The id of the cluster, and the Unix time of the backup in ms.
    pub fn origin(&self) -> Option<(ClusterId, u64)> {
        self.beginning.origin()
    }

    /// Whether the backup has the shared entries.
    pub fn has_shared(&self) -> bool {
        self.beginning.has_shared()
    }

    /// How much of the backup has passed, from 0 to 1.
    pub fn progress(&self) -> f64 {
        self.bytes as f64 / self.beginning.announced_bytes().unwrap_or(u64::MAX) as f64
    }

    /// Whether as many bytes have passed as the backup announces.
    pub fn is_complete(&self) -> bool {
        self.beginning.announced_bytes() == Some(self.bytes)
    }

    /// The name of the cluster, and the revision of its elections and views. `None` for the
    /// unknown format of a newer node.
    pub fn cluster(&self) -> Option<(String, u64)> {
        self.beginning.title()
    }

    /// The revision of the consistent entries. It is 1 if none was ever written.
    pub fn entries_revision(&self) -> i64 {
        self.beginning.entries_revision().unwrap_or(1)
    }
}
