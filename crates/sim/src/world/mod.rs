//! World: one simulation, with its hosts, the network between them, and the virtual time.
//!
//! One queue holds all future events. The world takes the next event, passes it to its
//! host, and adds the resulting events to the queue. So a run depends only on the seed, and
//! on the sequence of commands that the caller gives.

mod claims;
mod commands;
mod cores;
mod engine;
mod packets;
mod streams;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use dui_core::{
    EndOfStream, Entry, Event, Keyring, LeaderNews, Lost, Mono, NodeId, StreamId, Ticket, Tuning,
    Written,
};

use crate::dice::Dice;
use crate::host::{Host, Place};
use crate::network::Network;
use crate::queue::{Ns, Queue};
use crate::slab::Slab;
use crate::trace::Trace;
use crate::wire::{Segment, Wire};
pub use cores::Cores;

/// The settings of a new host.
#[derive(Clone, Debug)]
pub struct Habitat {
    /// The name of the host and of its node.
    pub name: String,
    /// The cluster that the node belongs to.
    pub cluster: String,
    /// The cluster keys. Without a key, packets are not encrypted.
    pub keys: Keyring,
    /// Whether the node has a data directory.
    pub data_dir: bool,
    /// The address of the host. `None` means the next free address.
    pub address: Option<SocketAddr>,
}

impl Habitat {
    /// The default settings for a host with this name: cluster `town`, no key, and a data
    /// directory.
    pub fn named(name: &str) -> Self {
        Self {
            name: name.into(),
            cluster: "town".into(),
            keys: Keyring::default(),
            data_dir: true,
            address: None,
        }
    }
}

/// An event that a node reported to its application.
#[derive(Clone, Debug)]
pub struct News {
    /// The true time.
    pub at: Mono,
    /// The host.
    pub place: Place,
    /// Identifies the process on the host `place`: 1 for the first process, 2 for the second, and
    /// so on.
    pub life: u32,
    /// The event.
    pub event: Event,
}

/// The result of writing a shared entry.
#[derive(Clone, Debug)]
pub struct Deed {
    /// The host that made the write.
    pub place: Place,
    /// Identifies the process on the host `place`: 1 for the first process, 2 for the second, and
    /// so on.
    pub life: u32,
    /// The ticket of the write.
    pub ticket: Ticket,
    /// The result.
    pub result: Result<Written, Lost>,
}

/// Traffic since the world began.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Traffic {
    /// Packets sent.
    pub packets: u64,
    /// Total size of the sent packets, in bytes.
    pub packet_bytes: u64,
    /// Size of the largest packet.
    pub packet_bytes_max: usize,
    /// Packets that the network lost.
    pub lost: u64,
    /// The number of packets that were dropped because a socket was full.
    pub overflowed: u64,
    /// Beacons sent.
    pub beacons: u64,
    /// Frames sent on streams.
    pub frames: u64,
    /// Total size of the sent frames, in bytes.
    pub frame_bytes: u64,
    /// Size of the largest frame.
    pub frame_bytes_max: usize,
    /// Inputs passed to nodes.
    pub inputs: u64,
    /// The number of times that a node paused, so that it could read its packets in a batch.
    pub pauses: u64,
}

/// A future event.
#[derive(Debug)]
enum Happening {
    Datagram {
        to: Place,
        from: SocketAddr,
        bytes: Vec<u8>,
    },
    Beacon {
        to: Place,
        from: SocketAddr,
        bytes: Arc<[u8]>,
    },
    Unreachable {
        to: Place,
        life: u32,
        peer: SocketAddr,
        quoted: Vec<u8>,
    },
    Connect {
        wire: u64,
    },
    Segment {
        wire: u64,
        from_end: usize,
        segment: Segment,
    },
    Retransmit {
        wire: u64,
        end: usize,
    },
    FirstFrame {
        wire: u64,
    },
    /// The host tells its process that a stream was closed, refused or broken.
    StreamEnd {
        to: Place,
        life: u32,
        stream: StreamId,
        how: EndOfStream,
    },
    Wake {
        to: Place,
        life: u32,
    },
    GoOn {
        to: Place,
        life: u32,
    },
    Write {
        to: Place,
        life: u32,
    },
    GiveUpLeaving {
        to: Place,
        life: u32,
    },
    Store {
        to: Place,
        life: u32,
        batch: u64,
        entries: Vec<Entry>,
        removed: Vec<Entry>,
    },
    /// A manager answers a node's request to confirm leader news.
    Claim {
        to: Place,
        life: u32,
        claim: LeaderNews,
    },
}

