//! Error: why a call of a server has failed.

use dui_node::{HandleError, StartError, StorageError};

/// Why a call has failed. A text has the cause and the remedy, and names a setting by its flag.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The node cannot run with these settings, files, ports or data. `dui run` exits with 78.
    #[error("{0}")]
    Config(String),
    /// The request has changed nothing.
    #[error("{0}")]
    Refused(String),
    /// A write, a join or a leave was not confirmed in time. It may still take effect.
    #[error("{0}")]
    Unconfirmed(String),
    /// The node no longer runs.
    #[error("the node has stopped")]
    Stopped,
}

impl Error {
    pub(crate) fn of(error: HandleError) -> Self {
        match error {
            HandleError::Stopped => Self::Stopped,
            other => Self::Refused(other.to_string()),
        }
    }
}

/// Why a start has failed. A plain text is about the settings.
#[derive(Debug)]
pub(crate) struct NotStarted {
    pub(crate) error: Error,
    /// Whether the disk is full. That passes without a change of the settings.
    pub(crate) lacks_space: bool,
}

#[cfg(feature = "http")]
impl NotStarted {
    /// The same start may succeed later.
    pub(crate) fn unanswered(why: String) -> Self {
        Self {
            error: Error::Unconfirmed(why),
            lacks_space: false,
        }
    }
}

impl From<String> for NotStarted {
    fn from(why: String) -> Self {
        Self {
            error: Error::Config(why),
            lacks_space: false,
        }
    }
}

impl From<StorageError> for NotStarted {
    fn from(error: StorageError) -> Self {
        StartError::from(error).into()
    }
}

impl From<StartError> for NotStarted {
    fn from(error: StartError) -> Self {
        Self {
            lacks_space: matches!(error, StartError::Storage(StorageError::Full { .. })),
            ..error.to_string().into()
        }
    }
}
