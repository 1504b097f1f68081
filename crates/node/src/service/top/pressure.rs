//! Pressure: the shared limits that are near, and who uses most of each. The health model shows it.

use dui_flow::client_shares::Consumer;

use super::rows::described;

/// The default is that of a node without a copy.
#[derive(Clone, Debug, Default)]
pub(crate) struct Pressure {
    pub(crate) sessions: u64,
    /// Only if the sessions are nearly used up.
    pub(crate) most_sessions: Option<Consumer>,
    /// Only if the store is nearly full: its largest prefix, and the token with most bytes.
    pub(crate) largest: Option<String>,
    /// The token that is nearest to its quota, its bytes, and that quota.
    pub(crate) fullest: Option<(String, u64, u64)>,
    /// Whether writes wait long for their turn.
    pub(crate) is_crowded: bool,
    /// The client that costs this node most.
    pub(crate) busiest: Option<Consumer>,
}

#[derive(Clone, Copy, Debug, Default)]
pub struct Gauges {
    pub sessions: u64,
    /// The largest part of its quota that a token uses.
    pub token_quota_ratio: f64,
    pub writes_waiting: usize,
}

impl Pressure {
    pub(crate) fn gauges(&self, writes_waiting: usize) -> Gauges {
        Gauges {
            sessions: self.sessions,
            token_quota_ratio: self.fullest.as_ref().map_or(0.0, ratio),
            writes_waiting,
        }
    }
}

/// Such as `the token batch`.
pub(crate) fn in_words(client: &Consumer) -> String {
    let (kind, name) = described(client, |_| None);
    format!("the {kind} {name:.64}")
}

pub(super) fn ratio((_, bytes, quota): &(String, u64, u64)) -> f64 {
    *bytes as f64 / *quota as f64
}
