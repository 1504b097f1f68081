//! Error: the errors of etcd, with their codes and messages.
//!
//! The codes and messages are exactly the same as in etcd, because clients compare them.
//! [`dui_kv::Error`] has the errors that come from the store.

use std::error::Error;
use std::io;
use std::sync::Arc;

use dui_node::consistent::Failure;
use tonic::{Code, Status};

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
    let mut status = Problem::NoLeader.status();
    status.set_source(Arc::new(io::Error::from(io::ErrorKind::NotConnected)));
    status
}

/// Whether `status` comes from [`unreached`].
pub(crate) fn is_unreached(status: &Status) -> bool {
    Problem::NoLeader.is(status) && status.source().is_some()
}

/// Returns the gRPC status that the client gets when a request to the managers has failed.
pub(crate) fn status(failure: Failure) -> Status {
    match failure {
        Failure::Refused(error) => refused(error),
        Failure::NotLeader => Problem::NotLeader.status(),
        _ if failure.is_unsupported() => Status::failed_precondition(failure.to_string()),
        Failure::NoLeader(_) => Problem::NoLeader.status(),
        Failure::Unknown(why) => {
            tracing::debug!(%why, "the outcome of a request is unknown");
            Problem::LeaderLost.status()
        }
    }
}

/// Converts an error of the store into the gRPC status for the client.
pub(crate) fn refused(error: dui_kv::Error) -> Status {
    Status::new(Code::from(error.code()), error.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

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
