//! Metrics: the data that a node provides for Prometheus.
//!
//! There is no metrics registry. A registry would be global, but several nodes can run in one
//! process. A registry would also duplicate the counters of the protocol core.

mod deprecated;
mod etcd;
mod gauges;
mod instances;
mod jobs;
mod page;
mod process;

use dui_node::core::{
    Counters, Histogram, MemberState, SelfInfo, SharedInfo, StateCounts, Unsigned,
};
use dui_node::health::{CONDITIONS, Health};
use dui_node::service::top::Gauges;
use dui_node::{Budget, GroupInfo, LeaderState, LeaderStatus};

use crate::backups::Backups;
pub(crate) use etcd::EtcdFacts;
pub(crate) use instances::Instances;
pub(crate) use jobs::Jobs;
pub(crate) use page::CONTENT_TYPE;
use page::Page;
pub(crate) use process::Process;

const STATES: [MemberState; 4] = [
    MemberState::Alive,
    MemberState::Suspect,
    MemberState::Failed,
    MemberState::Left,
];

/// The data for one page of metrics.
#[derive(Debug)]
pub(crate) struct Scraped {
    pub(crate) counters: Counters,
    pub(crate) members: StateCounts,
    pub(crate) this: SelfInfo,
    pub(crate) shared: SharedInfo,
    pub(crate) leadership: LeaderStatus,
    pub(crate) health: Health,
    /// `None` on a node that follows a leader.
    pub(crate) verdict: Option<u8>,
    /// The Raft group of the managers, if this node takes part in it.
    pub(crate) group: Option<GroupInfo>,
    /// How long it took to flush the shared entries to disk (`fsync`). `None` without a data
    /// directory.
    pub(crate) shared_syncs: Option<Histogram>,
    /// The number of the newest view.
    pub(crate) view: Option<u64>,
    pub(crate) watchers: usize,
    /// How many requests were refused because of their token, for each reason.
    pub(crate) auth_failures: Vec<(&'static str, u64)>,
    /// How many requests were answered, for each HTTP status class. `request_times` has
    /// the durations of these requests.
    pub(crate) requests: Vec<(&'static str, u64)>,
    pub(crate) request_times: [(&'static str, Histogram); 2],
    pub(crate) calls: u64,
    pub(crate) demands_proof: bool,
    pub(crate) proofs_refused: Vec<(Unsigned, u64)>,
    pub(crate) follower_reads: u64,
    pub(crate) budget: Budget,
    pub(crate) gauges: Gauges,
    pub(crate) process: Option<Process>,
    pub(crate) etcd: EtcdFacts,
    /// `None` unless this node makes scheduled backups.
    pub(crate) backups: Option<Backups>,
    pub(crate) instances: Instances,
    pub(crate) jobs: Jobs,
}

/// Renders all metrics in Prometheus' text format.
pub(crate) fn text(scraped: &Scraped) -> String {
    let Scraped {
        counters, budget, ..
    } = scraped;
    let mut page = Page::default();
    page.node(scraped);
    page.health(&scraped.health);
    if let Some(verdict) = scraped.verdict {
        let help = "The health of the cluster: 0 healthy, 2 warning, 3 critical.";
        page.one("dui_verdict", "gauge", help, verdict);
    }
    let name = "dui_auth_failures_total";
    let help = "Requests that were refused because authentication failed.";
    page.family(name, "counter", help);
    for (reason, count) in &scraped.auth_failures {
        page.sample(name, &[("reason", *reason)], count);
    }
    page.requests(scraped);
    let under_way = "Memory used by requests and answers in progress.";
    page.one("dui_request_bytes", "gauge", under_way, budget.used());
    let may = "Memory limit for requests and answers in progress.";
    page.one("dui_request_bytes_max", "gauge", may, budget.bytes_max());
    page.gauges(scraped.gauges);
    page.shared(&scraped.shared);
    page.instances(&scraped.instances);
    page.jobs(&scraped.jobs);
    let help = "Calls from this node to managers.";
    page.one("dui_calls_total", "counter", help, scraped.calls);
    let help = "Linearizable reads that this node has answered as a follower.";
    page.one(
        "dui_follower_reads_total",
        "counter",
        help,
        scraped.follower_reads,
    );
    page.leader(scraped);
    if let Some(group) = &scraped.group {
        page.group(group);
        page.deprecated_syncs(&group.store);
    }
    page.syncs(scraped);
    for (name, help, count) in counters.list() {
        page.one(&format!("dui_{name}_total"), "counter", help, count);
    }
    let name = "dui_packets_dropped_total";
    page.family(name, "counter", "Dropped packets, by reason.");
    for (reason, _, count) in counters.dropped.list() {
        page.sample(name, &[("reason", reason)], count);
    }
    page.proofs(scraped);
    page.deprecated_drops(counters);
    let name = "dui_round_trip_seconds";
    let help = "Round-trip time of probes whose first ping was answered.";
    page.family(name, "histogram", help);
    page.histogram(name, &[], &counters.round_trips);
    if let Some(backups) = &scraped.backups {
        let help = "Time since the newest scheduled backup; without one, the age of its directory.";
        let age = backups.newest.elapsed().unwrap_or_default().as_secs();
        page.one("dui_backup_age_seconds", "gauge", help, age);
        let help = "Scheduled backups that have failed.";
        page.one(
            "dui_backup_failures_total",
            "counter",
            help,
            backups.failures,
        );
    }
    let is_led = scraped.leadership.state == LeaderState::Led;
    page.etcd(&scraped.etcd, is_led, scraped.group.as_ref());
    if let Some(process) = &scraped.process {
        page.process(process);
    }
    page.into_text()
}

impl Page {
    /// Adds the metrics of the node itself, and of its member list.
    fn node(&mut self, scraped: &Scraped) {
        let Scraped {
            members,
            this,
            watchers,
            ..
        } = scraped;
        let labels = [
            ("version", env!("CARGO_PKG_VERSION")),
            ("cluster", this.cluster.as_str()),
            ("name", this.member.name.as_str()),
        ];
        self.family(
            "dui_build_info",
            "gauge",
            "The node and the version it runs.",
        );
        self.sample("dui_build_info", &labels, 1);
        self.family(
            "dui_members",
            "gauge",
            "Members by state, this node included.",
        );
        for state in STATES {
            let count = members.of(state);
            self.sample("dui_members", &[("state", state.as_str())], count);
        }
        let awareness = "This node's own health: 0 is healthy, 8 is the worst.";
        self.one("dui_awareness", "gauge", awareness, this.awareness);
        let leaving = "1 once this node has started to leave.";
        self.one("dui_leaving", "gauge", leaving, u8::from(this.leaving));
        let open = "Event streams open at the client port.";
        self.one("dui_watchers", "gauge", open, watchers);
    }

    fn health(&mut self, health: &Health) {
        let help = "1 while this node is ready.";
        self.one("dui_ready", "gauge", help, u8::from(health.ready));
        let help = "Conditions of this node: 0 absent, 1 info, 2 warning, 3 critical.";
        self.family("dui_condition", "gauge", help);
        for name in CONDITIONS {
            let found = health.conditions.iter().find(|it| it.name == *name);
            let severity = found.map_or(0, |it| it.severity as u8);
            self.sample("dui_condition", &[("condition", *name)], severity);
        }
        if let Some(store) = health.store {
            let help = "Size of the consistent entries with their history.";
            self.one("dui_store_bytes", "gauge", help, store.bytes);
            let help = "Quota of the consistent entries that is in force.";
            self.one("dui_store_quota_bytes", "gauge", help, store.quota_bytes);
        }
        if let Some(version) = health.cluster_version {
            let help = "The version of the replicated state that all managers can read.";
            self.one("dui_cluster_version", "gauge", help, version);
        }
    }

    /// Adds the metrics of the shared entries on this node.
    fn shared(&mut self, shared: &SharedInfo) {
        let held = [
            (
                "entries",
                "Shared entries that have a value.",
                shared.entries as u64,
            ),
            (
                "tombstones",
                "Tombstones: markers for deleted or expired shared entries.",
                shared.tombstones as u64,
            ),
            (
                "bytes",
                "Memory used by shared entries that have a value.",
                shared.bytes,
            ),
            ("bytes_max", "Memory limit for entries.", shared.bytes_max),
            (
                "tombstone_bytes",
                "Memory used by tombstones, or reserved for the tombstones of entries with a ttl.",
                shared.tombstone_bytes,
            ),
            (
                "tombstone_bytes_max",
                "Memory limit for tombstones.",
                shared.tombstone_bytes_max,
            ),
            (
                "unstored",
                "Shared entries that are not stored durably yet.",
                shared.unstored as u64,
            ),
        ];
        for (name, help, count) in held {
            self.one(&format!("dui_shared_{name}"), "gauge", help, count);
        }
    }

    fn proofs(&mut self, scraped: &Scraped) {
        let help = "1 while this node demands the proof of the managers' key.";
        self.one(
            "dui_proof_demanded",
            "gauge",
            help,
            u8::from(scraped.demands_proof),
        );
        let name = "dui_proofs_refused_total";
        let help = "What this node has refused for lack of the proof of the managers' key.";
        self.family(name, "counter", help);
        for (what, count) in &scraped.proofs_refused {
            self.sample(name, &[("reason", what.as_str())], count);
        }
    }

    fn requests(&mut self, scraped: &Scraped) {
        let name = "dui_http_requests_total";
        let help = "Requests that the client port has answered, by the class of the status.";
        self.family(name, "counter", help);
        for (class, count) in &scraped.requests {
            self.sample(name, &[("code", *class)], count);
        }
        let name = "dui_http_request_seconds";
        let help = "Time from receiving the headers of a request to the start of its answer.";
        self.family(name, "histogram", help);
        for (kind, times) in &scraped.request_times {
            self.histogram(name, &[("kind", *kind)], times);
        }
    }

    fn leader(&mut self, scraped: &Scraped) {
        let Scraped {
            leadership, this, ..
        } = scraped;
        let known = leadership.state == LeaderState::Led;
        let leader = leadership.leader.as_ref();
        let leads = leader.is_some_and(|leader| leader.id == this.member.id);
        let flags = [
            (
                "dui_leader_known",
                "1 while this node knows a leader.",
                known,
            ),
            ("dui_is_leader", "1 while this node leads.", leads),
        ];
        for (name, help, flag) in flags {
            self.one(name, "gauge", help, u8::from(flag));
        }
        if let Some(number) = scraped.view {
            let help = "Number of the newest view (the member list that the managers agreed on).";
            self.one("dui_view_number", "gauge", help, number);
        }
    }

    /// Adds the metrics of this node's Raft instance. Metrics whose names end in
    /// `_total` are counters that start at 0 when the process starts.
    fn group(&mut self, group: &GroupInfo) {
        let GroupInfo { status, store, .. } = group;
        let gauges = [
            ("term", "The newest known Raft term.", status.term),
            ("log_last", "Index of the last log record.", status.last),
            (
                "log_committed",
                "Index of the last record that this node knows to be committed.",
                status.committed,
            ),
            (
                "log_applied",
                "Index of the last record that this node has applied.",
                status.applied,
            ),
        ];
        for (name, help, value) in gauges {
            self.one(&format!("dui_raft_{name}"), "gauge", help, value);
        }
        let counts = [
            (
                "appended_records",
                "Records appended to the Raft log.",
                store.records_appended,
            ),
            (
                "appended_bytes",
                "Bytes written to the Raft log, for records and all other changes.",
                store.appended_bytes,
            ),
        ];
        for (name, help, count) in counts {
            self.one(&format!("dui_raft_{name}_total"), "counter", help, count);
        }
    }

    /// Adds the fsync durations.
    fn syncs(&mut self, scraped: &Scraped) {
        let raft = scraped.group.as_ref().map(|group| group.store.fsyncs);
        // A Raft log that is only in memory is never synced, so omit its empty histogram.
        let raft = raft.filter(|syncs| syncs.count() > 0);
        let name = "dui_fsync_seconds";
        let help = "Time to sync a record to disk, by log.";
        self.family(name, "histogram", help);
        for (log, syncs) in [("raft", raft), ("shared", scraped.shared_syncs)] {
            if let Some(syncs) = syncs {
                self.histogram(name, &[("log", log)], &syncs);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use dui_node::consensus::ids::ClusterId;
    use dui_node::consensus::status::RaftStatus;
    use dui_node::consensus::status::StoreMetrics;

    use super::*;

    #[test]
    fn a_part_in_the_group_is_told() {
        let group = GroupInfo {
            cluster: ClusterId(1),
            status: RaftStatus {
                leader: None,
                leads: false,
                term: 3,
                voters: BTreeSet::new(),
                configs: Vec::new(),
                learners: BTreeSet::new(),
                ephemeral: BTreeSet::new(),
                last: 12,
                committed: 11,
                applied: 10,
                matched: BTreeMap::new(),
                quorum_heard: None,
                stopped: None,
            },
            store: StoreMetrics::default(),
        };
        let mut page = Page::default();
        page.group(&group);
        let text = page.into_text();
        for line in [
            "dui_raft_term 3\n",
            "dui_raft_log_last 12\n",
            "dui_raft_log_applied 10\n",
        ] {
            assert!(text.contains(line), "{text}");
        }
    }
}
