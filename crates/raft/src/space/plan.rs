//! Plan: decides what the leader does about space. This module reads no clock and no disk.
//!
//! If the smallest disk cannot hold the configured quota, the leader writes a lower quota to the
//! log. The store then treats a small disk like any quota: it keeps less history, raises the alarm,
//! and clears it. So managers of all versions apply the same rules.

use dui_core::NodeId;
use dui_kv::{Change, Settings, Store};

use crate::group::DiskUse;

/// A lowered quota stays 1 / `SLACK` below the limit of the disk, and rises only in steps of this
/// size. Free space changes all the time, and each new quota costs a log record.
const SLACK: u64 = 32;
/// A disk lowers the quota only if the store is larger than this. So a cluster that hardly uses
/// consistent entries writes no records about its disks.
const UNUSED_BYTES: u64 = 1 << 20;

/// Everything that a decision depends on.
#[derive(Clone, Copy, Debug)]
pub(super) struct Plan<'a> {
    pub(super) store: &'a Store,
    pub(super) rules: Rules,
    /// The disk of each voter. `None` if the voter has not reported it.
    pub(super) disks: &'a [(NodeId, Option<DiskUse>)],
    /// Whether a voter without a report keeps the quota from rising. An earlier leader may have
    /// lowered the quota for this voter.
    pub(super) awaits_reports: bool,
    /// The size of the changes that are admitted, but not applied yet.
    pub(super) pending_bytes: u64,
}

/// What the operator has configured.
#[derive(Clone, Copy, Debug)]
pub(super) struct Rules {
    pub(super) quota_bytes: u64,
    pub(super) is_alarm_manual: bool,
    pub(super) compacts: bool,
}

/// What the leader does with the change of a client.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Step {
    Admit,
    /// Decide again when earlier changes are applied.
    Wait,
    /// Write this change first, and decide again.
    First(Change),
    Refuse,
}

impl Plan<'_> {
    /// Decides about a change that adds `growth_bytes` to the store.
    pub(super) fn step(&self, growth_bytes: u64) -> Step {
        if growth_bytes == 0 {
            return Step::Admit;
        }
        if let Some(change) = self.upkeep(growth_bytes) {
            return Step::First(change);
        }
        let store = self.store;
        let left = match store.is_full() {
            true => 0,
            false => store.quota_bytes().saturating_sub(store.used_bytes()),
        };
        // Pending changes may turn entries into history, so they are no reason for a refusal. They
        // get only half of the space, because pending deletions add to the history too.
        if self.pending_bytes > 0 && self.pending_bytes + growth_bytes > left / 2 {
            Step::Wait
        } else if growth_bytes > left {
            Step::Refuse
        } else {
            Step::Admit
        }
    }

    /// The next change that makes room for `growth_bytes`, or that adjusts the settings.
    pub(super) fn upkeep(&self, growth_bytes: u64) -> Option<Change> {
        let (store, quota_bytes) = (self.store, self.quota_bytes(growth_bytes));
        let live = store.used_bytes() - store.history_bytes();
        let room = store.usable_bytes(quota_bytes).saturating_sub(live);
        let helps = growth_bytes.max(1) <= room;
        // Compact before the quota falls. Otherwise a pending write could raise the alarm.
        if helps
            && store.history_bytes() + growth_bytes > room / 4 * 3
            && let Some(change) = store.shrink(self.rules.compacts)
        {
            return Some(change);
        }
        let is_alarm_manual = self.rules.is_alarm_manual;
        let present = (store.quota_bytes(), store.settings().is_alarm_manual);
        (present != (quota_bytes, is_alarm_manual)).then_some(Change::Configure(Settings {
            quota_bytes,
            is_alarm_manual,
        }))
    }

    /// The quota that the store should have.
    fn quota_bytes(&self, growth_bytes: u64) -> u64 {
        let (present, configured) = (self.store.quota_bytes(), self.rules.quota_bytes);
        let limit = self.smallest_disk().map_or(configured, |(limit, _)| limit);
        // In the settings, a quota of 0 would mean the default.
        let limit = limit.min(configured).max(1);
        let slack = if limit < configured { limit / SLACK } else { 0 };
        let limit = limit.saturating_add(self.pinned_bytes(limit));
        let changes = if present > limit {
            let needed = self.store.used_bytes() + self.pending_bytes + growth_bytes;
            present > configured || needed > UNUSED_BYTES.min(limit / 4)
        } else {
            let awaits = self.awaits_reports && self.disks.iter().any(|(_, disk)| disk.is_none());
            !awaits && present < limit - 2 * slack
        };
        if changes { limit - slack } else { present }
    }

    /// The least quota that the store gets with the present disks, however it grows.
    pub(super) fn sure_quota_bytes(&self) -> u64 {
        match self.smallest_disk() {
            Some((limit, _)) if limit < self.rules.quota_bytes => limit - 2 * (limit / SLACK),
            _ => self.rules.quota_bytes,
        }
    }

    /// The largest quota that the disks of the voters can hold, and the voter that limits it.
    pub(super) fn smallest_disk(&self) -> Option<(u64, NodeId)> {
        let disks = || {
            self.disks
                .iter()
                .filter_map(|&(id, disk)| Some((id, disk?)))
        };
        // If other files have left no more than the reserve, no quota saves that manager. It counts
        // as failed, and a failed minority must not stop the writes.
        let is_full = |disk: &DiskUse| disk.quota_bytes_max(0) == 0;
        let full = disks().filter(|(_, disk)| is_full(disk)).count();
        let are_needed = 2 * full >= self.disks.len();
        let counted = disks().filter(|(_, disk)| !is_full(disk) || are_needed);
        let answer_bytes = self.store.answer_bytes();
        let limits = counted.map(|(id, disk)| (disk.quota_bytes_max(answer_bytes), id));
        limits.min()
    }

    /// The size of the newest revision's deletions, if they are large and nothing else can be
    /// compacted. They can be removed only after another write. If they counted towards the quota,
    /// a store of long keys could stay full forever after all keys were deleted.
    fn pinned_bytes(&self, limit: u64) -> u64 {
        let history = self.store.history_bytes();
        let is_pinned = history > limit / SLACK && self.store.shrink(true).is_none();
        if is_pinned { history } else { 0 }
    }
}
