//! Purged: frees the entries that are removed from the log, a few at a time.
//!
//! One purge can remove a million entries, and freeing them takes tens of milliseconds.
//! Syncs and requests must not wait that long.

use std::collections::VecDeque;

use super::held::Kept;

/// The function `free` yields to other tasks each time that it has freed this many bytes.
const SLICE_BYTES: usize = 32 << 10;

/// Frees the entries in a separate task.
pub(super) fn free(entries: VecDeque<Kept>) {
    if entries.is_empty() {
        return;
    }
    tokio::spawn(async move {
        let mut bytes = 0;
        for kept in entries {
            bytes += kept.bytes;
            if bytes >= SLICE_BYTES {
                bytes = 0;
                tokio::task::yield_now().await;
            }
        }
    });
}
