//! Command: a change that a leader proposes to the group.

use std::fmt;

use dui_core::NodeId;

use crate::bootstrap::Decision;

/// The maximum number of changed members in one view.
pub const VIEW_CHANGES_MAX: usize = 4_096;

/// A change that a leader proposes to the group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Command {
    /// Decides the bootstrap proposal: the cluster is either created or abandoned. Later `Decide`
    /// commands have no effect.
    Decide {
        /// The proposed decision.
        decision: Decision,
        /// All revisions of the new cluster must be higher than this number.
        base: u64,
    },
    /// Records that a manager leads in this term. The revision of this record is
    /// the fencing token.
    Elected {
        /// The leader.
        leader: NodeId,
        /// The term in which the leader was elected.
        term: u64,
        /// The highest known revision of a dead cluster. The new revision must be
        /// higher.
        above: u64,
    },
    /// Records a change of the members.
    View {
        /// New members, and members whose name, address or role has changed.
        joined: Vec<ViewMember>,
        /// Members that are gone.
        gone: Vec<Gone>,
    },
    /// Sets whether an operator allows a manager to vote.
    Demote {
        /// The manager.
        manager: NodeId,
        /// Whether the manager must not vote.
        demoted: bool,
    },
    /// Changes the consistent entries.
    Kv(dui_kv::Command),
}

/// A member of a view.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ViewMember {
    /// The id of the member.
    pub id: NodeId,
    /// The human-readable name of the member.
    pub name: String,
    /// The peer address of the member.
    pub address: String,
    /// Whether the member is a manager.
    pub manager: bool,
}

/// A member that a new view removes from the member list.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Gone {
    /// The id of the member.
    pub id: NodeId,
    /// `true` if the member has left. `false` if it has failed, or if an operator has removed it.
    pub left: bool,
}

/// The result of a [`Command`].
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct Outcome {
    /// The revision of the change. If the command changed nothing, this is the
    /// current revision.
    pub revision: u64,
    /// The result of a [`Command::Kv`].
    pub kv: Option<Result<dui_kv::Response, dui_kv::Error>>,
}

impl fmt::Display for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Command::Decide { decision, .. } => f.write_str(match decision {
                Decision::Created => "create the cluster",
                Decision::Abandoned => "abandon the proposal",
            }),
            Command::Elected { leader, term, .. } => write!(f, "elected {leader} in {term}"),
            Command::View { joined, gone } => {
                write!(f, "view: {} joined, {} gone", joined.len(), gone.len())
            }
            Command::Demote { manager, demoted } => write!(f, "demote {manager}: {demoted}"),
            Command::Kv(command) => write!(f, "consistent entries: {command}"),
        }
    }
}
