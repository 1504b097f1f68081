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

    /// Copied from `etcdserver/api/v3rpc/rpctypes/error.go` of etcd 3.4.23.
    const OF_ETCD: &str = r#"
ErrGRPCEmptyKey      = status.New(codes.InvalidArgument, "etcdserver: key is not provided").Err()
ErrGRPCKeyNotFound   = status.New(codes.InvalidArgument, "etcdserver: key not found").Err()
ErrGRPCValueProvided = status.New(codes.InvalidArgument, "etcdserver: value is provided").Err()
ErrGRPCLeaseProvided = status.New(codes.InvalidArgument, "etcdserver: lease is provided").Err()
ErrGRPCTooManyOps    = status.New(codes.InvalidArgument, "etcdserver: too many operations in txn request").Err()
ErrGRPCDuplicateKey  = status.New(codes.InvalidArgument, "etcdserver: duplicate key given in txn request").Err()
ErrGRPCCompacted     = status.New(codes.OutOfRange, "etcdserver: mvcc: required revision has been compacted").Err()
ErrGRPCFutureRev     = status.New(codes.OutOfRange, "etcdserver: mvcc: required revision is a future revision").Err()
ErrGRPCNoSpace       = status.New(codes.ResourceExhausted, "etcdserver: mvcc: database space exceeded").Err()
ErrGRPCLeaseNotFound    = status.New(codes.NotFound, "etcdserver: requested lease not found").Err()
ErrGRPCLeaseExist       = status.New(codes.FailedPrecondition, "etcdserver: lease already exists").Err()
ErrGRPCLeaseTTLTooLarge = status.New(codes.OutOfRange, "etcdserver: too large lease TTL").Err()
ErrGRPCRequestTooLarge        = status.New(codes.InvalidArgument, "etcdserver: request is too large").Err()
ErrGRPCRequestTooManyRequests = status.New(codes.ResourceExhausted, "etcdserver: too many requests").Err()
ErrGRPCUserEmpty            = status.New(codes.InvalidArgument, "etcdserver: user name is empty").Err()
ErrGRPCAuthFailed           = status.New(codes.InvalidArgument, "etcdserver: authentication failed, invalid user ID or password").Err()
ErrGRPCPermissionDenied     = status.New(codes.PermissionDenied, "etcdserver: permission denied").Err()
ErrGRPCAuthNotEnabled       = status.New(codes.FailedPrecondition, "etcdserver: authentication is not enabled").Err()
ErrGRPCInvalidAuthToken     = status.New(codes.Unauthenticated, "etcdserver: invalid auth token").Err()
ErrGRPCNoLeader                   = status.New(codes.Unavailable, "etcdserver: no leader").Err()
ErrGRPCNotLeader                  = status.New(codes.FailedPrecondition, "etcdserver: not leader").Err()
ErrGRPCStopped                    = status.New(codes.Unavailable, "etcdserver: server stopped").Err()
ErrGRPCTimeout                    = status.New(codes.Unavailable, "etcdserver: request timed out").Err()
ErrGRPCTimeoutDueToLeaderFail     = status.New(codes.Unavailable, "etcdserver: request timed out, possibly due to previous leader failure").Err()
ErrGRPCTimeoutDueToConnectionLost = status.New(codes.Unavailable, "etcdserver: request timed out, possibly due to connection lost").Err()
ErrGRPCBadLeaderTransferee        = status.New(codes.FailedPrecondition, "etcdserver: bad leader transferee").Err()
"#;

    #[test]
    fn codes_and_texts_are_those_of_etcd() {
        use dui_kv::Error;
        let problems = [
            Problem::NoLeader,
            Problem::NotLeader,
            Problem::TimedOut,
            Problem::LeaderLost,
            Problem::ConnectionLost,
            Problem::Stopped,
            Problem::BadTransferee,
            Problem::TooManyRequests,
            Problem::WrongPassword,
            Problem::NoTokens,
            Problem::MissingToken,
            Problem::WrongToken,
            Problem::RoleTooLow,
        ];
        let errors = [
            Error::EmptyKey,
            Error::KeyNotFound,
            Error::ValueProvided,
            Error::LeaseProvided,
            Error::TooManyOperations,
            Error::DuplicateKey,
            Error::TooLarge,
            Error::Compacted,
            Error::FutureRevision,
            Error::NoSpace,
            Error::LeaseNotFound,
            Error::LeaseExists,
            Error::LeaseTtlTooLarge,
        ];
        let ours = problems.map(Problem::status).into_iter();
        let ours = ours.chain(errors.map(refused));
        let mut ours: Vec<_> = ours
            .map(|status| format!("codes.{:?}, {:?}", status.code(), status.message()))
            .collect();
        let theirs = OF_ETCD.lines().filter_map(|line| {
            let error = line.split_once("status.New(")?.1;
            error.strip_suffix(").Err()").map(str::to_owned)
        });
        let mut theirs: Vec<_> = theirs.collect();
        ours.sort();
        theirs.sort();
        assert_eq!(ours, theirs);
    }
}
