//! Error: the reasons to refuse a request.
//!
//! The error codes and messages are exactly the same as in etcd, because clients compare them.

/// Why a request was refused. `DoneBefore` means that the request was applied earlier. After any
/// other error, all keys are unchanged.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The request has no key.
    #[error("etcdserver: key is not provided")]
    EmptyKey,
    /// The request asks to keep the current value or lease of a key, but the key does not exist.
    #[error("etcdserver: key not found")]
    KeyNotFound,
    /// The request contains a value, but also sets `ignore_value`.
    #[error("etcdserver: value is provided")]
    ValueProvided,
    /// The request contains a lease, but also sets `ignore_lease`.
    #[error("etcdserver: lease is provided")]
    LeaseProvided,
    /// A transaction has more operations than [`Limits`](crate::Limits) allow, or is nested deeper than
    /// [`NESTING_MAX`](crate::NESTING_MAX).
    #[error("etcdserver: too many operations in txn request")]
    TooManyOperations,
    /// The conditions and read operations of a transaction cover too many keys in total. Etcd does
    /// not have this limit.
    #[error("dui: the ranges of this transaction have too many keys: read them separately")]
    TooManyKeys,
    /// A transaction writes one key twice.
    #[error("etcdserver: duplicate key given in txn request")]
    DuplicateKey,
    /// The request is larger than [`Limits`](crate::Limits) allow.
    #[error("etcdserver: request is too large")]
    TooLarge,
    /// This revision was compacted.
    #[error("etcdserver: mvcc: required revision has been compacted")]
    Compacted,
    /// This revision does not exist yet.
    #[error("etcdserver: mvcc: required revision is a future revision")]
    FutureRevision,
    /// The quota is used up. Only deletions and compactions are allowed.
    #[error("etcdserver: mvcc: database space exceeded")]
    NoSpace,
    /// This lease does not exist, or has expired.
    #[error("etcdserver: requested lease not found")]
    LeaseNotFound,
    /// Another lease already has the id of the new lease.
    #[error("etcdserver: lease already exists")]
    LeaseExists,
    /// The lease would last for more than 285 years.
    #[error("etcdserver: too large lease TTL")]
    LeaseTtlTooLarge,
    /// The request was already applied, but its response is not available. The response was
    /// too large, or is no longer stored. Etcd does not have this error.
    #[error(
        "the request was done before, and its response is no longer kept: read what is there now"
    )]
    DoneBefore,
}

impl Error {
    /// The gRPC status code for this error.
    pub const fn code(self) -> i32 {
        match self {
            Error::EmptyKey
            | Error::KeyNotFound
            | Error::ValueProvided
            | Error::LeaseProvided
            | Error::TooManyOperations
            | Error::TooManyKeys
            | Error::DuplicateKey
            | Error::TooLarge => 3,
            Error::LeaseNotFound => 5,
            Error::NoSpace => 8,
            Error::LeaseExists => 9,
            Error::DoneBefore => 10,
            Error::Compacted | Error::FutureRevision | Error::LeaseTtlTooLarge => 11,
        }
    }
}
