//! Disk budget: how a manager divides its disk.
//!
//! A new snapshot is complete before the old one and the log are removed. So the disk must hold all
//! three at once, and each gets a third:
//!
//! ```text
//!   | old snapshot | new snapshot | log records, purged records | reserve |
//! ```
//!
//! The records get only half of their third. A log file is removed when its last record is purged,
//! so purged records can need the other half.

use dui_disk::SPARE_BYTES;

use crate::group::DiskUse;

/// The space that belongs to no share. A very small disk reserves half of its size.
const RESERVE_BYTES: u64 = 2 * SPARE_BYTES;
const SHARES: u64 = 3;

/// The disk space that the Raft log and the snapshots of a manager need for this quota.
pub fn disk_bytes_for(quota_bytes: u64) -> u64 {
    let shares = quota_bytes.saturating_mul(SHARES);
    shares.saturating_add(RESERVE_BYTES.min(shares))
}

impl DiskUse {
    /// The largest quota that this disk can hold. `other_bytes` is the part of a snapshot that does
    /// not count towards the quota.
    pub(crate) fn quota_bytes_max(&self, other_bytes: u64) -> u64 {
        // The other bytes shrink only with later writes, so they must not take the whole share.
        let share = self.share() - other_bytes.min(self.share() / 2);
        // This is less than a share only if the disk has shrunk, or if snapshots fail.
        let free = self.free_bytes.saturating_sub(self.reserve());
        share.min(free.saturating_sub(other_bytes))
    }

    /// The limit for the records in the log, if the next snapshot has `state_bytes`.
    pub(crate) fn log_bytes_max(&self, state_bytes: u64) -> u64 {
        let share = self.share();
        let snapshots = share.max(self.snapshot_bytes) + share.max(state_bytes);
        let left = (share * SHARES).saturating_sub(snapshots);
        (left / 2).max(self.reserve() / 8)
    }

    /// Whether a snapshot of this size can be written now.
    pub(crate) fn holds_snapshot(&self, state_bytes: u64) -> bool {
        state_bytes + self.reserve() / 2 < self.free_bytes
    }

    fn share(&self) -> u64 {
        (self.capacity() - self.reserve()) / SHARES
    }

    fn reserve(&self) -> u64 {
        RESERVE_BYTES.min(self.capacity() / 2)
    }

    /// The space that other files leave to the group.
    fn capacity(&self) -> u64 {
        let own = self.log_bytes.saturating_add(self.snapshot_bytes);
        self.free_bytes.saturating_add(own)
    }
}
