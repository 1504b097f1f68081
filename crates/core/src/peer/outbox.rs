//! Outbox: encrypts packets, and keeps all outputs in their order.

use std::collections::VecDeque;
use std::net::SocketAddr;

use rand_chacha::ChaCha12Rng;

use super::address::Whereabouts;
use super::detour::Detours;
use super::limits::Limits;
use super::pack::Packer;
use super::pause::Pauses;
use super::reach::Reach;
use super::signatures::Signatures;
use crate::clock::Mono;
use crate::seal::{Channel, Seal};
use crate::types::{Counters, Event, Output, StreamId, Timer};
use crate::wire::{FRAME_BYTES_MAX, PACKET_BYTES_MAX, Packet};

/// An empty queue keeps memory for at most this many outputs. The memory of a larger queue is freed
/// when the queue becomes empty.
const OUTPUTS_KEPT: usize = 64;

/// See the [module](self).
#[derive(Debug)]
pub(super) struct Outbox {
    pub(super) packer: Packer,
    pub(super) seal: Seal,
    pub(super) signatures: Signatures,
    pub(super) reach: Reach,
    pub(super) limits: Limits,
    pub(super) detours: Detours,
    pub(super) whereabouts: Whereabouts,
    pub(super) counters: Counters,
    /// The time of the latest call to a method of `Peer`. It serves as the current time.
    pub(super) present: Mono,
    pub(super) wake: Option<(Mono, Timer)>,
    pub(super) pauses: Pauses,
    pub(super) persist_at: Option<Mono>,
    /// Whether this process is `dui doctor` and not a node. `dui doctor` does not validate the
    /// addresses of other nodes.
    examiner: bool,
    outputs: VecDeque<Output>,
}

impl Outbox {
    pub(super) fn new(
        now: Mono,
        packer: Packer,
        seal: Seal,
        signatures: Signatures,
        examiner: bool,
    ) -> Self {
        Self {
            packer,
            seal,
            signatures,
            reach: Reach::default(),
            limits: Limits::default(),
            detours: Detours::default(),
            whereabouts: Whereabouts::default(),
            counters: Counters::default(),
            present: now,
            wake: None,
            pauses: Pauses::default(),
            persist_at: None,
            examiner,
            outputs: VecDeque::new(),
        }
    }

    /// The next output, in order.
    pub(super) fn poll(&mut self) -> Option<Output> {
        let output = self.outputs.pop_front();
        // The queue may have held hundreds of outputs at once. Free this
        // memory.
        if output.is_none() && self.outputs.capacity() > OUTPUTS_KEPT {
            self.outputs = VecDeque::new();
        }
        output
    }

    pub(super) fn push(&mut self, output: Output) {
        self.outputs.push_back(output);
    }

    pub(super) fn tell(&mut self, event: Event) {
        self.push(Output::Event(event));
    }

    /// The cookie that the node at this address must echo to validate the address. `None` if no
    /// validation is needed.
    pub(super) fn wanted_echo(&self, address: SocketAddr) -> Option<u64> {
        let wanted = !self.seal.keyed() && !self.examiner && !self.reach.is_proven(address);
        wanted.then(|| self.seal.cookie_for(address))
    }

    /// Sends a UDP packet. This method never falls back to a stream, even if UDP seems to be
    /// blocked.
    pub(super) fn send_packet(
        &mut self,
        address: SocketAddr,
        packet: &Packet,
        rng: &mut ChaCha12Rng,
    ) {
        let plain = self.signatures.encode(packet);
        let sealed = self.seal.seal_to(self.present, address, &plain, rng);
        assert!(
            sealed.len() <= PACKET_BYTES_MAX,
            "lists are packed by their room, so a packet of {} bytes is a miscount: {packet:?}",
            sealed.len()
        );
        if !self.reach.pays_for(sealed.len()) {
            return;
        }
        if let Some(seq) = packet.probe.ping.filter(|_| !self.seal.keyed()) {
            self.reach.asked(seq, address);
        }
        self.counters.packets_sent += 1;
        self.counters.bytes_sent += sealed.len() as u64;
        self.push(Output::Send {
            to: address,
            bytes: sealed,
        });
    }

    /// Sends a frame. The I/O layer encrypts the stream and protects it against replays.
    pub(super) fn send_frame(&mut self, stream: StreamId, packet: &Packet) {
        let bytes = self.signatures.encode(packet);
        assert!(
            bytes.len() <= FRAME_BYTES_MAX,
            "frames are packed by their room"
        );
        self.push(Output::StreamSend { stream, bytes });
    }

    /// Sends a packet once to all nodes that listen on the discovery sockets.
    pub(super) fn send_multicast(&mut self, packet: &Packet, rng: &mut ChaCha12Rng) {
        let plain = self.signatures.encode(packet);
        let sealed = self.seal.seal(Channel::Packet, &plain, rng);
        if sealed.len() <= PACKET_BYTES_MAX {
            self.push(Output::Beacon { bytes: sealed });
        }
    }

    /// A short id for our current encryption salt. The id is never 0, and repeats only
    /// after 65,535 changes of the salt.
    pub(super) fn standing(&self) -> u16 {
        let names = u64::from(u16::MAX);
        (self.seal.salt_generation() % names) as u16 + 1
    }
}
