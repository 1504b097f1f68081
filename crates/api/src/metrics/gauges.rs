//! Gauges: the limits that all clients share. No series names a client, so their number is fixed.

use dui_kv::consul::SESSIONS_MAX;
use dui_node::service::top::Gauges;

use super::page::Page;

impl Page {
    pub(super) fn gauges(&mut self, it: Gauges) {
        let help = "Sessions of Consul's API in this voter's copy.";
        self.one("dui_sessions", "gauge", help, it.sessions);
        self.one(
            "dui_sessions_max",
            "gauge",
            "Limit for sessions.",
            SESSIONS_MAX,
        );
        let help = "The largest part of its quota that a token uses, in this voter's copy.";
        self.one("dui_token_quota_ratio", "gauge", help, it.token_quota_ratio);
        let help = "Writes that wait for their turn at this leader.";
        self.one("dui_writes_waiting", "gauge", help, it.writes_waiting);
    }
}
