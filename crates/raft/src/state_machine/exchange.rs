//! Exchange: replaces a large state by a received one, without having both in memory.
//!
//! The old entries leave the memory before the new ones are read from their spool. The old snapshot
//! and the log stay on disk until the new snapshot is decoded and in use. So a crash loses nothing,
//! and the exchange needs no other manager. Meanwhile the node has no copy, and asks the leader.

use std::sync::Arc;
use std::time::Duration;
use std::{io, mem};

use dui_kv::Record;
use tokio::sync::watch;

use super::agreed::{Agreed, off_the_runtime};
use super::encoding::decode;
use crate::runtime::on_own_thread;
use crate::store::{Snapshots, Spool};
use crate::types::SnapshotMeta;

/// The time in which readers drop their clones of the old state.
const READERS_MAX: Duration = Duration::from_millis(100);
/// How many entries are freed before other tasks get their turn.
const TURN: usize = 2_048;

/// Takes the consistent entries out of the state. Returns the state as it was.
pub(super) fn empty(agreed: &watch::Sender<Agreed>) -> Agreed {
    let mut before = Agreed::default();
    agreed.send_modify(|agreed| {
        let emptied = Agreed {
            state: Arc::new(agreed.state.without_entries()),
            is_emptied: true,
            ..agreed.clone()
        };
        before = mem::replace(agreed, emptied);
    });
    before
}

/// Frees the state `before`, and then decodes the spool and prepares it as the snapshot.
pub(super) async fn read(
    before: Agreed,
    meta: SnapshotMeta,
    spool: Spool,
    snapshots: Snapshots,
) -> io::Result<Agreed> {
    tokio::time::sleep(READERS_MAX).await;
    let state = before.state;
    let mut entries: Vec<Record> = off_the_runtime(move || Ok(state.kv().records())).await?;
    // This thread has allocated them. If another one freed them, their memory would stay reserved
    // for this one.
    while !entries.is_empty() {
        entries.truncate(entries.len().saturating_sub(TURN));
        tokio::task::yield_now().await;
    }
    drop(entries);
    on_own_thread(move || {
        let agreed = decode(meta, spool.pieces())?;
        snapshots.format.raise(agreed.state.version());
        spool.prepare(agreed.index())?;
        Ok(agreed)
    })
    .await?
}
