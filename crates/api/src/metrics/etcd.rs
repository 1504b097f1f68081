//! Etcd: the metrics of etcd's usual alerts, under etcd's names.
//!
//! A metric without a meaning here is left out, not served as 0. There is no database file, so
//! nothing stands for `etcd_disk_backend_commit_duration_seconds`.

use std::time::Duration;

use dui_etcd::{Handled, HandledCalls};
use dui_node::consistent::Place;
use dui_node::{GroupInfo, Handle};

use super::page::Page;

/// What only these metrics need.
#[derive(Debug)]
pub(crate) struct EtcdFacts {
    /// The leader, if it can take requests.
    leader: Option<Place>,
    leader_changes: u64,
    failed_writes: u64,
    /// The metrics of this node's copy of the entries.
    store: Vec<(&'static str, &'static str, u64)>,
    handled: Vec<HandledCalls>,
}

impl EtcdFacts {
    pub(crate) async fn of(handle: &Handle, handled: &Handled) -> Self {
        let consistent = handle.consistent();
        let store = consistent.copy().map(|store| {
            vec![
                (
                    "etcd_server_quota_backend_bytes",
                    "Quota of the consistent entries that is in force.",
                    store.quota_bytes(),
                ),
                (
                    "etcd_mvcc_db_total_size_in_bytes",
                    "Bytes that count towards the quota.",
                    store.used_bytes(),
                ),
                (
                    "etcd_mvcc_db_total_size_in_use_in_bytes",
                    "The same: the store does not fragment.",
                    store.used_bytes(),
                ),
                (
                    "etcd_debugging_mvcc_keys_total",
                    "Number of consistent entries.",
                    store.key_count() as u64,
                ),
                (
                    "etcd_debugging_mvcc_current_revision",
                    "Revision of the consistent entries.",
                    store.revision().unsigned_abs(),
                ),
            ]
        });
        Self {
            leader: consistent.leader(Duration::ZERO).await.ok(),
            leader_changes: consistent.leader_changes(),
            failed_writes: consistent.failed_writes(),
            store: store.unwrap_or_default(),
            handled: handled.counts(),
        }
    }
}

impl Page {
    /// `is_led` tells whether the node's leader news names a leader that is alive.
    pub(super) fn etcd(&mut self, facts: &EtcdFacts, is_led: bool, group: Option<&GroupInfo>) {
        let leader = facts.leader.filter(|_| is_led);
        let help = "1 while this node knows a leader that takes requests.";
        let has_leader = u8::from(leader.is_some());
        // Only a member of the group notices that a living leader has lost its majority.
        if group.is_some() || leader.is_none() {
            self.one("etcd_server_has_leader", "gauge", help, has_leader);
        }
        let (help, leads) = ("1 while this node leads.", leader == Some(Place::Here));
        self.one("etcd_server_is_leader", "gauge", help, u8::from(leads));
        let name = "etcd_server_leader_changes_seen_total";
        let help = "Times that this node has learned of another leader.";
        self.one(name, "counter", help, facts.leader_changes);
        let name = "etcd_server_proposals_failed_total";
        let help = "Writes of this node's clients that the managers have not answered.";
        self.one(name, "counter", help, facts.failed_writes);
        for (name, help, value) in &facts.store {
            self.one(name, "gauge", help, value);
        }
        // A log in memory is never synced.
        if let Some(group) = group.filter(|group| group.store.fsyncs.count() > 0) {
            let name = "etcd_disk_wal_fsync_duration_seconds";
            self.family(name, "histogram", "Time to sync the Raft log to disk.");
            self.histogram(name, &[], &group.store.fsyncs);
        }
        let name = "grpc_server_handled_total";
        self.family(name, "counter", "gRPC calls of clients that have ended.");
        for calls in &facts.handled {
            let labels = [
                ("grpc_code", calls.code),
                ("grpc_method", calls.method),
                ("grpc_service", calls.service),
                ("grpc_type", calls.kind),
            ];
            self.sample(name, &labels, calls.count);
        }
    }
}
