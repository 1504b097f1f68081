//! State: what a node stores about itself and its peers.

use std::net::SocketAddr;

use dui_core::{Incarnation, Known, NodeId};

use super::reckoning::Reckoning;

/// The data that survives a restart of the node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct State {
    /// The id of the node that owns the directory.
    pub(crate) id: NodeId,
    /// The incarnation number of this node. No other node has seen a higher number.
    pub(crate) incarnation: Incarnation,
    /// Whether this manager has written its bootstrap record. If so, the record file must exist.
    pub(crate) founding: bool,
    /// Where a process with this id has last run. `None` in the state of an older release.
    pub(crate) address: Option<SocketAddr>,
    /// The last known peers of the node, most recent first.
    pub(crate) known: Vec<Known>,
    /// The ids of the members that an operator has removed permanently.
    pub(crate) forgotten: Vec<NodeId>,
    /// For each other node: the time when this node last exchanged shared entries with that node.
    pub(crate) contacts: Vec<(NodeId, u64)>,
    /// A value of `CLOCK_BOOTTIME`, and the Unix time at that moment.
    pub(crate) reckoning: Option<Reckoning>,
}
