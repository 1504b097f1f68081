//! Peer: the state machine of one node. It combines the components membership,
//! gossip, discovery and entries.
//!
//! Each component makes its own decisions, and returns them as *acts* (actions for the caller).
//! This module turns the acts into packets, rumors, events and wake-ups. It also passes each input
//! to the right component. The I/O code (the *shell*) calls [`Peer::handle`], and then calls
//! [`Peer::poll_output`] until it returns `None`.

mod act;
mod address;
mod commands;
mod contact;
mod demand;
mod detour;
mod doctor;
mod ending;
mod events;
mod examine;
mod first_sync;
mod forgetting;
mod getters;
mod inbox;
mod leading;
mod leave;
mod limits;
mod member_acts;
mod member_sync;
mod newcomer;
mod outbox;
mod pack;
mod packet;
mod pause;
mod reach;
mod refusals;
mod refuse;
mod rumors;
mod send;
mod shared;
mod signatures;
mod signing;
mod spread;
mod streams;
mod tend;

pub use crate::types::*;
pub use examine::{ExamineAlso, LASTS_MAX as EXAMINATION_LASTS, SUBJECTS_MAX as EXAMINED_MAX};

use std::net::SocketAddr;
use std::time::Duration;

use rand_chacha::ChaCha12Rng;
use rand_core::SeedableRng;

use crate::clock::{Mono, Now};
use crate::discovery::Discovery;
use crate::entries::Entries;
use crate::gossip::Gossip;
use crate::id::MessageCounter;
use crate::managers_key::ManagersKeys;
use crate::membership::Membership;
use crate::seal::Seal;
use crate::tuning::Tuning;
use crate::wire::{self, MemberInfo, Path, Room};
use ending::Ending;
use events::Events;
use examine::Examinations;
use leading::Leading;
use leave::Leave;
use member_sync::MemberSync;
use outbox::Outbox;
use pack::Packer;
use refusals::Refusals;
use rumors::Rumors;
use signatures::Signatures;
use streams::Streams;

/// If a wake-up is later than planned by more than this time, the node assumes that its process was
/// suspended. A node wakes up at least once per probe interval. So it detects every suspension that
/// is longer than the probe interval plus this time.
const SLEPT_AFTER: Duration = Duration::from_millis(1_500);
/// The longest delay of a wake-up that counts as normal. A longer delay means that the
/// process got too little CPU time.
const LATE_AFTER: Duration = Duration::from_millis(20);
/// Extra time to read the packets that arrived while the wake-up was late.
const CATCH_UP: Duration = Duration::from_millis(10);
/// Shortest time between two writes of the known peers to the disk.
const PERSIST_INTERVAL: Duration = Duration::from_secs(5);

/// The state machine of one node. See the [module](self).
///
/// The components do not call one another. Each component returns actions (*acts*), and `Peer`
/// performs them.
#[derive(Debug)]
pub struct Peer {
    config: Config,
    rng: ChaCha12Rng,
    membership: Membership,
    discovery: Discovery,
    rumors: Rumors,
    events: Events,
    entries: Entries,
    leading: Leading,
    member_sync: MemberSync,
    streams: Streams,
    leave: Leave,
    ending: Ending,
    examinations: Examinations,
    refusals: Refusals,
    /// How often each kind of statement was refused for lack of proof.
    unsigned: [u64; Unsigned::ALL.len()],
    /// When to review the stored signatures. `None` without a managers' key.
    review_at: Option<Mono>,
    outbox: Outbox,
}

impl Peer {
    /// Starts a node. `seed` is 32 random bytes, from the operating system or from a simulation.
    pub fn new(config: Config, now: Now, seed: [u8; 32]) -> Self {
        Self::tuned(config, &Tuning::default(), now, seed)
    }

    /// Starts a node with custom protocol parameters. Simulations use this method instead of
    /// [`Peer::new`]. All nodes of a cluster must use the same parameters.
    pub fn tuned(config: Config, tuning: &Tuning, now: Now, seed: [u8; 32]) -> Self {
        Self::with_managers_keys(config, ManagersKeys::default(), tuning, now, seed)
    }

    /// The same as [`Peer::tuned`], for a node that signs or verifies from its first packet on. The
    /// caller checks that the keys [fit](ManagersKeys::fit).
    pub fn with_managers_keys(
        config: Config,
        keys: ManagersKeys,
        tuning: &Tuning,
        now: Now,
        seed: [u8; 32],
    ) -> Self {
        Self::begin(config, keys, tuning, now, seed, false)
    }

