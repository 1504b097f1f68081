//! Managers: the role of each manager in the Raft group, and how much of the log each
//! manager has.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::member::MemberState;

/// The role of a manager in the Raft group.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum Part {
    /// The manager leads.
    Leader,
    /// The manager votes, and can become the leader.
    Voter,
    /// The manager receives the Raft log, and will vote when it has all records. Only voters and
    /// learners report this role in their responses. All other nodes report a learner as a
    /// stand-by.
    Learner,
    /// The manager does not vote, but can replace a voter.
    Standby,
}

impl Part {
    /// The name of the role in JSON: `leader`, `voter`, `learner` or `standby`.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Leader => "leader",
            Self::Voter => "voter",
            Self::Learner => "learner",
            Self::Standby => "standby",
        }
    }
}

impl fmt::Display for Part {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.as_str())
    }
}

/// A manager, as the responding node knows it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Manager {
    /// The id of the node. It never changes.
    pub id: String,
    /// The human-readable name of the node.
    pub name: String,
    /// The peer address of the node.
    pub address: String,
    /// The state of the node, as the responding node sees it.
    pub state: MemberState,
    /// The role of the node in the Raft group.
    pub part: Part,
    /// Whether the node stores the managers' log on a disk. `null`: the responding node
    /// does not know.
    pub durable: Option<bool>,
    /// The index up to which this manager has all records of the Raft log. `null`: the
    /// responding node does not know the index. Each manager knows its own index. Only the
    /// leader knows the indexes of the other managers.
    pub matched: Option<u64>,
}

/// All managers, regardless of their state, sorted by name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ManagerList {
    /// The managers.
    pub managers: Vec<Manager>,
    /// The id of the cluster. `null`: the managers have not created the cluster yet.
    pub cluster_id: Option<String>,
    /// Whether the set of voters is changing now, as far as the responding node knows.
    pub changing: bool,
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn what_is_not_known_of_a_manager_is_null() {
        let text = r#"{"managers":[{"id":"a1","name":"ann","address":"127.0.0.1:7781",
            "state":"alive","part":"standby","durable":null,"matched":null,"mood":"good"}],
            "cluster_id":"c1","changing":false}"#;
        let list: ManagerList = serde_json::from_str(text).unwrap();
        let manager = &list.managers[0];
        assert_eq!((manager.part, manager.durable), (Part::Standby, None));
        let back = serde_json::to_value(manager).unwrap();
        assert!(back["durable"].is_null() && back["matched"].is_null());
        assert_eq!(back["part"], manager.part.as_str());
    }
}
