//! Appended: a follower's answer to an append request, as it travels between managers.
//!
//! openraft's own answer repeats log ids of the request. Ours leaves them to the sender, who knows
//! them. It has no place for openraft's hint about a conflict: see `group/probes`.
//!
//! Earlier releases had a type of openraft here, which openraft has removed. Ours has the same
//! variants, methods and conversion, so that their programs need only another `use`.

use std::fmt;

use openraft::RaftTypeConfig;
use openraft::raft::{AppendError, AppendResult, StreamAppendResult};
use openraft::type_config::alias::{LogIdOf, VoteOf};

use crate::types::{LogId, Types};

/// The answer to an append request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AppendEntriesResponse<C: RaftTypeConfig> {
    /// The follower has all records of the request on its disk.
    Success,
    /// The follower has the records up to this one. No release of dui gives this answer.
    PartialSuccess(Option<LogIdOf<C>>),
    /// The follower lacks the record before the request.
    Conflict,
    /// The follower has this vote, which is higher than the sender's.
    HigherVote(VoteOf<C>),
}

impl<C: RaftTypeConfig> fmt::Display for AppendEntriesResponse<C> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Success => f.write_str("Success"),
            Self::PartialSuccess(Some(id)) => write!(f, "PartialSuccess({id})"),
            Self::PartialSuccess(None) => f.write_str("PartialSuccess(None)"),
            Self::Conflict => f.write_str("Conflict"),
            Self::HigherVote(vote) => write!(f, "Higher vote, {vote}"),
        }
    }
}

impl From<StreamAppendResult<Types>> for AppendEntriesResponse<Types> {
    fn from(result: StreamAppendResult<Types>) -> Self {
        Self::of(result.map_err(Into::into))
    }
}

impl AppendEntriesResponse<Types> {
    /// Whether this is [`Self::Success`].
    pub fn is_success(&self) -> bool {
        *self == Self::Success
    }

    /// Whether this is [`Self::Conflict`].
    pub fn is_conflict(&self) -> bool {
        *self == Self::Conflict
    }

    /// This answer to a request for the records after `before`, up to `last`, as in a stream.
    ///
    /// # Panics
    /// If it is a conflict and `before` is `None`. So it is not for an answer from the network.
    pub fn into_stream_result(
        self,
        before: Option<LogId>,
        last: Option<LogId>,
    ) -> StreamAppendResult<Types> {
        match self {
            Self::PartialSuccess(id) => Ok(id),
            other => other
                .into_result(before, last)
                .expect("a conflict is about the record before the request")
                .map_err(Into::into),
        }
    }

    pub(crate) fn of(result: AppendResult<Types>) -> Self {
        match result {
            Ok(_) => Self::Success,
            Err(AppendError::Conflict { .. }) => Self::Conflict,
            Err(AppendError::HigherVote(vote)) => Self::HigherVote(vote),
        }
    }

    /// What this answer tells openraft about a request for the records after `before`, up to `last`.
    pub(crate) fn into_result(
        self,
        before: Option<LogId>,
        last: Option<LogId>,
    ) -> Result<AppendResult<Types>, &'static str> {
        match (self, before) {
            (Self::Success, _) => Ok(Ok(last)),
            (Self::PartialSuccess(id), _) if (before..=last).contains(&id) => Ok(Ok(id)),
            (Self::PartialSuccess(_), _) => Err("it acknowledges a record that it was not sent"),
            (Self::Conflict, Some(log_id)) => Ok(Err(AppendError::Conflict { log_id, hint: None })),
            (Self::Conflict, None) => Err("it reports a conflict before the first record"),
            (Self::HigherVote(vote), _) => Ok(Err(AppendError::HigherVote(vote))),
        }
    }
}
