//! Tests: applies the leader's decisions about space to a store, without a group.

#![allow(clippy::unwrap_used)]

use dui_core::NodeId;
use dui_kv::{Change, Command, DeleteRangeRequest, PutRequest, RequestId, Store};

use super::disk_bytes_for;
use super::plan::{Plan, Rules, Step};
use crate::group::DiskUse;

const MIB: u64 = 1 << 20;

struct Leader {
    store: Store,
    rules: Rules,
    disks: [(NodeId, Option<DiskUse>); 3],
    awaits_reports: bool,
}

impl Leader {
    fn with_quota(quota_bytes: u64) -> Self {
        Self {
            store: Store::default(),
            rules: Rules {
                quota_bytes,
                is_alarm_manual: false,
                compacts: true,
            },
            disks: [1, 2, 3].map(|id| (NodeId(id), disk(u64::MAX))),
            awaits_reports: true,
        }
    }

    fn plan(&self) -> Plan<'_> {
        Plan {
            store: &self.store,
            rules: self.rules,
            disks: &self.disks,
            awaits_reports: self.awaits_reports,
            pending_bytes: 0,
        }
    }

    fn apply(&mut self, change: Change) {
        let change = Some(change);
        self.store.apply(&Command { now_ms: 0, change }).unwrap();
    }

    /// Returns whether the change is admitted.
    fn write(&mut self, change: Change) -> bool {
        loop {
            match self.plan().step(self.store.growth_bytes(&change)) {
                Step::First(first) => self.apply(first),
                Step::Wait => panic!("nothing is pending"),
                Step::Admit => break,
                Step::Refuse => {
                    self.apply(Change::Full(true));
                    return false;
                }
            }
        }
        self.apply(change);
        true
    }

    fn tend(&mut self) {
        while let Some(change) = self.plan().upkeep(0) {
            self.apply(change);
        }
    }

    /// Writes new keys of 10 KiB until one is refused. Returns their number.
    fn fill(&mut self) -> usize {
        let refused = (0..1_000).find(|n| !self.write(put(&format!("{n:03}"), 10)));
        refused.unwrap()
    }
}

fn disk(free_bytes: u64) -> Option<DiskUse> {
    Some(DiskUse {
        free_bytes,
        log_bytes: 0,
        snapshot_bytes: 0,
    })
}

fn put(key: &str, kib: usize) -> Change {
    Change::Put(PutRequest {
        key: key.into(),
        value: vec![7; kib << 10],
        ..PutRequest::default()
    })
}

fn delete_below(end: &str) -> Change {
    Change::Delete(DeleteRangeRequest {
        key: vec![0],
        range_end: end.into(),
        prev_kv: false,
    })
}

#[test]
fn a_leader_writes_its_settings_only_if_they_differ() {
    let mut leader = Leader::with_quota(Store::default().quota_bytes());
    leader.disks[1].1 = disk(100 * MIB);
    assert_eq!(leader.plan().upkeep(0), None, "the store is nearly empty");
    (leader.rules.quota_bytes, leader.rules.is_alarm_manual) = (MIB, true);
    leader.tend();
    assert_eq!(leader.store.quota_bytes(), MIB);
    assert!(leader.store.settings().is_alarm_manual);
}

#[test]
fn history_is_compacted_before_a_write_is_refused_unless_compaction_is_off() {
    for (compacts, expected) in [(true, None), (false, Some(71))] {
        let mut leader = Leader::with_quota(32 * MIB);
        leader.rules.compacts = compacts;
        assert!((0..25).all(|n| leader.write(put(&n.to_string(), 1_024))));
        let refused = (0..500).find(|_| !leader.write(put("hot", 100)));
        assert_eq!(refused, expected);
        let store = &leader.store;
        assert!(store.revision() - store.compacted() > 20, "history is left");
    }
}

#[test]
fn the_smallest_disk_raises_the_alarm_and_a_few_deletions_clear_it() {
    let mut leader = Leader::with_quota(32 * MIB);
    leader.disks[2].1 = disk(disk_bytes_for(MIB));
    assert!((95..102).contains(&leader.fill()));
    leader.tend();
    assert!(leader.store.is_full() && !leader.write(put("small", 0)));
    assert!(leader.write(delete_below("010")));
    leader.tend();
    assert!(!leader.store.is_full());
}

#[test]
fn the_quota_rises_with_the_disk_but_waits_for_a_silent_voter() {
    let mut leader = Leader::with_quota(32 * MIB);
    leader.disks[2].1 = disk(6 * MIB);
    leader.fill();
    for report in [disk(6 * MIB - 9_000), disk(6 * MIB + 9_000), None] {
        leader.disks[2].1 = report;
        assert_eq!(leader.plan().upkeep(0), None, "{report:?}");
    }
    leader.awaits_reports = false;
    assert!(leader.plan().upkeep(0).is_some());
    leader.disks[2].1 = disk(disk_bytes_for(32 * MIB));
    leader.tend();
    assert_eq!(leader.store.quota_bytes(), 32 * MIB);
    assert!(!leader.store.is_full());
}

#[test]
fn full_disks_stop_the_writes_only_if_the_others_are_no_majority() {
    let mut leader = Leader::with_quota(32 * MIB);
    leader.disks[0].1 = disk(0);
    assert!(leader.write(put("a", 1)));
    leader.disks[1].1 = disk(0);
    assert!(!leader.write(put("b", 1)));
    assert!(leader.write(delete_below("z")));
}

#[test]
fn one_disk_that_no_deletion_could_save_does_not_stop_the_writes() {
    let mut leader = Leader::with_quota(32 * MIB);
    let mut report = disk(5 * MIB).unwrap();
    report.snapshot_bytes = 30 * MIB;
    leader.disks[0].1 = Some(report);
    assert!(leader.write(put("a", 100)));
}

#[test]
fn a_log_that_no_snapshot_shortens_stops_the_writes_while_a_snapshot_fits() {
    let mut leader = Leader::with_quota(32 * MIB);
    let mut report = disk(17 * MIB).unwrap();
    report.log_bytes = 900 * MIB;
    leader.disks[0].1 = Some(report);
    leader.fill();
    assert!(report.holds_snapshot(leader.store.used_bytes()));
}

#[test]
fn a_store_of_long_keys_takes_writes_again_after_one_deletion_of_all() {
    let mut leader = Leader::with_quota(MIB);
    assert!((0..2_000).any(|n| !leader.write(put(&format!("{n:01000}"), 0))));
    assert!(leader.write(delete_below("z")));
    assert!(leader.fill() > 95);
    assert_eq!(leader.store.quota_bytes(), MIB);
}

#[test]
fn a_full_store_answers_the_retry_of_an_applied_request() {
    let mut leader = Leader::with_quota(MIB);
    let request = |number| put("once", 1).once(RequestId { series: 1, number });
    assert!(leader.write(request(1)));
    leader.fill();
    assert!(leader.write(request(1)));
    assert!(!leader.write(request(2)));
}

#[test]
fn a_put_that_keeps_a_large_value_counts_as_large() {
    let mut leader = Leader::with_quota(MIB);
    assert!(leader.write(put("large", 600)));
    assert!(!leader.write(Change::Put(PutRequest {
        key: "large".into(),
        ignore_value: true,
        ..PutRequest::default()
    })));
}

#[test]
fn a_write_waits_for_pending_writes_instead_of_being_refused() {
    let mut leader = Leader::with_quota(MIB);
    leader.tend();
    let mut plan = leader.plan();
    plan.pending_bytes = MIB;
    assert_eq!((plan.step(100), plan.step(0)), (Step::Wait, Step::Admit));
}
