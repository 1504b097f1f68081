//! Host: one simulated machine. It has an address, clocks, a disk, and at most one process.
//!
//! When a process is stopped or busy, incoming packets wait in its sockets. If the sockets are
//! full, further packets are dropped. A process first reads a batch of input, then checks its
//! timer, and then repeats both steps. A real node works in the same order.

use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use dui_core::{
    EndOfStream, Keyring, ManagersKeys, Mono, NodeId, Now, Peer, Refusal, Role, SharedConfig,
    Stranger, StreamId, Timer,
};

use crate::clock::Clock;
use crate::disk::Disk;
use crate::queue::Ns;

/// The index of a host. Hosts are numbered in the order in which they were built.
pub type Place = usize;

/// The size of a socket's receive buffer, in bytes (Linux: rmem_default).
const SOCKET_BYTES_MAX: usize = 212_992;
/// The number of bytes that each packet occupies in a socket buffer, in addition to its own
/// length.
const PACKET_OVERHEAD: usize = 768;

/// Whether a process runs, is stopped, or sleeps.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Pause {
    /// The process runs.
    No,
    /// SIGSTOP or a debugger: packets and frames wait in the sockets.
    Stopped,
    /// The machine sleeps: incoming packets are lost, and data on streams is delayed.
    Asleep,
}

/// One machine.
#[derive(Debug)]
pub struct Host {
    /// A human-readable name.
    pub name: String,
    /// The id of the node. Without a data directory, each start creates a new id.
    pub id: NodeId,
    /// The address that the node advertises.
    pub address: SocketAddr,
    /// The address at which other hosts see this host. It differs from `address` if the host is
    /// behind a NAT. It also differs if the host's address has changed and the node was not
    /// informed.
    pub outer: SocketAddr,
    /// The cluster that the node belongs to.
    pub cluster: String,
    /// The cluster keys of the node.
    pub keys: Keyring,
    /// The role of the next process.
    pub role: Role,
    /// The managers' keys of the next process.
    pub managers_keys: ManagersKeys,
    /// The clocks of the host. They can be wrong.
    pub clock: Clock,
    /// The data that survives the process.
    pub disk: Disk,
    /// Addresses through which the node joins the cluster at each start.
    pub joins: Vec<SocketAddr>,
    /// If `true`, the next process on this host only diagnoses the cluster, like
    /// `dui doctor`. It does not become a member.
    pub examiner: bool,
    /// The node's settings for shared entries.
    pub shared: SharedConfig,
    /// CPU time that each input costs.
    pub cost: Duration,
    /// Additional CPU time for each member that the node learns of.
    pub merge_cost: Duration,
    /// Whether the host has power.
    pub(crate) on: bool,
    /// How many processes have started here. This count also identifies the current process.
    pub(crate) life: u32,
    pub(crate) process: Option<Process>,
}

impl Host {
    /// The node that runs here now.
    pub fn peer(&self) -> Option<&Peer> {
        self.process.as_ref().map(|process| &*process.peer)
    }

    /// Returns the readings of the host's clocks at the true time `at`.
    pub fn now(&self, at: Mono) -> Now {
        self.clock.now(at.as_nanos() as Ns)
    }

    /// Whether a process runs here, and is neither stopped nor asleep.
    pub fn runs(&self) -> bool {
        self.pause() == Some(Pause::No)
    }

    /// Whether the process is stopped or asleep. `None` if there is no process.
    pub fn pause(&self) -> Option<Pause> {
        self.process.as_ref().map(|process| process.pause)
    }

    /// Whether the process has begun to leave.
    pub fn is_leaving(&self) -> bool {
        self.process.as_ref().is_some_and(|process| process.leaving)
    }

    /// How many processes have started here. This count also identifies the current process.
    pub fn life(&self) -> u32 {
        self.life
    }

    pub(crate) fn is_reachable(&self) -> bool {
        self.on && self.pause() != Some(Pause::Asleep)
    }
}

/// Input for a process.
#[derive(Debug)]
pub(crate) enum Arrival {
    Datagram {
        from: SocketAddr,
        bytes: Vec<u8>,
    },
    Beacon {
        from: SocketAddr,
        bytes: Arc<[u8]>,
    },
    Unreachable {
        peer: SocketAddr,
        quoted: Vec<u8>,
    },
    Accepted {
        stream: StreamId,
        from: SocketAddr,
    },
    Frame {
        stream: StreamId,
        bytes: Vec<u8>,
    },
    Refused {
        refusal: Refusal,
        stranger: Option<Stranger>,
    },
    Ended {
        stream: StreamId,
        how: EndOfStream,
    },
    Candidates {
        addresses: Vec<SocketAddr>,
    },
    Stored {
        batch: u64,
        stored: bool,
    },
}

impl Arrival {
    /// The bytes that this input occupies in the UDP socket buffer. Only datagrams and
    /// beacons count, because streams have their own buffers.
    fn socket_bytes(&self) -> usize {
        match self {
            Arrival::Datagram { bytes, .. } => bytes.len() + PACKET_OVERHEAD,
            Arrival::Beacon { bytes, .. } => bytes.len() + PACKET_OVERHEAD,
            _ => 0,
        }
    }
}

/// A running node.
#[derive(Debug)]
pub(crate) struct Process {
    pub(crate) peer: Box<Peer>,
    pub(crate) pause: Pause,
    pub(crate) leaving: bool,
    /// The next timer of the `Peer`, and the time at which this timer expires. The time is measured
    /// on the host's own clock.
    pub(crate) wake: Option<(Mono, Timer)>,
    /// The simulated time of this process's current `Wake` event in the event queue. The queue can
    /// also hold outdated `Wake` events, which are ignored.
    pub(crate) armed: Option<Ns>,
    /// The simulated time until which the process is busy and reads no input.
    pub(crate) busy_until: Ns,
    /// CPU time that the process has used, but that is not yet added to the busy time of a shared
    /// CPU core.
    pub(crate) computed: Ns,
    /// Whether a `GoOn` event for this process is in the queue.
    pub(crate) goes_on: bool,
    pub(crate) inbox: VecDeque<Arrival>,
    inbox_bytes: usize,
    /// The open streams. Each value has the id of the `Wire`, and the index of this
    /// process's side in `Wire::ends`.
    pub(crate) streams: BTreeMap<StreamId, (u64, usize)>,
    pub(crate) next_accepted: u64,
}

impl Process {
    pub(crate) fn new(peer: Peer) -> Self {
        Self {
            peer: Box::new(peer),
            pause: Pause::No,
            leaving: false,
            wake: None,
            armed: None,
            busy_until: 0,
            computed: 0,
            goes_on: false,
            inbox: VecDeque::new(),
            inbox_bytes: 0,
            streams: BTreeMap::new(),
            next_accepted: 1,
        }
    }

    /// Stores input until the process can read it. Returns `false` if the socket is full.
    pub(crate) fn keep(&mut self, arrival: Arrival) -> bool {
        let bytes = arrival.socket_bytes();
        if bytes > 0 && self.inbox_bytes + bytes > SOCKET_BYTES_MAX {
            return false;
        }
        self.inbox_bytes += bytes;
        self.inbox.push_back(arrival);
        true
    }

    /// Reads the next waiting input.
    pub(crate) fn read(&mut self) -> Option<Arrival> {
        let arrival = self.inbox.pop_front()?;
        self.inbox_bytes -= arrival.socket_bytes();
        Some(arrival)
    }
}
