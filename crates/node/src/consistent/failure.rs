//! Failure: why a request for consistent entries failed, and whether another
//! attempt can help.

use dui_core::NodeId;
use dui_leader::Error;
use dui_managers::manager::NotDone;
use dui_raft::group::GroupError;

/// Where the leader is: on this node or on another one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Place {
    /// This node.
    Here,
    /// Another node.
    There(NodeId),
}

/// Why a request for consistent entries failed, and whether it may have been
/// carried out.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Failure {
    /// The request is refused. Nothing has changed.
    #[error(transparent)]
    Refused(#[from] dui_kv::Error),
    /// This node is not the leader. Nothing has changed. The caller should look up the leader
    /// again.
    #[error("this node does not lead")]
    NotLeader,
    /// No leader can handle the request. The string is the reason. Nothing has changed.
    #[error("{0}")]
    NoLeader(String),
    /// It is unknown whether the request was carried out. It might also be carried out
    /// later.
    #[error("{0}")]
    Unknown(String),
}

/// Begins the reason of a request that the cluster version does not allow.
const UNSUPPORTED: &str = "cluster_version: ";

impl Failure {
    /// Whether no leader can handle the request until a manager is upgraded. Trying again does not
    /// help. The service reports this as [`Error::Unsupported`](crate::service::Error::Unsupported).
    pub fn is_unsupported(&self) -> bool {
        matches!(self, Self::NoLeader(why) if why.starts_with(UNSUPPORTED))
    }
}

#[doc(hidden)]
impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        match error {
            Error::Refused(error) => Self::Refused(error),
            Error::NotLeader => Self::NotLeader,
            Error::Unknown(why) => Self::Unknown(why),
            Error::Unsupported(why) => Self::NoLeader(format!("{UNSUPPORTED}{why}")),
            Error::Unavailable(_) | Error::NoTurn(_) => Self::NoLeader(error.to_string()),
        }
    }
}

impl From<GroupError> for Failure {
    fn from(error: GroupError) -> Self {
        Error::from(error).into()
    }
}

impl From<NotDone> for Failure {
    fn from(NotDone { code, why }: NotDone) -> Self {
        match code.as_str() {
            "not_leader" | "other_cluster" => Self::NotLeader,
            "no_answer" | "outcome_unknown" => Self::Unknown(why),
            _ => Self::NoLeader(why),
        }
    }
}
