//! Gauge: measures how much of the disk a group can use.
//!
//! Free space swings with every snapshot. The sum of the free space and the group's own files, the
//! *capacity*, changes only when other files change. So one measurement per second is enough, at
//! any rate of writes.

use std::io;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use dui_core::mutex::lock;
use dui_disk::Disk;

use super::replace::ASIDE;

/// A disk with less free space counts as full. Simulated disks are small, to keep trials short.
const FREE_BYTES_MIN: u64 = match cfg!(feature = "simulation") {
    true => 64 << 10,
    false => 1 << 20,
};

#[derive(Debug, Default)]
pub(super) struct Gauge {
    /// The last two measurements of the capacity.
    values: Mutex<[Option<u64>; 2]>,
    is_failing: AtomicBool,
}

impl Gauge {
    /// The capacity in bytes: 0 if the disk is full, and [`u64::MAX`] if it is unknown.
    pub(super) fn capacity(&self) -> u64 {
        // The space of a removed file becomes free with a delay, so one low value proves nothing.
        let [last, before] = *lock(&self.values);
        last.max(before).unwrap_or(u64::MAX)
    }

    /// Asks the disk, which may block. An error keeps the earlier values, and only the first of a
    /// series is logged.
    pub(super) fn measure(&self, disk: &dyn Disk) {
        let measured = capacity_of(disk);
        let was_failing = self.is_failing.swap(measured.is_err(), Relaxed);
        match measured {
            Ok(capacity) => {
                let mut values = lock(&self.values);
                *values = [Some(capacity), values[0]];
            }
            Err(error) if was_failing || error.kind() == io::ErrorKind::Unsupported => {}
            Err(error) => tracing::warn!(
                target: "dui", event = "disk_not_measured", %error,
                remedy = "the quota does not follow the size of this disk until it can be measured; the node tries again each second",
            ),
        }
    }
}

fn capacity_of(disk: &dyn Disk) -> io::Result<u64> {
    // No compaction frees the files that a repair has set aside.
    let used = || disk.used_bytes(|name| !name.starts_with(ASIDE));
    // Files grow and vanish during the measurement. Their space must not count as both free and
    // used.
    let (before, free, after) = (used()?, disk.free_bytes()?, used()?);
    Ok(match free < FREE_BYTES_MIN {
        true => 0,
        false => free.saturating_add(before.min(after)),
    })
}
