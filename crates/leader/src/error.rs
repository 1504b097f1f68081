//! Error: why a leader has not made a change.

use std::time::Duration;

use dui_raft::group::GroupError;

/// Nothing has changed, except perhaps after [`Self::Unknown`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    #[error(transparent)]
    Refused(#[from] dui_kv::Error),
    #[error("this node does not lead")]
    NotLeader,
    /// This manager leads, but cannot write. For example, it has no majority.
    #[error("{0}")]
    Unavailable(String),
    /// The cluster version does not allow the change.
    #[error("{0}")]
    Unsupported(String),
    #[error(
        "this write got no turn at the leader within {0:.1?}, and has changed nothing: send fewer or cheaper writes at once, and see \"dui top\""
    )]
    NoTurn(Duration),
    /// The change is in the log, and may still be applied.
    #[error("{0}")]
    Unknown(String),
}

impl From<GroupError> for Error {
    fn from(error: GroupError) -> Self {
        match error {
            GroupError::NotLeader(_) => Self::NotLeader,
            GroupError::Unknown(_) => Self::Unknown(error.to_string()),
            GroupError::Unsupported { .. } => Self::Unsupported(error.to_string()),
            _ => Self::Unavailable(error.to_string()),
        }
    }
}