    fn begin(
        config: Config,
        keys: ManagersKeys,
        tuning: &Tuning,
        now: Now,
        seed: [u8; 32],
        examiner: bool,
    ) -> Self {
        let mut rng = ChaCha12Rng::from_seed(seed);
        let seal = Seal::new(config.keys.clone(), &mut rng);
        let info = MemberInfo {
            id: config.id,
            run: config.run,
            incarnation: config.incarnation,
            name: config.name.clone(),
            role: config.role,
            address: config.address,
            version: truncated(&config.version, wire::VERSION_BYTES_MAX).into(),
            cookie: cookie(&seal),
            messages: MessageCounter(1),
        };
        let (id, bugs, interval) = (config.id, config.bugs(), config.probe_interval);
        let forgotten = config.forgotten.clone();
        let first = info.clone();
        let membership = Membership::new(now, info, interval, *tuning, forgotten, bugs, &mut rng);
        let discovery = Discovery::new(now.mono, config.address, config.known.clone(), &mut rng);
        let packer = Packer {
            me: id,
            cluster: config.cluster.clone(),
            room: Room::beside(seal.overhead()),
            proof_bytes: 0,
        };
        let signatures = Signatures::new(config.cluster.clone(), bugs);
        let mut peer = Self {
            rng,
            membership,
            discovery,
            rumors: Rumors::new(Gossip::new(now.mono, id, tuning, bugs), first),
            events: Events::new(id, bugs),
            entries: Entries::new(now.mono, id, &config.shared, packer.room),
            leading: Leading::new(id, bugs),
            member_sync: MemberSync::new(bugs),
            streams: Streams::default(),
            leave: Leave::default(),
            ending: Ending::default(),
            examinations: Examinations::new(examiner),
            refusals: Refusals::default(),
            unsigned: Default::default(),
            review_at: None,
            outbox: Outbox::new(now.mono, packer, seal, signatures, examiner),
            config,
        };
        peer.use_managers_keys(now, keys);
        peer.outbox.counters.rumors_originated += 1;
        let alive = peer.rumors.my_alive();
        peer.rumors.gossip.spread(now.mono, alive, None);
        peer.settle(now);
        peer
    }

    /// Starts an examiner: a process that only tests its connectivity to other nodes
    /// (`dui doctor`). The nodes answer the examiner, but never list it as a member.
    pub fn examiner(config: Config, now: Now, seed: [u8; 32]) -> Self {
        let keys = ManagersKeys::default();
        Self::begin(config, keys, &Tuning::default(), now, seed, true)
    }

    /// Whether the process was suspended since the last input, for example by SIGSTOP, a paused VM
    /// or a closed laptop. If so, pass [`Input::Thawed`] to `handle` before any other input.
    pub fn slept(&self, now: Now) -> bool {
        self.late(now) > SLEPT_AFTER
    }

    /// How late this call is, compared with the planned wake-up.
    fn late(&self, now: Now) -> Duration {
        self.outbox
            .wake
            .map_or(Duration::ZERO, |(due, _)| now.mono.saturating_sub(due))
    }

    // --- inputs ---