/// A simulated world.
#[derive(Debug)]
pub struct World {
    /// The network. Tests can change it at any time.
    pub network: Network,
    /// Events that nodes reported, oldest first. The caller empties this list.
    pub news: Vec<News>,
    /// Results of writes, oldest first. The caller empties this list.
    pub deeds: Vec<Deed>,
    /// Writes that did not get enough acks in time. The last field is the
    /// number of members that stored the write.
    pub overdue: Vec<(Place, Ticket, usize)>,
    /// If `false`, the events that nodes report are not added to `news`.
    pub keeps_news: bool,
    /// Every datagram that arrived (from, to, bytes). Set this field to `Some` to start recording.
    pub recorded: Option<Vec<(SocketAddr, SocketAddr, Vec<u8>)>>,
    /// Records everything that happens, as a fingerprint or as text.
    pub trace: Trace,
    /// Time between two probes. A change affects only the nodes that start after the change.
    pub probe_interval: Duration,
    /// Protocol constants. A change affects only the nodes that start after the change.
    pub tuning: Tuning,
    /// A bug that is deliberately enabled. A change affects only the nodes that start after the
    /// change.
    #[cfg(feature = "bugs")]
    pub bug: Option<dui_core::Bug>,
    /// CPU cores that all processes share. `None` means that each host has its own CPU.
    pub cores: Option<Cores>,
    /// Random numbers for everything that has no `Dice` of its own.
    pub dice: Dice,
    now: Ns,
    queue: Queue<Happening>,
    hosts: Vec<Host>,
    by_address: BTreeMap<SocketAddr, Place>,
    wires: Slab<Wire>,
    traffic: Traffic,
}

impl World {
    /// An empty world.
    pub fn new(seed: u64) -> Self {
        Self {
            network: Network::default(),
            news: Vec::new(),
            deeds: Vec::new(),
            overdue: Vec::new(),
            keeps_news: true,
            recorded: None,
            trace: Trace::none(),
            probe_interval: Duration::from_secs(1),
            tuning: Tuning::default(),
            #[cfg(feature = "bugs")]
            bug: None,
            cores: None,
            dice: Dice::new(seed ^ 0x5eed),
            now: 1_000_000_000,
            queue: Queue::new(),
            hosts: Vec::new(),
            by_address: BTreeMap::new(),
            wires: Slab::new(),
            traffic: Traffic::default(),
        }
    }

    // --- getters ---

    /// True time since the world began.
    pub fn now(&self) -> Mono {
        Duration::from_nanos(self.now)
    }

    /// All hosts. A `Place` is an index into this slice.
    pub fn hosts(&self) -> &[Host] {
        &self.hosts
    }

    /// One host.
    pub fn host(&self, place: Place) -> &Host {
        &self.hosts[place]
    }

    /// Mutable access to one host. Use it to change the clock, the disk, the
    /// CPU cost, or the keys of the next process.
    pub fn host_mut(&mut self, place: Place) -> &mut Host {
        &mut self.hosts[place]
    }

    /// The host that has this address on the network.
    pub fn at(&self, address: SocketAddr) -> Option<Place> {
        self.by_address.get(&address).copied()
    }

    /// Traffic so far.
    pub fn traffic(&self) -> Traffic {
        self.traffic
    }

    /// Returns the number of queued events and the number of streams. Tests check that these two
    /// numbers do not grow without limit.
    pub fn backlog(&self) -> (usize, usize) {
        (self.queue.len(), self.wires.len())
    }

