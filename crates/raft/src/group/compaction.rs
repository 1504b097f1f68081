//! Compaction: decides when to replace old log records with a snapshot, and how many old records to
//! keep.
//!
//! The Raft library can limit only the number of records, but one record can be as large as 16 MiB.
//! So this module also limits the log's size in bytes.
//!
//! On a small disk, a snapshot is due earlier: when it frees half of the log's limit (see `room`).
//! The other half takes the records that arrive while the snapshot is written.
//!
//! The Raft library purges no record that it is sending. So a follower behind a slow link could keep
//! the leader's log at its limit, and all writes would wait. After a second, the leader stops
//! sending these records, and the follower gets a snapshot. It does the same if they need more
//! space than the state.
//!
//! If the disk has no space for a snapshot, the group keeps running, and the log grows. After a
//! pause, the manager tries again to write the snapshot.

use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use openraft::LogIdOptionExt;
use openraft::async_runtime::watch::WatchReceiver;
use tokio::sync::watch;
// Use tokio's `Instant`, because it follows the virtual time in simulations.
use tokio::time::{Instant, sleep, sleep_until};

use super::peers::Peers;
use super::room::Room;
use crate::runtime::spawn_blocking;
use crate::state_machine::{Agreed, Raft};
use crate::store::Opened;

/// The thresholds for a snapshot: the number of new log records, and their size in bytes. It is
/// enough to reach one of the two thresholds.
///
/// A snapshot contains the whole state, and a large state must not be written too often. So there
/// is a second condition: the new records must be at least half as large as the last snapshot.
/// Requiring more than half would slow down restarts, because a restarted manager applies all
/// records after the snapshot again. Simulations are short but also need snapshots, so they use a
/// lower record limit.
const SNAPSHOT_RECORDS: u64 = if IS_SIMULATED { 100 } else { 4_096 };
const SNAPSHOT_BYTES: u64 = 16 << 20;
/// A few large records are quick to apply again, and the disk limits how many arrive in a second. So
/// the threshold in bytes is this many times the last snapshot, up to the quota and to
/// `SNAPSHOT_BYTES_MAX`.
const LOG_PER_SNAPSHOT: u64 = 4;
const SNAPSHOT_BYTES_MAX: u64 = 1 << 30;
/// For the threshold in records, a record counts with at most this size.
const RECORD_BYTES_MAX: u64 = 8 << 10;
/// Limits for the old records that stay in the log after a snapshot: their number, and their total
/// size in bytes. A manager that was offline briefly can catch up from these records, and needs no
/// snapshot. More than [`KEPT_RECORDS`] records can stay if their total size is smaller than the
/// size of the snapshot.
const KEPT_RECORDS: u64 = if IS_SIMULATED { 20 } else { 1_000 };
const KEPT_BYTES: u64 = 16 << 20;
/// A slow follower may always delay the purge of this many bytes.
const OVERDUE_BYTES: u64 = 64 << 20;
/// The time between two measurements of the disk.
const MEASURE_EVERY: Duration = Duration::from_secs(1);

const IS_SIMULATED: bool = cfg!(feature = "simulation");

/// A snapshot that the Raft library is building.
struct Asked {
    /// The snapshot will contain at least all records below this index.
    next: u64,
    /// The total number of bytes that had been appended to the log when the snapshot was requested.
    appended: u64,
    /// The size of the state at that time.
    state_bytes: u64,
}

