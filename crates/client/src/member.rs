//! Members: the nodes of the cluster, as one node sees them.
//!
//! Each response shows what the responding node knows. Two nodes can disagree for a short time. If
//! two nodes report different states for a member, the state with the higher `incarnation` is
//! newer.

use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

/// The role of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum Role {
    /// The node can vote, and can become the leader.
    Manager,
    /// The node neither votes nor leads. It forwards requests for consistent entries.
    Worker,
}

impl Role {
    /// The name of the role in JSON: `manager` or `worker`.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Manager => "manager",
            Self::Worker => "worker",
        }
    }
}

impl fmt::Display for Role {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.as_str())
    }
}

/// The state of a member, as the responding node sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum MemberState {
    /// The member answers.
    Alive,
    /// The member did not answer a probe. Unless the member soon proves that it is alive,
    /// it is declared failed.
    Suspect,
    /// The member has stopped answering, and was declared failed.
    Failed,
    /// The member has left the cluster voluntarily.
    Left,
}

impl MemberState {
    /// All states, in the order of a member's life cycle.
    pub const ALL: [Self; 4] = [Self::Alive, Self::Suspect, Self::Failed, Self::Left];

    /// The name of the state in JSON: `alive`, `suspect`, `failed` or `left`.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Alive => "alive",
            Self::Suspect => "suspect",
            Self::Failed => "failed",
            Self::Left => "left",
        }
    }
}

impl fmt::Display for MemberState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.as_str())
    }
}

/// The text is not the name of a member state.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("'{got}' is not a member state: use alive, suspect, failed or left")]
pub struct UnknownState {
    got: String,
}

impl FromStr for MemberState {
    type Err = UnknownState;

    fn from_str(text: &str) -> Result<Self, UnknownState> {
        let known = Self::ALL.into_iter().find(|state| state.as_str() == text);
        known.ok_or_else(|| UnknownState {
            got: text.chars().take(32).collect(),
        })
    }
}

/// A node as others see it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Member {
    /// The id of the node: 32 hexadecimal digits. It never changes.
    #[cfg_attr(
        feature = "openapi",
        schema(example = "7f3a9c0d5e6b41829d10c4a7e2f80b35")
    )]
    pub id: String,
    /// The human-readable name of the node. Several nodes can have the same name.
    #[cfg_attr(feature = "openapi", schema(example = "grace-hopper-7f3a"))]
    pub name: String,
    /// Manager or worker.
    pub role: Role,
    /// The peer address of the node, `IP:PORT`, for UDP and TCP.
    #[cfg_attr(feature = "openapi", schema(example = "127.0.0.1:7781"))]
    pub address: String,
    /// The state of the member, as the responding node sees it.
    pub state: MemberState,
    /// The version number of the member's state. If two nodes report different states for
    /// this member, the state with the higher incarnation is newer.
    pub incarnation: u64,
    /// The highest message sequence number that the responding node has received from the member
    /// since the member's last start.
    pub messages: u64,
    /// The dui version of the node.
    pub version: String,
    /// The labels of the node (`dui run --tag`), by their keys. Empty if there are
    /// none.
    pub tags: BTreeMap<String, String>,
    /// The smoothed round-trip time in milliseconds, as the responding node has measured
    /// it. `null`: there is no measurement yet, or this is the responding node itself.
    pub rtt_ms: Option<f64>,
    /// When the present state began, by the responding node's clock: RFC 3339, UTC,
    /// milliseconds.
    #[cfg_attr(feature = "openapi", schema(format = DateTime, example = "2026-11-23T02:16:26.123Z"))]
    pub since: String,
}

/// The members that are in the requested states, sorted by name. The list can include the
/// responding node itself.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct MemberList {
    /// The members.
    pub members: Vec<Member>,
}