    /// Number of streams from one process to another, according to the first process.
    pub fn streams(&self, holder: Place, other: Place) -> usize {
        let Some(process) = &self.hosts[holder].process else {
            return 0;
        };
        let ends = process.streams.values();
        ends.filter(|(wire, end)| {
            let wire = self.wires.get(*wire);
            let far = wire.and_then(|wire| wire.ends[1 - end].as_ref());
            far.is_some_and(|far| far.place == other)
        })
        .count()
    }

    /// Adds one of the caller's commands to the trace.
    pub(crate) fn note(&mut self, kind: &str, what: &dyn std::fmt::Debug) {
        self.trace.note(self.now, "", kind, what, &[]);
    }

    // --- hosts ---

    /// Builds a host. No process runs on it yet.
    pub fn build(&mut self, habitat: Habitat) -> Place {
        let place = self.hosts.len();
        let address = habitat.address.unwrap_or_else(|| self.free_address());
        let id = NodeId(self.dice.wide());
        let mut host = Host {
            name: habitat.name,
            id,
            address,
            outer: address,
            cluster: habitat.cluster,
            keys: habitat.keys,
            role: dui_core::Role::Manager,
            managers_keys: dui_core::ManagersKeys::default(),
            clock: crate::clock::Clock::default(),
            disk: crate::disk::Disk::default(),
            joins: Vec::new(),
            shared: dui_core::SharedConfig::default(),
            examiner: false,
            cost: Duration::ZERO,
            merge_cost: Duration::ZERO,
            on: true,
            life: 0,
            process: None,
        };
        host.disk.kept = habitat.data_dir;
        self.hosts.push(host);
        self.by_address.insert(address, place);
        place
    }

    /// An address that no host uses.
    pub fn free_address(&self) -> SocketAddr {
        let mut n = self.hosts.len() as u32;
        loop {
            let [_, a, b, c] = (n + 256).to_be_bytes();
            let address = SocketAddr::from(([10, a, b, c], 7781));
            if !self.by_address.contains_key(&address) {
                return address;
            }
            n += 0x1_0000;
        }
    }

    // --- time ---

    /// Runs the next event. If no event is due at or before the time `end`, runs nothing and
    /// returns `false`.
    pub fn step(&mut self, end: Mono) -> bool {
        let end = end.as_nanos() as Ns;
        if self.queue.next_at().is_none_or(|at| at > end) {
            return false;
        }
        if let Some((at, happening)) = self.queue.pop() {
            self.now = self.now.max(at);
            self.happen(happening);
        }
        true
    }

    /// Advances the virtual time by `span`, and runs all events that are due in this time.
    pub fn run(&mut self, span: Duration) {
        let end = self.now() + span;
        while self.step(end) {}
        self.now = end.as_nanos() as Ns;
    }

    /// Runs until the condition holds. Checks the condition after every event.
    /// Returns the elapsed time, or `None` if the limit has passed.
    pub fn until(
        &mut self,
        limit: Duration,
        mut holds: impl FnMut(&Self) -> bool,
    ) -> Option<Duration> {
        let start = self.now();
        loop {
            if holds(self) {
                return Some(self.now() - start);
            }
            if !self.step(start + limit) {
                self.now = (start + limit).as_nanos() as Ns;
                return None;
            }
        }
    }

    /// The same as [`World::until`], but checks the condition only at intervals
    /// of `every`. Use it if checking the condition costs more CPU time than
    /// handling an event.
    pub fn until_every(
        &mut self,
        every: Duration,
        limit: Duration,
        mut holds: impl FnMut(&Self) -> bool,
    ) -> Option<Duration> {
        let start = self.now();
        loop {
            if holds(self) {
                return Some(self.now() - start);
            }
            if self.now() >= start + limit {
                return None;
            }
            self.run(every);
        }
    }

    fn later(&mut self, delay: Duration, happening: Happening) {
        let at = self.now + delay.as_nanos() as Ns;
        self.queue.push(at, happening);
    }
}
