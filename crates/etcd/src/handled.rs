//! Handled: counts the gRPC calls of clients by method and status code, as etcd's metrics do.

use std::sync::atomic::{AtomicU64, Ordering};

use tonic::Code;

use crate::methods::{Handler, METHODS};

/// The names of the status codes in gRPC's library for Go, by number.
const CODES: [&str; 17] = [
    "OK",
    "Canceled",
    "Unknown",
    "InvalidArgument",
    "DeadlineExceeded",
    "NotFound",
    "AlreadyExists",
    "PermissionDenied",
    "ResourceExhausted",
    "FailedPrecondition",
    "Aborted",
    "OutOfRange",
    "Unimplemented",
    "Internal",
    "Unavailable",
    "DataLoss",
    "Unauthenticated",
];

/// The counters of one node.
#[derive(Debug)]
pub struct Handled(Box<[[AtomicU64; CODES.len()]]>);

/// Names a method.
#[derive(Clone, Copy, Debug)]
pub struct MethodId(usize);

/// How many calls of a method have ended with a code.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct HandledCalls {
    /// The service, such as `etcdserverpb.KV`.
    pub service: &'static str,
    /// The method, such as `Put`.
    pub method: &'static str,
    /// `unary`, `server_stream` or `bidi_stream`.
    pub kind: &'static str,
    /// The status code, such as `OK`.
    pub code: &'static str,
    /// The number of calls.
    pub count: u64,
}

impl MethodId {
    /// The method with this gRPC path.
    pub fn of(path: &str) -> Option<Self> {
        METHODS.iter().position(|it| it.path == path).map(Self)
    }
}

impl Default for Handled {
    fn default() -> Self {
        Self(METHODS.iter().map(|_| Default::default()).collect())
    }
}

impl Handled {
    /// Counts a call that has ended.
    pub fn note(&self, method: MethodId, code: Code) {
        self.0[method.0][code as usize].fetch_add(1, Ordering::Relaxed);
    }

    /// The counters of all methods that were called. `OK` is listed for each of them, and always
    /// for `Range`, so that a ratio has its denominator.
    pub fn counts(&self) -> Vec<HandledCalls> {
        let mut all = Vec::new();
        for (method, counts) in METHODS.iter().zip(&self.0) {
            let (service, name) = method.path[1..].split_once('/').unwrap_or_default();
            let kind = match method.handler {
                Handler::Unary(_) | Handler::Long(_) => "unary",
                Handler::Each(_) => "bidi_stream",
                Handler::Stream(_) if service == "etcdserverpb.Watch" => "bidi_stream",
                Handler::Stream(_) => "server_stream",
            };
            let counts = counts.each_ref().map(|it| it.load(Ordering::Relaxed));
            let is_listed = name == "Range" || counts.iter().any(|count| *count > 0);
            let counts = CODES.into_iter().zip(counts);
            let counts = counts.filter(|(code, count)| *count > 0 || is_listed && *code == "OK");
            all.extend(counts.map(|(code, count)| HandledCalls {
                service,
                method: name,
                kind,
                code,
                count,
            }));
        }
        all
    }
}