/// Requests snapshots and purges old records from the log, until the group stops.
pub(super) async fn run(
    raft: Raft,
    store: Opened,
    agreed: watch::Receiver<Agreed>,
    peers: Arc<Peers>,
) {
    let Opened { log, snapshots } = &store;
    let mut metrics = raft.data_metrics();
    let attempts = snapshots.attempts();
    let mut asked: Option<Asked> = None;
    // The value of `log.appended_bytes()` when the last successful snapshot was requested.
    let mut appended = 0;
    // The size of the state at that time.
    let mut state_bytes = snapshots.bytes();
    // The index after the snapshot of the last purge, and whether that purge kept no older record.
    let mut purged = (0, true);
    // The first index that no requested purge covers: now, and at the last measurement.
    let (mut first_kept, mut first_kept_before) = (0, 0);
    let mut held_snapshot = true;
    let mut measuring = pin!(sleep(MEASURE_EVERY));
    loop {
        let room = Room::of(&raft, &store, &agreed);
        if room.holds_snapshot() && !held_snapshot {
            attempts.resume();
        }
        held_snapshot = room.holds_snapshot();
        let (applied, snapshot) = {
            let metrics = metrics.borrow_watched();
            (
                metrics.last_applied.next_index(),
                metrics.snapshot.next_index(),
            )
        };
        if let Some(saved) = asked.take_if(|asked| asked.next <= snapshot) {
            (appended, state_bytes) = (saved.appended, saved.state_bytes);
        }
        let records = applied.saturating_sub(snapshot);
        let bytes = log.appended_bytes() - appended;
        let paused_until = attempts.paused_until();
        // Do not request a snapshot while another one is being made, because openraft would
        // ignore the request.
        let may_ask = asked.is_none() && paused_until.is_none();
        let freed = bytes + state_bytes.saturating_sub(room.state_bytes);
        let is_tight = room.is_exceeded() || freed >= room.log_bytes_max() / 2;
        let makes_room = is_tight && room.holds_snapshot();
        let quota = agreed.borrow().state.kv().quota_bytes();
        let is_due = is_due(records, bytes, snapshots.bytes(), quota);
        if may_ask && records > 0 && (makes_room || is_due || snapshot < log.unreadable()) {
            asked = Some(Asked {
                next: applied,
                appended: appended + bytes,
                state_bytes: room.state_bytes,
            });
            if raft.trigger().snapshot().await.is_err() {
                return;
            }
        }
        let keeps_none = room.is_exceeded() || first_kept < log.unreadable();
        if purged < (snapshot, keeps_none) {
            purged = (snapshot, keeps_none);
            let kept_bytes = match keeps_none {
                true => 0,
                false => KEPT_BYTES.min(room.log_bytes_max() / 4),
            };
            let few = log.count_within(snapshot, kept_bytes).min(KEPT_RECORDS);
            let smaller = log.count_within(snapshot, kept_bytes.min(snapshots.bytes()));
            let kept = few.max(smaller);
            first_kept = snapshot.saturating_sub(kept);
            if let Some(last) = first_kept.checked_sub(1)
                && raft.trigger().purge_log(last).await.is_err()
            {
                return;
            }
        }
        let pause = sleep_until(paused_until.unwrap_or_else(Instant::now));
        tokio::select! {
            // Poll the branches in a fixed order, so that simulations are reproducible.
            biased;
            () = &mut measuring, if log.has_disk() || log.purged().next_index() < first_kept => {
                let overdue_max = room.state_bytes.max(OVERDUE_BYTES) as usize;
                if room.is_exceeded() || log.exceeds(0..first_kept_before, overdue_max) {
                    peers.first_sent.store(first_kept_before, Ordering::Relaxed);
                }
                first_kept_before = first_kept;
                let log = log.clone();
                let _ = spawn_blocking(move || log.measure()).await;
                measuring.set(sleep(MEASURE_EVERY));
            }
            changed = metrics.changed() => {
                if changed.is_err() {
                    return;
                }
            }
            () = attempts.refused() => asked = None,
            () = pause, if paused_until.is_some() => {}
        }
    }
}

/// Whether to make a new snapshot. `records` and `bytes` are the number and the size of the
/// records after the last snapshot. `last` is the size of that snapshot.
fn is_due(records: u64, bytes: u64, last: u64, quota: u64) -> bool {
    let enough_bytes = quota
        .min(LOG_PER_SNAPSHOT * last)
        .clamp(SNAPSHOT_BYTES, SNAPSHOT_BYTES_MAX);
    let are_many = records >= SNAPSHOT_RECORDS.max(last / 2 / RECORD_BYTES_MAX);
    bytes >= last / 2 && (are_many || bytes >= enough_bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_large_state_is_not_written_all_the_time() {
        let is_due = |records, bytes, last| is_due(records, bytes, last, u64::MAX);
        assert!(is_due(SNAPSHOT_RECORDS, 500_000, 2_000));
        assert!(is_due(3, SNAPSHOT_BYTES, 2_000));
        assert!(!is_due(3, 500_000, 2_000));
        let large = 40 << 20;
        assert!(!is_due(SNAPSHOT_RECORDS, 500_000, large));
        assert!(!is_due(50_000, SNAPSHOT_BYTES, large));
        assert!(is_due(50_000, large / 2, large));
        assert!(!is_due(50, 3 * large, large));
        assert!(is_due(50, 4 * large, large));
        assert!(is_due(500, SNAPSHOT_BYTES_MAX, 10 * large));
        assert!(!is_due(SNAPSHOT_RECORDS, 10 * large, 10 * large));
    }

    #[test]
    fn the_log_of_a_full_store_is_no_larger_than_its_quota() {
        let quota = 64 << 20;
        assert!(is_due(64, quota, quota, quota));
    }

    #[test]
    fn a_snapshot_of_a_full_store_can_be_sent() {
        let quota = dui_kv::Store::default().quota_bytes();
        assert!(crate::store::SNAPSHOT_BYTES_MAX > 2 * quota);
    }
}