    /// Handles one input. Call [`Peer::poll_output`] afterwards, until it
    /// returns `None`.
    ///
    /// Timers run only on [`Input::Timeout`]. Pass all packets that have
    /// arrived before you pass a timeout. Otherwise the node may accuse a
    /// member whose answer is still in a socket.
    ///
    /// If the node drops a packet without reading its content, there is no output, and the last
    /// [`Output::WakeAt`] stays valid.
    pub fn handle(&mut self, now: Now, input: Input<'_>) {
        self.outbox.present = now.mono;
        let late = self.late(now);
        // After a suspension, `Input::Thawed` corrects the deadlines itself.
        if late > LATE_AFTER && !matches!(input, Input::Thawed { .. }) {
            self.membership.was_late(late + CATCH_UP);
        }
        // After a packet, more packets may be waiting in the socket. So do not send rumors
        // yet. The rumors from all of these packets can then go out in one batch.
        let reads = matches!(input, Input::Datagram { .. } | Input::Beacon { .. });
        match input {
            Input::Datagram { from, bytes } => {
                self.outbox.counters.packets_received += 1;
                self.outbox.counters.bytes_received += bytes.len() as u64;
                if self.drops(now, from, bytes) {
                    return;
                }
                self.receive(now, Path::Packet(from), bytes);
            }
            Input::Beacon {
                from,
                bytes,
                provider,
            } => {
                self.examinations.handle_link(provider);
                if self.drops_beacon(now, from, bytes) {
                    return;
                }
                self.receive_beacon(now, from, bytes, provider);
            }
            Input::Unreachable { peer, quoted } => self.handle_unreachable(now, peer, quoted),
            Input::StreamAccepted { stream, from } => self.streams.accepted(stream, from),
            Input::StreamFrame { stream, bytes } => {
                self.outbox.counters.frames_received += 1;
                if let Some(from) = self.streams.address(stream) {
                    self.receive(now, Path::Stream(stream, from), bytes);
                }
            }
            Input::StreamRefused { refusal, stranger } => {
                self.refuse_stream(now, refusal, stranger);
            }
            Input::StreamEnded { stream, how } => self.handle_stream_end(now, stream, how),
            Input::Candidates {
                provider,
                addresses,
            } => {
                let table = self.membership.table();
                let lives = |address| table.live_at(address).is_some();
                self.discovery.candidates(now, provider, addresses, lives);
            }
            Input::Readdressed { address } => self.readdress(now, address),
            Input::Thawed { seed } => self.thaw(now, seed),
            Input::Stored { .. } | Input::StoreFailed { .. } => self.handle_store(now, input),
            Input::SendDenied { to } => self.examinations.handle_denial(to),
            Input::Timeout => {
                let round_ms = self.entries.gate().ms(now);
                let spared = self.rumors.gossip.busy_start(now.mono);
                self.membership
                    .on_time(now, round_ms, spared, &mut self.rng);
            }
        }
        self.tend(now);
        if !reads {
            self.deliver_rumors(now);
        }
        self.schedule_wake(now);
    }

    // --- outputs ---

    /// Returns the next output. Call it until it returns `None`. Only the last
    /// [`Output::WakeAt`] before `None` is valid.
    pub fn poll_output(&mut self) -> Option<Output> {
        self.outbox.poll()
    }

    /// Call this method when the UDP socket has no more packets to read. If the result is a
    /// duration, the caller can pause for that long, without reading packets or running timers.
    /// Afterwards the caller must read the socket, and call this method again. Such pauses happen
    /// only while many nodes start.
    pub fn pause(&mut self, now: Mono) -> Option<Duration> {
        let many_start = self.rumors.gossip.many_start(now);
        let received = self.outbox.counters.packets_received;
        self.outbox.pauses.next(now, received, many_start)
    }

    // --- helpers ---

    /// Called when the host at `address` has refused a packet or a stream. The refusal might be
    /// forged. So this node pings the member at that address, and ignores the refusal if the member
    /// answers. While many nodes start, that member might read its socket with a delay (see
    /// `pause`). So the member gets more time to answer.
    fn handle_refusal(&mut self, now: Now, address: SocketAddr) {
        let pause = pause::PAUSE * u32::from(self.rumors.gossip.several_start(now.mono));
        self.membership.refused(now, address, pause, &mut self.rng);
    }

    fn thaw(&mut self, now: Now, seed: [u8; 32]) {
        let gap = self.late(now);
        self.rng = ChaCha12Rng::from_seed(seed);
        self.outbox.seal.reseed(&mut self.rng);
        self.membership.set_cookie(cookie(&self.outbox.seal));
        self.membership.thaw(now, gap);
        self.member_sync.newcomer.begin(now.mono);
    }

    /// The digest for the probe or ack with this sequence number. Two nodes compute the same digest
    /// if they have the same view, events, shared entries, leader news and forgotten ids.
    fn digest(&self, seq: u32) -> u32 {
        let view = self.membership.table().fingerprint();
        let events = self.events.log().fingerprint();
        let entries = self.entries.fingerprint();
        let forgotten = self.membership.forgotten().fingerprint();
        let leader = self.leading.fingerprint();
        let known = [view, events, entries, leader, forgotten];
        wire::digest(known.into_iter().fold(0, u64::wrapping_add), seq)
    }
}

/// The cookie that other nodes have to echo, or 0 if there is no cluster key.
fn cookie(seal: &Seal) -> u64 {
    if seal.keyed() { seal.cookie() } else { 0 }
}

fn truncated(text: &str, bytes_max: usize) -> &str {
    let mut end = text.len().min(bytes_max);
    while !text.is_char_boundary(end) {
        end -= 1;
    }
    &text[..end]
}
