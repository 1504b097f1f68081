//! Error: the errors of etcd, with their codes and messages.
//!
//! The codes and messages are exactly the same as in etcd, because clients compare them.
//! [`dui_kv::Error`] has the errors that come from the store.

use dui_node::service::{Error, Limit};
use tonic::{Code, Status};

/// The error for the leader of an election without candidates.
pub(crate) const NO_CANDIDATE: &str = "election: no leader";

/// The errors of etcd that do not come from the store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Problem {
    /// There is no leader. The request had no effect.
    NoLeader,
    /// This node is not the leader. The request had no effect.
    NotLeader,
    /// The request took too long.
    TimedOut,
    /// The leader was lost. It is unknown whether the request was carried out.
    LeaderLost,
    /// The connection to the leader broke. It is unknown whether the request was carried out.
    ConnectionLost,
    /// The node is stopping.
    Stopped,
    /// The leader cannot transfer the leadership to the requested member.
    BadTransferee,
    /// The client sends more requests than it is allowed to.
    TooManyRequests,
    /// A login has failed. The token does not exist, or its name differs from the user name.
    WrongPassword,
    /// This node requires no tokens.
    NoTokens,
    /// The client has sent no token. After this error, a client does not send
    /// the same request again.
    MissingToken,
    /// The node does not know the token.
    WrongToken,
    /// The token's role does not permit this request.
    RoleTooLow,
}

impl Problem {
    /// The status that the client gets.
    pub fn status(self) -> Status {
        let (code, text) = self.parts();
        Status::new(code, text)
    }

    /// Whether `status` has the code and the message of this problem.
    #[cfg(test)]
    pub(crate) fn is(self, status: &Status) -> bool {
        self.parts() == (status.code(), status.message())
    }

    const fn parts(self) -> (Code, &'static str) {
        match self {
            Self::NoLeader => (Code::Unavailable, "etcdserver: no leader"),
            Self::NotLeader => (Code::FailedPrecondition, "etcdserver: not leader"),
            Self::TimedOut => (Code::Unavailable, "etcdserver: request timed out"),
            Self::LeaderLost => (
                Code::Unavailable,
                "etcdserver: request timed out, possibly due to previous leader failure",
            ),
            Self::ConnectionLost => (
                Code::Unavailable,
                "etcdserver: request timed out, possibly due to connection lost",
            ),
            Self::Stopped => (Code::Unavailable, "etcdserver: server stopped"),
            Self::BadTransferee => (
                Code::FailedPrecondition,
                "etcdserver: bad leader transferee",
            ),
            Self::TooManyRequests => (Code::ResourceExhausted, "etcdserver: too many requests"),
            Self::WrongPassword => (
                Code::InvalidArgument,
                "etcdserver: authentication failed, invalid user ID or password",
            ),
            Self::NoTokens => (
                Code::FailedPrecondition,
                "etcdserver: authentication is not enabled",
            ),
            Self::MissingToken => (Code::InvalidArgument, "etcdserver: user name is empty"),
            Self::WrongToken => (Code::Unauthenticated, "etcdserver: invalid auth token"),
            Self::RoleTooLow => (Code::PermissionDenied, "etcdserver: permission denied"),
        }
    }
}

/// A request was not sent, because there is no connection to the API of the leader. For a client,
/// this is [`Problem::NoLeader`]: nothing was done, and another node may do better.
pub(crate) fn unreached() -> Status {
    Problem::NoLeader.status()
}

/// The status that a client of etcd gets for an error of the service.
pub fn status(error: impl Into<Error>) -> Status {
    match error.into() {
        Error::Refused(error) => refused(error),
        Error::Denied(error) => Status::new(error.code().into(), error.to_string()),
        Error::NotLeader => Problem::NotLeader.status(),
        Error::NoLeader(_) => Problem::NoLeader.status(),
        Error::TimedOut => Problem::TimedOut.status(),
        Error::LeaderLost => Problem::LeaderLost.status(),
        Error::ConnectionLost => Problem::ConnectionLost.status(),
        Error::Overloaded => Problem::TooManyRequests.status(),
        // Programs compare these two texts, and wait or make room.
        Error::Limited(Limit::Turn | Limit::Sessions, _) => Problem::TooManyRequests.status(),
        Error::Limited(Limit::Store, _) => refused(dui_kv::Error::NoSpace),
        Error::Limited(Limit::Quota, why) => {
            Status::resource_exhausted(format!("{}: {why}", dui_kv::Error::NoSpace))
        }
        Error::Stopped => Problem::Stopped.status(),
        Error::BadSuccessor => Problem::BadTransferee.status(),
        Error::Unsupported(why) => Status::failed_precondition(why),
        Error::LockLost => Status::unknown("election: not leader"),
        Error::Other { code, message } => Status::new(i32::from(code).into(), message),
        error @ Error::AnswerTooLarge => Status::resource_exhausted(format!("dui: {error}")),
        error => Status::unknown(format!("dui: {error}")),
    }
}

