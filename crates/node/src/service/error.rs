//! Error: why a request to the service failed, and whether it may have had an effect.

use dui_kv::AuthError;
use dui_leader::Error as LeaderError;
use dui_raft::group::GroupError;

use crate::consistent::Failure;

/// Why a request failed. Nothing has changed, unless [`Self::may_be_done`] holds.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The store refuses the request.
    #[error(transparent)]
    Refused(#[from] dui_kv::Error),
    /// The node no longer leads, or has lost its copy. Only streams and forwarded requests end
    /// with this error. The service repeats all other requests.
    #[error("this node does not lead")]
    NotLeader,
    /// No leader was reached, for this reason.
    #[error("{0}")]
    NoLeader(String),
    /// The deadline has passed.
    #[error("no answer in time: a write may still be applied")]
    TimedOut,
    /// The leader was replaced before it answered.
    #[error("the leader changed before it answered: a write may still be applied")]
    LeaderLost,
    /// The connection to the leader broke before the answer arrived.
    #[error("the connection to the leader broke: a write may still be applied")]
    ConnectionLost,
    /// The cluster does not carry out such a request, for example until a manager is upgraded.
    #[error("{0}")]
    Unsupported(String),
    /// The memory for requests or watches is used up.
    #[error("too many requests are in progress: try again in a moment")]
    Overloaded,
    /// The typed result of a transaction would exceed the node's whole memory budget.
    #[error("the ranges of this transaction are too large together: read less at once")]
    AnswerTooLarge,
    /// The client's key has left the queue of the lock or election, or its lease has ended.
    #[error("the lock is lost: another client may hold it now, so stop the work that needs it")]
    LockLost,
    /// The node has stopped.
    #[error("the node has stopped")]
    Stopped,
    /// The managers refuse the caller, or its change of users and roles.
    #[error(transparent)]
    Denied(#[from] AuthError),
    /// Any other error, such as one that only another version of dui knows.
    #[error("{message}")]
    Other {
        /// The status code in gRPC.
        code: u8,
        /// What has failed.
        message: String,
    },
    /// The leader cannot hand over to this member.
    #[doc(hidden)]
    #[error("this member cannot lead: choose a voter that serves the API")]
    BadSuccessor,
    /// The caller has reached a limit for one client. The text names it.
    #[doc(hidden)]
    #[error("{1}")]
    Limited(Limit, String),
}

/// What one client cannot have all of. Nodes send the numbers.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, PartialEq, Eq, prost::Enumeration)]
#[repr(i32)]
pub enum Limit {
    Turn = 300,
    Sessions = 301,
    Store = 302,
    Quota = 303,
}

/// The errors without a text. Nodes send the position in this list, so only append to it.
const PLAIN: &[Error] = {
    use dui_kv::Error::*;
    &[
        Error::NotLeader,
        Error::TimedOut,
        Error::LeaderLost,
        Error::ConnectionLost,
        Error::Overloaded,
        Error::AnswerTooLarge,
        Error::LockLost,
        Error::Stopped,
        Error::Refused(EmptyKey),
        Error::Refused(KeyNotFound),
        Error::Refused(ValueProvided),
        Error::Refused(LeaseProvided),
        Error::Refused(TooManyOperations),
        Error::Refused(TooManyKeys),
        Error::Refused(DuplicateKey),
        Error::Refused(TooLarge),
        Error::Refused(Compacted),
        Error::Refused(FutureRevision),
        Error::Refused(NoSpace),
        Error::Refused(LeaseNotFound),
        Error::Refused(LeaseExists),
        Error::Refused(LeaseTtlTooLarge),
        Error::Refused(DoneBefore),
        Error::Denied(AuthError::NoUser),
        Error::Denied(AuthError::WrongToken),
        Error::Denied(AuthError::Forbidden),
        Error::Denied(AuthError::WrongPassword),
        Error::Denied(AuthError::NoPassword),
        Error::Denied(AuthError::NotEnabled),
        Error::Denied(AuthError::NoRoot),
        Error::Denied(AuthError::RootLacksRole),
        Error::Denied(AuthError::UserExists),
        Error::Denied(AuthError::UnknownUser),
        Error::Denied(AuthError::RoleExists),
        Error::Denied(AuthError::UnknownRole),
        Error::Denied(AuthError::NoRole),
        Error::Denied(AuthError::NoPermission),
        Error::Denied(AuthError::RoleNotGranted),
        Error::Denied(AuthError::PermissionNotGranted),
        Error::Denied(AuthError::Invalid),
        Error::Denied(AuthError::TooLarge),
        Error::Denied(AuthError::BadPassword),
        Error::BadSuccessor,
    ]
};
/// The numbers of errors between nodes. Those below 256 are the codes of [`Error::Other`].
const NO_LEADER: u64 = 256;
const UNSUPPORTED: u64 = 257;
const FIRST_PLAIN: u64 = 512;
/// Status codes of gRPC.
const UNKNOWN: u8 = 2;
const INTERNAL: u8 = 13;
const UNAVAILABLE: u8 = 14;

impl Error {
    /// Whether a write that has failed with this error may have been applied, or may be later.
    pub fn may_be_done(&self) -> bool {
        self.is_interruption()
            || matches!(
                self,
                Self::TimedOut
                    | Self::Stopped
                    | Self::Other { .. }
                    | Self::Refused(dui_kv::Error::DoneBefore)
            )
    }

    /// Whether the error is transient, so that the same request may succeed later.
    pub fn may_pass(&self) -> bool {
        let is_busy = matches!(
            self,
            Self::TimedOut | Self::Overloaded | Self::Limited(Limit::Turn, _)
        );
        is_busy || self.is_undelivered() || self.is_interruption()
    }

    /// If the error refuses the caller, its code in the API and in the metrics.
    pub fn denial(&self) -> Option<&'static str> {
        use AuthError::{Forbidden, NoPassword, NoUser, WrongPassword, WrongToken};
        match self {
            Self::Denied(NoUser) => Some("no_token"),
            Self::Denied(WrongToken | WrongPassword | NoPassword) => Some("wrong_token"),
            Self::Denied(Forbidden) => Some("role_too_low"),
            _ => None,
        }
    }

    /// All errors that have no text of their own.
    pub fn plain() -> &'static [Self] {
        PLAIN
    }

    /// Whether the request reached no leader.
    pub(super) fn is_undelivered(&self) -> bool {
        matches!(self, Self::NotLeader | Self::NoLeader(_))
    }

    /// Whether the request may have reached a leader, whose answer will not come.
    pub(super) fn is_interruption(&self) -> bool {
        matches!(self, Self::LeaderLost | Self::ConnectionLost)
    }

    pub(super) fn internal(why: impl std::fmt::Display) -> Self {
        Self::Other {
            code: INTERNAL,
            message: format!("dui: {why}"),
        }
    }

    pub(super) fn unavailable(message: String) -> Self {
        Self::Other {
            code: UNAVAILABLE,
            message,
        }
    }

    pub(super) fn unknown_method() -> Self {
        Self::Unsupported("dui: the leader does not know this request: upgrade it".into())
    }

    pub(super) fn unled() -> Self {
        Self::NoLeader("this node follows no leader: \"dui leader\" says why".into())
    }

    /// The number by which another node recognises this error.
    pub(super) fn number(&self) -> u64 {
        match self {
            Self::NoLeader(_) => NO_LEADER,
            Self::Unsupported(_) => UNSUPPORTED,
            Self::Limited(limit, _) => *limit as u64,
            Self::Other { code, .. } => (*code).into(),
            plain => (PLAIN.iter().position(|it| it == plain))
                .map_or(UNKNOWN.into(), |at| FIRST_PLAIN + at as u64),
        }
    }

    pub(super) fn from_number(number: u64, message: String) -> Self {
        let plain = number
            .checked_sub(FIRST_PLAIN)
            .and_then(|at| PLAIN.get(at as usize));
        match (number, plain) {
            (_, Some(plain)) => plain.clone(),
            (NO_LEADER, _) => Self::NoLeader(message),
            (UNSUPPORTED, _) => Self::Unsupported(message),
            _ if let Ok(Ok(limit)) = i32::try_from(number).map(Limit::try_from) => {
                Self::Limited(limit, message)
            }
            _ => Self::Other {
                code: number.try_into().unwrap_or(UNKNOWN),
                message,
            },
        }
    }
}