/// The responding node itself.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct SelfInfo {
    /// The node as a member. In JSON, the member's fields are not nested in a separate object.
    #[serde(flatten)]
    pub member: Member,
    /// The name of the node's cluster.
    #[cfg_attr(feature = "openapi", schema(example = "dui"))]
    pub cluster: String,
    /// The id of the node's current process: 32 hexadecimal digits. The id changes at every start.
    pub run: String,
    /// The number of gossip messages (rumors) that this process has created. This is the same
    /// number as the member's field `messages`.
    pub message_counter: u64,
    /// The revision of the managers' latest decision, as far as the node knows. 0: the node knows
    /// of no decision yet.
    pub revision: u64,
    /// The fingerprint of the cluster key that encrypts packets. `null`: there is
    /// no key.
    #[cfg_attr(feature = "openapi", schema(example = "9f2c41aa"))]
    pub key: Option<String>,
    /// The node's own health, called awareness. 0 is healthy, and 8 is the worst.
    pub awareness: u32,
    /// The fingerprint of the node's member view, 16 hexadecimal digits. Two nodes have the
    /// same fingerprint if they consider the same members alive.
    #[cfg_attr(feature = "openapi", schema(example = "00c0ffee00c0ffee"))]
    pub view: String,
    /// Whether the node has begun to leave the cluster.
    pub leaving: bool,
    /// The address of this API, `IP:PORT`.
    #[cfg_attr(feature = "openapi", schema(example = "127.0.0.1:7777"))]
    pub client_address: String,
    /// The address of the health port, `IP:PORT`.
    #[cfg_attr(feature = "openapi", schema(example = "127.0.0.1:8888"))]
    pub health_address: String,
    /// Whether the node was started with `--insecure` and without a cluster key.
    #[serde(default)]
    pub insecure: bool,
    /// Whether the node was started with `--api-insecure`. If so, every host that can connect to
    /// this API can use the API without a token.
    #[serde(default)]
    pub api_insecure: bool,
}

/// The reasons for the state of a member, as the responding node knows them.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Why {
    /// The present state of the member.
    pub member: Member,
    /// The responding node's own health. 0 is healthy, and 8 is the worst. A node that is less
    /// healthy waits longer before it marks a suspected member as failed.
    pub awareness: u32,
    /// The last 16 events in the history of this member, the oldest first.
    pub story: Vec<WhyEntry>,
    /// The other members with the same name, if the request used a name instead of an id. To look
    /// up one of these members, use its id.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub namesakes: Vec<Member>,
}

/// One event in the history of a member.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct WhyEntry {
    /// The time of the event, by the responding node's clock: RFC 3339, UTC, milliseconds.
    #[cfg_attr(feature = "openapi", schema(format = DateTime))]
    pub at: String,
    /// The kind of the event, as a stable word: `probe_timeout`, `accused`,
    /// `refused`, `stream_ended`, `suspected`, `refuted`, `failed`, `left`, `alive`
    /// and others.
    #[cfg_attr(feature = "openapi", schema(example = "accused"))]
    pub what: String,
    /// The id of the node that reported the event. `null`: the responding node itself has observed
    /// the event.
    pub by: Option<String>,
    /// Details, as text for people.
    pub detail: String,
}

/// The response to a request to leave the cluster. The node's process keeps running in state `left`
/// until somebody stops it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct LeaveOutcome {
    /// Always `left`.
    pub state: MemberState,
    /// The number of peers that have confirmed that this node leaves.
    pub acked: u64,
    /// The number of peers that should confirm that this node leaves. The node leaves even if fewer
    /// peers confirm, because gossip informs the other nodes.
    pub wanted: u64,
}

/// A member that is no longer listed.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Forgotten {
    /// The last known state. In JSON, its fields are in the same object as
    /// `reason`.
    #[serde(flatten)]
    pub member: Member,
    /// The reason. `operator`: an operator has removed the member permanently. `superseded`: a new
    /// node has answered at the member's address. `reaped`: the member left or failed long ago.
    #[cfg_attr(feature = "openapi", schema(example = "superseded"))]
    pub reason: String,
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn a_member_reads_as_documented_and_a_newer_nodes_fields_are_skipped() {
        let text = r#"{"id":"7f3a9c0d5e6b41829d10c4a7e2f80b35","name":"ann","role":"manager",
            "address":"127.0.0.1:7781","state":"suspect","incarnation":7,"messages":2,
            "version":"0.1.0","tags":{},"rtt_ms":null,"since":"2026-11-23T02:16:26.123Z",
            "weather":"fine"}"#;
        let member: Member = serde_json::from_str(text).unwrap();
        assert_eq!(member.state, MemberState::Suspect);
        assert_eq!(member.rtt_ms, None);
        let back = serde_json::to_value(&member).unwrap();
        assert!(back["rtt_ms"].is_null() && back["tags"].is_object());
    }

    #[test]
    fn a_wrong_state_is_answered_with_the_right_ones() {
        assert_eq!("left".parse(), Ok(MemberState::Left));
        let error = "dead".parse::<MemberState>().unwrap_err().to_string();
        assert!(
            error.contains("'dead'") && error.contains("failed"),
            "{error}"
        );
    }
}
