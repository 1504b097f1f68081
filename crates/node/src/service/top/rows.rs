//! Rows: the result of a survey.

use std::sync::Arc;

use dui_core::NodeId;
use dui_flow::client_shares::Consumer;
use serde::{Deserialize, Serialize};
use tokio::sync::Mutex;
use tokio::time::Instant;

/// The latest survey, and until when it counts.
pub(crate) type Latest = Arc<Mutex<Option<(Instant, Top)>>>;

/// Nodes send these types as JSON.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Top {
    /// The costliest first.
    pub clients: Vec<Row>,
    /// Each with its keys and bytes.
    pub prefixes: Vec<(Vec<u8>, u64, u64)>,
    /// How many live members have not answered.
    pub silent: u64,
}

/// The fractions are rates for a second.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Row {
    pub kind: String,
    pub name: String,
    pub requests: f32,
    pub bytes: f32,
    /// Roughly microseconds.
    pub cost: f32,
    pub refusals: f32,
    pub watches: u64,
    pub leases: u64,
    pub stored_bytes: Option<u64>,
    pub quota_bytes: Option<u64>,
}

/// The kind of a client, and its name for people.
pub(super) fn described(
    client: &Consumer,
    name_of: impl Fn(NodeId) -> Option<String>,
) -> (&'static str, String) {
    match client {
        Consumer::Host(ip) => ("address", ip.to_string()),
        Consumer::Named(name) => match name.split_once(':') {
            Some(("user", user)) => ("user", user.into()),
            Some(("node", id)) if let Ok(node) = id.parse() => {
                ("node", name_of(node).unwrap_or_else(|| id.into()))
            }
            _ => ("token", name.to_string()),
        },
    }
}
