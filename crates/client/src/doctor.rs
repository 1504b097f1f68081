//! Doctor: the results of the network diagnostics (`dui doctor`), as JSON.

use std::time::Duration;

use hyper::Method;
use serde::{Deserialize, Serialize};

use crate::client::{Call, Client};
use crate::error::Error;
use crate::path::query;

/// The timeout for a diagnostic run (`doctor`). A run takes three seconds. It takes
/// longer if the node also has to resolve names or examine other clusters.
const DOCTOR_TIMEOUT: Duration = Duration::from_secs(60);

impl Client {
    /// Finds out why nodes do not find each other. The node examines the peers that
    /// it knows, and the addresses in `join` (`HOST[:PORT]`). This takes some
    /// seconds.
    pub async fn doctor(&self, join: &[String]) -> Result<Diagnosis, Error> {
        let join = (!join.is_empty()).then(|| join.join(","));
        let path = query("/v1/doctor", &[("join", join.as_deref())]);
        self.json(Call::new(Method::POST, path), DOCTOR_TIMEOUT)
            .await
    }

    /// The same as JSON, with the `files` of `dui doctor --report`.
    #[doc(hidden)]
    pub async fn doctor_with_files(&self, join: &[String]) -> Result<serde_json::Value, Error> {
        let join = (!join.is_empty()).then(|| join.join(","));
        let path = query("/v1/doctor?report=true", &[("join", join.as_deref())]);
        self.json(Call::new(Method::POST, path), DOCTOR_TIMEOUT)
            .await
    }
}

/// The results of the network diagnostics (`dui doctor`).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Diagnosis {
    /// Whether the checks found no problem.
    pub healthy: bool,
    /// The problems, the most important first.
    pub findings: Vec<Finding>,
    /// Facts that may be useful, but are not problems. For example, there may be another
    /// cluster on the same network.
    #[serde(default)]
    pub notes: Vec<Finding>,
    /// The checks, with their results.
    pub checks: Vec<Check>,
}

/// A problem.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Finding {
    /// The stable code for this kind of problem; see docs/health.md.
    #[cfg_attr(feature = "openapi", schema(example = "udp_blocked"))]
    pub code: String,
    /// What the problem is about: a peer, a port or a name.
    #[cfg_attr(feature = "openapi", schema(example = "n02 (10.0.0.2:7781)"))]
    pub subject: String,
    /// What the check has observed.
    pub detail: String,
    /// How to fix the problem.
    pub remedy: String,
}

/// One check.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Check {
    /// The name of the check: `sockets`, `names`, `answers`, `cluster`, `key`, `version`, `udp`,
    /// `packet_size`, `tcp`, `multicast`, `broadcast`, `clock`, `address` or `health`.
    #[cfg_attr(feature = "openapi", schema(example = "udp"))]
    pub name: String,
    /// The target of the check, such as a peer. Empty if the check was skipped.
    pub subject: String,
    /// The result.
    pub state: CheckState,
    /// What was checked, or why the check was not possible.
    pub detail: String,
}

/// The result of a check.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "lowercase")]
pub enum CheckState {
    /// No problem was found.
    Ok,
    /// The check has found a problem.
    Wrong,
    /// The check was not possible.
    Skipped,
}
