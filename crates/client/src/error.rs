//! Error: why a request has failed, and what to do.

use std::fmt::Display;
use std::time::Duration;

use crate::problem::{Code, Problem};

/// The gRPC code of a transient error.
pub(crate) const UNAVAILABLE: i32 = 14;

/// Why a request failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The base URL is not valid. The client has sent nothing.
    #[error("'{given}' is not an address of a node: {why}, for example http://127.0.0.1:7777")]
    BadAddress {
        /// The given address.
        given: String,
        /// What is wrong with the address.
        why: &'static str,
    },
    /// The token is not valid. The client has sent nothing.
    #[error(
        "the token is empty, or has invalid characters: use a token from \"dui token generate\""
    )]
    BadToken,
    /// A certificate or a key is not valid. The client has sent nothing.
    #[error("{0}")]
    BadCertificate(String),
    /// The TLS handshake with the node has failed. The node has not executed the request.
    #[error("no TLS connection to {address}: {why}")]
    Untrusted {
        /// The base URL.
        address: String,
        /// What is wrong, and what to do.
        why: String,
    },
    /// No node answers at this address. The request was not executed.
    #[error(
        "no node answers at {address} ({why}): start one with \"dui run\", or give the address of a running node"
    )]
    Unreachable {
        /// The base URL.
        address: String,
        /// The error message of the system.
        why: String,
    },
    /// There was no response in time. It is unknown whether the node has executed the
    /// request.
    #[error(
        "the node at {address} did not answer within {after:?}: it may be overloaded or stopped; try again, or ask another node"
    )]
    Timeout {
        /// The base URL.
        address: String,
        /// How long the client waited.
        after: Duration,
    },
    /// The connection has broken. It is unknown whether the node has executed the request.
    #[error(
        "the connection to {address} broke off ({why}): try again, and check that this is a client port"
    )]
    Broken {
        /// The base URL.
        address: String,
        /// The error message of the system.
        why: String,
    },
    /// The node has refused the request. The fields `code` and `detail` give the reason.
    #[error("{0}")]
    Problem(Box<Problem>),
    /// A request to etcd's JSON gateway API was refused.
    #[error("{address} refuses: {why}")]
    Etcd {
        /// The base URL.
        address: String,
        /// The gRPC code of the error.
        code: i32,
        /// The error message of etcd.
        why: String,
    },
    /// The client cannot parse the response. The server is not a dui node, or it runs an
    /// incompatible version.
    #[error("{address} answers, but not like a dui node ({why}): check the address and the port")]
    NotUnderstood {
        /// The base URL.
        address: String,
        /// What was wrong with the answer.
        why: String,
    },
    /// A variable, or the file that it names, is not valid. The client has sent nothing.
    #[error("{0}")]
    BadEnvironment(String),
}

/// Converts the error `UnknownKey` (the entry does not exist) to `Ok(None)`.
pub(crate) fn unless_unknown<T>(answer: Result<T, Error>) -> Result<Option<T>, Error> {
    match answer {
        Ok(answer) => Ok(Some(answer)),
        Err(error) if error.is(Code::UnknownKey) => Ok(None),
        Err(error) => Err(error),
    }
}

impl Error {
    pub(crate) fn of(code: Code, detail: impl Into<String>) -> Self {
        Self::Problem(Problem::new(code, detail).into())
    }

    /// The stable code of the error, if the node has refused the request.
    pub fn code(&self) -> Option<&str> {
        match self {
            Self::Problem(problem) => Some(&problem.code),
            _ => None,
        }
    }

    /// Whether the error is transient, so that the same request may succeed later.
    pub fn may_pass(&self) -> bool {
        match self {
            Self::Unreachable { .. } | Self::Timeout { .. } | Self::Broken { .. } => true,
            // Status 507 (the node has no memory left for entries) is not a transient error.
            Self::Problem(problem) => matches!(problem.status, 429 | 500..=504),
            Self::Etcd { code, .. } => *code == UNAVAILABLE,
            _ => false,
        }
    }

    /// Whether the node works, but has had enough of this client for the moment.
    pub(crate) fn is_limit(&self) -> bool {
        self.is(Code::TooManyRequests) || self.is(Code::Overloaded)
    }

    /// Whether the node has refused the request with this code.
    pub fn is(&self, code: Code) -> bool {
        self.code() == Some(code.as_str())
    }
}

/// Consul's routes refuse in plain text. The result has the nearest code of gRPC.
pub(crate) fn of_consul(address: &str, status: u16, body: &[u8]) -> Error {
    let code = match status {
        413 => 3,
        403 => 7,
        404 | 501 => 12,
        409 => 10,
        429 => 8,
        500 => UNAVAILABLE,
        _ => 2,
    };
    let mut why = String::from_iter(String::from_utf8_lossy(body).chars().take(512));
    if status == 429 {
        why.insert_str(0, "too many requests: ");
    }
    Error::Etcd {
        address: address.into(),
        code,
        why,
    }
}

pub(crate) fn not_understood(address: &str, why: impl Display) -> Error {
    Error::NotUnderstood {
        address: address.into(),
        why: why.to_string(),
    }
}
