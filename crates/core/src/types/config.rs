//! Config: the data that a node needs to start, and the data that it stores for
//! the next start.

use std::net::SocketAddr;
use std::time::Duration;

use super::member::Role;
use crate::bugs::Bugs;
use crate::clock::Mono;
use crate::entry::SharedConfig;
use crate::id::{ClusterName, Incarnation, NodeId, NodeName, RunId};
use crate::keyring::Keyring;

/// The data that a node needs to start.
#[derive(Clone, Debug)]
pub struct Config {
    /// The name of the node's cluster.
    pub cluster: ClusterName,
    /// A human-readable label of the node.
    pub name: NodeName,
    /// Manager or worker.
    pub role: Role,
    /// The version string that other nodes see. At most 32 bytes.
    pub version: String,
    /// The node's id. It stays the same as long as the data directory exists.
    pub id: NodeId,
    /// The id of this process. It changes each time the node starts.
    pub run: RunId,
    /// The incarnation for this start, see [`Incarnation::at_start`]. The caller must persist the
    /// incarnation before it starts the node.
    pub incarnation: Incarnation,
    /// The address at which other nodes reach this node.
    pub address: SocketAddr,
    /// The cluster keys. If the list is empty, packets are not encrypted.
    pub keys: Keyring,
    /// The peers that this node knew in an earlier run.
    pub known: Vec<Known>,
    /// Ids that an operator has permanently removed. The node has persisted this list before its
    /// restart.
    pub forgotten: Vec<NodeId>,
    /// Time between probes. Default 1 s. Sensible values are 200 ms to 5 s. Halving the
    /// interval doubles the idle traffic. It also almost halves the time until the other
    /// nodes notice that a host is gone.
    pub probe_interval: Duration,
    /// The configuration of shared entries.
    pub shared: SharedConfig,
    /// A deliberate bug that is enabled on this node, for tests.
    #[cfg(feature = "bugs")]
    pub bug: Option<crate::bugs::Bug>,
}

impl Config {
    pub(crate) fn bugs(&self) -> Bugs {
        Bugs(
            #[cfg(feature = "bugs")]
            self.bug,
        )
    }
}

/// A known peer, stored for the next start.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Known {
    /// The last known id of the peer.
    pub id: NodeId,
    /// The last known address of the peer.
    pub address: SocketAddr,
}

/// The data that must survive a restart. If `urgent` is set, persist this record before you handle
/// any later output.
#[derive(Clone, Debug, PartialEq)]
pub struct Record {
    /// This node's incarnation.
    pub incarnation: Incarnation,
    /// Known peers, at most 1,024. The peer with the most recent contact comes first.
    pub known: Vec<Known>,
    /// Ids that an operator has permanently removed. At most 11,000.
    pub forgotten: Vec<NodeId>,
    /// Lists other nodes, each with the time of our last exchange of shared entries with that node.
    /// The times are in ms of the hybrid clock. At most 4,096 nodes are listed.
    pub contacts: Vec<(NodeId, u64)>,
    /// A time of the monotonic clock ([`Mono`]), and the wall time in ms at that moment. Later
    /// changes of the wall clock do not affect this pair. `None` if the pair is not known yet.
    pub reckoning: Option<(Mono, u64)>,
    /// Whether the caller must sync this record to disk before it handles the next output. If
    /// `false`, the caller can write the record later. The flag is set, for example, if the
    /// incarnation has grown or an id was forgotten.
    pub urgent: bool,
}