/// The status for an error of a lock or an election. Etcd runs these as a client of itself, and
/// passes on the text of the store's errors without their codes.
pub(crate) fn of_recipe(error: Error) -> Status {
    match error {
        Error::Refused(refused) => Status::unknown(refused.to_string()),
        Error::Denied(denied) => Status::unknown(denied.to_string()),
        error => status(error),
    }
}

/// Like [`status`], for a stream. After `NotLeader` or `NoLeader`, etcd's clients would cancel
/// their watches. After `LeaderLost`, they open the stream again.
pub(crate) fn for_stream(wants_leader: bool) -> impl Fn(Error) -> Status + Copy {
    move |error| match error {
        Error::NoLeader(_) if wants_leader => status(error),
        Error::NoLeader(_) | Error::NotLeader => Problem::LeaderLost.status(),
        error => status(error),
    }
}

/// Carries a status through the service unchanged.
pub(crate) fn opaque(status: Status) -> Error {
    Error::Other {
        code: status.code() as u8,
        message: status.message().into(),
    }
}

/// Converts an error of the store into the gRPC status for the client.
pub(crate) fn refused(error: dui_kv::Error) -> Status {
    Status::new(Code::from(error.code()), error.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_watch_learns_that_there_is_no_leader_only_if_it_has_asked() {
        let none = || Error::NoLeader(String::new());
        for error in [none(), Error::NotLeader] {
            assert!(Problem::LeaderLost.is(&for_stream(false)(error)));
        }
        assert!(Problem::NoLeader.is(&for_stream(true)(none())));
        assert!(Problem::LeaderLost.is(&for_stream(true)(Error::NotLeader)));
        assert!(Problem::TimedOut.is(&for_stream(false)(Error::TimedOut)));
    }

    /// Clients compare these codes and texts. They are those of etcd 3.4.23.
    #[test]
    fn codes_and_texts_are_those_of_etcd() {
        use dui_kv::Error;
        #[rustfmt::skip]
        let expected = [
            (Problem::NoLeader.status(), Code::Unavailable, "no leader"),
            (Problem::NotLeader.status(), Code::FailedPrecondition, "not leader"),
            (Problem::TimedOut.status(), Code::Unavailable, "request timed out"),
            (Problem::LeaderLost.status(), Code::Unavailable,
                "request timed out, possibly due to previous leader failure"),
            (Problem::ConnectionLost.status(), Code::Unavailable,
                "request timed out, possibly due to connection lost"),
            (Problem::Stopped.status(), Code::Unavailable, "server stopped"),
            (Problem::BadTransferee.status(), Code::FailedPrecondition, "bad leader transferee"),
            (Problem::TooManyRequests.status(), Code::ResourceExhausted, "too many requests"),
            (Problem::WrongPassword.status(), Code::InvalidArgument,
                "authentication failed, invalid user ID or password"),
            (Problem::NoTokens.status(), Code::FailedPrecondition, "authentication is not enabled"),
            (Problem::MissingToken.status(), Code::InvalidArgument, "user name is empty"),
            (Problem::WrongToken.status(), Code::Unauthenticated, "invalid auth token"),
            (Problem::RoleTooLow.status(), Code::PermissionDenied, "permission denied"),
            (refused(Error::EmptyKey), Code::InvalidArgument, "key is not provided"),
            (refused(Error::KeyNotFound), Code::InvalidArgument, "key not found"),
            (refused(Error::ValueProvided), Code::InvalidArgument, "value is provided"),
            (refused(Error::LeaseProvided), Code::InvalidArgument, "lease is provided"),
            (refused(Error::TooManyOperations), Code::InvalidArgument,
                "too many operations in txn request"),
            (refused(Error::DuplicateKey), Code::InvalidArgument,
                "duplicate key given in txn request"),
            (refused(Error::TooLarge), Code::InvalidArgument, "request is too large"),
            (refused(Error::Compacted), Code::OutOfRange,
                "mvcc: required revision has been compacted"),
            (refused(Error::FutureRevision), Code::OutOfRange,
                "mvcc: required revision is a future revision"),
            (refused(Error::NoSpace), Code::ResourceExhausted, "mvcc: database space exceeded"),
            (refused(Error::LeaseNotFound), Code::NotFound, "requested lease not found"),
            (refused(Error::LeaseExists), Code::FailedPrecondition, "lease already exists"),
            (refused(Error::LeaseTtlTooLarge), Code::OutOfRange, "too large lease TTL"),
        ];
        for (status, code, text) in expected {
            assert_eq!(status.message(), format!("etcdserver: {text}"));
            assert_eq!(status.code(), code, "{text}");
        }
    }
}
