//! Member: what a node reports about members and user events.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use crate::clock::Timestamp;
use crate::id::{Incarnation, MessageCounter, NodeId, NodeName, RunId};

/// The role of a node. Only managers vote, lead and store the consistent entries.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub enum Role {
    /// The node votes and can become the leader. This is the default.
    #[default]
    Manager,
    /// The node neither votes nor leads. It forwards requests for consistent entries.
    Worker,
}

impl Role {
    /// `manager` or `worker`.
    pub fn as_str(self) -> &'static str {
        match self {
            Role::Manager => "manager",
            Role::Worker => "worker",
        }
    }
}

/// The state of a member, as a node sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum MemberState {
    /// The member answers.
    Alive,
    /// The member did not answer a probe. If it does not refute the suspicion in time, it
    /// is declared failed.
    Suspect,
    /// Other nodes have detected that the member is gone.
    Failed,
    /// The member has left the cluster on purpose.
    Left,
}

/// The number of members in each state.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct StateCounts([usize; 4]);

impl StateCounts {
    /// The number of members in this state.
    pub fn of(&self, state: MemberState) -> usize {
        self.0[state as usize]
    }
}

impl FromIterator<MemberState> for StateCounts {
    fn from_iter<States: IntoIterator<Item = MemberState>>(states: States) -> Self {
        let mut counts = Self::default();
        for state in states {
            counts.0[state as usize] += 1;
        }
        counts
    }
}

impl MemberState {
    /// `alive`, `suspect`, `failed` or `left`.
    pub fn as_str(self) -> &'static str {
        match self {
            MemberState::Alive => "alive",
            MemberState::Suspect => "suspect",
            MemberState::Failed => "failed",
            MemberState::Left => "left",
        }
    }
}

/// The state of a member, as this node sees it at one moment.
#[derive(Clone, Debug, PartialEq)]
pub struct Member {
    /// The id of the node. It never changes.
    pub id: NodeId,
    /// The id of the member's current process.
    pub run: RunId,
    /// A human-readable label of the node.
    pub name: NodeName,
    /// Manager or worker.
    pub role: Role,
    /// The peer address of the node, for UDP and TCP.
    pub address: SocketAddr,
    /// The state of the member, as this node sees it.
    pub state: MemberState,
    /// Whether there is proof that the process of this failed member has ended. Such a process
    /// cannot come back. The proof comes from checks by other nodes: the member's host refused
    /// their probes, or their streams to the member closed.
    pub crashed: bool,
    /// The version number of the member's state. If two reports about the member differ, the report
    /// with the higher incarnation wins.
    pub incarnation: Incarnation,
    /// The number of rumors that the member has created since its last start, as far as this node
    /// knows.
    pub messages: MessageCounter,
    /// The dui version of the node.
    pub version: Arc<str>,
    /// The smoothed round-trip time, or `None` if this node has not measured it yet.
    pub rtt: Option<Duration>,
    /// The time at which the current state began, according to this node's wall clock, in ms since
    /// the Unix epoch.
    pub since_ms: u64,
}

/// A user event. Events are ordered by `(timestamp, origin)`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UserEvent {
    /// The time when the event was published, according to the hybrid clock.
    pub timestamp: Timestamp,
    /// The node that published the event.
    pub origin: NodeId,
    /// The name of the event: 1 to 128 bytes.
    pub name: String,
    /// The payload: up to 8 KiB of arbitrary data.
    pub payload: Vec<u8>,
    /// Whether the event was published before this node started. A starting node receives the last
    /// 1,024 events. The application may already have seen these events before the node restarted.
    /// This flag can differ between nodes.
    pub replayed: bool,
}
