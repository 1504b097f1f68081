//! Deprecated metrics: names that a release has served, and that queries may still use.

use dui_node::consensus::status::StoreMetrics;
use dui_node::core::Counters;

use super::page::Page;

impl Page {
    /// Adds a counter for each reason that once had its own. A new reason gets only a label.
    pub(super) fn deprecated_drops(&mut self, counters: &Counters) {
        let dropped = &counters.dropped;
        for (reason, count) in [
            ("malformed", dropped.malformed),
            ("version", dropped.version),
            ("key", dropped.key),
            ("cluster", dropped.cluster),
            ("replay", dropped.replay),
            ("unproven", dropped.unproven),
            ("rate", dropped.rate),
        ] {
            let name = format!("dui_dropped_{reason}_total");
            let help = format!("Deprecated: use dui_packets_dropped_total, reason {reason}.");
            self.one(&name, "counter", &help, count);
        }
    }

    /// Adds the syncs of the Raft log as a counter and as a summary.
    pub(super) fn deprecated_syncs(&mut self, store: &StoreMetrics) {
        let count = store.fsyncs.count();
        let help = "Deprecated: use dui_fsync_seconds_count, log raft.";
        self.one("dui_raft_fsyncs_total", "counter", help, count);
        // A log in memory is never synced, so it has no quantile.
        if count > 0 {
            let name = "dui_raft_fsync_seconds";
            let help = "Deprecated: use dui_fsync_seconds, log raft.";
            self.family(name, "summary", help);
            let p99 = store.fsync_time_p99.as_secs_f64();
            self.sample(name, &[("quantile", "0.99")], p99);
            let sum = store.fsyncs.sum().as_secs_f64();
            self.sample(&format!("{name}_sum"), &[], sum);
            self.sample(&format!("{name}_count"), &[], count);
        }
    }
}