impl From<Failure> for Error {
    fn from(failure: Failure) -> Self {
        match failure {
            Failure::Refused(error) => Self::Refused(error),
            Failure::NotLeader => Self::NotLeader,
            Failure::NoLeader(why) => Self::NoLeader(why),
            Failure::Unknown(why) => {
                tracing::debug!(%why, "the outcome of a request is unknown");
                Self::LeaderLost
            }
        }
    }
}

#[doc(hidden)]
impl From<LeaderError> for Error {
    fn from(error: LeaderError) -> Self {
        match error {
            LeaderError::Unsupported(_) => Self::Unsupported(Failure::from(error).to_string()),
            LeaderError::NoTurn(_) => Self::Limited(Limit::Turn, error.to_string()),
            _ => Failure::from(error).into(),
        }
    }
}

impl From<GroupError> for Error {
    fn from(error: GroupError) -> Self {
        LeaderError::from(error).into()
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        match error {
            Error::Refused(error) => Self::Refused(error),
            Error::NotLeader => Self::NotLeader,
            _ if error.may_be_done() => Self::Unknown(error.to_string()),
            _ => Self::NoLeader(error.to_string()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_keeps_its_type_between_nodes() {
        let texts = [
            Error::unled(),
            Error::Unsupported("old".into()),
            Error::internal("bad"),
            Error::Limited(Limit::Quota, "full".into()),
        ];
        for error in PLAIN.iter().chain(&texts) {
            assert_eq!(
                &Error::from_number(error.number(), error.to_string()),
                error
            );
        }
        assert_eq!(Error::Refused(dui_kv::Error::DoneBefore).number(), 534);
        assert!(Error::from_number(9_999, "of a later version".into()).may_be_done());
    }
}
