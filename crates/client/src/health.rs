//! Health: the response to a health probe, and the conditions behind it.

use serde::{Deserialize, Serialize};

/// The response to a successful health probe. A failed probe gets an error response with
/// status 503.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Health {
    /// Always `ok`.
    #[cfg_attr(feature = "openapi", schema(example = "ok"))]
    pub status: String,
}

/// What is wrong with a cluster, as one node finds it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct HealthReport {
    /// Whether this node is ready, as in `/readyz`.
    pub ready: bool,
    /// The conditions, the most severe one first.
    pub conditions: Vec<HealthCondition>,
    /// The size of the consistent entries. `null`: no voter has reported it.
    pub store: Option<StoreUse>,
    /// The cluster version. `null`: no voter has reported it.
    pub cluster_version: Option<u32>,
    /// `healthy`, `warning` or `critical`: the highest severity among the conditions. A node of an
    /// earlier release leaves it out.
    #[serde(default)]
    #[cfg_attr(feature = "openapi", schema(example = "healthy"))]
    pub verdict: Option<String>,
    /// The age of the newest scheduled backup of this node and the voters, in ms. `null`: they have none.
    #[serde(default)]
    pub backup_age_ms: Option<u64>,
}

impl HealthReport {
    /// The verdict that follows from the conditions.
    #[doc(hidden)]
    pub fn judged(&self) -> &'static str {
        let has = |severity: &&str| self.conditions.iter().any(|it| it.severity == *severity);
        ["critical", "warning"]
            .into_iter()
            .find(has)
            .unwrap_or("healthy")
    }
}

/// One thing that is wrong.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct HealthCondition {
    /// The stable name of the condition; see docs/health.md. Later versions add names.
    #[cfg_attr(feature = "openapi", schema(example = "nospace"))]
    pub name: String,
    /// The name of the node that reports the condition.
    pub node: String,
    /// `info`, `warning` or `critical`.
    #[cfg_attr(feature = "openapi", schema(example = "critical"))]
    pub severity: String,
    /// Whether the condition makes that node unready.
    pub unready: bool,
    /// What the node has observed.
    pub cause: String,
    /// What an operator can do.
    pub remedy: String,
    /// For how long the node has observed the condition, in milliseconds.
    pub for_ms: u64,
}

/// The size of the consistent entries.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct StoreUse {
    /// The size of the entries with their history, in bytes.
    pub bytes: u64,
    /// The quota that is in force, in bytes.
    pub quota_bytes: u64,
}
