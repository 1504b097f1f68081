//! Error: why a call of a server has failed.

use dui_node::HandleError;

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
pub(crate) struct NotStarted(pub(crate) Error);

#[cfg(feature = "http")]
impl NotStarted {
    /// The same start may succeed later.
    pub(crate) fn unanswered(why: String) -> Self {
        Self(Error::Unconfirmed(why))
    }
}

impl From<String> for NotStarted {
    fn from(why: String) -> Self {
        Self(Error::Config(why))
    }
}
