//! Transport: the interface for sending a request to another manager. The crate
//! `dui-node` implements it.

use std::pin::Pin;
use std::time::Duration;

use dui_core::NodeId;

/// The category of a request. Each lane has its own connection, so a request never waits for
/// requests of another lane.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Lane {
    /// Heartbeats and votes.
    Heartbeat,
    /// Requests with log records, and all requests that belong to no other lane.
    Log,
    /// Snapshots.
    Bulk,
    /// Queries (`dui query`). Their responses can be slow, because programs on other nodes must
    /// answer first. Raft does not use this lane.
    Program,
}

/// The request did not reach the other manager, or its response did not arrive.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{0}")]
pub struct Unreached(pub String);

/// A future that returns the response to a request.
pub type ResponseFuture = Pin<Box<dyn Future<Output = Result<Vec<u8>, Unreached>> + Send>>;

/// Sends requests to other managers. The caller specifies a manager by its id, because the address
/// of a manager can change.
pub trait Transport: Send + Sync + 'static {
    /// Sends a request to `to`. Only the node with this id can respond.
    fn call(&self, to: NodeId, lane: Lane, call: Vec<u8>, timeout: Duration) -> ResponseFuture;

    /// Whether the manager at this end asks that the cluster version stays as it is. A group must
    /// know that before its first response.
    #[doc(hidden)]
    fn holds_version(&self) -> bool {
        false
    }

    /// Whether the host has just held this process up. If not, a late task was behind other work.
    #[doc(hidden)]
    fn is_held_up(&self) -> bool {
        true
    }
}
