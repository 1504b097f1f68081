//! Room: keeps a manager's log within its share of the disk.
//!
//! Records can arrive faster than a snapshot is written. If the log reaches its limit, new records
//! wait until a snapshot has replaced the old ones. A leader delays its clients, and a follower
//! refuses the leader's request. The leader sends the records again.

use openraft::LogIdOptionExt;
use openraft::async_runtime::watch::WatchReceiver;
use tokio::sync::watch;

use crate::rpc::call::DiskUse;
use crate::state_machine::{Agreed, Raft};
use crate::store::Opened;

/// The room on this manager's disk at one moment.
pub(crate) struct Room<'a> {
    raft: &'a Raft,
    store: &'a Opened,
    disk: DiskUse,
    /// An upper bound for the size of the consistent entries in the next snapshot.
    pub(super) state_bytes: u64,
}

impl<'a> Room<'a> {
    pub(super) fn of(raft: &'a Raft, store: &'a Opened, agreed: &watch::Receiver<Agreed>) -> Self {
        let disk = DiskUse::of(store);
        let agreed = agreed.borrow();
        let entries = agreed.state.kv();
        Self {
            raft,
            store,
            disk,
            state_bytes: entries.used_bytes() + entries.answer_bytes(),
        }
    }

    /// Whether the log takes more records now. `pending_bytes` are already on their way to it.
    pub(crate) fn takes_records(&self, pending_bytes: u64) -> bool {
        let fits = self.disk.log_bytes + pending_bytes <= self.log_bytes_max();
        // If waiting frees nothing, take the records. They may be the deletions that make a
        // snapshot fit, or the record with which a new leader commits the earlier ones.
        fits || pending_bytes == 0 && !self.can_shrink()
    }

    /// Whether a follower takes more records now. A purge of those before `first_kept` is overdue.
    pub(super) fn takes_from_leader(&self, first_kept: u64) -> bool {
        // openraft postpones a leader's purge while it sends the records, and forgets to resume it
        // when the leader steps down. Only a newer snapshot does, and that needs a new record.
        let has_lost_purge = || {
            let metrics = self.raft.data_metrics();
            let metrics = metrics.borrow_watched();
            self.store.log.purged().next_index() < first_kept
                && metrics.snapshot >= metrics.last_applied
        };
        self.takes_records(0) || has_lost_purge()
    }

    pub(super) fn log_bytes_max(&self) -> u64 {
        self.disk.log_bytes_max(self.state_bytes)
    }

    pub(super) fn is_exceeded(&self) -> bool {
        self.disk.log_bytes > self.log_bytes_max()
    }

    pub(super) fn holds_snapshot(&self) -> bool {
        self.disk.holds_snapshot(self.state_bytes)
    }

    /// Whether `compaction` is going to remove records from a log that exceeds its limit.
    fn can_shrink(&self) -> bool {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        metrics.running_state.is_ok()
            && metrics.last_applied > metrics.purged
            && self.holds_snapshot()
            && self.store.snapshots.attempts().paused_until().is_none()
    }
}

impl DiskUse {
    /// Does not wait for the disk. An unfinished snapshot and purged records count as free.
    pub(super) fn of(store: &Opened) -> Self {
        let (log_bytes, snapshot_bytes) = (store.log.entry_bytes(), store.snapshots.bytes());
        let free_bytes = match store.log.capacity() {
            u64::MAX => u64::MAX,
            capacity => capacity.saturating_sub(log_bytes + snapshot_bytes),
        };
        Self {
            free_bytes,
            log_bytes,
            snapshot_bytes,
        }
    }
}
