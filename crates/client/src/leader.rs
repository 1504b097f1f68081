//! The leader: which manager leads, as one node knows it.
//!
//! Every node, even a worker, knows the leader. While there is no leader, a node reports the last
//! known term, cluster id and fencing token. So programs can compare fencing tokens even during an
//! election.

use std::fmt;

use serde::{Deserialize, Serialize};

/// Whether there is a leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum LeaderState {
    /// There is a leader.
    Led,
    /// The managers have created the cluster, but it has no leader now.
    Electing,
    /// The managers have not created the cluster yet.
    Unformed,
}

impl LeaderState {
    /// The name of this state in JSON: `led`, `electing` or `unformed`.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Led => "led",
            Self::Electing => "electing",
            Self::Unformed => "unformed",
        }
    }
}

impl fmt::Display for LeaderState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.as_str())
    }
}

/// The leader, as the responding node knows it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Leader {
    /// The id of the leader. `null`: there is no leader now.
    #[cfg_attr(
        feature = "openapi",
        schema(example = "7f3a9c0d5e6b41829d10c4a7e2f80b35")
    )]
    pub id: Option<String>,
    /// The name of the leader. `null`: there is no leader now.
    #[cfg_attr(feature = "openapi", schema(example = "grace-hopper-7f3a"))]
    pub name: Option<String>,
    /// The peer address of the leader. `null`: there is no leader now.
    #[cfg_attr(feature = "openapi", schema(example = "127.0.0.1:7781"))]
    pub address: Option<String>,
    /// The latest known term. `null`: there was no election yet.
    pub term: Option<u64>,
    /// The id of the cluster: 32 hexadecimal digits. `null`: the managers have not created the
    /// cluster yet.
    #[cfg_attr(
        feature = "openapi",
        schema(example = "5e6b41829d10c4a7e2f80b357f3a9c0d")
    )]
    pub cluster_id: Option<String>,
    /// The fencing token: the revision at which the latest leader was elected. The token never
    /// decreases, even if the cluster is recovered. In contrast, `term` can decrease. `null`: there
    /// was no election yet.
    pub revision: Option<u64>,
    /// Whether there is a leader.
    pub state: LeaderState,
    /// Why there is no leader, and what to do. Missing if there is a leader.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub why: Option<String>,
}

impl Leader {
    /// Whether there is a leader now.
    pub fn is_led(&self) -> bool {
        self.state == LeaderState::Led
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn a_cluster_without_a_leader_reads_as_documented() {
        let text = r#"{"id":null,"name":null,"address":null,"term":3,"cluster_id":"c1",
            "revision":9,"state":"electing","why":"two of three are gone","mood":"bad"}"#;
        let leader: Leader = serde_json::from_str(text).unwrap();
        assert!(!leader.is_led());
        assert_eq!((leader.term, leader.revision), (Some(3), Some(9)));
    }

    #[test]
    fn who_leads_needs_no_reason() {
        let led = Leader {
            id: Some("a1".into()),
            name: Some("ann".into()),
            address: Some("127.0.0.1:7781".into()),
            term: Some(1),
            cluster_id: Some("c1".into()),
            revision: Some(2),
            state: LeaderState::Led,
            why: None,
        };
        let json = serde_json::to_value(&led).unwrap();
        assert_eq!(json["state"], "led");
        assert!(json.get("why").is_none());
    }
}
