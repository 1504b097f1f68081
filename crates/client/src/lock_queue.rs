//! Lock queues: which clients have a lock or lead an election, and which clients
//! wait.
//!
//! An election is a lock whose holder announces a value, such as its address.

use serde::{Deserialize, Serialize};

use crate::binary::EntryValue;

/// A lock that a client holds, or an election that a client has won.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct HeldLock {
    /// The name of the lock or election.
    #[cfg_attr(feature = "openapi", schema(example = "nightly"))]
    pub name: String,
    /// The key of the consistent entry that exists as long as the client has the
    /// lock.
    #[cfg_attr(feature = "openapi", schema(example = "nightly/694d81417acd4754"))]
    pub key: String,
    /// The fencing token. It is the revision at which the lock's entry (`key`) was created.
    /// So each later holder has a higher token.
    pub token: u64,
    /// The lease of the lock. When the lease ends, the client loses the lock.
    #[cfg_attr(feature = "openapi", schema(example = "694d81417acd4754"))]
    pub lease: String,
}

/// The clients that have a lock, and the clients that wait for it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct LockQueue {
    /// The name of the lock or election.
    #[cfg_attr(feature = "openapi", schema(example = "nightly"))]
    pub name: String,
    /// The clients that have the lock. There are several only if the lock has
    /// several slots. For an election: the leader.
    pub holders: Vec<LockPlace>,
    /// The first 100 waiting clients, in the order of the queue.
    pub waiting: Vec<LockPlace>,
    /// The number of all waiting clients.
    pub waiting_count: u64,
}

impl LockQueue {
    /// Whether this is no client's place, but another key under `NAME/`. It blocks the lock.
    #[doc(hidden)]
    pub fn is_stray(&self, place: &LockPlace) -> bool {
        let end = place.key.strip_prefix(&self.name);
        let end = end.and_then(|end| end.strip_prefix('/'));
        let lease = u64::from_str_radix(&place.lease, 16).map(u64::cast_signed);
        end.is_some_and(|end| i64::from_str_radix(end, 16).ok() != lease.ok().or(Some(0)))
    }
}

/// A client that has a lock, or waits for it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct LockPlace {
    /// The key of the consistent entry that exists as long as the client holds the lock or
    /// waits for it.
    #[cfg_attr(feature = "openapi", schema(example = "nightly/694d81417acd4754"))]
    pub key: String,
    /// The fencing token of the client. If the client is waiting, it will have this
    /// token later.
    pub token: u64,
    /// The revision of the last change of `value`.
    pub revision: u64,
    /// The id of the client's lease. When the lease ends, the client loses the lock, or its
    /// position in the queue.
    #[cfg_attr(feature = "openapi", schema(example = "694d81417acd4754"))]
    pub lease: String,
    /// A human-readable description of the client. For an election: the value that the
    /// candidate announces.
    #[serde(flatten)]
    pub value: EntryValue,
    /// When the lease was granted. Most clients begin to wait at that time.
    #[cfg_attr(feature = "openapi", schema(example = "2026-11-23T02:16:26.123Z"))]
    pub since: String,
}

/// All locks that are currently held.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct LockList {
    /// The locks, sorted by name.
    pub locks: Vec<LockQueue>,
}

/// All elections that have at least one candidate.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ElectionList {
    /// The elections, sorted by name.
    pub elections: Vec<LockQueue>,
}
