//! Purged: frees the entries that are removed from the log, a few at a time.
//!
//! One purge can remove a million entries, and freeing them takes tens of milliseconds.
//! Syncs and requests must not wait that long.

use std::collections::VecDeque;
use std::sync::Arc;

use super::kept::Kept;
use crate::runtime::spawn_blocking;

/// The function `free` yields to other tasks each time that it has freed this many bytes.
const SLICE_BYTES: usize = 32 << 10;

/// Frees the entries in a separate task.
pub(super) fn free(entries: VecDeque<Kept>) {
    if entries.is_empty() {
        return;
    }
    tokio::spawn(async move {
        let (mut bytes, mut files) = (0, Vec::new());
        for kept in entries {
            if let Some(file) = kept.file()
                && files.last().is_none_or(|last| !Arc::ptr_eq(last, file))
            {
                files.push(file.clone());
            }
            bytes += size_of::<Kept>() + kept.memory();
            if bytes >= SLICE_BYTES {
                bytes = 0;
                tokio::task::yield_now().await;
            }
        }
        // The system frees the blocks of a removed file when it is closed, and that takes long.
        if !files.is_empty() {
            let _ = spawn_blocking(|| drop(files)).await;
        }
    });
}
